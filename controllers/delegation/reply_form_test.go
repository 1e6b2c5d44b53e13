// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
	"github.com/delegation-dev/delegation-operator/internal/a2a/frameworks"
	"github.com/delegation-dev/delegation-operator/internal/message"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// An earlier format sent words to a bare interrupt as they were written. A replay needs the same body.
func TestWordsInDoubtKeepTheirEncodingAtAnUntypedQuestion(t *testing.T) {
	request := forms.Read(frameworks.FormByFilename("langgraph-interrupts.json"), []byte(`[{"value":"To which city?"}]`))
	envelope := record.Envelope{MessageID: "m-1", TaskID: "t-1", Encoding: record.LatestEncoding}

	for _, text := range []string{"Lisbon", "approve", "42"} {
		t.Run(text, func(t *testing.T) {
			reply := &v1alpha1.Delegation{}
			reply.Spec.Continues = &v1alpha1.QuestionReference{Name: "job"}
			reply.Spec.Message.Parts = []v1alpha1.Part{{Text: &text}}
			attempted, err := message.BuildAs(reply, reply.Spec.JobSpec, envelope, nil)
			assert.Same(t, "error of the first build", err, nil)
			attempt := &record.Attempt{Number: 1, Deadline: time.Now(), Body: attempted.Digest}
			assert.Same(t, "error of the journal", record.SetJournal(reply, record.Journal{Attempt: attempt}), nil)

			inputs := &inputReader{delegation: reply}
			spec, err := inputs.encodeReply(t.Context(), outgoing{JobSpec: reply.Spec.JobSpec}, request, envelope)

			assert.Same(t, "error", err, nil)
			assert.Equal(t, "message", spec.Message, reply.Spec.Message)
		})
	}
}
