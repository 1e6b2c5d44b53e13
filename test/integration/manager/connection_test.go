// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"context"
	"encoding/base64"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/need"
	"github.com/delegation-dev/delegation-operator/test/util/pki"
)

// While the agent is down, the Delegation waits without an attempt. It shows the reason, and when the operator asks again.
func TestAgentDown(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	address := harness.FreeAddress(t)
	s.StartManager()
	s.Create(
		s.RemoteAgent("").Endpoint("http://"+address+"/a2a").Lookup(v1alpha1.LookupNone, shortConsistencyDelay).Build(),
		s.Reconciliation("d").MessageID("m-1").Build(),
	)

	waiting := s.AwaitReason("d", v1alpha1.ReasonAgentUnreachable)
	requireNotSent(t, waiting)
	if delivery := waiting.Status.Delivery; delivery.LastError.Code != "ConnectionFailed" || delivery.NextAttemptTime == nil {
		t.Errorf("%s; want the code ConnectionFailed and a nextAttemptTime", harness.Describe(waiting))
	}
	agent := harness.StartAgent(t, "--listen", address)
	d := s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	if d.Status.RecoveredBy != "" || d.Status.Attempts != 1 {
		t.Errorf("%s; want the first attempt to succeed", harness.Describe(d))
	}
	if d.Status.Delivery.NextAttemptTime != nil || d.Status.Delivery.LastError.Message != "" {
		t.Errorf("nextAttemptTime or lastError is still set: %s", harness.Describe(d))
	}
	agent.Require("m-1", 1, 1)
}

// The operator sends nothing until it can read the card.
func TestCardUnavailable(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	address := harness.FreeAddress(t)
	s.StartManager()
	s.Create(s.RemoteAgent("http://"+address).Build(), s.Reconciliation("d").MessageID("m-1").Build())
	d := s.AwaitReason("d", v1alpha1.ReasonAgentUnreachable, "card")
	if d.Status.Phase != v1alpha1.PhasePending || d.Status.Attempts != 0 {
		t.Errorf("%s; want Pending without an attempt", harness.Describe(d))
	}
	agent := harness.StartAgent(t, "--listen", address)
	s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	agent.Require("m-1", 1, 1)
}

func TestRemoteAgentShowsHowCallsFare(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	var failure atomic.Int32
	url := harness.StartRPCAgent(t, func(call harness.RPCCall) harness.RPCResponse {
		if status := failure.Load(); status != 0 {
			return harness.RPCResponse{Status: int(status)}
		}
		return respondWithTask(call, "t-1", v1alpha1.TaskStateWorking)
	})
	s.StartManager()
	s.Create(s.RemoteAgent(url).Endpoint(url).Build(), s.Delegation("d").Build())
	s.AwaitAgentReason(harness.AgentName, v1alpha1.ConditionAuthenticated, v1alpha1.ReasonAsExpected)
	lastContactTime := func() string {
		return s.Kubectl("get", "ra", harness.AgentName, "-o", "jsonpath={.status.lastContactTime}")
	}
	first := lastContactTime()
	harness.Throughout(t, 5*time.Second, "polls don't write the last contact", func(context.Context) (bool, string) {
		now := lastContactTime()
		return now != "" && now == first, now
	})
	failure.Store(http.StatusServiceUnavailable)
	s.AwaitAgentReason(harness.AgentName, v1alpha1.ConditionReachable, v1alpha1.ReasonAgentUnreachable, "ServiceUnavailable")
	failure.Store(http.StatusUnauthorized)
	s.AwaitAgentReason(harness.AgentName, v1alpha1.ConditionAuthenticated, v1alpha1.ReasonAuthenticationFailed)
	s.AwaitAgentReason(harness.AgentName, v1alpha1.ConditionReachable, v1alpha1.ReasonAsExpected)
}

