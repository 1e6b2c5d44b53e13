// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestTheWriteThatRecordsTheEndListsTheTools(t *testing.T) {
	tests := map[string]struct {
		state      v1alpha1.TaskState
		storeError string
	}{
		"of a completed task":                     {state: v1alpha1.TaskStateCompleted},
		"of a failed task":                        {state: v1alpha1.TaskStateFailed},
		"of a canceled task":                      {state: v1alpha1.TaskStateCanceled},
		"of a task whose results can't be stored": {state: v1alpha1.TaskStateCompleted, storeError: "the bucket is down"},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.BindTask(v1alpha1.TaskStateWorking)
			w.PollEnd(tc.state, Evidence{Tools: paid(1)})
			w.Result.StoreError = tc.storeError

			w.WriteOnce()

			assert.Equal(t, "status.tools", w.Delegation.Status.Tools, paid(1))
		})
	}
}

func TestAToolThatRanMoreOftenThanExpected(t *testing.T) {
	runCases(t, map[string]testCase{
		"is named, and the job completes": {
			given: func(w *world) {
				w.RunExpecting("pay")
				w.PollEnd(v1alpha1.TaskStateCompleted, Evidence{Tools: paid(2)})
			},
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
			check:      hasSummary("pay ran 2 times"),
		},
		"counts the calls of earlier tasks, which may not have worked": {
			given: func(w *world) {
				w.RunExpecting("pay")
				w.Delegation.Status.RetryHistory = []v1alpha1.RetryRecord{{Tools: []v1alpha1.ToolStatus{{Name: "pay", InDoubt: 1}}}}
				w.PollEnd(v1alpha1.TaskStateCompleted, Evidence{Tools: paid(1)})
			},
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
			check:      hasSummary("pay may have run 2 times"),
		},
		"is one that succeeded more often than the job lists it": {
			given: func(w *world) {
				w.RunExpecting("pay", "pay")
				w.PollEnd(v1alpha1.TaskStateCompleted, Evidence{Tools: paid(2)})
			},
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
			check:      hasSummary(""),
		},
	})
}

