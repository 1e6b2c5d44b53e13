// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file has the jobs with spec.expect: what users expect, the verdicts on what agents return, and the checks of P17 and P18.

// An agent reports success with one of two answers, and a job expects one of them as its text.
const (
	answerPaid     = "paid"
	answerDeclined = "declined"
)

// newExpectationDice returns the dice for answers and expectations. Their draws don't shift the others.
func newExpectationDice(seed uint64) dice {
	return dice{Rand: rand.New(rand.NewPCG(seed, 0xe71d))}
}

func (s *sim) drawAnswer() string {
	if s.expectationDice.chance(50) {
		return answerPaid
	}
	return answerDeclined
}

// drawExpectation returns the expectation of a new job, or nil. In every fifth schedule, most jobs have one.
func (s *sim) drawExpectation() *v1alpha1.Expectation {
	if s.seed%5 != 2 || !s.expectationDice.chance(85) {
		return nil
	}
	return &v1alpha1.Expectation{Text: answerPaid}
}

// planExpectationEdit may let a user expect the other answer, at any point of a job's life.
func (s *sim) planExpectationEdit(id int) {
	if s.expectationDice.chance(70) {
		return
	}

	edit := func(d *v1alpha1.Delegation) { d.Spec.Expect = &v1alpha1.Expectation{Text: answerDeclined} }
	s.after(s.expectationDice.between(time.Second, s.plan.faultPeriod), s.editAction(id, "expects "+answerDeclined, edit))
}

// planOverrule may let a user find the work of a job done, although its expectation isn't met.
func (s *sim) planOverrule(id int) {
	if !s.expectationDice.chance(50) {
		return
	}

	s.after(s.expectationDice.between(time.Millisecond, 5*time.Minute), func() {
		d := s.server.current(id)
		if d == nil || !hasUnmetExpectation(d) || s.quiet {
			return
		}

		resolution := record.Read(d).NextResolution(v1alpha1.ResolutionDone)
		s.editAction(id, "overrules the expectation", func(d *v1alpha1.Delegation) { d.Spec.Resolution = &resolution })()
	})
}

// giveVerdicts judges the responses that may complete a job, as the controller does before each decision.
func (s *sim) giveVerdicts(scope *reconcileScope, calls outbox.Calls) {
	job := scope.delegation
	if isReply(job) {
		job = scope.related.job
	}
	if job == nil || job.Spec.Expect == nil || job.Status.Phase.Finished() {
		return
	}

	for _, response := range calls {
		if !response.NeedsVerdict(job) {
			continue
		}

		response.Verdict = &outbox.Verdict{Generation: job.Generation}
		if s.answerIn(&response.Result) != job.Spec.Expect.Text {
			response.Verdict.Unmet = "its result lacks the expected text"
		}
	}
}

// answerIn returns the answer in a response that reports success.
func (s *sim) answerIn(response *wire.Result) string {
	if response.Task == nil {
		return *response.DirectMessage
	}
	return s.task(response.Task.ID).answer
}

func hasUnmetExpectation(d *v1alpha1.Delegation) bool {
	return d.Status.Reason() == v1alpha1.ReasonExpectationNotMet
}

func isResolvedAsDone(d *v1alpha1.Delegation) bool {
	return d.Spec.Resolution != nil && d.Spec.Resolution.Action == v1alpha1.ResolutionDone
}

// isOverrule reports whether a write completes a failed job, because a user has overruled its expectation.
func isOverrule(old, next *v1alpha1.Delegation) bool {
	return hasUnmetExpectation(old) && isResolvedAsDone(old) && next.Status.Phase == v1alpha1.PhaseCompleted
}

// checkEvidence is P17. It runs when a status is written, and when an outcome is written to the journal.
func (s *sim) checkEvidence(old, next *v1alpha1.Delegation) {
	completes := old.Status.Phase != v1alpha1.PhaseCompleted && next.Status.Phase == v1alpha1.PhaseCompleted
	if !completes || next.Spec.Expect == nil {
		return
	}

	if !s.hasEvidence(next) && !isResolvedAsDone(next) && !takesRecordedCompletion(old, next) {
		s.violate(promiseEvidence, "%s completes without the answer %q; it is %s", next.Name, next.Spec.Expect.Text, formatStatus(next))
	}
}

// hasEvidence reports whether a job's task, or a direct response to its message, has the answer that it expects.
func (s *sim) hasEvidence(d *v1alpha1.Delegation) bool {
	want := d.Spec.Expect.Text
	if task := s.taskOf(d); task != nil && task.answer == want {
		return task.current().state == v1alpha1.TaskStateCompleted
	}

	return slices.ContainsFunc(s.acceptancesFor(d), func(acceptance *acceptedMessage) bool { return acceptance.directAnswer == want })
}

// takesRecordedCompletion reports whether a job without a task completes as its receipt or its journal says. The outcome in a journal was
// checked when it was written.
func takesRecordedCompletion(old, next *v1alpha1.Delegation) bool {
	rec := record.Read(old)
	isInJournal := rec.End != nil && rec.End.Phase == v1alpha1.PhaseCompleted
	isInReceipt := rec.Predecessor().Phase == v1alpha1.PhaseCompleted
	return next.Status.TaskID == "" && (isInJournal || isInReceipt)
}

// checkOverruleKept runs when a status is written. A user's decision that is in the journal outlasts a restore.
func (s *sim) checkOverruleKept(old, next *v1alpha1.Delegation) {
	journaled := record.Read(old).Resolution
	wasOverruled := journaled != nil && journaled.Action == v1alpha1.ResolutionDone && journaled.TaskID == next.Status.TaskID
	failsNow := !hasUnmetExpectation(old) && hasUnmetExpectation(next)

	if wasOverruled && failsNow && next.Spec.RetryRequest == nil {
		s.violate(promiseForward, "%s fails its expectation again, after a user has overruled it", next.Name)
	}
}

// checkRetryAfterSuccess is P18. It runs when a retry is written to the journal. If the agent has reported success, that takes force.
func (s *sim) checkRetryAfterSuccess(d *v1alpha1.Delegation) {
	if d.Status.State != v1alpha1.TaskStateCompleted && !hasUnmetExpectation(d) {
		return
	}

	task := s.taskOf(d)
	followsEarlierRetry := !d.Status.Phase.Finished() && task != nil && s.retryAfter(task) != nil
	isForced := d.Status.Phase.Finished() && d.Spec.RetryRequest != nil && d.Spec.RetryRequest.Force
	if !followsEarlierRetry && !isForced {
		s.violate(promiseNoRerun, "%s is retried without force; it is %s", d.Name, formatStatus(d))
	}
}

// checkAttemptAfterSuccess is P18 too. It runs when an attempt is written to the journal.
func (s *sim) checkAttemptAfterSuccess(attempt *sendAttempt, d *v1alpha1.Delegation) {
	if d.Status.Delivery.LastError.Code == wire.CodeExpectationNotMet || hasUnmetExpectation(d) {
		s.violate(promiseNoRerun, "attempt %d of %s begins; it is %s", attempt.Number, d.Name, formatStatus(d))
	}
}
