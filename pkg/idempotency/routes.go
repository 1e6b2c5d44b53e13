// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package idempotency

import (
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"strings"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

// newMux returns the routes for the agent card and its HTTP interfaces.
func newMux(cards cardSource, handler a2asrv.RequestHandler) (*http.ServeMux, error) {
	// Collect the routes first: interfaces can share a path, and ServeMux panics on a duplicate pattern.
	routes := map[string]http.Handler{a2asrv.WellKnownAgentCardPath: cards}
	for _, endpoint := range cards.base.SupportedInterfaces {
		if !isServed(endpoint) {
			continue
		}

		address, err := url.Parse(endpoint.URL)
		if err != nil || address.Host == "" {
			return nil, fmt.Errorf("the card's interface %q needs an absolute URL", endpoint.URL)
		}
		maps.Copy(routes, interfaceRoutes(endpoint.ProtocolBinding, address, handler))
	}

	mux := http.NewServeMux()
	for pattern, route := range routes {
		mux.Handle(pattern, route)
	}
	return mux, nil
}

// isServed reports whether ServeHTTP supports an interface's binding and protocol version.
func isServed(endpoint *a2a.AgentInterface) bool {
	binding := endpoint.ProtocolBinding
	isHTTP := binding == a2a.TransportProtocolJSONRPC || binding == a2a.TransportProtocolHTTPJSON
	return isHTTP && strings.HasPrefix(string(endpoint.ProtocolVersion), "1.")
}

// interfaceRoutes returns the handlers for one interface, by ServeMux pattern.
func interfaceRoutes(
	binding a2a.TransportProtocol, address *url.URL, handler a2asrv.RequestHandler,
) map[string]http.Handler {
	path := strings.TrimSuffix(address.EscapedPath(), "/")

	if binding == a2a.TransportProtocolHTTPJSON {
		rest := dedup.ConflictStatus(a2asrv.NewRESTHandler(handler))
		prefix := strings.TrimSuffix(address.Path, "/")
		return map[string]http.Handler{path + "/": http.StripPrefix(prefix, rest)}
	}

	// JSON-RPC is served with and without a trailing slash.
	jsonRPC := a2asrv.NewJSONRPCHandler(handler)
	routes := map[string]http.Handler{path + "/{$}": jsonRPC}
	if path != "" {
		routes[path] = jsonRPC
	}
	return routes
}
