// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"html"
	"net/http"
	"net/url"
	"regexp"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestUserCancelsAndRetriesInTheBrowserOnlyWithTheRoleEdit(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.StartManager()
	s.Create(
		s.RemoteAgent(harness.StartScriptedAgent(t, harness.Switches{}).URL).Build(),
		s.Script("running", "hold").Build(),
		s.Script("failed", "now fail=1").Build(),
	)
	s.AwaitPhase("running", v1alpha1.PhaseWorking)
	s.AwaitPhase("failed", v1alpha1.PhaseFailed)

	s.browse("cancelAndRetry", s.webUIOf("anna"), s.webUIOf("ben"))

	retry := s.Get("failed").Spec.RetryRequest
	assert.Equal(t, "author of the retry", retry.Author, "anna")
	assert.Equal(t, "force of the retry", retry.Force, false)
}

func TestRetryThatMayRepeatWorkNeedsAConfirmationInTheBrowser(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.createLostJob("mine")

	s.browse("forceRetry", s.webUIOf("anna"))
}

func TestRetryFormRetriesOnlyTheFailureThatItShowed(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.StartManager()
	s.Create(s.RemoteAgent(harness.StartScriptedAgent(t, harness.Switches{}).URL).Build(), s.Script("mine", "now fail=2").Build())
	s.AwaitPhase("mine", v1alpha1.PhaseFailed)
	page := s.linkOf("anna")("conversation/mine")
	form := readActionForm(t, page, "retry")
	s.grant("edda", editor, viewer)
	eddasPage := s.linkOf("edda")("conversation/mine")

	request(t, page, form)
	expectResponse(t, request(t, page, form), http.StatusOK)
	expectResponse(t, request(t, eddasPage, form), http.StatusConflict, "was retried or replaced meanwhile")

	s.Await("mine", "to fail again", func(d *v1alpha1.Delegation) bool {
		return d.Status.Delivery.Retry == 1 && d.Status.Phase == v1alpha1.PhaseFailed
	})
	expectResponse(t, request(t, page, form), http.StatusOK)
	expectResponse(t, request(t, eddasPage, form), http.StatusConflict, "was retried or replaced meanwhile")

	assert.Equal(t, "number of the retry", s.Get("mine").Spec.RetryRequest.Number, 1)
}

func TestCancelIsOfferedToAnEditorUntilTheJobIsCanceled(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.Create(s.Delegation("mine").Build())
	const offer = "Cancel this job"

	approversPage := request(t, s.linkOf("ben")("conversation/mine"), "")
	expectResponse(t, approversPage, http.StatusOK)
	assert.Omits(t, approversPage.url, approversPage.body, offer)

	page := s.linkOf("anna")("conversation/mine")
	afterCancel := request(t, page, readActionForm(t, page, "cancel"))

	assert.Equal(t, "spec.cancel", s.Get("mine").Spec.Cancel, true)
	assert.Omits(t, afterCancel.url, afterCancel.body, offer)
}

func TestRefusedActionChangesNothing(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.createLostJob("lost")
	s.Create(s.Delegation("mine").Build())
	anna := s.linkOf("anna")
	ben := s.linkOf("ben")
	retry := readActionForm(t, anna("conversation/lost"), "retry")
	cancel := readActionForm(t, anna("conversation/mine"), "cancel")

	expectResponse(t, request(t, anna("conversation/lost"), retry), http.StatusConflict, "confirm that the agent may do it twice")
	expectResponse(t, request(t, ben("conversation/lost"), retry+"&force=on"), http.StatusForbidden, "you may not do this")
	expectResponse(t, request(t, ben("conversation/mine"), cancel), http.StatusForbidden, "the edit role")
	expectResponse(t, request(t, anna("conversation/mine"), cancel, "Sec-Fetch-Site: cross-site"), http.StatusForbidden, "cross-origin")
	assert.Equal(t, "retry request", s.Get("lost").Spec.RetryRequest, nil)
	assert.Equal(t, "spec.cancel", s.Get("mine").Spec.Cancel, false)

	// A form doesn't apply to a later job with the same name.
	s.Kubectl("delete", "delegation", "mine")
	s.Create(s.Delegation("mine").Build())
	expectResponse(t, request(t, anna("conversation/mine"), cancel), http.StatusConflict, "another job has taken the name")
	assert.Equal(t, "spec.cancel of the later job", s.Get("mine").Spec.Cancel, false)
}

func TestOnlyThePageOfSchedulesNeedsTheRightToListThem(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.grant("dora", "approver-without-files")
	run := s.Delegation("nightly-1").Build()
	run.Labels = map[string]string{v1alpha1.ScheduleLabel: "nightly"}
	s.Create(s.Schedule("30 6 * * *", s.Delegation("nightly").Build()), run, s.Delegation("other").Build())

	schedules := request(t, s.linkOf("anna")("schedules"), "")
	expectResponse(t, schedules, http.StatusOK, "30 6 * * *", ">nightly-1<")
	assert.Omits(t, schedules.url, schedules.body, ">other<")

	dora := s.linkOf("dora")
	expectResponse(t, request(t, dora("schedules"), ""), http.StatusForbidden, "You may not read this")
	for _, path := range []string{"inbox", "work", "conversation/nightly-1"} {
		expectResponse(t, request(t, dora(path), ""), http.StatusOK)
	}
}

// readActionForm returns what the form for an action posts, without a confirmation.
func readActionForm(t *testing.T, address, action string) string {
	t.Helper()

	body := request(t, address, "").body
	form := regexp.MustCompile(`name="action" value="` + action + `">\s*<input type="hidden" name="seen" value="([^"]+)"`)
	match := form.FindStringSubmatch(body)
	if match == nil {
		t.Fatalf("the web UI doesn't offer to %s: %s", action, body)
	}

	return url.Values{"action": {action}, "seen": {html.UnescapeString(match[1])}}.Encode()
}
