// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

func TestQuestionWithoutAReply(t *testing.T) {
	const asks = v1alpha1.PhaseInputRequired
	first := showsQuestion(1, firstQuestion, false)
	longer := func(t *wire.Task) { t.MessageParts[0].Content = []byte(firstQuestion + " EUR 9999") }
	link := func(query string) func(*wire.Task) {
		return func(t *wire.Task) {
			t.MessageParts = append(t.MessageParts, wire.ArtifactPart{URL: "https://example.com/draft?" + query})
		}
	}
	runRows(t,
		jobRow("the same question isn't written again", askingJob().polled(askingTask(firstQuestion)), 0, asks, first),
		jobRow("a newer timestamp isn't written",
			askingJob(withTime(0)).polled(askingTask(firstQuestion, withTime(time.Second))), 0, asks, first),
		jobRow("another id of the message isn't written",
			askingJob().polled(askingTask(firstQuestion, withOtherID)), 0, asks, first),
		jobRow("another query of a link isn't written",
			askingJob(link("signature=1")).polled(askingTask(firstQuestion, link("signature=2"))), 0, asks, first),
		jobRow("a poll that lacks the artifacts isn't written",
			askingJob(withDraft("one")).polled(askingTask(firstQuestion)), 0, asks, first),
		jobRow("a poll that lacks the message isn't written",
			askingJob().polled(askingTask("", withoutMessage)), 0, asks, first),
		jobRow("a change beyond the preview is written to the same question",
			askingJob().polled(askingTask(firstQuestion, longer)), 1, asks, first),
		jobRow("other artifacts are written to the same question",
			askingJob(withDraft("one")).polled(askingTask(firstQuestion, withDraft("two"))), 1, asks, first),
		jobRow("another text without a timestamp is the same question in other words",
			askingJob().polled(askingTask(nextQuestion)), 1, asks,
			showsQuestion(1, nextQuestion, false)),
		jobRow("another text with a newer timestamp is the next question",
			askingJob(withTime(0)).polled(askingTask(nextQuestion, withTime(time.Second))), 1, asks,
			showsQuestion(2, nextQuestion, false)),
		jobRow("the same text after the task has worked is the next question",
			askingJob().polled(taskIn(v1alpha1.TaskStateWorking)).advance().polled(askingTask(firstQuestion)), 1, asks,
			showsQuestion(2, firstQuestion, false)),
	)
}

func TestQuestionAfterAReply(t *testing.T) {
	const asks, works = v1alpha1.PhaseInputRequired, v1alpha1.PhaseWorking
	closed := showsQuestion(1, "", false)
	due := start.Add(repeatAfter).Truncate(time.Second).Sub(start)
	pollsAtRepeat := func(t *testing.T, step Step, _ *v1alpha1.DelegationStatus) {
		if wait, _ := step.(Wait); !wait.Poll || !wait.Until.Equal(start.Add(due)) {
			t.Errorf("the next step is %+v, want a poll 30 seconds after the reply", step)
		}
	}
	slowPoll := repliedJob().at(time.Minute).polled(askingTask(firstQuestion))
	slowPoll.Result.Started = start.Add(time.Second)
	wantsCredentials := func(t *wire.Task) { t.State = v1alpha1.TaskStateAuthRequired }
	runRows(t,
		jobRow("the job is Working while the task still shows the question",
			repliedJob().at(due-time.Second).polled(askingTask(firstQuestion)), 0, works,
			all(closed, pollsAtRepeat)),
		jobRow("a newer timestamp isn't a new question",
			repliedJob(withTime(0)).polled(askingTask(firstQuestion, withTime(time.Second))), 0, works, closed),
		jobRow("a further artifact isn't a new question",
			repliedJob(withDraft("one")).polled(askingTask(firstQuestion, withDraft("two"))), 0, works, closed),
		jobRow("another text is a new question",
			repliedJob().polled(askingTask(nextQuestion)), 1, asks, showsQuestion(2, nextQuestion, false)),
		jobRow("another id of the message is a new question",
			repliedJob().polled(askingTask(firstQuestion, withOtherID)), 1, asks,
			showsQuestion(2, firstQuestion, false)),
		jobRow("other artifacts are a new question if the task asks without a message",
			repliedJob(withoutMessage, withDraft("one")).polled(askingTask("", withoutMessage, withDraft("two"))), 1,
			asks, showsQuestion(2, "", false)),
		jobRow("a request for credentials is a new question",
			repliedJob().polled(askingTask(firstQuestion, wantsCredentials)), 1, v1alpha1.PhaseAuthRequired,
			showsQuestion(2, firstQuestion, false)),
		jobRow("the same question is repeated after 30 seconds",
			repliedJob().at(due).polled(askingTask(firstQuestion)), 1, asks,
			showsQuestion(2, firstQuestion, true)),
		jobRow("a repeated question has no text that the poll lacks",
			repliedJob().at(due).polled(askingTask("", withoutMessage)), 1, asks,
			showsQuestion(2, "", true)),
		jobRow("a poll that began before the 30 seconds doesn't repeat the question", slowPoll, 0, works, closed),
		jobRow("a repeated question isn't repeated again without a reply",
			repeatingJob().at(time.Hour).polled(askingTask(firstQuestion)), 0, asks,
			showsQuestion(2, firstQuestion, true)),
		jobRow("a repeated question is dropped when the task works",
			repeatingJob().polled(taskIn(v1alpha1.TaskStateWorking)), 1, works, closed),
		jobRow("a slow agent's next question replaces the repeated one",
			repeatingJob().polled(askingTask(nextQuestion, withOtherID)), 1, asks,
			showsQuestion(2, nextQuestion, false)),
	)
}

