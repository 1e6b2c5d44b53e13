// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"context"
	"encoding/base64"
	"fmt"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/need"
	"github.com/delegation-dev/delegation-operator/test/util/pki"
)

// The manager does not connect to a denied address, and both objects say why. It sends once the address is allowed.
func TestEgressDenied(t *testing.T) {
	t.Parallel()
	tests := map[string]func(s *harness.Space, url string) *harness.RemoteAgentBuilder{
		"address of the card": func(s *harness.Space, url string) *harness.RemoteAgentBuilder {
			return s.RemoteAgent(url)
		},
		"address of an explicit endpoint": func(s *harness.Space, url string) *harness.RemoteAgentBuilder {
			return s.RemoteAgent("").Endpoint(url + "/a2a")
		},
	}
	for name, remoteAgent := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			agent := harness.StartAgent(t)
			relay := harness.StartRelay(t, agent.URL, nil)
			denyingManager := s.StartManager("--egress-deny=127.0.0.1")

			s.Create(remoteAgent(s, relay.URL).Build(), s.Reconciliation("d").MessageID("m-1").Build())

			s.AwaitAgentReason(harness.AgentName, v1alpha1.ConditionReady, v1alpha1.ReasonEgressDenied)
			requirePendingWithoutAttempt(t, s.AwaitReason("d", v1alpha1.ReasonEgressDenied))
			requireRelayUnused(t, relay)
			if shown := s.RunRemedy("d"); !strings.Contains(shown, "egress denied") {
				t.Errorf("the step that describe suggests doesn't say that egress is denied:\n%s", shown)
			}

			denyingManager.Kill()
			s.StartManager()

			s.AwaitPhase("d", v1alpha1.PhaseCompleted)
			agent.Require("m-1", 1, 1)
		})
	}
}

// One manager reaches its agents through tinyproxy. The subtests run in order, and the last one changes the password.
func TestHTTPProxy(t *testing.T) {
	t.Parallel()
	f := startEgressProxyFixture(t)

	t.Run("reads the card and sends over HTTP", func(t *testing.T) {
		s := f.delegate(t, "http", f.agentWithCard(f.plain.URL).Mode(v1alpha1.UpdatesSubscribe))

		s.AwaitPhase("http", v1alpha1.PhaseCompleted)
		f.agent.Require("http", 1, 1)
		f.awaitTunnelTo(t, f.plain.URL)
	})

	t.Run("sends over HTTPS", func(t *testing.T) {
		s := f.delegate(t, "https", f.agentWithEndpoint(f.httpsURL).With(trustCompanyCA))

		s.AwaitPhase("https", v1alpha1.PhaseCompleted)
		f.agent.Require("https", 1, 1)
		f.awaitTunnelTo(t, f.httpsURL)
	})

	t.Run("sends over gRPC", func(t *testing.T) {
		s := f.delegate(t, "grpc", f.agentWithGRPC(f.grpcURL))

		s.AwaitPhase("grpc", v1alpha1.PhaseCompleted)
		f.awaitTunnelTo(t, f.grpcURL)
	})

	t.Run("recovers from a lost response", func(t *testing.T) {
		f.lossy.LoseAnswers(1)

		s := f.delegate(t, "lost", f.agentWithCard(f.lossy.URL))

		d := s.AwaitPhase("lost", v1alpha1.PhaseCompleted)
		if d.Status.RecoveredBy != v1alpha1.RecoveredByReplay {
			t.Errorf("recoveredBy = %q; want a replay", d.Status.RecoveredBy)
		}
		f.agent.Require("lost", 2, 1)
		f.awaitTunnelTo(t, f.lossy.URL)
	})

	t.Run("connects directly to an exception", func(t *testing.T) {
		s := f.delegate(t, "exception", f.agentWithCard(f.excepted.URL))

		s.AwaitPhase("exception", v1alpha1.PhaseCompleted)
	})

	for i, host := range []string{"203.0.113.7", "169.254.169.254", "agent.denied.example"} {
		t.Run("doesn't ask the proxy for the denied host "+host, func(t *testing.T) {
			name := fmt.Sprint("denied-", i)

			s := f.delegate(t, name, f.agentWithCard("http://"+host))

			s.AwaitReason(name, v1alpha1.ReasonEgressDenied)
			if log := f.proxy.Output(); strings.Contains(log, host) {
				t.Errorf("the proxy's log has %s; want no request for it:\n%s", host, log)
			}
		})
	}

	t.Run("names the proxy's status if it opens no tunnel", f.testRefusedTunnels)
	t.Run("waits for the right password, and shows none", f.testWrongPassword)
}

