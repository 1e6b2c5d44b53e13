// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package api

import (
	"context"
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestAgentNamespace(t *testing.T) {
	in := func(namespace any) *unstructured.Unstructured {
		return delegation(set(namespace, "spec", "agentRef", "namespace"))
	}
	run(t, []row{
		{name: "another namespace", manifest: in("shared")},
		{name: "63 characters", manifest: in(strings.Repeat("n", 63))},
		{name: "64 characters", manifest: in(strings.Repeat("n", 64)), field: "spec.agentRef.namespace"},
		{name: "an empty name", manifest: in(""), field: "spec.agentRef.namespace"},
		{name: "uppercase letters", manifest: in("Shared"), field: "spec.agentRef.namespace"},
		{name: "a slash", manifest: in("shared/a"), field: "spec.agentRef.namespace"},
	})
}

// The agent may already have the message, so the reference can't change.
func TestAgentNamespaceIsImmutable(t *testing.T) {
	elsewhere := set("shared", "spec", "agentRef", "namespace")
	s := cluster.Space(t)
	for _, c := range []struct {
		name   string
		from   []change
		update change
	}{
		{"set", nil, elsewhere},
		{"changed", []change{elsewhere}, set("other", "spec", "agentRef", "namespace")},
		{"removed", []change{elsewhere}, unset("spec", "agentRef", "namespace")},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := delegation(c.from...)
			d.SetNamespace(s.Namespace)
			if err := s.Client.Create(t.Context(), d); err != nil {
				t.Fatal(err)
			}
			c.update(d)
			requireRefused(t, s.Client.Update(t.Context(), d), "spec.agentRef")
		})
	}
}

func TestAllowedNamespaces(t *testing.T) {
	const field = "spec.allowedNamespaces"
	allow := func(value any) *unstructured.Unstructured {
		return remoteAgent(set(value, "spec", "allowedNamespaces"))
	}
	selector := part("matchLabels", part("team", "books"))
	run(t, []row{
		{name: "from Same", manifest: allow(part("from", "Same"))},
		{name: "from All", manifest: allow(part("from", "All"))},
		{name: "from Selector", manifest: allow(part("from", "Selector", "selector", selector))},
		{name: "an empty selector", manifest: allow(part("from", "Selector", "selector", part()))},
		{name: "an empty object", manifest: allow(part())},
		{name: "unknown from", manifest: allow(part("from", "Some")), field: field + ".from"},
		{name: "from Selector without a selector", manifest: allow(part("from", "Selector")), field: field},
		{name: "from All with a selector", manifest: allow(part("from", "All", "selector", selector)), field: field},
		{name: "a selector without from", manifest: allow(part("selector", selector)), field: field},
	})
}

// A quota bounds how many Delegations a namespace has. No controller runs that would fill in its status.
func TestQuota(t *testing.T) {
	s := cluster.Space(t)
	const counted = corev1.ResourceName("count/delegations.a2a.delegation.dev")
	quota := &corev1.ResourceQuota{ObjectMeta: metav1.ObjectMeta{Namespace: s.Namespace, Name: "delegations"}}
	if err := s.Client.Create(t.Context(), quota); err != nil {
		t.Fatal(err)
	}
	// Admission reads quotas from a cache. A refusal proves that the cache has this quota.
	for _, limit := range []string{"0", "2"} {
		hard := corev1.ResourceList{counted: resource.MustParse(limit)}
		quota.Spec.Hard = hard
		if err := s.Client.Update(t.Context(), quota); err != nil {
			t.Fatal(err)
		}
		quota.Status = corev1.ResourceQuotaStatus{Hard: hard, Used: corev1.ResourceList{counted: resource.MustParse("0")}}
		if err := s.Client.Status().Update(t.Context(), quota); err != nil {
			t.Fatal(err)
		}
		harness.Eventually(t, harness.Patience, "a quota of "+limit+" to be in force", func(ctx context.Context) (bool, string) {
			err := s.Client.Create(ctx, inSpace(s, "tried"), client.DryRunAll)
			return apierrors.IsForbidden(err) == (limit == "0"), fmt.Sprint(err)
		})
	}
	for n := 1; n <= 3; n++ {
		d := inSpace(s, string(rune('a'+n)))
		err := s.Client.Create(t.Context(), d)
		switch {
		case n <= 2 && err != nil:
			t.Fatalf("Delegation %d of 2: %v", n, err)
		case n == 3 && (!apierrors.IsForbidden(err) || !strings.Contains(err.Error(), "exceeded quota")):
			t.Errorf("a third Delegation: %v; want that it exceeds the quota", err)
		}
	}
}

func inSpace(s *harness.Space, name string) *unstructured.Unstructured {
	d := delegation(set(name, "metadata", "name"))
	d.SetNamespace(s.Namespace)
	return d
}
