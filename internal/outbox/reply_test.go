// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"strings"
	"testing"
	"time"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

func TestReplyBelongsToItsQuestion(t *testing.T) {
	const input, closed = v1alpha1.TaskStateInputRequired, v1alpha1.ReasonQuestionClosed
	reply := func(change func(w *world, job *v1alpha1.Delegation)) *world {
		w := replyTo(input)
		change(w, w.Related.Job)
		return w
	}
	read := func() *world { return reply(func(w *world, _ *v1alpha1.Delegation) { w.Calls = nil }) }
	otherDraft := read().task(wire.GetTask, "t-5a", input, start)
	otherDraft.Result.Task.Artifacts = []wire.Artifact{{Parts: []wire.ArtifactPart{{Content: []byte("pay 9000")}}}}
	rejected := func(name string, w *world, reason v1alpha1.Reason) row {
		return row{name: name, world: w, want: Wait{}, writes: 1, phase: v1alpha1.PhaseRejected, reason: reason}
	}
	for _, r := range []row{
		{name: "a reply reads the task first", world: read(), want: Call{Operation: wire.GetTask}},
		{
			name:  "a reply claims the unchanged question",
			world: read().task(wire.GetTask, "t-5a", input, start),
			want:  UpdateJob{},
		},
		{
			name:   "a reply waits while the task can't be read",
			world:  read().result(wire.GetTask, wire.NotSent),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhasePending,
			reason: v1alpha1.ReasonAgentUnreachable,
		},
		rejected("a reply with another digest leaves the open question alone", reply(func(w *world, _ *v1alpha1.Delegation) {
			w.Delegation.Spec.Continues.Digest = "cccccccccccccccc"
		}), closed),
		rejected("a changed file closes the question", otherDraft, closed),
		rejected("a task that went on closes the question",
			read().task(wire.GetTask, "t-5a", v1alpha1.TaskStateWorking, start), closed),
		rejected("a reply that waited isn't sent to the next question", reply(func(w *world, _ *v1alpha1.Delegation) {
			w.Delegation.Spec.Suspend = true
			w.write()
			w.askedAgain().Delegation.Spec.Suspend = false
		}), closed),
		rejected("a reply that claimed before a crash isn't sent to the next question",
			reply(func(w *world, _ *v1alpha1.Delegation) {
				w.claimed().askedAgain()
			}), closed),
	} {
		t.Run(r.name, r.run)
	}
}

func TestPreventSelfApproval(t *testing.T) {
	reply := func(jobAuthor, author string) *world {
		w := replyTo(v1alpha1.TaskStateInputRequired)
		w.Agent.PreventsSelfApproval, w.Related.Job.Spec.Author, w.Delegation.Spec.Author = true, jobAuthor, author
		return w
	}
	rejected := func(name string, w *world, why string) row {
		return resting(name, w, v1alpha1.PhaseRejected, v1alpha1.ReasonSelfApproval, names(why))
	}
	runRows(t,
		row{name: "a colleague's reply claims the question", world: reply("anna", "ben"), want: UpdateJob{}},
		rejected("a reply by the job's author is rejected", reply("anna", "anna"), "other than anna"),
		rejected("a reply without an author is rejected", reply("anna", ""), "needs a spec.author"),
		rejected("a reply to a job without an author is rejected", reply("", "ben"), "job has no spec.author"),
	)
}

func TestReplayOfAReplyIsWithheld(t *testing.T) {
	const input = v1alpha1.TaskStateInputRequired
	read := func(w *world, state v1alpha1.TaskState) {
		w.task(wire.GetTask, "t-5a", state, start).Result.Task.History = []string{"m-71"}
	}
	for name, c := range map[string]struct {
		change func(*world)
		isSent bool
	}{
		"not while its question is open": {func(w *world) { read(w, input); w.Agent.Shared = true }, true},
		"if the task asks something else and shows no history": {func(w *world) {
			w.Related.Job.Status = askingJob().Delegation.Status
			w.readAgain().polled(askingTask(nextQuestion))
		}, false},
		"if the job has seen the task work since": {
			func(w *world) { read(w, input); w.Related.Job.Status.State = v1alpha1.TaskStateWorking },
			false,
		},
		"if another reply has the claim":       {func(w *world) { w.claimedBy(otherReply(v1alpha1.PhaseSending)) }, false},
		"if the task went on without it":       {func(w *world) { read(w, v1alpha1.TaskStateWorking) }, false},
		"if the same words are a new question": {func(w *world) { read(w, input); w.askedAgain() }, false},
		"if the task's ids are from the tenant's own agent": {func(w *world) {
			w.Agent.Shared, w.Related.Job.Spec.AgentRef.Name = true, "decoy"
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := replyTo(input).deduplicating().journalled(1).at(timeout).verified()
			c.change(w)
			step, _, _ := takeSteps(t, w.state())
			if call, _ := step.(Call); (call.Operation == wire.SendMessage) != c.isSent {
				t.Errorf("the next step is %+v", step)
			}
		})
	}
}

