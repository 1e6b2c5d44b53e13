// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file looks up a message at the agent before the operator sends it or ends it as unsent. The journal and the
// status don't prove that a message is unsent: they may come from a restored etcd snapshot, and a cluster that no
// longer exists may have delivered the same manifest from Git.

// lookupFailureLimit is how long lookups may fail at a reachable agent before the operator sends the message anyway.
// It only applies if the messageId is the Delegation's UID, which no earlier Delegation can have used.
const lookupFailureLimit = time.Minute

// requireLookups holds a message back until the agent has shown that it doesn't have it, or that it can't tell.
func (dec *decision) requireLookups() Step {
	for _, call := range dec.neededLookups() {
		result := dec.Calls[call.Key()]
		if result == nil {
			return call
		}

		if !result.isConclusiveOrRefused() && !dec.hasLookupFailedTooLong(result) {
			return dec.planFailedLookup(call)
		}

		if dec.isBlockedByUnreadableTask(call, result) {
			const why = "the agent lists a task in the context derived from this messageId, " +
				"but doesn't show its message"
			return dec.planHoldOrEnd(dec.explain(textEarlierDeliveryUnknown, "cause", "context in use", "why", why))
		}
	}

	return nil
}

// isBlockedByUnreadableTask reports whether a lookup saw a task that most likely belongs to the message, although its
// history doesn't confirm that. Such a task doesn't block the message if the agent deduplicates, or if the user has
// forced the retry.
func (dec *decision) isBlockedByUnreadableTask(call Call, result *CallResult) bool {
	if dec.Agent.Deduplicates || dec.isForced() {
		return false
	}
	return result.Code == wire.CodeHistoryMissing && call.Query.OwnsContext
}

// requireFreshLookups repeats the lookups of earlier reconciles right before an attempt, if their results may have
// changed. For example, a lookup that failed because of wrong credentials may work now.
func (dec *decision) requireFreshLookups() Step {
	// While a message without attempts was blocked, another Delegation may have used its messageId. Waiting for a call
	// slot doesn't count as blocked, because more lookups would only make that queue longer.
	wasBlocked := dec.status.Phase != "" && !dec.waitsFor(v1alpha1.WaitsForCallSlot)
	idMayBeTaken := wasBlocked && dec.record.Delivery == record.Fresh && !dec.hasIDFromUID()

	return dec.planEachCall(dec.neededLookups(), func(result *CallResult) time.Time {
		if result.isConclusive() && !idMayBeTaken {
			return time.Time{}
		}
		return dec.afterReconcile(result)
	})
}

func (dec *decision) requireLookupBeforeResend() Step {
	return dec.planLookupOnce(dec.recoveryCalls())
}

// planLookupOnce returns the first of the calls that this process hasn't made since the latest attempt, or since the
// user chose to resend it. A failed call counts as made. It returns nil once all calls have been made, or if the agent
// can't be used.
func (dec *decision) planLookupOnce(calls []Call) Step {
	if problem := dec.Agent.Problem; problem != nil {
		mayNeedLookup := len(calls) > 0 || dec.mayHaveArrivedUnrecorded()
		if problem.Transient && mayNeedLookup {
			return Wait{}
		}
		return nil
	}

	return dec.planEachCall(calls, func(result *CallResult) time.Time {
		beforeAttempt := !dec.record.IsUnsent() && result.Started.Before(dec.attempt.Started)
		beforeResend := dec.record.IsResendWanted() && result.Started.Before(dec.status.Delivery.Resolution.Time.Time)
		if beforeAttempt || beforeResend {
			return dec.afterReconcile(result)
		}
		return time.Time{}
	})
}

// neededLookups returns the lookups that must precede an attempt. There are none if the record can't be outdated.
func (dec *decision) neededLookups() []Call {
	if !dec.mayHaveArrivedUnrecorded() {
		return nil
	}
	return dec.kind.lookupCalls()
}

// mayHaveArrivedUnrecorded reports whether the agent may have the message although there is no record of that. It can
// only be ruled out if the messageId derives from the UID of an object that was created while this process was running.
// Even then, a requested retry reuses the messageId of an abandoned or rejected message.
func (dec *decision) mayHaveArrivedUnrecorded() bool {
	createdSinceStart := dec.Delegation.CreationTimestamp.After(dec.Started)
	reusesID := dec.isForced() || dec.wasRejected()
	return !dec.hasIDFromUID() || !createdSinceStart || reusesID
}

// wasRejected reports whether the same message was rejected before this retry. The work may have been done anyway,
// because a gateway can return 400 after it has inspected the agent's response.
func (dec *decision) wasRejected() bool {
	return slices.ContainsFunc(dec.status.RetryHistory, func(earlier v1alpha1.RetryRecord) bool {
		return earlier.Reason == v1alpha1.ReasonRejected && earlier.MessageID == dec.envelope.MessageID
	})
}

