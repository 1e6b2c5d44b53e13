// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"context"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestWebUIShowsARetriedJobAsOneSuccess(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{})
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Script("mine", "fail=2").With(func(spec *v1alpha1.DelegationSpec) {
		spec.Retry = &v1alpha1.RetryPolicy{Limit: 2, Backoff: metav1.Duration{Duration: time.Second}}
	}).Build())
	s.AwaitPhase("mine", v1alpha1.PhaseCompleted)
	base, _, _ := strings.Cut(request(t, s.webUIOf("anna"), "").url, "inbox/")
	for query, want := range map[string]int{"": 1, "show=Completed": 1, "show=Failed": 0} {
		if got := strings.Count(request(t, base+"work/"+s.Namespace+"?"+query, "").body, `<tr id="row-`); got != want {
			t.Errorf("%q: %d rows, want %d", query, got, want)
		}
	}
	body := request(t, base+"conversation/"+s.Namespace+"/mine", "").body
	if strings.Count(body, "Retried</span> after Failed") != 2 ||
		!strings.Contains(body, "-retry-2") || strings.Contains(body, "icon Failed") {
		t.Errorf("want two earlier failures and the result of the last one:\n%s", body)
	}
}

func TestWebUITakesAReplyToTheFirstQuestionOfEachTask(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{})
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Script("mine", "ask=Sure? failLate=1").With(func(spec *v1alpha1.DelegationSpec) {
		spec.Retry = &v1alpha1.RetryPolicy{Limit: 1, Backoff: metav1.Duration{Duration: time.Second}}
	}).Build())
	inbox := request(t, s.webUIOf("anna"), "").url
	for retries := range int32(2) {
		d := s.Await("mine", "to ask", func(d *v1alpha1.Delegation) bool {
			return d.Status.Delivery.Retry == retries && d.Status.Phase == v1alpha1.PhaseInputRequired
		})
		digest := d.Status.Questions[0].Digest
		harness.Eventually(t, harness.Patience, "the inbox to show the question", func(context.Context) (bool, string) {
			body := request(t, inbox, "").body
			return strings.Contains(body, digest), body
		})
		request(t, inbox+"/mine", "text=yes&digest="+digest)
	}
	s.AwaitPhase("mine", v1alpha1.PhaseCompleted)
	s.AwaitPhase("mine-reply-1-2", v1alpha1.PhaseCompleted)
	body := request(t, strings.Replace(inbox, "/inbox/", "/conversation/", 1)+"/mine", "").body
	for _, turn := range []string{"mine/sent", "mine-reply-1/sent", "mine/1", "mine-reply-1-2/sent", "mine/result"} {
		var isFound bool
		if _, body, isFound = strings.Cut(body, `id="turn-`+turn+`"`); !isFound {
			t.Fatalf("the conversation lacks %s, or shows it too early", turn)
		}
	}
}
