// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package remoteagent

import (
	"context"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/controllertest"
)

// The watch ignores a label edit, so only a requeue gives the RemoteAgent its finalizer and its status.
func TestFinalizerConflictIsRequeued(t *testing.T) {
	agent := &v1alpha1.RemoteAgent{ObjectMeta: metav1.ObjectMeta{Namespace: "books", Name: "finance"}}
	labelFirst := func(ctx context.Context, c client.WithWatch, obj client.Object, patch client.Patch, opts ...client.PatchOption) error {
		agent.Labels = map[string]string{"team": "books"}
		if err := c.Update(ctx, agent); err != nil {
			t.Fatal(err)
		}
		return c.Patch(ctx, obj, patch, opts...)
	}
	c := fake.NewClientBuilder().WithScheme(controllertest.NewScheme()).WithObjects(agent).
		WithInterceptorFuncs(interceptor.Funcs{Patch: labelFirst}).Build()

	r := &Reconciler{Client: c}
	result, err := r.Reconcile(t.Context(), ctrl.Request{NamespacedName: client.ObjectKeyFromObject(agent)})
	if err != nil || result.RequeueAfter == 0 {
		t.Errorf("got %+v and error %v, want a requeue", result, err)
	}
}
