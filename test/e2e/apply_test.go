// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"os"
	"path/filepath"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

const applications = 20

// manifest writes an object into a file, as a user keeps it in Git: without a status.
func manifest(t *testing.T, d *v1alpha1.Delegation) string {
	t.Helper()
	text, err := yaml.Marshal(map[string]any{
		"apiVersion": d.APIVersion, "kind": d.Kind, "metadata": map[string]string{"name": d.Name}, "spec": d.Spec,
	})
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "delegation.yaml")
	if err := os.WriteFile(path, text, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// apply is a way to apply a manifest.
type apply func(t *testing.T, s *harness.Space, d *v1alpha1.Delegation)

func clientSide(t *testing.T, s *harness.Space, d *v1alpha1.Delegation) {
	t.Helper()
	s.Kubectl("apply", "--filename", manifest(t, d))
}

// serverSide applies as a GitOps controller does.
func serverSide(t *testing.T, s *harness.Space, d *v1alpha1.Delegation) {
	t.Helper()
	text, err := os.ReadFile(manifest(t, d))
	if err != nil {
		t.Fatal(err)
	}
	u := &unstructured.Unstructured{}
	if err := yaml.Unmarshal(text, &u.Object); err != nil {
		t.Fatal(err)
	}
	u.SetNamespace(s.Namespace)
	if err := s.Client.Apply(t.Context(), client.ApplyConfigurationFromUnstructured(u), client.FieldOwner("gitops")); err != nil {
		t.Fatal(err)
	}
}

func TestApplyingAManifestAgainSendsNothingAgain(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name      string
		apply     apply
		messageID string
	}{
		{name: "client-side", apply: clientSide, messageID: "m-1"},
		{name: "server-side", apply: serverSide, messageID: "m-1"},
		{name: "server-side without messageId", apply: serverSide},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			// Without deduplication each send would be a task.
			agent := harness.StartAgent(t, "--dedup=false", "--delay=1s")
			s.StartManager()
			s.Create(s.RemoteAgent(agent.URL).Build())
			for range applications {
				c.apply(t, s, s.Reconciliation("d").MessageID(c.messageID).Build())
			}
			d := s.AwaitPhase("d", v1alpha1.PhaseCompleted)
			c.apply(t, s, s.Reconciliation("d").MessageID(c.messageID).Build())
			if now := s.Get("d"); now.Status.Phase != v1alpha1.PhaseCompleted || now.Status.TaskID != d.Status.TaskID {
				t.Errorf("after applying the finished Delegation again: %s", harness.Describe(now))
			}
			agent.Require(d.Spec.MessageID, 1, 1)
			if n := len(agent.Ledger()); n != 1 {
				t.Errorf("the agent saw %d messages: %v", n, agent.Ledger())
			}
		})
	}
}
