// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent/wire"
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

// hasIDFromUID reports whether the messageId is the Delegation's UID, which no earlier Delegation can have used.
func (dec *decision) hasIDFromUID() bool {
	return SpecMessageID(dec.Delegation) == string(dec.Delegation.UID)
}

// mayHaveArrivedUnrecorded reports whether the agent may have the message although no record says so. That is
// impossible only if the messageId derives from the UID of an object that was created while this process ran.
func (dec *decision) mayHaveArrivedUnrecorded() bool {
	return !dec.hasIDFromUID() || !dec.Delegation.CreationTimestamp.After(dec.Started)
}

// mayExistAlready reports whether an earlier Delegation with the same messageId may have started a task, and no lookup
// has ruled that out. That needs a messageId from the manifest. It doesn't apply to replies, which start no task.
func (dec *decision) mayExistAlready() bool {
	r := dec.lookupResult()
	return !dec.hasIDFromUID() && dec.spec.Continues == nil &&
		(r == nil || r.Outcome != wire.Absent || r.Code == wire.CodeHistoryMissing)
}

// lookupCall returns the ListTasks call that looks for the message, with the narrowest query that is safe.
func (dec *decision) lookupCall() Call {
	call := Call{Operation: ListTasks, Until: dec.capAtDeadline(time.Time{})}
	q := wire.Query{MessageID: dec.envelope.MessageID, ContextID: dec.envelope.ContextID}
	if len(dec.envelope.References) > 0 {
		call.TaskID = dec.envelope.References[0]
		if dec.isUnsent() && len(dec.Related.Refined) > 0 && mayHaveOtherTasks(dec.Related.Refined[0]) {
			q.ContextID = "" // the message may have followed another task of that job, in another context
		}
	}
	if dec.Agent.NamesContexts {
		q.ContextID = "" // the agent may have put the message into any context
	}
	if q.ContextID == "" && dec.hasIDFromUID() { // a task with any other id may be older than this Delegation
		q.After = dec.Delegation.CreationTimestamp.Add(-maxClockSkew)
	}
	q.OwnsContext = q.ContextID != "" && dec.hasOwnContext()
	call.Query = q
	return call
}

// mayHaveOtherTasks reports whether a job was retried, or may have been retried after the backup that it comes from.
func mayHaveOtherTasks(job *v1alpha1.Delegation) bool {
	return job != nil && (job.Status.Delivery.Retry > 0 || job.Status.Phase != v1alpha1.PhaseCompleted)
}

func (dec *decision) lookupResult() *Result { return dec.Calls[dec.lookupCall().Key()] }

// listLookups returns the calls that show whether the agent has a message that the status shows as unsent. A message
// with spec.refines can only be looked up when its targets have their tasks. A reply is looked up in each task of its
// job.
func (dec *decision) listLookups() []Call {
	job := dec.Related.Job
	switch {
	case !dec.mayHaveArrivedUnrecorded(), dec.attempt == nil && len(dec.spec.Refines) > 0 && dec.checkRefines() != nil:
		return nil
	case dec.spec.Continues == nil:
		return dec.listRecoveryCalls()
	case job == nil || job.Spec.Continues != nil || dec.hasOtherAgent(job):
		return nil
	}
	var calls []Call
	for _, task := range listTasks(job) {
		calls = append(calls, Call{
			Operation: SearchTask, TaskID: task, Query: wire.Query{MessageID: dec.envelope.MessageID},
			Until: dec.capAtDeadline(time.Time{}),
		})
	}
	return calls
}

// listRecoveryCalls returns the call that looks for an open attempt; nil if the agent supports no such call.
func (dec *decision) listRecoveryCalls() []Call {
	switch {
	case dec.envelope.TaskID != "":
		return []Call{{Operation: GetTask, TaskID: dec.envelope.TaskID, Until: dec.capAtDeadline(time.Time{})}}
	case dec.canLookUp():
		return []Call{dec.lookupCall()}
	}
	return nil
}

// lookUpOnce returns the first of the calls that this process hasn't made since the latest attempt. A failed call
// counts as made. It returns nil if all calls were made, or if the agent can't be used.
func (dec *decision) lookUpOnce(calls []Call) Step {
	if p := dec.Agent.Problem; p != nil {
		if p.Transient && (len(calls) > 0 || dec.mayHaveArrivedUnrecorded()) {
			return Wait{}
		}
		return nil
	}
	for _, call := range calls {
		if r := dec.Calls[call.Key()]; r == nil ||
			(!dec.isUnsent() && r.Started.Before(dec.attempt.Started) && r.isFromEarlierPass) {
			return call
		}
	}
	return nil
}

// awaitLookups holds a message back until the agent has shown that it doesn't have it, or that it can't tell. It
// returns nil if the message may be sent, or if the agent can't be used anyway.
func (dec *decision) awaitLookups() Step {
	if dec.Agent.Problem != nil {
		return nil
	}
	for _, call := range dec.listLookups() {
		r := dec.Calls[call.Key()]
		if r == nil {
			return call
		}
		if !r.isConclusive() && r.Outcome != wire.Refused && !dec.hasLookupFailedTooLong(r) {
			return dec.repeatLookup(call, r)
		}
		if dec.showsUnreadableTask(call, r) {
			return dec.reportNotSent(dec.explain(textEarlierDeliveryUnknown, "why",
				"the agent lists a task in the context that derives from this messageId, and doesn't show its message"), Wait{})
		}
	}
	return nil
}

