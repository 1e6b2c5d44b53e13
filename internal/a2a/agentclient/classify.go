// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"cmp"
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// classifyResponse determines what a response proves. If the outcome is Accepted, it also returns the payload, which
// the caller still has to decode.
func classifyResponse(req *request, resp response, now time.Time) (gjson.Result, wire.Result) {
	body := parseBody(req, resp)

	outcome, code := provenOutcome(req, resp, body)
	if outcome == wire.Accepted {
		return body.payload, wire.Result{Outcome: wire.Accepted}
	}

	if outcome == wire.Ambiguous && !resp.sent {
		outcome = wire.NotSent
	}

	if outcome == wire.Ambiguous && !req.isMessage() {
		code = cmp.Or(interceptionCode(req, resp, body), code)
	}

	// Only a message waits for the endpoint to be corrected.
	if outcome == wire.WrongEndpoint && !req.isMessage() {
		outcome = wire.Ambiguous
		if body.err != nil {
			outcome = wire.Refused
		}
	}

	return gjson.Result{}, wire.Result{
		Outcome:       outcome,
		Code:          code,
		HTTPStatus:    resp.status,
		Detail:        failureDetail(req, resp, body, outcome),
		RetryAfter:    max(backoff.ParseRetryAfter(resp.header, now), body.retryDelay),
		ErrorReturned: resp.status >= http.StatusBadRequest || body.err != nil,
		Unconfirmed:   needsConfirmation(req, resp, body, outcome),
	}
}

// provenOutcome is the classification table, in order of precedence. The text of an error never affects the outcome of
// a message here, and a response that proves nothing is Ambiguous. Some outcomes still need ConfirmRefusal.
func provenOutcome(req *request, resp response, body parsedBody) (wire.Outcome, wire.Code) {
	status := resp.status
	hasAuthStatus := status == http.StatusUnauthorized || status == http.StatusForbidden
	hasAuthError := body.err != nil && body.err.outcome == wire.Unauthorized

	switch {
	// There is no response, or it contradicts itself.
	case resp.err != nil:
		return wire.Ambiguous, resp.code
	case body.contradicts(status):
		return wire.Ambiguous, wire.CodeInvalidResponse

	// Whatever the status, the agent may be relaying another agent's error, or its model's, after a tool has run.
	case body.hasError(wire.CodeRelayedError):
		return wire.Ambiguous, wire.CodeRelayedError
	case req.isMessage() && body.hasError(wire.CodeInternalError):
		return wire.Ambiguous, wire.CodeInternalError

	// A message is valid JSON, so the error is about something else. The Python SDK reports an executor's
	// JSONDecodeError this way, and VoltAgent 2.10 any SyntaxError.
	case req.isMessage() && body.hasError(wire.CodeParseError):
		return wire.Ambiguous, wire.CodeParseError

	// A proxy returns these without calling the agent. If they come from the agent, its error is more specific.
	case egress.IsNamespaceRefusal(status, resp.header):
		return wire.Unauthorized, wire.CodeNamespaceNotServed
	case hasAuthStatus && hasAuthError:
		return wire.Unauthorized, body.err.code
	case hasAuthStatus:
		return wire.Unauthorized, statusName(status)
	case status == http.StatusTooManyRequests && !body.hasError(wire.CodeAgentRestarting):
		return wire.NotSent, wire.CodeTooManyRequests

	// A conclusive protocol error takes precedence over the status.
	case body.asksToResend && req.isMessage():
		return wire.NotSent, wire.CodeNotAcceptedYet
	case body.err != nil && body.err.outcome != wire.Ambiguous:
		return body.err.outcome, body.err.code
	case status == http.StatusConflict, status == http.StatusTooEarly:
		return wire.InProgress, wire.CodeInProgress
	case body.err != nil:
		return wire.Ambiguous, body.err.code

	// A success needs a payload.
	case body.payload.Exists():
		return wire.Accepted, ""
	case status == http.StatusOK && resp.tooLarge:
		return wire.Ambiguous, wire.CodeResponseTooLarge
	case status == http.StatusOK && body.incomplete != "":
		return wire.Ambiguous, body.incomplete
	default:
		return outcomeOfStatus(status)
	}
}

