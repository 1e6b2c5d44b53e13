// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// classifyResponse decides what a response proves, in the order of precedence. Accepted comes with a result that is still to be
// decoded. The text of an error decides nothing. Whatever proves nothing is Ambiguous.
func classifyResponse(req *request, resp response, now time.Time) (gjson.Result, wire.Result) {
	body := readBody(req, resp)
	if resp.tooLarge && !body.result.Exists() {
		body.code = wire.CodeResponseTooLarge
	}
	protocol, status := body.err, resp.status
	outcome := func(o wire.Outcome, code wire.Code) (gjson.Result, wire.Result) {
		if o == wire.Ambiguous && !resp.sent {
			o = wire.NotSent
		}
		if o == wire.WrongEndpoint && !req.isMessage() { // only a message waits for a correction
			o = wire.Ambiguous
			if protocol != nil {
				o = wire.Refused
			}
		}
		return body.result, wire.Result{
			Outcome: o, Code: code, Detail: describe(req, resp, body, o),
			RetryAfter: max(readRetryAfter(resp.header, now), body.retryDelay),
		}
	}
	switch {
	case resp.err != nil:
		return outcome(wire.Ambiguous, resp.code)
	case body.result.Exists() && (status < 200 || status >= 300): // contradicts itself
		body.text = "the response holds a result although its status isn't a success"
		return outcome(wire.Ambiguous, wire.CodeInvalidResponse)

	// Proxies in front of the agent give these, and then the agent was not asked. If it is the agent, its error says why.
	case status == http.StatusUnauthorized, status == http.StatusForbidden:
		if protocol != nil && protocol.outcome == wire.Unauthorized {
			return outcome(wire.Unauthorized, protocol.code)
		}
		return outcome(wire.Unauthorized, nameStatus(status))
	case status == http.StatusTooManyRequests:
		return outcome(wire.NotSent, wire.CodeTooManyRequests)

	// An error of the protocol that proves something counts more than the status.
	case body.asksToResend && req.isMessage():
		return outcome(wire.NotSent, wire.CodeNotAcceptedYet)
	case protocol != nil && protocol.outcome != wire.Ambiguous:
		return outcome(protocol.outcome, protocol.code)
	case status == http.StatusConflict, status == http.StatusTooEarly:
		return outcome(wire.InProgress, wire.CodeInProgress)
	case protocol != nil:
		return outcome(wire.Ambiguous, protocol.code)

	case body.result.Exists():
		return body.result, wire.Result{Outcome: wire.Accepted}
	case status == http.StatusOK:
		return outcome(wire.Ambiguous, body.code)
	case status < 300:
		return outcome(wire.Ambiguous, wire.CodeInvalidResponse)

	// These two ask for the same request elsewhere (RFC 9110, section 15.4). Other redirects may follow finished work.
	case status == http.StatusTemporaryRedirect, status == http.StatusPermanentRedirect:
		return outcome(wire.WrongEndpoint, wire.CodeRedirected)
	case status < 400:
		return outcome(wire.Ambiguous, wire.CodeRedirected)
	case status == http.StatusNotFound, status == http.StatusMethodNotAllowed:
		return outcome(wire.NotSent, wire.CodeEndpointNotFound)
	case saysRefused(status):
		return outcome(wire.Refused, nameStatus(status))
	}
	return outcome(wire.Ambiguous, nameStatus(status))
}

