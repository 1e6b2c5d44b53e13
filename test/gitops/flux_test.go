// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package gitops

import (
	"testing"

	"github.com/fluxcd/cli-utils/pkg/kstatus/status"
	"github.com/fluxcd/pkg/apis/kustomize"
	"github.com/fluxcd/pkg/runtime/cel"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// readFluxExpressions returns the health checks that examples/gitops gives Flux for Delegations.
func readFluxExpressions(t *testing.T) *kustomize.HealthCheckExpressions {
	t.Helper()
	for _, o := range documents(t, readFile(t, "examples/gitops/flux/kustomizations.yaml")) {
		var kustomization struct {
			Spec struct {
				HealthCheckExprs []kustomize.CustomHealthCheck `json:"healthCheckExprs"`
			} `json:"spec"`
		}
		if err := runtime.DefaultUnstructuredConverter.FromUnstructured(o.Object, &kustomization); err != nil {
			t.Fatal(err)
		}
		for _, check := range kustomization.Spec.HealthCheckExprs {
			if check.APIVersion == v1alpha1.GroupVersion.String() && check.Kind == "Delegation" {
				return &check.HealthCheckExpressions
			}
		}
	}
	t.Fatal("no Kustomization has healthCheckExprs for Delegations")
	return nil
}

// fluxHealth evaluates those checks with the code of Flux's kustomize-controller.
func fluxHealth(t *testing.T, d *v1alpha1.Delegation) status.Status {
	t.Helper()
	content, err := runtime.DefaultUnstructuredConverter.ToUnstructured(d)
	if err != nil {
		t.Fatal(err)
	}
	evaluator, err := cel.NewStatusEvaluator(readFluxExpressions(t))
	if err != nil {
		t.Fatal(err)
	}
	result, err := evaluator.Evaluate(t.Context(), &unstructured.Unstructured{Object: content})
	if err != nil {
		t.Fatal(err)
	}
	return result.Status
}
