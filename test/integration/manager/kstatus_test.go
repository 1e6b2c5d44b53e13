// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"testing"
	"time"

	"github.com/fluxcd/cli-utils/pkg/kstatus/status"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestKstatus(t *testing.T) {
	t.Parallel()
	financeAgent := func(flags ...string) func(*testing.T) string {
		return func(t *testing.T) string { return harness.StartAgent(t, flags...).URL }
	}
	tests := map[string]struct {
		startAgent func(*testing.T) (url string)
		phase      v1alpha1.Phase
		want       status.Status
	}{
		"Pending is in progress": {
			startAgent: func(t *testing.T) string { return "http://" + harness.FreeAddress(t) },
			phase:      v1alpha1.PhasePending,
			want:       status.InProgressStatus,
		},
		"Sending is in progress": {
			startAgent: financeAgent("--reject-first-with=503:1000"),
			phase:      v1alpha1.PhaseSending,
			want:       status.InProgressStatus,
		},
		"Submitted is in progress": {
			startAgent: financeAgent("--delay=10m"),
			phase:      v1alpha1.PhaseSubmitted,
			want:       status.InProgressStatus,
		},
		"Working is in progress": {
			startAgent: func(t *testing.T) string { return harness.StartScriptedAgent(t, harness.Switches{Script: "hold"}).URL },
			phase:      v1alpha1.PhaseWorking,
			want:       status.InProgressStatus,
		},
		"Completed is current": {
			startAgent: financeAgent(),
			phase:      v1alpha1.PhaseCompleted,
			want:       status.CurrentStatus,
		},
		"Rejected is failed": {
			startAgent: financeAgent("--reject-first-with=400:1"),
			phase:      v1alpha1.PhaseRejected,
			want:       status.FailedStatus,
		},
		"Unknown is failed": {
			startAgent: financeAgent("--dedup=false", "--history=false", "--lose-responses=1"),
			phase:      v1alpha1.PhaseUnknown,
			want:       status.FailedStatus,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			attemptTimeout := harness.Patience
			if tc.phase == v1alpha1.PhaseUnknown { // which follows the end of the attempt, even one that timed out
				attemptTimeout = shortAttempt
			}
			remoteAgent := s.RemoteAgent(tc.startAgent(t)).AttemptTimeout(attemptTimeout).Lookup(v1alpha1.LookupBestEffort, time.Millisecond).Build()
			s.StartManager()

			s.Create(remoteAgent, s.Reconciliation("d").ContextID("september").Build())

			requireStatus(t, s.AwaitPhase("d", tc.phase), tc.want)

			if tc.phase == v1alpha1.PhasePending {
				return // the agent is down
			}
			if err := s.Client.Get(t.Context(), client.ObjectKeyFromObject(remoteAgent), remoteAgent); err != nil {
				t.Fatal(err)
			}
			requireStatus(t, remoteAgent, status.CurrentStatus)
		})
	}
}

// The subtests run in order.
func TestKubectlWaitsForSucceededOnlyIfTheWorkCompletes(t *testing.T) {
	t.Parallel()
	shared := cluster.Space(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{})
	manager := shared.StartManager()
	shared.Create(
		shared.RemoteAgent(agent.URL).Build(),
		shared.Script("completed", "hold").Build(),
		shared.Script("canceled", "hold").Build(),
		shared.Script("failed", "fail=1").Build(),
		shared.Script("asking", "ask=Sure?").Build(),
	)
	wantAtTheEnd := map[string]metav1.ConditionStatus{
		"completed": metav1.ConditionTrue,
		"canceled":  metav1.ConditionFalse,
		"failed":    metav1.ConditionFalse,
	}

	t.Run("Succeeded is Unknown while the task works or asks", func(t *testing.T) {
		s := shared.In(t)
		s.AwaitPhase("completed", v1alpha1.PhaseWorking)
		s.AwaitPhase("asking", v1alpha1.PhaseInputRequired)

		requireKubectlSeesSucceeded(t, s, "completed", metav1.ConditionUnknown)
		requireKubectlSeesSucceeded(t, s, "asking", metav1.ConditionUnknown)
	})

	t.Run("Succeeded is True only for the completed job", func(t *testing.T) {
		s := shared.In(t)
		s.AwaitPhase("canceled", v1alpha1.PhaseWorking)

		agent.Release("completed")
		s.Patch("canceled", `{"spec":{"cancel":true}}`)

		for name, want := range wantAtTheEnd {
			requireKubectlSeesSucceeded(t, s, name, want)
		}
	})

	// kubectl ignores a condition of an older generation. A new manager has never seen these Delegations unfinished.
	t.Run("Succeeded follows an edit of a finished job after a restart", func(t *testing.T) {
		s := shared.In(t)
		manager.Stop()
		s.StartManager()

		for name, want := range wantAtTheEnd {
			s.Patch(name, `{"spec":{"cancel":true,"ttlSecondsAfterFinished":3600}}`)

			requireKubectlSeesSucceeded(t, s, name, want)
		}
	})
}

// requireKubectlSeesSucceeded waits for a status of the Succeeded condition, and checks that a plain
// --for=condition=Succeeded is met only if that status is True.
func requireKubectlSeesSucceeded(t *testing.T, s *harness.Space, name string, want metav1.ConditionStatus) {
	t.Helper()
	s.Kubectl("wait", "delegation/"+name, "--for=condition=Succeeded="+string(want), "--timeout=1m")

	// With a timeout of 0 kubectl checks once.
	out, err := s.TryKubectl("wait", "delegation/"+name, "--for=condition=Succeeded", "--timeout=0")

	isMet := err == nil
	wantMet := want == metav1.ConditionTrue
	if isMet != wantMet {
		t.Errorf("%s has Succeeded=%s, and kubectl wait succeeded: %t; want %t: %s (%v)", name, want, isMet, wantMet, out, err)
	}
}
