// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/portforward"
	"k8s.io/client-go/transport/spdy"
	"k8s.io/streaming/pkg/httpstream"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
)

// portForward leads to one pod of a Service. All connections use that pod, because a task may exist only there.
type portForward struct {
	*plugin
	// address is the Service's host and port, as in the URL.
	address string
	pod     client.ObjectKey
	port    int32
}

type portForwards []portForward

// planPortForwards returns a port-forward for each URL that names a Service, unless the plugin runs in the cluster.
// It contacts only the API server.
func (p *plugin) planPortForwards(ctx context.Context, urls ...string) (portForwards, error) {
	if p.inCluster {
		return nil, nil
	}

	var forwards portForwards
	for _, text := range urls {
		u, err := url.Parse(text)
		if err != nil {
			return nil, err
		}

		forward, err := p.planPortForward(ctx, u)
		if err != nil {
			return nil, fmt.Errorf("this machine reaches %s only through a port-forward: %w", u.Hostname(), err)
		}
		if forward != nil {
			forwards = append(forwards, *forward)
		}
	}
	return forwards, nil
}

// planPortForward returns nil if the URL's host is outside the cluster.
func (p *plugin) planPortForward(ctx context.Context, u *url.URL) (*portForward, error) {
	service, err := p.findService(ctx, u)
	if err != nil || service == nil {
		return nil, err
	}
	if len(service.Spec.Selector) == 0 {
		return nil, errors.New("its Service selects no pods")
	}

	pods := &corev1.PodList{}
	err = p.client.List(ctx, pods, client.InNamespace(service.Namespace), client.MatchingLabels(service.Spec.Selector))
	if err != nil {
		return nil, err
	}

	pod, port, err := selectBackend(service, egress.Port(u), pods.Items)
	if err != nil {
		return nil, err
	}

	forward := &portForward{plugin: p, address: net.JoinHostPort(u.Hostname(), egress.Port(u)), pod: pod, port: port}
	return forward, forward.requirePermission(ctx)
}

// selectBackend returns a ready pod, and its port that corresponds to a port of the Service.
func selectBackend(service *corev1.Service, port string, pods []corev1.Pod) (client.ObjectKey, int32, error) {
	target, ok := targetPort(service, port)
	if !ok {
		return client.ObjectKey{}, 0, fmt.Errorf("its Service has no TCP port %s", port)
	}

	for i := range pods {
		pod := &pods[i]
		number := containerPort(pod, target)
		if number != 0 && isPodReady(pod) {
			return client.ObjectKeyFromObject(pod), number, nil
		}
	}
	return client.ObjectKey{}, 0, errors.New("its Service has no ready pod")
}

func targetPort(service *corev1.Service, port string) (intstr.IntOrString, bool) {
	// The name of a headless Service resolves to its pods, so nothing translates the port.
	if service.Spec.ClusterIP == corev1.ClusterIPNone {
		return intstr.Parse(port), true
	}

	for _, candidate := range service.Spec.Ports {
		if candidate.Protocol == corev1.ProtocolTCP && strconv.Itoa(int(candidate.Port)) == port {
			return candidate.TargetPort, true
		}
	}
	return intstr.IntOrString{}, false
}

// containerPort returns 0 if the pod has no port of the given name.
func containerPort(pod *corev1.Pod, target intstr.IntOrString) int32 {
	if target.Type == intstr.Int {
		return target.IntVal
	}

	// A sidecar, such as dedup-proxy, may be an init container.
	for _, container := range slices.Concat(pod.Spec.Containers, pod.Spec.InitContainers) {
		for _, port := range container.Ports {
			if port.Name == target.StrVal {
				return port.ContainerPort
			}
		}
	}
	return 0
}

func isPodReady(pod *corev1.Pod) bool {
	return pod.DeletionTimestamp == nil && slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
}

