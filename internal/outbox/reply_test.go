// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestReplyBelongsToItsQuestion(t *testing.T) {
	const input, closed = v1alpha1.TaskStateInputRequired, v1alpha1.ReasonQuestionClosed
	reply := func(change func(w *world, job *v1alpha1.Delegation)) *world {
		w := replyTo(input)
		change(w, w.Related.Job)
		return w
	}
	// read is a reply to the question as the job's status shows it.
	read := func() *world {
		return reply(func(w *world, job *v1alpha1.Delegation) {
			w.Delegation.Spec.Continues.Digest = job.Status.OpenQuestion().Digest
		})
	}
	otherDraft := read().task(GetTask, "t-5a", input, start)
	otherDraft.Result.Task.Artifacts = []Artifact{{Parts: []ArtifactPart{{Content: []byte("pay 9000")}}}}
	fourEyes := func(asker, replier string) *world {
		return reply(func(w *world, job *v1alpha1.Delegation) {
			w.Agent.NeedsFourEyes, job.Spec.Author, w.Delegation.Spec.Author = true, asker, replier
		})
	}
	anonymous := minted()
	anonymous.Agent.NeedsFourEyes = true
	rejected := func(name string, w *world, reason string) row {
		return row{name: name, world: w, want: Wait{}, writes: 1, phase: v1alpha1.PhaseRejected, reason: reason}
	}
	for _, r := range []row{
		{name: "a reply with a digest reads the task first", world: read(), want: Call{Operation: GetTask}},
		{name: "a reply with a digest claims the unchanged question", world: read().task(GetTask, "t-5a", input, start), want: UpdateJob{}},
		{name: "a reply with a digest waits while the task can't be read", world: read().result(GetTask, NotSent), want: Wait{}, writes: 1,
			phase: v1alpha1.PhasePending, reason: v1alpha1.ReasonAgentUnreachable},
		{name: "a reply to a later question leaves the open one alone", want: Wait{}, writes: 1, phase: v1alpha1.PhasePending,
			reason: v1alpha1.ReasonTargetNotAsking, world: reply(func(w *world, _ *v1alpha1.Delegation) { w.Delegation.Spec.Continues.Question = 2 })},
		rejected("a changed file closes the question", otherDraft, closed),
		rejected("a task that went on closes the question", read().task(GetTask, "t-5a", v1alpha1.TaskStateWorking, start), closed),
		rejected("a reply that waited isn't sent to the next question", reply(func(w *world, _ *v1alpha1.Delegation) {
			w.Delegation.Spec.Suspend = true
			w.write()
			w.askedAgain().Delegation.Spec.Suspend = false
		}), closed),
		rejected("a reply that claimed before a crash isn't sent to the next question", reply(func(w *world, _ *v1alpha1.Delegation) {
			w.claimed().askedAgain()
		}), closed),
		{name: "four eyes let a colleague reply", world: fourEyes("anna", "ben"), want: UpdateJob{}},
		rejected("four eyes refuse the author of the work", fourEyes("anna", "anna"), v1alpha1.ReasonFourEyes),
		rejected("four eyes refuse a reply without an author", fourEyes("anna", ""), v1alpha1.ReasonFourEyes),
		rejected("four eyes refuse a reply to work without an author", fourEyes("", "anna"), v1alpha1.ReasonFourEyes),
		rejected("four eyes refuse work without an author", anonymous, v1alpha1.ReasonFourEyes),
		{name: "four eyes hold a reply with a forged journal", world: fourEyes("anna", "anna").deduplicating().journalled(1).at(timeout),
			want: Wait{}, writes: 1, phase: v1alpha1.PhaseSending, reason: v1alpha1.ReasonFourEyes},
	} {
		t.Run(r.name, r.run)
	}
}