// isForced reports whether the user has retried the job although its work may already have been done.
func (dec *decision) isForced() bool {
	return dec.retry.Requested && dec.spec.RetryRequest != nil && dec.spec.RetryRequest.Force
}

func (dec *decision) canLookUp() bool {
	return dec.Agent.Lookup != v1alpha1.LookupNone && dec.Agent.Lookup != ""
}

// recoveryCalls returns the call that searches for an attempt in doubt: GetTask if the message was sent to a task,
// and ListTasks otherwise. It returns nil if the agent doesn't support that call.
func (dec *decision) recoveryCalls() []Call {
	if dec.envelope.TaskID != "" {
		return []Call{dec.continuedTaskCall()}
	}
	if dec.canLookUp() {
		return []Call{dec.lookupCall()}
	}
	return nil
}

// continuedTaskCall returns the GetTask call for the task that a reply continues.
func (dec *decision) continuedTaskCall() Call {
	return Call{Operation: wire.GetTask, TaskID: dec.envelope.TaskID, Until: dec.upcomingDeliveryDeadline()}
}

// lookupCall returns the ListTasks call that searches for the message.
func (dec *decision) lookupCall() Call {
	call := Call{Operation: wire.ListTasks, Until: dec.upcomingDeliveryDeadline()}

	if len(dec.envelope.References) > 0 {
		call.TaskID = dec.envelope.References[0]
		call.Query = dec.refinementQuery()
	} else {
		call.Query = dec.lookupQuery(dec.envelope)
		call.Query.AcceptsOnlyTask = call.Query.OwnsContext && dec.ownsEveryTaskInContext()
	}

	return call
}

// ownsEveryTaskInContext reports whether a task in the message's own context can only come from an attempt in
// doubt. That is because isBlockedByUnreadableTask has seen an empty context before the first attempt, and because no
// other namespace uses the agent.
func (dec *decision) ownsEveryTaskInContext() bool {
	if dec.record.IsUnsent() || dec.isForced() || dec.isShared() {
		return false
	}
	return !dec.Agent.Deduplicates && dec.attempt.Contract.DeduplicatedUntil.IsZero()
}

// lookupQuery returns the narrowest query that is certain to find a message.
func (dec *decision) lookupQuery(envelope record.Envelope) wire.Query {
	query := wire.Query{MessageID: envelope.MessageID}

	if envelope.ContextID != "" && !dec.Agent.ChoosesContextIDs {
		query.ContextID = envelope.ContextID
		query.OwnsContext = hasOwnContext(dec.Delegation, envelope)
		return query
	}

	// The message may be in any context, so only the time can narrow the search.
	since := dec.earliestSendTime()
	if !since.IsZero() {
		query.After = since.Add(-maxClockSkew)
	}

	return query
}

// refinementQuery returns the query for a message with spec.refines. An unrecorded attempt may have followed another
// task of the target, in another context, so the query covers those contexts too.
func (dec *decision) refinementQuery() wire.Query {
	envelope := dec.envelope

	target := dec.Related.First()
	if target == nil || !dec.record.IsUnsent() {
		return dec.lookupQuery(envelope)
	}

	otherContexts, known := target.OtherContexts()
	if !known {
		envelope.ContextID = ""
	}

	query := dec.lookupQuery(envelope)
	if query.ContextID != "" {
		query.OtherContextIDs = otherContexts
	}

	return query
}

// earliestSendTime returns a time before which nobody can have sent the messageId, or zero if there is no such time.
func (dec *decision) earliestSendTime() time.Time {
	if dec.hasIDFromUID() {
		return dec.Delegation.CreationTimestamp.Time
	}

	scheduled, err := time.Parse(time.RFC3339, dec.Delegation.Annotations[v1alpha1.ScheduledTimeAnnotation])
	if err != nil {
		// Only the runs of a schedule have the annotation.
		return time.Time{}
	}

	return scheduled
}

// lookupResult returns the latest result of lookupCall, or nil.
func (dec *decision) lookupResult() *CallResult {
	return dec.Calls[dec.lookupCall().Key()]
}

// lookupMatch returns the result of a lookup that found the message, or nil.
func (dec *decision) lookupMatch() *CallResult {
	for _, call := range append(dec.neededLookups(), dec.lookupCall()) {
		result := dec.Calls[call.Key()]
		if result != nil && result.Task != nil {
			return result
		}
	}
	return nil
}

