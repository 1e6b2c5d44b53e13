// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/cli-utils/pkg/kstatus/status"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// This file has the helpers that the tests of several features use.

const (
	// shortAttempt includes the journal write, so it has to outlast a stall of the API server.
	shortAttempt          = 6 * time.Second
	shortConsistencyDelay = 2 * time.Second
)

// quietPeriod is how long a test watches for something that must not happen.
const quietPeriod = 2 * time.Second

// startScripted returns a namespace with a manager and a scripted agent that is Ready.
func startScripted(t *testing.T, switches harness.Switches) (*harness.Space, *harness.ScriptedAgent, *harness.Process) {
	t.Helper()
	s, agent := cluster.Space(t), harness.StartScriptedAgent(t, switches)
	ra := s.RemoteAgent(agent.URL)
	if switches.Deduplicate {
		ra.Deduplicates()
	}
	s.Create(ra.Build())
	manager := s.StartManager()
	s.AwaitAgentReady(harness.AgentName)
	return s, agent, manager
}

// provingAgent begins a RemoteAgent whose lookup soon proves that a message hasn't arrived.
func provingAgent(s *harness.Space, agent *harness.ScriptedAgent) *harness.RemoteAgentBuilder {
	return s.RemoteAgent(agent.URL).AttemptTimeout(shortAttempt).Lookup(v1alpha1.LookupAuthoritative, shortConsistencyDelay)
}

// respondWithTask responds to any call with a task in a state.
func respondWithTask(call harness.RPCCall, id string, state v1alpha1.TaskState) harness.RPCResponse {
	task := map[string]any{"id": id, "contextId": "c-" + id, "status": map[string]any{"state": state}}
	if call.Method == harness.SendMessage {
		return harness.RPCResponse{Result: map[string]any{"task": task}}
	}
	return harness.RPCResponse{Result: task}
}

// requireStatus checks the status that kstatus, and so Flux, computes for an object.
func requireStatus(t *testing.T, o client.Object, want status.Status) {
	t.Helper()
	content, err := runtime.DefaultUnstructuredConverter.ToUnstructured(o)
	if err != nil {
		t.Fatal(err)
	}
	got, err := status.Compute(&unstructured.Unstructured{Object: content})
	if err != nil {
		t.Fatal(err)
	}
	if got.Status != want {
		t.Errorf("kstatus reads %s (%s); want %s", got.Status, got.Message, want)
	}
}

// requirePending waits for a Pending Delegation with a reason, and checks that its conditions name what is missing. It
// must be Reconciling while it waits for objects, and Stalled otherwise.
func requirePending(t *testing.T, s *harness.Space, name string, reason v1alpha1.Reason, named ...string) *v1alpha1.Delegation {
	t.Helper()
	d := s.AwaitReason(name, reason, named...)
	if d.Status.Phase != v1alpha1.PhasePending {
		t.Errorf("phase = %q; want Pending", d.Status.Phase)
	}
	if summary := d.Status.Summary; summary == "" || strings.Contains(summary, "kubectl") {
		t.Errorf("summary = %q; want the cause without a command", summary)
	}
	kind := v1alpha1.ConditionStalled
	if reason == v1alpha1.ReasonWaitingForObjects {
		kind = v1alpha1.ConditionReconciling
	}
	requireNamed(t, kind, harness.Condition(d, kind).Message, named)
	return d
}

func requireNamed(t *testing.T, where, message string, named []string) {
	t.Helper()
	for _, name := range named {
		if !strings.Contains(message, name) {
			t.Errorf("condition %s does not name %s: %q", where, name, message)
		}
	}
}

func requireResult(t *testing.T, s *harness.Space, name, want string) {
	t.Helper()
	results := s.AwaitPhase(name, v1alpha1.PhaseCompleted).Status.Artifacts
	if !slices.ContainsFunc(results, func(a v1alpha1.ArtifactStatus) bool { return a.Text == want }) {
		t.Errorf("the results of %s are %+v; want %q", name, results, want)
	}
}

// requireInput checks the part that follows the script, in each task of a job.
func requireInput(t *testing.T, agent *harness.ScriptedAgent, job, want string) {
	t.Helper()
	for _, task := range agent.Tasks(job) {
		if got := task.Parts[1]; got != want {
			t.Errorf("message %s has the input %.40q of %d bytes; want %.40q of %d", task.MessageID, got, len(got), want, len(want))
		}
	}
}