// JudgeForwarded decides what a response, or one event of a stream, proves about a message that a proxy forwarded.
// rpcID is the request's JSON-RPC id, if any. Accepted comes with a Task that has only its id, or the message's JSON.
// isLegacy says that the request was one of A2A 0.3.
func JudgeForwarded(rpcID gjson.Result, isLegacy bool, status int, body string) (ex wire.Result, message string) {
	if id := gjson.Get(body, "id"); id.Type == gjson.Number && rpcID.Type == gjson.Number && id.Num == rpcID.Num {
		rpcID = id // agents round large numbers
	}
	now := time.Now()
	req := &request{id: rpcID.String(), url: &url.URL{}, deadline: now, isLegacy: isLegacy, isForwarded: true}
	result, ex := classifyResponse(req, response{sent: true, status: status, body: body}, now)
	// Other clients than the operator also get 402, 406 or 431, and can correct their request. 499 is nginx's.
	isClientError := status >= 400 && status < 499 && status != http.StatusRequestTimeout
	if ex.Outcome == wire.Ambiguous && ex.Code == nameStatus(status) && isClientError {
		ex.Outcome = wire.Refused
	}
	if ex.Outcome != wire.Accepted {
		return ex, ""
	}
	o := readObject(result)
	id := cmp.Or(o.object("task").text("id"), o.object("statusUpdate").text("taskId"),
		o.object("artifactUpdate").text("taskId"), findObject(result, isTask).text("id"))
	switch {
	case id != "":
		ex.Task = &wire.Task{ID: strings.Clone(id)}
		return ex, ""
	case len(o.object("message")) > 0: // even a malformed message proves that the agent ran, and no lookup finds it
		return ex, o.get("message").Raw
	case o.text("kind") == "message", o.has("parts"): // A2A 0.3 doesn't wrap its results
		return ex, result.Raw
	case o.text("taskId") != "":
		ex.Task = &wire.Task{ID: strings.Clone(o.text("taskId"))}
		return ex, ""
	}
	return rejectResult(result), ""
}

// saysRefused reports whether an HTTP status alone says that the request was not acted on.
func saysRefused(status int) bool {
	return status == http.StatusBadRequest || status == http.StatusRequestEntityTooLarge ||
		status == http.StatusUnsupportedMediaType || status == http.StatusUnprocessableEntity
}

// classifyEncodingError judges a call that can't be encoded. ListTasks in A2A 0.3 is refused, as by an agent without it.
func classifyEncodingError(err error) wire.Result {
	if errors.Is(err, errNoLegacyMethod) {
		return wire.Result{Outcome: wire.Refused, Code: wire.CodeMethodNotFound, Detail: err.Error()}
	}
	return notBuilt(err)
}

// notBuilt is the outcome of a call whose request couldn't be built, so that there was no connection.
func notBuilt(err error) wire.Result {
	return wire.Result{Outcome: wire.NotSent, Code: wire.CodeRequestNotBuilt, Detail: redactError(err, nil)}
}

// protocolError is an error of A2A or JSON-RPC and what it proves. The code is its name in CamelCase.
type protocolError struct {
	rpcCode int64
	name    string
	outcome wire.Outcome
	code    wire.Code
}

// protocolErrors are the errors of JSON-RPC 2.0 (section 5.1) and A2A 1.0 (section 5.4). JSON-RPC identifies them by
// code, the other bindings by the reason of an ErrorInfo.
var protocolErrors = []protocolError{
	{-32700, "PARSE_ERROR", wire.Refused, "ParseError"},
	{-32600, "INVALID_REQUEST", wire.Refused, "InvalidRequest"},
	{-32601, "METHOD_NOT_FOUND", wire.WrongEndpoint, wire.CodeMethodNotFound},
	{-32602, "INVALID_PARAMS", wire.Refused, wire.CodeInvalidParams},
	{-32603, "INTERNAL_ERROR", wire.Ambiguous, "InternalError"},
	{0, "SERVER_ERROR", wire.Ambiguous, wire.CodeServerError},
	{-32001, "TASK_NOT_FOUND", wire.Refused, wire.CodeTaskNotFound},
	{-32002, "TASK_NOT_CANCELABLE", wire.Refused, wire.CodeTaskNotCancelable},
	{-32003, "PUSH_NOTIFICATION_NOT_SUPPORTED", wire.Refused, wire.CodePushNotSupported},
	{-32004, "UNSUPPORTED_OPERATION", wire.Refused, codeUnsupportedOperation},
	{-32005, "CONTENT_TYPE_NOT_SUPPORTED", wire.Refused, wire.CodeContentTypeNotSupported},
	// A gateway may say this of the response to a message that the agent took.
	{-32006, "INVALID_AGENT_RESPONSE", wire.Ambiguous, "InvalidAgentResponse"},
	{-32007, "EXTENDED_AGENT_CARD_NOT_CONFIGURED", wire.Refused, "ExtendedAgentCardNotConfigured"},
	{-32008, "EXTENSION_SUPPORT_REQUIRED", wire.Refused, "ExtensionSupportRequired"},
	{-32009, "VERSION_NOT_SUPPORTED", wire.WrongEndpoint, "VersionNotSupported"},
	// The specification leaves these codes open. They are the Go SDK's.
	{-31401, "UNAUTHENTICATED", wire.Unauthorized, codeUnauthenticated},
	{-31403, "UNAUTHORIZED", wire.Unauthorized, codePermissionDenied},
	// A deduplicating agent says these of a messageId that it has.
	{0, "MESSAGE_IN_PROGRESS", wire.InProgress, wire.CodeInProgress},
	{0, "MESSAGE_ID_MISMATCH", wire.Refused, wire.CodeDigestMismatch},
	{0, "MESSAGE_OUTCOME_UNKNOWN", wire.Unresolved, wire.CodeCopyUnresolved},
}

