// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"fmt"
	"os"
	"regexp"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestTheAdoptResolution(t *testing.T) {
	runCases(t, map[string]testCase{
		"polls the task first": {
			given: func(w *world) {
				w.StayUnknownFor(time.Second)
				w.ResolveTask(v1alpha1.ResolutionAdopt, defaultTaskID)
			},
			wantWrites: new(0),
			wantCall:   wire.GetTask,
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
		"binds a task whose history has the message": {
			given: func(w *world) {
				pollTaskToAdopt(w)
				w.Result.Task.History = []string{"m-71"}
			},
			wantWrites:      new(1),
			wantPhase:       v1alpha1.PhaseWorking,
			wantReason:      v1alpha1.ReasonWorking,
			wantRecoveredBy: new(v1alpha1.RecoveredByResolution),
		},
		"binds a task that shows no history": {
			given:      pollTaskToAdopt,
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
		"is refused if the task's history has only other messages": {
			given: func(w *world) {
				pollTaskToAdopt(w)
				w.Result.Task.History = []string{"m-1"}
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseUnknown,
			wantReason:  v1alpha1.ReasonOutcomeUnknown,
			wantMessage: []string{"Decide again"},
		},
		"is refused if the task cites the message from another task": {
			given: func(w *world) {
				pollTaskToAdopt(w)
				w.Result.Task.OtherTasksHistory = []string{"m-71"}
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseUnknown,
			wantReason:  v1alpha1.ReasonOutcomeUnknown,
			wantMessage: []string{"Decide again"},
		},
		"is refused if the task is in another context": {
			given: func(w *world) {
				pollTaskToAdopt(w)
				w.Result.Task.ContextID = "another-context"
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseUnknown,
			wantReason:  v1alpha1.ReasonOutcomeUnknown,
			wantMessage: []string{"isn't in this job's context"},
		},
	})
}

func TestTheResendResolution(t *testing.T) {
	runCases(t, map[string]testCase{
		"sends the message once more": {
			given: func(w *world) {
				w.StayUnknownFor(time.Second)
				w.Resolve(v1alpha1.ResolutionResend)
				w.FindNothing()
			},
			wantWrites:  new(1),
			wantCall:    wire.SendMessage,
			wantPhase:   v1alpha1.PhaseSending,
			wantReason:  v1alpha1.ReasonRecovering,
			wantAttempt: 2,
			wantMessage: []string{"resending the message"},
		},
		"is carried out only once, for the attempt that it names": {
			given:       becomeUnknownAgainAfterResend,
			wantWrites:  new(0),
			wantCall:    wire.ListTasks,
			wantPhase:   v1alpha1.PhaseUnknown,
			wantReason:  v1alpha1.ReasonRecovering,
			wantMessage: []string{"resending the message"},
		},
		"outlives an attempt that didn't reach the agent": {
			given: func(w *world) {
				failResend(w, wire.NotSent)
				w.SetClock(time.Hour)
				w.FindNothing()
			},
			wantCall:    wire.SendMessage,
			wantPhase:   v1alpha1.PhaseSending,
			wantReason:  v1alpha1.ReasonAgentUnreachable,
			wantAttempt: 3,
		},
		"outlives an attempt whose credentials were refused": {
			given: func(w *world) {
				failResend(w, wire.Unauthorized)
				w.SetClock(time.Hour)
				w.FindNothing()
			},
			wantCall:    wire.SendMessage,
			wantPhase:   v1alpha1.PhaseSending,
			wantReason:  v1alpha1.ReasonAuthenticationFailed,
			wantAttempt: 3,
		},
		"sends attempt 3 if it names attempt 2": {
			given: func(w *world) {
				becomeUnknownAgainAfterResend(w)
				w.Delegation.Spec.Resolution.Attempt = 2
				w.FindNothing()
			},
			wantWrites:  new(1),
			wantCall:    wire.SendMessage,
			wantPhase:   v1alpha1.PhaseSending,
			wantReason:  v1alpha1.ReasonRecovering,
			wantAttempt: 3,
			wantMessage: []string{"resending the message"},
		},
		"is refused if it names an attempt that was never made": {
			given: func(w *world) {
				becomeUnknownAgainAfterResend(w)
				w.Delegation.Spec.Resolution.Attempt = 3
			},
			wantWrites:  new(1),
			wantCall:    wire.ListTasks,
			wantPhase:   v1alpha1.PhaseUnknown,
			wantReason:  v1alpha1.ReasonOutcomeUnknown,
			wantMessage: []string{"Decide again"},
		},
	})
}

func TestAJobThatIsSafeToRepeat(t *testing.T) {
	runCases(t, map[string]testCase{
		"is announced while the attempt is in doubt": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupNone)
				w.Delegation.Spec.SafeToRepeat = true
				w.RecordAttempt(1, wire.Ambiguous)
			},
			wantPhase:   v1alpha1.PhaseSending,
			wantReason:  v1alpha1.ReasonRecovering,
			wantMessage: []string{"the message will be sent again", "spec.safeToRepeat"},
		},
		"doesn't call its resend a replay": {
			given: func(w *world) {
				w.Delegation.Spec.SafeToRepeat = true
				w.RecordAttempt(1, wire.Ambiguous)
				w.JournalAttempt(2)
				w.RespondWithTask(wire.SendMessage, defaultTaskID, v1alpha1.TaskStateWorking)
				w.Result.Attempt.Number = 2
			},
			wantPhase:       v1alpha1.PhaseWorking,
			wantReason:      v1alpha1.ReasonWorking,
			wantRecoveredBy: new(v1alpha1.RecoveredByResend),
		},
		"waits for a backoff": {
			given: func(w *world) {
				w.RecordAttempt(1, wire.Ambiguous)
				w.Delegation.Spec.SafeToRepeat = true
				w.SetClock(3 * time.Second)
				w.Respond(wire.ListTasks, wire.Absent)
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonRecovering,
		},
		"sends the message again without a resolution": {
			given: func(w *world) {
				w.RecordAttempt(1, wire.Ambiguous)
				w.Delegation.Spec.SafeToRepeat = true
				w.SetClock(time.Hour)
				w.Respond(wire.ListTasks, wire.Absent)
			},
			wantWrites:  new(0),
			wantCall:    wire.SendMessage,
			wantPhase:   v1alpha1.PhaseSending,
			wantReason:  v1alpha1.ReasonRecovering,
			wantAttempt: 2,
		},
		"gives up after 6 attempts": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupNone)
				w.RecordAttempt(6, wire.Ambiguous)
				w.Delegation.Spec.SafeToRepeat = true
				w.SetClock(time.Hour)
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
	})
}

func TestUserCanEndEveryDelegationThatTheAgentMayHave(t *testing.T) {
	situations := map[string]func(w *world){
		"an Unknown message": func(w *world) { w.StayUnknownFor(0) },
		"an attempt in doubt": func(w *world) {
			w.EnableDeduplication()
			w.RecordAttempt(1, wire.Ambiguous)
		},
		"an unreadable journal": func(w *world) {
			w.JournalAttempt(1)
			w.CorruptJournal()
		},
		"a running task": func(w *world) { w.BindTask(v1alpha1.TaskStateWorking) },
		"a task without a usable agent": func(w *world) {
			w.BindTask(v1alpha1.TaskStateWorking)
			w.BreakAgent()
		},
		"a task that asks": func(w *world) { w.AskQuestion() },
		"a task whose results can't be stored": func(w *world) {
			w.BindTask(v1alpha1.TaskStateWorking)
			w.RespondWithTask(wire.GetTask, defaultTaskID, v1alpha1.TaskStateCompleted)
			w.Result.StoreError = "the bucket is down"
			w.Settle()
		},
	}

	for name, situation := range situations {
		t.Run(name, func(t *testing.T) {
			runCases(t, map[string]testCase{
				"Done completes the job": {
					given: func(w *world) {
						situation(w)
						resolveWithNote(w, v1alpha1.ResolutionDone, "asked the bank")
					},
					wantPhase:   v1alpha1.PhaseCompleted,
					wantReason:  v1alpha1.ReasonCompleted,
					wantMessage: []string{"asked the bank"},
				},
				"Abandon fails the job": {
					given: func(w *world) {
						situation(w)
						resolveWithNote(w, v1alpha1.ResolutionAbandon, "asked the bank")
					},
					wantPhase:   v1alpha1.PhaseFailed,
					wantReason:  v1alpha1.ReasonAbandoned,
					wantMessage: []string{"asked the bank"},
					wantCommand: "retry reconcile --force",
				},
			})
		})
	}
}

func TestAResolutionIsIgnored(t *testing.T) {
	runCases(t, map[string]testCase{
		"if it is from before the task was found": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateWorking)
				w.Resolve(v1alpha1.ResolutionAbandon)
			},
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
		"if it names an earlier attempt": {
			given: func(w *world) {
				w.EnableDeduplication()
				w.RecordAttempt(1, wire.Ambiguous)
				w.Resolve(v1alpha1.ResolutionDone)
				w.RecordAttempt(2, wire.Ambiguous)
			},
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonRecovering,
		},
		"if the agent doesn't have the message": {
			given: func(w *world) {
				w.RecordAttempt(1, wire.NotSent)
				w.Resolve(v1alpha1.ResolutionDone)
			},
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonAgentUnreachable,
		},
	})
}

