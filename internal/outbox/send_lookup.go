// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file looks a message up at the agent before the operator sends it or ends it as unsent. The journal and the
// status aren't enough to call a message unsent: they may come from a restored etcd snapshot, and a cluster that no
// longer exists may have delivered the same manifest from Git.

// lookupFailureLimit is how long lookups may fail at a reachable agent before the operator sends the message anyway.
// It only applies if the messageId is the Delegation's UID, which no earlier Delegation can have used.
const lookupFailureLimit = time.Minute

func (dec *decision) canLookUp() bool {
	return dec.Agent.Lookup != v1alpha1.LookupNone && dec.Agent.Lookup != ""
}

// mayHaveArrivedUnrecorded reports whether the agent may have the message although no record says so. That is
// impossible only if the messageId derives from the UID of an object that was created while this process ran, and
// if no person has forced a retry: the retry of an abandoned message has the same messageId.
func (dec *decision) mayHaveArrivedUnrecorded() bool {
	return !dec.hasIDFromUID() || !dec.Delegation.CreationTimestamp.After(dec.Started) || dec.isForced()
}

// isForced reports whether a person has retried the job although its work may have been done.
func (dec *decision) isForced() bool {
	return dec.retry.IsRequested && dec.spec.RetryRequest != nil && dec.spec.RetryRequest.Force
}

// isPredecessorNotRuledOut reports whether an earlier Delegation with the same messageId may have started a task, and
// no lookup has ruled that out.
func (dec *decision) isPredecessorNotRuledOut() bool {
	r := dec.lookupResult()
	return dec.kind.mayHavePredecessor() && (r == nil || r.Outcome != wire.Absent || r.IsPartial())
}

// lookupCall returns the ListTasks call that looks for the message.
func (dec *decision) lookupCall() Call {
	call := Call{Operation: wire.ListTasks, Until: dec.capAtDeadline(time.Time{})}
	to, others := dec.envelope, []string(nil)
	if len(to.References) > 0 {
		call.TaskID = to.References[0]
	}
	if target := dec.Related.First(); len(to.References) > 0 && target != nil && dec.record.IsUnsent() {
		// The message may have followed another task of its target, in another context.
		var areKnown bool
		if others, areKnown = target.ListOtherContexts(); !areKnown {
			to.ContextID = ""
		}
	}
	if call.Query = dec.buildQuery(to); call.Query.ContextID != "" {
		call.Query.OtherContextIDs = others
	}
	return call
}

// buildQuery returns the narrowest query that is certain to find a message.
func (dec *decision) buildQuery(to record.Envelope) wire.Query {
	q := wire.Query{MessageID: to.MessageID, ContextID: to.ContextID}
	if dec.Agent.ChoosesContextIDs {
		q.ContextID = "" // the agent may have put the message into any context
	}
	if since := dec.findEarliestSend(); q.ContextID == "" && !since.IsZero() {
		q.After = since.Add(-maxClockSkew)
	}
	q.OwnsContext = q.ContextID != "" && hasOwnContext(dec.Delegation, to)
	return q
}

// findEarliestSend returns a time before which nobody can have sent the messageId; zero if there is no such time.
func (dec *decision) findEarliestSend() time.Time {
	if dec.hasIDFromUID() {
		return dec.Delegation.CreationTimestamp.Time
	}
	scheduled, _ := time.Parse(time.RFC3339, dec.Delegation.Annotations[v1alpha1.ScheduledTimeAnnotation])
	return scheduled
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
		if !dec.record.IsUnsent() && r.Started.Before(dec.attempt.Started) {
			return dec.inEachPass(r)
		}
		return time.Time{}
	})
}

// askEach returns the step that gets the first missing result of some calls; nil if all have a fresh result.
func (dec *decision) askEach(calls []Call, again pace) Step {
	for _, call := range calls {
		if _, step := dec.planCall(call, again); step != nil {
			return step
		}
	}
	return nil
}

func (dec *decision) lookUpBeforeResend() Step { return dec.lookUpOnce(dec.listRecoveryCalls()) }

