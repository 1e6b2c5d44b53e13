// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package gitops

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

const fluxManager = "kustomize-controller"

// Flux takes over the fields of each field manager whose name begins with kubectl, and then removes those that aren't in
// Git. The API server refuses to remove a decision, so every further sync would fail.
func TestFluxSyncsAfterADecisionAndKeepsIt(t *testing.T) {
	t.Parallel()
	s, agent := cluster.Space(t), harness.StartScriptedAgent(t, harness.Switches{})
	lossy := harness.StartScriptedAgent(t, harness.Switches{DropResponses: true})
	s.Create(s.RemoteAgent(agent.URL).Build(),
		s.RemoteAgent(lossy.URL).Named("lossy").AttemptTimeout(shortAttempt).Lookup(v1alpha1.LookupNone, time.Second).Build())
	s.StartManager()
	git := newRepository(t)
	git.commit(s.Script("canceled", "hold").Build(), s.Script("retried", "fail=1").Build(),
		s.Script("resolved", "").Agent("lossy").Build(), s.Script("patched", "").Agent("lossy").Build())
	syncAsFlux(t, s, git)
	s.AwaitPhase("canceled", v1alpha1.PhaseWorking)
	s.AwaitPhase("retried", v1alpha1.PhaseFailed)
	s.AwaitPhase("resolved", v1alpha1.PhaseUnknown)
	s.AwaitPhase("patched", v1alpha1.PhaseUnknown)

	s.Kubectl("delegation", "cancel", "canceled")
	s.Kubectl("delegation", "retry", "retried")
	s.Kubectl("delegation", "resolve", "resolved", "--abandon")
	s.RunCommand("patched", "Abandon")
	s.AwaitPhase("canceled", v1alpha1.PhaseCanceled)
	s.AwaitReason("retried", v1alpha1.ReasonCompleted)
	s.AwaitReason("resolved", v1alpha1.ReasonAbandoned)
	s.AwaitReason("patched", v1alpha1.ReasonAbandoned)

	before := s.Delegations()
	syncAsFlux(t, s, git)
	for _, old := range before {
		if d := s.Get(old.Name); d.Generation != old.Generation {
			t.Errorf("the sync changed the spec of %s from %+v to %+v", d.Name, old.Spec, d.Spec)
		}
	}
}

// syncAsFlux makes the requests of Flux's kustomize-controller: it takes the fields over, and then it applies. flags are
// added to each kubectl command.
func syncAsFlux(t *testing.T, s *harness.Space, git *repository, flags ...string) {
	t.Helper()
	flags = append(flags, "--field-manager="+fluxManager)
	for _, listed := range s.Delegations() {
		harness.Eventually(t, harness.Patience, "a takeover without a conflict", func(context.Context) (bool, string) {
			read := s.Get(listed.Name)
			d := read.DeepCopy()
			d.ManagedFields = takeOverFields(t, d.ManagedFields)
			patch, err := client.MergeFromWithOptions(read, client.MergeFromWithOptimisticLock{}).Data(d)
			if err != nil {
				t.Fatal(err)
			}
			out, err := s.TryKubectl(append([]string{"patch", "delegation", d.Name, "--type=merge", "-p", string(patch)}, flags...)...)
			return err == nil, out
		})
	}
	s.Kubectl(append([]string{"apply", "--server-side", "--force-conflicts", "-f", git.dir}, flags...)...)
}

func takeOverFields(t *testing.T, entries []metav1.ManagedFieldsEntry) []metav1.ManagedFieldsEntry {
	t.Helper()
	isTaken := func(e metav1.ManagedFieldsEntry) bool {
		return strings.HasPrefix(e.Manager, "kubectl") && e.Subresource == ""
	}
	all := map[string]any{}
	var flux *metav1.FieldsV1
	for _, entry := range entries {
		if entry.Manager == fluxManager {
			flux = entry.FieldsV1
		} else if !isTaken(entry) {
			continue
		}
		var fields map[string]any
		if err := json.Unmarshal(entry.FieldsV1.GetRawBytes(), &fields); err != nil {
			t.Fatal(err)
		}
		mergeFields(all, fields)
	}
	merged, err := json.Marshal(all)
	if err != nil {
		t.Fatal(err)
	}
	flux.SetRawBytes(merged)
	return slices.DeleteFunc(entries, isTaken)
}

func mergeFields(into, from map[string]any) {
	for name, children := range from {
		if into[name] == nil {
			into[name] = map[string]any{}
		}
		mergeFields(into[name].(map[string]any), children.(map[string]any))
	}
}