// A backup leaves the status behind, and with it the claim of a reply that may have been sent.
func TestReplyWaitsForASentReplyWithoutAClaim(t *testing.T) {
	sentTo := func(task string) func(*v1alpha1.Delegation) {
		return func(other *v1alpha1.Delegation) {
			mustWriteJournal(other, record.Journal{
				Attempt: &record.Attempt{Number: 1, Body: digest, Deadline: start, Task: task},
			})
		}
	}
	journalled := sentTo("t-5a")
	abandon := func(other *v1alpha1.Delegation) {
		other.Status.Phase = v1alpha1.PhaseFailed
	}
	for name, c := range map[string]struct {
		change func(*v1alpha1.Delegation)
		waits  bool
	}{
		"it waits for a reply with a journal": {journalled, true},
		"it waits for a younger reply with spec.attempted": {func(other *v1alpha1.Delegation) {
			other.Spec.Attempted, other.CreationTimestamp = true, *stampTime(start)
		}, true},
		"it waits for a reply whose response was lost": {func(other *v1alpha1.Delegation) {
			journalled(other)
			other.Status.Attempts = 1
			other.Status.Delivery.State = v1alpha1.DeliveryInDoubt
		}, true},
		"it waits for a reply with a reattempt after a failed one": {func(other *v1alpha1.Delegation) {
			journalled(other)
			editAttempt(other, func(a *record.Attempt) { a.Number = 2 })
			other.Status.Attempts, other.Status.Delivery.State = 1, v1alpha1.DeliveryNotAccepted
		}, true},
		"it waits for a deleted reply that is still being recovered": {func(other *v1alpha1.Delegation) {
			journalled(other)
			other.DeletionTimestamp, other.Finalizers = stampTime(start), []string{v1alpha1.DeliveryFinalizer}
		}, true},
		"it doesn't wait for a reply that has completed": {func(other *v1alpha1.Delegation) {
			journalled(other)
			other.Status.Phase = v1alpha1.PhaseCompleted
		}, false},
		"it doesn't wait for a reply that the agent certainly didn't accept": {func(other *v1alpha1.Delegation) {
			journalled(other)
			other.Status.Attempts, other.Status.Delivery.State = 1, v1alpha1.DeliveryNotAccepted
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
			r.want, r.writes, r.phase, r.reason = Wait{}, 1, v1alpha1.PhasePending, v1alpha1.ReasonWaitingForDelegation
		}
		t.Run(name, r.run)
	}
}

func TestRepliesDoNotWaitForEachOther(t *testing.T) {
	older, newer := replyTo(v1alpha1.TaskStateInputRequired), replyTo(v1alpha1.TaskStateInputRequired)
	older.Delegation.Name, older.Delegation.UID = "older", "uid-0"
	// The newer reply never arrived. A restore dropped its journal and its claim.
	newer.Delegation.Spec.Attempted = true
	newer.Delegation.Status.Attempts, newer.Delegation.Status.Delivery.State = 1, v1alpha1.DeliveryNotAccepted
	newer.Delegation.Status.Delivery.LastError.Code = wire.CodeMessageNotFound
	claims := 0
	for _, w := range []*world{older.besideReply(newer.Delegation), newer.besideReply(older.Delegation)} {
		step, _, _ := takeSteps(t, w.state())
		if _, ok := step.(UpdateJob); ok {
			claims++
		}
	}
	if claims != 1 {
		t.Errorf("%d replies claim the question, want 1", claims)
	}
}

func TestResponseToAReplyIsWrittenToTheJob(t *testing.T) {
	const completed, working = v1alpha1.TaskStateCompleted, v1alpha1.TaskStateWorking
	for _, c := range []struct {
		name     string
		response *wire.Task
		phase    v1alpha1.Phase
		// isStored is true if the response has content for the job, and questions is how many the job has afterwards.
		isStored  bool
		questions int32
	}{
		{"a working task makes the job Working", taskIn(working), v1alpha1.PhaseWorking, false, 1},
		{"the artifacts of a working task are stored", taskIn(working, withDraft("report")), v1alpha1.PhaseWorking, true, 1},
		{
			"a completed task completes the job with its results",
			taskIn(completed, withDraft("report")),
			v1alpha1.PhaseCompleted,
			true,
			1,
		},
		{"a failed task schedules the job's retry", taskIn(v1alpha1.TaskStateFailed), v1alpha1.PhasePending, true, 1},
		{"the same question makes the job Working", askingTask(firstQuestion), v1alpha1.PhaseWorking, false, 1},
		{"another question is the job's next one", askingTask(nextQuestion), v1alpha1.PhaseInputRequired, true, 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := replyToJob(askingJob()).respondedWith(c.response)
			if claim := w.Related.Job.Status.Questions[0].Reply; claim == nil || claim.Name != "reply" || claim.Time != nil {
				t.Fatalf("the reply was sent with the claim %+v", claim)
			}
			mark, ok := Next(w.state()).(UpdateJob)
			if !ok {
				t.Fatalf("the step after the response is %+v, want an UpdateJob", Next(w.state()))
			}
			job := &mark.Update.Status
			if isStored := mark.Update.ResultToStore != nil; job.Phase != c.phase || isStored != c.isStored ||
				questionCount(job) != c.questions ||
				!job.Questions[0].IsReplied() {
				t.Errorf("the job is %s with the questions %+v; the response is stored: %t", job.Phase, job.Questions, isStored)
			}
			w.Related.Job.Status = *job
			own, _ := Next(w.state()).(Update)
			s, question := own.Status, v1alpha1.QuestionPosition{Number: 1, TaskID: "t-5a"}
			if s.Phase != v1alpha1.PhaseCompleted || s.Reason() != v1alpha1.ReasonCompleted || s.TaskID != "t-5a" ||
				s.State != c.response.State || s.Delivery.RepliesTo != question || s.Questions != nil || own.ResultToStore != nil {
				t.Errorf("the reply's own write is %+v", own)
			}
		})
	}
}

