// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package portforward

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"strings"
)

// Transport returns a transport that keeps the requests for a Service away from HTTPS_PROXY and, outside the cluster,
// from the resolver. All other requests go to external.
func (f *Forwarder) Transport(external *http.Transport) http.RoundTripper {
	internal := external.Clone()
	internal.Proxy = nil
	internal.DialContext = f.dialService

	return serviceTransport{forwarder: f, internal: internal, external: external}
}

// serviceTransport has one transport for Services, and one for all other hosts.
type serviceTransport struct {
	forwarder *Forwarder
	internal  *http.Transport
	external  *http.Transport
}

// RoundTrip implements http.RoundTripper.
func (t serviceTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	if t.isInternal(req.Context(), req.URL) {
		return t.internal.RoundTrip(req)
	}
	return t.external.RoundTrip(req)
}

// isInternal reports whether a URL may name a Service. If that can't be determined, dialService returns the error.
func (t serviceTransport) isInternal(ctx context.Context, u *url.URL) bool {
	if t.forwarder.InCluster {
		return strings.Contains(strings.ToLower(u.Hostname())+".", ".svc.")
	}

	service, err := t.forwarder.findService(ctx, u)
	return service != nil || err != nil
}

// dialService selects a pod for each connection, because the web UI may outlive one.
func (f *Forwarder) dialService(ctx context.Context, network, address string) (net.Conn, error) {
	routes, err := f.Plan(ctx, "//"+address)
	if err != nil {
		return nil, err
	}
	return routes.Dial(ctx, network, address)
}
