// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package api

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// row is a manifest and its invalid field. Without a field the manifest is valid.
type row struct {
	name     string
	manifest *unstructured.Unstructured
	invalid  string
}

// checkManifests creates each manifest in a dry run.
func checkManifests(t *testing.T, rows []row) {
	t.Helper()

	s := cluster.Space(t)
	for _, r := range rows {
		t.Run(r.name, func(t *testing.T) {
			err := tryCreate(t, s, r.manifest)

			requireVerdict(t, err, r.invalid)
		})
	}
}

// tryCreate creates an object in a dry run, with strict field validation.
func tryCreate(t *testing.T, s *harness.Space, u *unstructured.Unstructured) error {
	u.SetNamespace(s.Namespace)
	return s.Client.Create(t.Context(), u, client.DryRunAll, client.FieldValidation(metav1.FieldValidationStrict))
}

// createAndUpdate creates an object, changes it, and returns the error of the update.
func createAndUpdate(t *testing.T, s *harness.Space, u *unstructured.Unstructured, update change) error {
	t.Helper()

	u.SetNamespace(s.Namespace)
	if err := s.Client.Create(t.Context(), u); err != nil {
		t.Fatalf("creating the %s: %v", u.GetKind(), err)
	}

	update(u)
	return s.Client.Update(t.Context(), u)
}

// requireVerdict requires a refusal because of a field, or success if there is no field.
func requireVerdict(t *testing.T, err error, invalidField string) {
	t.Helper()

	if invalidField != "" {
		requireRefused(t, err, invalidField)
		return
	}
	if err != nil {
		t.Fatalf("got %v; want the manifest to be accepted", err)
	}
}

// requireRefused requires the API server to have refused a manifest because of a field, and returns the cause.
func requireRefused(t *testing.T, err error, field string) metav1.StatusCause {
	t.Helper()

	var status apierrors.APIStatus
	if !apierrors.IsInvalid(err) || !errors.As(err, &status) {
		t.Fatalf("got %v; want Invalid because of %s", err, field)
	}

	causes := status.Status().Details.Causes
	index := slices.IndexFunc(causes, func(cause metav1.StatusCause) bool { return cause.Field == field })
	if index < 0 {
		t.Fatalf("refused for other reasons than %s: %v", field, err)
	}
	return causes[index]
}

// delegation builds the manifest of a small, valid Delegation, and changes it.
func delegation(changes ...change) *unstructured.Unstructured {
	return manifest("Delegation", map[string]any{
		"agentRef": object("name", "finance"),
		"message":  object("parts", []any{object("text", "Reconcile September 2026")}),
	}, changes)
}

// remoteAgent builds the manifest of a small, valid RemoteAgent, and changes it.
func remoteAgent(changes ...change) *unstructured.Unstructured {
	return manifest("RemoteAgent", object("cardURL", "https://finance.example.com"), changes)
}

// scheduled builds the manifest of a small, valid DelegationSchedule, and changes it.
func scheduled(changes ...change) *unstructured.Unstructured {
	return manifest("DelegationSchedule", map[string]any{
		"schedule": "30 6 1 * *",
		"template": object("spec", object(
			"agentRef", object("name", "finance"),
			"message", object("parts", []any{object("text", "Reconcile the last month")}),
		)),
	}, changes)
}

func manifest(kind string, spec map[string]any, changes []change) *unstructured.Unstructured {
	u := &unstructured.Unstructured{Object: map[string]any{"spec": spec}}
	u.SetGroupVersionKind(v1alpha1.GroupVersion.WithKind(kind))
	u.SetGenerateName("case-")

	all(changes...)(u)
	return u
}

// change edits a manifest.
type change func(*unstructured.Unstructured)

// all makes several changes.
func all(changes ...change) change {
	return func(u *unstructured.Unstructured) {
		for _, apply := range changes {
			apply(u)
		}
	}
}

// set puts a copy of a value at a path of field names, and creates the objects on the way.
func set(value any, path ...string) change {
	return func(u *unstructured.Unstructured) {
		last := len(path) - 1

		parent := u.Object
		for _, name := range path[:last] {
			child, exists := parent[name].(map[string]any)
			if !exists {
				child = map[string]any{}
				parent[name] = child
			}
			parent = child
		}

		parent[path[last]] = runtime.DeepCopyJSONValue(value)
	}
}

// unset removes the field at a path.
func unset(path ...string) change {
	return func(u *unstructured.Unstructured) { unstructured.RemoveNestedField(u.Object, path...) }
}

// named gives a manifest a name of its own.
func named(name string) change {
	return func(u *unstructured.Unstructured) {
		u.SetGenerateName("")
		u.SetName(name)
	}
}

// parts sets the message's parts.
func parts(list ...any) change { return set(list, "spec", "message", "parts") }

// object builds a JSON object from alternating names and values.
func object(pairs ...any) map[string]any {
	members := map[string]any{}
	for pair := range slices.Chunk(pairs, 2) {
		members[fmt.Sprint(pair[0])] = pair[1]
	}
	return members
}

func repeated(value any, count int) []any { return slices.Repeat([]any{value}, count) }
