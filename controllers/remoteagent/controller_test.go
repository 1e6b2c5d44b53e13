// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package remoteagent

import (
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/clock"
	clocktesting "k8s.io/utils/clock/testing"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/agentpool"
	"github.com/delegation-dev/delegation-operator/test/util/cardtest"
	"github.com/delegation-dev/delegation-operator/test/util/controllertest"
	"github.com/delegation-dev/delegation-operator/test/util/fixtures"
	"github.com/delegation-dev/delegation-operator/test/util/nameserver"
)

// cardServer serves a card, and keys at /jwks.json, over HTTPS. An empty document is HTTP 503.
type cardServer struct {
	*httptest.Server
	mu         sync.Mutex
	card, keys string
	// token is required for the card; empty for a public card.
	token string
}

func newCardServer(t *testing.T) *cardServer {
	t.Helper()
	w := &cardServer{}
	w.Server = httptest.NewTLSServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		w.mu.Lock()
		defer w.mu.Unlock()
		text := w.card
		if r.URL.Path == "/jwks.json" {
			text = w.keys
		} else if w.token != "" && r.Header.Get("Authorization") != "Bearer "+w.token {
			rw.WriteHeader(http.StatusUnauthorized)
			return
		}
		if text == "" {
			rw.WriteHeader(http.StatusServiceUnavailable)
		}
		_, _ = fmt.Fprint(rw, text)
	}))
	t.Cleanup(w.Close)
	return w
}

func (w *cardServer) serveCard(text []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.card = string(text)
}

func (w *cardServer) serveKeys(text string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.keys = text
}

// cardOf returns a card with one interface.
func cardOf(url string) string {
	return fmt.Sprintf(`{"name":"finance","supportedInterfaces":[{"url":%q,"protocolBinding":"JSONRPC","protocolVersion":"1.0"}]}`, url)
}

// discoverer refreshes a RemoteAgent repeatedly, each time with the status of before.
type discoverer struct {
	t     *testing.T
	r     *Reconciler
	clock *clocktesting.FakePassiveClock
	ra    *v1alpha1.RemoteAgent
	keys  *corev1.Secret
}

// newDiscoverer returns a discoverer of a RemoteAgent whose card has to be signed. The keys are in a Secret, or published by the server.
func newDiscoverer(t *testing.T, w *cardServer, keys string, arePublished bool) *discoverer {
	t.Helper()
	e := &discoverer{t: t, clock: clocktesting.NewFakePassiveClock(time.Date(2026, 9, 1, 0, 0, 0, 0, time.UTC))}
	e.ra = &v1alpha1.RemoteAgent{
		ObjectMeta: metav1.ObjectMeta{Namespace: "books", Name: "finance", UID: "uid-1", Generation: 1},
		Spec:       fixtures.AgentSpecWithCard(w.URL),
	}
	e.ra.Spec.TLS = &v1alpha1.TLS{CASecretRef: &v1alpha1.KeyReference{Name: "ca", Key: "ca.crt"}}
	e.ra.Spec.Verification = &v1alpha1.Verification{SecretRef: &v1alpha1.KeyReference{Name: "finance-keys", Key: "keys"}}
	if arePublished {
		e.ra.Spec.Verification = &v1alpha1.Verification{JWKSURL: w.URL + "/jwks.json"}
	}
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: w.Certificate().Raw})
	e.keys = &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: "books", Name: "finance-keys"},
		Data:       map[string][]byte{"keys": []byte(keys)},
	}
	c := fake.NewClientBuilder().WithObjects(e.keys,
		&corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: "books", Name: "ca"}, Data: map[string][]byte{"ca.crt": ca}}).Build()
	e.r = &Reconciler{
		Client:  c,
		Clock:   e.clock,
		backoff: newBackoff(),
		Agents: controllertest.NewPool(agentpool.Config{
			Egress:      controllertest.AllowLoopback(t),
			Credentials: &auth.Provider{APIReader: c, Clock: e.clock},
		}),
	}
	return e
}

// trust replaces the keys in the Secret.
func (e *discoverer) trust(keys string) {
	e.t.Helper()
	e.keys.Data["keys"] = []byte(keys)
	if err := e.r.Client.Update(e.t.Context(), e.keys); err != nil {
		e.t.Fatal(err)
	}
}

func (e *discoverer) inspect() (*v1alpha1.RemoteAgentStatus, checkResult) {
	e.t.Helper()
	s := e.ra.Status.DeepCopy()
	s.ObservedGeneration = e.ra.Generation
	v, err := e.r.runChecks(e.t.Context(), e.ra, s)
	if err != nil {
		e.t.Fatal(err)
	}
	return s, v
}

