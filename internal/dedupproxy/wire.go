// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

const (
	methodSend         = "SendMessage"
	methodStream       = "SendStreamingMessage"
	methodExtendedCard = "GetExtendedAgentCard"
	methodCard         = "GetAgentCard" // not a method of JSON-RPC

	bindingRPC  = "JSONRPC"
	bindingREST = "HTTP+JSON"

	cardPath = "/.well-known/agent-card.json"

	// maxParts bounds the digest's memory, which grows by a map for each part.
	maxParts = 10_000
	// maxKeyBytes limits a messageId and a tenant, which the table stores.
	maxKeyBytes = 1024

	typeJSON   = "application/json"
	typeA2A    = "application/a2a+json"
	typeStream = "text/event-stream"
)

// request is what the proxy understands of a request, in either binding.
type request struct {
	body   string
	method string
	isRPC  bool
	rpcID  gjson.Result
	dialect
	// messageID is empty unless the request sends a message.
	messageID, taskID, contextID, tenant string
	historyLength                        gjson.Result
	// content is the JSON that copies must agree on. Its digest is costly, so only a verified sender gets it computed.
	content string
}

func (q *request) isSend() bool { return q.method == methodSend || q.method == methodStream }
func (q *request) isCard() bool {
	return q.method == methodExtendedCard || q.method == methodCard && !q.isRPC
}

// nameRESTMethod returns the method that a path stands for (A2A 1.0, section 11.3), if the proxy handles it.
func nameRESTMethod(verb, path string) string {
	path = strings.TrimRight(path, "/")
	switch isGet := verb == http.MethodGet || verb == http.MethodHead; {
	case verb == http.MethodPost && strings.HasSuffix(path, "/message:send"):
		return methodSend
	case verb == http.MethodPost && strings.HasSuffix(path, "/message:stream"):
		return methodStream
	case isGet && strings.HasSuffix(path, "/extendedAgentCard"):
		return methodExtendedCard
	case isGet && wellKnownCard.MatchString(path):
		return methodCard
	}
	return ""
}

// read reads a body completely, so that a truncated message reaches neither the table nor the agent.
func (c *call) read(w http.ResponseWriter) (err error) {
	r := c.in
	// An opaque target, such as "x:http://agent/message:send", has no Path and would reach the agent as it is.
	if r.URL.Opaque != "" || dotSegment.MatchString(r.URL.Path) {
		return errPath
	}
	c.method = nameRESTMethod(r.Method, r.URL.Path)
	if r.Method != http.MethodPost && r.ContentLength == 0 {
		return nil
	}
	c.isRPC = c.method == ""
	c.body, err = c.readRequestBody(w)
	r.Body, r.ContentLength, r.TransferEncoding = io.NopCloser(strings.NewReader(c.body)), int64(len(c.body)), nil
	if id := gjson.Get(c.body, "id"); c.isRPC && json.Valid([]byte(id.Raw)) {
		c.rpcID = id
	}
	_, isRefused := errors.AsType[*proxyError](err)
	switch coding := r.Header.Get("Content-Encoding"); {
	case coding != "" && !strings.EqualFold(coding, "identity"):
		w.Header().Set("Accept-Encoding", "identity")
		return errCompressed
	case isRefused:
		return err
	case err != nil:
		return errNotJSON
	}
	defer c.memory.startParsing(len(c.body))()
	return c.parseBody(r)
}

func (q *request) parseBody(r *http.Request) error {
	switch {
	case hasForeignCharset(r.Header, q.body):
		return errCharset
	case q.isRPC && sendPath.MatchString(r.URL.Path):
		q.isRPC = false
		return errPath
	case hasFormWithCall(r, q.body):
		return errForm
	}
	err := q.parse(strings.TrimPrefix(q.body, "\uFEFF"))
	if q.isSend() && r.Method != http.MethodPost {
		return errUnknownSend
	}
	return err
}

