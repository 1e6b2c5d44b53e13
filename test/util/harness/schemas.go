// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package harness

import (
	"context"
	"fmt"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// WithLooseSchemas runs store while the CRDs have no patterns, maximums or rules, and accept any number in an integer
// field. It lets a test store what an older CRD or API server accepted. That affects the whole cluster, so the test
// must not be parallel.
func (s *Space) WithLooseSchemas(store func()) {
	s.t.Helper()
	// Only a loose schema accepts these objects.
	probes := map[string]client.Object{
		"delegations":         s.Delegation("probe").Agent("?").Build(),
		"remoteagents":        s.RemoteAgent("?").Named("probe").Build(),
		"delegationschedules": s.Schedule("?", s.Delegation("probe").Build()),
	}

	for resource, probe := range probes {
		crd := &unstructured.Unstructured{}
		crd.SetAPIVersion("apiextensions.k8s.io/v1")
		crd.SetKind("CustomResourceDefinition")
		must(s.t, s.Client.Get(s.t.Context(), client.ObjectKey{Name: resource + "." + v1alpha1.GroupVersion.Group}, crd))

		loose := crd.DeepCopy()
		removeLimits(loose.Object["spec"])
		s.changeSchema(crd, loose, probe, true)
		defer s.changeSchema(loose, crd, probe, false)
	}

	store()
}

func (s *Space) changeSchema(from, to *unstructured.Unstructured, probe client.Object, isAccepted bool) {
	s.t.Helper()
	must(s.t, s.Client.Patch(s.t.Context(), to.DeepCopy(), client.MergeFrom(from)))

	Eventually(s.t, Patience, "the schema of "+to.GetName()+" to change", func(ctx context.Context) (bool, string) {
		err := s.Client.Create(ctx, probe.DeepCopyObject().(client.Object), client.DryRunAll)
		return (err == nil) == isAccepted, fmt.Sprint(err)
	})
}

func removeLimits(schema any) {
	switch v := schema.(type) {
	case map[string]any:
		for _, name := range []string{"pattern", "maximum", "x-kubernetes-validations"} {
			delete(v, name)
		}

		// Kubernetes 1.34 accepts 3000000000 and 100.00000001 as an int32, but 1.37 rejects both.
		if v["format"] == "int32" || v["format"] == "int64" {
			v["type"] = "number"
			delete(v, "format")
		}

		for _, field := range v {
			removeLimits(field)
		}
	case []any:
		for _, item := range v {
			removeLimits(item)
		}
	}
}
