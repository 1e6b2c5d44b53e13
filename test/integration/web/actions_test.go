// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"html"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// linkOf starts a user's web UI, and returns a function that makes the address of a path such as inbox/NAME.
func (s scene) linkOf(user string) func(path string) string {
	root, _, _ := strings.Cut(request(s.t, s.webUIOf(user), "").url, "inbox/")
	return func(path string) string {
		page, rest, _ := strings.Cut(path, "/")
		return strings.TrimSuffix(root+page+"/"+s.Namespace+"/"+rest, "/")
	}
}

// readActionForm returns what the form to cancel or to retry posts, without a confirmation.
func readActionForm(t *testing.T, address string) string {
	t.Helper()
	body := request(t, address, "").body
	match := regexp.MustCompile(`name="action" value="(\w+)">\s*<input type="hidden" name="seen" value="([^"]+)"`).FindStringSubmatch(body)
	if match == nil {
		t.Fatalf("the web UI offers no action: %s", body)
	}
	return url.Values{"action": {match[1]}, "seen": {html.UnescapeString(match[2])}}.Encode()
}

func expectRefusal(t *testing.T, got response, status int, text string) {
	t.Helper()
	if got.status != status || !strings.Contains(got.body, text) {
		t.Errorf("want %d and %q: %+v", status, text, got)
	}
}

// createLostJob creates a failed job whose task the agent never reported as ended. It needs a scene without a manager.
func (s scene) createLostJob(name string) {
	s.Create(s.Delegation(name).With(titled("Pay the suppliers")).Build())
	s.Kubectl("patch", "dlg", name, "--subresource=status", "--type=merge", "-p",
		`{"status":{"phase":"Failed","taskId":"t-1","state":"TASK_STATE_WORKING",`+
			`"delivery":{"state":"Accepted"},"completionTime":"2026-01-01T00:00:00Z"}}`)
}

func TestUserCancelsAndRetriesInTheBrowserOnlyWithTheRoleEdit(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.StartManager()
	s.Create(s.RemoteAgent(harness.StartScriptedAgent(t, harness.Switches{}).URL).Build(),
		s.Script("running", "hold").Build(), s.Script("failed", "now fail=1").Build())
	s.AwaitPhase("running", v1alpha1.PhaseWorking)
	s.AwaitPhase("failed", v1alpha1.PhaseFailed)
	s.browse("cancelAndRetry", s.webUIOf("anna"), s.webUIOf("ben"))
	if retry := s.Get("failed").Spec.RetryRequest; retry.Author != "anna" || retry.Force {
		t.Errorf("%+v", retry)
	}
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
	form := readActionForm(t, page)
	request(t, page, form)
	expectRefusal(t, request(t, page, form), http.StatusConflict, "was retried or replaced meanwhile")
	s.Await("mine", "to fail again", func(d *v1alpha1.Delegation) bool {
		return d.Status.Delivery.Retry == 1 && d.Status.Phase == v1alpha1.PhaseFailed
	})
	expectRefusal(t, request(t, page, form), http.StatusConflict, "was retried or replaced meanwhile")
	if retry := s.Get("mine").Spec.RetryRequest; retry.Number != 1 {
		t.Errorf("%+v", retry)
	}
}

func TestCancelIsOfferedToAnEditorUntilTheJobIsCanceled(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.Create(s.Delegation("mine").Build())
	const offer = "Cancel this job"
	if got := request(t, s.linkOf("ben")("conversation/mine"), ""); got.status != http.StatusOK || strings.Contains(got.body, offer) {
		t.Errorf("an approver's page: %+v", got)
	}
	page := s.linkOf("anna")("conversation/mine")
	if got := request(t, page, readActionForm(t, page)); !s.Get("mine").Spec.Cancel || strings.Contains(got.body, offer) {
		t.Errorf("after the cancellation: %+v", got)
	}
}

func TestRefusedActionChangesNothing(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.createLostJob("lost")
	s.Create(s.Delegation("mine").Build())
	anna, ben := s.linkOf("anna"), s.linkOf("ben")
	retry, cancel := readActionForm(t, anna("conversation/lost")), readActionForm(t, anna("conversation/mine"))

	expectRefusal(t, request(t, anna("conversation/lost"), retry), http.StatusConflict, "confirm that the agent may do it twice")
	expectRefusal(t, request(t, ben("conversation/lost"), retry+"&force=on"), http.StatusForbidden, "you may not do this")
	expectRefusal(t, request(t, ben("conversation/mine"), cancel), http.StatusForbidden, "the edit role")
	expectRefusal(t, request(t, anna("conversation/mine"), cancel, "Sec-Fetch-Site: cross-site"), http.StatusForbidden, "cross-origin")
	if s.Get("lost").Spec.RetryRequest != nil || s.Get("mine").Spec.Cancel {
		t.Error("a refused action was taken")
	}

	s.Kubectl("delete", "delegation", "mine")
	s.Create(s.Delegation("mine").Build())
	expectRefusal(t, request(t, anna("conversation/mine"), cancel), http.StatusConflict, "another job has taken the name")
	if s.Get("mine").Spec.Cancel {
		t.Error("a later job with the same name was canceled")
	}
}

func TestOnlyThePageOfSchedulesNeedsTheRightToListThem(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.grant("dora", "approver-without-files")
	run := s.Delegation("nightly-1").Build()
	run.Labels = map[string]string{v1alpha1.ScheduleLabel: "nightly"}
	s.Create(s.Schedule("30 6 * * *", s.Delegation("nightly").Build()), run, s.Delegation("other").Build())
	got := request(t, s.linkOf("anna")("schedules"), "")
	if !strings.Contains(got.body, "30 6 * * *") || !strings.Contains(got.body, ">nightly-1<") || strings.Contains(got.body, ">other<") {
		t.Errorf("want the schedule with only its run: %+v", got)
	}
	dora := s.linkOf("dora")
	expectRefusal(t, request(t, dora("schedules"), ""), http.StatusForbidden, "You may not read this")
	for _, path := range []string{"inbox", "work", "conversation/nightly-1"} {
		if got := request(t, dora(path), ""); got.status != http.StatusOK {
			t.Errorf("%+v", got)
		}
	}
}
