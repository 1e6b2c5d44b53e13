// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/cli-utils/pkg/kstatus/status"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/examples/finance/server"
	"github.com/delegation-dev/delegation-operator/test/util/cardtest"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/pki"
)

// The conditions name the missing ServiceAccount. Once it exists, the operator gets a token and sends the message.
func TestMissingServiceAccount(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	s.StartManager()
	s.GrantTokens()
	s.Create(
		s.RemoteAgent(agent.URL).ServiceAccountToken("robot", "https://finance.example.com").Build(),
		s.Reconciliation("d").MessageID("m-1").Build(),
	)
	requirePending(t, s, "d", v1alpha1.ReasonWaitingForObjects, `"robot"`, s.Namespace)
	s.AwaitAgentReason(harness.AgentName, v1alpha1.ConditionReady, v1alpha1.ReasonWaitingForObjects, `"robot"`)
	agent.Require("m-1", 0, 0)
	s.Create(&corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: s.Namespace, Name: "robot"}})
	s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	agent.Require("m-1", 1, 1)
}

// After a 401 the Delegation is Stalled, and the operator waits 15 s. A corrected Secret ends the wait immediately.
func TestWrongToken(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--bearer-token=right")
	s.StartManager()
	s.Create(s.Secret("credentials", map[string]string{"token": "wrong"}), s.RemoteAgent(agent.URL).Bearer("credentials", "token").Build())
	s.AwaitManagerStart() // so that the attempt is refused, and not a lookup
	s.Create(s.Reconciliation("d").Build())
	refused := requirePending(t, s, "d", v1alpha1.ReasonAuthenticationFailed, "Secret")
	requireStatus(t, refused, status.FailedStatus)
	if refused.Status.Delivery.NextAttemptTime == nil {
		t.Fatalf("%s; want a next attempt", harness.Describe(refused))
	}
	agent.Require(refused.Spec.MessageID, 0, 0)

	s.Kubectl("patch", "secret", "credentials", "--patch", `{"stringData":{"token":"right"}}`)
	d := s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	if !d.Status.Delivery.LastAttemptTime.Before(refused.Status.Delivery.NextAttemptTime) {
		t.Errorf("delivered by the attempt at %v, planned before the Secret changed for %v; want it immediately",
			d.Status.Delivery.LastAttemptTime, refused.Status.Delivery.NextAttemptTime)
	}
	requireStatus(t, d, status.CurrentStatus)
	if d.Status.RecoveredBy != "" {
		t.Errorf("recoveredBy = %q, though no response was lost", d.Status.RecoveredBy)
	}
	agent.Require(refused.Spec.MessageID, 1, 1)
}

// serveTLS serves until the test ends, with a certificate for 127.0.0.1.
func serveTLS(t *testing.T, by *pki.Authority, h http.Handler, change func(*tls.Config)) *httptest.Server {
	t.Helper()
	s := httptest.NewUnstartedServer(h)
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.TLS = &tls.Config{Certificates: []tls.Certificate{by.Issue(t, "127.0.0.1").TLS}, MinVersion: tls.VersionTLS12}
	if change != nil {
		change(s.TLS)
	}
	s.StartTLS()
	t.Cleanup(func() {
		s.CloseClientConnections()
		s.Close()
	})
	return s
}

// proxyTo returns a reverse proxy for an agent.
func proxyTo(t *testing.T, agent *harness.Agent) http.Handler {
	t.Helper()
	to, err := url.Parse(agent.URL)
	if err != nil {
		t.Fatal(err)
	}
	return httputil.NewSingleHostReverseProxy(to)
}

// issuer is a token endpoint (RFC 6749, section 4.4). Only its latest token is valid.
type issuer struct {
	mu     sync.Mutex
	secret string
	issued int
	good   string
}