// hasFormWithCall reports whether an agent may read a call from form fields or the query. Some web frameworks give them
// to a handler as if they were JSON.
func hasFormWithCall(r *http.Request, body string) bool {
	declared := strings.ToLower(strings.Join(r.Header.Values("Content-Type"), ","))
	fields := r.URL.RawQuery
	if strings.Contains(declared, "urlencoded") {
		fields += "&" + body
	}
	for field := range strings.SplitSeq(fields, "&") {
		name, _, _ := strings.Cut(field, "=")
		if decoded, _ := url.QueryUnescape(name); callField.MatchString(cmp.Or(decoded, name)) {
			return true
		}
	}
	return strings.Contains(declared, "multipart/")
}

var (
	// dotSegment matches "." and "..", by which a path could leave --upstream or disguise its tenant.
	dotSegment = regexp.MustCompile(`[/\\]\.\.?([/\\;]|$)`)
	// sendPath matches the paths that a router may take for a send: Express ignores case, and servlets ignore ";x".
	// The second form is that of gRPC-Web and Connect.
	sendPath = regexp.MustCompile(`(?i)/message:(send|stream)|Service/Send(Streaming)?Message`)
	// callField matches the names of form fields that become a call's params or message, such as params[message].
	callField = regexp.MustCompile(`(?i)^\[?(params($|[\[\].])|message[\[\].])`)
	// wellKnownCard matches the paths at which the response must be a card.
	wellKnownCard = regexp.MustCompile(`/\.well-known/(.+/)?agent(-card)?\.json$`)
	asciiCharset  = regexp.MustCompile(`charset="?(utf-?8|us-ascii|iso-8859-)`)
)

// hasForeignCharset reports whether an agent may decode JSON that the proxy can't read.
// Express follows the header, even to UTF-7. Python detects UTF-16 and UTF-32 by their zero bytes.
func hasForeignCharset(header http.Header, body string) bool {
	declared := strings.ToLower(strings.Join(header.Values("Content-Type"), ","))
	start := strings.TrimLeft(body, "\uFFFD\x00 \t\r\n") // the first stands for the bytes of a byte order mark
	isWide := strings.Contains(body[:min(len(body), 4)], "\x00") && strings.IndexAny(start, "{[") == 0
	return isWide || strings.Contains(asciiCharset.ReplaceAllString(declared, ""), "charset")
}

// parse finds the message in a body. It refuses a body in which some agent could find a message that the proxy doesn't.
func (q *request) parse(body string) error {
	// Go's decoders ignore the bytes after the first value. Python accepts invalid JSON, such as NaN.
	decoder := json.NewDecoder(strings.NewReader(body))
	isValid := decoder.Decode(new(json.RawMessage)) == nil
	if isValid {
		body = body[:decoder.InputOffset()]
	}
	var members memberReader
	params := gjson.Parse(body)
	if q.isRPC {
		var err error
		if params, err = q.readEnvelope(params, &members); err != nil {
			return err
		}
	} else if members.get(params, "method").Exists() { // a JSON-RPC server may listen on every path
		return errPath
	}
	if !q.isSend() {
		return members.err
	}
	if !isValid || !q.isRPC && !params.IsObject() {
		return errNotJSON
	}
	return q.readMessage(params, &members)
}

// readEnvelope reads the method of a JSON-RPC call, and returns its params.
func (q *request) readEnvelope(envelope gjson.Result, members *memberReader) (params gjson.Result, _ error) {
	if isBatch(envelope) {
		return params, errBatch
	}
	q.method, q.dialect = readMethod(members.get(envelope, "method").Str)
	params = members.get(envelope, "params")
	if !q.isSend() && (hasMessage(params) || hasMessage(envelope)) {
		return params, errUnknownSend
	}
	return params, nil
}

