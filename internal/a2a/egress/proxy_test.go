// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package egress

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/nameserver"
)

func TestRulesHoldBehindAProxy(t *testing.T) {
	// The proxy is on loopback, which the rules deny. It echoes the request into the tunnel, in one packet with its response.
	proxyURL := startProxy(t, func(conn net.Conn, req *http.Request) {
		_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\n"+req.Method+" "+req.RequestURI)
	})
	resolver := nameserver.Start(t, nameserver.Names{
		"public.example.":  {{"203.0.113.7"}},
		"mixed.example.":   {{"203.0.113.7", "169.254.169.254"}},
		"private.example.": {{"10.0.0.7"}},
		"agent.localhost.": {{"127.0.0.1"}},
	}).Resolver()

	tests := map[string]struct {
		allow       []string
		deny        []string
		wantAllowed []string
		wantDenied  []string
	}{
		"the defaults apply": {
			wantAllowed: []string{"public.example", "unresolved.example", "203.0.113.7", "2001:db8::1"},
			wantDenied: []string{
				"mixed.example", "169.254.169.254", "::ffff:169.254.169.254", "2852039166", "127.0.0.1", "agent.localhost",
				"169.254.169.②⑤④", "2001:db8::1%eth0", "169.254.169.254:80",
			},
		},
		"denied ranges and names apply": {
			deny:        []string{"10.0.0.0/8", "*.denied.example"},
			wantAllowed: []string{"public.example", "unresolved.example"},
			wantDenied:  []string{"private.example", "10.0.0.7", "unresolved.denied.example"},
		},
		"only the exceptions pass if everything is denied": {
			allow:       []string{"203.0.113.0/24", "*.allowed.example"},
			deny:        []string{"0.0.0.0/0", "::/0"},
			wantAllowed: []string{"public.example", "unresolved.allowed.example"},
			wantDenied:  []string{"private.example", "unresolved.example"},
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			policy := newTestPolicy(t, PolicyConfig{Allow: tc.allow, Deny: tc.deny, Resolver: resolver, Proxy: ProxyConfig{URL: proxyURL}})

			expectAllowed(t, policy, tc.wantAllowed)
			for _, host := range tc.wantAllowed {
				expectTunnel(t, policy, net.JoinHostPort(host, "443"))
			}

			expectDenied(t, policy, tc.wantDenied)
			for _, host := range tc.wantDenied {
				expectDialDenied(t, policy, host, "443")
			}
		})
	}
}

func TestWhichHostsUseTheProxy(t *testing.T) {
	p, err := newProxy(ProxyConfig{URL: "http://proxy", Exceptions: []string{".svc,10.0.0.0/8", "example.com:443"}})
	if err != nil {
		t.Fatal(err)
	}

	tests := map[string]struct {
		hosts     []string
		port      string
		wantProxy bool
	}{
		"exceptions bypass the proxy": {
			hosts: []string{"a.b.svc", "A.B.SVC.", "10.0.0.7", "example.com", "a.example.com"},
			port:  "443",
		},
		"loopback bypasses the proxy": {
			hosts: []string{"LOCALHOST.", "a.localhost", "127.0.0.2", "::1"},
			port:  "443",
		},
		"other hosts use the proxy": {
			hosts:     []string{"a.b", "a.svc.example.org", "11.0.0.7"},
			port:      "80",
			wantProxy: true,
		},
		"another port of an exception uses the proxy": {
			hosts:     []string{"example.com"},
			port:      "80",
			wantProxy: true,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			for _, host := range tc.hosts {
				if got := p.isUsedFor(host, tc.port); got != tc.wantProxy {
					t.Errorf("isUsedFor(%s, %s) = %t, want %t", host, tc.port, got, tc.wantProxy)
				}
			}
		})
	}
}

