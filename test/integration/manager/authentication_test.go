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

	"github.com/fluxcd/cli-utils/pkg/kstatus/status"
	"github.com/go-jose/go-jose/v4"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/examples/finance/server"
	"github.com/delegation-dev/delegation-operator/test/util/cardtest"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/pki"
)

func TestMessageWaitsForAMissingServiceAccount(t *testing.T) {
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

func TestCorrectedSecretEndsTheBackoffAfterA401(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--bearer-token=right")
	s.StartManager()
	s.Create(
		s.Secret("credentials", map[string]string{"token": "wrong"}),
		s.RemoteAgent(agent.URL).Bearer("credentials", "token").Build(),
	)
	s.AwaitManagerStart() // so that the attempt is refused, and not a lookup

	s.Create(s.Reconciliation("d").Build())

	refused := requirePending(t, s, "d", v1alpha1.ReasonAuthenticationFailed, "Secret")
	requireStatus(t, refused, status.FailedStatus)
	backoffEnd := refused.Status.Delivery.NextAttemptTime
	if backoffEnd == nil {
		t.Fatalf("%s; want a next attempt", harness.Describe(refused))
	}
	agent.Require(refused.Spec.MessageID, 0, 0)

	s.Kubectl("patch", "secret", "credentials", "--patch", `{"stringData":{"token":"right"}}`)

	completed := s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	if sent := completed.Status.Delivery.LastAttemptTime; !sent.Before(backoffEnd) {
		t.Errorf("the message was sent at %v; want it before the backoff ends at %v", sent, backoffEnd)
	}
	requireStatus(t, completed, status.CurrentStatus)
	if completed.Status.RecoveredBy != "" {
		t.Errorf("recoveredBy = %q; want none, because no response was lost", completed.Status.RecoveredBy)
	}
	agent.Require(refused.Spec.MessageID, 1, 1)
}

// The token endpoint and the agent have certificates of a private CA.
func TestOAuth2ClientSecretRotatesWithoutARestart(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	authority := pki.New(t, "agents")
	issuer := &oauth2Issuer{clientSecret: "first"}
	tokenEndpoint := serveTLS(t, authority, issuer, nil)
	gateway := serveTLS(t, authority, issuer.requireToken(proxyTo(t, agent)), nil)
	s.StartManager()

	secret := s.Secret("client", map[string]string{"secret": "first"})
	remoteAgent := s.RemoteAgent("").Endpoint(gateway.URL + server.JSONRPCPath).Build()
	remoteAgent.Spec.TLS = &v1alpha1.TLS{CAConfigMapRef: &v1alpha1.KeyReference{Name: "agents-ca", Key: "ca.crt"}}
	remoteAgent.Spec.Authentication = oauth2ClientAt(tokenEndpoint.URL)
	s.Create(
		s.ConfigMap("agents-ca", map[string]string{"ca.crt": authority.Certificate}),
		secret,
		remoteAgent,
		s.Reconciliation("before").MessageID("m-1").Build(),
	)

	s.AwaitPhase("before", v1alpha1.PhaseCompleted)
	agent.Require("m-1", 1, 1)

	issuer.rotateClientSecret("second")
	s.Create(s.Reconciliation("after").MessageID("m-2").Build())

	s.AwaitReason("after", v1alpha1.ReasonAuthenticationFailed, "token endpoint") // no token to look the message up with

	changeSecret(t, s, secret, map[string]string{"secret": "second"})

	s.AwaitPhase("after", v1alpha1.PhaseCompleted)
	agent.Require("m-2", 1, 1)
}

func TestClientCertificateRotatesWithoutARestart(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	authority := pki.New(t, "agents")
	var clientAuthority atomic.Pointer[pki.Authority]
	clientAuthority.Store(authority)
	gateway := serveTLS(t, authority, proxyTo(t, agent), requireClientCertificateOf(&clientAuthority))
	s.StartManager()

	issuedBy := func(issuer *pki.Authority) map[string]string {
		pair := issuer.Issue(t, "operator")
		return map[string]string{"tls.crt": pair.Certificate, "tls.key": pair.Key, "ca.crt": authority.Certificate}
	}
	secret := s.Secret("operator", issuedBy(authority))
	remoteAgent := s.RemoteAgent("").Endpoint(gateway.URL + server.JSONRPCPath).Build()
	remoteAgent.Spec.TLS = &v1alpha1.TLS{
		CASecretRef:         &v1alpha1.KeyReference{Name: "operator", Key: "ca.crt"},
		ClientCertSecretRef: &v1alpha1.SecretReference{Name: "operator"},
	}
	s.Create(secret, remoteAgent, s.Reconciliation("before").MessageID("m-1").Build())

	s.AwaitPhase("before", v1alpha1.PhaseCompleted)
	agent.Require("m-1", 1, 1)

	nextAuthority := pki.New(t, "next")
	clientAuthority.Store(nextAuthority)
	gateway.CloseClientConnections()
	s.Create(s.Reconciliation("after").MessageID("m-2").Build())

	s.Await("after", "to show an error", func(d *v1alpha1.Delegation) bool { return d.Status.Delivery.LastError.Message != "" })
	agent.Require("m-2", 0, 0)

	changeSecret(t, s, secret, issuedBy(nextAuthority))

	s.AwaitPhase("after", v1alpha1.PhaseCompleted)
	agent.Require("m-2", 1, 1)
}

// The gateway requires the header for every path, and the company's CA bundle has a block that can't be read.
func TestCardIsReadWithTheSecretHeaderOfAGateway(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	authority := pki.New(t, "agents")
	var key atomic.Value
	key.Store("first")
	gateway := serveTLS(t, authority, keyCheckingGateway(&key, proxyTo(t, agent)), nil)
	s.StartManager()

	secret := s.Secret("gateway", map[string]string{"key": "wrong"})
	truncatedBlock := authority.Certificate[:100]
	bundle := s.ConfigMap("bundle", map[string]string{"ca.crt": truncatedBlock + authority.Certificate})
	remoteAgent := s.RemoteAgent(gateway.URL).Build()
	remoteAgent.Spec.TLS = &v1alpha1.TLS{CAConfigMapRef: &v1alpha1.KeyReference{Name: "bundle", Key: "ca.crt"}}
	remoteAgent.Spec.Headers = []v1alpha1.Header{{Name: "X-Gateway-Key", SecretRef: &v1alpha1.KeyReference{Name: "gateway", Key: "key"}}}
	s.Create(bundle, secret, remoteAgent, s.Reconciliation("before").MessageID("m-1").Build())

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

// An attacker changes the endpoint in a signed card. The operator calls neither the new nor the old endpoint. It
// resumes polling and sending when the valid card is back.
func TestSwappedCard(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--bearer-token=right", "--delay=10m")
	agent.Token = "right"
	origin := startCardOrigin(t, agent)
	owner := cardtest.NewSigner(t, jose.ES256, "k1")
	validCard := owner.Signed(t, origin.cardWithEndpoint("/a2a"))
	forgedCard := cardtest.With(t, origin.cardWithEndpoint("/evil"), owner.Entry(t, origin.cardWithEndpoint("/a2a"), nil))
	origin.setCard(validCard)
	s.StartManager()

	keys := s.Secret("keys", map[string]string{"keys": owner.PEM(t)})
	remoteAgent := s.RemoteAgent(origin.URL).Bearer("token", "token").Build()
	remoteAgent.Spec.Verification = &v1alpha1.Verification{SecretRef: &v1alpha1.KeyReference{Name: "keys", Key: "keys"}}
	s.Create(s.Secret("token", map[string]string{"token": "right"}), keys, remoteAgent, s.Reconciliation("running").MessageID("m-1").Build())
	taskID := s.AwaitPhase("running", v1alpha1.PhaseSubmitted).Status.TaskID

	origin.setCard(forgedCard)
	triggerCardRead(t, s, keys)
	s.AwaitAgentReason(harness.AgentName, v1alpha1.ConditionReady, v1alpha1.ReasonCardUntrusted)
	s.Create(s.Reconciliation("later").MessageID("m-2").Build())

	requirePendingWithoutAttempt(t, s.AwaitReason("later", v1alpha1.ReasonCardUntrusted))
	running := s.AwaitReason("running", v1alpha1.ReasonCardUntrusted)
	if running.Status.Phase != v1alpha1.PhaseSubmitted || running.Status.TaskID != taskID {
		t.Errorf("%s; want it still Submitted with task %s", harness.Describe(running), taskID)
	}

	allowedCalls := origin.callsTo("/a2a") + 1 // one poll may still be in transit
	agent.CancelTask(taskID)

	harness.Throughout(t, 3*time.Second, "no call to either endpoint", func(context.Context) (bool, string) {
		forged := origin.callsTo("/evil")
		old := origin.callsTo("/a2a")
		seen := fmt.Sprintf("%d calls to the forged endpoint, %d to the old one (%d allowed)", forged, old, allowedCalls)
		return forged == 0 && old <= allowedCalls, seen
	})
	if shown := s.RunRemedy("later"); !strings.Contains(shown, "signature") {
		t.Errorf("the step that describe suggests doesn't mention the signature:\n%s", shown)
	}

	origin.setCard(validCard)
	triggerCardRead(t, s, keys)

	s.AwaitPhase("running", v1alpha1.PhaseCanceled)
	s.AwaitPhase("later", v1alpha1.PhaseSubmitted)
	agent.Require("m-1", 1, 1)
	agent.Require("m-2", 1, 1)
}

func changeSecret(t *testing.T, s *harness.Space, secret *corev1.Secret, data map[string]string) {
	t.Helper()
	secret.StringData = data
	updateStoredObject(t, s, secret)
}

// triggerCardRead touches the Secret with the verification keys, so that the operator reads the card immediately.
func triggerCardRead(t *testing.T, s *harness.Space, keys *corev1.Secret) {
	t.Helper()
	before := keys.DeepCopy()
	keys.Labels = map[string]string{"touched": fmt.Sprint(time.Now().UnixNano())}

	if err := s.Client.Patch(t.Context(), keys, client.MergeFrom(before)); err != nil {
		t.Fatal(err)
	}
}

// serveTLS serves until the test ends, with a certificate for 127.0.0.1. configure may be nil.
func serveTLS(t *testing.T, authority *pki.Authority, handler http.Handler, configure func(*tls.Config)) *httptest.Server {
	t.Helper()
	tlsServer := httptest.NewUnstartedServer(handler)
	tlsServer.Config.ErrorLog = log.New(io.Discard, "", 0)
	tlsServer.TLS = &tls.Config{
		Certificates: []tls.Certificate{authority.Issue(t, "127.0.0.1").TLS},
		MinVersion:   tls.VersionTLS12,
	}
	if configure != nil {
		configure(tlsServer.TLS)
	}

	tlsServer.StartTLS()
	t.Cleanup(func() {
		tlsServer.CloseClientConnections()
		tlsServer.Close()
	})
	return tlsServer
}

// requireClientCertificateOf makes a server accept only clients of the authority that is current at the handshake.
func requireClientCertificateOf(authority *atomic.Pointer[pki.Authority]) func(*tls.Config) {
	return func(config *tls.Config) {
		config.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
			return &tls.Config{
				Certificates: config.Certificates,
				ClientCAs:    authority.Load().Pool(),
				ClientAuth:   tls.RequireAndVerifyClientCert,
				MinVersion:   tls.VersionTLS12,
			}, nil
		}
	}
}

// proxyTo returns a reverse proxy for an agent.
func proxyTo(t *testing.T, agent *harness.Agent) http.Handler {
	t.Helper()
	target, err := url.Parse(agent.URL)
	if err != nil {
		t.Fatal(err)
	}
	return &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(target) }}
}

