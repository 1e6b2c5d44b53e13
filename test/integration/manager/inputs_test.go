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

	"sigs.k8s.io/cli-utils/pkg/kstatus/status"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func resultOf(delegation, name string) v1alpha1.Part {
	return v1alpha1.Part{ValueFrom: &v1alpha1.ValueSource{ArtifactRef: &v1alpha1.ArtifactReference{Delegation: delegation, Name: name}}}
}

func TestChainContinuesAfterARequestedRetryOfItsSource(t *testing.T) {
	t.Parallel()
	s, agent, _ := startScripted(t, harness.Switches{})
	s.Create(
		s.Script("extract", "fail=1").MessageID("e").Build(),
		s.Script("check", "").MessageID("c").Part(resultOf("extract", harness.ScriptedArtifact)).Build(),
		s.Script("report", "").MessageID("r").Part(resultOf("check", harness.ScriptedArtifact)).Build(),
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
	s, agent, _ := startScripted(t, harness.Switches{})
	s.Create(s.Script("huge", "size=5242880").Build(), s.Script("canceled", "hold").Build())
	s.Patch("canceled", `{"spec":{"cancel":true}}`)
	for name, part := range map[string]v1alpha1.Part{
		"after-cancel": resultOf("canceled", harness.ScriptedArtifact),
		"truncated":    resultOf("huge", harness.ScriptedArtifact),
		"misnamed":     resultOf("huge", "other.txt"),
		"itself":       resultOf("itself", harness.ScriptedArtifact),
	} {
		s.Create(s.Script(name, "").Part(part).Build())
		d := s.AwaitPhase(name, v1alpha1.PhaseRejected)
		if !harness.HasReason(d, v1alpha1.ReasonRejected, "spec.message.parts[") || d.Spec.Attempted {
			t.Errorf("%s: %s", name, harness.Describe(d))
		}
		agent.RequireTasks(name)
	}
}

// The ConfigMap is missing, and then lacks a key.
func TestMissingMessageSource(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Build(),
		s.Delegation("d").FileFrom("september", "ledger.csv").FileFrom("september", "bank.csv").MessageID("m-1").Build())
	requirePending(t, s, "d", v1alpha1.ReasonWaitingForObjects, `"september"`, s.Namespace, "parts[1]")
	source := s.ConfigMap("september", map[string]string{"ledger.csv": harness.LedgerTable})
	s.Create(source)
	requirePending(t, s, "d", v1alpha1.ReasonWaitingForObjects, `"september"`, `"bank.csv"`, "parts[2]")
	agent.Require("m-1", 0, 0)
	source.Data["bank.csv"] = harness.BankTable
	if err := s.Client.Update(t.Context(), source); err != nil {
		t.Fatal(err)
	}
	s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	agent.Require("m-1", 1, 1)
}

func TestMessageWithManyAttachmentsIsSentThroughASlowAPIServer(t *testing.T) {
	t.Parallel()
	s, agent := cluster.Space(t), harness.StartScriptedAgent(t, harness.Switches{})
	var reads atomic.Int32
	s.StartManagerBehind(s.StartAPIProxy(func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.Contains(r.URL.Path, "/configmaps/invoices-") {
				reads.Add(1)
				time.Sleep(100 * time.Millisecond)
			}
			next.ServeHTTP(w, r)
		})
	}))
	const objects = 20
	d := s.Script("invoices", "now")
	for n := range objects {
		name := fmt.Sprint("invoices-", n)
		s.Create(s.ConfigMap(name, map[string]string{"front": "invoice", "back": "terms"}))
		d.FileFrom(name, "front").FileFrom(name, "back")
	}
	s.Create(s.RemoteAgent(agent.URL).Build())
	s.AwaitAgentReady(harness.AgentName)
	s.Create(d.Build())
	s.AwaitPhase("invoices", v1alpha1.PhaseCompleted)
	if parts := agent.Tasks("invoices")[0].Parts; len(parts) != 1+2*objects || reads.Load() != objects {
		t.Errorf("the agent got %d parts after %d reads of %d ConfigMaps", len(parts), reads.Load(), objects)
	}
}
