// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"net/http"
	"net/http/httptest"
	"os"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// A merge would send one agent's token to another agent.
func TestAgentAddNeverChangesARemoteAgent(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	const vendorA, vendorB = "https://a.example.com", "https://b.example.com"

	for name, c := range map[string]struct {
		existing *harness.RemoteAgentBuilder
		args     string
	}{
		"other-url":      {s.RemoteAgent(vendorA).Bearer("a", "token"), vendorB},
		"other-token":    {s.RemoteAgent(vendorA), vendorA + " --bearer-from-secret a/token"},
		"other-endpoint": {s.RemoteAgent("").Endpoint(vendorA).With(func(spec *v1alpha1.RemoteAgentSpec) { spec.CardURL = vendorB }), vendorB},
	} {
		ra := c.existing.Named(name).Build()
		s.Create(ra)
		setAgentStatus(t, s, ra, vendorA, metav1.ConditionFalse)

		expectOutput(t, s, "agent add "+name+" "+c.args, 1, "exists with another URL or other credentials", "agent set")
		if generation := s.Kubectl("get", "ra", name, "-o", "jsonpath={.metadata.generation}"); generation != "1" {
			t.Errorf("%s was changed: its generation is %s", name, generation)
		}
	}
}

func TestCommandsNameEveryAddressAndAskBeforeTheFirstRequest(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	local := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		t.Errorf("the plugin requested %s without asking", r.URL)
	}))
	defer local.Close()

	ra := s.RemoteAgent(local.URL).Build()
	ra.Spec.Authentication = &v1alpha1.Authentication{OAuth2: &v1alpha1.OAuth2Authentication{
		TokenURL:        local.URL + "/token",
		ClientID:        "operator",
		ClientSecretRef: &v1alpha1.KeyReference{Name: "oauth", Key: "secret"},
	}}
	s.Create(s.Secret("oauth", map[string]string{"secret": "s3cret"}), ra)
	setAgentStatus(t, s, ra, local.URL+"/rpc", metav1.ConditionTrue)
	putBatch(t, s, v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseCompleted, TaskID: "1"})

	for _, command := range []string{"agent probe " + ra.Name, "artifacts job-1 --from-agent --save " + t.TempDir()} {
		expectOutput(t, s, command, 1, local.URL+"/token", local.URL+"/rpc", "nothing was sent")
	}
}

func TestFromAgentChecksTheTask(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		state       v1alpha1.TaskState
		contextID   string
		code, files int
		want        string
	}{
		"completed":  {v1alpha1.TaskStateCompleted, "mine", 0, 1, "5 bytes"},
		"unfinished": {v1alpha1.TaskStateWorking, "mine", 0, 1, "warning: the task is in TASK_STATE_WORKING"},
		"reused-id":  {v1alpha1.TaskStateCompleted, "theirs", 1, 0, "belongs to another job"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			url := harness.StartRPCAgent(t, func(harness.RPCCall) harness.RPCResponse {
				return harness.RPCResponse{Result: map[string]any{
					"id":        "1",
					"contextId": c.contextID,
					"status":    map[string]any{"state": c.state},
					"artifacts": []any{map[string]any{"artifactId": "a", "parts": []any{map[string]any{"text": "draft"}}}},
				}}
			})
			ra := s.RemoteAgent("http://127.0.0.1:1").Build() // the card must not be needed
			s.Create(ra)
			setAgentStatus(t, s, ra, url, metav1.ConditionTrue)
			putBatch(t, s, v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseWorking, TaskID: "1", ContextID: "mine"})

			dir := t.TempDir()
			expectOutput(t, s, "artifacts job-1 --from-agent --yes --save "+dir, c.code, c.want)
			if files, _ := os.ReadDir(dir); len(files) != c.files {
				t.Errorf("%d files were saved, want %d", len(files), c.files)
			}
		})
	}
}

// setAgentStatus writes a RemoteAgent's status in place of a manager.
func setAgentStatus(t *testing.T, s *harness.Space, ra *v1alpha1.RemoteAgent, endpoint string, ready metav1.ConditionStatus) {
	t.Helper()
	ra.Status.ObservedGeneration = ra.Generation
	ra.Status.Endpoint = &v1alpha1.AgentInterface{URL: endpoint, ProtocolBinding: "JSONRPC", ProtocolVersion: "1.0"}
	ra.Status.Conditions = []metav1.Condition{{
		Type:               v1alpha1.ConditionConfigured,
		Status:             ready,
		Reason:             "Examined",
		LastTransitionTime: metav1.Now(),
	}}

	if err := s.Client.Status().Update(t.Context(), ra); err != nil {
		t.Fatal(err)
	}
}

func TestAgentSetAsksBeforeCredentialsGoToAnotherHost(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		flags string
		code  int
		want  string
	}{
		"another host needs consent": {"--url https://b.example.com", 1, "nothing was changed"},
		"--yes gives it":             {"--url https://b.example.com --yes", 5, "configured"},
		"another path needs none":    {"--url https://a.example.com/v2", 5, "configured"},
		"a new token needs none":     {"--url https://b.example.com --bearer-from-secret b/token", 5, "configured"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			s.Create(s.RemoteAgent("https://a.example.com").Bearer("a", "token").Named("a").Build())

			expectOutput(t, s, "agent set a --timeout 1ms "+c.flags, c.code, c.want)
		})
	}
}