// The manager doesn't connect to a denied address, and both objects say why. It sends once the address is allowed.
func TestEgressDenied(t *testing.T) {
	t.Parallel()
	for name, remoteAgent := range map[string]func(s *harness.Space, url string) *harness.RemoteAgentBuilder{
		"cardURL": func(s *harness.Space, url string) *harness.RemoteAgentBuilder { return s.RemoteAgent(url) },
		"explicit endpoint": func(s *harness.Space, url string) *harness.RemoteAgentBuilder {
			return s.RemoteAgent("").Endpoint(url + "/a2a")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			agent := harness.StartAgent(t)
			relay := harness.StartRelay(t, agent.URL, nil)
			manager := s.StartManager("--egress-deny=127.0.0.1")
			s.Create(remoteAgent(s, relay.URL).Build(), s.Reconciliation("d").MessageID("m-1").Build())
			s.AwaitAgentReason(harness.AgentName, v1alpha1.ConditionReady, v1alpha1.ReasonEgressDenied)
			d := s.AwaitReason("d", v1alpha1.ReasonEgressDenied)
			if d.Status.Phase != v1alpha1.PhasePending || d.Status.Attempts != 0 {
				t.Errorf("%s; want Pending without an attempt", harness.Describe(d))
			}
			if calls := relay.Calls(); len(calls) != 0 {
				t.Errorf("the agent was called: %v", calls)
			}
			if shown := s.RunRemedy("d"); !strings.Contains(shown, "egress denied") {
				t.Errorf("the step that describe suggests doesn't show the cause:\n%s", shown)
			}

			manager.Kill()
			s.StartManager()
			s.AwaitPhase("d", v1alpha1.PhaseCompleted)
			agent.Require("m-1", 1, 1)
		})
	}
}

// proxiedHost leads to this machine. Unlike a loopback address, it goes through the proxy.
const proxiedHost = "0.0.0.0"

func toProxiedHost(url string) string { return strings.Replace(url, "127.0.0.1", proxiedHost, 1) }

func portOfURL(url string) string { return url[strings.LastIndex(url, ":")+1:] }

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// startTinyproxy runs a proxy for the user "manager" that opens tunnels only to the ports of the given URLs.
func startTinyproxy(t *testing.T, password string, urls ...string) (process *harness.Process, url string) {
	t.Helper()
	program, err := exec.LookPath("tinyproxy")
	need.Installed(t, err)
	address, file := harness.FreeAddress(t), filepath.Join(t.TempDir(), "tinyproxy.conf")
	host, port, _ := net.SplitHostPort(address)
	config := fmt.Sprintf("Listen %s\nPort %s\nTimeout 600\nMaxClients 100\nLogLevel Info\nBasicAuth manager %s\n", host, port, password)
	for _, url := range urls {
		config += "ConnectPort " + portOfURL(url) + "\n"
	}
	writeFile(t, file, config)
	process = harness.StartProcess(t, program, "-d", "-c", file)
	process.AwaitOutput("Accepting connections")
	return process, "http://" + address
}

