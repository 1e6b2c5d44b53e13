// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// TestUnreadableJournalDoesNotBlockDeletion checks that a replaced journal doesn't block the deletion of the Delegation
// and its namespace.
func TestUnreadableJournalDoesNotBlockDeletion(t *testing.T) {
	step, _, _ := takeSteps(t, deletedWith("attempt 2", v1alpha1.LookupBestEffort).at(deletionTimeout).state())
	if r, ok := step.(RemoveFinalizer); !ok || r.Event == nil {
		t.Errorf("after %s the next step is %T %+v, want a Release with an Event", deletionTimeout, step, step)
	}
}

func TestUnknownEncodingIsNeverSent(t *testing.T) {
	const sending, reason = v1alpha1.PhaseSending, v1alpha1.ReasonJournalInvalid
	rollBack := func(w *world, outcome wire.Outcome) *world {
		editAttempt(w.recorded(1, outcome).Delegation, func(a *record.Attempt) { a.Encoding = record.LatestEncoding + 1 })
		return w.at(time.Hour)
	}
	notFound := func(w *world) *world { return rollBack(w, wire.Ambiguous).result(wire.ListTasks, wire.Absent) }
	byOwner, byUser := notFound(oldWorld()), notFound(oldWorld())
	byOwner.Delegation.Spec.OnUnknown = v1alpha1.UnknownResend
	byUser.write()
	byUser.Delegation.Spec.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionResend, Attempt: 1}
	held := func(name string, w *world, writes int) row {
		return row{name: name, world: w, want: Wait{}, writes: writes, phase: sending, reason: reason}
	}
	lookedUp := func(name string, w *world) row {
		return row{
			name:   name,
			world:  w,
			want:   Call{Operation: wire.ListTasks},
			writes: 1,
			phase:  sending,
			reason: v1alpha1.ReasonRecovering,
		}
	}
	for _, r := range []row{
		lookedUp("an attempt in doubt is looked up although the agent deduplicates",
			rollBack(oldWorld().deduplicating(), wire.Ambiguous)),
		lookedUp("an attempt in progress is looked up", rollBack(oldWorld(), wire.InProgress)),
		held("a message that isn't found waits for the newer manager", notFound(oldWorld().deduplicating()), 1),
		held("a message that never arrived waits", notFound(oldWorld().lookup(v1alpha1.LookupAuthoritative)), 2),
		held("a message that didn't leave waits", rollBack(oldWorld(), wire.NotSent), 1),
		held("onUnknown Resend waits", byOwner, 1),
		held("a user's Resend waits", byUser, 2),
		{
			name:   "a message that no manager could send again is Unknown",
			world:  notFound(oldWorld()),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseUnknown,
			reason: v1alpha1.ReasonOutcomeUnknown,
		},
	} {
		t.Run(r.name, r.run)
	}
}

// TestJournalAloneSendsNoReply checks that a journal reaches a task only if spec.continues leads to it. Otherwise a
// user who may create Delegations, but no replies, could reply with a forged journal.
func TestJournalAloneSendsNoReply(t *testing.T) {
	question := func(task string) *v1alpha1.Delegation {
		job := &v1alpha1.Delegation{}
		job.Namespace, job.Name, job.UID = "books", "other", "uid-other"
		job.Status = v1alpha1.DelegationStatus{
			TaskID: task,
			State:  v1alpha1.TaskStateInputRequired,
			Phase:  v1alpha1.PhaseInputRequired,
		}
		job.Status.Questions = []v1alpha1.Question{{Number: 1}}
		return job
	}
	for _, c := range []struct {
		name      string
		continues bool
		job       *v1alpha1.Delegation
		reaches   bool
	}{
		{name: "a journal alone doesn't reach the task"},
		{
			name:      "a journal doesn't reach the task if spec.continues leads to another one",
			continues: true,
			job:       question("t-other"),
		},
		{
			name:      "a journal doesn't reach the task if the continued Delegation was restored without it",
			continues: true,
			job:       question(""),
		},
		{
			name:      "a journal reaches the task if spec.continues leads to it",
			continues: true,
			job:       question("t-question"),
			reaches:   true,
		},
		{name: "a journal reaches the task if the continued Delegation was deleted", continues: true, reaches: true},
	} {
		for _, deduplicates := range []bool{false, true} {
			t.Run(c.name, func(t *testing.T) {
				w := oldWorld().at(2*timeout + consistencyDelay)
				if deduplicates {
					w.deduplicating()
				}
				before, d := start.Truncate(time.Microsecond), w.Delegation
				a := record.Attempt{
					Number:       1,
					Holder:       "x",
					First:        start,
					Started:      start,
					Deadline:     start.Add(timeout),
					Endpoint:     w.Agent.Endpoint,
					Body:         digest,
					Task:         "t-question",
					QuestionTime: &before,
				}
				if err := record.SetJournal(d, record.Journal{Attempt: &a}); err != nil {
					t.Fatal(err)
				}
				if c.continues {
					d.Spec.Continues, w.Related.Job = &v1alpha1.QuestionReference{Name: "other"}, c.job
				}
				if reaches := reachesTask(w); reaches != c.reaches {
					t.Errorf("deduplicates %t: the operator calls the agent: %t, want %t; the status is %+v",
						deduplicates, reaches, c.reaches, d.Status)
				}
			})
		}
	}
}

