// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package egress

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/nameserver"
)

// A denial names the host and the flag, but neither the resolved address nor other entries.
func TestEgressDenialNamesTheRemedy(t *testing.T) {
	const byFlag = "is denied by the manager's flag --egress-deny; "
	resolver := nameserver.Start(t, nameserver.Names{
		"inside.example.com.": {{"10.1.2.3"}},
		"local.example.com.":  {{"127.9.8.7"}},
	}).Resolver()

	tests := map[string]struct {
		deny []string
		host string
		want string
	}{
		"denied by default": {
			host: "local.example.com",
			want: "leads to the manager's own machine, which is denied by default; the manager's flag --egress-allow=127.0.0.0/8 allows it",
		},
		"denied by a range": {
			deny: []string{"10.1.2.0/24"},
			host: "inside.example.com",
			want: byFlag + "--egress-allow=inside.example.com makes an exception",
		},
		"denied by its address": {
			deny: []string{"10.1.2.3"},
			host: "10.1.2.3",
			want: byFlag + "remove it there",
		},
		"denied by its name": {
			deny: []string{"inside.example.com"},
			host: "inside.example.com",
			want: byFlag + "remove it there",
		},
		"denied by a wildcard": {
			deny: []string{"*.com"},
			host: "inside.example.com",
			want: byFlag + "--egress-allow=inside.example.com makes an exception",
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			policy := newTestPolicy(t, PolicyConfig{Deny: tc.deny, Resolver: resolver})

			err := policy.Check(t.Context(), urlOf(tc.host))

			want := "the manager does not connect to " + tc.host + ": it " + tc.want
			if !errors.Is(err, ErrDenied) || err.Error() != want {
				t.Errorf("Check() = %v, want the denial %q", err, want)
			}
		})
	}
}

func TestCheckLeavesANameToTheDialerWhenItsContextEnds(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	err := newTestPolicy(t, PolicyConfig{}).Check(ctx, urlOf("agents.example.com"))
	if err != nil {
		t.Errorf("Check() = %v, want nil", err)
	}
}

// A name that has an allowed address when it is checked, and a denied one when it is dialed, gets no connection.
func TestRebinding(t *testing.T) {
	const host = "rebinding.example.com"
	allowed := listen(t, "127.0.0.1")
	denied := listen(t, "127.0.0.2")
	dns := nameserver.Start(t, nameserver.Names{
		// Each lookup gets the next response.
		host + ".": {{"127.0.0.1"}, {"127.0.0.1"}, {"127.0.0.2"}, {"169.254.169.254"}, {"127.0.0.1"}},
	})
	policy := newTestPolicy(t, PolicyConfig{Allow: []string{"127.0.0.1"}, Resolver: dns.Resolver()})

	expectAllowed(t, policy, []string{host})
	expectDialReaches(t, policy, host, allowed)
	expectDialDenied(t, policy, host, denied.port)
	expectDialDenied(t, policy, host, denied.port)
	expectDialReaches(t, policy, host, allowed)

	denied.expectNoConnection(t)
	if got := dns.Lookups(host + "."); got != 5 {
		t.Errorf("got %d lookups, want 5", got)
	}
}

func TestEgressChecksEachAddressOfAName(t *testing.T) {
	const host = "agent.example.com"

	tests := map[string]struct {
		addresses  []string
		wantDenied bool
	}{
		"skips a denied first address":        {addresses: []string{"127.0.0.2", "127.0.0.1"}},
		"ignores a denied last address":       {addresses: []string{"127.0.0.1", "127.0.0.2"}},
		"skips a denied IPv6 address":         {addresses: []string{"::1", "127.0.0.1"}},
		"denies a name with only denied ones": {addresses: []string{"127.0.0.2", "127.0.0.3"}, wantDenied: true},
		"denies an IPv4-mapped denied one":    {addresses: []string{"::ffff:127.0.0.2"}, wantDenied: true},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			dns := nameserver.Start(t, nameserver.Names{host + ".": {tc.addresses}})
			policy := newTestPolicy(t, PolicyConfig{Allow: []string{"127.0.0.1"}, Resolver: dns.Resolver()})
			denied := listen(t, "127.0.0.2")

			if tc.wantDenied {
				expectDialDenied(t, policy, host, denied.port)
			} else {
				expectDialReaches(t, policy, host, listen(t, "127.0.0.1"))
			}

			denied.expectNoConnection(t)
		})
	}
}