func TestAnAbandonedJob(t *testing.T) {
	runCases(t, map[string]testCase{
		"isn't retried without force": {
			given: func(w *world) {
				w.StayUnknownFor(0)
				w.Resolve(v1alpha1.ResolutionAbandon)
				w.Settle()
				w.RequestRetry()
			},
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonAbandoned,
		},
		"is looked up before a forced retry": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.RecordAttempt(1, wire.Ambiguous)
				w.Resolve(v1alpha1.ResolutionAbandon)
				w.Settle()
				w.ForceRetry()
			},
			wantCall: wire.ListTasks,
		},
	})
}

func TestDoneMarksTheQuestionOfAReplyAsReplied(t *testing.T) {
	tests := map[string]struct {
		action      v1alpha1.ResolutionAction
		wantReplied bool
	}{
		"Done marks the question":          {action: v1alpha1.ResolutionDone, wantReplied: true},
		"Abandon leaves the question open": {action: v1alpha1.ResolutionAbandon, wantReplied: false},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.ReplyToQuestion()
			w.ClaimQuestion()
			w.RecordAttempt(1, wire.Ambiguous)
			w.SetClock(time.Second)

			w.Resolve(test.action)
			w.Settle()

			assert.Equal(t, "whether the question is replied", w.Related.Job.Status.LatestQuestion().IsReplied(), test.wantReplied)
			if phase := w.Delegation.Status.Phase; !phase.Finished() {
				t.Errorf("the reply is %s, want it finished", phase)
			}
			if w.Delegation.Status.Delivery.Resolution == nil {
				t.Errorf("the status has no resolution, want %s", test.action)
			}
		})
	}
}