func TestResponseThatTheJobCannotTake(t *testing.T) {
	result := taskIn(v1alpha1.TaskStateCompleted, withDraft("report"))
	orphan := replyToJob(askingJob()).respondedWith(result)
	orphan.Related.Job = nil
	job := askingJob()
	late := replyToJob(job).respondedWith(result)
	job.polled(taskIn(v1alpha1.TaskStateCompleted)).advance()
	direct := replyToJob(askingJob()).respondedWith(nil)
	direct.Result.DirectMessage = new("noted")
	direct.Related.Job.Status = Next(direct.state()).(UpdateJob).Update.Status
	for name, w := range map[string]*world{
		"the reply keeps the results if the job is gone":      orphan,
		"the reply keeps the results if the job has finished": late,
		"the reply keeps a response without a task":           direct,
	} {
		t.Run(name, func(t *testing.T) {
			if u, _ := Next(w.state()).(Update); u.Status.Phase != v1alpha1.PhaseCompleted || u.ResultToStore == nil {
				t.Errorf("the next step is %+v, want the reply's last write with the response", Next(w.state()))
			}
		})
	}
}

func TestLateResponseDoesNotReplaceTheNextQuestion(t *testing.T) {
	job := askingJob()
	w := replyToJob(job).respondedWith(taskIn(v1alpha1.TaskStateWorking))
	job.polled(taskIn(v1alpha1.TaskStateWorking)).advance().polled(askingTask(nextQuestion)).advance()
	w.advance()
	if s := job.Delegation.Status; s.Question != nextQuestion || !s.Questions[0].IsReplied() || s.Questions[1].Reply != nil {
		t.Errorf("the job asks %q, and has the questions %+v", s.Question, s.Questions)
	}
}

func TestReplyCompletesFromTheMark(t *testing.T) {
	// crashed has written the response to the job, and nothing to its own status.
	crashed := func(state v1alpha1.TaskState) *world {
		w := replyToJob(askingJob()).respondedWith(taskIn(state))
		w.Related.Job.Status, w.Calls, w.Self = Next(w.state()).(UpdateJob).Update.Status, nil, "manager-2"
		return w
	}
	completes := func(name string, w *world, want Step) row {
		return row{
			name:    name,
			world:   w,
			want:    want,
			writes:  1,
			phase:   v1alpha1.PhaseCompleted,
			reason:  v1alpha1.ReasonCompleted,
			message: "has accepted the reply",
		}
	}
	runRows(t,
		completes("a reply completes without a call after a crash", crashed(v1alpha1.TaskStateWorking), Wait{}),
		completes("a reply completes although the job has finished", crashed(v1alpha1.TaskStateCompleted), Wait{}),
		completes("a canceled reply completes, and doesn't cancel the task",
			crashed(v1alpha1.TaskStateWorking).withCancel(), Wait{}),
		completes("a deleted reply loses its finalizer, and doesn't cancel the task",
			crashed(v1alpha1.TaskStateWorking).deleted(0), RemoveFinalizer{}),
	)
}