// discover gives the RemoteAgent its next status, and returns when the reconciler refreshes it.
func (e *discoverer) discover() time.Duration {
	e.t.Helper()
	s, after, err := e.r.discover(e.t.Context(), e.ra)
	if err != nil {
		e.t.Fatal(err)
	}
	if isConfigured(s) {
		e.r.conditionWriter(s).Report(v1alpha1.ReasonAsExpected, "") // as after a successful ping
	}
	e.ra.Status = *s
	return after
}

// want runs a discovery a minute later. AsExpected means that messages go to the endpoint. Any other reason means
// that there is no endpoint, and that the message names the remedy.
func (e *discoverer) want(reason, endpoint string, names ...string) {
	e.t.Helper()
	e.clock.SetTime(e.clock.Now().Add(time.Minute))
	after := e.discover()
	s := &e.ra.Status
	ready, got := meta.FindStatusCondition(s.Conditions, v1alpha1.ConditionConfigured), ""
	if s.Endpoint != nil {
		got = s.Endpoint.URL
	}
	isReady := reason == "AsExpected"
	if ready.Reason != reason || got != endpoint || (ready.Status == metav1.ConditionTrue) != isReady {
		e.t.Fatalf("%s %q: %s; endpoint %q, want %s, %q", ready.Status, ready.Reason, ready.Message, got, reason, endpoint)
	}
	for _, name := range names {
		if !strings.Contains(ready.Message, name) {
			e.t.Errorf("%q does not name %s", ready.Message, name)
		}
	}
	if hasCard := isReady || reason == "WrongEndpoint"; !isReady && (after == 0 || after > maxBackoff) || hasCard != (s.Card != nil) {
		e.t.Errorf("it is refreshed after %s, card %+v", after, s.Card)
	}
	if isReady && (s.Card.Signature == nil || s.Card.Signature.Thumbprint == "") {
		e.t.Errorf("the status doesn't name the key of the signature: %+v", s.Card)
	}
}

// A card without a valid signature leads nowhere until a signed one is back.
func TestInvalidSignatures(t *testing.T) {
	owner, stranger, w := cardtest.NewSigner(t, jose.ES256, "k1"), cardtest.NewSigner(t, jose.ES256, "k1"), newCardServer(t)
	good, evil := cardOf(w.URL+"/a2a"), cardOf(w.URL+"/evil")
	twice := append([]byte(`{"supportedInterfaces":[{"url":"`+w.URL+`/evil"}],`), owner.Signed(t, good)[1:]...)
	for _, s := range []struct {
		name string
		card []byte
		says string
	}{
		{"an unsigned card", []byte(evil), "is not signed"},
		{"a card with the signature of another one", cardtest.With(t, evil, owner.Entry(t, good, nil)), "whether the card was changed"},
		{"a card that a stranger signed", stranger.Signed(t, evil), "whether the card was changed"},
		{"a signed card with a second list of interfaces", twice, "whether the card was changed"},
		{"a document that isn't a card", []byte("<html>"), "JSON"},
		{"a document that is too large", []byte(strings.Repeat("x", 1<<20+1)), "is not valid"},
	} {
		for format, keys := range map[string]string{"JWK set": cardtest.Set(t, owner), "PEM": owner.PEM(t)} {
			t.Run(s.name+", with keys as "+format, func(t *testing.T) {
				e := newDiscoverer(t, w, keys, false)
				for range 2 { // before and after a valid one
					w.serveCard(s.card)
					e.want("CardUntrusted", "", s.says)
					w.serveCard(owner.Signed(t, good))
					e.want("AsExpected", w.URL+"/a2a")
				}
			})
		}
	}
	t.Run("a field that the signature doesn't cover isn't used", func(t *testing.T) {
		e := newDiscoverer(t, w, cardtest.Set(t, owner), false)
		// The SDKs sign a card without the fields that they don't know, such as the url of an older card.
		w.serveCard(cardtest.With(t, `{"name":"finance","url":"`+w.URL+`/evil"}`, owner.Entry(t, `{"name":"finance"}`, nil)))
		e.want("WrongEndpoint", "")
	})
}