// isPredecessorNotRuledOut reports whether an earlier Delegation with the same messageId may have started a task, and
// no lookup has ruled that out.
func (dec *decision) isPredecessorNotRuledOut() bool {
	if !dec.kind.mayHavePredecessor() {
		return false
	}

	lookup := dec.lookupResult()
	return lookup == nil || lookup.Outcome != wire.Absent || lookup.IsPartial()
}

// mayLearnFromLookup reports whether another lookup could reveal more than is already known.
func (dec *decision) mayLearnFromLookup() bool {
	if !dec.canLookUp() {
		return false
	}

	lookup := dec.lookupResult()
	return lookup == nil || (lookup.Outcome != wire.Refused && lookup.Outcome != wire.Absent)
}

// planFailedLookup handles a lookup or ping that failed before an attempt. The failure is reported in the status, and
// the call is repeated after a backoff, or as soon as the credentials change.
func (dec *decision) planFailedLookup(call Call) Step {
	if dec.Calls[call.Key()].Credentials != dec.Agent.Credentials {
		return call
	}

	// All replicas use the time in the status. If each had its own, they would keep overwriting each other.
	planned := dec.status.Delivery.NextAttemptTime
	if planned != nil && planned.After(dec.Now) {
		return Wait{Until: dec.capAtDeadline(planned.Time)}
	}

	failure, step := dec.planCall(call, failedLookupExpiry)
	if step != nil {
		return step
	}

	report := dec.explainFailedLookup(failure.CallResult)
	if !dec.record.IsUnsent() {
		return dec.planInDoubt(report, failure.untilNext)
	}

	due := failedLookupExpiry(failure.CallResult)
	draft := dec.newDraft()
	if dec.record.Delivery == record.Fresh {
		draft.Delivery.LastError = dec.deliveryError(failure.CallResult)
	}
	draft.Delivery.NextAttemptTime = stampTimeRoundedUp(due)
	draft.applyReport(report)

	return limitWait(dec.planUpdate(draft, dec.untilDeadline()), due)
}

// failedLookupExpiry returns when to repeat a failed lookup.
func failedLookupExpiry(result *CallResult) time.Time {
	if result.Outcome == wire.Unauthorized {
		// Only the user can fix credentials, so let the backoff grow further.
		policy := backoff.Policy{Min: callBackoff.Min, Max: authBackoff.Max}
		return result.At.Add(policy.AfterWaiting(result.At.Sub(result.Since)))
	}

	return afterFailure(result)
}

// hasLookupFailedTooLong reports whether the message should be sent without its lookup. See lookupFailureLimit.
func (dec *decision) hasLookupFailedTooLong(result *CallResult) bool {
	if !dec.hasIDFromUID() || result.Outcome == wire.Unauthorized {
		return false
	}
	if dec.wasRejected() && !dec.isForced() {
		return false
	}

	reachedAgent := result.Outcome != wire.NotSent || result.Code == wire.CodeEndpointNotFound
	return reachedAgent && result.At.Sub(result.Since) >= lookupFailureLimit
}

// keepsFailing reports whether the agent has been up for pollErrorsAfter, and yet has failed every lookup. Once the
// status shows that, it stays true across a restart.
func (dec *decision) keepsFailing(result *CallResult) bool {
	timedOut := result.Outcome == wire.Ambiguous && result.Code == wire.CodeTimeout
	agentIsUp := result.IsErrorResponse() || timedOut
	if !agentIsUp {
		return false
	}

	failingFor := result.At.Sub(cmp.Or(result.FailingSince, result.Since))
	return failingFor >= pollErrorsAfter || dec.waitsFor(v1alpha1.WaitsForPoll)
}

// explainFailedLookup returns the report for a message that is waiting after a failed lookup or ping.
func (dec *decision) explainFailedLookup(result *CallResult) *record.Report {
	switch {
	case result.Code == wire.CodeTooManyRequests:
		return dec.explain(textRateLimited, "error", dec.quoteCodeAndError(result))
	case result.Operation == wire.Ping:
		report := dec.explain(textNoResponse, "cause", dec.failureCause(result), "error", dec.quoteCodeAndError(result))
		return dec.explainFailedCall(result, report)
	case !dec.keepsFailing(result):
		report := dec.explain(textCantAsk, "cause", dec.failureCause(result), "error", dec.describeFailure(result))
		return dec.explainFailedCall(result, report)
	case result.Operation == wire.SearchTask:
		return dec.explainLastingFailure(textCanNeverAsk, result)
	default:
		return dec.explainLastingFailure(textCanNeverList, result)
	}
}

func (dec *decision) explainLastingFailure(template reportTemplate, result *CallResult) *record.Report {
	return dec.explain(template, "error", dec.quoteError(result))
}
