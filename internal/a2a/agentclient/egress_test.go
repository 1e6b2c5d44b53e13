// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/nameserver"
)

var allBindings = map[string]func(*Config){"JSONRPC": func(*Config) {}, "0.3": withLegacy, "HTTP+JSON": withREST,
	"GRPC": withGRPC}

// withLoopbackOnly allows 127.0.0.1 only, and gives the agent another host name.
func withLoopbackOnly(t *testing.T, names *nameserver.Server, host string) func(*Config) {
	t.Helper()
	policy, err := egress.NewPolicy(egress.PolicyConfig{Allow: []string{"127.0.0.1"}, Resolver: names.Resolver()})
	if err != nil {
		t.Fatal(err)
	}
	return func(c *Config) {
		c.DialContext = policy.DialContext
		if u, err := url.Parse(c.Interface.URL); err == nil {
			u.Host = net.JoinHostPort(host, u.Port())
			c.Interface.URL = u.String()
		}
	}
}

func makeEachCall(t *testing.T, c *Client) map[string]wire.Result {
	t.Helper()
	return map[string]wire.Result{
		"SendMessage": send(t, c), "GetTask": c.GetTask(t.Context(), "t-1"), "CancelTask": c.CancelTask(t.Context(), "t-1"),
		"Subscribe": c.Subscribe(t.Context(), "t-1", func() {}),
	}
}

// The egress policy decides on each connection. What it denies was certainly not sent, and the detail shows no address.
func TestEgressDenials(t *testing.T) {
	names := nameserver.Start(t, nameserver.Names{"agent.example.com.": {{"127.0.0.2"}}})
	for binding, adapt := range allBindings {
		for _, scheme := range []string{"http", "https"} {
			t.Run(binding+" "+scheme, func(t *testing.T) {
				a := serveBody(t, 200, rpcResult(working))
				a.url = scheme + strings.TrimPrefix(a.url, "http")
				for call, ex := range makeEachCall(t, connect(t, a, adapt, withLoopbackOnly(t, names, "agent.example.com"))) {
					if ex.Outcome != wire.NotSent || ex.Code != "EgressDenied" || !strings.Contains(ex.Detail,
						"--egress-allow=127.0.0.0/8") ||
						strings.Contains(ex.Detail, "127.0.0.2") {
						t.Errorf("%s: got %+v", call, ex)
					}
				}
				if a.count() != 0 {
					t.Errorf("%d requests arrived", a.count())
				}
			})
		}
	}
}

// An agent whose name leads elsewhere after the first call gets no second one there.
func TestEgressDenials_reboundName(t *testing.T) {
	names := nameserver.Start(t, nameserver.Names{"agent.example.com.": {{"127.0.0.1"}, {"169.254.169.254"}}})
	c := connect(t, serveBody(t, 200, rpcResult(working), "Connection", "close"), withLoopbackOnly(t, names, "agent.example.com"))
	expect(t, c.GetTask(t.Context(), "t-1"), wire.Accepted, "")
	expect(t, c.GetTask(t.Context(), "t-1"), wire.NotSent, "EgressDenied")
}

// No spelling of a metadata service's address is connected to. Some resolvers know them all.
func TestEgressDenials_metadataAddresses(t *testing.T) {
	names := nameserver.Start(t, nameserver.Names{"metadata.example.com.": {{"169.254.169.254"}}})
	for _, host := range []string{
		"169.254.169.254", "169.254.169.254.", "2852039166", "0xa9fea9fe", "0xA9.0xFE.0xA9.0xFE", "0251.0376.0251.0376",
		"0251.254.169.254", "169.16689662",
		"[::ffff:169.254.169.254]", "[::ffff:a9fe:a9fe]", "[::169.254.169.254]", "[64:ff9b::a9fe:a9fe]", "[2002:a9fe:a9fe::1]",
		"[fd00:ec2::254]",
		"[fe80::a9fe:a9fe%25eth0]", "\uff11\uff16\uff19.254.169.254", "169\u3002254\u3002169\u3002254", "metadata.example.com",
	} {
		for binding, adapt := range allBindings {
			policy := withLoopbackOnly(t, names, "ignored")
			ex := send(t, connect(t, &testAgent{url: "http://" + host + "/a2a", configure: adapt}, func(c *Config) {
				endpoint := c.Interface
				policy(c)
				c.Interface = endpoint
			}))
			isUnresolved := ex.Code == "ConnectionFailed" && strings.Contains(ex.Detail, "no such host")
			if ex.Outcome != wire.NotSent || ex.Code != "EgressDenied" && !isUnresolved {
				t.Errorf("%s at %s: got %+v", binding, host, ex)
			}
		}
	}
}

// No call follows a redirect, of whatever status.
func TestRedirectsAreNotFollowed(t *testing.T) {
	inside := serveBody(t, 200, rpcResult(working))
	for _, status := range []int{300, 301, 302, 303, 305, 307, 308} {
		for binding, adapt := range allBindings {
			handle := func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Location", inside.url)
				w.Header().Set("Refresh", "0;url="+inside.url)
				w.WriteHeader(status)
			}
			a := serve(t, func(w http.ResponseWriter, r received) { handle(w, r.Request) })
			if binding == "GRPC" {
				a = serveHTTP2(t, handle)
			}
			for call, ex := range makeEachCall(t, connect(t, a, adapt)) {
				if ex.Outcome == wire.Accepted && call != "Subscribe" {
					t.Errorf("%s, %s, %d: got %+v", binding, call, status, ex)
				}
			}
		}
	}
	if inside.count() != 0 {
		t.Errorf("%d redirects were followed", inside.count())
	}
}

const proxyTestVariable = "AGENT_TEST_OF_PROXY"

// A proxy in the environment changes nothing: the dialer, and so the egress policy, sees the agent's own host.
func TestNoProxyIsUsed(t *testing.T) {
	const proxy = "http://proxy.example.com:3128"
	if os.Getenv(proxyTestVariable) == "" { // net/http reads the variables once, so the test needs a process of its own
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestNoProxyIsUsed$", "-test.v")
		cmd.Env = []string{proxyTestVariable + "=1"}
		for _, name := range []string{"HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY", "http_proxy", "https_proxy", "all_proxy"} {
			cmd.Env = append(cmd.Env, name+"="+proxy)
		}
		if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "--- PASS: TestNoProxyIsUsed") {
			t.Errorf("%v\n%s", err, out)
		}
		return
	}
	request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://agent.example.com", nil)
	if u, err := http.ProxyFromEnvironment(request); err != nil || u == nil || u.String() != proxy {
		t.Fatalf("the environment names the proxy %v, %v", u, err)
	}
	var dialed sync.Map
	for _, scheme := range []string{"http", "https"} {
		for _, adapt := range allBindings {
			makeEachCall(t, connect(t, &testAgent{url: scheme + "://agent.example.com/a2a", configure: adapt}, func(c *Config) {
				c.DialContext = func(_ context.Context, _, address string) (net.Conn, error) {
					dialed.Store(address, true)
					return nil, egress.ErrDenied
				}
			}))
		}
	}
	dialed.Range(func(address, _ any) bool {
		if address != "agent.example.com:80" && address != "agent.example.com:443" {
			t.Errorf("dialed %v", address)
		}
		return true
	})
}
