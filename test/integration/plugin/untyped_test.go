// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"encoding/json"
	"net/url"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// askingUntyped returns the status of a job that waits at a bare interrupt of LangGraph.
func askingUntyped() v1alpha1.DelegationStatus {
	const interrupts = `[{"value":"Pay?"}]`
	return asking(v1alpha1.ArtifactStatus{Name: "langgraph-interrupts.json", Text: interrupts, Digest: digest(interrupts)})
}

func expectReplyParts(t *testing.T, s *harness.Space, job, want string) {
	t.Helper()

	parts, _ := json.Marshal(s.Get(job + "-reply-1").Spec.Message.Parts)
	assert.Equal(t, "the reply's parts", string(parts), want)
}

func TestRepliesToAnUntypedQuestion(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)

	tests := map[string]struct {
		// flags and form give the same reply in the plugin and in the web UI.
		flags     string
		form      url.Values
		wantParts string
	}{
		"approval": {
			flags:     "--approve",
			form:      url.Values{"choice": {"approve"}},
			wantParts: `[{"data":{"resume":true}}]`,
		},
		"rejection": {
			flags:     "--reject late",
			form:      url.Values{"choice": {"reject"}, "text": {"late"}},
			wantParts: `[{"text":"reject"},{"text":"late"}]`,
		},
		"value": {
			flags:     "--value Lisbon",
			form:      url.Values{"choice": {"value"}, "text": {"Lisbon"}},
			wantParts: `[{"data":{"resume":"Lisbon"}}]`,
		},
	}
	for name, tc := range tests {
		t.Run(name+" in the plugin", func(t *testing.T) {
			s := s.In(t)
			createWithStatus(t, s, s.Delegation(name).Build(), askingUntyped())

			requireOutput(t, s, "reply "+name+" "+tc.flags, exitSuccess, "a rejection cancels the task")

			expectReplyParts(t, s, name, tc.wantParts)
		})
		t.Run(name+" in the web UI", func(t *testing.T) {
			s := s.In(t)
			createWithStatus(t, s, s.Delegation("web-"+name).Build(), askingUntyped())
			ui := startWebUI(t, s)
			ui.expect("inbox/web-"+name, "Send true", "Send my input as the value", "Reject, and cancel the task")

			tc.form.Set("digest", harness.AnyDigest)
			ui.read("inbox/web-"+name, tc.form)

			expectReplyParts(t, s, "web-"+name, tc.wantParts)
		})
	}
}

func TestWordsAreRefusedAtAnUntypedQuestion(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	createWithStatus(t, s, s.Delegation("pay").Build(), askingUntyped())

	expectOutput(t, s, "reply pay Nein", exitError, "may take any words as a yes", "(--approve | --reject | --value VALUE)")

	page := startWebUI(t, s).read("inbox/pay", url.Values{"digest": {harness.AnyDigest}, "text": {"Nein"}})
	assert.Contains(t, "the page", page, "Nothing was sent")
}

func TestAnEmptyQuestionHasNothingToApprove(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	status := asking()
	status.Question = ""
	status.Questions[0].Preview = ""
	createWithStatus(t, s, s.Delegation("empty").Build(), status)

	expectOutput(t, s, "reply empty --approve --yes", exitError, "nothing to approve", "(--reject | --value TEXT | --data JSON)")

	ui := startWebUI(t, s)
	ui.expect("inbox/empty", "nothing to approve", "Reject, and cancel the task", "--data JSON")
	ui.expectNot("inbox/empty", "Send true")
	approval := url.Values{"digest": {harness.AnyDigest}, "choice": {"approve"}}
	assert.Contains(t, "the page", ui.read("inbox/empty", approval), "Nothing was sent")

	requireOutput(t, s, "reply empty --value Leeds", exitSuccess, "empty-reply-1 created")
	expectReplyParts(t, s, "empty", `[{"text":"\"Leeds\""}]`)
}
