// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package security

import (
	"context"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// createAsRun creates a Delegation with a schedule as its owner. An administrator does it, so no policy interferes.
func createAsRun(s *harness.Space, schedule *v1alpha1.DelegationSchedule, d *v1alpha1.Delegation) {
	d.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(schedule, v1alpha1.GroupVersion.WithKind("DelegationSchedule"))}
	s.Create(d)
}

// Attack 03 d. If the time in the name counted, no run would be due before the year 3000.
func TestRunDatedInTheFutureStopsNoSchedule(t *testing.T) {
	s := cluster.Space(t)
	s.Create(s.RemoteAgent(harness.StartScriptedAgent(t, harness.Switches{}).URL).Build())
	s.StartManager()
	schedule := s.Schedule("@yearly", s.Reconciliation("nightly").Build())
	s.Create(schedule)
	createAsRun(s, schedule, s.Reconciliation("nightly-29991231-2359z").Suspended().Build())
	got := s.AwaitSchedule("nightly", "to see the Delegation", func(o *v1alpha1.DelegationSchedule) bool {
		return len(o.Status.Active) > 0
	}).Status
	if got.LastScheduleTime != nil || v1alpha1.ReadyReason(got.Conditions) != v1alpha1.ReasonScheduled ||
		time.Until(got.NextScheduleTime.Time) > 367*24*time.Hour {
		t.Errorf("the schedule has stopped: %+v", got)
	}
}

// The test creates the run itself, so that it needn't wait for a full minute.
func TestScheduleReportsARunWhoseMessageIDWasTaken(t *testing.T) {
	s := cluster.Space(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{})
	s.StartManager()
	id := s.Namespace + "/nightly/2026-01-01T00:00Z"
	schedule := s.Schedule("@yearly", s.Script("nightly", "now").Build())
	s.Create(s.RemoteAgent(agent.URL).Build(), schedule, s.Script("hers", "now").MessageID(id).Build())
	s.AwaitPhase("hers", v1alpha1.PhaseCompleted)

	createAsRun(s, schedule, s.Script("nightly-20260101-0000z", "now").MessageID(id).Build())
	s.AwaitReason("nightly-20260101-0000z", v1alpha1.ReasonMessageIDInUse)
	got := s.AwaitSchedule("nightly", "to miss the run", func(o *v1alpha1.DelegationSchedule) bool {
		return o.Status.LastMissedTime != nil
	}).Status
	if got.LastSuccessfulTime != nil || got.NextScheduleTime == nil || len(s.Get("hers").OwnerReferences) > 0 {
		t.Errorf("the schedule has taken the other Delegation for its run, or has stopped: %+v", got)
	}
	harness.Eventually(t, harness.Patience, "the Event", func(context.Context) (bool, string) {
		events := s.Kubectl("get", "events", "--field-selector=reason=RunMissed")
		return strings.Contains(events, "another message has the messageId of nightly-20260101-0000z"), events
	})
}

// The manager creates the runs, and the policies allow it what they refuse to the schedule's author.
func TestTemplateCannotSetTheOperatorsLabelsAndAnnotations(t *testing.T) {
	s := cluster.Space(t)
	s.Kubectl("create", "--dry-run=server", "-f", harness.Root(t)+"/config/samples/schedule.yaml") // it has a label
	for _, metadata := range []v1alpha1.RunMetadata{
		{Labels: map[string]string{v1alpha1.ScheduleLabel: "other"}},
		{Annotations: map[string]string{v1alpha1.JournalAnnotation: "{}"}},
		{Annotations: map[string]string{v1alpha1.ScheduledTimeAnnotation: "2999-12-31T23:59:00Z"}},
	} {
		schedule := s.Schedule("@yearly", s.Reconciliation("nightly").Build())
		schedule.Spec.Template.Metadata = metadata
		if err := s.Client.Create(t.Context(), schedule, client.DryRunAll); err == nil || !strings.Contains(err.Error(), "are reserved") {
			t.Errorf("%+v: got the error %v, want a refusal", metadata, err)
		}
	}
}
