// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file looks a message up at the agent before the operator sends it or ends it as unsent. The journal and the
// status aren't enough to call a message unsent: they may come from a restored etcd snapshot, and a cluster that no
// longer exists may have delivered the same manifest from Git.

const (
	// The pause between two lookups grows from minLookupInterval to maxLookupInterval.
	minLookupInterval, maxLookupInterval = time.Second, maxBackoff
	// lookupFailureLimit is how long lookups may fail at a reachable agent before the operator sends the message anyway.
	// It only applies if the messageId is the Delegation's UID, which no earlier Delegation can have used.
	lookupFailureLimit = time.Minute
)

// lookupInterval returns the pause before the next lookup: half the time that has passed, within the bounds.
func lookupInterval(since time.Duration) time.Duration {
	return min(max(since/2, minLookupInterval), maxLookupInterval)
}

func (dec *decision) canLookUp() bool {
	return dec.Agent.Lookup != v1alpha1.LookupNone && dec.Agent.Lookup != ""
}

// mayHaveArrivedUnrecorded reports whether the agent may have the message although no record says so. That is
// impossible only if the messageId derives from the UID of an object that was created while this process ran.
func (dec *decision) mayHaveArrivedUnrecorded() bool {
	return !dec.hasIDFromUID() || !dec.Delegation.CreationTimestamp.After(dec.Started)
}

// isPredecessorNotRuledOut reports whether an earlier Delegation with the same messageId may have started a task, and
// no lookup has ruled that out.
func (dec *decision) isPredecessorNotRuledOut() bool {
	r := dec.lookupResult()
	return dec.kind.mayHavePredecessor() && (r == nil || r.Outcome != wire.Absent || r.Code == wire.CodeHistoryMissing)
}

// lookupCall returns the ListTasks call that looks for the message.
func (dec *decision) lookupCall() Call {
	call := Call{Operation: wire.ListTasks, Until: dec.capAtDeadline(time.Time{})}
	to := dec.envelope
	if len(to.References) > 0 {
		call.TaskID = to.References[0]
		if dec.own.IsUnsent() && mayHaveOtherTasks(dec.Related.First()) {
			to.ContextID = "" // the message may have followed another task of that job, in another context
		}
	}
	call.Query = dec.buildQuery(to)
	return call
}

// buildQuery returns the narrowest query that is certain to find a message.
func (dec *decision) buildQuery(to record.Envelope) wire.Query {
	q := wire.Query{MessageID: to.MessageID, ContextID: to.ContextID}
	if dec.Agent.ChoosesContextIDs {
		q.ContextID = "" // the agent may have put the message into any context
	}
	if q.ContextID == "" && dec.hasIDFromUID() { // a task with any other id may be older than this Delegation
		q.After = dec.Delegation.CreationTimestamp.Add(-maxClockSkew)
	}
	q.OwnsContext = q.ContextID != "" && hasOwnContext(dec.Delegation, to)
	return q
}

// mayHaveOtherTasks reports whether a job was retried, or may have been retried after the backup that it comes from.
func mayHaveOtherTasks(job *record.Summary) bool {
	return job != nil && (job.WasRetried || job.Phase != v1alpha1.PhaseCompleted)
}

func (dec *decision) lookupResult() *CallResult { return dec.Calls[dec.lookupCall().Key()] }

// listNeededLookups returns the lookups that have to precede an attempt; none if the record can't be outdated.
func (dec *decision) listNeededLookups() []Call {
	if !dec.mayHaveArrivedUnrecorded() {
		return nil
	}
	return dec.kind.listLookups()
}

// listRecoveryCalls returns the call that looks for an open attempt: a poll if the message went to a task, and
// otherwise a listing. It returns nil if the agent supports no such call.
func (dec *decision) listRecoveryCalls() []Call {
	switch {
	case dec.envelope.TaskID != "":
		return []Call{{Operation: wire.GetTask, TaskID: dec.envelope.TaskID, Until: dec.capAtDeadline(time.Time{})}}
	case dec.canLookUp():
		return []Call{dec.lookupCall()}
	}
	return nil
}

// lookUpOnce returns the first of the calls that this process hasn't made since the latest attempt. A failed call
// counts as made. It returns nil if all calls were made, or if the agent can't be used.
func (dec *decision) lookUpOnce(calls []Call) Step {
	if p := dec.Agent.Problem; p != nil {
		if p.IsTransient && (len(calls) > 0 || dec.mayHaveArrivedUnrecorded()) {
			return Wait{}
		}
		return nil
	}
	return dec.askEach(calls, func(r *CallResult) time.Time {
		if !dec.own.IsUnsent() && r.Started.Before(dec.attempt.Started) {
			return dec.inEachPass(r)
		}
		return time.Time{}
	})
}

// askEach returns the step that gets the first missing result of some calls; nil if all have a fresh result.
func (dec *decision) askEach(calls []Call, again pace) Step {
	for _, call := range calls {
		if _, step := dec.ask(call, again); step != nil {
			return step
		}
	}
	return nil
}

func (dec *decision) lookUpBeforeResend() Step { return dec.lookUpOnce(dec.listRecoveryCalls()) }

