// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/frameworks"
	"github.com/delegation-dev/delegation-operator/internal/a2a/rawjson"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff"
)

// JSON-RPC error codes that are also needed outside protocolErrors.
const (
	rpcParseError          = -32700
	rpcInvalidRequest      = -32600
	rpcInternalError       = -32603
	rpcTaskNotFound        = -32001
	rpcExtensionRequired   = -32008
	rpcVersionNotSupported = -32009

	// rpcSessionStarting is what AWS AgentCore returns, with HTTP 409, until it has a machine for the session.
	rpcSessionStarting = -32054
)

const (
	codeUnsupportedOperation = "UnsupportedOperation"
)

// dedupReasonPrefix starts the error reasons of a deduplicating agent or proxy.
const dedupReasonPrefix = "MESSAGE_"

const reasonAgentRestarting = "MESSAGE_AGENT_RESTARTING"

// protocolError is an A2A or JSON-RPC error.
type protocolError struct {
	// rpcCode identifies the error in JSON-RPC. It is 0 if the error has no code of its own.
	rpcCode int64
	// reason identifies the error in a google.rpc.ErrorInfo, which the other bindings use.
	reason string
	// outcome is what the error proves.
	outcome wire.Outcome
	// code is the name that users see.
	code wire.Code
}

// protocolErrors are the errors of JSON-RPC 2.0 (section 5.1) and A2A 1.0 (section 5.4).
var protocolErrors = []protocolError{
	{rpcParseError, "PARSE_ERROR", wire.Refused, wire.CodeParseError},
	{rpcInvalidRequest, "INVALID_REQUEST", wire.Refused, "InvalidRequest"},
	{-32601, "METHOD_NOT_FOUND", wire.WrongEndpoint, wire.CodeMethodNotFound},
	{-32602, "INVALID_PARAMS", wire.Refused, wire.CodeInvalidParams},
	{rpcInternalError, "INTERNAL_ERROR", wire.Ambiguous, wire.CodeInternalError},
	{0, "SERVER_ERROR", wire.Ambiguous, wire.CodeServerError},
	{rpcTaskNotFound, "TASK_NOT_FOUND", wire.Refused, wire.CodeTaskNotFound},
	{-32002, "TASK_NOT_CANCELABLE", wire.Refused, wire.CodeTaskNotCancelable},
	{-32003, "PUSH_NOTIFICATION_NOT_SUPPORTED", wire.Refused, wire.CodePushNotSupported},
	{-32004, "UNSUPPORTED_OPERATION", wire.Refused, codeUnsupportedOperation},
	{-32005, "CONTENT_TYPE_NOT_SUPPORTED", wire.Refused, wire.CodeContentTypeNotSupported},
	// A gateway may return this after the agent has accepted the message.
	{-32006, "INVALID_AGENT_RESPONSE", wire.Ambiguous, "InvalidAgentResponse"},
	{-32007, "EXTENDED_AGENT_CARD_NOT_CONFIGURED", wire.Refused, "ExtendedAgentCardNotConfigured"},
	{rpcExtensionRequired, "EXTENSION_SUPPORT_REQUIRED", wire.Refused, "ExtensionSupportRequired"},
	{rpcVersionNotSupported, "VERSION_NOT_SUPPORTED", wire.WrongEndpoint, wire.CodeVersionNotSupported},
	// The specification assigns no codes to these errors. The values are from the Go SDK.
	{-31401, "UNAUTHENTICATED", wire.Unauthorized, wire.CodeUnauthenticated},
	{-31403, "UNAUTHORIZED", wire.Unauthorized, wire.CodePermissionDenied},
	// A deduplicating agent returns these for a messageId that it has seen before.
	{0, "MESSAGE_IN_PROGRESS", wire.InProgress, wire.CodeInProgress},
	{0, "MESSAGE_ID_MISMATCH", wire.Refused, wire.CodeDigestMismatch},
	{0, "MESSAGE_OUTCOME_UNKNOWN", wire.Unresolved, wire.CodeReplayUnresolved},
	// A draining proxy returns this for a message that it hasn't accepted before.
	{0, reasonAgentRestarting, wire.NotSent, wire.CodeAgentRestarting},
}

