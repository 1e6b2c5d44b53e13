// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file is the only way to a SendMessage call. A message has to pass a list of gates, and each of them may hold it
// back or end it. To add a check before sending, write a gate and add it to the list.

// attempts is a set of the kinds of attempts.
type attempts int

const (
	// firstAttempt is the first one of a message or of a retry.
	firstAttempt attempts = 1 << iota
	// reattempt follows attempts that the agent has certainly not accepted.
	reattempt
	// replayAttempt repeats an open attempt at an agent that deduplicates it.
	replayAttempt
	// resendAttempt repeats an open attempt although that may repeat the work, because spec.resolution or
	// spec.onUnknown asks for that.
	resendAttempt

	// unsentAttempts are those of a message that the agent doesn't have.
	unsentAttempts = firstAttempt | reattempt
	// startingAttempts are those that may start a task, if the message is a job.
	startingAttempts = unsentAttempts | resendAttempt
	laterAttempts    = reattempt | replayAttempt | resendAttempt
	allAttempts      = firstAttempt | laterAttempts
)

// gate is one condition for an attempt.
type gate struct {
	appliesTo attempts
	// check returns nil if the condition holds. Otherwise it returns the step that waits, asks the agent or ends the
	// message.
	check func(*decision) Step
}

// gates returns the gates in their order.
func gates() []gate {
	return []gate{
		// May the message be sent at all?
		{firstAttempt, (*decision).requireOwnIDs},
		{unsentAttempts, (*decision).endIfCanceled},
		{allAttempts, (*decision).endAtDeliveryDeadline},
		{unsentAttempts, (*decision).endAtNotAfter},

		// May it be sent now?
		{reattempt, (*decision).requireCorrection},
		{laterAttempts, (*decision).requireKnownEncoding},
		{allAttempts, (*decision).requireUsableAgent},
		{allAttempts, (*decision).requireNotSuspended},
		{firstAttempt, forJobs(jobDecision.queueBeforeLookup)},

		// Does the agent already have it? After a rebuild from Git it may, and then the message needs none of what follows.
		// So a gate that rejects a message because of its targets or its inputs belongs below these two.
		{unsentAttempts, (*decision).requireLookups},
		{resendAttempt, (*decision).lookUpBeforeResend},

		// Is the message ready? From here on a reply has a job: requireOpenQuestion requires one, and without one a reply counts
		// as withdrawn, and gets no copy and no resend.
		{firstAttempt, forJobs(jobDecision.requireRefinedJobs)},
		{unsentAttempts, forReplies(replyDecision.requireOpenQuestion)},
		{resendAttempt, forReplies(replyDecision.requireQuestionForResend)},
		{allAttempts, forJobs(jobDecision.requireAgentNotSuspended)},
		{laterAttempts, (*decision).requireBackoffElapsed},
		{startingAttempts, forJobs(jobDecision.requireNoOutage)},
		{allAttempts, (*decision).requireBody},

		// Is it the message's turn?
		{replayAttempt, forReplies(replyDecision.yieldToOtherClaim)},
		{allAttempts, forReplies(replyDecision.verifyQuestion)},
		{startingAttempts, forReplies(replyDecision.claimQuestion)},
		{allAttempts, (*decision).pauseAfterFailedJournalWrite},
		{unsentAttempts, forJobs(jobDecision.requireFreeContext)},
		{unsentAttempts, (*decision).renewLookups},
		{unsentAttempts, forJobs(jobDecision.requireFreeContextAtAgent)},
		{startingAttempts, forJobs(jobDecision.requireAdmission)},
		{startingAttempts, forJobs(jobDecision.pauseAfterStop)},
		{startingAttempts, forJobs(jobDecision.requireRecentResponse)},
	}
}

// planSend returns the SendMessage call if the message passes all gates, or else the step of the first gate that it
// doesn't.
func (dec *decision) planSend(attempt attempts) Step {
	for _, g := range gates() {
		if g.appliesTo&attempt == 0 {
			continue
		}
		if step := g.check(dec); step != nil {
			return step
		}
	}

	if dec.Body.Released {
		// The digests were enough for the gates, but the call needs the encoded request.
		return BuildMessage{Until: dec.sendUntil()}
	}

	return dec.buildSendCall()
}

// forJobs returns a gate that every reply passes.
func forJobs(pass func(jobDecision) Step) func(*decision) Step {
	return func(dec *decision) Step {
		if job, ok := dec.kind.(jobDecision); ok {
			return pass(job)
		}
		return nil
	}
}

// forReplies returns a gate that every job passes.
func forReplies(pass func(replyDecision) Step) func(*decision) Step {
	return func(dec *decision) Step {
		if reply, ok := dec.kind.(replyDecision); ok {
			return pass(reply)
		}
		return nil
	}
}

// holdOrEnd writes why a gate holds the message back, and waits. If the report has a terminal phase, it ends a message
// that the agent doesn't have. It returns nil for a nil report.
func (dec *decision) holdOrEnd(p *record.Report) Step {
	wait := dec.waitForDeadline()
	switch {
	case p == nil:
		return nil
	case p.IsTransient && (dec.status.Phase != "" || dec.record.Delivery != record.Fresh):
		// Keep the status. Otherwise each edit of the RemoteAgent would clear Stalled, and cause a write to every job that
		// waits for this agent.
		wait.IsQueued = dec.waitsFor(v1alpha1.WaitsForPlace)
		return wait
	}
	return dec.reportHold(p, wait)
}

// reportHold writes why a gate holds the message back, in the phase that fits what is known about the message.
func (dec *decision) reportHold(p *record.Report, ifUnchanged Step) Step {
	if dec.record.IsUnsent() {
		return dec.reportNotSent(p, ifUnchanged)
	}
	return dec.reportInDoubt(p, ifUnchanged)
}

// firstProblem returns the first problem that the checks find; nil if there is none.
func firstProblem(checks ...func() *record.Report) *record.Report {
	for _, check := range checks {
		if p := check(); p != nil {
			return p
		}
	}
	return nil
}