func TestUserCanEndAJobWithAnyReasonThatNeedsAttention(t *testing.T) {
	situations := map[string]func(w *world){
		"without an attempt":       func(*world) {},
		"after a failed attempt":   func(w *world) { w.RecordAttempt(1, wire.NotSent) },
		"with an attempt in doubt": func(w *world) { w.RecordAttempt(1, wire.Ambiguous) },
		"with a task":              func(w *world) { w.BindTask(v1alpha1.TaskStateWorking) },
	}

	for _, reason := range reasonsThatNeedAttention(t) {
		for name, situation := range situations {
			t.Run(fmt.Sprintf("%s %s", reason, name), func(t *testing.T) {
				w := newWorld(t)
				situation(w)
				w.Agent.Problem = &record.Report{Reason: reason, Message: "correct it"}
				w.Settle()

				if state.MayBeAtAgent(w.Delegation) {
					w.ResolveTask(v1alpha1.ResolutionAbandon, w.Delegation.Status.TaskID)
				} else {
					w.Cancel()
				}
				w.Settle()

				if phase := w.Delegation.Status.Phase; !phase.Finished() {
					t.Errorf("the job is %s, want it finished", phase)
				}
			})
		}
	}
}

func TestCanceledMessageIsNotAdvisedToBeSentAgain(t *testing.T) {
	w := newWorld(t)
	w.StayUnknownFor(0)
	w.Cancel()
	w.Resolve(v1alpha1.ResolutionResend)
	w.Settle()

	command := nextCommand(w.Delegation)

	assert.Contains(t, "the suggested command", command, "--abandon")
	assert.Omits(t, "the suggested command", command, "--resend")
}

