// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package egress

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestTrustedAddressesUseTheProxyAndIgnoreTheRules(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler()) // as a proxy it refuses every tunnel
	defer server.Close()
	policy, err := NewPolicy(PolicyConfig{Deny: []string{"0.0.0.0/0", "s3.example.com"}, Proxy: ProxyConfig{URL: server.URL}})
	if err != nil {
		t.Fatal(err)
	}
	_, err = policy.DialTrusted(t.Context(), "tcp", "s3.example.com:443")
	if _, isFromProxy := errors.AsType[*ProxyError](err); !isFromProxy {
		t.Errorf("the error is %v; want the proxy's refusal", err)
	}
	conn, err := policy.DialTrusted(t.Context(), "tcp", server.Listener.Addr().String())
	if err != nil {
		t.Fatalf("an exception of the proxy can't be reached directly: %v", err)
	}
	_ = conn.Close()
}
