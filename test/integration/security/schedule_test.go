// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package security

import (
	"context"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// If the time in the name counted, no run would be due before the year 3000.
func TestRunDatedInTheFutureStopsNoSchedule(t *testing.T) {
	s := cluster.Space(t)
	s.Create(s.RemoteAgent(harness.StartScriptedAgent(t, harness.Switches{}).URL).Build())
	s.StartManager()
	nightly := s.Schedule("@yearly", s.Reconciliation("nightly").Build())
	s.Create(nightly)

	createAsRun(s, nightly, s.Reconciliation("nightly-29991231-2359z").Suspended().Build())

	status := s.AwaitSchedule("nightly", "to see the Delegation", func(o *v1alpha1.DelegationSchedule) bool {
		return len(o.Status.Active) > 0
	}).Status
	if status.LastScheduleTime != nil {
		t.Errorf("lastScheduleTime is %v; want none", status.LastScheduleTime)
	}
	if got := v1alpha1.ReadyReason(status.Conditions); got != v1alpha1.ReasonScheduled {
		t.Errorf("the reason is %s; want %s", got, v1alpha1.ReasonScheduled)
	}
	if status.NextScheduleTime == nil || time.Until(status.NextScheduleTime.Time) > 367*24*time.Hour {
		t.Errorf("nextScheduleTime is %v; want a time within a year", status.NextScheduleTime)
	}
}

// The test creates the run itself, so that it needn't wait for a full minute.
func TestScheduleReportsARunWhoseMessageIDWasTaken(t *testing.T) {
	const run = "nightly-20260101-0000z"

	s := cluster.Space(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{})
	s.StartManager()
	id := s.Namespace + "/nightly/2026-01-01T00:00Z"
	nightly := s.Schedule("@yearly", s.Script("nightly", "now").Build())
	s.Create(s.RemoteAgent(agent.URL).Build(), nightly, s.Script("hers", "now").MessageID(id).Build())
	s.AwaitPhase("hers", v1alpha1.PhaseCompleted)

	createAsRun(s, nightly, s.Script(run, "now").MessageID(id).Build())

	s.AwaitReason(run, v1alpha1.ReasonMessageIDInUse)
	status := s.AwaitSchedule("nightly", "to miss the run", func(o *v1alpha1.DelegationSchedule) bool {
		return o.Status.LastMissedTime != nil
	}).Status
	if status.LastSuccessfulTime != nil {
		t.Errorf("lastSuccessfulTime is %v; want none", status.LastSuccessfulTime)
	}
	if status.NextScheduleTime == nil {
		t.Error("the schedule has no nextScheduleTime; want it to continue")
	}
	if owners := s.Get("hers").OwnerReferences; len(owners) > 0 {
		t.Errorf("the other Delegation has the owners %v; want none", owners)
	}

	harness.Eventually(t, harness.Patience, "the Event", func(context.Context) (bool, string) {
		events := s.Kubectl("get", "events", "--field-selector=reason=RunMissed")
		return strings.Contains(events, "another message has the messageId of "+run), events
	})
}

// The manager creates the runs, and the policies allow it what they refuse to the schedule's author.
func TestTemplateCannotSetTheOperatorsLabelsAndAnnotations(t *testing.T) {
	s := cluster.Space(t)
	s.Kubectl("create", "--dry-run=server", "-f", harness.Root(t)+"/config/samples/schedule.yaml") // it has a label

	tests := map[string]v1alpha1.RunMetadata{
		"the schedule's label is reserved": {Labels: map[string]string{v1alpha1.ScheduleLabel: "other"}},
		"the journal is reserved":          {Annotations: map[string]string{v1alpha1.JournalAnnotation: "{}"}},
		"the scheduled time is reserved":   {Annotations: map[string]string{v1alpha1.ScheduledTimeAnnotation: "2999-12-31T23:59:00Z"}},
	}
	for name, metadata := range tests {
		t.Run(name, func(t *testing.T) {
			nightly := s.Schedule("@yearly", s.Reconciliation("nightly").Build())
			nightly.Spec.Template.Metadata = metadata

			err := tryCreate(t, s.Client, nightly)

			refused(err, "are reserved").check(t)
		})
	}
}

// createAsRun creates a Delegation with a schedule as its owner. An administrator does it, so no policy interferes.
func createAsRun(s *harness.Space, schedule *v1alpha1.DelegationSchedule, d *v1alpha1.Delegation) {
	d.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(schedule, v1alpha1.GroupVersion.WithKind("DelegationSchedule"))}
	s.Create(d)
}