func TestSignedCardBehindALogin(t *testing.T) {
	w, owner := newCardServer(t), cardtest.NewSigner(t, jose.ES256, "k1")
	endpoint := w.URL + "/a2a"
	w.token = "the-token"
	w.serveCard(owner.Signed(t, cardOf(endpoint)))
	e := newDiscoverer(t, w, cardtest.Set(t, owner), false)
	logIn := func(token, keys string) {
		e.keys.Data["token"] = []byte(token)
		e.trust(keys)
	}
	e.want("AuthenticationFailed", "", "HTTP 401", "Set spec.authentication")
	e.ra.Spec.Authentication = fixtures.BearerFrom("finance-keys", "token")
	logIn("the-token", cardtest.Set(t, owner))
	e.want("AsExpected", endpoint)
	// The verified endpoint outlasts a refusal, but not the withdrawal of its key.
	logIn("revoked", cardtest.Set(t, owner))
	e.want("AsExpected", endpoint)
	logIn("revoked", cardtest.Set(t, cardtest.NewSigner(t, jose.ES256, "k2")))
	e.want("AuthenticationFailed", "", "Secret finance-keys")
}

func TestCardKeys(t *testing.T) {
	w, old, renewed := newCardServer(t), cardtest.NewSigner(t, jose.ES256, "k1"), cardtest.NewSigner(t, jose.EdDSA, "k2")
	endpoint := w.URL + "/a2a"
	card := cardOf(endpoint)
	t.Run("a key is replaced by adding the new one first", func(t *testing.T) {
		e := newDiscoverer(t, w, cardtest.Set(t, old), false)
		w.serveCard(old.Signed(t, card))
		e.want("AsExpected", endpoint)
		w.serveCard(renewed.Signed(t, card))
		e.want("CardUntrusted", "", "unknown key", `"k2"`, `key "keys" of Secret "finance-keys" in namespace books`)
		e.trust(cardtest.Set(t, old, renewed))
		e.want("AsExpected", endpoint)
		e.trust(cardtest.Set(t, renewed))
		e.want("AsExpected", endpoint)
		w.serveCard(nil)
		e.want("AsExpected", endpoint) // the card is unavailable for a while
		e.trust(cardtest.Set(t, old))
		e.want("CardUntrusted", "", "is no longer trusted")
	})
	t.Run("published keys that were replaced are found immediately", func(t *testing.T) {
		e := newDiscoverer(t, w, "", true)
		w.serveKeys("")
		w.serveCard(old.Signed(t, card))
		e.want("AgentUnreachable", "", "spec.verification.jwksURL")
		w.serveKeys(cardtest.Set(t, old))
		e.want("AsExpected", endpoint)
		w.serveCard(renewed.Signed(t, card))
		w.serveKeys(cardtest.Set(t, renewed))
		e.want("AsExpected", endpoint)
	})
	t.Run("the endpoint outlasts an outage of the published keys, unless a cached key rejects the card", func(t *testing.T) {
		e := newDiscoverer(t, w, "", true)
		w.serveKeys(cardtest.Set(t, old))
		w.serveCard(old.Signed(t, card))
		e.want("AsExpected", endpoint)
		w.serveKeys("")
		for range 11 { // keys are kept for 10 minutes
			e.want("AsExpected", endpoint)
		}
		w.serveCard([]byte(cardOf(w.URL + "/evil")))
		e.want("AsExpected", endpoint)
		w.serveKeys(cardtest.Set(t, old))
		e.want("CardUntrusted", "", "is not signed")
		w.serveKeys("")
		w.serveCard(renewed.Signed(t, cardOf(w.URL+"/evil")))
		e.want("CardUntrusted", "", "unknown key", "spec.verification.jwksURL")
	})
	for name, set := range map[string]string{
		"an empty set":              `{"keys":[]}`,
		"a set without public keys": `{"keys":[{"kty":"oct","k":"AAAA","kid":"k1"}]}`,
	} {
		t.Run(name+" withdraws the published keys after 10 minutes", func(t *testing.T) {
			e := newDiscoverer(t, w, "", true)
			w.serveKeys(cardtest.Set(t, old))
			w.serveCard(old.Signed(t, card))
			e.want("AsExpected", endpoint)
			w.serveKeys(set)
			for range 9 {
				e.want("AsExpected", endpoint)
			}
			e.want("CardUntrusted", "", "unknown key")
		})
	}
	t.Run("keys aren't fetched from where the card says", func(t *testing.T) {
		evil := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the card's jku was followed") }))
		defer evil.Close()
		e, header := newDiscoverer(t, w, "", true), map[jose.HeaderKey]any{"jku": evil.URL + "/jwks.json"}
		w.serveKeys(cardtest.Set(t, old))
		w.serveCard(cardtest.With(t, card, renewed.Entry(t, card, header)))
		e.want("CardUntrusted", "", "unknown key")
		w.serveCard(cardtest.With(t, card, old.Entry(t, card, header)))
		e.want("AsExpected", endpoint)
	})
}

