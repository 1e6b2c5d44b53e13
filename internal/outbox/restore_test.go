// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

func TestEndThatTheAgentCannotShowOutlivesTheStatus(t *testing.T) {
	direct := oldWorld().lookup(v1alpha1.LookupNone).sendNext(wire.Accepted)
	direct.Result.DirectMessage = new("paid")
	for name, w := range map[string]*world{
		"a canceled message":               withGeneratedID().withCancel(),
		"an undelivered message":           expiring(oldWorld(), time.Second).at(time.Second).notFound(),
		"a message that the agent refused": oldWorld().lookup(v1alpha1.LookupNone).sendNext(wire.Refused),
		"a message whose id is in use":     rival(-time.Hour, nil),
		"an abandoned message":             unknownFor(0).resolved(v1alpha1.ResolutionAbandon, ""),
		"a message that is marked as done": unknownFor(0).resolved(v1alpha1.ResolutionDone, ""),
		"an abandoned task": oldWorld().bound(v1alpha1.TaskStateWorking).
			resolved(v1alpha1.ResolutionAbandon, "t-5a"),
		"a task that is marked as done": oldWorld().bound(v1alpha1.TaskStateWorking).
			resolved(v1alpha1.ResolutionDone, "t-5a"),
		"a lost task":       jobWithLostTask(),
		"a direct response": direct,
		"a rejected reply":  replyTo(v1alpha1.TaskStateCompleted),
		"a completed reply": replyToJob(askingJob()).respondedWith(taskIn(v1alpha1.TaskStateWorking)),
	} {
		t.Run(name+" ends as before, without a call", func(t *testing.T) {
			before := w.advance().Delegation.Status
			w.Related = relatedObjects{Job: w.Related.Job}
			step, after, _ := takeSteps(t, w.at(time.Hour).restored().state())
			if step != (Wait{}) || !after.Phase.Finished() || after.Phase != before.Phase ||
				after.Reason() != before.Reason() ||
				after.Delivery.State != before.Delivery.State || !after.CompletionTime.Equal(before.CompletionTime) {
				t.Errorf("the next step is %+v, and the status is\n%+v\nwant\n%+v", step, after, before)
			}
		})
	}
}

func TestRestoredReplyNamesTheTaskThatHasIt(t *testing.T) {
	w := replyToJob(askingJob()).respondedWith(taskIn(v1alpha1.TaskStateWorking)).advance()
	journal, _ := readJournal(w.Delegation)
	journal.Attempt = nil // a lookup has found the reply
	mustWriteJournal(w.Delegation, journal)
	w.Delegation.Spec.Attempted, w.Delegation.Finalizers = false, nil
	job, earlier := &w.Related.Job.Status, w.Delegation.Status.TaskID
	job.RetryHistory, job.TaskID = []v1alpha1.RetryRecord{{TaskID: earlier}}, "t-retry"
	if _, after, _ := takeSteps(t, w.restored().state()); after.TaskID != earlier {
		t.Errorf("the reply names task %q, want %s", after.TaskID, earlier)
	}
}

func TestEndWithoutATaskHoldsNoMessageID(t *testing.T) {
	other := expiring(oldWorld(), time.Second).at(time.Second).notFound().advance().restored().Delegation
	w := oldWorld().at(time.Hour).notFound()
	w.Delegation.CreationTimestamp.Time, w.Related.SameMessage = w.Now, []*v1alpha1.Delegation{other}
	calling("", w, wire.SendMessage).run(t)
}