// parseError parses an error in JSON-RPC or AIP-193 format. If it isn't a protocol error, the err field of the result
// is nil, and the HTTP status determines the outcome.
func parseError(req *request, status int, value gjson.Result) parsedBody {
	members := rawjson.AsObject(value)

	var details errorDetails
	details.add(members.Get("data"))
	details.add(members.Get("details"))

	body := parsedBody{
		text:       serverErrorText(value),
		rpcCode:    members.Get("code").Int(),
		retryDelay: details.retryDelay,
	}

	if req.isMessage() && details.areRelayed(req.messageID, status) {
		body.err = &protocolError{outcome: wire.Ambiguous, code: wire.CodeRelayedError}
		return body
	}

	// A deduplicator's reason takes precedence over the code, which can only name the closest class of errors.
	body.err = details.knownError(dedupReasonPrefix)
	if body.err != nil {
		return body
	}

	if hidesLostTask(req, body) {
		body.err = errorForRPCCode(rpcTaskNotFound, req.legacy)
		return body
	}

	body.err = identifyError(req, status, body.rpcCode, &details)

	refused := body.err != nil && body.err.outcome == wire.Refused
	refusedForNow := refused && details.temporary && status < http.StatusInternalServerError
	sessionStarting := status == http.StatusConflict && body.rpcCode == rpcSessionStarting
	body.asksToResend = refusedForNow || sessionStarting

	if req.isMessage() && body.hasError(wire.CodeInvalidParams) {
		return reclassifyInvalidParams(req, body)
	}
	if body.err == nil {
		body.err = classifyUnknownError(req, status, body.rpcCode, details.fromA2A)
	}
	return body
}

// reclassifyInvalidParams returns what an InvalidParams error for a message proves, given its text.
func reclassifyInvalidParams(req *request, body parsedBody) parsedBody {
	refusal := frameworks.ReadRefusal(body.text)
	precedesStart := refusal.UnavailableAgent != ""

	switch {
	case precedesStart && req.forwarded:
		// The proxy doesn't resend. It forgets a refused message, so that its client can.
	case precedesStart && strings.HasSuffix(strings.TrimSuffix(req.url.Path, "/"), "/"+refusal.UnavailableAgent):
		body.asksToResend = true
	case precedesStart, refusal.MayHaveStarted:
		// An error about another agent may be relayed from a sub-agent, after the agent's own work.
		body.err = &protocolError{outcome: wire.Ambiguous, code: wire.CodeServerError}
	case refusal.MayBeTemporary:
		// With this code, a reply is repeated while a poll shows its question.
		body.err = genericRefusal()
	}
	return body
}

// hidesLostTask reports whether an InternalError stands for TaskNotFound, as it does at ADK JS. That never holds for a
// message, whose error may come from a tool that has already run.
func hidesLostTask(req *request, body parsedBody) bool {
	namesTask := req.taskID != "" && body.text == "Task not found: "+req.taskID
	return namesTask && body.rpcCode == rpcInternalError
}

// serverErrorText returns the human-readable text of an error in the format of A2A, FastAPI or RFC 9457.
func serverErrorText(value gjson.Result) string {
	members := rawjson.AsObject(value)
	firstInvalidField := members.Get("detail").Get("0.msg").Str

	return cmp.Or(value.Str, members.Text("message"), members.Text("detail"), firstInvalidField, members.Text("title"))
}

// identifyError returns the JSON-RPC or A2A error that the code or a reason names, or nil if there is none.
func identifyError(req *request, status int, rpcCode int64, details *errorDetails) *protocolError {
	if known := errorForRPCCode(rpcCode, req.legacy); known != nil {
		return known
	}
	if rpcCode >= rpcParseError && rpcCode <= rpcInvalidRequest {
		return genericRefusal()
	}

	if known := details.knownError(""); known != nil {
		return known
	}
	if details.fromA2A && isRefusalStatus(status) {
		return genericRefusal()
	}

	return nil
}

func errorForRPCCode(rpcCode int64, legacy bool) *protocolError {
	// These codes are unassigned in A2A 0.3, so its agents may use them for anything.
	addedInV1 := rpcCode == rpcExtensionRequired || rpcCode == rpcVersionNotSupported
	if legacy && addedInV1 {
		return nil
	}

	for i, known := range protocolErrors {
		if known.rpcCode != 0 && known.rpcCode == rpcCode {
			return &protocolErrors[i]
		}
	}

	return nil
}

