// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"fmt"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestNextStepWithAnUnreadableJournal(t *testing.T) {
	runCases(t, map[string]testCase{
		"doesn't send the message": {
			given:       func(w *world) { w.CorruptJournal() },
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseSending,
			wantReason:  v1alpha1.ReasonJournalInvalid,
			wantMessage: []string{"Restore it"},
		},
		"looks the message up after the user has removed the journal": {
			given: func(w *world) {
				w.JournalAttempt(1)
				w.CorruptJournal()
				w.WriteOnce()
				w.RemoveJournal()
			},
			wantWrites: new(1),
			wantCall:   wire.ListTasks,
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonRecovering,
		},
		"ignores the journal once there is a task": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateWorking)
				w.CorruptJournal()
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseWorking,
			wantReason: v1alpha1.ReasonWorking,
		},
		"ignores the journal of a finished Delegation": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateCompleted)
				w.CorruptJournal()
			},
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
		},
	})
}

// Otherwise a replaced journal would block the deletion of the namespace too.
func TestUnreadableJournalDoesNotBlockDeletion(t *testing.T) {
	w := newWorld(t)
	w.JournalAttempt(1)
	w.Delegation.Annotations[v1alpha1.JournalAnnotation] = "attempt 2"
	w.WriteOnce()

	w.DeleteAt(0)
	w.SetClock(deletionTimeout)

	w.Expect(testCase{wantStep: RemoveFinalizer{}, wantFinalEvent: true, anyStatus: true})
}

func TestNextStepWithoutAJournal(t *testing.T) {
	runCases(t, map[string]testCase{
		"looks the message up if spec.attempted is set": {
			given: func(w *world) {
				w.Delegation.Spec.Attempted = true
				w.SetClock(time.Hour)
			},
			wantWrites: new(1),
			wantCall:   wire.ListTasks,
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonRecovering,
		},
		"looks the message up if the Delegation has the finalizer": {
			given: func(w *world) {
				w.UseGeneratedMessageID()
				w.Delegation.Finalizers = []string{v1alpha1.DeliveryFinalizer}
			},
			wantCall: wire.ListTasks,
		},
		"looks the message up after NotSent, since there may have been another attempt": {
			given: func(w *world) {
				w.RecordAttempt(1, wire.NotSent)
				w.RemoveJournal()
				w.SetClock(time.Hour)
				w.Restart()
			},
			wantWrites:    new(1),
			wantCall:      wire.ListTasks,
			wantPhase:     v1alpha1.PhaseSending,
			wantReason:    v1alpha1.ReasonRecovering,
			wantDelivered: metav1.ConditionUnknown,
		},
		"doesn't send a message in doubt as if it were new": {
			given: func(w *world) {
				stayInDoubtUntil(w, 2*time.Minute)
				w.RemoveJournal()
				w.Respond(wire.ListTasks, wire.Absent)
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
		"counts the agent's retention from the first attempt": {
			given: func(w *world) {
				w.EnableDeduplication()
				stayInDoubtUntil(w, time.Minute)
				w.Delegation.Status.Delivery.FirstAttemptTime = &metav1.Time{Time: start.Add(-time.Hour)}
				w.Agent.Retention = 30 * time.Minute
				w.RemoveJournal()
			},
			wantWrites: new(1),
			wantCall:   wire.ListTasks,
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonRecovering,
		},
	})
}

func TestUnknownEncodingIsNeverSent(t *testing.T) {
	runCases(t, map[string]testCase{
		"an attempt in doubt is looked up although the agent deduplicates": {
			given: func(w *world) {
				w.EnableDeduplication()
				downgradeAfterAttempt(w, wire.Ambiguous)
			},
			wantWrites: new(1),
			wantCall:   wire.ListTasks,
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonRecovering,
		},
		"an attempt in progress is looked up": {
			given:      func(w *world) { downgradeAfterAttempt(w, wire.InProgress) },
			wantWrites: new(1),
			wantCall:   wire.ListTasks,
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonRecovering,
		},
		"a message that isn't found waits for the newer manager": {
			given: func(w *world) {
				w.EnableDeduplication()
				downgradeAfterAttempt(w, wire.Ambiguous)
				w.Respond(wire.ListTasks, wire.Absent)
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonJournalInvalid,
		},
		"a message that never arrived waits": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupAuthoritative)
				downgradeAfterAttempt(w, wire.Ambiguous)
				w.Respond(wire.ListTasks, wire.Absent)
			},
			wantWrites: new(2),
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonJournalInvalid,
		},
		"a message that wasn't sent waits": {
			given:      func(w *world) { downgradeAfterAttempt(w, wire.NotSent) },
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonJournalInvalid,
		},
		"safeToRepeat waits": {
			given: func(w *world) {
				downgradeAfterAttempt(w, wire.Ambiguous)
				w.Respond(wire.ListTasks, wire.Absent)
				w.Delegation.Spec.SafeToRepeat = true
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonJournalInvalid,
		},
		"a user's Resend waits": {
			given: func(w *world) {
				downgradeAfterAttempt(w, wire.Ambiguous)
				w.Respond(wire.ListTasks, wire.Absent)
				w.WriteOnce()
				w.Resolve(v1alpha1.ResolutionResend)
			},
			wantWrites: new(2),
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonJournalInvalid,
		},
		"a message that no manager could send again is Unknown": {
			given: func(w *world) {
				downgradeAfterAttempt(w, wire.Ambiguous)
				w.Respond(wire.ListTasks, wire.Absent)
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
	})
}

// A journal reaches a task only if spec.continues leads to it. Otherwise a user who may create Delegations, but no
// replies, could reply with a forged journal.
func TestJournalAloneSendsNoReply(t *testing.T) {
	tests := map[string]struct {
		continues *v1alpha1.QuestionReference
		job       *v1alpha1.Delegation
		wantCall  bool
	}{
		"a journal alone doesn't reach the task": {},
		"a journal doesn't reach the task if spec.continues leads to another one": {
			continues: &v1alpha1.QuestionReference{Name: "other"},
			job:       otherJobAskingIn("t-other"),
		},
		"a journal doesn't reach the task if the continued Delegation was restored without it": {
			continues: &v1alpha1.QuestionReference{Name: "other"},
			job:       otherJobAskingIn(""),
		},
		"a journal reaches the task if spec.continues leads to it": {
			continues: &v1alpha1.QuestionReference{Name: "other"},
			job:       otherJobAskingIn("t-question"),
			wantCall:  true,
		},
		"a journal reaches the task if the continued Delegation was deleted": {
			continues: &v1alpha1.QuestionReference{Name: "other"},
			wantCall:  true,
		},
	}

	for name, test := range tests {
		for _, deduplicates := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/deduplicates=%t", name, deduplicates), func(t *testing.T) {
				w := newWorld(t)
				if deduplicates {
					w.EnableDeduplication()
				}
				w.Delegation.Spec.Continues = test.continues
				w.Related.Job = test.job

				forgeReplyJournal(w, "t-question")
				w.SetClock(2*timeout + consistencyDelay)

				if got := eventuallyCallsAgent(w); got != test.wantCall {
					t.Errorf("the operator calls the agent: %t, want %t; the status is %+v", got, test.wantCall, w.Delegation.Status)
				}
			})
		}
	}
}