// One manager reaches its agents through tinyproxy. The subtests run in order, and the last one changes the password.
func TestHTTPProxy(t *testing.T) {
	t.Parallel()
	const password, wrongPassword = "right-proxy-password", "wrong-proxy-password"
	space, agent, authority := cluster.Space(t), harness.StartAgent(t), pki.New(t, "company")
	startRelay := func() *harness.Relay { return harness.StartRelay(t, agent.URL, nil) }
	plain, lossy, excepted, forbidden := startRelay(), startRelay(), startRelay(), startRelay()
	secure := serveTLS(t, authority, proxyTo(t, agent), nil)
	grpcURL := harness.StartInstantGRPCEndpoint(t, harness.AnswerCompletedTask)
	tokens := serveTLS(t, authority, &issuer{secret: "client-secret"}, nil)
	const stoppedURL = "http://127.0.0.1:1"

	proxy, proxyURL := startTinyproxy(t, password, plain.URL, lossy.URL, secure.URL, grpcURL, stoppedURL)
	credentials := t.TempDir()
	writeFile(t, filepath.Join(credentials, "username"), "manager")
	writeFile(t, filepath.Join(credentials, "password"), password+"\n")
	manager := space.StartManager("--egress-proxy="+proxyURL, "--egress-proxy-credentials-dir="+credentials,
		"--egress-proxy-exceptions=.svc,"+proxiedHost+":"+portOfURL(excepted.URL),
		"--egress-allow="+proxiedHost, "--egress-deny=203.0.113.0/24,*.denied.example", "--log-level=debug-3")
	space.Create(space.ConfigMap("ca", map[string]string{"ca.crt": authority.Certificate}),
		space.Secret("client", map[string]string{"secret": "client-secret"}))
	trust := func(spec *v1alpha1.RemoteAgentSpec) {
		spec.TLS = &v1alpha1.TLS{CAConfigMapRef: &v1alpha1.KeyReference{Name: "ca", Key: "ca.crt"}, ServerName: "127.0.0.1"}
	}
	withCard := func(url string) *harness.RemoteAgentBuilder { return space.RemoteAgent(toProxiedHost(url)) }
	withEndpoint := func(url string) *harness.RemoteAgentBuilder {
		return space.RemoteAgent("").Endpoint(toProxiedHost(url) + "/a2a")
	}
	withGRPC := func(url string) *harness.RemoteAgentBuilder {
		return space.RemoteAgent("").Endpoint(toProxiedHost(url)).With(func(spec *v1alpha1.RemoteAgentSpec) {
			spec.Interfaces[0].ProtocolBinding = "GRPC"
		})
	}
	// delegate creates a RemoteAgent and a Delegation. The name is that of both, and the messageId.
	delegate := func(t *testing.T, name string, remoteAgent *harness.RemoteAgentBuilder) *harness.Space {
		s := space.In(t)
		s.Create(remoteAgent.Named(name).Build(), s.Reconciliation(name).Agent(name).MessageID(name).Build())
		return s
	}
	// send is delegate with a new messageId, for which the operator makes no lookup before it sends.
	send := func(t *testing.T, name string, remoteAgent *harness.RemoteAgentBuilder) {
		space.In(t).Create(remoteAgent.Named(name).Build(), space.Reconciliation(name).Agent(name).Build())
	}
	awaitTunnel := func(url string) { proxy.AwaitOutput("CONNECT " + proxiedHost + ":" + portOfURL(url) + " ") }

	t.Run("reads the card and sends over HTTP", func(t *testing.T) {
		delegate(t, "http", withCard(plain.URL).Mode(v1alpha1.UpdatesSubscribe)).AwaitPhase("http", v1alpha1.PhaseCompleted)
		agent.Require("http", 1, 1)
		awaitTunnel(plain.URL)
	})
	t.Run("sends over HTTPS", func(t *testing.T) {
		delegate(t, "https", withEndpoint(secure.URL).With(trust)).AwaitPhase("https", v1alpha1.PhaseCompleted)
		agent.Require("https", 1, 1)
		awaitTunnel(secure.URL)
	})
	t.Run("sends over gRPC", func(t *testing.T) {
		delegate(t, "grpc", withGRPC(grpcURL)).AwaitPhase("grpc", v1alpha1.PhaseCompleted)
		awaitTunnel(grpcURL)
	})
	t.Run("recovers from a lost response", func(t *testing.T) {
		lossy.LoseAnswers(1)
		d := delegate(t, "lost", withCard(lossy.URL)).AwaitPhase("lost", v1alpha1.PhaseCompleted)
		if d.Status.RecoveredBy != v1alpha1.RecoveredByReplay {
			t.Errorf("recoveredBy = %q; want a replay", d.Status.RecoveredBy)
		}
		agent.Require("lost", 2, 1)
		awaitTunnel(lossy.URL)
	})
	t.Run("connects directly to an exception", func(t *testing.T) { // the proxy would refuse this port
		delegate(t, "exception", withCard(excepted.URL)).AwaitPhase("exception", v1alpha1.PhaseCompleted)
	})
	t.Run("doesn't ask the proxy for what the egress policy denies", func(t *testing.T) {
		for i, host := range []string{"203.0.113.7", "169.254.169.254", "agent.denied.example"} {
			name := fmt.Sprint("denied-", i)
			delegate(t, name, withCard("http://"+host)).AwaitReason(name, v1alpha1.ReasonEgressDenied)
			if strings.Contains(proxy.Output(), host) {
				t.Errorf("the proxy's log has %s", host)
			}
		}
	})
	t.Run("names the proxy's status if it opens no tunnel", func(t *testing.T) {
		const refusal = "HTTP proxy responded to CONNECT with HTTP 403: an administrator has to allow the host and port"
		cases := map[string]struct {
			remoteAgent *harness.RemoteAgentBuilder
			want        string
		}{
			"refused":      {withEndpoint(forbidden.URL), refusal},
			"refused-grpc": {withGRPC(forbidden.URL), refusal},
			"stopped":      {withEndpoint(stoppedURL), "HTTP proxy responded to CONNECT with HTTP 500: check the URL"},
		}
		s := space.In(t)
		for name, c := range cases {
			send(t, name, c.remoteAgent)
		}
		for name, c := range cases {
			requireNotSent(t, s.AwaitReason(name, v1alpha1.ReasonAgentUnreachable, "ProxyFailed", c.want))
			s.AwaitAgentReason(name, v1alpha1.ConditionReachable, v1alpha1.ReasonAgentUnreachable, c.want)
		}
		delegate(t, "card", withCard(forbidden.URL))
		s.AwaitAgentReason("card", v1alpha1.ConditionReady, v1alpha1.ReasonAgentUnreachable, refusal)

		send(t, "token", withEndpoint(secure.URL).With(trust).With(func(spec *v1alpha1.RemoteAgentSpec) {
			spec.Authentication = &v1alpha1.Authentication{OAuth2: &v1alpha1.OAuth2Authentication{
				TokenURL: toProxiedHost(tokens.URL), ClientID: "operator",
				ClientSecretRef: &v1alpha1.KeyReference{Name: "client", Key: "secret"},
			}}
		}))
		requireNotSent(t, s.AwaitReason("token", v1alpha1.ReasonAgentUnreachable, refusal))
		if calls := forbidden.Calls(); len(calls) > 0 {
			t.Errorf("the agent was called: %v", calls)
		}
	})
	t.Run("waits for the right password, and shows none", func(t *testing.T) {
		writeFile(t, filepath.Join(credentials, "password"), wrongPassword)
		s := delegate(t, "password", withEndpoint(plain.URL))
		s.AwaitReason("password", v1alpha1.ReasonAgentUnreachable, "ProxyFailed", "--egress-proxy-credentials-dir")
		shown := s.Kubectl("get", "delegations,remoteagents,events", "-o", "json")
		writeFile(t, filepath.Join(credentials, "password"), password)
		s.AwaitPhase("password", v1alpha1.PhaseCompleted)
		agent.Require("password", 1, 1)
		shown += manager.Output()
		for _, secret := range []string{password, wrongPassword} {
			if strings.Contains(shown, secret) || strings.Contains(shown, base64.StdEncoding.EncodeToString([]byte("manager:"+secret))) {
				t.Errorf("an object or the log has %s", secret)
			}
		}
	})
}

func requireNotSent(t *testing.T, d *v1alpha1.Delegation) {
	t.Helper()
	delivered := harness.Condition(d, v1alpha1.ConditionDelivered)
	if d.Status.Phase != v1alpha1.PhasePending || d.Status.Attempts != 0 || delivered.Status != metav1.ConditionFalse {
		t.Errorf("%s; want Pending without an attempt", harness.Describe(d))
	}
}
