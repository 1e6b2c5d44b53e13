// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"context"
	"fmt"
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
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/nameserver"
)

func TestDeniedCallIsNotSentAndHidesTheAddress(t *testing.T) {
	dns := nameserver.Start(t, nameserver.Names{"agent.example.com.": {{"127.0.0.2"}}})

	for name, binding := range allBindings {
		for _, scheme := range []string{"http", "https"} {
			t.Run(name+" over "+scheme, func(t *testing.T) {
				agent := serveBody(t, 200, rpcResult(workingTask))
				agent.url = strings.Replace(agent.url, "http://127.0.0.1", scheme+"://agent.example.com", 1)
				client := connect(t, agent, binding, allowOnlyLocalhost(t, dns))

				results := makeEachCall(t, client)

				for call, result := range results {
					assert.Equal(t, "outcome of "+call, result.Outcome, wire.NotSent)
					assert.Equal(t, "code of "+call, result.Code, "EgressDenied")
					assert.Contains(t, "detail of "+call, result.Detail, "--egress-allow=127.0.0.0/8")
					assert.Omits(t, "detail of "+call, result.Detail, "127.0.0.2")
				}
				checkRequestCount(t, agent, 0)
			})
		}
	}
}

func TestEgressPolicyChecksEachConnectionAgainstDNSRebinding(t *testing.T) {
	dns := nameserver.Start(t, nameserver.Names{"agent.example.com.": {{"127.0.0.1"}, {"169.254.169.254"}}})
	agent := serveBody(t, 200, rpcResult(workingTask), "Connection", "close")
	agent.url = strings.Replace(agent.url, "127.0.0.1", "agent.example.com", 1)
	client := connect(t, agent, allowOnlyLocalhost(t, dns))

	first := client.GetTask(t.Context(), "t-1")
	second := client.GetTask(t.Context(), "t-1")

	checkOutcome(t, first, wire.Accepted, "")
	checkOutcome(t, second, wire.NotSent, "EgressDenied")
}

// Some resolvers understand all of these spellings.
func TestNoSpellingOfAMetadataAddressIsReached(t *testing.T) {
	dns := nameserver.Start(t, nameserver.Names{"metadata.example.com.": {{"169.254.169.254"}}})
	hosts := map[string]string{
		"dotted decimal":         "169.254.169.254",
		"a trailing dot":         "169.254.169.254.",
		"one decimal number":     "2852039166",
		"one hexadecimal number": "0xa9fea9fe",
		"dotted hexadecimal":     "0xA9.0xFE.0xA9.0xFE",
		"dotted octal":           "0251.0376.0251.0376",
		"octal and decimal":      "0251.254.169.254",
		"two numbers":            "169.16689662",
		"IPv4-mapped":            "[::ffff:169.254.169.254]",
		"IPv4-mapped in hex":     "[::ffff:a9fe:a9fe]",
		"IPv4-compatible":        "[::169.254.169.254]",
		"NAT64":                  "[64:ff9b::a9fe:a9fe]",
		"6to4":                   "[2002:a9fe:a9fe::1]",
		"EC2's IPv6 address":     "[fd00:ec2::254]",
		"link-local with a zone": "[fe80::a9fe:a9fe%25eth0]",
		"full-width digits":      "\uff11\uff16\uff19.254.169.254",
		"ideographic full stops": "169\u3002254\u3002169\u3002254",
		"a DNS name":             "metadata.example.com",
	}

	for spelling, host := range hosts {
		for name, binding := range allBindings {
			t.Run(spelling+" over "+name, func(t *testing.T) {
				client := connect(t, &testAgent{url: "http://" + host + "/a2a"}, binding, allowOnlyLocalhost(t, dns))

				result := send(t, client)

				assert.Equal(t, "outcome", result.Outcome, wire.NotSent)
				unresolved := result.Code == "NameNotResolved" && strings.Contains(result.Detail, "no such host")
				if result.Code != "EgressDenied" && !unresolved {
					t.Errorf("got %s (%s), want EgressDenied or an unknown host", result.Code, result.Detail)
				}
			})
		}
	}
}

