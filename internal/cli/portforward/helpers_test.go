// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package portforward

import (
	"context"
	"net"
	"testing"

	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"
)

// serviceWorld is a Service whose port 80 leads to the named port 8080 of a ready pod.
type serviceWorld struct {
	url     string
	service corev1.Service
	pod     corev1.Pod
	denied  bool
	// unreadable is true if the user may not read Services.
	unreadable bool
	inCluster  bool
	// apiServer is the URL at which port-forwards are opened.
	apiServer string
}

func newServiceWorld() *serviceWorld {
	w := &serviceWorld{url: "http://finance.shop.svc/rpc"}
	w.service.Namespace = "shop"
	w.service.Name = "finance"
	w.service.Spec.Selector = map[string]string{"app": "finance"}
	w.service.Spec.Ports = []corev1.ServicePort{{Protocol: corev1.ProtocolTCP, Port: 80, TargetPort: intstr.FromString("a2a")}}

	w.pod.Namespace = "shop"
	w.pod.Name = "finance-0"
	w.pod.Labels = w.service.Spec.Selector
	w.pod.Spec.Containers = []corev1.Container{{Ports: []corev1.ContainerPort{{Name: "a2a", ContainerPort: 8080}}}}
	w.pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}

	return w
}

func (w *serviceWorld) plan(t *testing.T) (Routes, error) {
	t.Helper()

	return w.newForwarder(t).Plan(t.Context(), w.url)
}

// newForwarder also makes any DNS query fail the test.
func (w *serviceWorld) newForwarder(t *testing.T) *Forwarder {
	t.Helper()

	resolver := net.DefaultResolver
	t.Cleanup(func() { net.DefaultResolver = resolver })
	net.DefaultResolver = &net.Resolver{
		PreferGo: true,
		Dial: func(context.Context, string, string) (net.Conn, error) {
			t.Error("the plugin asked the local resolver")
			return nil, net.ErrClosed
		},
	}

	var funcs interceptor.Funcs
	funcs.Create = func(_ context.Context, _ client.WithWatch, object client.Object, _ ...client.CreateOption) error {
		object.(*authorizationv1.SelfSubjectAccessReview).Status.Allowed = !w.denied
		return nil
	}
	if w.unreadable {
		funcs.Get = func(_ context.Context, _ client.WithWatch, key client.ObjectKey, _ client.Object, _ ...client.GetOption) error {
			return apierrors.NewForbidden(corev1.Resource("services"), key.Name, nil)
		}
	}

	cluster := fake.NewClientBuilder().WithObjects(&w.service, &w.pod).WithInterceptorFuncs(funcs)
	return &Forwarder{
		Client:     cluster.Build(),
		RESTConfig: func() (*rest.Config, error) { return &rest.Config{Host: w.apiServer}, nil },
		InCluster:  w.inCluster,
		OnFailure:  func(string) {},
	}
}