func TestCancelWithdrawsAReply(t *testing.T) {
	after := func(outcome wire.Outcome) *world {
		return replyToJob(askingJob()).deduplicating().sendNext(outcome).advance().at(time.Minute).withCancel()
	}
	runRows(t,
		row{
			name:    "a reply that has only claimed its question is Canceled",
			world:   replyToJob(askingJob()).advance().withCancel(),
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseCanceled,
			reason:  v1alpha1.ReasonCanceled,
			message: "canceled before",
		},
		row{
			name:    "a reply that didn't reach the agent is Canceled",
			world:   after(wire.NotSent),
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseCanceled,
			reason:  v1alpha1.ReasonCanceled,
			message: "canceled before",
		},
		row{
			name:   "a reply that the agent may have is looked up, and no replay is sent",
			world:  after(wire.Ambiguous),
			want:   Call{Operation: wire.GetTask},
			writes: 1,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
		},
	)
}

func TestReplyToARepeatedQuestion(t *testing.T) {
	withDigestOf := func(question int) *world {
		job := repeatingJob()
		w := replyToJob(job).polled(askingTask(firstQuestion))
		w.Delegation.UID, w.Delegation.Spec.Continues.Digest = "uid-2", job.Delegation.Status.Questions[question].Digest
		return w
	}
	runRows(t,
		row{name: "a reply with the new digest claims the repeated question", world: withDigestOf(1), want: UpdateJob{}},
		row{
			name:   "a reply with the first digest is rejected",
			world:  withDigestOf(0),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseRejected,
			reason: v1alpha1.ReasonQuestionClosed,
		},
		resting("a reply with the new digest is rejected if the agent has moved on to a question in the same words",
			withDigestOf(1).polled(askingTask(firstQuestion, withOtherID)), v1alpha1.PhaseRejected,
			v1alpha1.ReasonQuestionClosed),
	)
}

func TestRepliesAndRetries(t *testing.T) {
	const closed = v1alpha1.ReasonQuestionClosed
	fail := func(job *world) *world { return job.polled(taskIn(v1alpha1.TaskStateFailed)).advance() }
	askAgain := func(job *world) { fail(job).at(retryDue).runTask("t-5b", v1alpha1.TaskStateInputRequired) }
	// play writes a reply to a job, and then lets the job continue.
	play := func(job *world, reply func(*world), then func(job *world)) *world {
		w := replyToJob(job)
		reply(w)
		then(job)
		w.Now = job.Now
		return w.verified()
	}
	suspended := func(w *world) {
		w.Delegation.Spec.Suspend = true
		w.advance().Delegation.Spec.Suspend = false
	}
	attempted := func(outcome wire.Outcome) func(*world) {
		return func(w *world) { w.deduplicating().sendNext(outcome).advance() }
	}
	rejected := func(name string, w *world) row {
		return row{name: name, world: w, want: Wait{}, writes: 1, phase: v1alpha1.PhaseRejected, reason: closed}
	}
	reaches := func(task string) func(*testing.T, Step, *v1alpha1.DelegationStatus) {
		return func(t *testing.T, step Step, _ *v1alpha1.DelegationStatus) {
			if call, _ := step.(Call); call.Envelope.TaskID != task {
				t.Errorf("the reply is sent to task %q, want %s", call.Envelope.TaskID, task)
			}
		}
	}
	runRows(t,
		rejected("a reply that saw its question is rejected when that task fails",
			play(askingJob(), suspended, func(job *world) { fail(job) })),
		rejected("a reply that saw its question isn't sent to the next task", play(askingJob(), suspended, askAgain)),
		rejected("a reply that didn't reach the agent isn't sent to the next task",
			play(askingJob(), attempted(wire.NotSent), askAgain)),
		row{
			name:   "a replay of a reply is sent to the task of its first attempt",
			world:  play(askingJob(), attempted(wire.Ambiguous), askAgain).polled(taskIn(v1alpha1.TaskStateFailed)),
			want:   Call{Operation: wire.SendMessage},
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
			check:  reaches("t-5a"),
		},
	)
}

