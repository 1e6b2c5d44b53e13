// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/dialect/kagent"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestWorkIsFilteredAndSplitIntoPages(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	for i := range 102 {
		s.Create(s.Delegation(fmt.Sprint("run-", i)).Build())
	}
	s.Kubectl("patch", "dlg", "run-0", "--subresource=status", "--type=merge", "-p", `{"status":{"phase":"Completed"}}`)
	s.Kubectl("label", "dlg", "run-1", "run-2", "batch=september")
	work := s.linkOf("anna")("work")

	tests := map[string]struct {
		query        string
		wantRows     int
		wantNextPage bool
	}{
		"a page has 100 rows":                  {wantRows: 100, wantNextPage: true},
		"the last page has the rest":           {query: "page=2", wantRows: 2},
		"a page after the last is the last":    {query: "page=3", wantRows: 2},
		"the state filters":                    {query: "show=Completed", wantRows: 1},
		"the filter applies before the paging": {query: "show=In+progress&page=2", wantRows: 1},
		"the search ignores case":              {query: "q=RUN-10", wantRows: 3},
		"the agent filters":                    {query: "agent=other", wantRows: 0},
		"a label filters":                      {query: "label=batch%3Dseptember", wantRows: 2},
		"filters combine":                      {query: "label=batch%3Dseptember&q=run-1", wantRows: 1},
		"an invalid selector matches nothing":  {query: "label=%3D%3D", wantRows: 0},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			got := request(t, work+"?"+tc.query, "")

			assert.Equal(t, "number of rows", countRows(got), tc.wantRows)
			assert.Equal(t, "presence of a next page", strings.Contains(got.body, "Next page"), tc.wantNextPage)
		})
	}
}

// This test isn't parallel, because it loosens the schemas of the whole cluster.
func TestUndecodableJobHidesNoOther(t *testing.T) {
	s := newScene(t)
	s.Create(s.Delegation("undecodable").Build(), s.Delegation("intact").Build())
	s.WithLooseSchemas(func() {
		s.Kubectl("patch", "dlg", "undecodable", "--type=merge", "-p", `{"spec":{"notAfter":"2130-01-01t00:00:00z"}}`)
	})

	list := request(t, s.linkOf("anna")("work"), "")

	if got := countRows(list); got != 2 {
		t.Errorf("the list has %d rows, want 2:\n%s", got, list.body)
	}
}

func TestListLeadsToWhatNeedsAttention(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.createWithStatus(s.Delegation("late"), v1alpha1.PhaseCanceled, v1alpha1.ReasonDeadlineExceeded,
		`"stateMessage":"Stopped","summary":"timed out",`)
	s.createWithStatus(s.Delegation("lost"), v1alpha1.PhaseCompleted, v1alpha1.ReasonResultMissing, "")
	s.createWithStatus(s.Delegation("held"), v1alpha1.PhasePending, v1alpha1.ReasonSuspended, "")
	s.createWithStatus(s.Delegation("queued-1"), v1alpha1.PhasePending, v1alpha1.ReasonQueued, "")
	s.createWithStatus(s.Delegation("queued-2"), v1alpha1.PhasePending, v1alpha1.ReasonQueued, "")
	s.createWithStatus(s.Delegation("well"), v1alpha1.PhaseCompleted, v1alpha1.ReasonCompleted, "")
	s.createWithStatus(s.ReplyTo("well-reply-1", "well", harness.AnyDigest, "yes"), v1alpha1.PhaseCompleted, v1alpha1.ReasonAccepted, "")

	expectPageText(t, s.linkOf("ben")("work"),
		"All&ensp;6", "State",
		"Failed &ensp;2", "Result missing", "Deadline exceeded", "timed out",
		"Suspended &ensp;1",
		"In progress &ensp;2", "queued-2", "number 2 in this namespace",
		"Completed &ensp;1")
}

func TestListsShowUserAuthorDurationAndLiteralQuestion(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	job := s.Delegation("mine").With(func(spec *v1alpha1.DelegationSpec) { spec.Author = "admin" })
	s.createWithStatus(job, v1alpha1.PhaseInputRequired, v1alpha1.ReasonInputRequired, `"summary":"Delete **old**?",`)

	expectPageText(t, s.linkOf("ben")("work"), "Signed in as ben", "State Job Agent Summary Duration Created",
		"Delete **old**?", "so far", "by admin")
}

func TestScheduleShowsFailedRunsAndPromisesNoBlockedRun(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	for name, ready := range map[string]string{"blocked": "False", "failing": "True"} {
		s.Create(s.Schedule("30 6 * * *", s.Delegation(name).Build()))
		s.Kubectl("patch", "delegationschedule", name, "--subresource=status", "--type=merge", "-p",
			fmt.Sprintf(`{"status":{"nextScheduleTime":"2126-01-02T06:30:00Z",
			"nextLocalTime":"2126-01-02T06:30:00Z","observedGeneration":1,"conditions":[
			{"type":"Ready","status":%q,"reason":"Any","message":"the cause","lastTransitionTime":"2026-01-01T00:00:00Z"}]}}`, ready))
	}
	s.createWithStatus(s.Delegation("failing-1"), v1alpha1.PhaseFailed, v1alpha1.ReasonFailed, "")
	s.Kubectl("label", "delegation", "failing-1", v1alpha1.ScheduleLabel+"=failing")

	expectPageText(t, s.linkOf("anna")("schedules"),
		"blocked Needs attention", "Agent finance the cause",
		"failing Last run failed", "Next run due Jan 2, 2126, 06:30 UTC", "Failed failing-1")
}

