// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package api

import (
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestAgentNamespace(t *testing.T) {
	in := func(namespace any) *unstructured.Unstructured {
		return delegation(set(namespace, "spec", "agentRef", "namespace"))
	}

	checkManifests(t, []row{
		{name: "accepts another namespace", manifest: in("shared")},
		{name: "accepts a namespace of 63 characters", manifest: in(strings.Repeat("n", 63))},
		{name: "refuses a namespace of 64 characters", manifest: in(strings.Repeat("n", 64)), invalid: "spec.agentRef.namespace"},
		{name: "refuses an empty name", manifest: in(""), invalid: "spec.agentRef.namespace"},
		{name: "refuses uppercase letters", manifest: in("Shared"), invalid: "spec.agentRef.namespace"},
		{name: "refuses a slash", manifest: in("shared/a"), invalid: "spec.agentRef.namespace"},
	})
}

// The agent may already have the message, so the reference can't change.
func TestAgentNamespaceIsImmutable(t *testing.T) {
	s := cluster.Space(t)
	namespace := func(name string) change { return set(name, "spec", "agentRef", "namespace") }

	tests := map[string]struct {
		given  *unstructured.Unstructured
		update change
	}{
		"can't be set":     {given: delegation(), update: namespace("shared")},
		"can't be changed": {given: delegation(namespace("shared")), update: namespace("other")},
		"can't be removed": {given: delegation(namespace("shared")), update: unset("spec", "agentRef", "namespace")},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			err := createAndUpdate(t, s, tt.given, tt.update)

			requireRefused(t, err, "spec.agentRef")
		})
	}
}

func TestAllowedNamespaces(t *testing.T) {
	const field = "spec.allowedNamespaces"
	allow := func(value any) *unstructured.Unstructured {
		return remoteAgent(set(value, "spec", "allowedNamespaces"))
	}
	selector := object("matchLabels", object("team", "books"))

	checkManifests(t, []row{
		{name: "accepts from Same", manifest: allow(object("from", "Same"))},
		{name: "accepts from All", manifest: allow(object("from", "All"))},
		{name: "accepts from Selector", manifest: allow(object("from", "Selector", "selector", selector))},
		{name: "accepts an empty selector", manifest: allow(object("from", "Selector", "selector", object()))},
		{name: "accepts an empty object", manifest: allow(object())},
		{name: "refuses an unknown value of from", manifest: allow(object("from", "Some")), invalid: field + ".from"},
		{name: "refuses from Selector without a selector", manifest: allow(object("from", "Selector")), invalid: field},
		{name: "refuses from All with a selector", manifest: allow(object("from", "All", "selector", selector)), invalid: field},
		{name: "refuses a selector without from", manifest: allow(object("selector", selector)), invalid: field},
	})
}

// A quota bounds how many Delegations a namespace has.
func TestQuota(t *testing.T) {
	s := cluster.Space(t)
	s.SetQuota("delegations.a2a.delegation.dev", 2, s.Delegation("probe").Build())
	s.Create(s.Delegation("first").Build(), s.Delegation("second").Build())

	err := s.Client.Create(t.Context(), s.Delegation("third").Build())

	if !apierrors.IsForbidden(err) {
		t.Fatalf("got %v; want Forbidden", err)
	}
	assert.Contains(t, "the refusal", err.Error(), "exceeded quota")
}