// A problem with the Secret of the keys says nothing about the card, so the endpoint stays: tasks are canceled there.
func TestSecretsWithCardKeys(t *testing.T) {
	w, owner := newCardServer(t), cardtest.NewSigner(t, jose.ES256, "k1")
	w.serveCard(owner.Signed(t, cardOf(w.URL+"/a2a")))
	for _, s := range []struct {
		name   string
		change func(*discoverer)
		reason v1alpha1.Reason
	}{
		{"a Secret without public keys", func(e *discoverer) { e.trust("s3cr3t") }, v1alpha1.ReasonAuthenticationFailed},
		{"a Secret that was deleted", func(e *discoverer) {
			e.ra.Spec.Verification.SecretRef.Name = "missing"
		}, v1alpha1.ReasonObjectNotFound},
	} {
		for how, isUnwatched := range map[string]bool{"waits for its watch": false, "is read again if it isn't watched": true} {
			t.Run(s.name+" "+how, func(t *testing.T) {
				e := newDiscoverer(t, w, cardtest.Set(t, owner), false)
				e.r.Agents.UnwatchedSecrets = isUnwatched
				e.want("AsExpected", w.URL+"/a2a")
				s.change(e)
				status, v := e.inspect()
				if v.problem == nil || v.problem.Reason != s.reason || v.needsRetry != isUnwatched ||
					status.Endpoint == nil || strings.Contains(v.problem.Message, "s3cr3t") {
					t.Errorf("%+v, refreshed: %t, endpoint %v; want %s", v.problem, v.needsRetry, status.Endpoint, s.reason)
				}
			})
		}
	}
	for _, s := range []struct {
		name                      string
		arePublished, isUnwatched bool
		want                      time.Duration
	}{
		{"keys in a Secret that isn't watched are read every minute", false, true, time.Minute},
		{"keys in a Secret that is watched are read with the card", false, false, cardRefresh},
		{"published keys are read with the card", true, true, cardRefresh},
	} {
		t.Run(s.name, func(t *testing.T) {
			e := newDiscoverer(t, w, cardtest.Set(t, owner), s.arePublished)
			e.r.Agents.UnwatchedSecrets = s.isUnwatched
			if got := e.r.refreshInterval(e.ra); got != s.want {
				t.Errorf("every %s, want %s", got, s.want)
			}
		})
	}
}

func TestMissingSecretStallsARemoteAgentAfterAMinute(t *testing.T) {
	begin := func(t *testing.T) *discoverer {
		e := newDiscoverer(t, newCardServer(t), "t0ken", false)
		e.ra.Spec = fixtures.AgentSpec("https://127.0.0.1:1")
		e.ra.Spec.Authentication = fixtures.BearerFrom("token", "token")
		return e
	}
	// step refreshes the RemoteAgent after a pause, and checks when the next discovery is planned.
	step := func(e *discoverer, pause time.Duration, reason v1alpha1.Reason, next time.Duration) {
		e.t.Helper()
		e.clock.SetTime(e.clock.Now().Add(pause))
		after, all := e.discover(), e.ra.Status.Conditions
		isStalled := meta.IsStatusConditionTrue(all, v1alpha1.ConditionStalled)
		if v1alpha1.ReadyReason(all) != reason || isStalled != (reason == v1alpha1.ReasonObjectNotFound) || after != next {
			e.t.Fatalf("%+v, refreshed after %s; want %s and %s", all, after, reason, next)
		}
	}
	t.Run("a watched Secret causes one discovery at the end of the minute", func(t *testing.T) {
		e := begin(t)
		step(e, 0, v1alpha1.ReasonWaitingForObjects, time.Minute)
		step(e, 45*time.Second, v1alpha1.ReasonWaitingForObjects, 15*time.Second)
		step(e, 15*time.Second, v1alpha1.ReasonObjectNotFound, 0)
		e.ra.Spec.Authentication = fixtures.BearerFrom("finance-keys", "keys")
		step(e, time.Hour, v1alpha1.ReasonAsExpected, 0)
	})
	t.Run("the backoff for a Secret that isn't watched doesn't skip the end of the minute", func(t *testing.T) {
		e := begin(t)
		e.r.Agents.UnwatchedSecrets = true
		step(e, 0, v1alpha1.ReasonWaitingForObjects, initialBackoff)
		step(e, 59*time.Second, v1alpha1.ReasonWaitingForObjects, time.Second)
		step(e, time.Second, v1alpha1.ReasonObjectNotFound, 4*initialBackoff)
	})
	t.Run("a RemoteAgent that is being deleted keeps its status and isn't refreshed every second", func(t *testing.T) {
		e := begin(t)
		step(e, 0, v1alpha1.ReasonWaitingForObjects, time.Minute)
		e.ra.DeletionTimestamp = &metav1.Time{Time: e.clock.Now()}
		step(e, time.Hour, v1alpha1.ReasonWaitingForObjects, 0)
	})
}