const (
	codeUnsupportedOperation = "UnsupportedOperation"
	codeUnauthenticated      = "Unauthenticated"
	codePermissionDenied     = "PermissionDenied"
)

// codeSessionStarting is what AWS AgentCore responds, with HTTP 409, before it has a machine to pass the request to.
const codeSessionStarting = -32054

// body is what a response says: a result, an error of the protocol, or neither.
type body struct {
	result gjson.Result
	err    *protocolError
	// code says what is wrong with a body that has neither.
	code wire.Code
	// text is what the agent says in an error, and rpcCode its JSON-RPC code.
	text       string
	rpcCode    int64
	retryDelay time.Duration
	// asksToResend says that the agent, or its platform, hasn't accepted the request and wants it again later.
	asksToResend bool
	// hasWrongContentType says that the body isn't JSON, and doesn't claim to be.
	hasWrongContentType bool
}

// readBody reads the response of any binding, whatever content type it has.
func readBody(req *request, resp response) body {
	value, err := parseResponse(resp)
	switch {
	case resp.incomplete != "" && (err != nil || !resp.isEventStream()): // a stream's events are complete before it ends
		return body{code: resp.incomplete}
	case err != nil && resp.status >= http.StatusBadRequest &&
		strings.HasPrefix(resp.header.Get("Content-Type"), "text/plain"):
		return body{code: wire.CodeInvalidResponse, text: resp.body}
	case err != nil && !strings.Contains(resp.header.Get("Content-Type"), "json") && resp.header.Get("Content-Type") != "":
		return body{code: wire.CodeInvalidResponse, hasWrongContentType: true}
	case err != nil:
		return body{code: wire.CodeInvalidResponse}
	}
	envelope := readObject(value)
	isResponse := envelope.has("jsonrpc") || envelope.has("result") || envelope.has("error")
	id := envelope.get("id")
	if req.id != "" && isResponse && id.Type != gjson.Null && id.String() != req.id {
		return body{code: wire.CodeInvalidResponse, text: "the response has the id of another request"}
	}
	failed := envelope.get("error")
	switch hasError := len(readObject(failed)) > 0 || failed.Type == gjson.String; {
	case hasError && envelope.has("result"):
		return body{code: wire.CodeInvalidResponse}
	case hasError:
		return readError(req, resp.status, failed)
	case envelope.has("result"):
		return body{result: envelope.get("result")}
	case envelope.has("jsonrpc"):
		return body{code: wire.CodeInvalidResponse}
	case resp.status >= 200 && resp.status < 300 && (value.IsObject() && (len(envelope) > 0 || req.id == "")),
		findObject(value, isTask) != nil:
		return body{result: value}
	case resp.status == http.StatusOK:
		return body{code: wire.CodeInvalidResponse}
	}
	return readError(req, resp.status, value)
}

// parseResponse parses the body. An oversized body was cut off, and is read as far as it goes.
func parseResponse(resp response) (gjson.Result, error) {
	switch {
	case resp.isEventStream():
		return selectEvent(resp.body)
	case resp.tooLarge:
		return gjson.Parse(resp.body), nil
	}
	return parseJSON(resp.body)
}

// isEventStream reports whether the body has server-sent events. Some agents stream even if asked for one response.
func (r response) isEventStream() bool {
	return strings.HasPrefix(strings.ToLower(r.header.Get("Content-Type")), "text/event-stream")
}

