// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentpool

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestAllowedNamespaces(t *testing.T) {
	reader := fake.NewClientBuilder().WithObjects(
		&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "books", Labels: map[string]string{"team": "books"}}},
		&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "travel", Labels: map[string]string{"team": "travel"}}},
		&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "unlabeled"}},
	).Build()
	pools := map[string]*Pool{
		"cluster-wide": New(Config{Client: reader}),
		"namespaced":   New(Config{APIReader: reader, Namespaces: []string{"owner", "books", "travel", "unlabeled"}}),
	}

	tests := map[string]struct {
		allowed v1alpha1.AllowedNamespaces
		want    []string
	}{
		"the default allows only the owner": {
			want: []string{"owner"},
		},
		"Same allows only the owner": {
			allowed: v1alpha1.AllowedNamespaces{From: v1alpha1.NamespacesFromSame},
			want:    []string{"owner"},
		},
		"All allows even a namespace that doesn't exist": {
			allowed: v1alpha1.AllowedNamespaces{From: v1alpha1.NamespacesFromAll},
			want:    []string{"owner", "books", "travel", "unlabeled", "missing"},
		},
		"a selector allows the namespaces that match": {
			allowed: bySelector(metav1.LabelSelector{MatchLabels: map[string]string{"team": "books"}}),
			want:    []string{"owner", "books"},
		},
		"an empty selector allows all that exist": {
			allowed: bySelector(metav1.LabelSelector{}),
			want:    []string{"owner", "books", "travel", "unlabeled"},
		},
		"an invalid selector allows only the owner": {
			allowed: bySelector(metav1.LabelSelector{
				MatchExpressions: []metav1.LabelSelectorRequirement{{Key: "team", Operator: "Like", Values: []string{"b"}}},
			}),
			want: []string{"owner"},
		},
		"an unknown value allows only the owner": {
			allowed: v1alpha1.AllowedNamespaces{From: "Some"},
			want:    []string{"owner"},
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			ra := &v1alpha1.RemoteAgent{
				ObjectMeta: metav1.ObjectMeta{Namespace: "owner"},
				Spec:       v1alpha1.RemoteAgentSpec{AllowedNamespaces: tc.allowed},
			}

			for scope, pool := range pools {
				got := filterAllowed(t, pool, ra, "owner", "books", "travel", "unlabeled", "missing")

				if diff := cmp.Diff(tc.want, got); diff != "" {
					t.Errorf("unexpected namespaces with a %s manager (-want +got):\n%s", scope, diff)
				}
			}
		})
	}
}

func bySelector(selector metav1.LabelSelector) v1alpha1.AllowedNamespaces {
	return v1alpha1.AllowedNamespaces{From: v1alpha1.NamespacesFromSelector, Selector: &selector}
}

// filterAllowed returns the namespaces that may use a RemoteAgent.
func filterAllowed(t *testing.T, pool *Pool, ra *v1alpha1.RemoteAgent, namespaces ...string) []string {
	t.Helper()

	var allowed []string
	for _, namespace := range namespaces {
		ok, err := pool.allows(t.Context(), ra, namespace)
		if err != nil {
			t.Fatalf("allows(%s) = %v, want no error", namespace, err)
		}
		if ok {
			allowed = append(allowed, namespace)
		}
	}
	return allowed
}