func TestProblemsWithoutAWatchAreRetried(t *testing.T) {
	for problem, want := range map[auth.Error]bool{
		{Kind: auth.KindSecret, Cause: auth.ErrNotFound}:         false,
		{Kind: auth.KindConfigMap, Cause: auth.ErrNotFound}:      false,
		{Kind: auth.KindSecret, Cause: auth.ErrUnreadable}:       true,
		{Kind: auth.KindServiceAccount, Cause: auth.ErrNotFound}: true,
	} {
		if got := (&Reconciler{Agents: controllertest.NewPool(agentpool.Config{})}).classifyAuthError(&problem).needsRetry; got != want {
			t.Errorf("%s, %v: refreshed: %t", problem.Kind, problem.Cause, got)
		}
	}
}

func TestCredentialsStayAtTheOriginOfTheCard(t *testing.T) {
	for name, s := range map[string]struct {
		change func(*v1alpha1.RemoteAgentSpec)
		stays  bool
	}{
		"without credentials the card may name any host": {func(*v1alpha1.RemoteAgentSpec) {}, false},
		"a token goes to no other host": {func(s *v1alpha1.RemoteAgentSpec) {
			s.Authentication = fixtures.BearerFrom("finance-keys", "keys")
		}, true},
		"TLS settings are for no other host": {func(s *v1alpha1.RemoteAgentSpec) {
			s.TLS = &v1alpha1.TLS{CASecretRef: &v1alpha1.KeyReference{Name: "ca", Key: "ca.crt"}}
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newCardServer(t)
			e := newDiscoverer(t, w, "t0ken", false)
			plain := httptest.NewServer(w.Config.Handler)
			t.Cleanup(plain.Close)
			e.ra.Spec = fixtures.AgentSpecWithCard(plain.URL)
			s.change(&e.ra.Spec)
			const elsewhere = "https://127.0.0.1:1/a2a"
			for _, url := range []string{plain.URL + "/a2a", elsewhere} {
				w.serveCard([]byte(cardOf(url)))
				status, v := e.inspect()
				isRefused := v.problem != nil && v.problem.Reason == "WrongEndpoint" && status.Endpoint == nil
				if isRefused != (s.stays && url == elsewhere) || !isRefused && (v.problem != nil || status.Endpoint.URL != url) {
					t.Errorf("a card that names %s: %+v, endpoint %+v", url, v.problem, status.Endpoint)
				}
			}
		})
	}
}

