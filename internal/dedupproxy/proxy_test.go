// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy_test

import (
	"net/http"
	"net/netip"
	"testing"

	"github.com/delegation-dev/delegation-operator/internal/dedupproxy"
)

func TestRequestReachesAgentUnchanged(t *testing.T) {
	// Decoding and encoding this body would change its large number, its duplicate member and its escapes.
	const fragileJSON = `{"jsonrpc":"2.0","method":"x/unknown","params":{"big":12345678901234567890,"a":1,"a":2},"extra":"<&>"}`

	tests := map[string]struct {
		method string
		target string
		body   string
		// wantUncompressed is true if the proxy has to read the response, which it does for a message or a possible card.
		wantUncompressed bool
	}{
		"an unknown method with an escaped query": {method: http.MethodPost, target: "/a2a?x=1&y=%2F", body: fragileJSON},
		"an escaped path":                         {method: http.MethodPost, target: "/tasks/a%2Fb:cancel", body: fragileJSON},
		"an array":                                {method: http.MethodPost, target: "/list", body: "[1]"},
		"a body that isn't JSON":                  {method: http.MethodPost, target: "/form", body: "a=b"},
		"a GET": {
			method:           http.MethodGet,
			target:           "/tasks/t?historyLength=3",
			wantUncompressed: true,
		},
		"a JSON-RPC message with an unknown member": {
			method:           http.MethodPost,
			target:           rpcSend.path,
			body:             rpcSend.body(message("m-1", "x", `"x-new":[1, null]`)),
			wantUncompressed: true,
		},
		"an HTTP+JSON message with a query": {
			method:           http.MethodPost,
			target:           restSend.path + "?key=1",
			body:             message("m-2", "x"),
			wantUncompressed: true,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			proxy := startProxy(t, startEchoAgent(t)+"/base", withoutLookup, withRESTPath)

			echo := do(t, newRequest(t, tc.method, proxy+tc.target, tc.body, "Idempotency-Key", "k", "Accept-Encoding", "br"))

			echo.wantField(t, "uri", "/base"+tc.target)
			echo.wantField(t, "body", tc.body)
			echo.wantField(t, "header.Idempotency-Key.0", "k")
			if tc.wantUncompressed {
				echo.wantField(t, "header.Accept-Encoding.0", "identity")
			} else {
				echo.wantField(t, "header.Accept-Encoding.0", "br")
			}
		})
	}
}

func TestOnlyTrustedProxiesSetSenderHeaders(t *testing.T) {
	tests := map[string]struct {
		trustedProxies   string
		wantSender       string
		wantForwardedFor string
	}{
		"keeps the headers of a trusted peer": {
			trustedProxies:   "127.0.0.0/8",
			wantSender:       "alice",
			wantForwardedFor: "9.9.9.9, 127.0.0.1",
		},
		"drops the headers of any other peer": {
			trustedProxies:   "10.0.0.0/8",
			wantForwardedFor: "127.0.0.1",
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			proxy := startProxy(t, startEchoAgent(t), withSenderHeader, func(c *dedupproxy.Config) {
				c.TrustedProxies = []netip.Prefix{netip.MustParsePrefix(tc.trustedProxies)}
			})

			echo := get(t, proxy, senderHeader, "alice", "X-Forwarded-For", "9.9.9.9")

			echo.wantField(t, "header."+senderHeader+".0", tc.wantSender)
			echo.wantField(t, "header.X-Forwarded-For.0", tc.wantForwardedFor)
		})
	}
}

func TestUpgradeOpensNoTunnel(t *testing.T) {
	agent := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if protocol := r.Header.Get("Upgrade"); protocol != "" {
			setHeaders(w.Header(), "Connection", "Upgrade", "Upgrade", protocol)
			w.WriteHeader(http.StatusSwitchingProtocols)
		}
	})
	proxy := startProxy(t, agent)

	resp := get(t, proxy, "Connection", "Upgrade", "Upgrade", "h2c")

	resp.wantStatus(t, http.StatusOK)
}