func TestATaskThatFails(t *testing.T) {
	runCases(t, map[string]testCase{
		"with a whole history that has no call is retried": {
			given: func(w *world) {
				w.RunExpecting("pay")
				w.PollEnd(v1alpha1.TaskStateFailed, wholeHistory())
			},
			wantPhase:  v1alpha1.PhasePending,
			wantReason: v1alpha1.ReasonRetrying,
			check:      hasVerdict(v1alpha1.VerdictNoCall),
		},
		"after an expected tool has succeeded isn't retried": {
			given:       func(w *world) { w.FailAfterPayment() },
			wantPhase:   v1alpha1.PhaseFailed,
			wantReason:  v1alpha1.ReasonFailedAfterWork,
			wantMessage: []string{"pay has succeeded"},
		},
		"after a result that isn't the evidence says only that the tool may have run": {
			given: func(w *world) {
				w.RunExpecting("pay")
				w.PollEnd(v1alpha1.TaskStateFailed, wholeHistory(paid(1)...))
			},
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonFailedAfterWork,
			check:      hasSummary("failed, and pay may have run"),
		},
		"after a rejection mentions it, and doesn't take a name for a success": {
			given: func(w *world) {
				w.RejectExpecting("pay")
				evidence := wholeHistory(paid(1)...)
				evidence.Succeeded = &v1alpha1.ExpectedTool{Name: "pay"}
				w.PollEnd(v1alpha1.TaskStateFailed, evidence)
			},
			wantPhase:   v1alpha1.PhaseFailed,
			wantReason:  v1alpha1.ReasonFailedAfterWork,
			wantMessage: []string{"pay may have run", "rejected by reply no"},
		},
		"after a rejection needs force although it has called nothing": {
			given: func(w *world) {
				w.RejectExpecting("pay")
				w.PollEnd(v1alpha1.TaskStateFailed, wholeHistory())
			},
			wantPhase:   v1alpha1.PhaseFailed,
			wantReason:  v1alpha1.ReasonFailedAfterWork,
			wantMessage: []string{"a request was rejected", "rejected by reply no"},
		},
		"after a call without a result isn't retried": {
			given: func(w *world) {
				w.RunExpecting("pay")
				w.PollEnd(v1alpha1.TaskStateFailed, wholeHistory(v1alpha1.ToolStatus{Name: "pay", InDoubt: 1}))
			},
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonFailedAfterWork,
		},
		"with a history that couldn't be read isn't retried": {
			given: func(w *world) {
				w.RunExpecting("pay")
				w.PollEnd(v1alpha1.TaskStateFailed, Evidence{})
			},
			wantPhase:   v1alpha1.PhaseFailed,
			wantReason:  v1alpha1.ReasonFailedAfterWork,
			wantMessage: []string{"pay may have run"},
		},
		"by the agent's rejection has failed after its work too": {
			given: func(w *world) {
				w.RunExpecting("pay")
				w.PollEnd(v1alpha1.TaskStateRejected, Evidence{Tools: paid(1)})
			},
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonFailedAfterWork,
		},
		"after a tool that the job doesn't expect isn't retried": {
			given: func(w *world) {
				w.RunExpecting("ship")
				w.PollEnd(v1alpha1.TaskStateFailed, wholeHistory(paid(1)...))
			},
			wantPhase:   v1alpha1.PhaseFailed,
			wantReason:  v1alpha1.ReasonFailedAfterWork,
			wantMessage: []string{"pay was called", "spec.retry doesn't apply once a tool may have run"},
		},
		"after a tool isn't retried without an expectation either": {
			given:      func(w *world) { w.FailWith(wholeHistory(paid(1)...)) },
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonFailedAfterWork,
		},
		"after a call that isn't listed isn't retried": {
			given:       func(w *world) { w.FailWith(Evidence{ShowsAllCalls: true, HasCalls: true}) },
			wantPhase:   v1alpha1.PhaseFailed,
			wantReason:  v1alpha1.ReasonFailedAfterWork,
			wantMessage: []string{"a tool may have run"},
		},
		"without a call isn't retried if its agent may work outside of calls": {
			given: func(w *world) {
				w.Agent.ReportsAllWork = false
				w.FailWith(wholeHistory())
			},
			wantPhase:   v1alpha1.PhaseFailed,
			wantReason:  v1alpha1.ReasonFailed,
			wantMessage: []string{"safeToRepeat", "contract.reportsAllWork"},
		},
		"after a rejection isn't retried even if the job may run twice": {
			given: func(w *world) {
				w.Delegation.Spec.SafeToRepeat = true
				w.FailWith(Evidence{Replies: wire.Rejects})
			},
			wantPhase:   v1alpha1.PhaseFailed,
			wantReason:  v1alpha1.ReasonFailedAfterWork,
			wantMessage: []string{"spec.retry doesn't apply after a rejection"},
		},
		"isn't retried if the job loses safeToRepeat during the backoff": {
			given: func(w *world) {
				w.Delegation.Spec.SafeToRepeat = true
				w.FailWith(wholeHistory(paid(1)...))
				w.Settle()
				w.Delegation.Spec.SafeToRepeat = false
			},
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonFailedAfterWork,
		},
		"after its work is retried if the job may run twice": {
			given: func(w *world) {
				w.Delegation.Spec.SafeToRepeat = true
				w.FailAfterPayment()
			},
			wantPhase:  v1alpha1.PhasePending,
			wantReason: v1alpha1.ReasonRetrying,
		},
		"after its work isn't retried if the agent loses it before the results are stored": {
			given: func(w *world) {
				w.FailAfterPayment()
				w.Result.StoreError = "the bucket is down"
				w.Settle()
				w.Respond(wire.GetTask, wire.Absent)
				w.RepeatOutcomeFor(time.Minute)
			},
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonFailedAfterWork,
		},
		"after its work isn't retried if a later poll lacks the history": {
			given: func(w *world) {
				w.FailAfterPayment()
				w.Result.StoreError = "the bucket is down"
				w.Settle()
				w.PollEnd(v1alpha1.TaskStateFailed, Evidence{})
			},
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonFailedAfterWork,
		},
	})
}