func TestCopyOfAReplyIsWithheld(t *testing.T) {
	const input = v1alpha1.TaskStateInputRequired
	read := func(w *world, state v1alpha1.TaskState) {
		w.Delegation.Spec.Continues.Question, w.Delegation.Spec.Continues.Digest = 1, w.Related.Job.Status.OpenQuestion().Digest
		w.task(GetTask, "t-5a", state, start).Result.Task.History = []string{"m-71"}
	}
	for name, c := range map[string]struct {
		change func(*world)
		isSent bool
	}{
		"not while its question is open":       {func(w *world) { read(w, input); w.Agent.IsShared = true }, true},
		"if another reply has the claim":       {func(w *world) { w.claimedBy(otherReply(v1alpha1.PhaseSending)) }, false},
		"if the task went on without it":       {func(w *world) { read(w, v1alpha1.TaskStateWorking) }, false},
		"if the same words are a new question": {func(w *world) { read(w, input); w.askedAgain() }, false},
		"if the task's ids are from the tenant's own agent": {func(w *world) {
			w.Agent.IsShared, w.Related.Job.Spec.AgentRef.Name = true, "decoy"
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := replyTo(input).deduplicating().at(timeout)
			w.Delegation.Spec.Attempted, w.Delegation.CreationTimestamp.Time = true, start
			c.change(w)
			step, _, _ := takeSteps(t, w.State)
			if call, _ := step.(Call); (call.Operation == SendMessage) != c.isSent {
				t.Errorf("the next step is %+v", step)
			}
		})
	}
}

// A backup leaves the status behind, and with it the claim of a reply that may have been sent.
func TestReplyWaitsForASentReplyWithoutAClaim(t *testing.T) {
	sentTo := func(task string) func(*v1alpha1.Delegation) {
		return func(other *v1alpha1.Delegation) {
			mustWriteJournal(other, Journal{Attempt: &Attempt{Number: 1, Body: digest, Deadline: start, Task: task}})
		}
	}
	journalled := sentTo("t-5a")
	abandon := func(other *v1alpha1.Delegation) {
		other.Status.Phase, other.Status.Resolution = v1alpha1.PhaseUnknown, &v1alpha1.ResolutionStatus{Action: v1alpha1.ResolutionAbandon}
	}
	for name, c := range map[string]struct {
		change func(*v1alpha1.Delegation)
		waits  bool
	}{
		"it waits for a reply with a journal":      {journalled, true},
		"it waits for a reply with spec.attempted": {func(other *v1alpha1.Delegation) { other.Spec.Attempted = true }, true},
		"it doesn't wait for a reply that has completed": {func(other *v1alpha1.Delegation) {
			journalled(other)
			other.Status.Phase = v1alpha1.PhaseCompleted
		}, false},
		"it doesn't wait for a reply that the agent certainly didn't accept": {func(other *v1alpha1.Delegation) {
			journalled(other)
			other.Status.Attempts, other.Status.Delivery = 1, v1alpha1.DeliveryFailed
		}, false},
		"it doesn't wait for an abandoned reply": {func(other *v1alpha1.Delegation) {
			journalled(other)
			abandon(other)
		}, false},
		"it doesn't wait for an abandoned reply without a journal": {func(other *v1alpha1.Delegation) {
			other.Spec.Attempted = true
			abandon(other)
		}, false},
		"it doesn't wait for a reply that was sent to an earlier task": {sentTo("t-earlier"), false},
		"it doesn't wait for a deleted reply that only another finalizer keeps": {func(other *v1alpha1.Delegation) {
			journalled(other)
			other.DeletionTimestamp, other.Finalizers = stampTime(start), []string{"example.com/audit"}
		}, false},
	} {
		other := otherReply("")
		c.change(other)
		r := row{world: replyTo(v1alpha1.TaskStateInputRequired).besideReply(other), want: UpdateJob{}}
		if c.waits {
			r.want, r.writes, r.phase, r.reason = Wait{}, 1, v1alpha1.PhasePending, v1alpha1.ReasonAnsweredByAnother
		}
		t.Run(name, r.run)
	}
}

func TestRepliesDoNotWaitForEachOther(t *testing.T) {
	older, newer := replyTo(v1alpha1.TaskStateInputRequired), replyTo(v1alpha1.TaskStateInputRequired)
	older.Delegation.Name, older.Delegation.UID = "older", "uid-0"
	// The newer reply never arrived. A restore dropped its journal and its claim.
	newer.Delegation.Spec.Attempted = true
	newer.Delegation.Status.Attempts, newer.Delegation.Status.Delivery = 1, v1alpha1.DeliveryNotFound
	claims := 0
	for _, w := range []*world{older.besideReply(newer.Delegation), newer.besideReply(older.Delegation)} {
		step, _, _ := takeSteps(t, w.State)
		if _, ok := step.(UpdateJob); ok {
			claims++
		}
	}
	if claims != 1 {
		t.Errorf("%d replies claim the question, want 1", claims)
	}
}