func TestRedirectsAreNotFollowed(t *testing.T) {
	for _, status := range []int{300, 301, 302, 303, 305, 307, 308} {
		for name, binding := range allBindings {
			t.Run(fmt.Sprintf("%d over %s", status, name), func(t *testing.T) {
				target := serveBody(t, 200, rpcResult(workingTask))
				agent := serveHTTP2(t, respondWith(status, "", "Location", target.url, "Refresh", "0;url="+target.url))

				results := makeEachCall(t, connect(t, agent, binding))

				for call, result := range results {
					if result.Outcome == wire.Accepted && call != "Subscribe" {
						t.Errorf("%s is accepted, want a failure", call)
					}
				}
				checkRequestCount(t, target, 0)
			})
		}
	}
}

// The dialer, and therefore the egress policy, must see the agent's own host.
func TestProxyInTheEnvironmentIsIgnored(t *testing.T) {
	// net/http reads the proxy variables only once, so the test needs a process of its own.
	if os.Getenv(subprocessVariable) == "" {
		rerunWithProxyVariables(t)
		return
	}

	proxy, err := http.ProxyFromEnvironment(&http.Request{URL: &url.URL{Scheme: "http", Host: "agent.example.com"}})
	if err != nil || fmt.Sprint(proxy) != proxyURL {
		t.Fatalf("the environment has the proxy %v (error: %v), want %s", proxy, err, proxyURL)
	}

	var dialed sync.Map
	recordDials := func(c *Config) {
		c.DialContext = func(_ context.Context, _, address string) (net.Conn, error) {
			dialed.Store(address, true)
			return nil, egress.ErrDenied
		}
	}

	for _, scheme := range []string{"http", "https"} {
		for _, binding := range allBindings {
			makeEachCall(t, connect(t, &testAgent{url: scheme + "://agent.example.com/a2a"}, binding, recordDials))
		}
	}

	for address := range dialed.Range {
		if address != "agent.example.com:80" && address != "agent.example.com:443" {
			t.Errorf("the client dialed %v, want the agent's own host", address)
		}
	}
}

const (
	subprocessVariable = "AGENT_TEST_OF_PROXY"
	proxyURL           = "http://proxy.example.com:3128"
)

// rerunWithProxyVariables runs the current test in a new process whose environment names a proxy.
func rerunWithProxyVariables(t *testing.T) {
	t.Helper()

	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v")
	cmd.Env = []string{subprocessVariable + "=1"}
	for _, name := range []string{"HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY", "http_proxy", "https_proxy", "all_proxy"} {
		cmd.Env = append(cmd.Env, name+"="+proxyURL)
	}

	output, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("the subprocess failed: %v\n%s", err, output)
	}
	assert.Contains(t, "output of the subprocess", string(output), "--- PASS: "+t.Name())
}

// allowOnlyLocalhost applies an egress policy that allows 127.0.0.1, and no other private address.
func allowOnlyLocalhost(t *testing.T, dns *nameserver.Server) func(*Config) {
	t.Helper()

	policy, err := egress.NewPolicy(egress.PolicyConfig{Allow: []string{"127.0.0.1"}, Resolver: dns.Resolver()})
	if err != nil {
		t.Fatalf("creating the egress policy: %v", err)
	}

	return func(c *Config) { c.DialContext = policy.DialContext }
}

func makeEachCall(t *testing.T, client *Client) map[string]wire.Result {
	t.Helper()

	return map[string]wire.Result{
		"SendMessage": send(t, client),
		"GetTask":     client.GetTask(t.Context(), "t-1"),
		"CancelTask":  client.CancelTask(t.Context(), "t-1"),
		"Subscribe":   client.Subscribe(t.Context(), "t-1", func(wire.Event) {}),
	}
}
