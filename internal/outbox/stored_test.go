// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/tidwall/gjson"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/decode"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// The test starts from the agent's JSON, because the digest covers the decoded parts. It therefore changes if another
// form recognizes the question.
func TestStoredQuestionDigests(t *testing.T) {
	const confirmation = `{"id":"adk-1","name":"adk_request_confirmation","args":{"originalFunctionCall":{"name":"pay","args":{"sum":1}}}}`

	tests := map[string]struct {
		parts string
		// members are further members of the task.
		members string
		want    string
	}{
		"a text":        {parts: `{"text":"Pay?"}`, want: "e28836fb9021f4fb"},
		"data":          {parts: `{"data":{"to":"ACME","sum":1}}`, want: "eafd7298270d1143"},
		"a signed link": {parts: `{"url":"https://example.com/a.pdf?s=1","filename":"a.pdf"}`, want: "d84b7d3b5fc480ae"},
		"an artifact":   {members: `,"artifacts":[{"artifactId":"a-1","parts":[{"text":"Pay?"}]}]`, want: "cc4668ce7d0b6cad"},
		"a text after the model's words": {
			parts:   `{"text":"Pay?"}`,
			members: `,"history":[{"messageId":"m-0","role":"ROLE_AGENT","parts":[{"text":"It is due."}]}]`,
			want:    "e28836fb9021f4fb",
		},
		"a text in a history": {
			members: `,"history":[{"messageId":"m-0","role":"ROLE_AGENT","parts":[{"text":"Go?"}]}]`,
			want:    "f4df9a33bf105d9e",
		},
		"a schema":           {parts: `{"data":{"type":"object","properties":{"sum":{"type":"number"}}}}`, want: "fc049d0a513a5e0b"},
		"ADK's confirmation": {parts: `{"data":` + confirmation + `,"metadata":{"adk_type":"function_call"}}`, want: "d936f91ca78a027b"},
		"a confirmation of kagent's Python runtimes": {
			parts: `{"data":` + confirmation + `,"metadata":{"kagent_type":"function_call"}}`,
			want:  "ff7d71b274ab4080",
		},
		"a confirmation of kagent's Go runtime": {
			parts:   `{"data":` + confirmation + `,"metadata":{"adk_type":"function_call"}}`,
			members: `,"metadata":{"adk_app_name":"finance__NS__payer"}`,
			want:    "ff7d71b274ab4080",
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			status := `{"state":"TASK_STATE_INPUT_REQUIRED","message":{"messageId":"m-1","role":"ROLE_AGENT","parts":[` + tc.parts + `]}}`
			task := decode.TaskResult(gjson.Parse(`{"id":"t-1","contextId":"c-1","status":`+status+tc.members+`}`), "t-1").Task
			question := &v1alpha1.Question{Number: 1}

			question.Internal.Fingerprint = fingerprintQuestion(task)

			assert.Stored(t, "the digest", digestQuestion(task.ID, question), tc.want)
		})
	}
}

func TestStoredQuestionDigestWithUncertainNumber(t *testing.T) {
	question := &v1alpha1.Question{Number: 2, Time: metav1.NewTime(time.Unix(1790000000, 0))}
	question.Internal.NumberUncertain = true
	question.Internal.Fingerprint = v1alpha1.QuestionFingerprint{Message: "a", Artifacts: "b", LastUserMessageID: "order-17"}

	assert.Stored(t, "the digest", digestQuestion("t-1", question), "dc57aed69c216841")
}
