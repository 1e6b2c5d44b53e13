// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent/wire"
)

// A process believes only what it saw. The records may be those of a snapshot, and a manifest from Git may have been
// delivered by a cluster that is gone. So before a process sends a message that is on record as unsent, or ends it, it
// looks the message up at the agent.

func (c *decision) canLookUp() bool {
	return c.Agent.Lookup != v1alpha1.LookupNone && c.Agent.Lookup != ""
}

func (c *decision) hasIDFromUID() bool {
	return SpecMessageID(c.Delegation) == string(c.Delegation.UID)
}

// mayHaveArrivedUnseen reports whether the agent may have the message although no record says so. That is impossible
// only if the messageId derives from the UID of an object that was created while this process ran.
func (c *decision) mayHaveArrivedUnseen() bool {
	return !c.hasIDFromUID() || !c.Delegation.CreationTimestamp.After(c.Started)
}

// mayExistAlready reports whether an earlier Delegation with the same messageId may have made a task, and no lookup has
// shown otherwise. Only a messageId of the manifest has such a past, and a reply makes no task.
func (c *decision) mayExistAlready() bool {
	r := c.lookupResult()
	return !c.hasIDFromUID() && c.spec.Continues == nil &&
		(r == nil || r.Outcome != wire.Absent || r.Code == wire.CodeHistoryMissing)
}

// lookupCall looks for the message among the agent's tasks.
func (c *decision) lookupCall() Call {
	call := Call{Operation: ListTasks, Until: c.capAtDeadline(time.Time{})}
	q := wire.Query{MessageID: c.envelope.MessageID, ContextID: c.envelope.ContextID}
	if len(c.envelope.References) > 0 {
		call.TaskID = c.envelope.References[0]
		if c.isUnsent() && len(c.Related.Refined) > 0 && mayHaveOtherTasks(c.Related.Refined[0]) {
			q.ContextID = "" // the message may have followed another task of that job, in another context
		}
	}
	if c.Agent.NamesContexts {
		q.ContextID = "" // the agent may have put the message into any context
	}
	if q.ContextID == "" && c.hasIDFromUID() { // a task with any other id may be older than this Delegation
		q.After = c.Delegation.CreationTimestamp.Add(-maxClockSkew)
	}
	q.OwnsContext = q.ContextID != "" && c.hasOwnContext()
	call.Query = q
	return call
}

// mayHaveOtherTasks reports whether a job was retried, or may have been retried after the backup that it comes from.
func mayHaveOtherTasks(job *v1alpha1.Delegation) bool {
	return job != nil && (job.Status.Delivery.Retry > 0 || job.Status.Phase != v1alpha1.PhaseCompleted)
}

func (c *decision) lookupResult() *Result { return c.Calls[c.lookupCall().Key()] }

// listLookups returns the calls that show whether the agent has a message that is on record as unsent. A refinement can
// be looked up when its targets have their tasks, and a reply in each task of its job.
func (c *decision) listLookups() []Call {
	job := c.Related.Job
	switch {
	case !c.mayHaveArrivedUnseen(), c.attempt == nil && len(c.spec.Refines) > 0 && c.checkRefines() != nil:
		return nil
	case c.spec.Continues == nil:
		return c.listRecoveryCalls()
	case job == nil || job.Spec.Continues != nil || c.hasOtherAgent(job):
		return nil
	}
	var calls []Call
	for _, task := range listTasks(job) {
		calls = append(calls, Call{
			Operation: SearchTask, TaskID: task, Query: wire.Query{MessageID: c.envelope.MessageID},
			Until: c.capAtDeadline(time.Time{}),
		})
	}
	return calls
}

// listRecoveryCalls returns the call that looks for an attempt that may have arrived, if the agent has one.
func (c *decision) listRecoveryCalls() []Call {
	switch {
	case c.envelope.TaskID != "":
		return []Call{{Operation: GetTask, TaskID: c.envelope.TaskID, Until: c.capAtDeadline(time.Time{})}}
	case c.canLookUp():
		return []Call{c.lookupCall()}
	}
	return nil
}

// lookUpOnce returns the first of the calls that this process hasn't made yet, whatever the others have brought. It
// returns nil if all were made, or if the agent can't be used.
func (c *decision) lookUpOnce(calls []Call) Step {
	if p := c.Agent.Problem; p != nil {
		if p.Transient && (len(calls) > 0 || c.mayHaveArrivedUnseen()) {
			return Wait{}
		}
		return nil
	}
	for _, call := range calls {
		if r := c.Calls[call.Key()]; r == nil || (!c.isUnsent() && r.Started.Before(c.attempt.Started) && r.isOld) {
			return call
		}
	}
	return nil
}

