// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"path/filepath"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestPrinterColumns(t *testing.T) {
	s := cluster.Space(t)
	d := s.Delegation("reconcile").MessageID("m-71").Build()
	s.Create(d)
	d.Status.Phase, d.Status.TaskID, d.Status.ContextID, d.Status.Attempts = v1alpha1.PhaseWorking, "t-1", "c-09", 2
	d.Status.Summary = "Reading the ledger"
	d.Status.Delivery.MessageID = "m-71-retry-1"
	d.Status.Conditions = []metav1.Condition{{
		Type: v1alpha1.ConditionReady, Status: metav1.ConditionFalse, Reason: "AtWork", LastTransitionTime: metav1.Now(),
	}}
	if err := s.Client.Status().Update(t.Context(), d); err != nil {
		t.Fatal(err)
	}
	s.Create(s.RemoteAgent("https://finance.example.com").Build(), s.Receipt("receipt", "m-70"))
	for _, c := range []struct {
		name   string
		args   []string
		header string
		row    string
	}{
		{
			name:   "Delegation",
			args:   []string{"delegations"},
			header: "NAME AGENT PHASE AGE SUMMARY",
			row:    "reconcile finance Working * Reading the ledger",
		},
		{
			name:   "Delegation, short name",
			args:   []string{"dlg"},
			header: "NAME AGENT PHASE AGE SUMMARY",
			row:    "reconcile finance Working * Reading the ledger",
		},
		{
			name:   "Delegation, wide",
			args:   []string{"dlg", "--output=wide"},
			header: "NAME AGENT PHASE AGE SUMMARY REASON TASK MESSAGE-ID CONTEXT ATTEMPTS",
			row:    "reconcile finance Working * Reading the ledger AtWork t-1 m-71-retry-1 c-09 2",
		},
		{name: "RemoteAgent", args: []string{"ra"}, header: "NAME READY AGE MESSAGE", row: "finance"},
		{
			name:   "RemoteAgent, wide",
			args:   []string{"remoteagents", "--output=wide"},
			header: "NAME READY AGE MESSAGE SUSPEND LAST-CONTACT DEDUPLICATION URL",
			row:    "finance",
		},
		{
			name:   "DelegationReceipt",
			args:   []string{"delegationreceipts"},
			header: "NAME MESSAGE-ID AGENT OUTCOME AGE",
			row:    "receipt m-70 finance Completed *",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			out := s.In(t).Kubectl(append([]string{"get"}, c.args...)...)
			lines := strings.Split(strings.TrimSpace(out), "\n")
			if len(lines) != 2 || strings.Join(strings.Fields(lines[0]), " ") != c.header {
				t.Fatalf("kubectl shows\n%s\nwant the columns %s", out, c.header)
			}
			got, want := strings.Fields(lines[1]), strings.Fields(c.row)
			for i := range want {
				if i >= len(got) || want[i] != "*" && got[i] != want[i] {
					t.Fatalf("kubectl shows the row %q; want %q", got, want)
				}
			}
		})
	}

	// Receipts aren't in the category, so that kubectl delete a2a --all keeps them.
	if out := s.Kubectl("get", "a2a", "--output=name"); len(strings.Fields(out)) != 2 {
		t.Errorf("the category a2a shows %q; want only the Delegation and the RemoteAgent", out)
	}
}

func TestKubectlExplain(t *testing.T) {
	s := cluster.Space(t)
	// The API server publishes the schema of a new kind a moment after it serves it.
	harness.Eventually(t, harness.Patience, "the schema to be published", func(context.Context) (bool, string) {
		out, err := s.TryKubectl("explain", "delegation.spec.messageId")
		return err == nil, out
	})
	out := strings.Join(strings.Fields(s.Kubectl("explain", "delegation.spec.messageId")), " ")
	for _, want := range []string{"FIELD: messageId <string>", "messageId identifies the message at the agent", "is immutable"} {
		if !strings.Contains(out, want) {
			t.Errorf("kubectl explain lacks %q: %s", want, out)
		}
	}
}

// The samples apply unchanged, client-side and server-side, also repeatedly.
func TestSamplesApplyAsTheyAre(t *testing.T) {
	s := cluster.Space(t)
	samples := filepath.Join(harness.Root(t), "config", "samples")
	for _, args := range [][]string{{"apply"}, {"apply"}, {"apply", "--server-side", "--force-conflicts"}} {
		s.Kubectl(append(args, "-k", samples)...)
	}
	named := s.Get("reconcile-2026-09")
	if named.Spec.MessageID != "m-71" || named.Spec.ContextID != "c-recon-09" {
		t.Errorf("reconcile-2026-09 has messageId %q and contextId %q", named.Spec.MessageID, named.Spec.ContextID)
	}
	if len(named.Spec.Message.Parts) != 3 {
		t.Errorf("reconcile-2026-09 has %d parts; want the text and two tables", len(named.Spec.Message.Parts))
	}
	if minted := s.Get("revise-2026-09"); minted.Spec.MessageID != "" {
		t.Errorf("revise-2026-09 brings messageId %q; want it left to the operator", minted.Spec.MessageID)
	}
}

func TestKustomizeComponentRewritesReferences(t *testing.T) {
	s := cluster.Space(t)
	overlay := filepath.Join(harness.Root(t), "test", "integration", "api", "testdata", "prefixed")

	out := strings.Join(strings.Fields(s.Kubectl("kustomize", overlay)), " ")

	for _, want := range []string{
		"agentRef: name: prod-finance namespace: books",
		"agentRef: name: finance namespace: agents",
		"configMapKeyRef: key: bank.csv name: prod-september",
		"artifactRef: delegation: prod-reconcile-2026-09",
		"refines: - name: prod-reconcile-2026-09",
	} {
		if !strings.Contains(out, want) {
			t.Errorf("the manifests lack %q: %s", want, out)
		}
	}
}

// These samples create their own namespaces.
func TestTenancySamplesApplyAsTheyAre(t *testing.T) {
	s := cluster.Space(t)
	for _, args := range [][]string{{"apply"}, {"apply", "--server-side", "--force-conflicts"}} {
		s.Kubectl(append(args, "-k", filepath.Join(harness.Root(t), "config", "samples", "tenancy"))...)
	}
	d := &v1alpha1.Delegation{}
	if err := s.Client.Get(t.Context(), client.ObjectKey{Namespace: "books", Name: "status-2026-09"}, d); err != nil {
		t.Fatal(err)
	}
	ra := &v1alpha1.RemoteAgent{}
	if err := s.Client.Get(t.Context(), d.AgentKey(), ra); err != nil || ra.Spec.AllowedNamespaces.From != v1alpha1.NamespacesFromSelector {
		t.Fatalf("RemoteAgent %s is open to %+v, error %v", d.AgentKey(), ra.Spec.AllowedNamespaces, err)
	}
	if got := metav1.FormatLabelSelector(ra.Spec.AllowedNamespaces.Selector); got != "kubernetes.io/metadata.name in (books)" {
		t.Errorf("the selector is %s, but only a namespace's name is out of its tenant's control", got)
	}
}
