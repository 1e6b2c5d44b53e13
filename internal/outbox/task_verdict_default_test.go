// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

var declinedCard = Evidence{Contradiction: "the last call of pay has failed", Tools: []v1alpha1.ToolStatus{{Name: "pay", Failed: 1}}}

func TestATaskThatCompletesWithoutAnExpectation(t *testing.T) {
	runCases(t, map[string]testCase{
		"after a rejection is a decision that names what ran before it": {
			given: func(w *world) {
				w.Reject()
				w.PollEnd(v1alpha1.TaskStateCompleted, wholeHistory(paid(1)...))
			},
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonApprovalRejected,
			check:      hasSummary("rejected by reply no; pay was called"),
		},
		"after a rejection doesn't deny work that the agent needn't report": {
			given: func(w *world) {
				w.Agent.ReportsAllWork = false
				w.Reject()
				w.PollEnd(v1alpha1.TaskStateCompleted, wholeHistory())
			},
			wantPhase:   v1alpha1.PhaseFailed,
			wantReason:  v1alpha1.ReasonApprovalRejected,
			wantMessage: []string{"read its result to see what it did"},
		},
		"after a rejection and a later approval needs a user": {
			given: func(w *world) {
				w.Reject()
				approved := *w.Delegation.Status.LatestQuestion().DeepCopy()
				approved.Number++
				approved.Reply.Rejection = false
				w.Delegation.Status.Questions = append(w.Delegation.Status.Questions, approved)
				w.PollEnd(v1alpha1.TaskStateCompleted, wholeHistory(paid(1)...))
			},
			wantPhase:   v1alpha1.PhaseFailed,
			wantReason:  v1alpha1.ReasonExpectationNotMet,
			wantMessage: []string{"a later one wasn't", "mark the job as done"},
		},
		"after an approval that only the history shows needs a user too": {
			given:      func(w *world) { w.CompleteWith(Evidence{Replies: wire.Rejects, ProceedsAfterRejection: true}) },
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonExpectationNotMet,
		},
		"with a call that contradicts it fails, and names the remedy": {
			given:       func(w *world) { w.CompleteWith(declinedCard) },
			wantPhase:   v1alpha1.PhaseFailed,
			wantReason:  v1alpha1.ReasonExpectationNotMet,
			wantMessage: []string{"the last call of pay has failed", "mark the job as done", "spec.expect"},
		},
		"after a failure that the model has worked around names that failure": {
			given: func(w *world) {
				w.CompleteWith(Evidence{Tools: []v1alpha1.ToolStatus{{Name: "pay", Failed: 1, Succeeded: 1}}})
			},
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
			check:      hasSummary("pay failed in 1 of 2 calls"),
		},
		"after several such failures names the last tool that never succeeded": {
			given: func(w *world) {
				w.CompleteWith(Evidence{Tools: []v1alpha1.ToolStatus{{Name: "look", Failed: 1, Succeeded: 2}, {Name: "pay", Failed: 1}}})
			},
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
			check:      hasSummary("pay never succeeded"),
		},
		"with a look-up whose data says no names the mark as a remedy": {
			given:       func(w *world) { w.CompleteWith(Evidence{Contradiction: "it has failed", EndsWithFailureByData: true}) },
			wantPhase:   v1alpha1.PhaseFailed,
			wantReason:  v1alpha1.ReasonExpectationNotMet,
			wantMessage: []string{"mark it as read-only"},
		},
		"with neither a result nor a tool's success fails": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateWorking)
				w.PollSilentEnd()
			},
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonExpectationNotMet,
		},
		"with neither completes if the job stores no result": {
			given: func(w *world) {
				w.Delegation.Spec.Output.Store = v1alpha1.OutputNone
				w.BindTask(v1alpha1.TaskStateWorking)
				w.PollSilentEnd()
			},
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
		},
	})
}