// hasLookupFailedTooLong reports whether a lookup at a reachable agent has failed for lookupFailureLimit, so that the
// message is sent without it. That is only allowed if the messageId is the UID.
func (dec *decision) hasLookupFailedTooLong(r *Result) bool {
	return dec.hasIDFromUID() && hasReachedAgent(r) && r.Outcome != wire.Unauthorized &&
		r.At.Sub(r.Since) >= lookupFailureLimit
}

// hasReachedAgent reports whether the call may have reached a server, as opposed to failing on the way there.
func hasReachedAgent(r *Result) bool {
	return r.Outcome != wire.NotSent || r.Code == wire.CodeEndpointNotFound
}

// showsUnreadableTask reports whether a lookup has seen a task that most likely belongs to the message, although the
// task's history doesn't show the message. It is false if the agent deduplicates the message or a person forces the
// retry, since the message may be sent then.
func (dec *decision) showsUnreadableTask(call Call, r *Result) bool {
	isForced := dec.retry.IsRequested && dec.spec.RetryRequest != nil && dec.spec.RetryRequest.Force
	return r.Code == wire.CodeHistoryMissing && !dec.Agent.Deduplicates && !isForced && call.Query.OwnsContext
}

// renewLookups repeats a lookup of an earlier pass right before an attempt, if the result may have changed. A lookup
// that failed because of wrong credentials may work now. And while a message without an attempt was blocked, another
// Delegation may have used its messageId. Waiting for a turn to call doesn't count as blocked, since more lookups would
// make that queue longer. It returns nil if no lookup has to be repeated.
func (dec *decision) renewLookups() Step {
	wasHeld := dec.status.Phase != "" && dec.status.Reason() != v1alpha1.ReasonAgentBusy
	mayBeTaken := wasHeld && dec.attempt == nil && !dec.hasIDFromUID()
	for _, call := range dec.listLookups() {
		if r := dec.Calls[call.Key()]; dec.isUnsent() && r != nil && r.isFromEarlierPass &&
			(!r.isConclusive() || mayBeTaken) {
			return call
		}
	}
	return nil
}

// repeatLookup writes that a lookup before an attempt has failed, and repeats the lookup after a pause.
func (dec *decision) repeatLookup(call Call, r *Result) Step {
	// All replicas use the time in the status. If each wrote its own time, they would keep overwriting each other.
	planned := dec.status.Delivery.NextAttemptTime
	if planned != nil && planned.After(dec.Now) && r.Credentials == dec.Agent.Credentials {
		return Wait{Until: earliest(planned.Time, dec.deliveryDeadline())}
	}
	next := r.At.Add(max(lookupInterval(r.At.Sub(r.Since)), min(r.RetryAfter, maxRetryAfter)))
	if r.Outcome == wire.Unauthorized {
		next = r.At.Add(min(max(r.At.Sub(r.Since)/2, minLookupInterval), maxAuthBackoff))
	}
	switch {
	case !dec.Now.Before(next) || r.Credentials != dec.Agent.Credentials:
		return call
	case r.isFromEarlierPass:
		return Wait{Until: earliest(next, dec.deliveryDeadline())}
	}
	t, what := textCantAsk, "whether it already has the message"
	if call.Operation == ListContext {
		what = "whether the context has an unfinished task"
	}
	// Only suggest turning lookups off if that would help. An agent that is down accepts no message either.
	if hasReachedAgent(r) && call.Operation != SearchTask && (!dec.hasIDFromUID() || call.Operation == ListContext) {
		t = textCanNeverAsk
	}
	s := dec.newDraft()
	if dec.attempt == nil {
		s.Delivery.LastError = dec.describeError(r)
	}
	s.Delivery.NextAttemptTime = stampTime(next.Add(time.Second - 1))
	s.report(dec.explainFailedCall(r, dec.explain(t, "what", what, "code", r.Code)))
	return limitWait(dec.updateStatus(s, dec.waitForDeadline()), next)
}

// findNextRetry looks for a retry that may have followed a task which a lookup has found. It does so even without
// spec.retry, since a person may have requested the retry. It returns nil if it finds none. One call is enough, because
// each further retry is looked up before it is sent.
func (dec *decision) findNextRetry() Step {
	if dec.status.RecoveredBy != v1alpha1.RecoveredByLookup || !dec.canLookUp() || dec.retry.Number >= maxRetries {
		return nil
	}
	next := *dec
	next.attempt = nil
	next.envelope = buildEnvelope(
		dec.Delegation, Journal{Retry: Retry{EarlierTasks: dec.retry.EarlierTasks + 1}}, Related{}, dec.Agent.NamesContexts)
	call := next.lookupCall()
	call.TaskID, call.Until = dec.status.TaskID, time.Time{}
	if r := dec.Calls[call.Key()]; r != nil && r.Task != nil {
		return dec.beginRetry(nil)
	}
	return dec.lookUpOnce([]Call{call})
}

// findLookupMatch returns the lookup that has found the message; nil if none has.
func (dec *decision) findLookupMatch() *Result {
	for _, call := range append(dec.listLookups(), dec.lookupCall()) {
		if r := dec.Calls[call.Key()]; r != nil && r.Task != nil {
			return r
		}
	}
	return nil
}
