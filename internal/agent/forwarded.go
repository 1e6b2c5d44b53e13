// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
)

// JudgeForwarded decides what a response, or one event of a stream, proves about a message that a proxy forwarded.
// rpcID is the request's JSON-RPC id, if any. Accepted comes with a Task that has only its id, or the reply's JSON.
func JudgeForwarded(rpcID gjson.Result, status int, body string) (ex outbox.Exchange, reply string) {
	if id := gjson.Get(body, "id"); id.Type == gjson.Number && rpcID.Type == gjson.Number && id.Num == rpcID.Num {
		rpcID = id // agents round large numbers
	}
	now := time.Now()
	req := &request{id: rpcID.String(), url: &url.URL{}, deadline: now}
	result, ex := judge(req, response{sent: true, status: status, body: body}, now)
	// Other clients than the operator also get 402, 406 or 431, and can correct their request. 499 is nginx's.
	isClientError := status >= 400 && status < 499 && status != http.StatusRequestTimeout
	if ex.Outcome == outbox.Ambiguous && ex.Reason == nameStatus(status) && isClientError {
		ex.Outcome = outbox.Refused
	}
	if ex.Outcome != outbox.Accepted {
		return ex, ""
	}
	o := readObject(result)
	id := cmp.Or(o.object("task").text("id"), o.object("statusUpdate").text("taskId"),
		o.object("artifactUpdate").text("taskId"), findObject(result, isTask).text("id"))
	switch {
	case id != "":
		ex.Task = &outbox.Task{ID: strings.Clone(id)}
		return ex, ""
	case len(o.object("message")) > 0: // even a malformed reply proves that the agent ran, and no lookup finds it
		return ex, o.get("message").Raw
	}
	return rejectResult(result), ""
}

// FindInTask searches one task's history for a message that was sent to this task. The outcomes are FindTask's.
func (c *Client) FindInTask(ctx context.Context, taskID, messageID string) outbox.Exchange {
	ex := c.GetTask(ctx, taskID)
	switch {
	case ex.Outcome != outbox.Accepted, slices.Contains(ex.Task.History, messageID):
		return ex
	case slices.Contains(ex.Task.Cited, messageID), !c.showsAllMessages(ex.Task):
		return outbox.Exchange{Outcome: outbox.Absent, Reason: v1alpha1.ReasonHistoryMissing}
	}
	return outbox.Exchange{Outcome: outbox.Absent, Reason: v1alpha1.ReasonMessageNotFound}
}
