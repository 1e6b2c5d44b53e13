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

// startProxy runs a proxy that reads a request, calls respond and closes the connection. It returns the URL.
func startProxy(t *testing.T, respond func(net.Conn, *http.Request)) string {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			if req, err := http.ReadRequest(bufio.NewReader(conn)); err == nil {
				respond(conn, req)
			}
			_ = conn.Close()
		}
	}()
	return "http://" + listener.Addr().String()
}

// The proxy is on loopback, which the rules deny. Its greeting arrives in one packet with its response.
func TestRulesHoldBehindAProxy(t *testing.T) {
	via := ProxyConfig{URL: startProxy(t, func(conn net.Conn, req *http.Request) {
		_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\n"+req.Method+" "+req.RequestURI)
	})}
	names := nameserver.Start(t, nameserver.Names{
		"public.example.": {{"203.0.113.7"}}, "mixed.example.": {{"203.0.113.7", "169.254.169.254"}},
		"private.example.": {{"10.0.0.7"}}, "agent.localhost.": {{"127.0.0.1"}},
	}).Resolver()
	for name, c := range map[string]struct{ allow, deny, allowed, denied string }{
		"defaults": {
			allowed: "public.example unresolved.example 203.0.113.7 2001:db8::1",
			denied: "mixed.example 169.254.169.254 ::ffff:169.254.169.254 2852039166 127.0.0.1 agent.localhost " +
				"169.254.169.②⑤④ 2001:db8::1%eth0 169.254.169.254:80",
		},
		"some denials": {
			deny:    "10.0.0.0/8 *.denied.example",
			allowed: "public.example unresolved.example", denied: "private.example 10.0.0.7 unresolved.denied.example",
		},
		"everything denied with exceptions": {
			deny: "0.0.0.0/0 ::/0", allow: "203.0.113.0/24 *.allowed.example",
			allowed: "public.example unresolved.allowed.example", denied: "private.example unresolved.example",
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := policy(t, PolicyConfig{Allow: lists(c.allow), Deny: lists(c.deny), Resolver: names, Proxy: via})
			holds(t, p, c.allowed, c.denied)
			for _, host := range lists(c.allowed) {
				address := net.JoinHostPort(host, "443")
				conn, err := p.DialContext(t.Context(), "tcp", address)
				if err != nil {
					t.Fatalf("%s: %v", host, err)
				}
				if greeting, _ := io.ReadAll(conn); string(greeting) != "CONNECT "+address {
					t.Errorf("%s: read %q from the tunnel", host, greeting)
				}
				_ = conn.Close()
			}
			for _, host := range lists(c.denied) {
				if _, err := p.DialContext(t.Context(), "tcp", net.JoinHostPort(host, "443")); !errors.Is(err, ErrDenied) {
					t.Errorf("%s is not denied: %v", host, err)
				}
			}
		})
	}
}

func TestProxyExceptions(t *testing.T) {
	p, err := newProxy(ProxyConfig{URL: "http://proxy", Exceptions: []string{".svc,10.0.0.0/8", "example.com:443"}})
	if err != nil {
		t.Fatal(err)
	}
	for _, host := range lists("a.b.svc A.B.SVC. 10.0.0.7 example.com a.example.com LOCALHOST. a.localhost 127.0.0.2 ::1") {
		if p.isUsedFor(host, "443") {
			t.Errorf("%s goes through the proxy", host)
		}
	}
	for _, host := range lists("a.b a.svc.example.org 11.0.0.7 example.com") {
		if !p.isUsedFor(host, "80") {
			t.Errorf("%s doesn't go through the proxy", host)
		}
	}
}

func requireProxyError(ctx context.Context, t *testing.T, p *Policy, want string) {
	t.Helper()
	_, err := p.DialContext(ctx, "tcp", "203.0.113.7:443")
	if !errors.As(err, new(*ProxyError)) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "echo") {
		t.Errorf("got %v; want a ProxyError with %q and without the proxy's words", err, want)
	}
}

func TestFailedConnect(t *testing.T) {
	behind := func(url string) *Policy { return policy(t, PolicyConfig{Proxy: ProxyConfig{URL: url}}) }
	for name, c := range map[string]struct{ response, want string }{
		"403":            {"HTTP/1.1 403 echo\r\n\r\necho", "HTTP 403: an administrator has to allow the host"},
		"407":            {"HTTP/1.1 407 echo\r\n\r\necho", "HTTP 407: an administrator has to correct the Secret"},
		"502":            {"HTTP/1.1 502 echo\r\n\r\necho", "HTTP 502: check the URL"},
		"closed":         {"", "no HTTP response"},
		"not HTTP":       {"echo\r\n", "no HTTP response"},
		"endless header": {"HTTP/1.1 200 OK\r\n" + strings.Repeat("A: echo\r\n", MaxHeaderBytes) + "\r\n", "no HTTP response"},
	} {
		t.Run(name, func(t *testing.T) {
			url := startProxy(t, func(conn net.Conn, _ *http.Request) { _, _ = io.WriteString(conn, c.response) })
			requireProxyError(t.Context(), t, behind(url), c.want)
		})
	}
	t.Run("no response until the context ends", func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		url := startProxy(t, func(conn net.Conn, _ *http.Request) {
			cancel()
			_, _ = io.Copy(io.Discard, conn)
		})
		requireProxyError(ctx, t, behind(url), "didn't respond")
	})
	t.Run("HTTPS proxy responds only once its certificate is trusted", func(t *testing.T) {
		server := httptest.NewUnstartedServer(http.NotFoundHandler())
		server.Config.ErrorLog = log.New(io.Discard, "", 0)
		server.StartTLS()
		defer server.Close()
		p := behind(server.URL)
		requireProxyError(t.Context(), t, p, "certificate")
		p.proxy.dial = (&tls.Dialer{Config: server.Client().Transport.(*http.Transport).TLSClientConfig}).DialContext
		requireProxyError(t.Context(), t, p, "HTTP 404")
	})
}

func TestInvalidProxyFlags(t *testing.T) {
	for _, c := range []ProxyConfig{
		{URL: "proxy:3128"}, {URL: "socks5://proxy"}, {URL: "http://user:hunter2@proxy"}, {URL: "http://user:hunter2%@proxy"},
		{Exceptions: []string{".svc"}}, {URL: "http://proxy", CredentialsDir: t.TempDir()},
	} {
		_, err := NewPolicy(PolicyConfig{Proxy: c})
		if err == nil || !strings.HasPrefix(err.Error(), "--egress-proxy") || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%+v: %v; want an error that names the flag and no password", c, err)
		}
	}
}
