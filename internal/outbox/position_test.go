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
	"github.com/delegation-dev/delegation-operator/internal/agent/wire"
)

// withHistory gives a task a history of user messages: the job's, and the replies.
func withHistory(replies ...string) func(*wire.Task) {
	return func(t *wire.Task) {
		t.History = append([]string{"m-71"}, replies...)
		for _, id := range t.History {
			t.UserMessages = append(t.UserMessages, wire.UserMessage{ID: id})
		}
	}
}

// rebuiltJob has found a task that asks, and hasn't seen it begin.
func rebuiltJob(changes ...func(*wire.Task)) *world {
	w := newWorld()
	w.Delegation.Name, w.Delegation.UID = "job", "uid-job"
	return w.add(CallKey{Operation: ListTasks}, wire.Exchange{Outcome: wire.Accepted, Task: askingTask(firstQuestion, changes...)}).advance()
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
	runRows(t,
		jobRow("the replies in the history give the number", rebuiltJob(withHistory("r-1", "r-2")), 0, asks, all(showsQuestion(3, firstQuestion, false), isUncertain(false))),
		jobRow("the number of a found task without a history is uncertain", rebuiltJob(), 0, asks, isUncertain(true)),
		jobRow("the first number of a task that the job has made is certain", askingJob(), 0, asks, isUncertain(false)),
		jobRow("the number is uncertain if the last question had no reply of this cluster", worked().polled(askingTask(nextQuestion)), 1, asks, isUncertain(true)),
		jobRow("the number never falls below the recorded one", worked().polled(askingTask(nextQuestion, withHistory())), 1, asks, showsQuestion(2, nextQuestion, false)),
		jobRow("another text after another client's reply is the next question", askingJob().polled(askingTask(nextQuestion, withHistory("r-1"))), 1, asks,
			showsQuestion(2, nextQuestion, false)),
		jobRow("the same text after another client's reply is a repeated question", askingJob().polled(askingTask(firstQuestion, withHistory("r-1"))), 1, asks,
			showsQuestion(2, firstQuestion, true)),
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
}

func TestReplyAfterARestoreOrRebuild(t *testing.T) {
	rejected := func(name string, w *world, why string) row {
		return resting(name, w, v1alpha1.PhaseRejected, v1alpha1.ReasonQuestionClosed, names(why))
	}
	fromGit := func(job *world) *world {
		return replyToJob(job).withSpec(func(s *v1alpha1.DelegationSpec) { s.Continues = nameLatestQuestion(askingJob().Delegation) })
	}
	overtaken := askingTask(firstQuestion, withHistory("r-1"))
	lost := replyToJob(askingJob()).deduplicating().sendNext(wire.Ambiguous).advance().at(time.Minute)
	repeating := askingJob().polled(askingTask(firstQuestion, withHistory("r-1"))).advance()
	askedAgain := askingTask(firstQuestion, withHistory("r-1"), func(t *wire.Task) { t.State = v1alpha1.TaskStateAuthRequired })
	runRows(t,
		calling("an earlier reply is sent if the history shows that its question is still open", fromGit(rebuiltJob(withHistory())), SendMessage),
		rejected("an earlier reply is rejected if the history shows that the same words are a later question", fromGit(rebuiltJob(withHistory("r-1"))),
			"asks something else"),
		rejected("an earlier reply is rejected if the position of the question is uncertain", fromGit(rebuiltJob()), "asks something else"),
		calling("a new reply is sent although the position is uncertain", replyToJob(rebuiltJob()), SendMessage),
		rejected("a reply is rejected if the poll shows a reply that the job's status lacks", replyToJob(askingJob()).polled(overtaken), "asks something else"),
		rejected("a reply to a repeated question is rejected if the task has gone on", replyToJob(repeating).polled(askedAgain), "asks something else"),
		resting("a reply waits while the task is too large to show its question",
			replyToJob(askingJob()).polled(askingTask("", withoutMessage, func(t *wire.Task) { t.IsCutOff = true })),
			v1alpha1.PhasePending, v1alpha1.ReasonAgentUnreachable, names(wire.CodeResponseTooLarge)),
		resting("no copy is sent if the poll shows another reply", lost.polled(overtaken), v1alpha1.PhaseUnknown, v1alpha1.ReasonOutcomeUnknown),
	)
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
		if digest := digestQuestion("t-5a", &v1alpha1.Question{Number: number}); !regexp.MustCompile(`^[a-f][0-9a-f]{15}$`).MatchString(digest) {
			t.Errorf("the digest is %s, want 16 hexadecimal digits that begin with a letter", digest)
		}
	}
}
