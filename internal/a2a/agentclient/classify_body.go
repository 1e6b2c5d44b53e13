// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"iter"
	"net/http"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/decode"
	"github.com/delegation-dev/delegation-operator/internal/a2a/rawjson"
	"github.com/delegation-dev/delegation-operator/internal/a2a/sse"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// parsedBody is the content of a response: a payload, a protocol error, or neither. The zero value is an invalid body.
type parsedBody struct {
	// payload is the JSON-RPC result, or the whole body in the other bindings.
	payload gjson.Result

	// err is the protocol error, if the body holds one.
	err *protocolError
	// text is the unredacted error text.
	text string
	// rpcCode is the numeric code of the error. JSON-RPC codes are negative.
	rpcCode int64
	// retryDelay is the delay that the error's details request.
	retryDelay time.Duration
	// asksToResend is true if the agent, or its platform, hasn't accepted the request and wants it again later.
	asksToResend bool

	// incomplete is set if the body is unusable because it couldn't be read to its end.
	incomplete wire.Code
	// wrongContentType is true if the body isn't JSON, and doesn't claim to be.
	wrongContentType bool
}

// contradicts reports whether the body has a payload although the status isn't a success.
func (b parsedBody) contradicts(status int) bool {
	return b.payload.Exists() && !isSuccessStatus(status)
}

// hasError reports whether the body explicitly names the protocol error with the given code.
func (b parsedBody) hasError(code wire.Code) bool {
	return b.err != nil && b.err.code == code
}

// parseBody parses the response of any binding, regardless of its content type.
func parseBody(req *request, resp response) parsedBody {
	value, err := resp.jsonValue()

	// The complete events of a stream count even if the stream breaks later.
	hasCompleteEvent := err == nil && resp.isEventStream()
	if resp.incomplete != "" && !hasCompleteEvent {
		return parsedBody{incomplete: resp.incomplete}
	}
	if err != nil {
		return parseNonJSON(resp)
	}

	envelope := rawjson.AsObject(value)
	errorMember := envelope.Get("error")
	if answersOtherRequest(envelope, req) {
		return parseOtherResponse(req, resp.status, errorMember)
	}

	hasError := len(rawjson.AsObject(errorMember)) > 0 || errorMember.Type == gjson.String
	// An empty object is a valid payload only outside JSON-RPC.
	isBarePayload := value.IsObject() && (len(envelope) > 0 || req.id == "")

	switch {
	case hasError && envelope.Has("result"):
		return parsedBody{}
	case hasError:
		return parseError(req, resp.status, errorMember)
	case envelope.Has("result"):
		return parsedBody{payload: envelope.Get("result")}
	case envelope.Has("jsonrpc"):
		return parsedBody{}

	// The body has no envelope.
	case isSuccessStatus(resp.status) && isBarePayload, decode.HasTask(value):
		return parsedBody{payload: value}
	case resp.status == http.StatusOK:
		return parsedBody{}
	default:
		return parseError(req, resp.status, value)
	}
}

// parseOtherResponse parses the response to another request. Only a relayed error counts, because an agent may pass on
// a whole response, whose status would otherwise be taken for a refusal.
func parseOtherResponse(req *request, status int, errorMember gjson.Result) parsedBody {
	if body := parseError(req, status, errorMember); body.hasError(wire.CodeRelayedError) {
		return body
	}

	return parsedBody{text: "the response has the id of another request"}
}

// parseNonJSON keeps whatever helps to explain a body that isn't JSON.
func parseNonJSON(resp response) parsedBody {
	contentType := resp.header.Get("Content-Type")
	if resp.status >= http.StatusBadRequest && strings.HasPrefix(contentType, "text/plain") {
		return parsedBody{text: resp.body}
	}

	return parsedBody{wrongContentType: contentType != "" && !strings.Contains(contentType, "json")}
}

// answersOtherRequest reports whether envelope is a JSON-RPC response with a different id than the request.
func answersOtherRequest(envelope rawjson.Object, req *request) bool {
	if req.id == "" || !envelope.Has("id") {
		return false
	}

	isRPCResponse := envelope.Has("jsonrpc") || envelope.Has("result") || envelope.Has("error")
	return isRPCResponse && envelope.Get("id").String() != req.id
}

// jsonValue parses the body. An oversized body was truncated, and is parsed as far as it goes.
func (r *response) jsonValue() (gjson.Result, error) {
	if r.isEventStream() {
		return selectEvent(r.body)
	}
	if r.tooLarge {
		return gjson.Parse(r.body), nil
	}

	return decode.ParseJSON(r.body)
}

// isEventStream reports whether the body holds server-sent events. Some agents stream even when asked for a single
// response; see TestSendMessage_eventStream.
func (r *response) isEventStream() bool {
	return strings.HasPrefix(strings.ToLower(r.header.Get("Content-Type")), "text/event-stream")
}

func (r *response) isHTML() bool {
	return strings.HasPrefix(strings.ToLower(r.header.Get("Content-Type")), "text/html")
}

// scanEvents yields the data of each non-empty server-sent event, including an unterminated last one.
func scanEvents(stream string) iter.Seq[string] {
	return func(yield func(string) bool) {
		events := sse.NewReader(strings.NewReader(stream), len(stream)+1)
		for {
			data, err := events.Next()
			isStopped := data != "" && !yield(data)
			if isStopped || err != nil {
				return
			}
		}
	}
}

// selectEvent returns the event that stands for a whole stream: the last one with a task, or else the last one with a
// message, or else the first. An error that follows other events doesn't prove that the request was refused.
func selectEvent(stream string) (gjson.Result, error) {
	var first, lastMessage, lastTask gjson.Result
	for data := range scanEvents(stream) {
		event, err := decode.ParseJSON(data)
		if err != nil {
			continue
		}

		switch {
		case decode.HasTask(event):
			lastTask = event
		case decode.HasAgentMessage(event):
			lastMessage = event
		case !first.Exists():
			first = event
		}
	}

	for _, event := range []gjson.Result{lastTask, lastMessage, first} {
		if event.Exists() {
			return event, nil
		}
	}

	return gjson.Result{}, decode.ErrNotJSON
}
