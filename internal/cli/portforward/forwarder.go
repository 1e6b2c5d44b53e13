// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package portforward lets the plugin reach a Service from outside the cluster, through the API server. Unlike kubectl
// port-forward, it listens on no local port.
//
// [Forwarder.Plan] selects the pods for URLs that are known in advance, so that the user can confirm them before
// [Routes.Dial] connects. [Forwarder.Transport] selects a pod for each connection instead.
package portforward

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/url"

	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
)

// Forwarder reaches Services with the user's permissions.
type Forwarder struct {
	// Client reads Services and pods, and checks the user's permission.
	Client client.Client
	// RESTConfig returns the configuration of the API server. It is called for each connection.
	RESTConfig func() (*rest.Config, error)
	// InCluster is true if this process runs in a pod of the cluster, where it needs no port-forward.
	InCluster bool
	// OnFailure receives the kubelet's message if it couldn't connect to a pod. It is called from another goroutine.
	OnFailure func(message string)
}

// Route is a port-forward to one pod of a Service. All connections use that pod, because a task may exist only there.
type Route struct {
	// Address is the Service's host and port, as in the URL.
	Address string
	// Pod and Port are where the connections end.
	Pod  client.ObjectKey
	Port int32

	forwarder *Forwarder
}

// Routes are the port-forwards that a set of URLs needs.
type Routes []Route

// Plan returns a route for each URL that names a Service, unless this process runs in the cluster.
// It contacts only the API server.
func (f *Forwarder) Plan(ctx context.Context, urls ...string) (Routes, error) {
	if f.InCluster {
		return nil, nil
	}

	var routes Routes
	for _, text := range urls {
		u, err := url.Parse(text)
		if err != nil {
			return nil, err
		}

		route, err := f.planRoute(ctx, u)
		if err != nil {
			return nil, fmt.Errorf("this machine reaches %s only through a port-forward: %w", u.Hostname(), err)
		}
		if route != nil {
			routes = append(routes, *route)
		}
	}
	return routes, nil
}

// planRoute returns nil if the URL's host is outside the cluster.
func (f *Forwarder) planRoute(ctx context.Context, u *url.URL) (*Route, error) {
	service, err := f.findService(ctx, u)
	if err != nil || service == nil {
		return nil, err
	}
	if len(service.Spec.Selector) == 0 {
		return nil, errors.New("its Service selects no pods")
	}

	pods := &corev1.PodList{}
	err = f.Client.List(ctx, pods, client.InNamespace(service.Namespace), client.MatchingLabels(service.Spec.Selector))
	if err != nil {
		return nil, err
	}

	pod, port, err := selectBackend(service, egress.Port(u), pods.Items)
	if err != nil {
		return nil, err
	}

	route := &Route{Address: net.JoinHostPort(u.Hostname(), egress.Port(u)), Pod: pod, Port: port, forwarder: f}
	return route, f.requirePermission(ctx, pod)
}

// requirePermission checks in advance, because a denial during a call would look like a failure of the agent.
func (f *Forwarder) requirePermission(ctx context.Context, pod client.ObjectKey) error {
	review := &authorizationv1.SelfSubjectAccessReview{}
	review.Spec.ResourceAttributes = &authorizationv1.ResourceAttributes{
		Verb:        "create",
		Resource:    "pods",
		Subresource: "portforward",
		Namespace:   pod.Namespace,
		Name:        pod.Name,
	}

	if err := f.Client.Create(ctx, review); err != nil {
		return err
	}
	if !review.Status.Allowed {
		return fmt.Errorf("you aren't allowed to open one. Ask an administrator for the create verb on pods/portforward "+
			"in namespace %s", pod.Namespace)
	}
	return nil
}