func TestACanceledJobNamesItsTools(t *testing.T) {
	tests := map[string]struct {
		tools []v1alpha1.ToolStatus
		want  string
	}{
		"without doubting a call that has succeeded": {
			tools: []v1alpha1.ToolStatus{{Name: "list", Succeeded: 1}, {Name: "look", Succeeded: 1}, {Name: "pay", InDoubt: 1}},
			want:  "list, look and pay were called",
		},
		"with a doubt if none has succeeded": {
			tools: []v1alpha1.ToolStatus{{Name: "look", Failed: 1}, {Name: "pay", InDoubt: 1}},
			want:  "look or pay may have run",
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.BindTask(v1alpha1.TaskStateWorking)
			w.Delegation.Spec.Cancel = true

			w.PollEnd(v1alpha1.TaskStateCanceled, wholeHistory(tc.tools...))
			w.Settle()

			w.ExpectReason(v1alpha1.ReasonCanceled, tc.want)
		})
	}
}

func TestAJobThatHasFailedAfterItsWork(t *testing.T) {
	t.Run("is retried only by force", func(t *testing.T) {
		w := newWorld(t)
		w.FailAfterPayment()

		w.Settle()

		assert.Same(t, "NeedsForce", w.Delegation.Status.RetryNeedsForce, true)
	})

	t.Run("remembers its tools after the retry", func(t *testing.T) {
		w := newWorld(t)
		w.FailAfterPayment()
		w.Settle()

		w.ForceRetry()
		w.Settle()

		assert.Equal(t, "the earlier tools", w.Delegation.Status.RetryHistory[0].Tools, paid(1))
	})

	t.Run("is completed by Done", func(t *testing.T) {
		w := newWorld(t)
		w.FailAfterPayment()
		w.Settle()

		w.ResolveTask(v1alpha1.ResolutionDone, defaultTaskID)

		w.Expect(testCase{wantPhase: v1alpha1.PhaseCompleted, wantReason: v1alpha1.ReasonCompleted})
	})
}

func TestAFailureAfterWorkOutlastsItsJobAndItsExpectation(t *testing.T) {
	deleted := newWorld(t)
	deleted.FailAfterPayment()
	deleted.Settle()

	w := reapplyAfterDeletion(deleted)
	w.Delegation.Spec.Expect = nil
	w.AllowRetries(2)
	resumeFromReceipt(w)
	w.PollEnd(v1alpha1.TaskStateFailed, wholeHistory(paid(1)...))
	w.Settle()

	assert.Same(t, "the reason", w.Delegation.Status.Reason(), v1alpha1.ReasonFailedAfterWork)
}

func TestAnExpiredQuestionShowsNoWorkOnlyOnProof(t *testing.T) {
	tests := map[string]struct {
		expect   *v1alpha1.Expectation
		evidence Evidence
		want     bool
	}{
		"a whole history without a call is proof": {
			evidence: wholeHistory(),
			want:     true,
		},
		"so is one with only reads": {evidence: onlyReads(), want: true},
		"a missing history isn't":   {},
		"any call counts, even one that isn't listed": {
			evidence: Evidence{ShowsAllCalls: true, HasCalls: true},
		},
		"a call counts although the job expects another tool": {
			expect:   expectationOf("ship"),
			evidence: wholeHistory(paid(1)...),
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.Delegation.Spec.Expect = tc.expect
			w.Delegation.Spec.InputTimeout.Duration = time.Minute
			w.AskQuestion()
			w.SetClock(time.Hour)

			w.PollEnd(v1alpha1.TaskStateCanceled, tc.evidence)
			w.Settle()

			assert.Same(t, "the reason", w.Delegation.Status.Reason(), v1alpha1.ReasonDeadlineExceeded)
			assert.Same(t, "whether a retry needs force", w.Delegation.Status.RetryNeedsForce, !tc.want)
		})
	}
}

