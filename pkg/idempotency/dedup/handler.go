// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"
)

var errUnavailable = fmt.Errorf("%w: deduplication is unavailable: send the same message again", a2a.ErrInternalError)

// Handler deduplicates messages before they reach next. It rejects an empty principal, because one caller could
// otherwise receive another caller's task. Authentication must run before this handler, not inside next.
//
// A duplicate immediately returns the task in its current state, or the stored direct response. On a stream, that is
// the only event. If next rejects a message with one of A2A's own errors, such as InvalidParams, the table forgets it
// and the client may retry. If next fails in another way without a task, or returns the error of another agent,
// duplicates fail with [ErrOutcomeUnknown]; but see [Table.StoresTaskFirst].
func Handler(next a2asrv.RequestHandler, table *Table, principal Principal) a2asrv.RequestHandler {
	return &handler{RequestHandler: next, table: table, principal: principal}
}

type handler struct {
	a2asrv.RequestHandler
	table     *Table
	principal Principal
}

func (h *handler) SendMessage(ctx context.Context, req *a2a.SendMessageRequest) (a2a.SendMessageResult, error) {
	ticket, outcome, err := h.admit(ctx, req)
	if err != nil {
		return nil, withMessageID(err, req)
	}
	if ticket == nil {
		return h.replay(ctx, req, outcome)
	}
	defer ticket.EndLease()

	ctx, first := startFirstCopy(ctx, ticket, req.Message)
	req, err = h.saveReplyPushConfig(ctx, req)
	if err != nil {
		first.recordFailure(ctx, err)
		return nil, err
	}

	result, err := h.RequestHandler.SendMessage(ctx, req)
	first.recordResponse(ctx, result, err)
	return result, err
}

func (h *handler) SendStreamingMessage(ctx context.Context, req *a2a.SendMessageRequest) iter.Seq2[a2a.Event, error] {
	return func(yield func(a2a.Event, error) bool) {
		ticket, outcome, err := h.admit(ctx, req)
		if err != nil {
			yield(nil, withMessageID(err, req))
			return
		}
		if ticket == nil {
			yield(h.replay(ctx, req, outcome))
			return
		}
		defer ticket.EndLease()

		ctx, first := startFirstCopy(ctx, ticket, req.Message)
		req, err := h.saveReplyPushConfig(ctx, req)
		if err != nil {
			first.recordFailure(ctx, err)
			yield(nil, err)
			return
		}

		for event, err := range h.RequestHandler.SendStreamingMessage(ctx, req) {
			first.recordResponse(ctx, event, err)
			if !yield(event, err) {
				return
			}
		}
	}
}

// admit returns a ticket if this copy should run, the outcome to replay, or an error for the client.
func (h *handler) admit(ctx context.Context, req *a2a.SendMessageRequest) (*Ticket, Outcome, error) {
	key, err := h.keyFor(ctx, req)
	if err != nil {
		return nil, Outcome{}, err
	}

	digest, err := Digest(req.Message)
	if err != nil {
		return nil, Outcome{}, a2a.NewError(a2a.ErrInvalidParams, err.Error())
	}

	ticket, outcome, err := h.table.Claim(ctx, key, digest)
	if err != nil {
		return nil, Outcome{}, h.reject(ctx, key, err)
	}
	if len(outcome.Error) > 0 {
		return nil, Outcome{}, h.reject(ctx, key, ErrOutcomeUnknown)
	}

	if ticket != nil && ticket.IsTakeover() {
		outcome, err = h.recoverOutcome(ctx, ticket, req)
		if err != nil {
			ticket.EndLease()
			return nil, Outcome{}, h.reject(ctx, key, err)
		}
	}

	if !outcome.IsZero() {
		h.table.observe(key.Principal, Replay)
		return nil, outcome, nil
	}

	h.table.observe(key.Principal, First)
	return ticket, Outcome{}, nil
}

func (h *handler) keyFor(ctx context.Context, req *a2a.SendMessageRequest) (Key, error) {
	principal, err := h.principal(ctx)
	if err != nil {
		return Key{}, err
	}
	if principal == "" {
		return Key{}, a2a.NewError(a2a.ErrUnauthenticated, "the caller is unknown: send credentials")
	}

	if !hasMessageID(req) {
		return Key{}, a2a.NewError(a2a.ErrInvalidParams, "message.messageId is required")
	}

	return Key{Tenant: req.Tenant, Principal: principal, MessageID: req.Message.ID}, nil
}

