// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/fluxcd/cli-utils/pkg/kstatus/status"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// This file has the helpers that the tests of several features use.

const (
	// shortAttempt is for tests that have to wait for the end of an attempt. It includes the journal write, so a busy
	// machine can use it up: the test must then either get the same result later, or repeat itself with a longer timeout.
	shortAttempt          = 6 * time.Second
	shortConsistencyDelay = 2 * time.Second
)

// quietPeriod is how long a test watches for something that must not happen.
const quietPeriod = 2 * time.Second

// startScripted returns a namespace with a manager and a scripted agent that is Ready.
func startScripted(t *testing.T, switches harness.Switches) (*harness.Space, *harness.ScriptedAgent, *harness.Process) {
	t.Helper()
	s := cluster.Space(t)
	agent := harness.StartScriptedAgent(t, switches)

	remoteAgent := s.RemoteAgent(agent.URL)
	if switches.Deduplicate {
		remoteAgent.Deduplicates()
	}
	s.Create(remoteAgent.Build())

	manager := s.StartManager()
	s.AwaitAgentReady(harness.AgentName)
	return s, agent, manager
}

// provingAgent begins a RemoteAgent whose lookup soon proves that a message hasn't arrived.
func provingAgent(s *harness.Space, agent *harness.ScriptedAgent) *harness.RemoteAgentBuilder {
	return s.RemoteAgent(agent.URL).AttemptTimeout(shortAttempt).Lookup(v1alpha1.LookupAuthoritative, shortConsistencyDelay)
}

// singleSlotAgent begins a RemoteAgent that is sent one message at a time, so that a held message makes the others queue.
func singleSlotAgent(s *harness.Space, url string) *harness.RemoteAgentBuilder {
	return s.RemoteAgent(url).
		AttemptTimeout(harness.Patience).
		Lookup(v1alpha1.LookupNone, shortConsistencyDelay).
		With(func(spec *v1alpha1.RemoteAgentSpec) { spec.Delivery.MaxInFlight = 1 })
}

// respondWithTask responds to any call with a task in a state.
func respondWithTask(call harness.RPCCall, id string, state v1alpha1.TaskState) harness.RPCResponse {
	return taskResponseTo(call, map[string]any{"id": id, "contextId": "c-" + id, "status": map[string]any{"state": state}})
}

// doneArtifacts is the result of a stand-in whose test is about something else.
var doneArtifacts = []any{map[string]any{"artifactId": "result", "parts": []any{map[string]any{"text": "Done."}}}}

// taskResponseTo returns a task in the shape that the call's method requires. A completed one gets a result if it has none.
func taskResponseTo(call harness.RPCCall, task map[string]any) harness.RPCResponse {
	status, _ := task["status"].(map[string]any)
	if status["state"] == v1alpha1.TaskStateCompleted && task["artifacts"] == nil && status["message"] == nil {
		task["artifacts"] = doneArtifacts
	}

	if call.Method == harness.SendMessage {
		return harness.RPCResponse{Result: map[string]any{"task": task}}
	}
	return harness.RPCResponse{Result: task}
}

// awaitTaskInStatus waits until the status of a Delegation names its task.
func awaitTaskInStatus(t *testing.T, s *harness.Space, name string) *v1alpha1.Delegation {
	t.Helper()
	return s.Await(name, "to have a task", func(d *v1alpha1.Delegation) bool { return d.Status.TaskID != "" })
}

func isFinishedOrUnknown(d *v1alpha1.Delegation) bool {
	return d.Status.Phase.Finished() || d.Status.Phase == v1alpha1.PhaseUnknown
}

// updateStoredObject writes an object that the test has created and changed.
func updateStoredObject(t *testing.T, s *harness.Space, object client.Object) {
	t.Helper()
	if err := s.Client.Update(t.Context(), object); err != nil {
		t.Fatalf("updating %s: %v", object.GetName(), err)
	}
}

// requirePluginSucceeds runs kubectl delegation, and returns its standard output.
func requirePluginSucceeds(t *testing.T, s *harness.Space, args ...string) string {
	t.Helper()
	ran := s.Plugin("", args...)
	if ran.Code != 0 {
		t.Fatalf("kubectl delegation %q exited with %d; want 0:\n%s", args, ran.Code, ran.Output)
	}
	return ran.Stdout
}

// decodedJournal returns the latest attempt of a Delegation.
func decodedJournal(t *testing.T, d *v1alpha1.Delegation) harness.Journal {
	t.Helper()
	journal, err := harness.ReadJournal(d)
	if err != nil {
		t.Fatal(err)
	}
	return journal
}

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// readRepositoryFile reads a file by its path in the repository.
func readRepositoryFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(harness.Root(t), path))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// requireStatus checks the status that kstatus, and so Flux, computes for an object.
func requireStatus(t *testing.T, object client.Object, want status.Status) {
	t.Helper()
	content, err := runtime.DefaultUnstructuredConverter.ToUnstructured(object)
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

	conditionType := v1alpha1.ConditionStalled
	if reason == v1alpha1.ReasonWaitingForObjects {
		conditionType = v1alpha1.ConditionReconciling
	}
	requireNamed(t, conditionType, harness.Condition(d, conditionType).Message, named)
	return d
}

func requirePendingWithoutAttempt(t *testing.T, d *v1alpha1.Delegation) {
	t.Helper()
	if d.Status.Phase != v1alpha1.PhasePending || d.Status.Attempts != 0 {
		t.Errorf("%s has %s; want Pending without an attempt", d.Name, harness.Describe(d))
	}
}

// requireReadyReason checks the reason of the Ready condition, and that its message contains the texts.
func requireReadyReason(t *testing.T, d *v1alpha1.Delegation, reason v1alpha1.Reason, texts ...string) {
	t.Helper()
	if !harness.HasReason(d, reason, texts...) {
		t.Errorf("%s has %s; want the reason %s with %q", d.Name, harness.Describe(d), reason, texts)
	}
}

// requireNamed checks that the message of a condition contains each name.
func requireNamed(t *testing.T, conditionType, message string, names []string) {
	t.Helper()
	for _, name := range names {
		if !strings.Contains(message, name) {
			t.Errorf("condition %s has the message %q; want it to name %s", conditionType, message, name)
		}
	}
}

// requireResult waits until a Delegation is Completed, and checks that one of its artifacts has the text.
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