func TestResponseOfAnEarlierTaskIsNotWrittenToTheJob(t *testing.T) {
	job := askingJob()
	w := replyToJob(job).respondedWith(taskIn(v1alpha1.TaskStateFailed))
	job.polled(taskIn(v1alpha1.TaskStateFailed)).advance().at(retryDue).runTask("t-5b", v1alpha1.TaskStateInputRequired)
	row{
		world:   w,
		want:    Wait{},
		writes:  1,
		phase:   v1alpha1.PhaseCompleted,
		reason:  v1alpha1.ReasonCompleted,
		message: "has accepted the reply",
	}.run(t)
}

func TestNoReplayOfAReplyIsSentWhileTheJobShowsAnotherQuestion(t *testing.T) {
	// lost is a reply that may not have arrived.
	lost := func(job *world) *world {
		return replyToJob(job).deduplicating().sendNext(wire.Ambiguous).advance().at(time.Minute)
	}
	job := askingJob()
	next := lost(job)
	job.polled(taskIn(v1alpha1.TaskStateWorking)).advance().polled(askingTask(nextQuestion)).advance()
	restored := lost(askingJob())
	restored.Related.Job = askingJob().polled(askingTask(nextQuestion)).advance().Delegation
	runRows(t,
		calling("a replay is sent while the job shows the same question", lost(askingJob()).verified(), wire.SendMessage),
		resting("no replay is sent if the job shows the next question",
			next.verified(), v1alpha1.PhaseSending, v1alpha1.ReasonRecovering),
		resting("no replay is sent if the number has another question's text",
			restored.verified(), v1alpha1.PhaseSending, v1alpha1.ReasonRecovering),
	)
}

// If writes are slow, the backoff of an attempt ends within the reconcile that has polled the task before that attempt.
func TestEachAttemptOfAReplyNeedsItsOwnPoll(t *testing.T) {
	job := askingJob()
	w := replyToJob(job).deduplicating()
	key, poll := CallKey{wire.GetTask, "t-5a"}, &CallResult{
		Started: w.Now,
		Result:  wire.Result{Outcome: wire.Accepted, Task: askingTask(firstQuestion)},
	}
	w.Calls = Calls{}
	w.Calls.Add(key, poll, w.Now)
	w.at(time.Second).sendNext(wire.Ambiguous).advance().at(time.Minute)
	w.Calls = Calls{key: poll}
	if call, _ := Next(w.state()).(Call); call.Operation != wire.GetTask {
		t.Errorf("the next step is %+v, want a further poll", Next(w.state()))
	}
}

func TestAttemptFromAClockThatIsAheadCausesNoEndlessPolls(t *testing.T) {
	w := replyToJob(askingJob()).sendNext(wire.NotSent).advance().at(time.Minute)
	editAttempt(w.Delegation, func(a *record.Attempt) { a.Started = start.Add(time.Hour) })
	calling("", w.verified(), wire.SendMessage).run(t)
}

func TestResponseWithoutATaskIsStoredAtTheJob(t *testing.T) {
	w := replyToJob(askingJob()).respondedWith(nil)
	w.Result.DirectMessage = new("invoice 4711 is paid")
	if mark, _ := Next(w.state()).(UpdateJob); mark.Update.ResultToStore == nil {
		t.Errorf("the next step is %+v, want the job's write with the response", Next(w.state()))
	}
}

// A restore without the status drops the claim of a reply, which then recovers by a replay.
func TestReplyThatLostItsClaim(t *testing.T) {
	for name, c := range map[string]struct {
		asked    string
		isMarked bool
	}{
		"the response marks the question that the reply was sent to": {firstQuestion, true},
		"the response doesn't mark another question":                 {nextQuestion, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := replyToJob(askingJob()).deduplicating().sendNext(wire.Ambiguous).advance().at(time.Minute)
			w.respondedWith(askingTask(c.asked))
			w.Related.Job = askingJob().polled(askingTask(c.asked)).advance().Delegation
			w.advance()
			if q := w.Related.Job.Status.LatestQuestion(); q.IsReplied() != c.isMarked ||
				w.Delegation.Status.Phase != v1alpha1.PhaseCompleted {
				t.Errorf("the reply is %s, and the question has the reply %+v", w.Delegation.Status.Phase, q.Reply)
			}
		})
	}
}