func TestDeniedEndpoints(t *testing.T) {
	names := nameserver.Start(t, nameserver.Names{
		"metadata.example.com.": {{"169.254.169.254"}}, "agent.example.com.": {{"127.0.0.1", "169.254.169.254"}},
		"rebinding.example.com.": {{"192.0.2.1"}, {"169.254.169.254"}},
	})
	policy, err := egress.NewPolicy(egress.PolicyConfig{Allow: []string{"127.0.0.0/8"}, Resolver: names.Resolver()})
	if err != nil {
		t.Fatal(err)
	}
	serve := func(h http.Handler) string {
		s := httptest.NewServer(h)
		t.Cleanup(s.Close)
		return s.URL
	}
	withCard := func(url string) v1alpha1.RemoteAgentSpec {
		return fixtures.AgentSpecWithCard(serve(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = fmt.Fprint(w, cardOf(url))
		})))
	}
	redirected := fixtures.AgentSpecWithCard(serve(http.RedirectHandler("http://169.254.169.254/card.json", http.StatusFound)))
	for _, s := range []struct {
		name          string
		spec          v1alpha1.RemoteAgentSpec
		reason, names string
	}{
		{"an interface with a denied address", fixtures.AgentSpec("http://169.254.169.254/latest"), "EgressDenied", "169.254.169.254"},
		{
			"an interface whose name has a denied address",
			fixtures.AgentSpec("https://metadata.example.com:8443/a2a"), "EgressDenied", "metadata.example.com",
		},
		{"a card that names a denied address", withCard("http://169.254.169.254/latest"), "EgressDenied", "169.254.169.254"},
		{"a card that writes the address as a number", withCard("http://2852039166/"), "EgressDenied", "2852039166"},
		{
			"a card that names a name with a denied address",
			withCard("http://metadata.example.com/"), "EgressDenied", "metadata.example.com",
		},
		{
			"a card at a denied address",
			fixtures.AgentSpecWithCard("http://metadata.example.com/card.json"), "EgressDenied", "metadata.example.com",
		},
		{"a card behind a redirect", redirected, "AgentUnreachable", "169.254.169.254"},
		{"an interface that also has an allowed address", fixtures.AgentSpec("http://agent.example.com/"), "AsExpected", ""},
		{"an interface whose name doesn't exist yet", fixtures.AgentSpec("http://unknown.example.com/"), "AsExpected", ""},
		{"a card that names an allowed address", withCard("http://agent.example.com"), "AsExpected", ""},
	} {
		t.Run(s.name, func(t *testing.T) {
			r := &Reconciler{
				Clock:   clock.RealClock{},
				backoff: newBackoff(),
				Agents:  controllertest.NewPool(agentpool.Config{Egress: policy}),
			}
			ra := &v1alpha1.RemoteAgent{Spec: s.spec}
			if s.reason == "EgressDenied" { // it was ready before, which doesn't matter
				ra.Status.Endpoint = &fixtures.AgentSpec("http://finance.example.com").Interfaces[0]
				ra.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionConfigured, Status: metav1.ConditionTrue}}
			}
			status, after, err := r.discover(t.Context(), ra)
			if err != nil {
				t.Fatal(err)
			}
			ready := meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionConfigured)
			if ready.Reason != s.reason || !strings.Contains(ready.Message, s.names) ||
				(after == initialBackoff) != (s.reason != "AsExpected") {
				t.Errorf("%+v, refreshed after %s; want %s", ready, after, s.reason)
			}
		})
	}
	for _, s := range []struct {
		name, url string
		policy    *egress.Policy
	}{
		{"without a policy the defaults hold for connections", "http://127.0.0.1:9/", nil},
		{"a name that gets a denied address later isn't connected to", "http://rebinding.example.com/", policy},
	} {
		t.Run(s.name, func(t *testing.T) {
			r := &Reconciler{Agents: controllertest.NewPool(agentpool.Config{Egress: s.policy})}
			ra := &v1alpha1.RemoteAgent{Spec: fixtures.AgentSpec(s.url)}
			ra.Status.Endpoint = &ra.Spec.Interfaces[0]
			if v := r.checkEgress(t.Context(), ra.Status.Endpoint); s.policy != nil && v.problem != nil {
				t.Errorf("it was denied early: %+v", v.problem)
			}
			ra.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionConfigured, Status: metav1.ConditionTrue}}
			ra.Namespace, ra.Name = "books", "agent"
			r.Agents.Client = fake.NewClientBuilder().WithScheme(controllertest.NewScheme()).WithObjects(ra).Build()
			v, err := r.Agents.Connect(t.Context(), fixtures.Delegation("books", ""))
			if err != nil {
				t.Fatal(err)
			}
			defer v.Client.Close()
			if ex := v.Client.GetTask(t.Context(), "t-1"); ex.Outcome != wire.NotSent || ex.Code != wire.CodeEgressDenied {
				t.Errorf("%s %q", ex.Outcome, ex.Code)
			}
		})
	}
}