func TestRecoveryFollowsTheJournal(t *testing.T) {
	searchesAllContexts := func(t *testing.T, got observed) {
		assert.Equal(t, "the lookup's contextId", got.Call.Query.ContextID, "")
	}
	marksAttemptElsewhere := func(t *testing.T, got observed) {
		assert.Equal(t, "the attempt's Elsewhere", got.Call.Attempt.Elsewhere, true)
	}

	runCases(t, map[string]testCase{
		"a lookup searches all contexts if the agent names them": {
			given: func(w *world) {
				w.JournalAttemptBy("other", 1)
				w.Agent.ChoosesContextIDs = true
			},
			wantWrites: new(1),
			wantCall:   wire.ListTasks,
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonRecovering,
			check:      searchesAllContexts,
		},
		"a lookup searches all contexts if the contextId was set after the attempt": {
			given: func(w *world) {
				w.JournalAttemptBy("other", 1)
				w.EditAttempt(func(a *record.Attempt) { a.Context = new("") })
			},
			wantWrites: new(1),
			wantCall:   wire.ListTasks,
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonRecovering,
			check:      searchesAllContexts,
		},
		"a replay to another endpoint than the attempt in doubt is marked in the journal": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupNone)
				stayInDoubtUntil(w, timeout)
				w.Delegation.Spec.SafeToRepeat = true
				w.MoveAgent("endpoint-2")
				w.Ping()
			},
			wantWrites: new(0),
			wantCall:   wire.SendMessage,
			wantPhase:  v1alpha1.PhaseSending,
			wantReason: v1alpha1.ReasonRecovering,
			check:      marksAttemptElsewhere,
		},
		"an Authoritative lookup proves nothing if an earlier attempt went to another endpoint": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupAuthoritative)
				w.RecordAttempt(1, wire.Ambiguous)
				w.EditAttempt(func(a *record.Attempt) {
					a.Number = 2
					a.Elsewhere = true
				})
				missAfterConsistencyDelay(w)
			},
			wantWrites: new(1),
			wantPhase:  v1alpha1.PhaseUnknown,
			wantReason: v1alpha1.ReasonOutcomeUnknown,
		},
		"a replay of a reply is marked in the journal if the attempt in doubt may have reached another task": {
			given: func(w *world) {
				w.ReplyToQuestion()
				w.EnableDeduplication()
				w.Send(wire.Ambiguous)

				// Another replica writes that the attempt is in doubt before the response arrives.
				w.Settle()
				w.Result.Code = wire.CodeTaskMismatch
				w.Calls[CallKey{Operation: wire.SendMessage}] = w.Result
				w.Settle()

				w.SetClock(time.Minute)
				w.VerifyQuestion()
			},
			wantCall: wire.SendMessage,
			check:    marksAttemptElsewhere,
		},
		"a reply doesn't show a task that only its journal names": {
			given: func(w *world) {
				w.ReplyToQuestion()
				end := record.End{Phase: v1alpha1.PhaseCompleted, Reason: v1alpha1.ReasonCompleted, Time: start, Task: "t-foreign"}
				w.SetJournal(record.Journal{End: &end})
			},
			wantPhase:  v1alpha1.PhaseCompleted,
			wantReason: v1alpha1.ReasonCompleted,
			wantTaskID: new(""),
		},
	})
}