// awaitLookups holds a message back until the agent has shown that it doesn't have it, or that it can't tell.
func (dec *decision) awaitLookups() Step {
	for _, call := range dec.listNeededLookups() {
		r := dec.Calls[call.Key()]
		if r == nil {
			return call
		}
		if !r.isConclusive() && r.Outcome != wire.Refused && !dec.hasLookupFailedTooLong(r) {
			return dec.repeatLookup(call)
		}
		if dec.showsUnreadableTask(call, r) {
			return dec.holdOrEnd(dec.explain(textEarlierDeliveryUnknown, "why",
				"the agent lists a task in the context that derives from this messageId, and doesn't show its message"))
		}
	}
	return nil
}

// hasLookupFailedTooLong reports whether a lookup at a reachable agent has failed for lookupFailureLimit, so that the
// message is sent without it. That is only allowed if the messageId is the UID.
func (dec *decision) hasLookupFailedTooLong(r *CallResult) bool {
	return dec.hasIDFromUID() && hasReachedAgent(r) && r.Outcome != wire.Unauthorized &&
		r.At.Sub(r.Since) >= lookupFailureLimit
}

// hasReachedAgent reports whether the call may have reached a server, as opposed to failing on the way there.
func hasReachedAgent(r *CallResult) bool {
	return r.Outcome != wire.NotSent || r.Code == wire.CodeEndpointNotFound
}

// showsUnreadableTask reports whether a lookup has seen a task that most likely belongs to the message, although the
// task's history doesn't show the message. It is false if the agent deduplicates the message or a person forces the
// retry, since the message may be sent then.
func (dec *decision) showsUnreadableTask(call Call, r *CallResult) bool {
	isForced := dec.retry.IsRequested && dec.spec.RetryRequest != nil && dec.spec.RetryRequest.Force
	return r.Code == wire.CodeHistoryMissing && !dec.Agent.Deduplicates && !isForced && call.Query.OwnsContext
}

// renewLookups repeats a lookup of an earlier pass right before an attempt, if the result may have changed. A lookup
// that failed because of wrong credentials may work now. And while a message without an attempt was blocked, another
// Delegation may have used its messageId. Waiting for a turn to call doesn't count as blocked, since more lookups would
// make that queue longer.
func (dec *decision) renewLookups() Step {
	wasHeld := dec.status.Phase != "" && !dec.waitsFor(v1alpha1.WaitsForTurn)
	mayBeTaken := wasHeld && dec.own.Delivery == record.Fresh && !dec.hasIDFromUID()
	return dec.askEach(dec.listNeededLookups(), func(r *CallResult) time.Time {
		if r.isConclusive() && !mayBeTaken {
			return time.Time{}
		}
		return dec.inEachPass(r)
	})
}

// repeatLookup writes that a lookup before an attempt has failed, and repeats the lookup after a pause.
func (dec *decision) repeatLookup(call Call) Step {
	if dec.Calls[call.Key()].Credentials != dec.Agent.Credentials {
		return call
	}
	// All replicas use the time in the status. If each wrote its own time, they would keep overwriting each other.
	if planned := dec.status.Delivery.NextAttemptTime; planned != nil && planned.After(dec.Now) {
		return Wait{Until: dec.capAtDeadline(planned.Time)}
	}
	r, step := dec.ask(call, afterFailedLookup)
	if step != nil {
		return step
	}
	t, what := textCantAsk, "whether it already has the message"
	if call.Operation == wire.ListContext {
		what = "whether the context has an unfinished task"
	}
	// Only suggest turning lookups off if that would help. An agent that is down accepts no message either.
	blocksForEver := call.Operation == wire.ListContext || (call.Operation == wire.ListTasks && !dec.hasIDFromUID())
	if hasReachedAgent(r.CallResult) && blocksForEver {
		t = textCanNeverAsk
	}
	s, next := dec.newDraft(), afterFailedLookup(r.CallResult)
	if dec.own.Delivery == record.Fresh {
		s.Delivery.LastError = dec.describeError(r.CallResult)
	}
	s.Delivery.NextAttemptTime = stampTime(next.Add(time.Second - 1))
	s.report(dec.explainFailedCall(r.CallResult, dec.explain(t, "what", what, "code", r.Code)))
	return limitWait(dec.updateStatus(s, dec.waitForDeadline()), next)
}

// afterFailedLookup is the pace of a failed lookup. Only a person can correct credentials, so their pauses grow longer.
func afterFailedLookup(r *CallResult) time.Time {
	if r.Outcome == wire.Unauthorized {
		return r.At.Add(min(max(r.At.Sub(r.Since)/2, minLookupInterval), maxAuthBackoff))
	}
	return afterFailure(r)
}

// findLookupMatch returns the lookup that has found the message; nil if none has.
func (dec *decision) findLookupMatch() *CallResult {
	for _, call := range append(dec.listNeededLookups(), dec.lookupCall()) {
		if r := dec.Calls[call.Key()]; r != nil && r.Task != nil {
			return r
		}
	}
	return nil
}