func TestAnUnresolvedMessageIDIsLookedUpBeforeItIsReplaced(t *testing.T) {
	tests := map[string]struct {
		lookup        func(*world)
		wantMessageID string
	}{
		"a forced retry gets the next id if no task has the old one": {
			lookup:        func(w *world) { w.FindNothing() },
			wantMessageID: "m-71-retry-1",
		},
		"a forced retry keeps the id of a task that has turned up": {
			lookup:        func(w *world) { w.FindTask(defaultTaskID, v1alpha1.TaskStateWorking) },
			wantMessageID: "m-71",
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.EnableDeduplication()
			w.RecordAttempt(1, wire.Unresolved)
			w.Resolve(v1alpha1.ResolutionAbandon)
			w.Settle()

			w.Delegation.Spec.RetryRequest = &v1alpha1.RetryRequest{Number: 1, MessageID: "m-71", Force: true}
			assert.Equal(t, "the first call", nextStep[Call](w).Operation, wire.ListTasks)

			test.lookup(w)
			w.Settle()

			assert.Equal(t, "the retry's messageId", w.Delegation.Status.Delivery.MessageID, test.wantMessageID)
		})
	}
}

// pollTaskToAdopt has a user adopt a task for an Unknown job. The poll shows that task working, without a history.
func pollTaskToAdopt(w *world) {
	w.t.Helper()

	w.StayUnknownFor(time.Second)
	w.ResolveTask(v1alpha1.ResolutionAdopt, defaultTaskID)

	w.RespondWithTask(wire.GetTask, defaultTaskID, v1alpha1.TaskStateWorking)
	w.SetCallTask(defaultTaskID)
}

// becomeUnknownAgainAfterResend carries out a Resend of attempt 1, and leaves attempt 2 Unknown too.
func becomeUnknownAgainAfterResend(w *world) {
	w.t.Helper()

	w.StayUnknownFor(time.Second)
	w.Resolve(v1alpha1.ResolutionResend)
	w.WriteOnce()

	w.JournalAttempt(2)
	w.SetClock(time.Hour)
	w.Delegation.Status.Phase = v1alpha1.PhaseUnknown
	w.Delegation.Status.Attempts = 2
}

// resolveWithNote resolves the latest attempt, and names the job's task if it has one.
func resolveWithNote(w *world, action v1alpha1.ResolutionAction, note string) {
	w.ResolveTask(action, w.Delegation.Status.TaskID)
	w.Delegation.Spec.Resolution.Note = note
}

// reasonsThatNeedAttention reads the reasons from the API's source, so that a new one is tested too.
func reasonsThatNeedAttention(t *testing.T) []v1alpha1.Reason {
	t.Helper()

	source, err := os.ReadFile("../../api/v1alpha1/reasons.go")
	if err != nil {
		t.Fatalf("reading the reasons: %v", err)
	}

	var reasons []v1alpha1.Reason
	for _, match := range regexp.MustCompile(`Reason(\w+): +ClassNeedsAttention`).FindAllSubmatch(source, -1) {
		reasons = append(reasons, v1alpha1.Reason(match[1]))
	}
	if len(reasons) == 0 {
		t.Fatal("reasons.go lists no reason with ClassNeedsAttention")
	}

	return reasons
}

// failResend resolves an Unknown message with Resend, and records the outcome of the resulting attempt.
func failResend(w *world, outcome wire.Outcome) {
	w.StayUnknownFor(time.Second)
	w.Resolve(v1alpha1.ResolutionResend)
	w.Settle()
	w.RecordAttempt(2, outcome)
}