func TestARestoredJobSaysThatItsDirectResponseIsLost(t *testing.T) {
	w := newWorld(t)
	w.JournalAttempt(1)
	w.Respond(wire.SendMessage, wire.Accepted)
	w.Result.DirectMessage = new("paid")
	w.Settle()

	w.SetClock(time.Hour)
	w.RestoreWithoutStatus()
	w.FindNothing()
	w.Settle()

	omitted := w.Delegation.Status.OmittedArtifacts
	if omitted == nil {
		t.Fatal("status.omittedArtifacts is empty, want it to explain the missing results")
	}
	assert.Contains(t, "the explanation", omitted.Message, "can't return them again")
}

func TestARestoredJobKeepsTheContextOfItsDirectResponse(t *testing.T) {
	w := newWorld(t)
	w.JournalAttempt(1)
	w.Respond(wire.SendMessage, wire.Accepted)
	w.Result.DirectMessage = new("paid")
	w.Result.DirectMessageContextID = "c-chosen"
	w.Settle()

	w.SetClock(time.Hour)
	w.RestoreWithoutStatus()
	w.FindNothing()
	w.Settle()

	assert.Equal(t, "status.contextId", w.Delegation.Status.ContextID, "c-chosen")
}

// downgradeAfterAttempt records an attempt of a newer manager, whose encoding this one doesn't know, and lets an hour pass.
func downgradeAfterAttempt(w *world, outcome wire.Outcome) {
	w.t.Helper()

	w.RecordAttempt(1, outcome)
	w.EditAttempt(func(a *record.Attempt) { a.Encoding = record.LatestEncoding + 1 })
	w.SetClock(time.Hour)
}

// otherJobAskingIn returns a job named "other" whose task has a question.
func otherJobAskingIn(taskID string) *v1alpha1.Delegation {
	return &v1alpha1.Delegation{
		ObjectMeta: metav1.ObjectMeta{Namespace: "books", Name: "other", UID: "uid-other"},
		Status: v1alpha1.DelegationStatus{
			TaskID:    taskID,
			State:     v1alpha1.TaskStateInputRequired,
			Phase:     v1alpha1.PhaseInputRequired,
			Questions: []v1alpha1.Question{{Number: 1}},
		},
	}
}

// forgeReplyJournal writes a journal which claims that a reply to the task is in doubt.
func forgeReplyJournal(w *world, taskID string) {
	w.t.Helper()

	w.SetJournal(record.Journal{Attempt: &record.Attempt{
		Number:       1,
		Holder:       "x",
		First:        start,
		Started:      start,
		Deadline:     start.Add(timeout),
		Endpoint:     w.Agent.Endpoint,
		Body:         digest,
		Task:         taskID,
		QuestionTime: new(start.Truncate(time.Microsecond)),
	}})
}

// eventuallyCallsAgent reports whether one of the next 8 steps calls the agent. A minute passes at each Wait.
func eventuallyCallsAgent(w *world) bool {
	for range 8 {
		switch step := Next(w.state()).(type) {
		case Call:
			return true
		case Update:
			w.Delegation.Status = step.Status
		case Wait:
			w.Now = w.Now.Add(time.Minute)
		}
	}

	return false
}