func TestRestoreWithoutTheStatus(t *testing.T) {
	const unknown, reason = v1alpha1.PhaseUnknown, v1alpha1.ReasonOutcomeUnknown
	open := func() *world { return oldWorld().lookup(v1alpha1.LookupNone).recorded(1, wire.Ambiguous).at(time.Hour) }
	resent := open().advance().resolved(v1alpha1.ResolutionResend, "").sendNext(wire.Ambiguous).advance().at(2 * time.Hour)
	adopted := open().advance().resolved(v1alpha1.ResolutionAdopt, "t-5a").polled(taskIn(v1alpha1.TaskStateWorking)).advance()
	byOwner := open().withSpec(func(s *v1alpha1.DelegationSpec) { s.OnUnknown = v1alpha1.UnknownResend })
	expired := expiring(oldWorld().deduplicating().lookup(v1alpha1.LookupNone), time.Hour).recorded(1, wire.Ambiguous).
		at(time.Hour)
	working := func(history ...wire.UserMessage) *world {
		w := oldWorld().bound(v1alpha1.TaskStateWorking).at(time.Hour)
		w.Delegation.Spec.ActiveDeadlineSeconds = new(int64(60))
		w = w.restored().task(wire.ListTasks, "t-5a", v1alpha1.TaskStateWorking, start)
		found := w.Calls[CallKey{Operation: wire.ListTasks}].Task
		found.UserMessages = append([]wire.UserMessage{{ID: w.Delegation.Spec.MessageID}}, history...)
		return w.advance().task(wire.GetTask, "t-5a", v1alpha1.TaskStateWorking, start)
	}
	runRows(t,
		resting("a Resend that was carried out isn't repeated", resent.restored(), unknown, reason),
		calling("an adopted task is polled again", adopted.restored(), wire.GetTask),
		resting("onUnknown Resend doesn't apply to an attempt from before the restore", byOwner.restored(), unknown, reason),
		resting("the deliveryDeadline counts from the first attempt", expired.restored(), unknown, reason),
		calling("activeDeadlineSeconds counts from the attempt", working(), wire.CancelTask),
		resting("activeDeadlineSeconds restarts if the task has had a reply",
			working(wire.UserMessage{ID: "reply"}), v1alpha1.PhaseWorking, v1alpha1.ReasonWorking),
	)
}

func TestEditedJournalDoesNotBlockADeletion(t *testing.T) {
	abandon := &v1alpha1.ResolutionStatus{Action: v1alpha1.ResolutionAbandon, Attempt: 1, Time: *stampTime(start)}
	for name, edit := range map[string]func(*record.Journal){
		"an Abandon without an end": func(j *record.Journal) { j.Resolution = abandon },
		"an Unknown end without an Abandon": func(j *record.Journal) {
			j.End = &record.End{Phase: v1alpha1.PhaseUnknown, Time: start, Reason: v1alpha1.ReasonAbandoned}
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := oldWorld().lookup(v1alpha1.LookupNone).recorded(1, wire.Ambiguous).at(time.Hour).advance()
			journal, _ := readJournal(w.Delegation)
			edit(&journal)
			mustWriteJournal(w.Delegation, journal)
			step, _, _ := takeSteps(t, w.advance().deleted(0).state())
			if _, ok := step.(RemoveFinalizer); !ok {
				t.Errorf("the next step is %+v, want a Release", step)
			}
		})
	}
}

func TestTimeToLiveWaitsForDependents(t *testing.T) {
	w := oldWorld().bound(v1alpha1.TaskStateCompleted).at(time.Hour)
	w.Delegation.Spec.TTLSecondsAfterFinished, w.Related.HasDependents = new(int32(60)), true
	resting("", w, v1alpha1.PhaseCompleted, v1alpha1.ReasonCompleted).run(t)
}

func TestFoundTaskIsNotSentAgainAfterARestoreWithoutStatus(t *testing.T) {
	w := oldWorld().task(wire.ListTasks, "t-5a", v1alpha1.TaskStateCompleted, start).advance().restored().at(time.Hour).
		notFound()
	runRows(t, resting("the agent has forgotten the task", w, v1alpha1.PhaseUnknown, v1alpha1.ReasonOutcomeUnknown))
}

func TestFoundTaskCountsAsNoAttempt(t *testing.T) {
	found := func(state v1alpha1.TaskState) *world {
		return oldWorld().task(wire.ListTasks, "t-5a", state, start.Add(time.Second)).advance()
	}
	canceled := found(v1alpha1.TaskStateCanceled).lookup(v1alpha1.LookupNone)
	abandoned := found(v1alpha1.TaskStateWorking)
	abandoned.Delegation.Spec.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionAbandon, TaskID: "t-5a"}
	foundAgain := found(v1alpha1.TaskStateWorking).restored().
		task(wire.ListTasks, "t-5a", v1alpha1.TaskStateWorking, start).advance()
	foundAgain.Delegation.Spec.Resolution = &v1alpha1.Resolution{
		Action: v1alpha1.ResolutionAbandon, TaskID: "t-5a", Attempt: foundAgain.Delegation.Status.Attempts,
	}
	runRows(t,
		resting("a task that is found canceled needs no user action, whatever the agent's clock says",
			canceled, v1alpha1.PhaseCanceled,
			v1alpha1.ReasonCanceled, names("before this Delegation found it")),
		resting("a resolution without an attempt applies", abandoned, v1alpha1.PhaseFailed, v1alpha1.ReasonAbandoned),
		resting("a resolution that copies status.attempts applies after the status was lost",
			foundAgain, v1alpha1.PhaseFailed, v1alpha1.ReasonAbandoned),
	)
}