// ServeHTTP implements http.Handler.
func (i *issuer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	i.mu.Lock()
	defer i.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	if id, secret, _ := r.BasicAuth(); id != "operator" || secret != i.secret || r.FormValue("grant_type") != "client_credentials" {
		w.WriteHeader(http.StatusUnauthorized)
		_, _ = io.WriteString(w, `{"error":"invalid_client"}`)
		return
	}
	i.issued++
	i.good = fmt.Sprintf("token-%d", i.issued)
	_ = json.NewEncoder(w).Encode(map[string]any{"access_token": i.good, "token_type": "Bearer", "expires_in": 3600})
}

// guard admits requests with the valid token.
func (i *issuer) guard(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		i.mu.Lock()
		good := i.good
		i.mu.Unlock()
		if good == "" || r.Header.Get("Authorization") != "Bearer "+good {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// replace changes the client secret and revokes the token.
func (i *issuer) replace(secret string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.secret, i.good = secret, ""
}

func changeSecret(t *testing.T, s *harness.Space, secret *corev1.Secret, data map[string]string) {
	t.Helper()
	secret.StringData = data
	if err := s.Client.Update(t.Context(), secret); err != nil {
		t.Fatal(err)
	}
}

// The token endpoint and the agent have certificates of a private CA. A new client secret works without a restart.
func TestOAuth2OverTLS(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent, authority, tokens := harness.StartAgent(t), pki.New(t, "agents"), &issuer{secret: "first"}
	endpoint := serveTLS(t, authority, tokens, nil)
	front := serveTLS(t, authority, tokens.guard(proxyTo(t, agent)), nil)
	s.StartManager()
	secret := s.Secret("client", map[string]string{"secret": "first"})
	ra := s.RemoteAgent("").Endpoint(front.URL + server.JSONRPCPath).Build()
	ra.Spec.TLS = &v1alpha1.TLS{CAConfigMapRef: &v1alpha1.KeyReference{Name: "agents-ca", Key: "ca.crt"}}
	ra.Spec.Authentication = &v1alpha1.Authentication{OAuth2: &v1alpha1.OAuth2Authentication{
		TokenURL: endpoint.URL, ClientID: "operator", ClientSecretRef: &v1alpha1.KeyReference{Name: "client", Key: "secret"},
	}}
	s.Create(
		s.ConfigMap("agents-ca", map[string]string{"ca.crt": authority.Certificate}),
		secret,
		ra,
		s.Reconciliation("before").MessageID("m-1").Build(),
	)
	s.AwaitPhase("before", v1alpha1.PhaseCompleted)
	agent.Require("m-1", 1, 1)

	tokens.replace("second")
	s.Create(s.Reconciliation("after").MessageID("m-2").Build())
	s.AwaitReason("after", v1alpha1.ReasonAuthenticationFailed, "token endpoint") // no token to look the message up with
	changeSecret(t, s, secret, map[string]string{"secret": "second"})
	s.AwaitPhase("after", v1alpha1.PhaseCompleted)
	agent.Require("m-2", 1, 1)
}

// The agent requires a client certificate. A new certificate works without a restart.
func TestMutualTLS(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent, authority, next := harness.StartAgent(t), pki.New(t, "agents"), pki.New(t, "next")
	var mu sync.Mutex
	callers := authority
	front := serveTLS(t, authority, proxyTo(t, agent), func(c *tls.Config) {
		c.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
			mu.Lock()
			defer mu.Unlock()
			return &tls.Config{
				Certificates: c.Certificates, ClientCAs: callers.Pool(), ClientAuth: tls.RequireAndVerifyClientCert, MinVersion: tls.VersionTLS12,
			}, nil
		}
	})
	s.StartManager()
	certificate := func(by *pki.Authority) map[string]string {
		p := by.Issue(t, "operator")
		return map[string]string{"tls.crt": p.Certificate, "tls.key": p.Key, "ca.crt": authority.Certificate}
	}
	secret := s.Secret("operator", certificate(authority))
	ra := s.RemoteAgent("").Endpoint(front.URL + server.JSONRPCPath).Build()
	ra.Spec.TLS = &v1alpha1.TLS{
		CASecretRef: &v1alpha1.KeyReference{Name: "operator", Key: "ca.crt"}, ClientCertSecretRef: &v1alpha1.SecretReference{Name: "operator"},
	}
	s.Create(secret, ra, s.Reconciliation("before").MessageID("m-1").Build())
	s.AwaitPhase("before", v1alpha1.PhaseCompleted)
	agent.Require("m-1", 1, 1)

	mu.Lock()
	callers = next
	mu.Unlock()
	front.CloseClientConnections()
	s.Create(s.Reconciliation("after").MessageID("m-2").Build())
	s.Await("after", "an attempt that failed", func(d *v1alpha1.Delegation) bool { return d.Status.Delivery.LastError.Message != "" })
	agent.Require("m-2", 0, 0)
	changeSecret(t, s, secret, certificate(next))
	s.AwaitPhase("after", v1alpha1.PhaseCompleted)
	agent.Require("m-2", 1, 1)
}

// A gateway wants a secret header for every path, and the company's CA bundle has a block that can't be read.
func TestCardBehindAGateway(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent, authority := harness.StartAgent(t), pki.New(t, "agents")
	var key atomic.Value
	key.Store("first")
	proxy := proxyTo(t, agent)
	gateway := serveTLS(t, authority, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Header.Get("X-Gateway-Key") != key.Load():
			w.WriteHeader(http.StatusForbidden)
		case r.Method == http.MethodGet:
			_, _ = io.WriteString(w, `{"protocolVersion":"1.0","url":"`+server.JSONRPCPath+`"}`)
		default:
			proxy.ServeHTTP(w, r)
		}
	}), nil)
	s.StartManager()
	secret := s.Secret("gateway", map[string]string{"key": "wrong"})
	ra := s.RemoteAgent(gateway.URL).Build()
	ra.Spec.TLS = &v1alpha1.TLS{CAConfigMapRef: &v1alpha1.KeyReference{Name: "bundle", Key: "ca.crt"}}
	ra.Spec.Headers = []v1alpha1.Header{{Name: "X-Gateway-Key", SecretRef: &v1alpha1.KeyReference{Name: "gateway", Key: "key"}}}
	bundle := s.ConfigMap("bundle", map[string]string{"ca.crt": authority.Certificate[:100] + authority.Certificate})
	s.Create(bundle, secret, ra, s.Reconciliation("before").MessageID("m-1").Build())
	s.AwaitAgentReason(harness.AgentName, v1alpha1.ConditionReady, v1alpha1.ReasonAuthenticationFailed, "HTTP 403", "correct Secret")
	changeSecret(t, s, secret, map[string]string{"key": "first"})
	s.AwaitPhase("before", v1alpha1.PhaseCompleted)
	s.AwaitAgentReason(harness.AgentName, v1alpha1.ConditionReady, v1alpha1.ReasonAsExpected, "block 1 is cut off")

	key.Store("second")
	changeSecret(t, s, secret, map[string]string{"key": "second"})
	s.Create(s.Reconciliation("after").MessageID("m-2").Build())
	s.AwaitPhase("after", v1alpha1.PhaseCompleted)
	agent.Require("m-2", 1, 1)
}

