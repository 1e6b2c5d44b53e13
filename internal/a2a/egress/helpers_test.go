// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package egress

import (
	"errors"
	"net"
	"net/url"
	"strconv"
	"strings"
	"testing"
)

func newTestPolicy(t *testing.T, config PolicyConfig) *Policy {
	t.Helper()

	policy, err := NewPolicy(config)
	if err != nil {
		t.Fatalf("NewPolicy() = %v, want no error", err)
	}
	return policy
}

func urlOf(host string) *url.URL {
	return &url.URL{Scheme: "https", Host: net.JoinHostPort(host, "443")}
}

func expectAllowed(t *testing.T, policy *Policy, hosts []string) {
	t.Helper()

	for _, host := range hosts {
		if err := policy.Check(t.Context(), urlOf(host)); err != nil {
			t.Errorf("Check(%s) = %v, want nil", host, err)
		}
	}
}

func expectDenied(t *testing.T, policy *Policy, hosts []string) {
	t.Helper()

	for _, host := range hosts {
		if err := policy.Check(t.Context(), urlOf(host)); !errors.Is(err, ErrDenied) {
			t.Errorf("Check(%s) = %v, want %v", host, err, ErrDenied)
		}
	}
}

// expectDialReaches connects to a host at the port of a listener, and checks that it has reached that listener.
func expectDialReaches(t *testing.T, policy *Policy, host string, want listener) {
	t.Helper()

	conn, err := policy.DialContext(t.Context(), "tcp", net.JoinHostPort(host, want.port))
	if err != nil {
		t.Fatalf("DialContext(%s) = %v, want a connection", host, err)
	}
	defer func() { _ = conn.Close() }()

	if got := conn.RemoteAddr().String(); got != want.Addr().String() {
		t.Errorf("DialContext(%s) reached %s, want %s", host, got, want.Addr())
	}
}

// expectDialDenied checks that a connection is denied, with an error that doesn't reveal the resolved address.
func expectDialDenied(t *testing.T, policy *Policy, host, port string) {
	t.Helper()

	_, err := policy.DialContext(t.Context(), "tcp", net.JoinHostPort(host, port))
	if !errors.Is(err, ErrDenied) {
		t.Fatalf("DialContext(%s) = %v, want %v", host, err, ErrDenied)
	}
	if strings.Contains(err.Error(), "127.0.0.2") || strings.Contains(err.Error(), "dial tcp") {
		t.Errorf("DialContext(%s) = %q, want no address in the error", host, err)
	}
}

// listener listens on a loopback address.
type listener struct {
	net.Listener
	port string
}

func listen(t *testing.T, host string) listener {
	t.Helper()

	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", net.JoinHostPort(host, "0"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })

	return listener{Listener: l, port: strconv.Itoa(l.Addr().(*net.TCPAddr).Port)}
}

// expectNoConnection checks that no client has connected so far. Connections are accepted in order, so a probe must be first.
func (l listener) expectNoConnection(t *testing.T) {
	t.Helper()

	probe, err := new(net.Dialer).DialContext(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = probe.Close() }()

	first, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = first.Close() }()

	if first.RemoteAddr().String() != probe.LocalAddr().String() {
		t.Errorf("got a connection from %s, want none", first.RemoteAddr())
	}
}