func TestReplyToAJobWithoutATask(t *testing.T) {
	ends := func(name string, w *world, phase v1alpha1.Phase, reason v1alpha1.Reason, message string) row {
		return row{name: name, world: w, want: Wait{}, writes: 1, phase: phase, reason: reason, message: message}
	}
	runRows(t,
		ends("a reply waits while a restored job may find its task",
			replyToJob(retryingJob(0)), v1alpha1.PhasePending, v1alpha1.ReasonWaitingForDelegation, "to find its task"),
		ends("a reply waits while a rebuilt job may find the task of its retry",
			replyToJob(jobBeforeRetry().at(retryDue).advance()),
			v1alpha1.PhasePending, v1alpha1.ReasonWaitingForDelegation, "to find its task"),
		ends("a reply is rejected if the job has attempted its retry",
			replyToJob(jobBeforeRetry().at(retryDue).sendNext(wire.NotSent).advance()), v1alpha1.PhaseRejected,
			v1alpha1.ReasonQuestionClosed, ""),
		ends("a reply is rejected if the job was canceled before its first attempt",
			replyToJob(retryingJob(0).withCancel().advance()), v1alpha1.PhaseRejected, v1alpha1.ReasonQuestionClosed,
			"has ended"),
	)
}

func TestClaimHasAPreviewOfTheReply(t *testing.T) {
	text := func(s string) v1alpha1.Part { return v1alpha1.Part{Text: &s} }
	data := v1alpha1.Part{Data: &apiextensionsv1.JSON{Raw: []byte(`{"approved":true}`)}}
	secret := v1alpha1.Part{
		ValueFrom: &v1alpha1.ValueSource{SecretKeyRef: &v1alpha1.KeyReference{Name: "login", Key: "password"}},
	}
	for _, c := range []struct {
		name  string
		parts []v1alpha1.Part
		want  string
	}{
		{"texts and data are joined", []v1alpha1.Part{text("yes"), data}, `yes {"approved":true}`},
		{"a valueFrom isn't shown", []v1alpha1.Part{secret, text("use this")}, "use this"},
		{
			"all parts together have at most 256 bytes",
			[]v1alpha1.Part{text(strings.Repeat("a", 255)), text("bc")},
			strings.Repeat("a", 255) + " ",
		},
		{"no character is broken", []v1alpha1.Part{text(strings.Repeat("€", 100))}, strings.Repeat("€", 85)},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := replyTo(v1alpha1.TaskStateInputRequired)
			w.Delegation.Spec.Message.Parts = c.parts
			if claim := w.advance().Related.Job.Status.LatestQuestion().Reply; claim == nil || claim.Preview != c.want {
				t.Fatalf("the claim is %+v, want the preview %q", claim, c.want)
			}
			w.journalled(1).task(wire.SendMessage, "t-5a", v1alpha1.TaskStateWorking, start.Add(time.Second)).advance()
			if q := w.Related.Job.Status.LatestQuestion(); !q.IsReplied() || q.Reply.Preview != c.want {
				t.Errorf("the accepted reply is %+v, want the preview %q", q.Reply, c.want)
			}
		})
	}
}

func TestReplyAfterARestoreOrRebuild(t *testing.T) {
	rejected := func(name string, w *world, why string) row {
		return resting(name, w, v1alpha1.PhaseRejected, v1alpha1.ReasonQuestionClosed, names(why))
	}
	fromGit := func(job *world) *world {
		return replyToJob(job).
			withSpec(func(s *v1alpha1.DelegationSpec) { s.Continues = nameLatestQuestion(askingJob().Delegation) })
	}
	overtaken := askingTask(firstQuestion, withHistory("r-1"))
	lost := replyToJob(askingJob()).deduplicating().sendNext(wire.Ambiguous).advance().at(time.Minute)
	repeating := askingJob().polled(askingTask(firstQuestion, withHistory("r-1"))).advance()
	askedAgain := askingTask(firstQuestion, withHistory("r-1"), func(t *wire.Task) { t.State = v1alpha1.TaskStateAuthRequired })
	runRows(t,
		calling("an earlier reply is sent if the history shows that its question is still open",
			fromGit(rebuiltJob(withHistory())), wire.SendMessage),
		rejected("an earlier reply is rejected if the history shows that the same words are a later question",
			fromGit(rebuiltJob(withHistory("r-1"))),
			"asking something else"),
		rejected("an earlier reply is rejected if the position of the question is uncertain",
			fromGit(rebuiltJob()), "asking something else"),
		calling("a new reply is sent although the position is uncertain", replyToJob(rebuiltJob()), wire.SendMessage),
		rejected("a reply is rejected if the poll shows a reply that the job's status lacks",
			replyToJob(askingJob()).polled(overtaken), "asking something else"),
		rejected("a reply to a repeated question is rejected if the task has gone on",
			replyToJob(repeating).polled(askedAgain), "asking something else"),
		resting("a reply waits while the task is too large to show its question",
			replyToJob(askingJob()).polled(askingTask("", withoutMessage, func(t *wire.Task) { t.Truncated = true })),
			v1alpha1.PhasePending, v1alpha1.ReasonAgentUnreachable, names(wire.CodeResponseTooLarge)),
		resting("no replay is sent if the poll shows another reply",
			lost.polled(overtaken), v1alpha1.PhaseUnknown, v1alpha1.ReasonOutcomeUnknown),
	)
}

