// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package portforward

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/rest"
	clientportforward "k8s.io/client-go/tools/portforward"
	"k8s.io/client-go/transport/spdy"
	"k8s.io/streaming/pkg/httpstream"

	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
)

// This file opens the connections of a route.

// Dial is an egress.DialFunc. It replaces only the connection, so the Host header and the TLS name remain the URL's.
// An address without a route is dialed directly.
func (routes Routes) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	i := slices.IndexFunc(routes, func(r Route) bool { return r.Address == address })
	if i < 0 {
		return egress.Network{}.Dial(ctx, network, address)
	}

	conn, err := routes[i].open()
	if err != nil {
		return nil, fmt.Errorf("port-forward to pod %s: %w", routes[i].Pod, err)
	}
	return conn, nil
}

// open returns a connection to the pod. client-go's PortForwarder would listen on a local port, which other users of
// this machine could use, and it ends all connections when one of them fails.
func (r Route) open() (net.Conn, error) {
	dialer, err := r.newDialer()
	if err != nil {
		return nil, err
	}
	session, _, err := dialer.Dial(clientportforward.PortForwardProtocolV1Name)
	if err != nil {
		return nil, err
	}

	// The kubelet connects to the pod only when it has both streams.
	failure, err := r.createStream(session, corev1.StreamTypeError)
	if err != nil {
		return nil, errors.Join(err, session.Close())
	}
	data, err := r.createStream(session, corev1.StreamTypeData)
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
			r.reportFailure(failure)
		}
		_ = remote.Close()
	}()
	return local, nil
}

// reportFailure passes on why the kubelet couldn't connect to the pod.
func (r Route) reportFailure(failure io.Reader) {
	message, _ := io.ReadAll(failure)
	if len(message) > 0 {
		r.forwarder.OnFailure(string(message))
	}
}

func (r Route) createStream(session httpstream.Connection, streamType string) (httpstream.Stream, error) {
	header := http.Header{}
	header.Set(corev1.StreamType, streamType)
	header.Set(corev1.PortHeader, strconv.Itoa(int(r.Port)))
	header.Set(corev1.PortForwardRequestIDHeader, "0")
	return session.CreateStream(header)
}

// newDialer tries WebSockets and then SPDY, as kubectl does.
func (r Route) newDialer() (httpstream.Dialer, error) {
	config, err := r.forwarder.RESTConfig()
	if err != nil {
		return nil, err
	}
	server, _, err := rest.DefaultServerUrlFor(config)
	if err != nil {
		return nil, err
	}
	server.Path = "/" + strings.TrimPrefix(server.Path, "/") // JoinPath would keep an empty path relative
	endpoint := server.JoinPath("api/v1/namespaces", r.Pod.Namespace, "pods", r.Pod.Name, "portforward")

	primary, err := clientportforward.NewSPDYOverWebsocketDialerForStreaming(endpoint, config)
	if err != nil {
		return nil, err
	}
	transport, upgrader, err := spdy.RoundTripperFor(config)
	if err != nil {
		return nil, err
	}
	secondary := spdy.NewDialerForStreaming(upgrader, &http.Client{Transport: transport}, http.MethodPost, endpoint)

	return clientportforward.NewFallbackDialerForStreaming(primary, secondary, func(err error) bool {
		return httpstream.IsUpgradeFailure(err) || httpstream.IsHTTPSProxyError(err)
	}), nil
}
