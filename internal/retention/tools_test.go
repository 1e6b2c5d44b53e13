// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package retention

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

func TestRecreatedBy(t *testing.T) {
	type marks = map[string]string

	for want, objects := range map[string][]metav1.ObjectMeta{
		"Argo CD": {
			{Annotations: marks{"argocd.argoproj.io/tracking-id": "books"}},
			{ManagedFields: []metav1.ManagedFieldsEntry{{Manager: "argocd-controller"}}},
		},
		"Flux": {
			{Labels: marks{"kustomize.toolkit.fluxcd.io/name": "books"}},
			{Labels: marks{"helm.toolkit.fluxcd.io/name": "books"}, Annotations: marks{"meta.helm.sh/release-name": "books"}},
		},
		"Helm": {
			{Annotations: marks{"meta.helm.sh/release-name": "books"}},
		},
		"": {
			{ManagedFields: []metav1.ManagedFieldsEntry{{Manager: "kubectl"}}},
			{Annotations: marks{"argocd.argoproj.io/tracking-id": "books", "argocd.argoproj.io/hook": "PostSync"}},
			{Labels: marks{"helm.toolkit.fluxcd.io/name": "books"}, Annotations: marks{"helm.sh/hook": "post-install"}},
		},
	} {
		for _, obj := range objects {
			if got := RecreatedBy(&obj); got != want {
				t.Errorf("RecreatedBy(%+v) = %q; want %q", obj, got, want)
			}
		}
	}
}