// readMessage reads the params of a send.
func (q *request) readMessage(params gjson.Result, members *memberReader) error {
	message := members.get(params, "message")
	id := members.get(message, "messageId")
	q.messageID, q.tenant = id.Str, members.get(params, "tenant").Str
	q.taskID, q.contextID = members.get(message, "taskId").Str, members.get(message, "contextId").Str
	q.historyLength = members.get(members.get(params, "configuration"), "historyLength")
	if q.isLegacy { // the agent ignores the tenant, so it must not make a copy a new message
		q.tenant = ""
	}
	parts := members.get(message, "parts")
	if !parts.Exists() {
		parts = members.get(message, "content") // HTTP+JSON of A2A 0.3
	}
	var content string
	for _, name := range []string{"taskId", "contextId", "referenceTaskIds"} {
		content += `"` + name + `":` + cmp.Or(members.get(message, name).Raw, "null") + ","
	}
	switch {
	case parts.Get("#").Int() > maxParts:
		return fmt.Errorf("%w: message.parts must have at most %d parts", errParams, maxParts)
	case agentclient.CountJSONValues(content)+agentclient.CountJSONValues(parts.Raw) > maxValues:
		return fmt.Errorf("%w: the message must have at most %d JSON values; send the data as a file", errParams, maxValues)
	case id.Str == "" || len(id.Str) > maxKeyBytes: // some agents run a message without an id, or with a number
		return fmt.Errorf("%w: message.messageId must be a string of 1 to %d bytes", errParams, maxKeyBytes)
	}
	q.content = "{" + content + `"parts":` + cmp.Or(q.normalizeParts(parts), "null") + "}"
	return members.err
}

// hasMessage reports whether params, by name or by position, have the shape of a send.
func hasMessage(params gjson.Result) (isFound bool) {
	params.ForEach(func(key, value gjson.Result) bool {
		if params.IsArray() {
			members := new(memberReader)
			isFound = members.get(value, "message").Exists() || members.get(value, "parts").Exists()
		} else {
			isFound = strings.EqualFold(key.Str, "message") && value.IsObject()
		}
		return !isFound
	})
	return isFound
}

// isBatch distinguishes a list of JSON-RPC calls from other arrays.
func isBatch(value gjson.Result) (hasCall bool) {
	if value.IsArray() {
		value.ForEach(func(_, element gjson.Result) bool {
			hasCall = new(memberReader).get(element, "method").Exists()
			return !hasCall
		})
	}
	return hasCall
}

// memberReader reads members in every spelling that agents accept: messageId, message_id, MessageID.
// It sets err if a member has two values, because agents differ in which one they use.
type memberReader struct{ err error }

func (m *memberReader) get(object gjson.Result, name string) (found gjson.Result) {
	object.ForEach(func(key, value gjson.Result) bool {
		if isSpelling(key.Str, name) {
			if found.Exists() && found.Raw != value.Raw {
				m.err = fmt.Errorf("%w: %s occurs twice, or in two spellings: send it once", errParams, name)
			}
			found = value
		}
		return true
	})
	return found
}

func isSpelling(key, name string) bool {
	return strings.EqualFold(strings.ReplaceAll(key, "_", ""), name)
}

// response is an HTTP response in memory. If it is a stream, rest is the part that follows body.
type response struct {
	status int
	header http.Header
	body   string
	rest   io.ReadCloser
}

func (r *response) toHTTP() *http.Response {
	resp := &http.Response{StatusCode: r.status, Header: r.header, Body: io.NopCloser(strings.NewReader(r.body))}
	if r.rest == nil {
		resp.Header.Set("Content-Length", strconv.Itoa(len(r.body)))
		return resp
	}
	resp.Body = readCloser{io.MultiReader(resp.Body, r.rest), r.rest.Close}
	return resp
}

type readCloser struct {
	io.Reader
	close func() error
}

// Close implements io.Closer.
func (r readCloser) Close() error { return r.close() }

