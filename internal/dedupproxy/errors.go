// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy

import (
	"cmp"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"strings"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

const reasonUnavailable = "PROXY_UNAVAILABLE"

// ErrExpiringCredential is the only error from Config.Principal that is shown to the client.
var ErrExpiringCredential = errors.New("the token expires, and with --principal=credential a renewed token would " +
	"repeat the work; start the proxy with --principal=jwt")

// proxyError is an error that the proxy itself returns to the client.
type proxyError struct {
	// status is the HTTP status in the HTTP+JSON binding.
	status int
	// class is the corresponding A2A error.
	class error
	// reason is the machine-readable cause, if class isn't specific enough.
	reason string
	text   string
}

// Error implements error.
func (e *proxyError) Error() string { return e.text }

// retrySeconds maps the reasons of temporary errors to how long the client should wait.
var retrySeconds = map[string]string{
	dedup.ReasonInProgress:      "1",
	dedup.ReasonAgentRestarting: "10",
	reasonUnavailable:           "1",
}

// Errors in the request.
var (
	errBatch      = invalidRequest(http.StatusBadRequest, "batches aren't supported: send one call per request")
	errPath       = invalidRequest(http.StatusBadRequest, "wrong path: use the URL and binding in the agent card")
	errTooLarge   = invalidRequest(http.StatusRequestEntityTooLarge, "the request is too large")
	errCompressed = invalidRequest(http.StatusUnsupportedMediaType, "send the request without Content-Encoding")
	errCharset    = invalidRequest(http.StatusUnsupportedMediaType, "send the request in UTF-8")
	errForm       = invalidRequest(http.StatusUnsupportedMediaType, "send the request as JSON, not as a form or a query")

	errNotJSON = &proxyError{
		status: http.StatusBadRequest,
		class:  a2a.ErrParseError,
		text:   "the request is not a complete JSON object",
	}
	errParams = &proxyError{
		status: http.StatusBadRequest,
		class:  a2a.ErrInvalidParams,
		text:   "invalid params",
	}
	errUnknownSend = &proxyError{
		status: http.StatusBadRequest,
		class:  a2a.ErrMethodNotFound,
		text:   "the proxy can't deduplicate this call: POST the message with SendMessage or message/send",
	}
	errPrincipal = &proxyError{
		status: http.StatusUnauthorized,
		class:  a2a.ErrUnauthenticated,
		reason: "PRINCIPAL_REQUIRED",
		text:   "send valid credentials",
	}
	errNamespace = &proxyError{
		status: http.StatusForbidden,
		class:  a2a.ErrUnauthorized,
		reason: "NAMESPACE_NOT_SERVED",
		text:   "the RemoteAgent's namespace isn't among the proxy's --namespaces",
	}
)

// Errors that the deduplication extension defines.
var (
	errMismatch = &proxyError{
		status: http.StatusBadRequest,
		class:  a2a.ErrInvalidParams,
		reason: dedup.ReasonMismatch,
		text:   dedup.ErrMismatch.Error(),
	}
	errInProgress = &proxyError{
		status: http.StatusConflict,
		class:  a2a.ErrServerError,
		reason: dedup.ReasonInProgress,
		text:   dedup.ErrInProgress.Error(),
	}
	errOutcomeUnknown = &proxyError{
		status: http.StatusConflict,
		class:  a2a.ErrServerError,
		reason: dedup.ReasonOutcomeUnknown,
		text:   dedup.ErrOutcomeUnknown.Error(),
	}
	// Unlike a 503, a 429 proves that the message wasn't accepted even if a gateway replaces the body.
	errAgentRestarting = &proxyError{
		status: http.StatusTooManyRequests,
		class:  a2a.ErrServerError,
		reason: dedup.ReasonAgentRestarting,
		text:   "the agent is finishing its tasks before a restart: send the same message again later",
	}
)

// Failures of the proxy or its dependencies.
var (
	errStore = unavailable(http.StatusServiceUnavailable,
		"the deduplication table is unavailable: send the same message again later")
	errStoreID = unavailable(http.StatusServiceUnavailable,
		"the deduplication table is unavailable, so the card can't name it: ask again later")
	errTenant = unavailable(http.StatusServiceUnavailable,
		"the proxy needs the agent card, or --rest-path, to find the tenant: send the same message again later")
	errBusy = unavailable(http.StatusServiceUnavailable,
		"the proxy has no memory for another large message: send the same request again later")
	errAgent = unavailable(http.StatusBadGateway,
		"the agent gave no usable response: send the same request again later")
	errAgentName = unavailable(http.StatusBadGateway,
		"the proxy can't resolve the agent's name: check its --upstream, and that it can reach the cluster's DNS")
	errCardTooLarge = unavailable(http.StatusBadGateway,
		"the agent card is larger than the limit of 1 MiB: have the agent serve a smaller card")
	errRedirect = unavailable(http.StatusBadGateway,
		"the agent redirects past the proxy: correct the proxy's --upstream or --agent-url")
)

func invalidRequest(status int, text string) *proxyError {
	return &proxyError{status: status, class: a2a.ErrInvalidRequest, text: text}
}

func unavailable(status int, text string) *proxyError {
	return &proxyError{status: status, class: a2a.ErrServerError, reason: reasonUnavailable, text: text}
}

// upstreamError returns what the client is told about a failed call to the agent.
func upstreamError(err error) *proxyError {
	if errors.As(err, new(*net.DNSError)) {
		return errAgentName
	}
	return errAgent
}

// rpcCodes maps A2A errors to JSON-RPC error codes.
var rpcCodes = map[error]int{
	a2a.ErrParseError:      -32700,
	a2a.ErrInvalidRequest:  -32600,
	a2a.ErrMethodNotFound:  -32601,
	a2a.ErrInvalidParams:   -32602,
	a2a.ErrServerError:     -32000,
	a2a.ErrUnauthenticated: -31401,
	a2a.ErrUnauthorized:    -31403,
}

// statusNames maps HTTP statuses to google.rpc.Code names. All others are INVALID_ARGUMENT.
var statusNames = map[int]string{
	http.StatusUnauthorized:       "UNAUTHENTICATED",
	http.StatusForbidden:          "PERMISSION_DENIED",
	http.StatusConflict:           "ABORTED",
	http.StatusTooManyRequests:    "RESOURCE_EXHAUSTED",
	http.StatusBadGateway:         "UNAVAILABLE",
	http.StatusServiceUnavailable: "UNAVAILABLE",
}

// writeError responds with err if it wraps a proxyError. Other errors may reveal internal hosts, so they are only
// logged.
func (c *call) writeError(w http.ResponseWriter, r *http.Request, err error) {
	cause, ok := errors.AsType[*proxyError](err)
	if !ok {
		if r.Context().Err() == nil {
			c.log().Warn("No usable response from the agent", "path", r.URL.Path, "error", err)
		}
		cause = upstreamError(err)
		err = cause
	}

	// An HTTP+JSON task operation was parsed as JSON-RPC only to check it for a smuggled message.
	if c.method == "" && strings.Contains(c.in.URL.Path, "/tasks/") {
		c.jsonRPC = false
	}

	var resp *response
	if c.jsonRPC {
		resp = c.rpcError(cause, err)
	} else {
		resp = c.restError(cause, err)
	}

	maps.Copy(w.Header(), resp.header)
	if seconds, temporary := retrySeconds[cause.reason]; temporary {
		w.Header().Set("Retry-After", seconds)
	}
	if cause == errCardTooLarge {
		w.Header().Set(egress.CardTooLargeHeader, "true")
	}
	if cause.status == http.StatusUnauthorized {
		w.Header().Set("WWW-Authenticate", "Bearer")
	}

	w.WriteHeader(resp.status)
	_, _ = io.WriteString(w, resp.body)
}

// rpcError returns the JSON-RPC response for err, which wraps cause.
func (c *call) rpcError(cause *proxyError, err error) *response {
	code := rpcCodes[cause.class]
	if failure, ok := errors.AsType[*agentError](err); ok {
		code = cmp.Or(failure.code, code)
	}

	// JSON-RPC uses HTTP error statuses only for transport-level failures.
	status := cause.status
	if status == http.StatusBadRequest || status == http.StatusConflict {
		status = http.StatusOK
	}

	return c.errorResponse(status, marshal(object{
		"code":    code,
		"message": err.Error(),
		"data":    c.errorData(cause.details(c.messageID)),
	}))
}

// restError returns the HTTP+JSON response for err, which wraps cause.
func (c *call) restError(cause *proxyError, err error) *response {
	return c.errorResponse(cause.status, marshal(object{
		"code":    cause.status,
		"status":  cmp.Or(statusNames[cause.status], "INVALID_ARGUMENT"),
		"message": err.Error(),
		"details": cause.details(c.messageID),
	}))
}

// details returns the google.rpc error details, most specific first. They name the message, so that the error isn't
// taken for the refusal of another message if the client is an agent that relays it.
func (e *proxyError) details(messageID string) []object {
	metadata := object{}
	if messageID != "" && len(messageID) <= maxKeyBytes {
		metadata["messageId"] = messageID
	}

	var details []object
	if e.reason != "" {
		details = append(details, object{
			// The Go SDK's client drops an ErrorInfo from another domain if it has the standard type URL.
			"@type":    dedup.ReasonDomain + "/google.rpc.ErrorInfo",
			"domain":   dedup.ReasonDomain,
			"reason":   e.reason,
			"metadata": metadata,
		})
	}

	if seconds, temporary := retrySeconds[e.reason]; temporary {
		details = append(details, object{"@type": "type.googleapis.com/google.rpc.RetryInfo", "retryDelay": seconds + "s"})
	}

	return append(details, object{
		"@type":    "type.googleapis.com/google.rpc.ErrorInfo",
		"domain":   a2a.ProtocolDomain,
		"reason":   a2a.ErrorReason(e.class),
		"metadata": metadata,
	})
}