func TestLimitations(t *testing.T) {
	card := func(hasStreams, hasPush bool) *v1alpha1.CardStatus {
		return &v1alpha1.CardStatus{Streaming: hasStreams, PushNotifications: hasPush}
	}
	const (
		listing, stream = v1alpha1.LimitationNoTaskListing, v1alpha1.LimitationNoStreaming
		push, rounded   = v1alpha1.LimitationNoPushNotifications, v1alpha1.LimitationRoundedNumbers
		auto            = v1alpha1.UpdatesAuto
	)
	for _, s := range []struct {
		name, binding, version string
		card                   *v1alpha1.CardStatus
		mode                   v1alpha1.UpdateMode
		want                   []v1alpha1.LimitationReason
	}{
		{"an agent with everything", "JSONRPC", "1.0", card(true, true), auto, nil},
		{"an interface with the API's defaults", "", "", card(true, true), auto, nil},
		{"gRPC", "GRPC", "1.0", card(true, true), auto, []v1alpha1.LimitationReason{rounded}},
		{"a card without streams", "HTTP+JSON", "1.1", card(false, true), auto, []v1alpha1.LimitationReason{stream}},
		{"a card without push notifications", "JSONRPC", "1.0", card(true, false), auto, []v1alpha1.LimitationReason{push}},
		{"no card", "JSONRPC", "1.0", nil, auto, []v1alpha1.LimitationReason{stream, push}},
		{"no card, and the owner promises streams", "JSONRPC", "1.0", nil, v1alpha1.UpdatesSubscribe, []v1alpha1.LimitationReason{push}},
		{"a card without streams, and the owner promises them", "JSONRPC", "1.0", card(false, true), v1alpha1.UpdatesSubscribe, nil},
		{
			"no card, and the owner promises push notifications",
			"JSONRPC", "1.0", nil, v1alpha1.UpdatesPush, []v1alpha1.LimitationReason{stream},
		},
		{
			"a card without push notifications, and the owner promises them",
			"JSONRPC", "1.0", card(true, false), v1alpha1.UpdatesPush, []v1alpha1.LimitationReason{push},
		},
		{"A2A 0.3", "JSONRPC", "0.3.0", card(true, true), auto, []v1alpha1.LimitationReason{listing}},
		{"A2A 0.3 without a card", "JSONRPC", "0.3", nil, auto, []v1alpha1.LimitationReason{listing, stream, push}},
	} {
		t.Run(s.name, func(t *testing.T) {
			var got []v1alpha1.LimitationReason
			endpoint := v1alpha1.AgentInterface{URL: "https://a.example.com", ProtocolBinding: s.binding, ProtocolVersion: s.version}
			for _, l := range limitations(endpoint, s.card, s.mode) {
				got = append(got, l.Reason)
			}
			if !slices.Equal(got, s.want) {
				t.Errorf("%v, want %v", got, s.want)
			}
		})
	}
}

func TestRemoteAgentReconcile(t *testing.T) {
	const extension = "https://orders.example.com/signed/v2"
	c := controllertest.StartCluster(t)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintf(w, `{"name":"Orders","url":"/a2a","protocolVersion":"1.0",
			"capabilities":{"extensions":[{"uri":%q,"required":true}]},
			"skills":[{"id":"order","description":"Orders goods.","examples":["Order paper"]}]}`, extension)
	}))
	defer server.Close()
	ra := &v1alpha1.RemoteAgent{
		ObjectMeta: metav1.ObjectMeta{Namespace: c.NewNamespace(), Name: "orders"},
		Spec:       fixtures.AgentSpecWithCard(server.URL),
	}
	c.Create(ra)
	r := &Reconciler{Client: c.Cached, Clock: clock.RealClock{}, backoff: newBackoff(), Agents: c.Pool}
	for range 2 { // the first reconcile adds the finalizer
		_, err := r.Reconcile(t.Context(), ctrl.Request{NamespacedName: client.ObjectKeyFromObject(ra)})
		c.Must(err)
	}
	c.Must(c.Cached.Get(t.Context(), client.ObjectKeyFromObject(ra), ra))
	if !meta.IsStatusConditionTrue(ra.Status.Conditions, v1alpha1.ConditionConfigured) {
		t.Fatalf("it isn't ready: %+v", ra.Status.Conditions)
	}
	if l := ra.Status.Limitations[0]; l.Reason != v1alpha1.LimitationExtensionRequired || !strings.Contains(l.Message, extension) {
		t.Errorf("limitations: %+v", ra.Status.Limitations)
	}
	skills := ra.Status.Card.Skills
	if len(skills) != 1 || skills[0].Description != "Orders goods." || skills[0].Examples[0] != "Order paper" {
		t.Errorf("skills: %+v", skills)
	}
}

// Each call of a Delegation starts a reconcile of its RemoteAgent.
func TestCardIsReadOnlyWhenItIsDue(t *testing.T) {
	c := controllertest.StartCluster(t)
	var reads atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			reads.Add(1)
		}
		_, _ = fmt.Fprint(w, `{"name":"Orders","url":"/a2a","protocolVersion":"1.0"}`)
	}))
	defer server.Close()
	ra := &v1alpha1.RemoteAgent{
		ObjectMeta: metav1.ObjectMeta{Namespace: c.NewNamespace(), Name: "agent"},
		Spec:       fixtures.AgentSpecWithCard(server.URL),
	}
	c.Create(ra)
	now := clocktesting.NewFakeClock(time.Now())
	r := &Reconciler{Client: c.Cached, Clock: now, backoff: newBackoff(), Agents: c.Pool}
	reconcile := func(after string, want int32) {
		t.Helper()
		_, err := r.Reconcile(t.Context(), ctrl.Request{NamespacedName: client.ObjectKeyFromObject(ra)})
		c.Must(errors.Join(err, c.Cached.Get(t.Context(), client.ObjectKeyFromObject(ra), ra)))
		if got := reads.Load(); got != want {
			t.Fatalf("after %s the card was read %d times, want %d", after, got, want)
		}
	}
	call := func(ex wire.Result) {
		v, err := c.Pool.Connect(t.Context(), fixtures.Delegation(ra.Namespace, ""))
		c.Must(err)
		now.Step(time.Second)
		v.RecordHealth(wire.GetTask, ex)
	}
	reconcile("the finalizer", 0)
	reconcile("the first discovery", 1)
	call(wire.Result{Outcome: wire.Accepted})
	if reconcile("a call", 1); !meta.IsStatusConditionTrue(ra.Status.Conditions, v1alpha1.ConditionReachable) {
		t.Errorf("the call isn't in the status: %+v", ra.Status.Conditions)
	}
	call(wire.Result{Outcome: wire.NotSent, Code: wire.CodeEgressDenied})
	reconcile("a denied connection", 2)
	reconcile("no further call", 2)
	now.Step(cardRefresh)
	reconcile("the refresh interval", 3)
}