func TestRefusedDeletedOrResentReply(t *testing.T) {
	const input = v1alpha1.TaskStateInputRequired
	refused := func(state v1alpha1.TaskState, n int32) *world {
		w := replyTo(input).claimed().recorded(1, wire.NotSent).journalled(n).result(wire.SendMessage, wire.Refused).attempt(n)
		w.Delegation.Status.Attempts = n - 1
		w.Result.Task = &wire.Task{ID: "t-5a", State: state}
		return w.notFound()
	}
	invalid := refused(input, 2)
	invalid.Calls[CallKey{Operation: wire.SendMessage}].Code = wire.CodeContentTypeNotSupported
	open := replyTo(input).claimed().deduplicating().recorded(1, wire.Ambiguous).journalled(2).
		result(wire.SendMessage, wire.Refused).attempt(2)
	open.Result.Task = &wire.Task{ID: "t-5a", State: v1alpha1.TaskStateWorking}
	open.Agent.Retention = time.Hour
	under := replyTo(input).claimed().journalledBy("other", 1).deleted(0)
	orphan := edited(replyTo(input).claimed().journalledBy("other", 1).deleted(0), func(d *v1alpha1.Delegation) {
		d.Spec.DeletionPolicy = v1alpha1.DeletionOrphan
	})
	again := replyTo(input).claimed().lookup(v1alpha1.LookupNone).recorded(1, wire.Ambiguous)
	again.Delegation.Status.Delivery.Resolution = &v1alpha1.ResolutionStatus{Action: v1alpha1.ResolutionResend, Attempt: 1}
	again.askedAgain().result(wire.GetTask, wire.Accepted)
	lost := replyTo(input).claimed().lookup(v1alpha1.LookupNone).recorded(1, wire.Ambiguous).at(time.Hour).
		result(wire.GetTask, wire.Absent)
	lost.Delegation.Spec.Continues.Digest, lost.Result.Since = lost.Related.Job.Status.OpenQuestion().Digest, lost.Now.Add(-taskLostAfter)
	lost.Delegation.Status.Delivery.Resolution = again.Delegation.Status.Delivery.Resolution
	unknown := func() *world {
		return replyToJob(askingJob()).sendNext(wire.Ambiguous).advance().at(time.Hour).verified().advance()
	}
	unclaimed := func() *world {
		w := unknown().resolved(v1alpha1.ResolutionResend, "")
		w.write()
		w.Related.Job.Status.LatestQuestion().Reply = nil
		return w
	}
	adopting := unknown().resolved(v1alpha1.ResolutionAdopt, "t-other").
		polled(&wire.Task{ID: "t-other", State: v1alpha1.TaskStateWorking})
	runRows(t,
		row{
			name:   "a reply that a working task refuses isn't shown as unsent if an earlier attempt is open",
			world:  open,
			want:   Wait{},
			writes: 2,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
			check:  delivered(metav1.ConditionUnknown),
		},
		row{
			name:    "a reply that an asking task refuses 15 times waits for the next attempt",
			world:   refused(input, 15),
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhasePending,
			reason:  v1alpha1.ReasonAgentBusy,
			message: "isn't accepting messages",
		},
		row{
			name:    "a reply that an asking task refuses 16 times is rejected",
			world:   refused(input, 16),
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseRejected,
			reason:  v1alpha1.ReasonRejected,
			message: "the agent refused the reply",
		},
		row{
			name:    "a reply whose content an asking task refuses is rejected immediately",
			world:   invalid,
			want:    Wait{},
			writes:  1,
			phase:   v1alpha1.PhaseRejected,
			reason:  v1alpha1.ReasonRejected,
			message: "the detail",
		},
		row{
			name:   "a deleted reply with an attempt in doubt is recovered before it loses its finalizer",
			world:  under,
			want:   Call{Operation: wire.GetTask},
			writes: 1,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
		},
		row{
			name:   "a deleted reply with an attempt in doubt is recovered even with policy Orphan",
			world:  orphan,
			want:   Call{Operation: wire.GetTask},
			writes: 1,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
		},
		row{
			name:   "a user's Resend of a reply ends as Unknown if the agent denies the task for a minute",
			world:  lost,
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseUnknown,
			reason: v1alpha1.ReasonOutcomeUnknown,
		},
		row{
			name:   "a reply is not sent again to a later question",
			world:  again,
			want:   Wait{},
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
		},
		row{
			name:          "a user's Resend of a reply claims the question again",
			world:         unclaimed(),
			want:          UpdateJob{},
			ignoresStatus: true,
		},
		resting("a user's Resend of a reply doesn't take the claim of another reply",
			unclaimed().claimedBy(otherReply(v1alpha1.PhaseSending)),
			v1alpha1.PhaseSending, v1alpha1.ReasonWaitingForDelegation),
		resting("a reply can't adopt another task than that of its job",
			adopting, v1alpha1.PhaseUnknown, v1alpha1.ReasonOutcomeUnknown),
	)
}

