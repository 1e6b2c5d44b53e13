// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fluxcd/cli-utils/pkg/kstatus/status"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestChainContinuesAfterARequestedRetryOfItsSource(t *testing.T) {
	t.Parallel()
	s, agent, _ := startScripted(t, harness.Switches{})

	s.Create(
		s.Script("extract", "fail=1").MessageID("e").Build(),
		s.Script("check", "").MessageID("c").ResultOf("extract").Build(),
		s.Script("report", "").MessageID("r").ResultOf("check").Build(),
	)

	waiting := s.AwaitReason("check", v1alpha1.ReasonDependencyFailed)
	if waiting.Status.Phase != v1alpha1.PhasePending {
		t.Errorf("%s; want the phase Pending", harness.Describe(waiting))
	}
	requireStatus(t, waiting, status.FailedStatus)

	writeRetryRequest(s, "extract", v1alpha1.RetryRequest{Number: 1, MessageID: "e"})

	s.AwaitPhase("report", v1alpha1.PhaseCompleted)
	agent.RequireTasks("check", "c")
	agent.RequireTasks("report", "r")
	requireInput(t, agent, "check", "result of e-retry-1")
}

func TestUnusableInputRejectsTheMessage(t *testing.T) {
	t.Parallel()
	shared, agent, _ := startScripted(t, harness.Switches{})
	shared.Create(shared.Script("huge", "size=5242880").Build(), shared.Script("canceled", "hold").Build())
	shared.Patch("canceled", `{"spec":{"cancel":true}}`)

	tests := map[string]struct {
		job   string
		input v1alpha1.Part
	}{
		"the result of a canceled job": {
			job:   "after-cancel",
			input: resultOf("canceled", harness.ScriptedArtifact),
		},
		"a truncated result": {
			job:   "truncated",
			input: resultOf("huge", harness.ScriptedArtifact),
		},
		"an artifact that the source doesn't have": {
			job:   "misnamed",
			input: resultOf("huge", "other.txt"),
		},
		"the job's own result": {
			job:   "itself",
			input: resultOf("itself", harness.ScriptedArtifact),
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			s := shared.In(t)

			s.Create(s.Script(tc.job, "").Part(tc.input).Build())

			d := s.AwaitPhase(tc.job, v1alpha1.PhaseRejected)
			requireReadyReason(t, d, v1alpha1.ReasonRejected, "spec.message.parts[")
			if d.Spec.Attempted {
				t.Error("spec.attempted is true; want no attempt")
			}
			agent.RequireTasks(tc.job)
		})
	}
}

func TestMessageWaitsForAMissingConfigMapAndKey(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	s.StartManager()

	s.Create(
		s.RemoteAgent(agent.URL).Build(),
		s.Delegation("d").FileFrom("september", "ledger.csv").FileFrom("september", "bank.csv").MessageID("m-1").Build(),
	)

	requirePending(t, s, "d", v1alpha1.ReasonWaitingForObjects, `"september"`, s.Namespace, "parts[1]")

	source := s.ConfigMap("september", map[string]string{"ledger.csv": harness.LedgerTable})
	s.Create(source)

	requirePending(t, s, "d", v1alpha1.ReasonWaitingForObjects, `"september"`, `"bank.csv"`, "parts[2]")
	agent.Require("m-1", 0, 0)

	source.Data["bank.csv"] = harness.BankTable
	updateStoredObject(t, s, source)

	s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	agent.Require("m-1", 1, 1)
}

func TestMessageWithManyAttachmentsIsSentThroughASlowAPIServer(t *testing.T) {
	t.Parallel()
	const (
		configMaps  = 20
		readLatency = 100 * time.Millisecond
	)
	s := cluster.Space(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{})
	var reads atomic.Int32
	s.StartManagerBehind(s.StartAPIProxy(func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.Contains(r.URL.Path, "/configmaps/invoices-") {
				reads.Add(1)
				time.Sleep(readLatency)
			}
			next.ServeHTTP(w, r)
		})
	}))

	job := s.Script("invoices", "now")
	for n := range configMaps {
		name := fmt.Sprint("invoices-", n)
		s.Create(s.ConfigMap(name, map[string]string{"front": "invoice", "back": "terms"}))
		job.FileFrom(name, "front").FileFrom(name, "back")
	}
	s.Create(s.RemoteAgent(agent.URL).Build())
	s.AwaitAgentReady(harness.AgentName)

	s.Create(job.Build())

	s.AwaitPhase("invoices", v1alpha1.PhaseCompleted)
	const wantParts = 1 + 2*configMaps
	if got := len(agent.Tasks("invoices")[0].Parts); got != wantParts {
		t.Errorf("the agent got %d parts; want %d", got, wantParts)
	}
	if got := reads.Load(); got != configMaps {
		t.Errorf("the manager made %d reads; want one for each of the %d ConfigMaps", got, configMaps)
	}
}

// resultOf returns a part that takes an artifact of a Delegation, or its main result if artifact is empty.
func resultOf(delegation, artifact string) v1alpha1.Part {
	reference := &v1alpha1.ArtifactReference{Delegation: delegation, Name: artifact}
	return v1alpha1.Part{ValueFrom: &v1alpha1.ValueSource{ArtifactRef: reference}}
}
