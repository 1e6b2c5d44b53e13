// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// summarize strips an object of everything that lists don't display.
func summarize(object any) {
	switch o := object.(type) {
	case *v1alpha1.Delegation:
		state.Trim(o, leadText(o))
	case *v1alpha1.DelegationSchedule:
		generation := o.Generation
		o.ObjectMeta = identity(o)
		o.Generation = generation
		o.Spec.Template = v1alpha1.DelegationTemplate{Spec: v1alpha1.JobSpec{AgentRef: o.Spec.Template.Spec.AgentRef}}
		o.Status.Active = nil
	case *v1alpha1.RemoteAgent:
		o.ManagedFields = nil
		o.Annotations = nil
	case *corev1.Namespace:
		*o = corev1.Namespace{ObjectMeta: identity(o)}
	}
}

func identity(o metav1.Object) metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: o.GetNamespace(), Name: o.GetName(), ResourceVersion: o.GetResourceVersion()}
}
