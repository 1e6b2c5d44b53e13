// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package remoteagent

import (
	"encoding/pem"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clocktesting "k8s.io/utils/clock/testing"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/agentpool"
	"github.com/delegation-dev/delegation-operator/test/util/controllertest"
	"github.com/delegation-dev/delegation-operator/test/util/fixtures"
)

// cardServer serves a card, and keys at /jwks.json, over HTTPS. An empty document is HTTP 503.
type cardServer struct {
	*httptest.Server

	mu   sync.Mutex
	card string
	keys string
	// token is required for the card; empty for a public card.
	token string
}

func newCardServer(t *testing.T) *cardServer {
	t.Helper()

	server := &cardServer{}
	server.Server = httptest.NewTLSServer(http.HandlerFunc(server.handle))
	t.Cleanup(server.Close)
	return server
}

func (s *cardServer) handle(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()

	document := s.card
	if r.URL.Path == "/jwks.json" {
		document = s.keys
	} else if s.token != "" && r.Header.Get("Authorization") != "Bearer "+s.token {
		w.WriteHeader(http.StatusUnauthorized)
		return
	}

	if document == "" {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
	_, _ = fmt.Fprint(w, document)
}

func (s *cardServer) serveCard(card []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.card = string(card)
}

func (s *cardServer) serveKeys(keys string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.keys = keys
}

// endpoint is the URL at which valid cards of this server locate the agent.
func (s *cardServer) endpoint() string {
	return s.URL + "/a2a"
}

// cardOf returns a card with one interface.
func cardOf(url string) string {
	return fmt.Sprintf(`{"name":"finance","supportedInterfaces":[{"url":%q,"protocolBinding":"JSONRPC","protocolVersion":"1.0"}]}`, url)
}

// serve starts a plain HTTP server and returns its URL.
func serve(t *testing.T, handler http.Handler) string {
	t.Helper()

	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL
}

// serveDocument returns the URL of a server that responds to every request with the document.
func serveDocument(t *testing.T, document string) string {
	t.Helper()
	return serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprint(w, document) }))
}

// discoverer refreshes a RemoteAgent repeatedly, each time starting from the previous status.
type discoverer struct {
	t          *testing.T
	reconciler *Reconciler
	clock      *clocktesting.FakePassiveClock
	agent      *v1alpha1.RemoteAgent
	keys       *corev1.Secret
}

// newDiscoverer returns a discoverer of a RemoteAgent whose card must be signed with keys from the Secret "finance-keys".
func newDiscoverer(t *testing.T, server *cardServer, keys string) *discoverer {
	t.Helper()

	agent := &v1alpha1.RemoteAgent{
		ObjectMeta: metav1.ObjectMeta{Namespace: "books", Name: "finance", UID: "uid-1", Generation: 1},
		Spec:       fixtures.AgentSpecWithCard(server.URL),
	}
	agent.Spec.TLS = &v1alpha1.TLS{CASecretRef: &v1alpha1.KeyReference{Name: "ca", Key: "ca.crt"}}
	agent.Spec.Verification = &v1alpha1.Verification{SecretRef: &v1alpha1.KeyReference{Name: "finance-keys", Key: "keys"}}

	keysSecret := &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: "books", Name: "finance-keys"},
		Data:       map[string][]byte{"keys": []byte(keys)},
	}
	caSecret := &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: "books", Name: "ca"},
		Data:       map[string][]byte{"ca.crt": pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})},
	}
	fakeClient := fake.NewClientBuilder().WithObjects(keysSecret, caSecret).Build()

	fakeClock := clocktesting.NewFakePassiveClock(time.Date(2026, 9, 1, 0, 0, 0, 0, time.UTC))
	reconciler := &Reconciler{
		Client:  fakeClient,
		Clock:   fakeClock,
		backoff: newBackoff(),
		Agents: controllertest.NewPool(agentpool.Config{
			Egress:      controllertest.AllowLoopback(t),
			Credentials: &auth.Provider{APIReader: fakeClient, Clock: fakeClock},
		}),
	}
	return &discoverer{t: t, reconciler: reconciler, clock: fakeClock, agent: agent, keys: keysSecret}
}

// newJWKSDiscoverer returns a discoverer of a RemoteAgent whose card must be signed with keys that the server publishes.
func newJWKSDiscoverer(t *testing.T, server *cardServer) *discoverer {
	t.Helper()

	d := newDiscoverer(t, server, "")
	d.agent.Spec.Verification = &v1alpha1.Verification{JWKSURL: server.URL + "/jwks.json"}
	return d
}