// TestPollWhileAnotherProcessSendsTheReply is about a reply that one process sends while another one polls the task.
func TestPollWhileAnotherProcessSendsTheReply(t *testing.T) {
	polled := func(w *world) *world {
		w.task(wire.GetTask, "t-5a", v1alpha1.TaskStateCompleted, start).Result.Task.History = []string{
			record.MessageID(w.Delegation),
		}
		return w
	}
	reply := func() *world { return replyTo(v1alpha1.TaskStateInputRequired).claimed() }
	withResult := polled(reply().journalledBy("other", 1))
	withResult.Result.Task.Artifacts = []wire.Artifact{{ID: "report"}}
	runRows(t,
		row{
			name:   "a poll without a result doesn't finish the job while another process waits for the response to the reply",
			world:  polled(reply().journalledBy("other", 1)),
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering,
		},
		row{
			name:  "a poll without a result finishes the job after the deadline of the reply's attempt",
			world: polled(reply().journalledBy("other", 1).at(timeout)),
			want:  UpdateJob{},
		},
		row{
			name:  "a poll with a result finishes the job during the attempt of another process",
			world: withResult,
			want:  UpdateJob{},
		},
		row{
			name:   "a reply that is found without an attempt writes its own status before that of the job",
			world:  polled(reply()),
			want:   UpdateJob{},
			writes: 1,
		},
	)
}

func TestResponseDoesNotReplaceTheClaimOfAnotherReply(t *testing.T) {
	w := replyToJob(askingJob()).respondedWith(taskIn(v1alpha1.TaskStateWorking)).
		claimedBy(otherReply(v1alpha1.PhaseSending)).advance()
	if claim := record.Summarize(w.Related.Job).LatestClaim(); claim.Name != "other" {
		t.Errorf("the claim is %+v, want that of the other reply", claim)
	}
}

func TestClaimReportsThatThePreviewOmitsRequestMetadata(t *testing.T) {
	w := replyTo(v1alpha1.TaskStateInputRequired)
	w.Delegation.Spec.Message.Parts = []v1alpha1.Part{{Text: new("no")}}
	w.Delegation.Spec.RequestMetadata = &apiextensionsv1.JSON{Raw: []byte(`{"approved":true}`)}
	if claim := record.Summarize(w.advance().Related.Job).LatestClaim(); !claim.HasMore {
		t.Error("hasMore is false, want true")
	}
}

func TestClaimReportsWhetherThePreviewOmitsAPartOfTheReply(t *testing.T) {
	text := v1alpha1.Part{Text: new("no")}
	annotated, approval := text, &apiextensionsv1.JSON{Raw: []byte(`{"approved":true}`)}
	annotated.Metadata = approval
	for name, c := range map[string]struct {
		parts []v1alpha1.Part
		want  bool
	}{
		"text and data":             {[]v1alpha1.Part{text, {Data: approval}}, false},
		"metadata of a part":        {[]v1alpha1.Part{annotated}, true},
		"a valueFrom before a text": {[]v1alpha1.Part{{ValueFrom: &v1alpha1.ValueSource{}}, text}, true},
	} {
		w := replyTo(v1alpha1.TaskStateInputRequired)
		w.Delegation.Spec.Message.Parts = c.parts
		if claim := record.Summarize(w.advance().Related.Job).LatestClaim(); claim.HasMore != c.want {
			t.Errorf("%s: hasMore is %t, want %t", name, claim.HasMore, c.want)
		}
	}
}