// keyCheckingGateway refuses requests without the current key in X-Gateway-Key, and serves its own card.
func keyCheckingGateway(key *atomic.Value, agent http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Header.Get("X-Gateway-Key") != key.Load():
			w.WriteHeader(http.StatusForbidden)
		case r.Method == http.MethodGet:
			_, _ = io.WriteString(w, `{"protocolVersion":"1.0","url":"`+server.JSONRPCPath+`"}`)
		default:
			agent.ServeHTTP(w, r)
		}
	})
}

// oauth2ClientAt authenticates at an oauth2Issuer, with the client secret in the Secret "client".
func oauth2ClientAt(tokenURL string) *v1alpha1.Authentication {
	return &v1alpha1.Authentication{OAuth2: &v1alpha1.OAuth2Authentication{
		TokenURL:        tokenURL,
		ClientID:        "operator",
		ClientSecretRef: &v1alpha1.KeyReference{Name: "client", Key: "secret"},
	}}
}

// oauth2Issuer is a token endpoint (RFC 6749, section 4.4). Only its latest token is valid.
type oauth2Issuer struct {
	mu           sync.Mutex
	clientSecret string
	issued       int
	validToken   string
}

// ServeHTTP implements http.Handler.
func (i *oauth2Issuer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	i.mu.Lock()
	defer i.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")

	id, secret, _ := r.BasicAuth()
	isOperator := id == "operator" && secret == i.clientSecret
	if !isOperator || r.FormValue("grant_type") != "client_credentials" {
		w.WriteHeader(http.StatusUnauthorized)
		_, _ = io.WriteString(w, `{"error":"invalid_client"}`)
		return
	}

	i.issued++
	i.validToken = fmt.Sprintf("token-%d", i.issued)
	_ = json.NewEncoder(w).Encode(map[string]any{"access_token": i.validToken, "token_type": "Bearer", "expires_in": 3600})
}