// trust replaces the keys in the Secret.
func (d *discoverer) trust(keys string) {
	d.t.Helper()
	d.setSecretValue("keys", keys)
}

func (d *discoverer) setSecretValue(key, value string) {
	d.t.Helper()

	d.keys.Data[key] = []byte(value)
	if err := d.reconciler.Client.Update(d.t.Context(), d.keys); err != nil {
		d.t.Fatal(err)
	}
}

// runChecks runs the checks of a discovery on a copy of the status.
func (d *discoverer) runChecks() (*v1alpha1.RemoteAgentStatus, checkResult) {
	d.t.Helper()

	status := d.agent.Status.DeepCopy()
	status.ObservedGeneration = d.agent.Generation

	result, err := d.reconciler.runChecks(d.t.Context(), d.agent, status)
	if err != nil {
		d.t.Fatal(err)
	}
	return status, result
}

// discoverAfter advances the clock and gives the RemoteAgent its next status. It returns the delay until the next refresh.
func (d *discoverer) discoverAfter(pause time.Duration) time.Duration {
	d.t.Helper()

	d.clock.SetTime(d.clock.Now().Add(pause))
	status, refresh, err := d.reconciler.discover(d.t.Context(), d.agent)
	if err != nil {
		d.t.Fatal(err)
	}

	if isConfigured(status) {
		d.reconciler.conditionWriter(status).Report(v1alpha1.ReasonAsExpected, "") // as after a successful ping
	}
	d.agent.Status = *status
	return refresh
}

// expectVerified runs a discovery a minute later, and expects the endpoint of a card with a valid signature.
func (d *discoverer) expectVerified(endpoint string) {
	d.t.Helper()

	d.discoverAfter(time.Minute)

	status := &d.agent.Status
	expectConfigured(d.t, status, metav1.ConditionTrue, "AsExpected")
	if status.Endpoint == nil || status.Endpoint.URL != endpoint {
		d.t.Fatalf("the endpoint is %+v, want %s", status.Endpoint, endpoint)
	}
	if status.Card == nil {
		d.t.Fatal("the status has no card")
	}
	if signature := status.Card.Signature; signature == nil || signature.Thumbprint == "" {
		d.t.Errorf("the signature is %+v, want the thumbprint of its key", signature)
	}
}

// expectRejected runs a discovery a minute later, and expects a reason, no endpoint, and a retry.
func (d *discoverer) expectRejected(reason string, inMessage ...string) {
	d.t.Helper()

	refresh := d.discoverAfter(time.Minute)

	status := &d.agent.Status
	expectConfigured(d.t, status, metav1.ConditionFalse, reason, inMessage...)
	if status.Endpoint != nil {
		d.t.Fatalf("the endpoint is %+v, want none", status.Endpoint)
	}
	if refresh == 0 || refresh > maxBackoff {
		d.t.Errorf("the next refresh is after %s, want one within %s", refresh, maxBackoff)
	}

	wantCard := reason == "WrongEndpoint"
	if hasCard := status.Card != nil; hasCard != wantCard {
		d.t.Errorf("the status has a card: %t, want %t", hasCard, wantCard)
	}
}

// expectConfigured checks the Configured condition.
func expectConfigured(t *testing.T, status *v1alpha1.RemoteAgentStatus, want metav1.ConditionStatus, reason string, inMessage ...string) {
	t.Helper()

	got := configuredCondition(t, status)
	if got.Status != want || got.Reason != reason {
		t.Fatalf("Configured is %s with the reason %s (%s), want %s with %s", got.Status, got.Reason, got.Message, want, reason)
	}
	for _, text := range inMessage {
		if !strings.Contains(got.Message, text) {
			t.Errorf("the message is %q, want it to contain %q", got.Message, text)
		}
	}
}

func configuredCondition(t *testing.T, status *v1alpha1.RemoteAgentStatus) *metav1.Condition {
	t.Helper()

	condition := meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionConfigured)
	if condition == nil {
		t.Fatalf("the conditions are %+v, want Configured among them", status.Conditions)
	}
	return condition
}

// forSubtest returns the same cluster with helpers that fail t.
func forSubtest(t *testing.T, shared *controllertest.Cluster) *controllertest.Cluster {
	c := *shared
	c.T = t
	return &c
}