func TestTimelineHasEarlierFailuresAndTheTaskThatAReplyStarted(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.createWithStatus(s.Delegation("mine"), v1alpha1.PhaseWorking, v1alpha1.ReasonWorking, `"taskMetadata":{"cost":"3 EUR"},
		"retryHistory":[{"messageId":"m","reason":"Failed","message":"CRM returned 504","time":"2026-01-01T00:00:00Z"}],`)
	s.createWithStatus(s.ReplyTo("mine-reply-1", "mine", harness.AnyDigest, "yes"), v1alpha1.PhaseCompleted,
		v1alpha1.ReasonOtherTaskStarted, `"startTime":"2026-01-01T00:00:00Z",`)

	expectPageText(t, s.linkOf("ben")("conversation/mine"), "Working", " so far",
		"CRM returned 504", "Started a new task", "because of OtherTaskStarted", "cost 3 EUR")
}

func TestConversationSaysThatADeletedJobSentTheMessage(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.createWithStatus(s.Delegation("mine"), v1alpha1.PhaseCompleted, v1alpha1.ReasonCompleted, `"attempts":1,"recoveredBy":"Receipt",
		"delivery":{"firstAttemptTime":"2026-01-01T00:00:00Z"},`)

	expectPageText(t, s.linkOf("ben")("conversation/mine"), "a deleted job sent this message", "use a new messageId")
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
			reply := s.ReplyTo("reply", "mine", harness.AnyDigest, "yes")
			s.createWithStatus(reply, v1alpha1.PhaseUnknown, v1alpha1.ReasonOutcomeUnknown, status)

			page := s.linkOf("anna")("inbox/reply")
			awaitPage(t, page, "You can then reply again")

			if got := strings.Contains(request(t, page, "").body, `value="resend"`); got != tt.wantResend {
				t.Errorf("the form offers a resend: %t; want %t", got, tt.wantResend)
			}
		})
	}
}

func TestInboxOffersNoReplyToAFormThatItCannotRead(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.StartManager()
	s.startScripted("finance", task("INPUT_REQUIRED", "May I?", object{kagent.HITLExtension: object{"type": "future_request"}}))

	s.ask(s.Delegation("mine"))

	page := s.linkOf("anna")("inbox/mine")
	awaitPage(t, page, "You can't reply here", "--part JSON")
	assert.Omits(t, "page", request(t, page, "").body, `<form id="reply-`)
}

func TestInboxShowsTheRequestMetadataBesideTheQuestion(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.StartManager()
	s.Create(s.RemoteAgent(harness.StartScriptedAgent(t, harness.Switches{}).URL).Build())

	s.ask(s.Script("mine", "ask=Refund?").With(func(spec *v1alpha1.DelegationSpec) {
		spec.RequestMetadata = &apiextensionsv1.JSON{Raw: []byte(`{"customer":"c-17"}`)}
	}))

	page := s.linkOf("ben")("inbox/mine")
	awaitPage(t, page, `<form id="reply-`)
	expectPageText(t, page, "Refund?", "request metadata", "customer", "c-17")
}

func TestAgentThatTakesNoWorkIsNotShownAsReady(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.startFinance()
	s.Create(s.RemoteAgent(harness.StartAgent(t).URL).Named("paused").Build())
	s.Kubectl("patch", "remoteagent", "paused", "--type=merge", "-p", `{"spec":{"suspend":true}}`)
	agents := s.linkOf("anna")("agents")
	awaitPage(t, agents, "</svg>Suspended", "</svg>Ready")
	expectPageText(t, agents, "paused Suspended", "finance Ready", "Skills", "After a lost response the operator")
}

func TestInboxCoversTheNamespacesThatTheUserMayRead(t *testing.T) {
	t.Parallel()
	home := newScene(t)
	other := newScene(t)
	foreign := scene{Space: cluster.Space(t), t: t} // ben has no role here
	for _, s := range []scene{other, foreign} {
		s.createWithStatus(s.Delegation("mine"), v1alpha1.PhaseUnknown, v1alpha1.ReasonOutcomeUnknown, "")
	}
	home.Kubectl("create", "clusterrolebinding", home.Namespace, "--clusterrole", viewer, "--user", "auditor")
	root, _ := home.startWebUI("--shared=127.0.0.1:0", "--namespaces", home.Namespace+","+other.Namespace+","+foreign.Namespace)
	ben := bearer("ben")
	auditor := bearer("auditor")

	awaitInbox := func(user string, want ...string) {
		t.Helper()
		harness.Eventually(t, harness.Patience, fmt.Sprint("the inbox to cover ", want), func(context.Context) (bool, string) {
			body := request(t, root+"inbox/"+home.Namespace, "", user).body

			var got []string
			for _, namespace := range []string{other.Namespace, foreign.Namespace} {
				if strings.Contains(body, "inbox/"+namespace+"/mine") {
					got = append(got, namespace)
				}
			}

			return slices.Equal(got, want), body
		})
	}

	awaitInbox(ben, other.Namespace)
	awaitInbox(auditor, other.Namespace, foreign.Namespace)

	foreign.Kubectl("patch", "dlg", "mine", "--subresource=status", "--type=merge", "-p",
		`{"status":{"phase":"Completed","conditions":null}}`)
	awaitInbox(auditor, other.Namespace)

	other.Kubectl("delete", "rolebinding", "ben-"+approver)
	awaitInbox(ben)
}