// requirePermission checks in advance, because a denial during a call would look like a failure of the agent.
func (f portForward) requirePermission(ctx context.Context) error {
	review := &authorizationv1.SelfSubjectAccessReview{}
	review.Spec.ResourceAttributes = &authorizationv1.ResourceAttributes{
		Verb:        "create",
		Resource:    "pods",
		Subresource: "portforward",
		Namespace:   f.pod.Namespace,
		Name:        f.pod.Name,
	}

	if err := f.client.Create(ctx, review); err != nil {
		return err
	}
	if !review.Status.Allowed {
		return fmt.Errorf("you aren't allowed to open one. Ask an administrator for the create verb on pods/portforward "+
			"in namespace %s", f.pod.Namespace)
	}
	return nil
}

// dial is an egress.DialFunc. It replaces only the connection, so the Host header and the TLS name remain the URL's.
func (forwards portForwards) dial(ctx context.Context, network, address string) (net.Conn, error) {
	i := slices.IndexFunc(forwards, func(f portForward) bool { return f.address == address })
	if i < 0 {
		return egress.Network{}.Dial(ctx, network, address)
	}

	conn, err := forwards[i].open()
	if err != nil {
		return nil, fmt.Errorf("port-forward to pod %s: %w", forwards[i].pod, err)
	}
	return conn, nil
}

// open returns a connection to the pod. client-go's PortForwarder would listen on a local port, which other users of
// this machine could use, and it ends all connections when one of them fails.
func (f portForward) open() (net.Conn, error) {
	dialer, err := f.newDialer()
	if err != nil {
		return nil, err
	}
	session, _, err := dialer.Dial(portforward.PortForwardProtocolV1Name)
	if err != nil {
		return nil, err
	}

	// The kubelet connects to the pod only when it has both streams.
	failure, err := f.createStream(session, corev1.StreamTypeError)
	if err != nil {
		return nil, errors.Join(err, session.Close())
	}
	data, err := f.createStream(session, corev1.StreamTypeData)
	if err != nil {
		return nil, errors.Join(err, session.Close())
	}

	// A pipe adds the deadlines that a stream lacks. The caller sees an error in either copy as a closed connection.
	local, remote := net.Pipe()
	go func() {
		_, _ = io.Copy(data, remote)
		_ = data.Reset()
		_ = session.Close()
	}()
	go func() {
		received, _ := io.Copy(remote, data)
		if received == 0 {
			f.reportFailure(failure)
		}
		_ = remote.Close()
	}()
	return local, nil
}

// reportFailure prints why the kubelet couldn't connect to the pod.
func (f portForward) reportFailure(failure io.Reader) {
	message, _ := io.ReadAll(failure)
	if len(message) > 0 {
		f.note("warning: the port-forward failed: %s", message)
	}
}

func (f portForward) createStream(session httpstream.Connection, streamType string) (httpstream.Stream, error) {
	header := http.Header{}
	header.Set(corev1.StreamType, streamType)
	header.Set(corev1.PortHeader, strconv.Itoa(int(f.port)))
	header.Set(corev1.PortForwardRequestIDHeader, "0")
	return session.CreateStream(header)
}

// newDialer tries WebSockets and then SPDY, as kubectl does.
func (f portForward) newDialer() (httpstream.Dialer, error) {
	config, err := f.flags.ToRESTConfig()
	if err != nil {
		return nil, err
	}
	server, _, err := rest.DefaultServerUrlFor(config)
	if err != nil {
		return nil, err
	}
	server.Path = "/" + strings.TrimPrefix(server.Path, "/") // JoinPath would keep an empty path relative
	endpoint := server.JoinPath("api/v1/namespaces", f.pod.Namespace, "pods", f.pod.Name, "portforward")

	primary, err := portforward.NewSPDYOverWebsocketDialerForStreaming(endpoint, config)
	if err != nil {
		return nil, err
	}
	transport, upgrader, err := spdy.RoundTripperFor(config)
	if err != nil {
		return nil, err
	}
	secondary := spdy.NewDialerForStreaming(upgrader, &http.Client{Transport: transport}, http.MethodPost, endpoint)

	return portforward.NewFallbackDialerForStreaming(primary, secondary, func(err error) bool {
		return httpstream.IsUpgradeFailure(err) || httpstream.IsHTTPSProxyError(err)
	}), nil
}