// selectEvent returns the data of the last event with a task, or else of the last one with a message, or else of the
// first. An error after other events doesn't say that the request was refused.
func selectEvent(stream string) (gjson.Result, error) {
	selected, priority := gjson.Result{}, -1
	for data := range scanEvents(strings.NewReader(stream), len(stream)+1) {
		value, err := parseJSON(data)
		if err != nil {
			continue
		}
		next := 0
		if findObject(value, isTask) != nil {
			next = 2
		} else if findObject(value, func(o object) bool { return isAgentMessage(o, "") }) != nil {
			next = 1
		}
		if next > priority || next > 0 && next == priority {
			selected, priority = value, next
		}
	}
	if priority < 0 {
		return gjson.Result{}, errNotJSON
	}
	return selected, nil
}

// readError reads an error of JSON-RPC or AIP-193. If it isn't a protocol error, err is nil and the status decides.
func readError(req *request, status int, value gjson.Result) body {
	o := readObject(value)
	out := body{code: wire.CodeInvalidResponse, text: readErrorText(value), rpcCode: o.get("code").Int()}
	var details errorDetails
	details.read(o.get("data"))
	details.read(o.get("details"))
	out.retryDelay = details.retryDelay
	// A deduplicator's reason counts more than the code, which can only name the nearest class of errors.
	if out.err = details.find("MESSAGE_"); out.err != nil {
		return out
	}
	out.err = identifyError(req, status, out.rpcCode, &details)
	isRefusal := out.err != nil && out.err.outcome == wire.Refused && status < http.StatusInternalServerError
	out.asksToResend = (isRefusal && details.isTemporary) ||
		(status == http.StatusConflict && out.rpcCode == codeSessionStarting)
	if out.err == nil {
		out.err = classifyUnknownError(req, status, out.rpcCode, details.isA2A)
	}
	return out
}

// readErrorText returns what a server says about an error. Apart from the protocol's message, it knows the members of
// FastAPI and of RFC 9457.
func readErrorText(value gjson.Result) string {
	o := readObject(value)
	firstInvalidField := o.get("detail").Get("0.msg").Str
	return cmp.Or(value.Str, o.text("message"), o.text("detail"), firstInvalidField, o.text("title"))
}

// identifyError returns the error of JSON-RPC or A2A that a code or a reason names; nil if there is none.
func identifyError(req *request, status int, rpcCode int64, details *errorDetails) *protocolError {
	isLegacy := req.isLegacy && (rpcCode == -32008 || rpcCode == -32009) // free codes in A2A 0.3
	for _, known := range protocolErrors {
		if known.rpcCode != 0 && known.rpcCode == rpcCode && !isLegacy {
			return &known
		}
	}
	named := details.find("")
	if rpcCode >= -32700 && rpcCode <= -32600 || named == nil && details.isA2A && saysRefused(status) {
		return &protocolError{outcome: wire.Refused, code: wire.CodeRequestRefused}
	}
	return named
}

// classifyUnknownError returns nil if the HTTP status decides. Platforms in front of an agent have JSON-RPC codes of
// their own for a wrong request or address. That ends a message until a person retries it. It is too little proof for
// anything automatic, such as giving up a lookup or forwarding a copy.
func classifyUnknownError(req *request, status int, rpcCode int64, isA2A bool) *protocolError {
	isWrongRequest := status == http.StatusBadRequest || status == http.StatusNotFound
	switch {
	case rpcCode < 0 && isWrongRequest && req.isMessage() && !req.isForwarded:
		return &protocolError{outcome: wire.Refused, code: wire.CodeRequestRefused}
	case rpcCode < 0, req.id != "" && status == http.StatusOK, isA2A:
		return &protocolError{outcome: wire.Ambiguous, code: wire.CodeServerError}
	}
	return nil
}

// errorDetails is the structured part of an error (A2A 1.0, section 3.3.2).
type errorDetails struct {
	// names are the reasons of A2A's own errors and of deduplicators. isA2A says that there is one of A2A's.
	names []string
	isA2A bool
	// isTemporary says that there is a time to try again, or kagent's reason for a message that may be sent again.
	isTemporary bool
	retryDelay  time.Duration
}

