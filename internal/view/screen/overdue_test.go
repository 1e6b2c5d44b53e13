// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestScheduleIsHealthyOnlyIfItsRunsStartAndFinish(t *testing.T) {
	queued := func(name string) *builder {
		return nightlyRun(name, 1, v1alpha1.PhasePending).phase(v1alpha1.PhasePending, "Queued", "")
	}
	working := func(name string) *builder { return nightlyRun(name, 1, v1alpha1.PhaseWorking) }
	replaced := func(name string) *builder {
		run := nightlyRun(name, 1, v1alpha1.PhaseCanceled)
		run.d.Spec.Cancel = true
		return run
	}

	cases := map[string]struct {
		dueIn time.Duration
		runs  []*v1alpha1.Delegation
		agent v1alpha1.Reason
		want  string
	}{
		"a run that has just become due is no delay": {dueIn: -time.Second, want: "On schedule"},
		"a run that no manager starts is overdue":    {dueIn: -2 * time.Minute, want: "Overdue"},
		"one running run is ordinary":                {runs: all(working("a")), want: "On schedule"},
		"runs that all hang don't finish":            {runs: all(working("b"), working("a")), want: "Runs don't finish"},
		"a suspended agent is a warning":             {agent: v1alpha1.ReasonSuspended, want: "Agent unavailable"},
		"one queued run is ordinary":                 {runs: all(queued("a")), want: "On schedule"},
		"queued runs that pile up are held up":       {runs: all(queued("b"), queued("a")), want: "Runs are held up"},
		"runs that replace each other don't finish":  {runs: all(replaced("b"), replaced("a")), want: "Runs don't finish"},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			s := nightly()
			s.Spec.ConcurrencyPolicy = v1alpha1.ConcurrencyReplace
			s.Status.NextScheduleTime = &metav1.Time{Time: noon.Add(tc.dueIn)}
			s.Status.Internal.AgentProblem = tc.agent

			assert.Equal(t, "the health", ScheduleHealth(s, tc.runs, noon).Label, tc.want)
		})
	}
}

func TestJobThatStillWaitsAfterItsStartAsksForAManager(t *testing.T) {
	job := &delegation("restart", "Restart").phase(v1alpha1.PhasePending, "WaitingForStart", "").d
	job.Spec.NotBefore = &metav1.Time{Time: noon}
	describeAfter := func(delay time.Duration) string {
		return Describe(here, job, []*v1alpha1.Delegation{job}, 0, noon.Add(delay))
	}

	assert.Omits(t, "the job at its start", describeAfter(time.Second), "no manager")
	assert.Contains(t, "the job after two minutes", describeAfter(2*time.Minute), "no manager has responded")
}
