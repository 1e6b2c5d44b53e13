// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"net/http"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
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
	link := s.linkOf("anna")

	for query, want := range map[string]int{"": 1, "show=Completed": 1, "show=Failed": 0} {
		list := request(t, link("work")+"?"+query, "")
		assert.Equal(t, "number of rows of "+list.url, countRows(list), want)
	}

	conversation := request(t, link("conversation/mine"), "")
	expectResponse(t, conversation, http.StatusOK, "-retry-2")
	assert.Equal(t, "number of earlier failures", strings.Count(conversation.body, "Retried</span> after Failed"), 2)
	assert.Omits(t, conversation.url, conversation.body, "icon Failed")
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
		awaitPage(t, inbox, digest)
		question := request(t, inbox+"/mine", "")
		assert.Equal(t, "warning about the retry", strings.Contains(question.body, "this is a retry"), retries > 0)

		request(t, inbox+"/mine", "text=yes&digest="+digest)
	}

	s.AwaitPhase("mine", v1alpha1.PhaseCompleted)
	s.AwaitPhase("mine-reply-1-2", v1alpha1.PhaseCompleted)
	conversation := request(t, strings.Replace(inbox, "/inbox/", "/conversation/", 1)+"/mine", "")
	expectInOrder(t, conversation.body,
		`id="turn-mine/sent"`,
		`id="turn-mine-reply-1/sent"`,
		`id="turn-mine/1"`,
		`id="turn-mine-reply-1-2/sent"`,
		`id="turn-mine/result"`,
	)
}

func TestFailedTaskShowsItsLastWordsAndWarnsOfARetry(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.StartManager()
	agent := harness.StartScriptedAgent(t, harness.Switches{FailureText: "Looking up the order"})
	remote := s.RemoteAgent(agent.URL).Build()
	remote.Spec.Contract.ReportsAllWork = nil
	s.Create(remote, s.Script("mine", "now fail=1").Build())
	s.AwaitPhase("mine", v1alpha1.PhaseFailed)
	link := s.linkOf("anna")

	conversation := request(t, link("conversation/mine"), "")
	inbox := request(t, link("inbox/mine"), "")

	assert.Contains(t, conversation.url, conversation.body, "last words", "may have done part of its work")
	assert.Contains(t, inbox.url, inbox.body, "last words")
}