// An agent may forget a task when it ends, and return the result only in its response to the reply.
func TestTaskIsNotLostWhileTheResponseToAReplyMayCome(t *testing.T) {
	absent := wire.Result{Outcome: wire.Absent}
	job := askingJob().add(CallKey{wire.GetTask, "t-5a"}, absent).at(taskLostAfter).add(CallKey{wire.GetTask, "t-5a"}, absent)
	job.Related.ReplySending = true
	if phase := job.advance().Delegation.Status.Phase; phase.Finished() {
		t.Errorf("the job is %s while its reply is being sent", phase)
	}
	job.Related.ReplySending = false
	if phase := job.advance().Delegation.Status.Phase; phase != v1alpha1.PhaseFailed {
		t.Errorf("the job is %s after the reply, want Failed", phase)
	}
}

func TestRepeatedQuestionHasAnotherDigest(t *testing.T) {
	if q := repeatingJob().Delegation.Status.Questions; q[0].Digest == q[1].Digest {
		t.Error("a reply to the first question would also fit the repeated one")
	}
}

func TestStatusKeepsTheLatestQuestions(t *testing.T) {
	w := askingJob()
	for range maxQuestions + 2 {
		w.polled(taskIn(v1alpha1.TaskStateWorking)).advance().polled(askingTask(nextQuestion)).advance()
	}
	if q := w.Delegation.Status.Questions; len(q) != maxQuestions || q[0].Number != 4 {
		t.Errorf("the status has %d questions from number %d, want %d from 4", len(q), q[0].Number, maxQuestions)
	}
}