func TestFailedConnectIsExplainedWithoutQuotingTheProxy(t *testing.T) {
	tests := map[string]struct {
		response string
		want     string
	}{
		"status 403":          {response: "HTTP/1.1 403 echo\r\n\r\necho", want: "HTTP 403: an administrator has to allow the host"},
		"status 407":          {response: "HTTP/1.1 407 echo\r\n\r\necho", want: "HTTP 407: an administrator has to correct the Secret"},
		"status 502":          {response: "HTTP/1.1 502 echo\r\n\r\necho", want: "HTTP 502: check the URL"},
		"a closed connection": {response: "", want: "no HTTP response"},
		"another protocol":    {response: "echo\r\n", want: "no HTTP response"},
		"an endless header": {
			response: "HTTP/1.1 200 OK\r\n" + strings.Repeat("A: echo\r\n", MaxHeaderBytes) + "\r\n",
			want:     "no HTTP response",
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			proxyURL := startProxy(t, func(conn net.Conn, _ *http.Request) { _, _ = io.WriteString(conn, tc.response) })

			expectProxyError(t.Context(), t, policyBehind(t, proxyURL), tc.want)
		})
	}
}

func TestConnectToASilentProxyEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	proxyURL := startProxy(t, func(conn net.Conn, _ *http.Request) {
		cancel()
		_, _ = io.Copy(io.Discard, conn)
	})

	expectProxyError(ctx, t, policyBehind(t, proxyURL), "didn't respond")
}

func TestHTTPSProxyIsUsedOnlyIfItsCertificateIsTrusted(t *testing.T) {
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	policy := policyBehind(t, server.URL)

	expectProxyError(t.Context(), t, policy, "certificate")

	trustingDialer := &tls.Dialer{Config: server.Client().Transport.(*http.Transport).TLSClientConfig}
	policy.proxy.dial = trustingDialer.DialContext
	expectProxyError(t.Context(), t, policy, "HTTP 404")
}

func TestInvalidProxyFlagsAreRejected(t *testing.T) {
	for name, config := range map[string]ProxyConfig{
		"a URL without a scheme":          {URL: "proxy:3128"},
		"a SOCKS proxy":                   {URL: "socks5://proxy"},
		"a URL with a password":           {URL: "http://user:hunter2@proxy"},
		"a malformed URL with a password": {URL: "http://user:hunter2%@proxy"},
		"exceptions without a proxy":      {Exceptions: []string{".svc"}},
		"an empty credentials directory":  {URL: "http://proxy", CredentialsDir: t.TempDir()},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := NewPolicy(PolicyConfig{Proxy: config})

			if err == nil || !strings.HasPrefix(err.Error(), "--egress-proxy") {
				t.Fatalf("NewPolicy() = %v, want an error that begins with the flag", err)
			}
			if strings.Contains(err.Error(), "hunter2") {
				t.Errorf("NewPolicy() = %q, want no password in the error", err)
			}
		})
	}
}

// startProxy runs a proxy that reads a request, calls respond and closes the connection. It returns the URL.
func startProxy(t *testing.T, respond func(net.Conn, *http.Request)) string {
	t.Helper()

	l := listen(t, "127.0.0.1")
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}

			req, err := http.ReadRequest(bufio.NewReader(conn))
			if err == nil {
				respond(conn, req)
			}
			_ = conn.Close()
		}
	}()

	return "http://" + l.Addr().String()
}

func policyBehind(t *testing.T, proxyURL string) *Policy {
	t.Helper()
	return newTestPolicy(t, PolicyConfig{Proxy: ProxyConfig{URL: proxyURL}})
}

// expectTunnel checks that an address is dialed through a proxy that echoes the request.
func expectTunnel(t *testing.T, policy *Policy, address string) {
	t.Helper()

	conn, err := policy.DialContext(t.Context(), "tcp", address)
	if err != nil {
		t.Fatalf("DialContext(%s) = %v, want a connection", address, err)
	}
	defer func() { _ = conn.Close() }()

	got, _ := io.ReadAll(conn)
	if want := "CONNECT " + address; string(got) != want {
		t.Errorf("read %q from the tunnel, want %q", got, want)
	}
}

// expectProxyError checks the error of a connection. It must not quote the proxy, whose text is always "echo".
func expectProxyError(ctx context.Context, t *testing.T, policy *Policy, want string) {
	t.Helper()

	_, err := policy.DialContext(ctx, "tcp", "203.0.113.7:443")
	if _, ok := errors.AsType[*ProxyError](err); !ok {
		t.Fatalf("DialContext() = %v, want a ProxyError", err)
	}
	if !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "echo") {
		t.Errorf("DialContext() = %q, want %q and none of the proxy's text", err, want)
	}
}