func TestRecoveryAfterARestoreOrAChangeOfEndpoint(t *testing.T) {
	restored := func(edit func(*record.Journal)) *world {
		w := oldWorld().journalledBy("other", 1).at(time.Hour)
		journal, _ := readJournal(w.Delegation)
		edit(&journal)
		mustWriteJournal(w.Delegation, journal)
		return w
	}
	isOpenInFirstWrite := func(w *world) func(*testing.T, Step, *v1alpha1.DelegationStatus) {
		return func(t *testing.T, step Step, _ *v1alpha1.DelegationStatus) {
			first := Next(w.state()).(Update).Status
			delivered(metav1.ConditionUnknown)(t, step, &first)
		}
	}
	retried := restored(func(j *record.Journal) { j.Retry = record.Retry{Number: 1, Started: start} })
	adopted := restored(func(j *record.Journal) {
		j.Resolution = &v1alpha1.ResolutionStatus{
			Action:  v1alpha1.ResolutionAdopt,
			TaskID:  "t-5a",
			Attempt: 1,
			Time:    *stampTime(start),
		}
	})
	found := func() *world {
		w := restored(func(j *record.Journal) { *j = record.Journal{FoundAt: "endpoint-1"} })
		w.Delegation.CreationTimestamp, w.Delegation.Spec.OnUnknown = metav1.Time{Time: start}, v1alpha1.UnknownResend
		w.Agent.ChoosesContextIDs = true
		return w
	}
	searchesAllTasks := func(t *testing.T, step Step, _ *v1alpha1.DelegationStatus) {
		if call, _ := step.(Call); !call.Query.After.IsZero() {
			t.Errorf("the lookup leaves out tasks before %s", call.Query.After)
		}
	}
	needsHistory := func(t *testing.T, step Step, _ *v1alpha1.DelegationStatus) {
		if call, _ := step.(Call); !call.NeedsHistory {
			t.Error("the response isn't compared with the task's history")
		}
	}
	corrected := oldWorld().result(wire.ListTasks, wire.Absent)
	corrected.Result.Endpoint = "endpoint-2"
	moved := oldWorld().journalled(1).task(wire.SendMessage, "t-5a", v1alpha1.TaskStateWorking, start)
	moved.Agent.Endpoint = "endpoint-2"
	keepsJournal := func(t *testing.T, _ Step, _ *v1alpha1.DelegationStatus) {
		if j := Next(moved.state()).(Update).Journal; j != nil {
			t.Errorf("the journal says that the task was found at %s", j.FoundAt)
		}
	}
	canceled := oldWorld().bound(v1alpha1.TaskStateWorking).result(wire.CancelTask, wire.Ambiguous)
	canceled.Calls.Add(CallKey{wire.GetTask, "t-5a"}, &CallResult{Result: wire.Result{Outcome: wire.Absent}}, start)
	canceled.Agent.Endpoint, canceled.Delegation.Spec.Cancel = "endpoint-2", true
	runRows(t,
		row{
			name:   "a restored retry with an attempt is never shown as undelivered",
			world:  retried,
			want:   Call{Operation: wire.ListTasks},
			writes: 2,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
			check:  isOpenInFirstWrite(retried),
		},
		row{
			name:   "a restored adoption is never shown as undelivered",
			world:  adopted,
			want:   Call{Operation: wire.ListTasks},
			writes: 1,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
			check:  isOpenInFirstWrite(adopted),
		},
		row{
			name:   "a task that was found before a restore is looked up among tasks of any age",
			world:  found(),
			want:   Call{Operation: wire.ListTasks},
			writes: 1,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
			check:  searchesAllTasks,
		},
		row{
			name:   "onUnknown Resend doesn't apply to a task that was found before a restore",
			world:  found().result(wire.ListTasks, wire.Absent),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseUnknown,
			reason: v1alpha1.ReasonOutcomeUnknown,
		},
		row{
			name:  "a message is looked up again when the RemoteAgent names another endpoint",
			world: corrected,
			want:  Call{Operation: wire.ListTasks},
		},
		row{
			name:  "the response of an agent that may deduplicate without saying so needs its history",
			world: oldWorld().lookup(v1alpha1.LookupNone),
			want:  Call{Operation: wire.SendMessage},
			check: needsHistory,
		},
		row{
			name:   "the task of a response stays with the endpoint of the attempt",
			world:  moved,
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseWorking,
			reason: v1alpha1.ReasonWorking,
			check:  keepsJournal,
		},
		row{
			name:   "a failed cancellation at another endpoint is written once",
			world:  canceled,
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseWorking,
			reason: v1alpha1.ReasonWrongEndpoint,
		},
	)
}