// Some agents show the result or the next question only in the response to the reply.
func TestJobWaitsForTheResponseToAReply(t *testing.T) {
	const asks, completed = v1alpha1.PhaseInputRequired, v1alpha1.PhaseCompleted
	// during is the job after its reply has claimed the question, and has got so far.
	during := func(progress func(reply *world)) *world {
		job := askingJob()
		reply := replyToJob(job).deduplicating().advance()
		progress(reply)
		job.Related.Replier = reply.Delegation
		return job
	}
	inFlight := func() *world { return during(func(reply *world) { reply.sendNext(wire.Accepted) }) }
	after := func(outcome wire.Outcome) *world {
		return during(func(reply *world) { reply.sendNext(outcome).advance() })
	}
	replays := during(func(reply *world) {
		reply.sendNext(wire.Ambiguous).advance().at(20 * time.Second).sendNext(wire.Ambiguous).advance()
	})
	unwritten := inFlight().at(time.Minute)
	unwritten.Related.ReplySending = true
	done, first := taskIn(v1alpha1.TaskStateCompleted), showsQuestion(1, firstQuestion, false)
	withReply := func(t *wire.Task) { t.History = []string{"m-71", "uid-1"} }
	runRows(t,
		jobRow("the job doesn't finish during the reply's attempt, and polls again at its deadline",
			inFlight().polled(done), 0, asks, waits(timeout)),
		jobRow("the job records no question during the reply's attempt",
			inFlight().polled(askingTask(nextQuestion, withReply)), 0, asks, first),
		jobRow("the job records that the task works during the reply's attempt",
			inFlight().polled(taskIn(v1alpha1.TaskStateWorking)), 1, v1alpha1.PhaseWorking, nil),
		jobRow("the job doesn't finish while this process has to write the response", unwritten.polled(done), 0, asks, nil),
		jobRow("the job doesn't finish while a replay may bring the lost response",
			after(wire.Ambiguous).polled(done), 0, asks, nil),
		jobRow("the job finishes after the deadline of the reply's attempt",
			inFlight().at(timeout).polled(done), 1, completed, nil),
		jobRow("further replays don't delay the end of the job", replays.at(timeout).polled(done), 1, completed, nil),
		jobRow("the job finishes if the reply has only claimed the question",
			during(func(*world) {}).polled(done), 1, completed, nil),
		jobRow("the job finishes if the reply didn't reach the agent", after(wire.NotSent).polled(done), 1, completed, nil),
		jobRow("another text is the next question if the history shows the reply",
			inFlight().at(timeout).polled(askingTask(nextQuestion, withReply)), 1, asks,
			showsQuestion(2, nextQuestion, false)),
		row{
			name:   "the reply's attempt doesn't delay a request to cancel",
			world:  inFlight().withCancel().polled(askingTask(nextQuestion)),
			want:   Call{Operation: wire.CancelTask},
			phase:  asks,
			reason: v1alpha1.ReasonInputRequired,
		},
	)
}

func TestAQuestionHasAPosition(t *testing.T) {
	const asks = v1alpha1.PhaseInputRequired
	isUncertain := func(want bool) func(*testing.T, Step, *v1alpha1.DelegationStatus) {
		return func(t *testing.T, _ Step, s *v1alpha1.DelegationStatus) {
			if q := s.LatestQuestion(); q.NumberUncertain != want {
				t.Errorf("the question is %+v, want numberUncertain %t", q, want)
			}
		}
	}
	worked := func() *world { return askingJob().polled(taskIn(v1alpha1.TaskStateWorking)).advance() }
	replied := rebuiltJob()
	replyToJob(replied).respondedWith(taskIn(v1alpha1.TaskStateWorking)).advance()
	runRows(t,
		jobRow("the replies in the history give the number",
			rebuiltJob(withHistory("r-1", "r-2")), 0, asks, all(showsQuestion(3, firstQuestion, false), isUncertain(false))),
		jobRow("the number of a found task without a history is uncertain", rebuiltJob(), 0, asks, isUncertain(true)),
		jobRow("the first number of a task that the job has made is certain", askingJob(), 0, asks, isUncertain(false)),
		jobRow("the number is uncertain if the last question had no reply of this cluster",
			worked().polled(askingTask(nextQuestion)), 1, asks, isUncertain(true)),
		jobRow("the number never falls below the recorded one",
			worked().polled(askingTask(nextQuestion, withHistory())), 1, asks, showsQuestion(2, nextQuestion, false)),
		jobRow("another text after another client's reply is the next question",
			askingJob().polled(askingTask(nextQuestion, withHistory("r-1"))), 1, asks,
			showsQuestion(2, nextQuestion, false)),
		jobRow("the same text after another client's reply is a repeated question",
			askingJob().polled(askingTask(firstQuestion, withHistory("r-1"))), 1, asks,
			showsQuestion(2, firstQuestion, true)),
		jobRow("the number of a restored job's task is uncertain",
			askingJob().restored().task(wire.SendMessage, "t-5a", v1alpha1.TaskStateInputRequired, start).advance(), 0,
			asks, isUncertain(true)),
		jobRow("the number after an uncertain one is uncertain",
			replied.polled(askingTask(nextQuestion)), 1, asks, isUncertain(true)),
	)
}

