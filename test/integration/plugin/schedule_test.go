// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestManualRunCountsAsARunOfItsSchedule(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	nightly := s.Schedule("@daily", s.Question("nightly").Build())
	nightly.Spec.Suspend = true
	nightly.Spec.ConcurrencyPolicy = v1alpha1.ConcurrencyForbid
	nightly.Spec.TimeZone = new("Asia/Kolkata")
	*nightly.Spec.Template.Spec.Message.Parts[0].Text += ` {{ .ScheduledTime.Format "MST .000000" }}`
	s.Create(s.RemoteAgent(harness.StartAgent(t).URL).Build(), nightly, s.Question("plain").Build())

	t.Run("mistakes are refused", func(t *testing.T) {
		s := s.In(t)

		requireOutput(t, s, "create now --from-schedule weekly", exitError, `"weekly" not found`)
		requireOutput(t, s, "create now --from-schedule nightly --text other", exitError, "[from-schedule text]")
		requireOutput(t, s, "create nightly-20991224-0130z --from-schedule nightly", exitError, "reserved for a scheduled run")
		requireOutput(t, s, "create plain --from-schedule nightly --wait", exitError, "different spec.message")
	})

	t.Run("the template gets the time in the schedule's time zone", func(t *testing.T) {
		requireOutput(t, s.In(t), "create now --from-schedule nightly --dry-run=client -o yaml", exitSuccess, " IST")
	})

	t.Run("the run is active until it ends", func(t *testing.T) {
		s := s.In(t)

		requireOutput(t, s, "create now --from-schedule nightly", exitSuccess, "now created")
		requireOutput(t, s, "create now --from-schedule nightly --wait", exitQuestion, "now unchanged")

		s.AwaitPhase("now", v1alpha1.PhaseInputRequired)
		s.AwaitSchedule("nightly", "to count the run", func(o *v1alpha1.DelegationSchedule) bool { return len(o.Status.Active) == 1 })
		requireOutput(t, s, "create second --from-schedule nightly --dry-run=server", exitSuccess, "overlaps with the unfinished run now")

		s.Kubectl("patch", "delegation", "now", "--type=merge", "-p", `{"spec":{"cancel":true}}`)
		s.AwaitSchedule("nightly", "to have no active run", func(o *v1alpha1.DelegationSchedule) bool { return len(o.Status.Active) == 0 })
	})

	t.Run("the next run is listed in the schedule's time zone", func(t *testing.T) {
		s := s.In(t)

		s.Kubectl("patch", "dls", "nightly", "--type=merge", "-p", `{"spec":{"suspend":false,"schedule":"0 0 29 2 *"}}`)
		s.AwaitSchedule("nightly", "to see the edit", func(o *v1alpha1.DelegationSchedule) bool {
			return o.Status.ObservedGeneration == o.Generation
		})

		assert.Contains(t, "the output", s.Kubectl("get", "dls", "-o", "wide"), "-02-29T00:00:00+05:30")
	})
}

func TestRunNeedsTheTemplatesAuthorIfItsAgentPreventsSelfApproval(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := s.RemoteAgent("https://agent.example").Build()
	agent.Spec.PreventSelfApproval = true
	s.Create(agent, s.Schedule("@daily", s.Question("nightly").Build()))

	requireOutput(t, s, "create now --from-schedule nightly", exitError, "set spec.template.spec.author")

	s.Kubectl("patch", "dls", "nightly", "--type=merge", "-p", `{"spec":{"template":{"spec":{"author":"owner"}}}}`)
	requireOutput(t, s, "create now --from-schedule nightly", exitSuccess, "now created")
	if author := s.Get("now").Spec.Author; author == "" || author == "owner" {
		t.Errorf("the run's author is %q, want its creator", author)
	}
}

func TestFailedRunIsRepeatedOnceWithTheCurrentTemplate(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := startScripted(t, s)
	nightly := s.Schedule("0 0 29 2 *", s.Message("nightly", `wrong fail=9 {{ .ScheduledTime }}`).Build())
	nightly.Spec.ConsecutiveFailureLimit = new(int32(1))
	s.Create(nightly)
	s.AwaitSchedule("nightly", "to count failures", func(o *v1alpha1.DelegationSchedule) bool {
		since := o.Status.Internal.FailuresSince
		return since != nil && time.Since(since.Time) > time.Second
	})

	requireOutput(t, s, "create monday --from-schedule nightly --wait", exitFailed)
	s.Await("monday", "to stop its schedule", func(d *v1alpha1.Delegation) bool {
		return d.Annotations[v1alpha1.StoppedScheduleAnnotation] != ""
	})

	fix := `[{"op": "replace", "path": "/spec/template/spec/message/parts/0/text", "value": "right {{ .ScheduledTime }}"}]`
	s.Kubectl("patch", "dls", "nightly", "--type=json", "-p", fix)
	requireOutput(t, s, "retry monday --dry-run=client", exitSuccess, "sends its original message", "--current-template")

	requireOutput(t, s, "retry monday --current-template --wait", exitSuccess, "monday-rerun created")
	requireOutput(t, s, "retry monday --current-template --wait", exitSuccess, "monday-rerun unchanged")
	requireOutput(t, s, "retry monday --force", exitError, "was canceled")
	requireOutput(t, s, "retry monday-rerun --current-template --force", exitError, "isn't a failed run")

	due := s.Get("monday").Annotations[v1alpha1.ScheduledTimeAnnotation]
	assert.Equal(t, "the tasks with the old prompt", len(agent.Tasks("wrong")), 1)
	assert.Equal(t, "the tasks with the new prompt", len(agent.Tasks("right")), 1)
	assert.Equal(t, "the new prompt", agent.Tasks("right")[0].Parts, []string{"right " + due})
}

func TestRerunOfARunThatMayHaveDoneItsWorkNeedsForce(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := startScripted(t, s)
	s.Create(s.Schedule("0 0 29 2 *", s.Message("nightly", "pay").ExpectText("paid").Build()))
	requireOutput(t, s, "create monday --from-schedule nightly --wait", exitFailed)

	requireOutput(t, s, "retry monday --current-template", exitError, "add --force")
	assert.Equal(t, "spec.cancel", s.Get("monday").Spec.Cancel, false)

	requireOutput(t, s, "cancel monday --wait", exitSuccess)
	requireOutput(t, s, "retry monday --current-template", exitError, "add --force")

	requireOutput(t, s, "retry monday --current-template --force --wait", exitFailed, "monday-rerun created")
	assert.Equal(t, "the tasks", len(agent.Tasks("pay")), 2)
}