func hasMessageID(req *a2a.SendMessageRequest) bool {
	return req != nil && req.Message != nil && req.Message.ID != ""
}

// replay returns the response to a duplicate.
func (h *handler) replay(
	ctx context.Context, req *a2a.SendMessageRequest, outcome Outcome,
) (a2a.SendMessageResult, error) {
	if outcome.TaskID == "" {
		message := &a2a.Message{}
		err := json.Unmarshal(outcome.Message, message)
		return message, err
	}

	query := &a2a.GetTaskRequest{ID: outcome.TaskID, Tenant: req.Tenant}
	if req.Config != nil {
		query.HistoryLength = req.Config.HistoryLength
	}

	task, err := h.GetTask(ctx, query)
	if err != nil {
		return nil, withMessageID(fmt.Errorf("get the task of an earlier copy of this message: %w", err), req)
	}
	return task, nil
}

// saveReplyPushConfig saves a reply's push configuration and returns the request without it. a2a-go v2 validates the
// configuration only after it has stored the reply. By then the row is bound, so no retry of the reply would run.
func (h *handler) saveReplyPushConfig(
	ctx context.Context, req *a2a.SendMessageRequest,
) (*a2a.SendMessageRequest, error) {
	isTrackedReply := h.table.tracksTasks() && req.Message.TaskID != ""
	hasPushConfig := req.Config != nil && req.Config.PushConfig != nil
	if !isTrackedReply || !hasPushConfig {
		return req, nil
	}

	push := *req.Config.PushConfig
	push.Tenant = req.Tenant
	push.TaskID = req.Message.TaskID
	if _, err := h.CreateTaskPushConfig(ctx, &push); err != nil {
		return nil, err
	}

	config := *req.Config
	config.PushConfig = nil
	stripped := *req
	stripped.Config = &config
	return &stripped, nil
}

// recoverOutcome binds the row to the task that an earlier copy stored. It returns the zero Outcome if that copy
// certainly had no effect, and ErrOutcomeUnknown if it may have worked without a task.
func (h *handler) recoverOutcome(ctx context.Context, ticket *Ticket, req *a2a.SendMessageRequest) (Outcome, error) {
	if !h.table.tracksTasks() {
		return Outcome{}, ErrOutcomeUnknown
	}

	task, err := h.earlierTask(ctx, ticket, req)
	if err != nil {
		return Outcome{}, err
	}
	if task != "" {
		outcome := Outcome{TaskID: task}
		return outcome, ticket.Bind(ctx, outcome)
	}

	// The SDK starts the executor for a reply only when the reply is in the history.
	isReply := req.Message.TaskID != ""
	if isReply || h.table.worksOnlyInTasks() {
		return Outcome{}, nil
	}
	return Outcome{}, ErrOutcomeUnknown
}

// earlierTask returns the task that an earlier copy created or continued, or "" if there is none.
func (h *handler) earlierTask(ctx context.Context, ticket *Ticket, req *a2a.SendMessageRequest) (a2a.TaskID, error) {
	// A reply has no planned task if the history already had its id, because the SDK then skips the write.
	id := cmp.Or(req.Message.TaskID, ticket.row.PlannedTask)
	if id == "" {
		return "", nil
	}

	// Go through the SDK handler, which adds the tenant to the context. A store may need it to find the task.
	task, err := h.GetTask(ctx, &a2a.GetTaskRequest{ID: id, Tenant: req.Tenant})
	if errors.Is(err, a2a.ErrTaskNotFound) {
		return "", nil
	}
	if err != nil {
		return "", err
	}

	// A reply's task exists either way. Only the history shows whether the reply reached it.
	isReply := req.Message.TaskID != ""
	if isReply && !hasMessage(task, req.Message.ID) {
		return "", nil
	}
	return task.ID, nil
}

func hasMessage(task *a2a.Task, id string) bool {
	return slices.ContainsFunc(task.History, func(m *a2a.Message) bool { return m != nil && m.ID == id })
}

// reject reports a failed admission and returns the error for the client. Store errors are only logged, because they
// may reveal internal host names.
func (h *handler) reject(ctx context.Context, key Key, err error) error {
	if errors.Is(err, ErrMismatch) {
		h.table.observe(key.Principal, Mismatch)
	}

	wireErr := newWireError(key, err)
	if wireErr == nil {
		h.table.warn("can't deduplicate a message", "messageId", key.MessageID, "error", err)
		return errUnavailable
	}

	reportConflict(ctx, wireErr)
	return wireErr
}