func TestDigestOfAQuestionCoversItsPosition(t *testing.T) {
	digestOf := func(job *world) string { return job.Delegation.Status.OpenQuestion().Digest }
	if digestOf(askingJob()) != digestOf(rebuiltJob(withHistory())) {
		t.Error("a rebuild changes the digest of a question whose position is known")
	}
	if digestOf(rebuiltJob(withHistory("r-1"))) == digestOf(rebuiltJob(withHistory("r-2"))) {
		t.Error("the digest doesn't cover the last user message")
	}
	if digestOf(askingJob()) == digestOf(rebuiltJob()) {
		t.Error("a question without a position has the digest of the first one")
	}
	later := oldWorld().at(time.Hour).
		add(CallKey{Operation: wire.ListTasks}, wire.Result{Outcome: wire.Accepted, Task: askingTask(firstQuestion)})
	if digestOf(rebuiltJob()) == digestOf(later.advance()) {
		t.Error("a question without a position has the same digest after each rebuild")
	}
}

func TestConditionSuggestsAReplyWithTheQuestionsDigest(t *testing.T) {
	status := &askingJob().Delegation.Status
	message := meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionReady).Message
	if want := "digest: " + status.OpenQuestion().Digest + "}"; !strings.Contains(message, want) {
		t.Errorf("the condition says %q; want a reply with %q", message, want)
	}
}

func TestDigestOfAQuestionIsNeverANumberInYAML(t *testing.T) {
	for number := range int32(100) {
		digest := digestQuestion("t-5a", &v1alpha1.Question{Number: number})
		if !regexp.MustCompile(`^[a-f][0-9a-f]{15}$`).MatchString(digest) {
			t.Errorf("the digest is %s, want 16 hexadecimal digits that begin with a letter", digest)
		}
	}
}

func TestQuestionsWithoutTimestamps(t *testing.T) {
	const input = v1alpha1.TaskStateInputRequired
	poll := func(w *world, state v1alpha1.TaskState, id, text string) {
		task := w.task(wire.GetTask, "t-5a", state, time.Time{}).Result.Task
		task.MessageID, task.Message, task.MessageParts = id, text, []wire.ArtifactPart{{Content: []byte(text)}}
		w.advance()
	}
	claim := func(w *world) *v1alpha1.Reply {
		w.Related.Replier = otherReply(v1alpha1.PhaseSending)
		q := w.Delegation.Status.LatestQuestion()
		q.Reply = &v1alpha1.Reply{Name: w.Related.Replier.Name, UID: w.Related.Replier.UID}
		return q.Reply
	}
	repeat := func(w *world) {
		claim(w).Time = stampTime(start)
		poll(w.at(time.Minute), input, "q1", "pay?")
	}
	for name, c := range map[string]struct {
		play func(*world)
		want int32
	}{
		"a repeated question with a claim and no attempt is dropped when the task moves on": {func(w *world) {
			repeat(w)
			claim(w)
			poll(w, v1alpha1.TaskStateWorking, "", "")
		}, 1},
		"a question with another message id replaces a repeated question": {func(w *world) {
			repeat(w)
			poll(w, input, "q2", "pay?")
		}, 2},
		"other words are the next question if a reply may have arrived, even without timestamps": {func(w *world) {
			claim(w)
			mustWriteJournal(w.Related.Replier, record.Journal{
				Attempt: &record.Attempt{Number: 1, Body: digest, Deadline: start, Task: "t-5a"},
			})
			poll(w.at(time.Minute), input, "q1", "ship?")
		}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			w := oldWorld().bound(v1alpha1.TaskStateWorking)
			w.Delegation.Status.StateTime = nil
			poll(w, input, "q1", "pay?")
			c.play(w)
			if q := w.Delegation.Status.LatestQuestion(); q.Number != c.want || q.Repeated {
				t.Errorf("the latest question is %+v, want number %d and not repeated", q, c.want)
			}
		})
	}
}
