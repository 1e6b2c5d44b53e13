// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// put creates a Delegation with a status. more has further members of the status. It needs a scene without a manager.
func (s scene) put(b *harness.DelegationBuilder, phase v1alpha1.Phase, reason v1alpha1.Reason, more string) {
	d := b.Build()
	s.Create(d)
	s.Kubectl("patch", "dlg", d.Name, "--subresource=status", "--type=merge",
		"-p", fmt.Sprintf(`{"status":{"observedGeneration":1,"phase":%q,%s
		"conditions":[{"type":"Ready","status":"False","reason":%q,"message":"because of %[3]s","lastTransitionTime":"2026-01-01T00:00:00Z"}]}}`,
			phase, more, reason))
}

// expectInOrder checks the text of a page.
func expectInOrder(t *testing.T, address string, texts ...string) {
	t.Helper()
	page := strings.Join(strings.Fields(regexp.MustCompile(`<[^>]*>`).ReplaceAllString(request(t, address, "").body, " ")), " ")
	rest, isFound := page, false
	for _, text := range texts {
		if _, rest, isFound = strings.Cut(rest, text); !isFound {
			t.Fatalf("the page lacks %q, or shows it too early: %s", text, page)
		}
	}
}

func TestListLeadsToWhatNeedsAttention(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.put(s.Delegation("late"), v1alpha1.PhaseCanceled, v1alpha1.ReasonDeadlineExceeded, `"stateMessage":"Stopped",`)
	s.put(s.Delegation("lost"), v1alpha1.PhaseCompleted, v1alpha1.ReasonResultMissing, "")
	s.put(s.Delegation("held"), v1alpha1.PhasePending, v1alpha1.ReasonSuspended, "")
	s.put(s.Delegation("queued-1"), v1alpha1.PhasePending, v1alpha1.ReasonQueued, "")
	s.put(s.Delegation("queued-2"), v1alpha1.PhasePending, v1alpha1.ReasonQueued, "")
	s.put(s.Delegation("well"), v1alpha1.PhaseCompleted, v1alpha1.ReasonCompleted, "")
	s.put(s.ReplyTo("well-reply-1", "well", harness.AnyDigest, "yes"), v1alpha1.PhaseCompleted, v1alpha1.ReasonAccepted, "")
	expectInOrder(t, s.linkOf("ben")("work"), "All&ensp;6", "State", "Failed &ensp;2",
		"Result missing", "Deadline exceeded", "because of DeadlineExceeded",
		"Suspended &ensp;1", "In progress &ensp;2", "queued-2", "Queued behind 1 job", "Completed &ensp;1")
}

func TestListsShowUserAuthorDurationAndLiteralQuestion(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	job := s.Delegation("mine").With(func(spec *v1alpha1.DelegationSpec) { spec.Author = "admin" })
	s.put(job, v1alpha1.PhaseInputRequired, v1alpha1.ReasonInputRequired, `"question":"Delete **old**?",`)

	expectInOrder(t, s.linkOf("ben")("work"), "Signed in as ben", "State Job Agent Latest Duration Created",
		"Delete **old**?", "so far", "by admin")
}

func TestScheduleShowsFailedRunsAndPromisesNoBlockedRun(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	for name, ready := range map[string]string{"blocked": "False", "failing": "True"} {
		s.Create(s.Schedule("30 6 * * *", s.Delegation(name).Build()))
		s.Kubectl("patch", "delegationschedule", name, "--subresource=status", "--type=merge", "-p",
			fmt.Sprintf(`{"status":{"nextScheduleTime":"2026-01-02T06:30:00Z",
			"nextLocalTime":"2026-01-02T06:30:00Z","observedGeneration":1,"conditions":[
			{"type":"Ready","status":%q,"reason":"Any","message":"the cause","lastTransitionTime":"2026-01-01T00:00:00Z"}]}}`, ready))
	}
	s.put(s.Delegation("failing-1"), v1alpha1.PhaseFailed, v1alpha1.ReasonFailed, "")
	s.Kubectl("label", "delegation", "failing-1", v1alpha1.ScheduleLabel+"=failing")

	expectInOrder(t, s.linkOf("anna")("schedules"),
		"blocked Needs attention", "Agent finance the cause", "failing Last run failed", "Next run due 2026-01-02 06:30 UTC", "Failed failing-1")
}