func TestNumbersAndDeniedNamesAreNotResolved(t *testing.T) {
	dns := nameserver.Start(t, nameserver.Names{
		"0xa9fea9fe.":         {{"127.0.0.1"}},
		"denied.example.com.": {{"127.0.0.1"}},
	})
	policy := newTestPolicy(t, PolicyConfig{Allow: []string{"127.0.0.1"}, Deny: []string{"denied.example.com"}, Resolver: dns.Resolver()})

	for _, host := range []string{"0xa9fea9fe", "denied.example.com", "denied.example.com."} {
		t.Run(host, func(t *testing.T) {
			target := listen(t, "127.0.0.1")

			expectDialDenied(t, policy, host, target.port)

			target.expectNoConnection(t)
			if got := dns.Lookups(strings.TrimSuffix(host, ".") + "."); got != 0 {
				t.Errorf("got %d lookups, want none", got)
			}
		})
	}
}

func TestEgressDeniesEverySpellingOfLoopback(t *testing.T) {
	hostsByNetwork := map[string][]string{
		"tcp":  {"127.0.0.1", "127.1", "2130706433", "0x7f.1", "::ffff:127.0.0.1", "0.0.0.0", "::", "", "localhost", "::1", "::127.0.0.1"},
		"tcp4": {"localhost"},
		"tcp6": {"::ffff:7f00:1"},
		"udp":  {"127.0.0.1"},
	}
	for network, hosts := range hostsByNetwork {
		for _, host := range hosts {
			t.Run(network+" "+host, func(t *testing.T) {
				var defaults *Policy
				target := listen(t, "127.0.0.1")

				conn, err := defaults.DialContext(t.Context(), network, net.JoinHostPort(host, target.port))

				if !errors.Is(err, ErrDenied) || conn != nil {
					t.Errorf("DialContext() = %v, %v; want nil, %v", conn, err, ErrDenied)
				}
				target.expectNoConnection(t)
			})
		}
	}
}

func TestNetworkErrorsAreNotDenials(t *testing.T) {
	policy := newTestPolicy(t, PolicyConfig{Allow: []string{"127.0.0.0/8"}, Resolver: nameserver.Start(t, nil).Resolver()})
	closed := listen(t, "127.0.0.1")
	_ = closed.Close()

	t.Run("an unknown name", func(t *testing.T) {
		_, err := policy.DialContext(t.Context(), "tcp", "unknown.example.com:80")

		if got := requireNetworkError[*net.DNSError](t, err); !got.IsNotFound {
			t.Errorf("error = %v, want a name that isn't found", got)
		}
	})

	t.Run("a closed port", func(t *testing.T) {
		_, err := policy.DialContext(t.Context(), "tcp", closed.Addr().String())

		_ = requireNetworkError[*net.OpError](t, err)
	})

	t.Run("a canceled context", func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()

		_, err := policy.DialContext(ctx, "tcp", closed.Addr().String())

		_ = requireNetworkError[error](t, err)
	})

	t.Run("an address without a port", func(t *testing.T) {
		_, err := policy.DialContext(t.Context(), "tcp", "127.0.0.1")

		_ = requireNetworkError[*net.AddrError](t, err)
	})
}

func TestTrustedAddressesIgnoreTheRules(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler()) // as a proxy it refuses every tunnel
	defer server.Close()
	policy := newTestPolicy(t, PolicyConfig{Deny: []string{"0.0.0.0/0", "s3.example.com"}, Proxy: ProxyConfig{URL: server.URL}})

	t.Run("a denied name is dialed through the proxy", func(t *testing.T) {
		_, err := policy.DialTrusted(t.Context(), "tcp", "s3.example.com:443")

		if _, ok := errors.AsType[*ProxyError](err); !ok {
			t.Errorf("DialTrusted() = %v, want the proxy's refusal", err)
		}
	})

	t.Run("an exception of the proxy is dialed directly", func(t *testing.T) {
		conn, err := policy.DialTrusted(t.Context(), "tcp", server.Listener.Addr().String())
		if err != nil {
			t.Fatalf("DialTrusted() = %v, want a connection", err)
		}
		_ = conn.Close()
	})
}

// requireNetworkError returns the error of type E in err, which must not be a denial.
func requireNetworkError[E error](t *testing.T, err error) E {
	t.Helper()

	cause, ok := errors.AsType[E](err)
	if !ok || errors.Is(err, ErrDenied) {
		t.Fatalf("error = %v, want a %T that isn't a denial", err, cause)
	}
	return cause
}

func TestFailedLookupNamesNoAddresses(t *testing.T) {
	refuse := func(context.Context, string, string) (net.Conn, error) {
		return nil, errors.New("read udp 10.0.0.7:46588->10.96.0.10:53: read: connection refused")
	}
	policy := newTestPolicy(t, PolicyConfig{Resolver: &net.Resolver{PreferGo: true, Dial: refuse}})

	_, err := policy.DialContext(t.Context(), "tcp", "agent.example.com:80")

	const want = "lookup agent.example.com: connection refused"
	if got := requireNetworkError[*net.DNSError](t, err).Error(); got != want {
		t.Errorf("DialContext() = %q, want %q", got, want)
	}
}