// requireLookups holds a message back until the agent has shown that it doesn't have it, or that it can't tell.
func (dec *decision) requireLookups() Step {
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

// hasLookupFailedTooLong reports whether the agent has failed a lookup for lookupFailureLimit, so that the message is
// sent without it. That is only allowed if the messageId is the UID.
func (dec *decision) hasLookupFailedTooLong(r *CallResult) bool {
	hasReachedAgent := r.Outcome != wire.NotSent || r.Code == wire.CodeEndpointNotFound
	return dec.hasIDFromUID() && hasReachedAgent && r.Outcome != wire.Unauthorized &&
		r.At.Sub(r.Since) >= lookupFailureLimit
}

// showsUnreadableTask reports whether a lookup has seen a task that most likely belongs to the message, although the
// task's history doesn't show the message. It is false if the agent deduplicates the message or a person forces the
// retry, since the message may be sent then.
func (dec *decision) showsUnreadableTask(call Call, r *CallResult) bool {
	return r.Code == wire.CodeHistoryMissing && !dec.Agent.Deduplicates && !dec.isForced() && call.Query.OwnsContext
}

// renewLookups repeats a lookup of an earlier pass right before an attempt, if the result may have changed. A lookup
// that failed because of wrong credentials may work now. And while a message without an attempt was blocked, another
// Delegation may have used its messageId. Waiting for a turn to call doesn't count as blocked, since more lookups would
// make that queue longer.
func (dec *decision) renewLookups() Step {
	wasHeld := dec.status.Phase != "" && !dec.waitsFor(v1alpha1.WaitsForTurn)
	mayBeTaken := wasHeld && dec.record.Delivery == record.Fresh && !dec.hasIDFromUID()
	return dec.askEach(dec.listNeededLookups(), func(r *CallResult) time.Time {
		if r.isConclusive() && !mayBeTaken {
			return time.Time{}
		}
		return dec.inEachPass(r)
	})
}

// repeatLookup writes that a lookup or a ping before an attempt has failed, and repeats the call after a pause.
func (dec *decision) repeatLookup(call Call) Step {
	if dec.Calls[call.Key()].Credentials != dec.Agent.Credentials {
		return call
	}
	// All replicas use the time in the status. If each wrote its own time, they would keep overwriting each other.
	if planned := dec.status.Delivery.NextAttemptTime; planned != nil && planned.After(dec.Now) {
		return Wait{Until: dec.capAtDeadline(planned.Time)}
	}
	r, step := dec.planCall(call, afterFailedLookup)
	if step != nil {
		return step
	}
	p, next := dec.explainFailedLookup(r.CallResult), afterFailedLookup(r.CallResult)
	if !dec.record.IsUnsent() {
		return dec.reportInDoubt(p, r.untilNext)
	}
	s := dec.newDraft()
	if dec.record.Delivery == record.Fresh {
		s.Delivery.LastError = dec.describeError(r.CallResult)
	}
	s.Delivery.NextAttemptTime = stampTime(next.Add(time.Second - 1))
	s.report(p)
	return limitWait(dec.planUpdate(s, dec.waitForDeadline()), next)
}

// explainFailedLookup says why a message waits after a failed lookup or ping.
func (dec *decision) explainFailedLookup(r *CallResult) *record.Report {
	switch {
	case r.Operation == wire.Ping:
		return dec.explainFailedCall(r, dec.explain(textNoResponse, "error", dec.quoteCodeAndError(r)))
	case !dec.keepsFailing(r):
		return dec.explainFailedCall(r, dec.explain(textCantAsk, "code", r.Code))
	case r.Operation == wire.SearchTask:
		return dec.explainLastingFailure(textCanNeverAsk, r)
	}
	return dec.explainLastingFailure(textCanNeverList, r)
}

func (dec *decision) explainLastingFailure(t text, r *CallResult) *record.Report {
	return dec.keepFirstMessage(dec.explain(t, "error", dec.quoteError(r)))
}

// keepsFailing reports whether the agent has been up for pollErrorsAfter, and has still failed a lookup each time. It
// stays true across a restart.
func (dec *decision) keepsFailing(r *CallResult) bool {
	isUp := r.IsErrorResponse() || (r.Outcome == wire.Ambiguous && r.Code == wire.CodeTimeout)
	return isUp && (dec.waitsFor(v1alpha1.WaitsForPoll) || r.At.Sub(cmp.Or(r.FailingSince, r.Since)) >= pollErrorsAfter)
}

// afterFailedLookup is the pace of a failed lookup. Only a person can correct credentials, so their pauses grow longer.
func afterFailedLookup(r *CallResult) time.Time {
	if r.Outcome == wire.Unauthorized {
		return r.At.Add(backoff.Policy{Min: callBackoff.Min, Max: authBackoff.Max}.AfterWaiting(r.At.Sub(r.Since)))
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
