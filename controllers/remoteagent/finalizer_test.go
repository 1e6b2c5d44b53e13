// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package remoteagent

import (
	"context"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/clock"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/controllertest"
	"github.com/delegation-dev/delegation-operator/test/util/fixtures"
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
	r := &Reconciler{
		Client: fake.NewClientBuilder().
			WithScheme(controllertest.NewScheme()).
			WithObjects(agent).
			WithInterceptorFuncs(interceptor.Funcs{Patch: labelFirst}).
			Build(),
	}

	result, err := r.Reconcile(t.Context(), ctrl.Request{NamespacedName: client.ObjectKeyFromObject(agent)})

	if err != nil || result.RequeueAfter == 0 {
		t.Errorf("got %+v and the error %v, want a requeue", result, err)
	}
}

func TestDeletionsWaitForUsers(t *testing.T) {
	c := controllertest.StartCluster(t)
	owner := c.NewNamespace()
	allowed := c.NewNamespace("team", "books")
	forbidden := c.NewNamespace()
	// The metadata cache starts later, with a list from the API server's cache. This read waits until that has them.
	c.Must(c.Cached.List(t.Context(), &corev1.NamespaceList{}))

	ra := c.NewAgent(owner, "http://127.0.0.1:1", func(spec *v1alpha1.RemoteAgentSpec) {
		spec.AllowedNamespaces.From = v1alpha1.NamespacesFromSelector
		spec.AllowedNamespaces.Selector = &metav1.LabelSelector{MatchLabels: map[string]string{"team": "books"}}
	})

	delegations := map[string]struct {
		namespace string
		sent      bool
		taskID    string
	}{
		"sent-by-the-owner":                    {namespace: owner, sent: true},
		"sent-by-a-tenant":                     {namespace: allowed, sent: true},
		"not-sent":                             {namespace: allowed},
		"not-allowed":                          {namespace: forbidden, sent: true},
		"accepted-before-the-permission-ended": {namespace: forbidden, sent: true, taskID: "t-1"},
	}
	for name, given := range delegations {
		d := fixtures.Delegation(given.namespace, owner)
		d.Name = name
		if given.sent {
			d.Finalizers = []string{v1alpha1.DeliveryFinalizer}
		}
		c.Create(d)

		d.Status.TaskID = given.taskID
		c.UpdateStatus(d)
	}
	r := &Reconciler{Client: c.Cached, Clock: clock.RealClock{}, Agents: c.Pool}

	blocking, err := r.listBlockingDelegations(t.Context(), ra)
	c.Must(err)

	var got []string
	for i := range blocking {
		got = append(got, blocking[i].Name)
	}
	slices.Sort(got)

	want := []string{"accepted-before-the-permission-ended", "sent-by-a-tenant", "sent-by-the-owner"}
	if !slices.Equal(got, want) {
		t.Errorf("the deletion waits for %q, want %q", got, want)
	}
}
