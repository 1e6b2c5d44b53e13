// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package gitops

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/fluxcd/cli-utils/pkg/kstatus/status"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// Objects that are restored from a backup, with or without their status, cause no further task. The journal is an
// annotation and is restored with the object, so even an agent that keeps nothing does no work twice.
func TestRestoreFromABackup(t *testing.T) {
	t.Parallel()
	tests := map[string]struct {
		agentFlags   []string
		contextID    string
		withStatus   bool
		want         outcome
		wantReplays  int
		wantDegraded bool
	}{
		"without status: replays the message to an agent that deduplicates": {
			want:        outcome{Phase: v1alpha1.PhaseCompleted, Reason: "Completed", RecoveredBy: v1alpha1.RecoveredByReplay},
			wantReplays: 1,
		},
		"without status: finds the task at an agent that only keeps the history": {
			agentFlags: []string{"--dedup=false"},
			want:       found,
		},
		"without status: finds the task in a generated context at an agent that keeps nothing": {
			agentFlags: []string{"--dedup=false", "--history=false"},
			want:       found,
		},
		"without status: ends Unknown in the user's context at an agent that keeps nothing": {
			agentFlags:   []string{"--dedup=false", "--history=false"},
			contextID:    "september",
			want:         outcome{Phase: v1alpha1.PhaseUnknown, Reason: "OutcomeUnknown"},
			wantDegraded: true,
		},
		"without status: finds the task at an agent that has forgotten the messageId": {
			agentFlags: []string{"--retention=1s"},
			want:       found,
		},
		"with status: stays completed at an agent that deduplicates": {
			withStatus: true,
			want:       completed,
		},
		"with status: stays completed at an agent that only keeps the history": {
			agentFlags: []string{"--dedup=false"},
			withStatus: true,
			want:       completed,
		},
		"with status: stays completed at an agent that keeps nothing": {
			agentFlags: []string{"--dedup=false", "--history=false"},
			withStatus: true,
			want:       completed,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			agent := harness.StartAgent(t, tc.agentFlags...)
			manager := s.StartManager()
			remoteAgent := s.RemoteAgent(agent.URL).AttemptTimeout(shortAttempt).Lookup(v1alpha1.LookupBestEffort, shortConsistencyDelay)
			// The manifest has no messageId, but the backup has it.
			s.Create(remoteAgent.Build(), s.Reconciliation("d").ContextID(tc.contextID).Build())
			original := s.AwaitPhase("d", v1alpha1.PhaseCompleted)
			manager.Stop()
			before := tasks(agent)

			if tc.withStatus {
				backup := takeBackup(t, s, documented(t, backupSection))
				loseNamespace(s)
				restoreBackup(t, s, backup)
			} else {
				backup := writeObject(t, backUp(t, s, "d"))
				wipe(t, s, original)
				s.Kubectl("create", "-f", backup)
			}
			s.StartManager()

			d := requireOutcome(t, s, "d", tc.want)
			if tc.wantDegraded {
				requireHealth(t, "Delegation", d, degraded, status.FailedStatus)
			} else {
				requireHealth(t, "Delegation", d, healthy, status.CurrentStatus)
			}
			requireTasks(t, agent, before)
			agent.Require(d.Spec.MessageID, 1+tc.wantReplays, 1)
		})
	}
}

// wipe removes a Delegation without the operator noticing, as the loss of etcd does.
func wipe(t *testing.T, s *harness.Space, d *v1alpha1.Delegation) {
	t.Helper()
	removeFinalizers := client.RawPatch("application/merge-patch+json", []byte(`{"metadata":{"finalizers":null}}`))
	must(t, s.Client.Patch(t.Context(), d.DeepCopy(), removeFinalizers))

	s.Delete(d)
	s.AwaitGone(d.DeepCopy())
}

// backUp returns a Delegation as a backup holds it, without the fields that belong to its cluster.
func backUp(t *testing.T, s *harness.Space, name string) *unstructured.Unstructured {
	t.Helper()
	saved := &unstructured.Unstructured{}
	saved.SetGroupVersionKind(v1alpha1.GroupVersion.WithKind("Delegation"))
	must(t, s.Client.Get(t.Context(), client.ObjectKey{Namespace: s.Namespace, Name: name}, saved))

	for _, field := range []string{
		"uid", "resourceVersion", "generation", "creationTimestamp", "managedFields", "ownerReferences", "namespace",
	} {
		unstructured.RemoveNestedField(saved.Object, "metadata", field)
	}

	return saved
}

// writeObject writes an object into a temporary file, and returns its path.
func writeObject(t *testing.T, object *unstructured.Unstructured) string {
	t.Helper()
	text, err := yaml.Marshal(object.Object)
	must(t, err)

	path := filepath.Join(t.TempDir(), object.GetName()+".yaml")
	must(t, os.WriteFile(path, text, 0o600))

	return path
}
