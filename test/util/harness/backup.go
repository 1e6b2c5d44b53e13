// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package harness

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// Delegations returns all Delegations of the namespace. They can serve as a backup for Restore.
func (s *Space) Delegations() []v1alpha1.Delegation {
	s.t.Helper()
	list := &v1alpha1.DelegationList{}
	must(s.t, s.Client.List(s.t.Context(), list, client.InNamespace(s.Namespace)))
	return list.Items
}

// Patch applies a JSON merge patch to a Delegation.
func (s *Space) Patch(name, patch string) {
	s.t.Helper()
	must(s.t, s.Client.Patch(s.t.Context(), s.Get(name), client.RawPatch(types.MergePatchType, []byte(patch))))
}

// Wipe removes the namespace's Delegations and ConfigMaps, as the loss of etcd does. Stop the manager first.
func (s *Space) Wipe() {
	s.t.Helper()
	for _, d := range s.Delegations() {
		s.Patch(d.Name, `{"metadata":{"finalizers":null}}`)
		must(s.t, client.IgnoreNotFound(s.Client.Delete(s.t.Context(), &d)))
		s.AwaitGone(&d)
	}

	must(s.t, s.Client.DeleteAllOf(s.t.Context(), &corev1.ConfigMap{}, client.InNamespace(s.Namespace)))
}

// Restore creates Delegations as a backup tool does: with new UIDs, without owners, and optionally with their status.
func (s *Space) Restore(backup []v1alpha1.Delegation, withStatus bool) {
	s.t.Helper()
	for _, saved := range backup {
		d := saved.DeepCopy()
		d.ObjectMeta = metav1.ObjectMeta{
			Namespace:   s.Namespace,
			Name:        d.Name,
			Labels:      d.Labels,
			Annotations: d.Annotations,
			Finalizers:  d.Finalizers,
		}
		s.Create(d)

		if withStatus {
			saved.Status.DeepCopyInto(&d.Status)
			must(s.t, s.Client.Status().Update(s.t.Context(), d))
		}
	}
}