// outcomeOfStatus is the rest of that table, for a response whose body says nothing.
func outcomeOfStatus(status int) (wire.Outcome, wire.Code) {
	switch {
	case status < http.StatusMultipleChoices:
		return wire.Ambiguous, wire.CodeInvalidResponse

	// 307 and 308 ask for the same request elsewhere (RFC 9110, section 15.4). Other redirects may follow finished work.
	case status == http.StatusTemporaryRedirect, status == http.StatusPermanentRedirect:
		return wire.WrongEndpoint, wire.CodeRedirected
	case isRedirectStatus(status):
		return wire.Ambiguous, wire.CodeRedirected

	// Only an error status is left.
	case status == http.StatusNotFound, status == http.StatusMethodNotAllowed:
		return wire.NotSent, wire.CodeEndpointNotFound
	case isRefusalStatus(status):
		return wire.Refused, statusName(status)
	default:
		return wire.Ambiguous, statusName(status)
	}
}

// interceptionCode returns the code for an ambiguous response that comes from a login proxy or a maintenance page, and
// "" for any other. A message would get the same response, and be left in doubt.
func interceptionCode(req *request, resp response, body parsedBody) wire.Code {
	if isLoginRedirectStatus(resp.status) {
		return wire.CodeLoginRedirect
	}

	// A healthy agent may crash on an unknown task, and a gateway's outage has its own codes.
	isServerError := resp.status >= http.StatusInternalServerError && resp.status <= http.StatusGatewayTimeout
	if !req.ping || isServerError {
		return ""
	}

	// Only with JSON-RPC does a ping have the URL of a message. Elsewhere, a page may just mean "not found".
	isPage := body.wrongContentType && resp.isHTML()
	if isRedirectStatus(resp.status) || (isPage && req.id != "") {
		return wire.CodeIntercepted
	}

	return ""
}

// classifyEncodingError classifies a call that can't be encoded. ListTasks over A2A 0.3 is Refused, as it would be by
// an agent that doesn't implement it.
func classifyEncodingError(err error) wire.Result {
	if errors.Is(err, errNoLegacyMethod) {
		return wire.Result{Outcome: wire.Refused, Code: wire.CodeMethodNotFound, Detail: err.Error()}
	}
	return notBuilt(err)
}

// notBuilt returns the result of a call that never connected, because its request couldn't be built.
func notBuilt(err error) wire.Result {
	return wire.Result{Outcome: wire.NotSent, Code: wire.CodeRequestNotBuilt, Detail: redactError(err, nil)}
}

// ambiguous returns the result of a call that proved nothing.
func ambiguous(code wire.Code, detail string) wire.Result {
	return wire.Result{Outcome: wire.Ambiguous, Code: code, Detail: textutil.CleanLine(detail)}
}

func isSuccessStatus(status int) bool {
	return status >= http.StatusOK && status < http.StatusMultipleChoices
}

func isRedirectStatus(status int) bool {
	return status >= http.StatusMultipleChoices && status < http.StatusBadRequest
}

// isLoginRedirectStatus reports whether a status is one with which login proxies respond to stale credentials.
func isLoginRedirectStatus(status int) bool {
	return status == http.StatusFound || status == http.StatusSeeOther
}

// isRefusalStatus reports whether an HTTP status alone proves that the request wasn't acted on.
func isRefusalStatus(status int) bool {
	switch status {
	case http.StatusBadRequest,
		http.StatusRequestEntityTooLarge,
		http.StatusUnsupportedMediaType,
		http.StatusUnprocessableEntity:
		return true
	default:
		return false
	}
}

// statusName returns the CamelCase name of an HTTP status, for example BadGateway for 502.
func statusName(status int) wire.Code {
	text := cmp.Or(http.StatusText(status), "HTTPStatus"+strconv.Itoa(status))
	return strings.NewReplacer(" ", "", "-", "", "'", "").Replace(text)
}