func TestTimelineHasEarlierFailuresAndTheTaskThatAReplyStarted(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.put(s.Delegation("mine"), v1alpha1.PhaseWorking, v1alpha1.ReasonWorking, `"taskMetadata":{"cost":"3 EUR"},
		"retryHistory":[{"messageId":"m","reason":"Failed","message":"CRM returned 504","time":"2026-01-01T00:00:00Z"}],`)
	s.put(s.ReplyTo("mine-reply-1", "mine", harness.AnyDigest, "yes"), v1alpha1.PhaseCompleted,
		v1alpha1.ReasonOtherTaskStarted, `"startTime":"2026-01-01T00:00:00Z",`)
	expectInOrder(t, s.linkOf("ben")("conversation/mine"), "Working", " so far",
		"CRM returned 504", "Started a new task", "because of OtherTaskStarted", "cost 3 EUR")
}

func TestConversationSaysThatADeletedJobSentTheMessage(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.put(s.Delegation("mine"), v1alpha1.PhaseCompleted, v1alpha1.ReasonCompleted, `"attempts":1,"recoveredBy":"Receipt",`)

	expectInOrder(t, s.linkOf("ben")("conversation/mine"), "A deleted job sent the message", "use a new messageId")
}

func TestInboxOffersAResendOnlyIfItCanWork(t *testing.T) {
	t.Parallel()
	tests := map[string]struct {
		lastError  wire.Code
		wantResend bool
	}{
		"a reply in doubt can be resent":         {lastError: wire.CodeConnectionFailed, wantResend: true},
		"a reply whose id the agent holds can't": {lastError: wire.CodeReplayUnresolved},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			s := newScene(t)
			status := fmt.Sprintf(`"attempts":1,"delivery":{"lastError":{"code":%q}},`, tt.lastError)
			s.put(s.ReplyTo("reply", "mine", harness.AnyDigest, "yes"), v1alpha1.PhaseUnknown, v1alpha1.ReasonOutcomeUnknown, status)

			page := s.linkOf("anna")("inbox/reply")
			awaitPage(t, page, "You can then reply again")

			if got := strings.Contains(request(t, page, "").body, `value="resend"`); got != tt.wantResend {
				t.Errorf("the form offers a resend: %t; want %t", got, tt.wantResend)
			}
		})
	}
}

func TestAgentThatTakesNoWorkIsNotShownAsReady(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.startFinance()
	s.Create(s.RemoteAgent(harness.StartAgent(t).URL).Named("paused").Build())
	s.Kubectl("patch", "ra", "paused", "--type=merge", "-p", `{"spec":{"suspend":true}}`)
	agents := s.linkOf("anna")("agents")
	awaitPage(t, agents, "</svg>Suspended", "</svg>Ready")
	expectInOrder(t, agents, "paused Suspended", "finance Ready", "Skills", "After a lost response the operator")
}

func TestInboxCoversTheNamespacesThatTheUserMayRead(t *testing.T) {
	t.Parallel()
	home, other, foreign := newScene(t), newScene(t), scene{cluster.Space(t), t}
	for _, s := range []scene{other, foreign} {
		s.put(s.Delegation("mine"), v1alpha1.PhaseUnknown, v1alpha1.ReasonOutcomeUnknown, "")
	}
	home.Kubectl("create", "clusterrolebinding", home.Namespace, "--clusterrole", viewer, "--user", "auditor")
	root, _ := home.startWebUI("--shared=127.0.0.1:0", "--namespaces", home.Namespace+","+other.Namespace+","+foreign.Namespace)
	await := func(header string, wantsOther, wantsForeign bool) {
		t.Helper()
		harness.Eventually(t, harness.Patience, "the inbox", func(context.Context) (bool, string) {
			body := request(t, root+"inbox/"+home.Namespace, "", header).body
			return strings.Contains(body, "inbox/"+other.Namespace+"/mine") == wantsOther &&
				strings.Contains(body, "inbox/"+foreign.Namespace+"/mine") == wantsForeign, body
		})
	}
	ben, auditor := "Authorization: Bearer "+issueToken("ben", time.Hour), "Authorization: Bearer "+issueToken("auditor", time.Hour)
	await(ben, true, false)
	await(auditor, true, true)

	foreign.Kubectl("patch", "dlg", "mine", "--subresource=status", "--type=merge", "-p", `{"status":{"phase":"Completed","conditions":null}}`)
	await(auditor, true, false)
	other.Kubectl("delete", "rolebinding", "ben-"+approver)
	await(ben, false, false)
}