// makeResponse puts JSON into the envelope of the request's binding. member is "result" or "error".
func (c *call) makeResponse(status int, member, value string) *response {
	resp := &response{status: status, header: http.Header{"Content-Type": {typeJSON}}, body: value}
	if c.isRPC {
		resp.body = fmt.Sprintf(`{"jsonrpc":"2.0","id":%s,%q:%s}`, cmp.Or(c.rpcID.Raw, "null"), member, value)
	} else if member == "error" {
		resp.body = `{"error":` + value + `}`
	}
	accept := c.in.Header.Get("Accept")
	if c.method == methodStream && status == http.StatusOK {
		resp.header = http.Header{"Content-Type": {typeStream}, "Cache-Control": {"no-cache"}}
		resp.body = "data: " + strings.NewReplacer("\n", " ", "\r", " ").Replace(resp.body) + "\n\n"
	} else if strings.Contains(accept, typeA2A) && !strings.Contains(accept, typeJSON) {
		resp.header.Set("Content-Type", typeA2A)
	}
	return resp
}

// readResult returns the object in a successful response of the agent, or "".
func (c *call) readResult(resp *response) string {
	body := strings.TrimPrefix(resp.body, "\uFEFF")
	result := gjson.Parse(body)
	if c.isRPC {
		result = result.Get("result")
	}
	if resp.status != http.StatusOK || !result.IsObject() || result.Get("error").IsObject() || !json.Valid([]byte(body)) {
		return ""
	}
	return result.Raw
}

// passError gives the client the agent's error about a call of the proxy, under the client's JSON-RPC id.
func (c *call) passError(resp *response) *response {
	if failure := gjson.Get(resp.body, "error"); failure.IsObject() {
		own := c.makeResponse(resp.status, "error", failure.Raw)
		maps.Copy(resp.header, own.header)
		resp.body = own.body
	}
	return resp
}

// proxyError is an error that the client gets from the proxy itself.
type proxyError struct {
	status int
	class  error // of A2A
	reason string
	text   string
}

// Error implements error.
func (e *proxyError) Error() string { return e.text }

func (e *proxyError) isTemporary() bool {
	return e.reason == dedup.ReasonInProgress || e.reason == reasonUnavailable
}

// agentError repeats the agent's error about the first copy. It is also errOutcomeUnknown, because the agent may have
// worked before it failed, and because a client must learn that further copies change nothing.
type agentError struct {
	code int // of JSON-RPC; 0 for none
	text string
}

// Error implements error.
func (e *agentError) Error() string { return e.text }

// Unwrap returns errOutcomeUnknown.
func (e *agentError) Unwrap() error { return errOutcomeUnknown }

const reasonUnavailable = "PROXY_UNAVAILABLE"

// ErrExpiringCredential is the only error of Config.Principal that the client gets to see.
var ErrExpiringCredential = errors.New("the token expires, and with --principal=credential a renewed token would " +
	"repeat the work; start the proxy with --principal=jwt")

var (
	errNotJSON    = &proxyError{400, a2a.ErrParseError, "", "the request is not a complete JSON object"}
	errParams     = &proxyError{400, a2a.ErrInvalidParams, "", "invalid params"}
	errBatch      = &proxyError{400, a2a.ErrInvalidRequest, "", "batches aren't supported: send one call per request"}
	errTooLarge   = &proxyError{413, a2a.ErrInvalidRequest, "", "the request is too large"}
	errCompressed = &proxyError{415, a2a.ErrInvalidRequest, "", "send the request without Content-Encoding"}
	errCharset    = &proxyError{415, a2a.ErrInvalidRequest, "", "send the request in UTF-8"}
	errPath       = &proxyError{400, a2a.ErrInvalidRequest, "", "wrong path: use the URL and binding in the agent card"}
	errForm       = &proxyError{415, a2a.ErrInvalidRequest, "", "send the request as JSON, not as a form or a query"}
	errPrincipal  = &proxyError{401, a2a.ErrUnauthenticated, "PRINCIPAL_REQUIRED", "send valid credentials"}

	errUnknownSend = &proxyError{400, a2a.ErrMethodNotFound, "",
		"the proxy can't deduplicate this call: POST the message with SendMessage or message/send"}

	errMismatch       = &proxyError{400, a2a.ErrInvalidParams, dedup.ReasonMismatch, dedup.ErrMismatch.Error()}
	errInProgress     = &proxyError{409, a2a.ErrServerError, dedup.ReasonInProgress, dedup.ErrInProgress.Error()}
	errOutcomeUnknown = &proxyError{409, a2a.ErrServerError, dedup.ReasonOutcomeUnknown, dedup.ErrOutcomeUnknown.Error()}

	errStore = &proxyError{503, a2a.ErrServerError, reasonUnavailable,
		"the deduplication table is unavailable: send the same message again later"}
	errTenant = &proxyError{503, a2a.ErrServerError, reasonUnavailable,
		"the proxy needs the agent card, or --rest-path, to find the tenant: send the same message again later"}
	errBusy = &proxyError{503, a2a.ErrServerError, reasonUnavailable,
		"the proxy has no memory for another large message: send the same request again later"}
	errAgent = &proxyError{502, a2a.ErrServerError, reasonUnavailable,
		"the agent gave no usable response: send the same request again later"}
	errRedirect = &proxyError{502, a2a.ErrServerError, reasonUnavailable,
		"the agent redirects past the proxy: correct the proxy's --upstream or --agent-url"}

	rpcCodes = map[error]int{a2a.ErrParseError: -32700, a2a.ErrInvalidRequest: -32600, a2a.ErrInvalidParams: -32602,
		a2a.ErrMethodNotFound: -32601, a2a.ErrServerError: -32000, a2a.ErrUnauthenticated: -31401}
	statusNames = map[int]string{401: "UNAUTHENTICATED", 409: "ABORTED", 502: "UNAVAILABLE", 503: "UNAVAILABLE"}
)

