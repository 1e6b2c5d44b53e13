// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent/wire"
)

// restored is the Delegation after a restore that drops the status and gives the object a new UID.
func (w *world) restored() *world {
	d := w.Delegation
	d.UID, d.CreationTimestamp, d.Status = "uid-restored", *stampTime(w.Now), v1alpha1.DelegationStatus{}
	return w.restarted()
}

func (w *world) resolved(action v1alpha1.ResolutionAction, task string) *world {
	w.Delegation.Spec.Resolution = &v1alpha1.Resolution{Action: action, TaskID: task}
	return w
}

func TestEndWithoutATaskOutlivesTheStatus(t *testing.T) {
	direct := newWorld().lookup(v1alpha1.LookupNone).sendNext(wire.Accepted)
	direct.Result.Response = new("paid")
	for name, w := range map[string]*world{
		"a canceled message":               withGeneratedID().withCancel(),
		"an undelivered message":           expiring(newWorld(), time.Second).at(time.Second).notFound(),
		"a message that the agent refused": newWorld().lookup(v1alpha1.LookupNone).sendNext(wire.Refused),
		"a message whose id is in use":     rival(-time.Hour, nil),
		"an abandoned message":             unknownFor(0).resolved(v1alpha1.ResolutionAbandon, ""),
		"a direct response":                direct,
		"a rejected reply":                 replyTo(v1alpha1.TaskStateCompleted),
		"a completed reply":                replyToJob(askingJob()).respondedWith(taskIn(v1alpha1.TaskStateWorking)),
	} {
		t.Run(name+" ends as before, without a call", func(t *testing.T) {
			before := w.advance().Delegation.Status
			w.Related = Related{Job: w.Related.Job}
			step, after, _ := takeSteps(t, w.at(time.Hour).restored().State)
			if step != (Wait{}) || !after.IsFinished() || after.Phase != before.Phase || after.Reason() != before.Reason() ||
				after.Delivery.State != before.Delivery.State || !after.CompletionTime.Equal(before.CompletionTime) {
				t.Errorf("the next step is %+v, and the status is\n%+v\nwant\n%+v", step, after, before)
			}
		})
	}
}

func TestRestoredReplyNamesTheTaskThatHasIt(t *testing.T) {
	w := replyToJob(askingJob()).respondedWith(taskIn(v1alpha1.TaskStateWorking)).advance()
	journal, _ := ReadJournal(w.Delegation)
	journal.Attempt = nil // a lookup has found the reply
	mustWriteJournal(w.Delegation, journal)
	w.Delegation.Spec.Attempted, w.Delegation.Finalizers = false, nil
	job, earlier := &w.Related.Job.Status, w.Delegation.Status.TaskID
	job.RetryHistory, job.TaskID = []v1alpha1.RetryRecord{{TaskID: earlier}}, "t-retry"
	if _, after, _ := takeSteps(t, w.restored().State); after.TaskID != earlier {
		t.Errorf("the reply names task %q, want %s", after.TaskID, earlier)
	}
}

func TestEndWithoutATaskHoldsNoMessageID(t *testing.T) {
	other := expiring(newWorld(), time.Second).at(time.Second).notFound().advance().restored().Delegation
	w := newWorld().at(time.Hour).notFound()
	w.Delegation.CreationTimestamp.Time, w.Related.SameMessage = w.Now, []*v1alpha1.Delegation{other}
	calling("", w, SendMessage).run(t)
}

func TestRestoreWithoutTheStatus(t *testing.T) {
	const unknown, reason = v1alpha1.PhaseUnknown, v1alpha1.ReasonOutcomeUnknown
	open := func() *world { return newWorld().lookup(v1alpha1.LookupNone).recorded(1, wire.Ambiguous).at(time.Hour) }
	resent := open().advance().resolved(v1alpha1.ResolutionResend, "").sendNext(wire.Ambiguous).advance().at(2 * time.Hour)
	adopted := open().advance().resolved(v1alpha1.ResolutionAdopt, "t-5a").polled(taskIn(v1alpha1.TaskStateWorking)).advance()
	byOwner := open().withSpec(func(s *v1alpha1.DelegationSpec) { s.OnUnknown = v1alpha1.UnknownResend })
	expired := expiring(newWorld().deduplicating().lookup(v1alpha1.LookupNone), time.Hour).recorded(1, wire.Ambiguous).at(time.Hour)
	working := newWorld().bound(v1alpha1.TaskStateWorking).at(time.Hour)
	working.Delegation.Spec.ActiveDeadlineSeconds = new(int64(60))
	runRows(t,
		resting("a Resend that was carried out isn't repeated", resent.restored(), unknown, reason, names("--resend")),
		calling("an adopted task is polled again", adopted.restored(), GetTask),
		resting("onUnknown Resend doesn't apply to an attempt from before the restore", byOwner.restored(), unknown, reason),
		resting("the deliveryDeadline counts from the first attempt", expired.restored(), unknown, reason),
		calling("activeDeadlineSeconds counts from the attempt", working.restored().task(ListTasks, "t-5a", v1alpha1.TaskStateWorking, start), CancelTask),
	)
}

func TestEditedJournalDoesNotBlockADeletion(t *testing.T) {
	abandon := &v1alpha1.ResolutionStatus{Action: v1alpha1.ResolutionAbandon, Attempt: 1, Time: *stampTime(start)}
	for name, edit := range map[string]func(*Journal){
		"an Abandon without an end": func(j *Journal) { j.Resolution = abandon },
		"an Unknown end without an Abandon": func(j *Journal) {
			j.End = &End{Phase: v1alpha1.PhaseUnknown, Time: start, Reason: v1alpha1.ReasonAbandoned}
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld().lookup(v1alpha1.LookupNone).recorded(1, wire.Ambiguous).at(time.Hour).advance()
			journal, _ := ReadJournal(w.Delegation)
			edit(&journal)
			mustWriteJournal(w.Delegation, journal)
			step, _, _ := takeSteps(t, w.advance().deleted(0).State)
			if _, ok := step.(Release); !ok {
				t.Errorf("the next step is %+v, want a Release", step)
			}
		})
	}
}

func TestTimeToLiveWaitsForDependents(t *testing.T) {
	w := newWorld().bound(v1alpha1.TaskStateCompleted).at(time.Hour)
	w.Delegation.Spec.TTLSecondsAfterFinished, w.Related.HasDependents = new(int32(60)), true
	resting("", w, v1alpha1.PhaseCompleted, v1alpha1.ReasonCompleted).run(t)
}