func (f *egressProxyFixture) testRefusedTunnels(t *testing.T) {
	const forbidden = "HTTP proxy responded to CONNECT with HTTP 403: an administrator has to allow the host and port"
	tests := map[string]struct {
		agentName   string
		remoteAgent *harness.RemoteAgentBuilder
		wantMessage string
	}{
		"to a forbidden endpoint": {
			agentName:   "refused",
			remoteAgent: f.agentWithEndpoint(f.forbidden.URL),
			wantMessage: forbidden,
		},
		"to a forbidden gRPC endpoint": {
			agentName:   "refused-grpc",
			remoteAgent: f.agentWithGRPC(f.forbidden.URL),
			wantMessage: forbidden,
		},
		"to an endpoint that is down": {
			agentName:   "stopped",
			remoteAgent: f.agentWithEndpoint(closedPortURL),
			wantMessage: "HTTP proxy responded to CONNECT with HTTP 500: check the URL",
		},
	}
	for _, tc := range tests { // all at once, so that their backoffs overlap
		f.delegateWithoutLookup(t, tc.agentName, tc.remoteAgent)
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			s := f.space.In(t)
			requireNotSent(t, s.AwaitReason(tc.agentName, v1alpha1.ReasonAgentUnreachable, "ProxyFailed", tc.wantMessage))
			s.AwaitAgentReason(tc.agentName, v1alpha1.ConditionReachable, v1alpha1.ReasonAgentUnreachable, tc.wantMessage)
		})
	}

	t.Run("to a forbidden card", func(t *testing.T) {
		s := f.delegate(t, "card", f.agentWithCard(f.forbidden.URL))

		s.AwaitAgentReason("card", v1alpha1.ConditionReady, v1alpha1.ReasonAgentUnreachable, forbidden)
	})

	t.Run("to a forbidden token endpoint", func(t *testing.T) {
		remoteAgent := f.agentWithEndpoint(f.httpsURL).With(trustCompanyCA).With(func(spec *v1alpha1.RemoteAgentSpec) {
			spec.Authentication = oauth2ClientAt(toProxiedHost(f.forbiddenTokenURL))
		})

		s := f.delegateWithoutLookup(t, "token", remoteAgent)

		requireNotSent(t, s.AwaitReason("token", v1alpha1.ReasonAgentUnreachable, forbidden))
	})

	requireRelayUnused(t, f.forbidden)
}

func (f *egressProxyFixture) testWrongPassword(t *testing.T) {
	const wrongPassword = "wrong-proxy-password"
	writeFile(t, f.passwordFile, wrongPassword)

	s := f.delegate(t, "password", f.agentWithEndpoint(f.plain.URL))

	s.AwaitReason("password", v1alpha1.ReasonAgentUnreachable, "ProxyFailed", "--egress-proxy-credentials-dir")
	objects := s.Kubectl("get", "delegations,remoteagents,events", "-o", "json")

	writeFile(t, f.passwordFile, egressProxyPassword)

	s.AwaitPhase("password", v1alpha1.PhaseCompleted)
	f.agent.Require("password", 1, 1)

	shown := objects + f.manager.Output()
	for _, password := range []string{egressProxyPassword, wrongPassword} {
		basicAuth := base64.StdEncoding.EncodeToString([]byte("manager:" + password))
		if strings.Contains(shown, password) || strings.Contains(shown, basicAuth) {
			t.Errorf("an object or the log reveals the password %s", password)
		}
	}
}

const (
	// proxiedHost leads to this machine. Unlike a loopback address, it goes through the proxy.
	proxiedHost = "0.0.0.0"

	egressProxyPassword = "right-proxy-password"
	closedPortURL       = "http://127.0.0.1:1"
)

// egressProxyFixture is a manager behind tinyproxy, and the addresses at which it may try to reach an agent.
type egressProxyFixture struct {
	space        *harness.Space
	agent        *harness.Agent
	manager      *harness.Process
	proxy        *harness.Process
	passwordFile string

	// The proxy opens tunnels to these.
	plain    *harness.Relay
	lossy    *harness.Relay
	httpsURL string
	grpcURL  string

	// The proxy refuses these. The manager is told to bypass it for excepted.
	excepted          *harness.Relay
	forbidden         *harness.Relay
	forbiddenTokenURL string
}