// requireToken admits only requests with the valid token.
func (i *oauth2Issuer) requireToken(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		i.mu.Lock()
		token := i.validToken
		i.mu.Unlock()

		if token == "" || r.Header.Get("Authorization") != "Bearer "+token {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// rotateClientSecret changes the client secret and revokes the token.
func (i *oauth2Issuer) rotateClientSecret(secret string) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.clientSecret = secret
	i.validToken = ""
}

// cardOrigin is a proxy that serves its own card, which the test replaces as an attacker would.
type cardOrigin struct {
	*httptest.Server
	agent http.Handler

	mu    sync.Mutex
	card  []byte
	calls map[string]int // by path
}

func startCardOrigin(t *testing.T, agent *harness.Agent) *cardOrigin {
	t.Helper()
	origin := &cardOrigin{agent: proxyTo(t, agent), calls: map[string]int{}}
	origin.Server = httptest.NewServer(origin)
	t.Cleanup(origin.Close)
	return origin
}

// ServeHTTP implements http.Handler.
func (o *cardOrigin) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	o.mu.Lock()
	card := o.card
	o.calls[r.URL.Path]++
	o.mu.Unlock()

	if strings.HasSuffix(r.URL.Path, ".json") {
		_, _ = w.Write(card)
		return
	}
	o.agent.ServeHTTP(w, r)
}

// cardWithEndpoint returns an unsigned card with one interface at this origin.
func (o *cardOrigin) cardWithEndpoint(path string) string {
	return fmt.Sprintf(`{"name":"finance","supportedInterfaces":[{"url":%q,"protocolBinding":"JSONRPC","protocolVersion":"1.0"}]}`, o.URL+path)
}

func (o *cardOrigin) setCard(card []byte) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.card = card
}

func (o *cardOrigin) callsTo(path string) int {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.calls[path]
}
