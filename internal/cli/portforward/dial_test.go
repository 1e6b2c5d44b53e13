// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package portforward

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	corev1 "k8s.io/api/core/v1"
	clientportforward "k8s.io/client-go/tools/portforward"
	"k8s.io/streaming/pkg/httpstream"
	"k8s.io/streaming/pkg/httpstream/spdy"

	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
)

func TestPortForwardKeepsTheHostOfTheURL(t *testing.T) {
	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.Host) }))
	defer agent.Close()

	w := newServiceWorld()
	w.apiServer = startPortForwardServer(t, agent.Listener.Addr().String())
	routes, err := w.plan(t)
	if err != nil {
		t.Fatal(err)
	}

	transport := egress.Network{DialContext: routes.Dial}.NewTransport()
	defer transport.CloseIdleConnections()

	response, err := (&http.Client{Transport: transport}).Get(w.url)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()

	if host, err := io.ReadAll(response.Body); err != nil || string(host) != "finance.shop.svc" {
		t.Errorf("the agent saw the host %q (%v), want finance.shop.svc", host, err)
	}
}

// startPortForwardServer starts an API server that speaks only SPDY, and connects port 8080 of finance-0 to backend.
func startPortForwardServer(t *testing.T, backend string) string {
	t.Helper()

	relay := func(stream httpstream.Stream, replySent <-chan struct{}) {
		<-replySent
		conn, err := net.Dial("tcp", backend)
		if err != nil {
			t.Error(err)
			return
		}
		defer func() { _ = conn.Close() }()

		go func() { _, _ = io.Copy(stream, conn) }()
		_, _ = io.Copy(conn, stream)
	}
	accept := func(stream httpstream.Stream, replySent <-chan struct{}) error {
		if port := stream.Headers().Get(corev1.PortHeader); port != "8080" {
			return fmt.Errorf("port %s is closed", port)
		}
		if stream.Headers().Get(corev1.StreamType) == corev1.StreamTypeData {
			go relay(stream, replySent)
		}
		return nil
	}

	mux := http.NewServeMux()
	mux.HandleFunc("POST /api/v1/namespaces/shop/pods/finance-0/portforward", func(w http.ResponseWriter, r *http.Request) {
		if _, err := httpstream.Handshake(r, w, []string{clientportforward.PortForwardProtocolV1Name}); err != nil {
			t.Error(err)
			return
		}
		<-spdy.NewResponseUpgrader().UpgradeResponse(w, r, accept).CloseChan()
	})

	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.URL
}