func TestATaskThatCompletesAfterARejection(t *testing.T) {
	runCases(t, map[string]testCase{
		"without the evidence is a decision that names the reply": {
			given: func(w *world) {
				w.RejectExpecting("pay")
				w.PollEnd(v1alpha1.TaskStateCompleted, Evidence{ShowsAllCalls: true, Unmet: "no call of the tool pay has succeeded"})
			},
			wantPhase:        v1alpha1.PhaseFailed,
			wantReason:       v1alpha1.ReasonApprovalRejected,
			wantMessage:      []string{"rejected by reply no"},
			wantNotInMessage: []string{"may have been done"},
			wantStalled:      new(true),
		},
		"doesn't meet a name alone, and names the tool that may have run": {
			given: func(w *world) {
				w.RejectExpecting("pay")
				w.PollEnd(v1alpha1.TaskStateCompleted, Evidence{Tools: paid(1)})
			},
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonExpectationNotMet,
			check:      hasSummary("a question was rejected, but pay may have run"),
		},
		"doesn't meet a name alone after a later approval either": {
			given: func(w *world) {
				w.RejectExpecting("pay")
				approved := *w.Delegation.Status.LatestQuestion().DeepCopy()
				approved.Number++
				approved.Reply.Rejection = false
				w.Delegation.Status.Questions = append(w.Delegation.Status.Questions, approved)
				w.PollEnd(v1alpha1.TaskStateCompleted, wholeHistory(paid(1)...))
			},
			wantPhase:   v1alpha1.PhaseFailed,
			wantReason:  v1alpha1.ReasonExpectationNotMet,
			wantMessage: []string{"rejected by reply no"},
		},
		"meets a text": {
			given: func(w *world) {
				w.RejectExpecting("pay")
				w.Delegation.Spec.Expect.Tools[0].Text = "Paid"
				w.PollEnd(v1alpha1.TaskStateCompleted, Evidence{Tools: paid(1)})
			},
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
		},
		"needs a user if its tools couldn't be read": {
			given: func(w *world) {
				w.RejectExpecting("pay")
				w.PollEnd(v1alpha1.TaskStateCompleted, Evidence{Unmet: "its results couldn't be read"})
			},
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonExpectationNotMet,
		},
	})
}

func TestANameAloneGoesByTheHistoryIfTheStatusLacksTheReplies(t *testing.T) {
	tests := map[string]struct {
		evidence Evidence
		want     v1alpha1.Reason
	}{
		"it holds without a rejection": {
			evidence: Evidence{Tools: paid(1), Replies: wire.Proceeds},
			want:     v1alpha1.ReasonCompleted,
		},
		"it doesn't hold after a rejection": {
			evidence: Evidence{Tools: paid(1), Replies: wire.Rejects},
			want:     v1alpha1.ReasonExpectationNotMet,
		},
		"it doesn't hold if the history doesn't tell": {
			evidence: Evidence{Tools: paid(1)},
			want:     v1alpha1.ReasonExpectationNotMet,
		},
		"a rejection without work is a decision": {
			evidence: Evidence{ShowsAllCalls: true, Replies: wire.Rejects, Unmet: "no call of the tool pay has succeeded"},
			want:     v1alpha1.ReasonApprovalRejected,
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			deleted := newWorld(t)
			deleted.BindTask(v1alpha1.TaskStateWorking)
			w := resumeAfterDeletion(deleted)
			w.Delegation.Spec.Expect = expectationOf("pay")

			w.PollEnd(v1alpha1.TaskStateCompleted, tc.evidence)
			w.Settle()

			assert.Same(t, "the reason", w.Delegation.Status.Reason(), tc.want)
		})
	}
}

func TestAReceiptVouchesOnlyForTheExpectationThatWasChecked(t *testing.T) {
	complete := func(w *world) {
		w.RunExpecting("pay")
		w.PollEnd(v1alpha1.TaskStateCompleted, Evidence{Tools: paid(1)})
	}
	markAsDone := func(w *world) {
		w.FailAfterPayment()
		w.Settle()
		w.ResolveTask(v1alpha1.ResolutionDone, defaultTaskID)
	}
	loseTask := func(w *world) { w.Respond(wire.GetTask, wire.Absent) }

	tests := map[string]struct {
		earlier func(*world)
		expect  *v1alpha1.Expectation
		later   func(*world)
		want    v1alpha1.Reason
	}{
		"the same expectation inherits the completion": {
			earlier: complete,
			expect:  expectationOf("pay"),
			later:   loseTask,
			want:    v1alpha1.ReasonCompleted,
		},
		"the same expectation holds although the task's history doesn't show its replies": {
			earlier: complete,
			expect:  expectationOf("pay"),
			later:   func(w *world) { w.PollEnd(v1alpha1.TaskStateCompleted, Evidence{Tools: paid(1)}) },
			want:    v1alpha1.ReasonCompleted,
		},
		"a job without an expectation inherits it": {
			earlier: complete,
			later:   loseTask,
			want:    v1alpha1.ReasonCompleted,
		},
		"another expectation isn't met if the task is gone": {
			earlier: complete,
			expect:  expectationOf("ship"),
			later:   loseTask,
			want:    v1alpha1.ReasonExpectationNotMet,
		},
		"another expectation isn't met by a direct message that is gone": {
			earlier: respondWithoutTask,
			expect:  expectationOf("ship"),
			later: func(w *world) {
				w.SetClock(48 * time.Hour)
				w.Respond(wire.ListTasks, wire.Absent)
			},
			want: v1alpha1.ReasonExpectationNotMet,
		},
		"a user's Done holds for any expectation if the task is gone": {
			earlier: markAsDone,
			expect:  expectationOf("ship"),
			later:   loseTask,
			want:    v1alpha1.ReasonCompleted,
		},
		"a user's Done holds for the failed task, even without an expectation": {
			earlier: markAsDone,
			later:   func(w *world) { w.PollEnd(v1alpha1.TaskStateFailed, Evidence{Tools: paid(1)}) },
			want:    v1alpha1.ReasonCompleted,
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			deleted := newWorld(t)
			tc.earlier(deleted)
			deleted.Settle()

			w := reapplyAfterDeletion(deleted)
			w.Delegation.Spec.Expect = tc.expect
			resumeFromReceipt(w)
			tc.later(w)
			w.Settle()

			assert.Same(t, "the reason", w.Delegation.Status.Reason(), tc.want)
		})
	}
}