// writeError responds with a proxyError. Other errors may name internal hosts, so only the log shows them.
func (c *call) writeError(w http.ResponseWriter, r *http.Request, err error) {
	e, ok := errors.AsType[*proxyError](err)
	if !ok {
		if r.Context().Err() == nil {
			slog.Warn("No usable response from the agent", "path", r.URL.Path, "messageId", c.messageID, "error", err)
		}
		e, err = errAgent, errAgent
	}
	if e.isTemporary() {
		w.Header().Set("Retry-After", "1")
	}
	if e.status == http.StatusUnauthorized {
		w.Header().Set("WWW-Authenticate", "Bearer")
	}
	code, details := rpcCodes[e.class], c.listDetails(e)
	if failure, ok := errors.AsType[*agentError](err); ok {
		code = cmp.Or(failure.code, code)
	}
	status, name := e.status, cmp.Or(statusNames[e.status], "INVALID_ARGUMENT")
	value := object{"code": status, "status": name, "message": err.Error(), "details": details}
	// Other POSTs of HTTP+JSON were read as JSON-RPC only to find messages in them.
	if c.isRPC = c.isRPC && (c.method != "" || !strings.Contains(c.in.URL.Path, "/tasks/")); c.isRPC {
		value = object{"code": code, "message": err.Error(), "data": c.formatDetails(details)}
		if status == http.StatusBadRequest || status == http.StatusConflict { // errors of the call, not of HTTP
			status = http.StatusOK
		}
	}
	resp := c.makeResponse(status, "error", marshal(value))
	maps.Copy(w.Header(), resp.header)
	w.WriteHeader(status)
	_, _ = io.WriteString(w, resp.body)
}

func (c *call) listDetails(e *proxyError) (details []object) {
	if e.reason != "" { // the Go SDK's client drops an ErrorInfo of a foreign domain if it has the usual type URL
		details = append(details, object{"@type": dedup.ReasonDomain + "/google.rpc.ErrorInfo",
			"domain": dedup.ReasonDomain, "reason": e.reason, "metadata": object{"messageId": c.messageID}})
	}
	if e.isTemporary() {
		details = append(details, object{"@type": "type.googleapis.com/google.rpc.RetryInfo", "retryDelay": "1s"})
	}
	return append(details, object{"@type": "type.googleapis.com/google.rpc.ErrorInfo",
		"domain": a2a.ProtocolDomain, "reason": a2a.ErrorReason(e.class)})
}

type object = map[string]any

// marshal encodes strings, numbers and decoded JSON, which can't fail.
func marshal(value object) string {
	text, _ := json.Marshal(value)
	return string(text)
}