// origin is a proxy that serves its own card, which the test replaces as an attacker would.
type origin struct {
	*httptest.Server
	mu    sync.Mutex
	card  []byte
	calls map[string]int
}

func newOrigin(t *testing.T, agent *harness.Agent) *origin {
	t.Helper()
	to, err := url.Parse(agent.URL)
	if err != nil {
		t.Fatal(err)
	}
	proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(to) }}
	o := &origin{calls: map[string]int{}}
	o.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		o.mu.Lock()
		card := o.card
		if !strings.HasSuffix(r.URL.Path, ".json") {
			o.calls[r.URL.Path]++
		}
		o.mu.Unlock()
		if strings.HasSuffix(r.URL.Path, ".json") {
			_, _ = w.Write(card)
			return
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(o.Close)
	return o
}

// naming returns a card with one interface at this origin.
func (o *origin) naming(path string) string {
	return fmt.Sprintf(`{"name":"finance","supportedInterfaces":[{"url":%q,"protocolBinding":"JSONRPC","protocolVersion":"1.0"}]}`, o.URL+path)
}

func (o *origin) serve(card []byte) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.card = card
}

func (o *origin) received(path string) int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.calls[path]
}

// An attacker changes the endpoint in a signed card. The operator calls neither the new nor the old endpoint. It
// resumes polling and sending when the valid card is back.
func TestSwappedCard(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--bearer-token=right", "--delay=10m")
	agent.Token = "right"
	o, owner := newOrigin(t, agent), cardtest.NewSigner(t, jose.ES256, "k1")
	good := owner.Signed(t, o.naming("/a2a"))
	o.serve(good)
	s.StartManager()
	ra := s.RemoteAgent(o.URL).Bearer("token", "token").Build()
	ra.Spec.Verification = &v1alpha1.Verification{SecretRef: &v1alpha1.KeyReference{Name: "keys", Key: "keys"}}
	keys := s.Secret("keys", map[string]string{"keys": owner.PEM(t)})
	s.Create(s.Secret("token", map[string]string{"token": "right"}), keys, ra, s.Reconciliation("d").MessageID("m-1").Build())
	d := s.AwaitPhase("d", v1alpha1.PhaseSubmitted)

	o.serve(cardtest.With(t, o.naming("/evil"), owner.Entry(t, o.naming("/a2a"), nil)))
	reread(t, s, keys)
	s.AwaitAgentReason(harness.AgentName, v1alpha1.ConditionReady, v1alpha1.ReasonCardUntrusted)
	s.Create(s.Reconciliation("later").MessageID("m-2").Build())
	later := s.AwaitReason("later", v1alpha1.ReasonCardUntrusted)
	if later.Status.Phase != v1alpha1.PhasePending || later.Status.Attempts != 0 {
		t.Errorf("%s; want Pending without an attempt", harness.Describe(later))
	}
	held := s.AwaitReason("d", v1alpha1.ReasonCardUntrusted)
	if held.Status.Phase != v1alpha1.PhaseSubmitted || held.Status.TaskID != d.Status.TaskID {
		t.Errorf("%s; want it as it was", harness.Describe(held))
	}
	// One poll may still be in transit.
	before := o.received("/a2a")
	agent.CancelTask(d.Status.TaskID)
	harness.Throughout(t, 3*time.Second, "nothing to be sent", func(context.Context) (bool, string) {
		evil, old := o.received("/evil"), o.received("/a2a")
		return evil == 0 && old <= before+1, fmt.Sprintf("%d calls to the forged endpoint, %d to the old endpoint (%d before)", evil, old, before)
	})
	if shown := s.RunRemedy("later"); !strings.Contains(shown, "signature") {
		t.Errorf("the step that describe suggests doesn't show the cause:\n%s", shown)
	}

	o.serve(good)
	reread(t, s, keys)
	s.AwaitPhase("d", v1alpha1.PhaseCanceled)
	s.AwaitPhase("later", v1alpha1.PhaseSubmitted)
	agent.Require("m-1", 1, 1)
	agent.Require("m-2", 1, 1)
}

// reread touches the Secret, so that the operator reads the card immediately.
func reread(t *testing.T, s *harness.Space, keys *corev1.Secret) {
	t.Helper()
	before := keys.DeepCopy()
	keys.Labels = map[string]string{"touched": fmt.Sprint(time.Now().UnixNano())}
	if err := s.Client.Patch(t.Context(), keys, client.MergeFrom(before)); err != nil {
		t.Fatal(err)
	}
}
