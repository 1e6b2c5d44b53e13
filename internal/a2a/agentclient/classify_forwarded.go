// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"cmp"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/decode"
	"github.com/delegation-dev/delegation-operator/internal/a2a/rawjson"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// statusClientClosedRequest is nginx's status for a client that disconnected before the response.
const statusClientClosedRequest = 499

// ClassifyForwarded determines what a response, or one stream event, proves about a message that a proxy forwarded.
// rpcID is the request's JSON-RPC id, if any, and legacy is true for A2A 0.3. header is nil for an event.
//
// An Accepted result comes with either a Task that has only its ID, or the JSON of the agent's direct message. An
// Unconfirmed one needs [Client.ConfirmRefusal].
func ClassifyForwarded(
	messageID string, rpcID gjson.Result, legacy bool, status int, header http.Header, body string,
) (result wire.Result, message string) {
	// Compare numeric ids as floats, because agents round large numbers.
	responseID := gjson.Get(body, "id")
	bothNumeric := responseID.Type == gjson.Number && rpcID.Type == gjson.Number
	if bothNumeric && responseID.Num == rpcID.Num {
		rpcID = responseID
	}

	now := time.Now()
	req := &request{
		id:        rpcID.String(),
		messageID: messageID,
		url:       &url.URL{},
		deadline:  now, // marks the request as a message
		legacy:    legacy,
		forwarded: true,
	}

	resp := response{sent: true, status: status, label: wire.DescribeHTTPStatus(status), header: header, body: body}
	payload, result := classifyResponse(req, resp, now)
	if result.Outcome == wire.Accepted {
		return decodeForwarded(payload)
	}

	// Clients other than the operator also get statuses such as 402, 406 or 431, and can correct their request.
	// The operator replays after those, so one that the agent's work has raised must not count.
	bareStatus := result.Outcome == wire.Ambiguous && result.Code == statusName(status)
	if bareStatus && isCorrectableStatus(status) {
		result.Outcome = wire.Refused
		result.Unconfirmed = !resp.isFromGateway()
	}

	return result, ""
}

// ForwardedTask returns the id and the state of the task in a response, as far as body contains them. body may be
// truncated.
func ForwardedTask(body string) (string, v1alpha1.TaskState) {
	return decode.PeekTask(gjson.Parse(body))
}

// decodeForwarded extracts the task id or the direct message from a payload.
func decodeForwarded(payload gjson.Result) (result wire.Result, message string) {
	members := rawjson.AsObject(payload)
	nestedID, _ := decode.PeekTask(payload)
	taskID := cmp.Or(
		members.Object("task").Text("id"),
		members.Object("statusUpdate").Text("taskId"),
		members.Object("artifactUpdate").Text("taskId"),
		nestedID,
	)

	switch {
	case taskID != "":
		return acceptedTaskID(taskID), ""
	case len(members.Object("message")) > 0:
		// Even a malformed message proves that the agent ran, and no lookup could find it later.
		return wire.Result{Outcome: wire.Accepted}, members.Get("message").Raw
	case members.Text("kind") == "message", members.Has("parts"):
		// A2A 0.3 doesn't wrap its results.
		return wire.Result{Outcome: wire.Accepted}, payload.Raw
	case members.Text("taskId") != "":
		return acceptedTaskID(members.Text("taskId")), ""
	default:
		return decode.InvalidResult(payload), ""
	}
}

// acceptedTaskID clones the id, which would otherwise keep the whole response in memory.
func acceptedTaskID(id string) wire.Result {
	return wire.Result{Outcome: wire.Accepted, Task: &wire.Task{ID: strings.Clone(id)}}
}

// isCorrectableStatus reports whether a status is a client error that precedes any work. A timeout,
// a failed dependency and a disconnect may follow it.
func isCorrectableStatus(status int) bool {
	if status == http.StatusRequestTimeout || status == http.StatusFailedDependency {
		return false
	}
	return status >= http.StatusBadRequest && status < statusClientClosedRequest
}