func TestShortNameOfAServiceGetsItsNamespace(t *testing.T) {
	policy, err := egress.NewPolicy(egress.PolicyConfig{Resolver: nameserver.Start(t, nameserver.Names{}).Resolver()})
	if err != nil {
		t.Fatal(err)
	}
	r := &Reconciler{Clock: clock.RealClock{}, backoff: newBackoff(), Agents: controllertest.NewPool(agentpool.Config{Egress: policy})}
	for url, isShort := range map[string]bool{
		"http://finance":                true,
		"http://finance:8080/card.json": true,
		"http://finance.example.com":    false,
	} {
		status, _, err := r.discover(t.Context(), &v1alpha1.RemoteAgent{
			ObjectMeta: metav1.ObjectMeta{Namespace: "books"},
			Spec:       fixtures.AgentSpecWithCard(url),
		})
		if err != nil {
			t.Fatal(err)
		}
		message := meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionConfigured).Message
		if strings.Contains(message, "finance.books.svc") != isShort {
			t.Errorf("%s: %s", url, message)
		}
	}
}

func TestNoPauseForAnUnreadableCardExceeds30Seconds(t *testing.T) {
	retries := newBackoff()
	for range 100 {
		if pause := retries.When(client.ObjectKey{Name: "finance"}); pause > 30*time.Second {
			t.Fatalf("the card is read again after %s", pause)
		}
	}
}

func TestDeletionsWaitForUsers(t *testing.T) {
	c := controllertest.StartCluster(t)
	owner, books, travel := c.NewNamespace(), c.NewNamespace("team", "books"), c.NewNamespace()
	// The cache of metadata starts later, with a list from the API server's cache. This read waits until that has them.
	c.Must(c.Cached.List(t.Context(), &corev1.NamespaceList{}))
	ra := c.NewAgent(owner, "http://127.0.0.1:1", func(spec *v1alpha1.RemoteAgentSpec) {
		spec.AllowedNamespaces = v1alpha1.AllowedNamespaces{
			From: v1alpha1.NamespacesFromSelector, Selector: &metav1.LabelSelector{MatchLabels: map[string]string{"team": "books"}},
		}
	})
	users := map[string]bool{}
	for _, s := range []struct {
		name, namespace, task string
		finalizers            []string
		isUser                bool
	}{
		{"sent", owner, "", []string{v1alpha1.DeliveryFinalizer}, true},
		{"sent", books, "", []string{v1alpha1.DeliveryFinalizer}, true},
		{"not-sent", books, "", nil, false},
		{"not-allowed", travel, "", []string{v1alpha1.DeliveryFinalizer}, false},
		{"accepted-before-the-permission-ended", travel, "t-1", []string{v1alpha1.DeliveryFinalizer}, true},
	} {
		d := fixtures.Delegation(s.namespace, owner)
		d.Name, d.Finalizers = s.name, s.finalizers
		c.Create(d)
		d.Status.TaskID = s.task
		c.UpdateStatus(d)
		if s.isUser {
			users[client.ObjectKeyFromObject(d).String()] = true
		}
	}
	got, err := (&Reconciler{Client: c.Cached, Clock: clock.RealClock{}, Agents: c.Pool}).listBlockingDelegations(t.Context(), ra)
	c.Must(err)
	for i := range got {
		if name := client.ObjectKeyFromObject(&got[i]).String(); !users[name] {
			t.Errorf("the deletion waits for %s", name)
		}
	}
	if len(got) != len(users) {
		t.Errorf("the deletion waits for %d Delegations, want %d", len(got), len(users))
	}
}