// reachesTask reports whether one of the next 8 steps calls the agent. A minute passes at each Wait.
func reachesTask(w *world) bool {
	for range 8 {
		switch a := Next(w.state()).(type) {
		case Call:
			return true
		case Update:
			w.Delegation.Status = a.Status
		case Wait:
			w.Now = w.Now.Add(time.Minute)
		}
	}
	return false
}

func TestRecoveryFollowsTheJournal(t *testing.T) {
	dropped := func(w *world) *world {
		delete(w.Delegation.Annotations, v1alpha1.JournalAnnotation)
		return w
	}
	old := oldWorld().deduplicating().recorded(1, wire.Ambiguous)
	old.Delegation.Status.Delivery.FirstAttemptTime = &metav1.Time{Time: start.Add(-time.Hour)}
	old.Agent.Retention = 30 * time.Minute
	moved := oldWorld().lookup(v1alpha1.LookupAuthoritative).recorded(1, wire.Ambiguous)
	editAttempt(moved.Delegation, func(a *record.Attempt) { a.Number, a.Elsewhere = 2, true })
	again := oldWorld().lookup(v1alpha1.LookupNone).recorded(1, wire.Ambiguous).at(timeout)
	again.Delegation.Spec.OnUnknown = v1alpha1.UnknownResend
	again.Agent.Endpoint = "endpoint-2"
	again.pinged()
	elsewhere := func(t *testing.T, a Step, _ *v1alpha1.DelegationStatus) {
		if s, ok := a.(Call); ok && !s.Attempt.Elsewhere {
			t.Error("the journal doesn't show that the first attempt went to another endpoint")
		}
	}
	anywhere := func(t *testing.T, a Step, _ *v1alpha1.DelegationStatus) {
		if ask, ok := a.(Call); !ok || ask.Query.ContextID != "" {
			t.Errorf("the next call is %+v, want ListTasks in all contexts", a)
		}
	}
	named := oldWorld().lookup(v1alpha1.LookupBestEffort).journalledBy("other", 1)
	named.Agent.ChoosesContextIDs = true
	late := oldWorld().lookup(v1alpha1.LookupBestEffort).journalledBy("other", 1)
	editAttempt(late.Delegation, func(a *record.Attempt) { a.Context = ptr.To("") })
	replaced := oldWorld().at(time.Hour)
	replaced.Delegation.Spec.Attempted = true
	// Another replica has written that the attempt is open before the response came.
	misdirected := replyToJob(askingJob()).deduplicating().sendNext(wire.Ambiguous)
	response := misdirected.Result
	misdirected.advance().code(wire.CodeTaskMismatch).Calls[CallKey{Operation: wire.SendMessage}] = response
	misdirected.advance()
	forged := replyToJob(askingJob())
	mustWriteJournal(forged.Delegation, record.Journal{
		End: &record.End{Phase: v1alpha1.PhaseCompleted, Reason: v1alpha1.ReasonCompleted, Time: start, Task: "t-foreign"},
	})
	runRows(t,
		row{
			name:   "a lookup searches all contexts if the agent names them",
			world:  named,
			want:   Call{Operation: wire.ListTasks},
			writes: 1,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
			check:  anywhere,
		},
		row{
			name:   "a lookup searches all contexts if the contextId was set after the attempt",
			world:  late,
			want:   Call{Operation: wire.ListTasks},
			writes: 1,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
			check:  anywhere,
		},
		row{
			name:   "a message with spec.attempted and without a journal is looked up",
			world:  replaced,
			want:   Call{Operation: wire.ListTasks},
			writes: 1,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
		},
		row{
			name:   "a message whose journal was removed after NotSent is looked up, since there may have been another attempt",
			world:  dropped(oldWorld().recorded(1, wire.NotSent)).at(time.Hour).restarted(),
			want:   Call{Operation: wire.ListTasks},
			writes: 1,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
			check:  delivered(metav1.ConditionUnknown),
		},
		row{
			name:   "the agent's retention counts from the first attempt if the journal was removed",
			world:  dropped(old).at(time.Minute),
			want:   Call{Operation: wire.ListTasks},
			writes: 1,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
		},
		row{
			name:   "a replay to another endpoint than the attempt in doubt is marked in the journal",
			world:  again,
			want:   Call{Operation: wire.SendMessage},
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
			check:  elsewhere,
		},
		row{
			name:   "an Authoritative lookup proves nothing if an earlier attempt went to another endpoint",
			world:  moved.at(timeout+consistencyDelay).result(wire.ListTasks, wire.Absent),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseUnknown,
			reason: v1alpha1.ReasonOutcomeUnknown,
		},
		calling("a message with the finalizer and without a journal is looked up",
			edited(withGeneratedID(), func(d *v1alpha1.Delegation) {
				d.Finalizers = []string{v1alpha1.DeliveryFinalizer}
			}), wire.ListTasks),
		calling("a replay of a reply is marked in the journal if the attempt in doubt may have reached another task",
			misdirected.at(time.Minute).verified(), wire.SendMessage, elsewhere),
		resting("a reply doesn't show a task that only its journal names",
			forged, v1alpha1.PhaseCompleted, v1alpha1.ReasonCompleted, hasTaskID("")),
	)
}
