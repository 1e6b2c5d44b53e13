// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"net/http"
	"net/url"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestJobWithAnUnmetExpectationIsMarkedAsDoneOrRetried(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.EnforceApproverPolicy()
	s.grant("edda", editor, viewer)
	agent := harness.StartScriptedAgent(t, harness.Switches{})
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build())
	link := s.linkOf("anna")

	// fail creates a job whose retry would meet its expectation, and returns the form field that names its failure.
	fail := func(name string) string {
		s.Create(s.Script(name, "now").MessageID(name).ExpectText("retry-1").Build())
		return "&seen=" + url.QueryEscape(compose.FailureID(s.AwaitReason(name, v1alpha1.ReasonExpectationNotMet)))
	}

	t.Run("an approver marks it as done, and its result stays", func(t *testing.T) {
		request(t, link("conversation/done"), "action=done&note=checked"+fail("done"))

		s.AwaitReason("done", v1alpha1.ReasonCompleted, "marked as done by anna: checked")
		expectResponse(t, request(t, link("conversation/done"), ""), http.StatusOK, "result of done")
	})

	t.Run("a retry needs force", func(t *testing.T) {
		form := "action=retry" + fail("again")

		refused := request(t, link("conversation/again"), form)
		request(t, link("conversation/again"), form+"&force=on")

		assert.Contains(t, refused.url, refused.body, "confirm that the agent may do it twice")
		s.AwaitReason("again", v1alpha1.ReasonCompleted)
		agent.RequireTasks("again", "again", "again-retry-1")
	})

	t.Run("a decision about another failure is refused", func(t *testing.T) {
		fail("stale")

		refused := request(t, link("conversation/stale"), "action=done&seen=other")

		assert.Contains(t, refused.url, refused.body, "has changed since you opened the page")
		assert.Equal(t, "resolution", s.Get("stale").Spec.Resolution, nil)
	})

	t.Run("an editor without the approve verb may mark it as done", func(t *testing.T) {
		fail("edited")

		page := request(t, s.linkOf("edda")("conversation/edited"), "")

		assert.Contains(t, page.url, page.body, "Mark this job as done", "Retry this job")
	})
}

func TestEditorIsToldWhoMayMarkAFailureAfterWorkAsDone(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.EnforceApproverPolicy()
	s.grant("edda", editor, viewer)
	s.createJobInDoubt("pay")

	page := request(t, s.linkOf("edda")("conversation/pay"), "")

	assert.Contains(t, page.url, page.body, "both an editor and an approver can mark this job as done", "Retry this job")
	assert.Omits(t, page.url, page.body, "Mark this job as done")
}

func TestInboxListsAJobInDoubtUntilAUserDecides(t *testing.T) {
	t.Parallel()
	const queue = "Failed, but may be done"

	for _, action := range []string{"action=done", "action=retry&force=on", "action=cancel"} {
		t.Run(action, func(t *testing.T) {
			t.Parallel()
			s := newScene(t)
			s.createJobInDoubt("pay")
			link := s.linkOf("anna")
			inbox := request(t, link("inbox"), "")
			expectInOrder(t, inbox.body,
				queue, "1 without a result", "Mark this job as done", "Retry this job", "ends the jobs that wait for its results")

			response := request(t, link("inbox/pay"), action+"&seen="+url.QueryEscape(compose.FailureID(s.Get("pay"))))

			expectResponse(t, response, http.StatusOK)
			awaitPage(t, link("inbox"), "Nothing is waiting for you")
		})
	}
}

func TestStalePageDoesNotCancelAJobThatWasRetried(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.createJobInDoubt("pay")
	page := s.linkOf("anna")("inbox/pay")
	seen := "&seen=" + url.QueryEscape(compose.FailureID(s.Get("pay")))
	request(t, page, "action=retry&force=on"+seen)

	refused := request(t, page, "action=cancel"+seen)

	expectResponse(t, refused, http.StatusConflict, "was retried since you opened the page")
	assert.Equal(t, "spec.cancel", s.Get("pay").Spec.Cancel, false)
}

func TestPlainFailureOffersARetryBeforeDone(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.createWithStatus(s.Delegation("pay"), v1alpha1.PhaseFailed, v1alpha1.ReasonFailed,
		`"taskId":"t-1","state":"TASK_STATE_FAILED","delivery":{"state":"Accepted"},`)

	page := request(t, s.linkOf("anna")("conversation/pay"), "")

	expectInOrder(t, page.body, "Retry this job", "Mark this job as done")
}

func TestInboxAdvisesCancelingAJobThatWaitsForRejectedWork(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.createWithStatus(s.Delegation("pay"), v1alpha1.PhaseFailed, v1alpha1.ReasonApprovalRejected, "")
	mail := s.Delegation("mail").With(func(spec *v1alpha1.DelegationSpec) {
		spec.Refines = []v1alpha1.DelegationReference{{Name: "pay"}}
	})
	s.createWithStatus(mail, v1alpha1.PhasePending, v1alpha1.ReasonDependencyFailed, "")

	page := request(t, s.linkOf("anna")("inbox/mail"), "")

	assert.Contains(t, page.url, page.body, "so cancel this job")
	assert.Omits(t, page.url, page.body, "Dependency failed", "Fix the cause")
}