// classifyUnknownError classifies an error that identifyError doesn't know. It returns nil to defer to the HTTP status.
func classifyUnknownError(req *request, status int, rpcCode int64, fromA2A bool) *protocolError {
	hasRPCCode := rpcCode < 0

	// Hosting platforms have their own JSON-RPC codes for a bad request or address. That is enough to fail a message
	// until the user retries it, but too weak for anything automatic, such as giving up a lookup or forwarding a replay.
	badRequest := status == http.StatusBadRequest || status == http.StatusNotFound
	ownMessage := req.isMessage() && !req.forwarded
	if hasRPCCode && badRequest && ownMessage {
		return genericRefusal()
	}

	inRPCResponse := req.id != "" && status == http.StatusOK
	if hasRPCCode || inRPCResponse || fromA2A {
		return &protocolError{outcome: wire.Ambiguous, code: wire.CodeServerError}
	}

	return nil
}

func genericRefusal() *protocolError {
	return &protocolError{outcome: wire.Refused, code: wire.CodeRequestRefused}
}

// errorDetails is the structured part of an error (A2A 1.0, section 3.3.2).
type errorDetails struct {
	// reasons are those from A2A's domain and from deduplicators.
	reasons []string
	// messageIDs are the messages that the details name.
	messageIDs []string
	// fromA2A is true if a reason is from A2A's domain.
	fromA2A bool
	// temporary is true if the details invite a retry.
	temporary bool
	// retryDelay is the requested delay before that retry.
	retryDelay time.Duration
}

// maxErrorDetails limits how many entries of a list of details are read.
const maxErrorDetails = 1000

// add merges a list of details, or a single one, into d.
func (d *errorDetails) add(value gjson.Result) {
	count := 0
	rawjson.Object{"details": value}.ForEach("details", func(detail gjson.Result) bool {
		d.addOne(rawjson.AsObject(detail))
		count++
		return count < maxErrorDetails
	})
}

func (d *errorDetails) addOne(detail rawjson.Object) {
	if inner := detail.Object("value"); inner != nil {
		detail = inner // a google.protobuf.Struct
	}

	reason := detail.Text("reason")
	if detail.Text("domain") == a2a.ProtocolDomain {
		d.reasons = append(d.reasons, reason)
		d.fromA2A = true
	} else if strings.HasPrefix(reason, dedupReasonPrefix) {
		d.reasons = append(d.reasons, reason)
	}

	metadata := detail.Object("metadata")
	if id := metadata.Text("messageId"); id != "" {
		d.messageIDs = append(d.messageIDs, id)
	}

	milliseconds := cmp.Or(metadata.Get("retryAfterMs").String(), detail.Get("retryAfterMs").String())
	delayText := cmp.Or(detail.Text("retryDelay"), milliseconds+"ms")
	if delay, err := time.ParseDuration(delayText); err == nil {
		d.retryDelay = backoff.ClampRetryAfter(delay)
		d.temporary = true
	}

	// This is kagent's reason for a message that may be sent again.
	if strings.HasSuffix(cmp.Or(metadata.Text("reason"), reason), "_SEND_NOT_ACCEPTED") {
		d.temporary = true
	}
}

// areRelayed reports whether the details come from another agent, which the agent called while working on the message.
func (d *errorDetails) areRelayed(messageID string, status int) bool {
	if slices.ContainsFunc(d.messageIDs, func(id string) bool { return id != messageID }) {
		return true
	}

	// The agent may have reused the messageId for its own call, but a draining proxy always responds with 429.
	return slices.Contains(d.reasons, reasonAgentRestarting) && status != http.StatusTooManyRequests
}

// knownError returns the error for the first known reason that has the prefix, or nil if there is none.
func (d *errorDetails) knownError(prefix string) *protocolError {
	for _, reason := range d.reasons {
		for i, known := range protocolErrors {
			if known.reason == reason && strings.HasPrefix(reason, prefix) {
				return &protocolErrors[i]
			}
		}
	}

	return nil
}