func startEgressProxyFixture(t *testing.T) *egressProxyFixture {
	t.Helper()
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	authority := pki.New(t, "company")
	credentialsDir := t.TempDir()
	f := &egressProxyFixture{
		space:             s,
		agent:             agent,
		passwordFile:      filepath.Join(credentialsDir, "password"),
		plain:             harness.StartRelay(t, agent.URL, nil),
		lossy:             harness.StartRelay(t, agent.URL, nil),
		httpsURL:          serveTLS(t, authority, proxyTo(t, agent), nil).URL,
		grpcURL:           harness.StartInstantGRPCEndpoint(t, harness.AnswerCompletedTask),
		excepted:          harness.StartRelay(t, agent.URL, nil),
		forbidden:         harness.StartRelay(t, agent.URL, nil),
		forbiddenTokenURL: serveTLS(t, authority, &oauth2Issuer{clientSecret: "client-secret"}, nil).URL,
	}

	proxyAddress := harness.FreeAddress(t)
	f.proxy = startTinyproxy(t, proxyAddress, f.plain.URL, f.lossy.URL, f.httpsURL, f.grpcURL, closedPortURL)

	writeFile(t, filepath.Join(credentialsDir, "username"), "manager")
	writeFile(t, f.passwordFile, egressProxyPassword+"\n")
	f.manager = s.StartManager(
		"--egress-proxy=http://"+proxyAddress,
		"--egress-proxy-credentials-dir="+credentialsDir,
		"--egress-proxy-exceptions=.svc,"+proxiedHost+":"+portOfURL(f.excepted.URL),
		"--egress-allow="+proxiedHost,
		"--egress-deny=203.0.113.0/24,*.denied.example",
		"--log-level=debug-3",
	)

	s.Create(
		s.ConfigMap("ca", map[string]string{"ca.crt": authority.Certificate}),
		s.Secret("client", map[string]string{"secret": "client-secret"}),
	)
	return f
}

func (f *egressProxyFixture) agentWithCard(url string) *harness.RemoteAgentBuilder {
	return f.space.RemoteAgent(toProxiedHost(url))
}

func (f *egressProxyFixture) agentWithEndpoint(url string) *harness.RemoteAgentBuilder {
	return f.space.RemoteAgent("").Endpoint(toProxiedHost(url) + "/a2a")
}

func (f *egressProxyFixture) agentWithGRPC(url string) *harness.RemoteAgentBuilder {
	return f.space.RemoteAgent("").Endpoint(toProxiedHost(url)).With(func(spec *v1alpha1.RemoteAgentSpec) {
		spec.Interfaces[0].ProtocolBinding = "GRPC"
	})
}

// delegate creates a RemoteAgent and a Delegation. The name is that of both, and the messageId.
func (f *egressProxyFixture) delegate(t *testing.T, name string, remoteAgent *harness.RemoteAgentBuilder) *harness.Space {
	t.Helper()
	s := f.space.In(t)
	s.Create(remoteAgent.Named(name).Build(), s.Reconciliation(name).Agent(name).MessageID(name).Build())
	return s
}

// delegateWithoutLookup is delegate with a generated messageId, which the operator doesn't look up before it sends.
func (f *egressProxyFixture) delegateWithoutLookup(t *testing.T, name string, remoteAgent *harness.RemoteAgentBuilder) *harness.Space {
	t.Helper()
	s := f.space.In(t)
	s.Create(remoteAgent.Named(name).Build(), s.Reconciliation(name).Agent(name).Build())
	return s
}

func (f *egressProxyFixture) awaitTunnelTo(t *testing.T, url string) {
	t.Helper()
	request := "CONNECT " + proxiedHost + ":" + portOfURL(url) + " "
	harness.Eventually(t, harness.Patience, "the proxy to log "+request, func(context.Context) (bool, string) {
		log := f.proxy.Output()
		return strings.Contains(log, request), log
	})
}

// startTinyproxy runs a proxy for the user "manager" that opens tunnels only to the ports of the given URLs.
func startTinyproxy(t *testing.T, address string, allowedURLs ...string) *harness.Process {
	t.Helper()
	program, err := exec.LookPath("tinyproxy")
	need.Installed(t, err)
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		t.Fatal(err)
	}

	config := []string{
		"Listen " + host,
		"Port " + port,
		"Timeout 600",
		"MaxClients 100",
		"LogLevel Info",
		"BasicAuth manager " + egressProxyPassword,
	}
	for _, url := range allowedURLs {
		config = append(config, "ConnectPort "+portOfURL(url))
	}
	configFile := filepath.Join(t.TempDir(), "tinyproxy.conf")
	writeFile(t, configFile, strings.Join(config, "\n")+"\n")

	process := harness.StartProcess(t, program, "-d", "-c", configFile)
	process.AwaitOutput("Accepting connections")
	return process
}

func trustCompanyCA(spec *v1alpha1.RemoteAgentSpec) {
	spec.TLS = &v1alpha1.TLS{
		CAConfigMapRef: &v1alpha1.KeyReference{Name: "ca", Key: "ca.crt"},
		ServerName:     "127.0.0.1",
	}
}

func toProxiedHost(url string) string { return strings.Replace(url, "127.0.0.1", proxiedHost, 1) }

func portOfURL(url string) string { return url[strings.LastIndex(url, ":")+1:] }

func requireRelayUnused(t *testing.T, relay *harness.Relay) {
	t.Helper()
	if calls := relay.Calls(); len(calls) > 0 {
		t.Errorf("the agent got the calls %v; want none", calls)
	}
}
