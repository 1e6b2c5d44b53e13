// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"testing"
	"time"

	"sigs.k8s.io/cli-utils/pkg/kstatus/status"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestKstatus(t *testing.T) {
	t.Parallel()
	nowhere := func(t *testing.T, _ *harness.Space) string { return "http://" + harness.FreeAddress(t) }
	agent := func(flags ...string) func(*testing.T, *harness.Space) string {
		return func(t *testing.T, _ *harness.Space) string { return harness.StartAgent(t, flags...).URL }
	}
	working := func(t *testing.T, _ *harness.Space) string {
		return harness.StartScriptedAgent(t, harness.Switches{Script: "hold"}).URL
	}
	for _, c := range []struct {
		name  string
		agent func(*testing.T, *harness.Space) string
		phase v1alpha1.Phase
		want  status.Status
	}{
		{name: "pending", agent: nowhere, phase: v1alpha1.PhasePending, want: status.InProgressStatus},
		{name: "sending", agent: agent("--reject-first-with=503:1000"), phase: v1alpha1.PhaseSending, want: status.InProgressStatus},
		{name: "submitted", agent: agent("--delay=10m"), phase: v1alpha1.PhaseSubmitted, want: status.InProgressStatus},
		{name: "working", agent: working, phase: v1alpha1.PhaseWorking, want: status.InProgressStatus},
		{name: "completed", agent: agent(), phase: v1alpha1.PhaseCompleted, want: status.CurrentStatus},
		{name: "rejected", agent: agent("--reject-first-with=400:1"), phase: v1alpha1.PhaseRejected, want: status.FailedStatus},
		{
			name:  "unknown",
			agent: agent("--dedup=false", "--history=false", "--lose-responses=1"),
			phase: v1alpha1.PhaseUnknown,
			want:  status.FailedStatus,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			ra := s.RemoteAgent(c.agent(t, s)).AttemptTimeout(shortAttempt).Lookup(v1alpha1.LookupBestEffort, time.Millisecond).Build()
			s.StartManager()
			s.Create(ra, s.Reconciliation("d").ContextID("september").Build())
			requireStatus(t, s.AwaitPhase("d", c.phase), c.want)
			if c.phase != v1alpha1.PhasePending {
				if err := s.Client.Get(t.Context(), client.ObjectKeyFromObject(ra), ra); err != nil {
					t.Fatal(err)
				}
				requireStatus(t, ra, status.CurrentStatus)
			}
		})
	}
}

func TestKubectlWaitsForSucceededOnlyIfTheWorkCompletes(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{})
	manager := s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Script("completed", "hold").Build(), s.Script("canceled", "hold").Build(),
		s.Script("failed", "fail=1").Build(), s.Script("asking", "ask=Sure?").Build())
	requireSucceeded := func(name, want string) {
		t.Helper()
		s.Kubectl("wait", "delegation/"+name, "--for=condition=Succeeded="+want, "--timeout=1m")
		// With a timeout of 0 kubectl checks once.
		out, err := s.TryKubectl("wait", "delegation/"+name, "--for=condition=Succeeded", "--timeout=0")
		if (err == nil) != (want == "True") {
			t.Errorf("kubectl wait for %s, whose Succeeded is %s: %s (%v)", name, want, out, err)
		}
	}
	s.AwaitPhase("completed", v1alpha1.PhaseWorking)
	requireSucceeded("completed", "Unknown")
	s.AwaitPhase("asking", v1alpha1.PhaseInputRequired)
	requireSucceeded("asking", "Unknown")

	agent.Release("completed")
	s.AwaitPhase("canceled", v1alpha1.PhaseWorking)
	s.Patch("canceled", `{"spec":{"cancel":true}}`)
	ends := map[string]string{"completed": "True", "canceled": "False", "failed": "False"}
	for name, want := range ends {
		requireSucceeded(name, want)
	}

	// kubectl ignores a condition of an older generation. A new manager has never seen these Delegations unfinished.
	manager.Stop()
	s.StartManager()
	for name, want := range ends {
		s.Patch(name, `{"spec":{"cancel":true,"ttlSecondsAfterFinished":3600}}`)
		requireSucceeded(name, want)
	}
}