// read reads a list of objects, or a single one.
func (d *errorDetails) read(value gjson.Result) {
	count := 0
	object{"details": value}.forEach("details", func(detail gjson.Result) bool {
		o := readObject(detail)
		if inner := o.object("value"); inner != nil {
			o = inner // a google.protobuf.Struct
		}
		reason, isA2A := o.text("reason"), o.text("domain") == a2a.ProtocolDomain
		if isA2A || strings.HasPrefix(reason, "MESSAGE_") {
			d.names, d.isA2A = append(d.names, reason), d.isA2A || isA2A
		}
		metadata := o.object("metadata")
		milliseconds := cmp.Or(metadata.get("retryAfterMs").String(), o.get("retryAfterMs").String())
		if delay, err := time.ParseDuration(cmp.Or(o.text("retryDelay"), milliseconds+"ms")); err == nil {
			d.retryDelay, d.isTemporary = limitRetryAfter(delay), true
		}
		d.isTemporary = d.isTemporary || strings.HasSuffix(cmp.Or(metadata.text("reason"), reason), "_SEND_NOT_ACCEPTED")
		count++
		return count < maxMembers
	})
}

// find returns the first known error whose name has a prefix, or nil.
func (d *errorDetails) find(prefix string) *protocolError {
	for _, name := range d.names {
		for _, known := range protocolErrors {
			if known.name == name && strings.HasPrefix(name, prefix) {
				return &known
			}
		}
	}
	return nil
}

// describe says what happened, and what to set if the endpoint is wrong.
func describe(req *request, resp response, b body, outcome wire.Outcome) string {
	if resp.err != nil {
		return redactError(resp.err, resp.secrets)
	}
	text := resp.label
	if b.err != nil && b.rpcCode < 0 {
		text += fmt.Sprintf(", JSON-RPC error %d (%s)", b.rpcCode, b.err.code)
	} else if b.err != nil {
		text += ", A2A error " + b.err.code
	}
	isRedirect := resp.status >= 300 && resp.status < 400
	switch said := req.redact(b.text, resp.secrets); {
	case said != "":
		text += ": " + said
	case resp.status == http.StatusOK && b.hasWrongContentType:
		text += ", content type " + req.redact(resp.header.Get("Content-Type"), resp.secrets)
	case isRedirect:
		text += ": redirects are not followed"
	}
	switch {
	case isRedirect:
		to := req.findNewURL(resp.header.Get("Location"))
		text += "; set spec.interfaces[].url to " + removeSecrets(to, resp.secrets)
	case outcome == wire.WrongEndpoint && req.isLegacy:
		text += `; set spec.interfaces[].protocolVersion to "1.0"`
	case outcome == wire.WrongEndpoint && req.id != "":
		text += `; set spec.interfaces[].protocolVersion to "0.3"`
	case outcome == wire.WrongEndpoint:
		text += "; set spec.interfaces[] to a binding and a version that the agent supports"
	}
	return textutil.CleanLine(text)
}

// findNewURL returns the endpoint that a redirect leads to. HTTP+JSON adds a path for each operation, which is removed.
func (r *request) findNewURL(location string) string {
	to, err := r.url.Parse(location)
	if err != nil || location == "" {
		return "the agent's final URL"
	}
	to = &url.URL{Scheme: to.Scheme, Host: to.Host, Path: strings.TrimSuffix(to.Path, r.path)}
	return to.String()
}

// maxRetryAfter bounds what an agent may ask for: a mistake there must not stop deliveries for days.
const maxRetryAfter = 15 * time.Minute

// readRetryAfter reads the header Retry-After (RFC 9110, section 10.2.3), in seconds or as a date; 0 for anything else.
func readRetryAfter(header http.Header, now time.Time) time.Duration {
	value := strings.TrimSpace(header.Get("Retry-After"))
	if at, err := http.ParseTime(value); err == nil {
		return limitRetryAfter(at.Sub(now))
	}
	seconds, err := strconv.ParseUint(value, 10, 31)
	if errors.Is(err, strconv.ErrRange) {
		return maxRetryAfter
	}
	return limitRetryAfter(time.Duration(seconds) * time.Second)
}

func limitRetryAfter(d time.Duration) time.Duration { return min(max(d, 0), maxRetryAfter) }

// nameStatus returns an HTTP status in CamelCase: 502 is BadGateway.
func nameStatus(status int) string {
	text := cmp.Or(http.StatusText(status), "HTTPStatus"+strconv.Itoa(status))
	return strings.NewReplacer(" ", "", "-", "", "'", "").Replace(text)
}