func TestAnOutcomeOutlastsARestoreWithoutTheStatusAndAReceipt(t *testing.T) {
	complete := func(evidence Evidence) func(*world) {
		return func(w *world) { w.PollEnd(v1alpha1.TaskStateCompleted, evidence) }
	}
	tooLarge := func(w *world) {
		w.LosesResults = true
		w.PollEnd(v1alpha1.TaskStateCompleted, Evidence{})
	}

	tests := map[string]struct {
		// first ends the job, and again is what its task shows afterwards.
		first, again func(*world)
		// endedEarlier makes the journal that of a format which has taken the agent's word.
		endedEarlier bool
		wantSuccess  bool
	}{
		"a contradiction stays": {first: complete(declinedCard), again: complete(declinedCard)},
		"a rejection stays although the history hides it": {
			first: func(w *world) {
				rejection := &v1alpha1.Reply{Name: "no", Time: stampTime(w.Now), Rejection: true}
				w.Delegation.Status.Questions = []v1alpha1.Question{{Number: 1, Reply: rejection}}
				w.PollEnd(v1alpha1.TaskStateCompleted, Evidence{})
			},
			again: complete(Evidence{}),
		},
		"an empty task stays a failure": {first: (*world).PollSilentEnd, again: (*world).PollSilentEnd},
		"a missing result stays":        {first: tooLarge, again: tooLarge},
		"a job that began in an earlier format keeps today's verdict": {
			first: func(w *world) {
				w.MakeJournalEarlier()
				w.PollEnd(v1alpha1.TaskStateCompleted, declinedCard)
			},
			again: complete(declinedCard),
		},
		"a success stays although only its first response had the result": {
			first: complete(Evidence{}), again: (*world).PollSilentEnd, wantSuccess: true,
		},
		"a success of an earlier format isn't judged again": {
			first: complete(Evidence{}), again: complete(declinedCard), endedEarlier: true, wantSuccess: true,
		},
		"a failure of an earlier format isn't either": {
			first: complete(declinedCard), again: complete(Evidence{}), endedEarlier: true,
		},
		"a success of an earlier format needs no whole result": {
			first: complete(Evidence{}), again: tooLarge, endedEarlier: true, wantSuccess: true,
		},
	}

	returns := map[string]func(*world) *world{
		"a restore": func(w *world) *world {
			w.RestoreWithoutStatus()
			return w
		},
		"a receipt": resumeAfterDeletion,
	}

	for name, tc := range tests {
		for way, bringBack := range returns {
			t.Run(name+", after "+way, func(t *testing.T) {
				w := newWorld(t)
				w.BindTask(v1alpha1.TaskStateWorking)
				w.EditAttempt(func(attempt *record.Attempt) { attempt.DelegationUID = w.Delegation.UID })
				tc.first(w)
				w.Settle()
				assert.Same(t, "the first success", record.HasSucceeded(&w.Delegation.Status), tc.wantSuccess)
				if tc.endedEarlier {
					w.MakeJournalEarlier()
					w.Settle()
				}

				w = bringBack(w)
				w.SetClock(48 * timeout)
				if w.Journal().End == nil {
					tc.again(w)
					w.Calls[CallKey{Operation: wire.ListTasks}] = w.Result
					w.AddTaskCall(wire.ListTasks, defaultTaskID, wire.Result{Outcome: wire.Absent}) // it has no retry
				}
				w.Settle()

				assert.Same(t, "whether it has ended", w.Delegation.Status.Phase.Finished(), true)
				assert.Same(t, "the success", record.HasSucceeded(&w.Delegation.Status), tc.wantSuccess)
			})
		}
	}
}

// A reply writes its job's status too, so the write after the journal's may well conflict.
func TestAVerdictThatOnlyTheJournalHas(t *testing.T) {
	journalVerdict := func(w *world) {
		w.Reject()
		w.PollEnd(v1alpha1.TaskStateCompleted, wholeHistory())
		w.SetJournal(*nextStep[Update](w).Journal)
		w.Restart()
	}

	runCases(t, map[string]testCase{
		"polls the task for its results": {
			given:    journalVerdict,
			wantCall: wire.GetTask,
		},
		"ends the job with those results": {
			given: func(w *world) {
				journalVerdict(w)
				w.PollEnd(v1alpha1.TaskStateCompleted, wholeHistory())
			},
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonApprovalRejected,
			check: func(t *testing.T, got observed) {
				assert.Same(t, "the state", got.Status.State, v1alpha1.TaskStateCompleted)
				assert.Same(t, "whether results are missing", got.Status.OmittedArtifacts != nil, false)
			},
		},
		"ends the job without them if the poll fails": {
			given: func(w *world) {
				journalVerdict(w)
				w.Respond(wire.GetTask, wire.Ambiguous)
			},
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonApprovalRejected,
		},
	})
}

// Reject starts a task whose question the reply named "no" has rejected.
func (w *world) Reject() {
	w.t.Helper()

	w.RejectExpecting()
	w.Delegation.Spec.Expect = nil
}

// CompleteWith polls a completed task of a job that expects nothing.
func (w *world) CompleteWith(evidence Evidence) {
	w.t.Helper()

	w.BindTask(v1alpha1.TaskStateWorking)
	w.PollEnd(v1alpha1.TaskStateCompleted, evidence)
}

// PollSilentEnd polls a completed task without results and without calls.
func (w *world) PollSilentEnd() {
	w.PollEnd(v1alpha1.TaskStateCompleted, Evidence{LacksSuccessfulCall: true})
	w.Result.Task.Artifacts = nil
}

// MakeJournalEarlier makes the journal one of formats 1 to 3.
func (w *world) MakeJournalEarlier() {
	w.t.Helper()

	journal := w.Journal()
	journal.EarlierFormat = 3
	w.SetJournal(journal)
}
