// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package retention

import (
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// RecreatedBy returns the name of the deployment tool that would recreate an object after its deletion, or "" if there
// is none. It needs the complete metadata, which the manager's cache doesn't have.
//
// The gitops admission policy recognizes the same tools by the same marks.
func RecreatedBy(obj metav1.Object) string {
	labels := obj.GetLabels()
	annotations := obj.GetAnnotations()

	switch {
	case annotations["argocd.argoproj.io/hook"] != "", annotations["helm.sh/hook"] != "":
		return "" // a hook runs again whether or not it was deleted
	case annotations["argocd.argoproj.io/tracking-id"] != "", slices.ContainsFunc(obj.GetManagedFields(), isArgoCD):
		return "Argo CD"
	case labels["kustomize.toolkit.fluxcd.io/name"] != "", labels["helm.toolkit.fluxcd.io/name"] != "":
		return "Flux"
	case annotations["meta.helm.sh/release-name"] != "":
		return "Helm"
	default:
		return ""
	}
}

func isArgoCD(entry metav1.ManagedFieldsEntry) bool {
	return entry.Manager == "argocd-controller"
}