// RunExpecting starts the task of a job that expects tools by their names, and that allows retries.
func (w *world) RunExpecting(tools ...string) {
	w.t.Helper()

	w.AllowRetries(2)
	w.Delegation.Spec.Expect = expectationOf(tools...)
	w.BindTask(v1alpha1.TaskStateWorking)
}

// RejectExpecting is like RunExpecting, for a task whose question the reply named "no" has rejected.
func (w *world) RejectExpecting(tools ...string) {
	w.t.Helper()

	w.Delegation.Spec.Expect = expectationOf(tools...)
	w.AskQuestion()
	w.ReceiveReply(taskIn(v1alpha1.TaskStateWorking))

	reply := w.Delegation.Status.LatestQuestion().Reply
	reply.Name = "no"
	reply.Rejection = true
}

// FailWith polls a failed task of a job that allows retries, and expects nothing.
func (w *world) FailWith(evidence Evidence) {
	w.t.Helper()

	w.AllowRetries(2)
	w.BindTask(v1alpha1.TaskStateWorking)
	w.PollEnd(v1alpha1.TaskStateFailed, evidence)
}

// FailAfterPayment polls a task that has failed after the tool that its job expects.
func (w *world) FailAfterPayment() {
	w.t.Helper()

	w.RunExpecting("pay")

	evidence := wholeHistory(paid(1)...)
	evidence.Succeeded = &w.Delegation.Spec.Expect.Tools[0]
	w.PollEnd(v1alpha1.TaskStateFailed, evidence)
}

// PollEnd makes a poll that returns an ended task with a result, and attaches its evidence.
func (w *world) PollEnd(state v1alpha1.TaskState, evidence Evidence) {
	task := taskIn(state, withDraft("report"))
	task.History = []string{"m-71"}
	w.Poll(task)

	evidence.Generation = w.Delegation.Generation
	w.Result.Evidence = &evidence
}

func expectationOf(tools ...string) *v1alpha1.Expectation {
	expected := &v1alpha1.Expectation{}
	for _, name := range tools {
		expected.Tools = append(expected.Tools, v1alpha1.ExpectedTool{Name: name})
	}
	return expected
}

func wholeHistory(tools ...v1alpha1.ToolStatus) Evidence {
	return Evidence{Tools: tools, HasCalls: len(tools) > 0, ShowsAllCalls: true}
}

func hasVerdict(want v1alpha1.VerdictOutcome) func(*testing.T, observed) {
	return func(t *testing.T, got observed) {
		t.Helper()
		assert.Same(t, "the verdict", got.Status.Verdict.Outcome, want)
	}
}

func paid(times int32) []v1alpha1.ToolStatus {
	return []v1alpha1.ToolStatus{{Name: "pay", Succeeded: times}}
}

func hasSummary(want string) func(*testing.T, observed) {
	return func(t *testing.T, got observed) {
		t.Helper()
		assert.Same(t, "the summary", got.Status.Summary, want)
	}
}
