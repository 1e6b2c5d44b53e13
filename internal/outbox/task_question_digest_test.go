// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"regexp"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestRepeatedQuestionHasAnotherDigest(t *testing.T) {
	w := newWorld(t)

	w.RepeatQuestion()

	questions := w.Delegation.Status.Questions
	if questions[0].Digest == questions[1].Digest {
		t.Errorf("both questions have the digest %s, want a reply to fit only one", questions[0].Digest)
	}
}

func TestDigestOfAQuestionCoversItsPosition(t *testing.T) {
	tests := map[string]struct {
		first    func(w *world)
		second   func(w *world)
		wantSame bool
	}{
		"a rebuild keeps the digest of a question whose position is known": {
			first:    func(w *world) { w.AskQuestion() },
			second:   func(w *world) { w.FindQuestion(withHistory()) },
			wantSame: true,
		},
		"the digest covers the last user message": {
			first:  func(w *world) { w.FindQuestion(withHistory("r-1")) },
			second: func(w *world) { w.FindQuestion(withHistory("r-2")) },
		},
		"a question without a position doesn't have the digest of the first one": {
			first:  func(w *world) { w.AskQuestion() },
			second: func(w *world) { w.FindQuestion() },
		},
		"a question without a position has another digest after each rebuild": {
			first: func(w *world) { w.FindQuestion() },
			second: func(w *world) {
				w.SetClock(time.Hour)
				w.AddCall(wire.ListTasks, wire.Result{Outcome: wire.Accepted, Task: askingTask(firstQuestion)})
				w.Settle()
			},
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			first := newWorld(t)
			test.first(first)
			second := newWorld(t)
			test.second(second)

			firstDigest := first.Delegation.Status.OpenQuestion().Digest
			secondDigest := second.Delegation.Status.OpenQuestion().Digest

			if same := firstDigest == secondDigest; same != test.wantSame {
				t.Errorf("the digests are %s and %s, want the same: %t", firstDigest, secondDigest, test.wantSame)
			}
		})
	}
}

func TestConditionSuggestsAReplyWithTheQuestionsDigest(t *testing.T) {
	w := newWorld(t)

	w.AskQuestion()

	status := &w.Delegation.Status
	ready := requireCondition(t, status, v1alpha1.ConditionReady)
	assert.Contains(t, "the message", ready.Message, "digest: "+status.OpenQuestion().Digest+"}")
}

func TestDigestOfAQuestionIsNeverANumberInYAML(t *testing.T) {
	pattern := regexp.MustCompile(`^[a-f][0-9a-f]{15}$`)

	for number := range int32(100) {
		got := digestQuestion(defaultTaskID, &v1alpha1.Question{Number: number})
		if !pattern.MatchString(got) {
			t.Errorf("the digest is %s, want 16 hexadecimal digits that begin with a letter", got)
		}
	}
}