// awaitLookups holds a message back until the agent has shown that it doesn't have it, or that it can't tell. It
// returns nil if the message may be sent, or if the agent can't be used anyway.
func (c *decision) awaitLookups() Step {
	if c.Agent.Problem != nil {
		return nil
	}
	for _, call := range c.listLookups() {
		r := c.Calls[call.Key()]
		if r == nil {
			return call
		}
		if !r.isConclusive() && r.Outcome != wire.Refused && !c.keepsFailing(r) {
			return c.repeatLookup(call, r)
		}
		if c.showsUnreadableTask(call, r) {
			return c.hold(c.explain(textEarlierDeliveryUnknown, "why",
				"the agent lists a task in the context that derives from this messageId, and doesn't show its message"), Wait{})
		}
	}
	return nil
}

// keepsFailing reports whether a message with an id from the UID has waited long enough for a lookup.
func (c *decision) keepsFailing(r *Result) bool {
	return c.hasIDFromUID() && hasReachedAgent(r) && r.Outcome != wire.Unauthorized && r.At.Sub(r.Since) >= lookupPatience
}

func hasReachedAgent(r *Result) bool {
	return r.Outcome != wire.NotSent || r.Code == wire.CodeEndpointNotFound
}

// showsUnreadableTask reports whether a lookup has seen a task that is most likely the message's own, although its
// history lacks it. The message may still be sent if the agent deduplicates it, or if a person forces that.
func (c *decision) showsUnreadableTask(call Call, r *Result) bool {
	isForced := c.retry.IsRequested && c.spec.RetryRequest != nil && c.spec.RetryRequest.Force
	return r.Code == wire.CodeHistoryMissing && !c.Agent.Deduplicates && !isForced && call.Query.OwnsContext
}

// renewLookups repeats, right before an attempt, a lookup of an earlier pass that may show more now. An agent that
// refused wrong credentials may list its tasks. And while a message without an attempt is held back, another Delegation
// may use its messageId. A wait for its turn doesn't count, since more lookups would make the queue longer. It returns
// nil if there is no such lookup.
func (c *decision) renewLookups() Step {
	wasHeld := c.status.Phase != "" && c.status.Reason() != v1alpha1.ReasonAgentBusy
	mayBeTaken := wasHeld && c.attempt == nil && !c.hasIDFromUID()
	for _, call := range c.listLookups() {
		if r := c.Calls[call.Key()]; c.isUnsent() && r != nil && r.isOld && (!r.isConclusive() || mayBeTaken) {
			return call
		}
	}
	return nil
}

// repeatLookup says that a lookup has failed, and makes it again when it is time.
func (c *decision) repeatLookup(call Call, r *Result) Step {
	// The time on record is for all replicas. If each wrote its own, they would go on writing.
	planned := c.status.Delivery.NextAttemptTime
	if planned != nil && planned.After(c.Now) && r.Credentials == c.Agent.Credentials {
		return Wait{Until: earliest(planned.Time, c.deliveryDeadline())}
	}
	next := r.At.Add(max(lookupInterval(r.At.Sub(r.Since)), min(r.RetryAfter, maxRetryAfter)))
	if r.Outcome == wire.Unauthorized {
		next = r.At.Add(min(max(r.At.Sub(r.Since)/2, minLookupInterval), maxAuthBackoff))
	}
	switch {
	case !c.Now.Before(next) || r.Credentials != c.Agent.Credentials:
		return call
	case r.isOld:
		return Wait{Until: earliest(next, c.deliveryDeadline())}
	}
	t, what := textCantAsk, "whether it already has the message"
	if call.Operation == ListContext {
		what = "whether the context has an unfinished task"
	}
	// An agent that is down accepts no message either.
	if hasReachedAgent(r) && call.Operation != SearchTask && (!c.hasIDFromUID() || call.Operation == ListContext) {
		t = textCanNeverAsk
	}
	s := c.newDraft()
	if c.attempt == nil {
		s.Delivery.LastError = c.describeError(r)
	}
	s.Delivery.NextAttemptTime = stampTime(next.Add(time.Second - 1))
	s.report(c.explainFailedCall(r, c.explain(t, "what", what, "code", r.Code)))
	return until(c.update(s, c.waitForDeadline()), next)
}

// findNextRetry looks for the retry that may have followed a found task, whatever spec.retry says: a person may have
// requested it. It returns nil if it finds none. One call is enough, because each retry is looked up before it is sent.
func (c *decision) findNextRetry() Step {
	if c.status.RecoveredBy != v1alpha1.RecoveredByLookup || !c.canLookUp() || c.retry.Number >= maxRetries {
		return nil
	}
	next := *c
	next.attempt = nil
	next.envelope = address(
		c.Delegation, Journal{Retry: Retry{EarlierTasks: c.retry.EarlierTasks + 1}}, Related{}, c.Agent.NamesContexts)
	call := next.lookupCall()
	call.TaskID, call.Until = c.status.TaskID, time.Time{}
	if r := c.Calls[call.Key()]; r != nil && r.Task != nil {
		return c.beginRetry(nil)
	}
	return c.lookUpOnce([]Call{call})
}

// findLookupMatch returns the lookup that has found the message; nil if none has.
func (c *decision) findLookupMatch() *Result {
	for _, call := range append(c.listLookups(), c.lookupCall()) {
		if r := c.Calls[call.Key()]; r != nil && r.Task != nil {
			return r
		}
	}
	return nil
}
