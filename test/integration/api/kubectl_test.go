// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestPrinterColumns(t *testing.T) {
	s := cluster.Space(t)
	d := s.Delegation("reconcile").MessageID("m-71").Build()
	s.Create(d, s.RemoteAgent("https://finance.example.com").Build(), s.Receipt("receipt", "m-70"))
	s.Create(s.Schedule("0 7 * * *", s.Delegation("morning").Build()))

	d.Status.Phase = v1alpha1.PhaseWorking
	d.Status.TaskID = "t-1"
	d.Status.ContextID = "c-09"
	d.Status.Attempts = 2
	d.Status.Summary = "Reading the ledger"
	d.Status.Delivery.MessageID = "m-71-retry-1"
	d.Status.Conditions = notReady("AtWork")
	if err := s.Client.Status().Update(t.Context(), d); err != nil {
		t.Fatal(err)
	}

	tests := map[string]struct {
		wantHeader string
		// wantRow is the beginning of the row. An asterisk matches any word.
		wantRow string
	}{
		"get delegations": {
			wantHeader: "NAME AGENT PHASE AGE SUMMARY",
			wantRow:    "reconcile finance Working * Reading the ledger",
		},
		"get dlg": {
			wantHeader: "NAME AGENT PHASE AGE SUMMARY",
			wantRow:    "reconcile finance Working * Reading the ledger",
		},
		"get dlg --output=wide": {
			wantHeader: "NAME AGENT PHASE AGE SUMMARY REASON TASK MESSAGE-ID CONTEXT ATTEMPTS TOKENS CONTINUES REFINES",
			wantRow:    "reconcile finance Working * Reading the ledger AtWork t-1 m-71-retry-1 c-09 2",
		},
		"get remoteagents": {
			wantHeader: "NAME READY AGE MESSAGE",
			wantRow:    "finance",
		},
		"get remoteagents --output=wide": {
			wantHeader: "NAME READY AGE MESSAGE SUSPEND LAST-CONTACT DEDUPLICATION URL",
			wantRow:    "finance",
		},
		"get dls": {
			wantHeader: "NAME SCHEDULE TIMEZONE SUSPEND LAST SCHEDULE AGE READY MESSAGE",
			wantRow:    "morning 0 7 * * * false",
		},
		"get delegationreceipts": {
			wantHeader: "NAME MESSAGE-ID AGENT OUTCOME AGE",
			wantRow:    "receipt m-70 finance Completed *",
		},
	}
	for command, tt := range tests {
		t.Run(command, func(t *testing.T) {
			out := s.In(t).Kubectl(strings.Fields(command)...)

			lines := strings.Split(strings.TrimSpace(out), "\n")
			if len(lines) != 2 {
				t.Fatalf("kubectl shows\n%s\nwant a header and one row", out)
			}
			if got := collapseSpace(lines[0]); got != tt.wantHeader {
				t.Errorf("the header is %q; want %q", got, tt.wantHeader)
			}
			if !rowBeginsWith(lines[1], tt.wantRow) {
				t.Errorf("the row is %q; want %q", lines[1], tt.wantRow)
			}
		})
	}

	// Otherwise kubectl delete a2a --all would delete them.
	t.Run("the a2a category omits receipts", func(t *testing.T) {
		out := s.In(t).Kubectl("get", "a2a", "--output=name")

		if len(strings.Fields(out)) != 3 {
			t.Errorf("the category shows %q; want only the Delegation, the RemoteAgent and the schedule", out)
		}
	})
}

func TestKubectlExplain(t *testing.T) {
	s := cluster.Space(t)
	// The API server publishes the schema of a new kind a moment after it serves it.
	harness.Eventually(t, harness.Patience, "the schema to be published", func(context.Context) (bool, string) {
		out, err := s.TryKubectl("explain", "delegation.spec.messageId")
		return err == nil, out
	})

	out := collapseSpace(s.Kubectl("explain", "delegation.spec.messageId"))

	assert.Contains(t, "the explanation", out, "FIELD: messageId <string>", "messageId identifies the message at the agent", "is immutable")
}

// The samples apply unchanged, client-side and server-side, also repeatedly.
func TestSamplesApplyAsTheyAre(t *testing.T) {
	s := cluster.Space(t)
	samples := filepath.Join(harness.Root(t), "config", "samples")

	s.Kubectl("apply", "-k", samples)
	s.Kubectl("apply", "-k", samples)
	s.Kubectl("apply", "--server-side", "--force-conflicts", "-k", samples)

	reconcile := s.Get("reconcile-2026-09").Spec
	if reconcile.MessageID != "m-71" || reconcile.ContextID != "c-recon-09" {
		t.Errorf("reconcile-2026-09 has messageId %q and contextId %q; want m-71 and c-recon-09", reconcile.MessageID, reconcile.ContextID)
	}
	if got := len(reconcile.Message.Parts); got != 3 {
		t.Errorf("reconcile-2026-09 has %d parts; want the text and two tables", got)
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
		"resultsOf: delegations: - elsewhere - prod-reconcile-2026-09",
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
	samples := filepath.Join(harness.Root(t), "config", "samples", "tenancy")

	s.Kubectl("apply", "-k", samples)
	s.Kubectl("apply", "--server-side", "--force-conflicts", "-k", samples)

	d := &v1alpha1.Delegation{}
	if err := s.Client.Get(t.Context(), client.ObjectKey{Namespace: "books", Name: "status-2026-09"}, d); err != nil {
		t.Fatal(err)
	}
	agent := &v1alpha1.RemoteAgent{}
	if err := s.Client.Get(t.Context(), d.AgentKey(), agent); err != nil {
		t.Fatal(err)
	}

	allowed := agent.Spec.AllowedNamespaces
	if allowed.From != v1alpha1.NamespacesFromSelector {
		t.Fatalf("RemoteAgent %s is open to %+v; want a selector", d.AgentKey(), allowed)
	}
	if got := metav1.FormatLabelSelector(allowed.Selector); got != "kubernetes.io/metadata.name in (books)" {
		t.Errorf("the selector is %s, but only a namespace's name is out of its tenant's control", got)
	}
}

func rowBeginsWith(row, pattern string) bool {
	got := strings.Fields(row)
	want := strings.Fields(pattern)
	return len(got) >= len(want) && slices.EqualFunc(got[:len(want)], want, func(got, want string) bool { return want == "*" || got == want })
}

func collapseSpace(text string) string { return strings.Join(strings.Fields(text), " ") }

func notReady(reason string) []metav1.Condition {
	return []metav1.Condition{{Type: v1alpha1.ConditionReady, Status: metav1.ConditionFalse, Reason: reason, LastTransitionTime: metav1.Now()}}
}
