// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedup

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"sync"

	"github.com/a2aproject/a2a-go/v2/a2a"
)

// firstCopy is the copy of a message that runs. It records its outcome in the message's row.
type firstCopy struct {
	ticket      *Ticket
	createsTask bool          // false for a reply
	stored      chan struct{} // closed after the first successful write to the task store

	mu          sync.Mutex
	mayHaveTask bool // the agent returned an event, or a write to the task store began
	bound       bool
}

// firstCopyKey is the context key for a firstCopy. The SDK offers no other way to pass it to the task store.
type firstCopyKey struct{}

// startFirstCopy returns a context that is canceled only after both the client's context and the ticket have ended,
// so that the outcome is recorded even if the client disconnects.
func startFirstCopy(client context.Context, ticket *Ticket, message *a2a.Message) (context.Context, *firstCopy) {
	first := &firstCopy{
		ticket:      ticket,
		createsTask: message.TaskID == "",
		stored:      make(chan struct{}),
	}

	ctx, cancel := context.WithCancel(context.WithoutCancel(client))
	context.AfterFunc(ticket.lifetime, func() { context.AfterFunc(client, cancel) })

	return context.WithValue(ctx, firstCopyKey{}, first), first
}

func firstCopyFrom(ctx context.Context) (*firstCopy, bool) {
	first, ok := ctx.Value(firstCopyKey{}).(*firstCopy)
	return first, ok
}

// recordResponse binds the row to the agent's response or stream event, unless it is already bound.
func (f *firstCopy) recordResponse(ctx context.Context, event a2a.Event, failure error) {
	if failure != nil {
		f.recordFailure(ctx, failure)
		return
	}

	f.mu.Lock()
	defer f.mu.Unlock()

	if event == nil || f.bound {
		return
	}

	f.mayHaveTask = true
	if err := f.bind(ctx, event); err != nil {
		f.ticket.warn("can't record a message's outcome", err)
	}
}

// bind binds the row to an event's task, or to a direct response. The caller must hold f.mu.
func (f *firstCopy) bind(ctx context.Context, event a2a.Event) error {
	outcome, err := outcomeOf(event)
	if err != nil {
		return err
	}

	err = f.ticket.Bind(ctx, outcome)
	f.bound = err == nil
	return err
}

func outcomeOf(event a2a.Event) (Outcome, error) {
	if message, ok := event.(*a2a.Message); ok {
		encoded, err := json.Marshal(message)
		return Outcome{Message: encoded}, err
	}
	return Outcome{TaskID: event.TaskInfo().TaskID}, nil
}

// recordFailure deletes the row if the message certainly had no effect, so that a retry runs. Otherwise the next copy
// takes over the row, and recoverOutcome decides.
func (f *firstCopy) recordFailure(ctx context.Context, failure error) {
	table := f.ticket.table
	if errors.Is(failure, a2a.ErrUnsupportedOperation) {
		table.observe(f.ticket.claim.Key.Principal, Unsupported)
	}

	f.mu.Lock()
	defer f.mu.Unlock()

	if f.mayHaveTask {
		return
	}

	var err error
	switch {
	case isRelayed(failure, f.ticket.claim.Key.MessageID):
		// An open row isn't enough: the next copy may find no task, and run.
		err = f.ticket.Bind(ctx, Outcome{Error: json.RawMessage(`{"message":"the error of another agent"}`)})
	case isRejection(failure), f.createsTask && table.worksOnlyInTasks():
		err = f.ticket.ForgetMessage(ctx)
	}
	if err != nil {
		f.ticket.warn("can't record a message's outcome", err)
	}
}

// rejections are the errors which indicate that the agent didn't act on a message (A2A 1.0, section 3.3.2).
// ErrParseError isn't among them: the request has been parsed by now, so the executor failed on something else.
var rejections = []error{
	a2a.ErrInvalidRequest,
	a2a.ErrMethodNotFound,
	a2a.ErrInvalidParams,
	a2a.ErrTaskNotFound,
	a2a.ErrUnsupportedOperation,
	a2a.ErrUnsupportedContentType,
	a2a.ErrPushNotificationNotSupported,
	a2a.ErrExtensionSupportRequired,
	a2a.ErrVersionNotSupported,
	a2a.ErrUnauthenticated,
	a2a.ErrUnauthorized,
}

func isRejection(err error) bool {
	return slices.ContainsFunc(rejections, func(rejection error) bool { return errors.Is(err, rejection) })
}
