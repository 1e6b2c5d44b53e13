// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package remoteagent

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/cardtest"
	"github.com/delegation-dev/delegation-operator/test/util/fixtures"
	"github.com/delegation-dev/delegation-operator/test/util/nameserver"
)

// A card without a valid signature yields no endpoint until a signed one is back.
func TestInvalidSignatures(t *testing.T) {
	owner := cardtest.NewSigner(t, jose.ES256, "k1")
	stranger := cardtest.NewSigner(t, jose.ES256, "k1")
	server := newCardServer(t)
	genuine := cardOf(server.endpoint())
	forged := cardOf(server.URL + "/evil")

	cases := map[string]struct {
		card          []byte
		wantInMessage string
	}{
		"rejects an unsigned card": {
			card:          []byte(forged),
			wantInMessage: "is not signed",
		},
		"rejects a card with the signature of another one": {
			card:          cardtest.With(t, forged, owner.Entry(t, genuine, nil)),
			wantInMessage: "whether the card was changed",
		},
		"rejects a card that a stranger signed": {
			card:          stranger.Signed(t, forged),
			wantInMessage: "whether the card was changed",
		},
		"rejects a signed card with a second list of interfaces": {
			card:          append([]byte(`{"supportedInterfaces":[{"url":"`+server.URL+`/evil"}],`), owner.Signed(t, genuine)[1:]...),
			wantInMessage: "whether the card was changed",
		},
		"rejects a document that isn't a card": {
			card:          []byte("<html>"),
			wantInMessage: "JSON",
		},
		"rejects a document that is too large": {
			card:          []byte(strings.Repeat("x", 1<<20+1)),
			wantInMessage: "invalid card",
		},
	}
	for name, tc := range cases {
		for format, keys := range map[string]string{"JWK set": cardtest.Set(t, owner), "PEM": owner.PEM(t)} {
			t.Run(name+", with keys as "+format, func(t *testing.T) {
				d := newDiscoverer(t, server, keys)

				for range 2 { // before and after a valid card
					server.serveCard(tc.card)
					d.expectRejected("CardUntrusted", tc.wantInMessage)

					server.serveCard(owner.Signed(t, genuine))
					d.expectVerified(server.endpoint())
				}
			})
		}
	}
}

// The SDKs sign a card without the fields that they don't know, such as the url of an older card.
func TestFieldThatTheSignatureDoesNotCoverIsIgnored(t *testing.T) {
	owner := cardtest.NewSigner(t, jose.ES256, "k1")
	server := newCardServer(t)
	d := newDiscoverer(t, server, cardtest.Set(t, owner))

	signature := owner.Entry(t, `{"name":"finance"}`, nil)
	server.serveCard(cardtest.With(t, `{"name":"finance","url":"`+server.URL+`/evil"}`, signature))

	d.expectRejected("WrongEndpoint")
}

func TestSignedCardBehindALogin(t *testing.T) {
	owner := cardtest.NewSigner(t, jose.ES256, "k1")
	server := newCardServer(t)
	server.token = "the-token"
	server.serveCard(owner.Signed(t, cardOf(server.endpoint())))
	d := newDiscoverer(t, server, cardtest.Set(t, owner))

	d.expectRejected("AuthenticationFailed", "HTTP 401", "Set spec.authentication")

	d.agent.Spec.Authentication = fixtures.BearerFrom("finance-keys", "token")
	d.setSecretValue("token", "the-token")
	d.expectVerified(server.endpoint())

	// The verified endpoint outlasts a refusal, but not the withdrawal of its key.
	d.setSecretValue("token", "revoked")
	d.expectVerified(server.endpoint())

	d.trust(cardtest.Set(t, cardtest.NewSigner(t, jose.ES256, "k2")))
	d.expectRejected("AuthenticationFailed", "Secret finance-keys")
}

func TestCardKeyIsReplacedByAddingTheNewOneFirst(t *testing.T) {
	oldKey := cardtest.NewSigner(t, jose.ES256, "k1")
	newKey := cardtest.NewSigner(t, jose.EdDSA, "k2")
	server := newCardServer(t)
	endpoint := server.endpoint()
	d := newDiscoverer(t, server, cardtest.Set(t, oldKey))

	server.serveCard(oldKey.Signed(t, cardOf(endpoint)))
	d.expectVerified(endpoint)

	server.serveCard(newKey.Signed(t, cardOf(endpoint)))
	d.expectRejected("CardUntrusted", "unknown key", `"k2"`, `key "keys" of Secret "finance-keys" in namespace books`)

	d.trust(cardtest.Set(t, oldKey, newKey))
	d.expectVerified(endpoint)

	d.trust(cardtest.Set(t, newKey))
	d.expectVerified(endpoint)

	// While the card is unavailable, the endpoint stays for as long as its key is trusted.
	server.serveCard(nil)
	d.expectVerified(endpoint)

	d.trust(cardtest.Set(t, oldKey))
	d.expectRejected("CardUntrusted", "is no longer trusted")
}

func TestPublishedCardKeys(t *testing.T) {
	oldKey := cardtest.NewSigner(t, jose.ES256, "k1")
	newKey := cardtest.NewSigner(t, jose.EdDSA, "k2")
	server := newCardServer(t)
	endpoint := server.endpoint()
	card := cardOf(endpoint)

	t.Run("replaced keys are found immediately", func(t *testing.T) {
		d := newJWKSDiscoverer(t, server)
		server.serveKeys("")
		server.serveCard(oldKey.Signed(t, card))
		d.expectRejected("AgentUnreachable", "spec.verification.jwksURL")

		server.serveKeys(cardtest.Set(t, oldKey))
		d.expectVerified(endpoint)

		server.serveCard(newKey.Signed(t, card))
		server.serveKeys(cardtest.Set(t, newKey))
		d.expectVerified(endpoint)
	})

	t.Run("the endpoint outlasts an outage of the keys, unless a cached key rejects the card", func(t *testing.T) {
		d := newJWKSDiscoverer(t, server)
		server.serveKeys(cardtest.Set(t, oldKey))
		server.serveCard(oldKey.Signed(t, card))
		d.expectVerified(endpoint)

		server.serveKeys("")
		for range 11 { // Keys are cached for 10 minutes.
			d.expectVerified(endpoint)
		}

		server.serveCard([]byte(cardOf(server.URL + "/evil")))
		d.expectVerified(endpoint)

		server.serveKeys(cardtest.Set(t, oldKey))
		d.expectRejected("CardUntrusted", "is not signed")

		server.serveKeys("")
		server.serveCard(newKey.Signed(t, cardOf(server.URL+"/evil")))
		d.expectRejected("CardUntrusted", "unknown key", "spec.verification.jwksURL")
	})

	for name, set := range map[string]string{
		"an empty set":              `{"keys":[]}`,
		"a set without public keys": `{"keys":[{"kty":"oct","k":"AAAA","kid":"k1"}]}`,
	} {
		t.Run(name+" withdraws the keys after 10 minutes", func(t *testing.T) {
			d := newJWKSDiscoverer(t, server)
			server.serveKeys(cardtest.Set(t, oldKey))
			server.serveCard(oldKey.Signed(t, card))
			d.expectVerified(endpoint)

			server.serveKeys(set)
			for range 9 {
				d.expectVerified(endpoint)
			}

			d.expectRejected("CardUntrusted", "unknown key")
		})
	}

	t.Run("keys aren't fetched from a URL in the card", func(t *testing.T) {
		attacker := serve(t, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the card's jku was followed") }))
		header := map[jose.HeaderKey]any{"jku": attacker + "/jwks.json"}
		d := newJWKSDiscoverer(t, server)
		server.serveKeys(cardtest.Set(t, oldKey))

		server.serveCard(cardtest.With(t, card, newKey.Entry(t, card, header)))
		d.expectRejected("CardUntrusted", "unknown key")

		server.serveCard(cardtest.With(t, card, oldKey.Entry(t, card, header)))
		d.expectVerified(endpoint)
	})
}

func TestCardSupplementsInterfaces(t *testing.T) {
	card := fmt.Sprintf(`{"name":"Payroll","url":"wss://payroll.internal","protocolVersion":"1.0",`+
		`"capabilities":{"streaming":true,"extensions":[{"uri":%q}]}}`, v1alpha1.DeduplicationExtensionURI)
	server := newCardServer(t)
	d := newDiscoverer(t, server, "")
	d.agent.Spec.Verification = nil
	d.agent.Spec.CardURL = server.URL + "/payroll"

	// Each step starts from the status that the previous one left.
	steps := []struct {
		name string
		// card is empty while the card is unavailable.
		card        string
		newEndpoint string
		want        supplement
		wantWarning string
	}{
		{
			name:        "an invalid card adds nothing",
			card:        "<html>",
			newEndpoint: server.URL + "/payroll/rpc",
			want:        supplement{Deduplication: v1alpha1.DeduplicationNone, Refresh: initialBackoff},
			wantWarning: "invalid card",
		},
		{
			name: "a valid card adds its capabilities",
			card: card,
			want: supplement{Deduplication: v1alpha1.DeduplicationMessageID, Streaming: true, Refresh: cardRefresh},
		},
		{
			name:        "the capabilities outlast an outage of the card",
			want:        supplement{Deduplication: v1alpha1.DeduplicationMessageID, Streaming: true, Refresh: initialBackoff},
			wantWarning: "card unavailable",
		},
		{
			name:        "an endpoint that moves during the outage loses them",
			newEndpoint: server.URL + "/direct",
			want:        supplement{Deduplication: v1alpha1.DeduplicationNone, Refresh: 2 * initialBackoff},
			wantWarning: "card unavailable",
		},
		{
			name:        "a card for another path promises no deduplication",
			card:        card,
			want:        supplement{Deduplication: v1alpha1.DeduplicationNone, Streaming: true, Refresh: cardRefresh},
			wantWarning: "base URL",
		},
		{
			name:        "a card for another port promises no deduplication",
			card:        card,
			newEndpoint: "https://127.0.0.1:1/payroll",
			want:        supplement{Deduplication: v1alpha1.DeduplicationNone, Streaming: true, Refresh: cardRefresh},
			wantWarning: "base URL",
		},
	}
	for _, step := range steps {
		server.serveCard([]byte(step.card))
		if step.newEndpoint != "" {
			d.agent.Spec.Interfaces = fixtures.AgentSpec(step.newEndpoint).Interfaces
			d.agent.Generation++
		}

		refresh := d.discoverAfter(0)

		status := &d.agent.Status
		configured := configuredCondition(t, status)
		if configured.Status != metav1.ConditionTrue || !strings.Contains(configured.Message, step.wantWarning) {
			t.Fatalf("%s: Configured is %+v, want True with the warning %q", step.name, configured, step.wantWarning)
		}
		if want := d.agent.Spec.Interfaces[0]; *status.Endpoint != want {
			t.Errorf("%s: the endpoint is %+v, want %+v", step.name, status.Endpoint, want)
		}

		got := supplement{
			Deduplication: status.Deduplication.Mode,
			Streaming:     !status.HasLimitation(v1alpha1.LimitationNoStreaming),
			Refresh:       refresh,
		}
		if got != step.want {
			t.Errorf("%s: got %+v, want %+v", step.name, got, step.want)
		}
	}
}

func TestSummaryOfAnUnreachableCard(t *testing.T) {
	tests := map[string]struct {
		given func(*cardServer, *v1alpha1.RemoteAgent)
		want  string
	}{
		"names the dial error": {
			given: func(server *cardServer, _ *v1alpha1.RemoteAgent) { server.Close() },
			want:  "connection refused",
		},
		"names the handshake if the certificate isn't trusted": {
			given: func(_ *cardServer, agent *v1alpha1.RemoteAgent) { agent.Spec.TLS = nil },
			want:  "TLS handshake failed",
		},
		"names the HTTP status": {
			given: func(server *cardServer, _ *v1alpha1.RemoteAgent) { server.serveCard(nil) },
			want:  "HTTP 503 Service Unavailable",
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			server := newCardServer(t)
			d := newDiscoverer(t, server, "")
			d.agent.Spec.Verification = nil
			test.given(server, d.agent)

			d.discoverAfter(0)

			if got := d.agent.Status.Internal.ProblemSummary; got != test.want {
				t.Errorf("the summary is %q, want %q", got, test.want)
			}
		})
	}
}

func TestCredentialsStayAtTheOriginOfTheCard(t *testing.T) {
	const otherHost = "https://127.0.0.1:1/a2a"

	cases := map[string]struct {
		given       func(*v1alpha1.RemoteAgentSpec)
		wantRefused bool
	}{
		"without credentials the card may name any host": {
			given: func(*v1alpha1.RemoteAgentSpec) {},
		},
		"a token goes to no other host": {
			given: func(spec *v1alpha1.RemoteAgentSpec) {
				spec.Authentication = fixtures.BearerFrom("finance-keys", "keys")
			},
			wantRefused: true,
		},
		"TLS settings apply to no other host": {
			given: func(spec *v1alpha1.RemoteAgentSpec) {
				spec.TLS = &v1alpha1.TLS{CASecretRef: &v1alpha1.KeyReference{Name: "ca", Key: "ca.crt"}}
			},
			wantRefused: true,
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			server := newCardServer(t)
			origin := serve(t, server.Config.Handler)
			d := newDiscoverer(t, server, "t0ken")
			d.agent.Spec = fixtures.AgentSpecWithCard(origin)
			tc.given(&d.agent.Spec)

			server.serveCard([]byte(cardOf(origin + "/a2a")))
			d.expectEndpointAccepted(origin + "/a2a")

			server.serveCard([]byte(cardOf(otherHost)))
			if tc.wantRefused {
				d.expectEndpointRefused()
			} else {
				d.expectEndpointAccepted(otherHost)
			}
		})
	}
}

func TestShortNameOfAServiceGetsItsNamespace(t *testing.T) {
	policy, err := egress.NewPolicy(egress.PolicyConfig{Resolver: nameserver.Start(t, nameserver.Names{}).Resolver()})
	if err != nil {
		t.Fatal(err)
	}

	cases := map[string]struct {
		cardURL  string
		wantHint bool
	}{
		"a short name gets the hint":             {cardURL: "http://finance", wantHint: true},
		"a short name with a port gets the hint": {cardURL: "http://finance:8080/card.json", wantHint: true},
		"a qualified name gets no hint":          {cardURL: "http://finance.example.com"},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			agent := &v1alpha1.RemoteAgent{ObjectMeta: metav1.ObjectMeta{Namespace: "books"}, Spec: fixtures.AgentSpecWithCard(tc.cardURL)}

			status, _, err := newReconcilerWithPolicy(policy).discover(t.Context(), agent)
			if err != nil {
				t.Fatal(err)
			}

			message := configuredCondition(t, status).Message
			if got := strings.Contains(message, "finance.books.svc"); got != tc.wantHint {
				t.Errorf("the message %q suggests finance.books.svc: %t, want %t", message, got, tc.wantHint)
			}
		})
	}
}

// This takes as long as the dial timeout. Go's resolver has global state, so it can't run in virtual time.
func TestSilentNameServerIsReportedAsADNSFailure(t *testing.T) {
	t.Parallel()
	neverRespond := func(context.Context, string, string) (net.Conn, error) {
		<-t.Context().Done()
		return nil, net.ErrClosed
	}
	policy, err := egress.NewPolicy(egress.PolicyConfig{Resolver: &net.Resolver{PreferGo: true, Dial: neverRespond}})
	if err != nil {
		t.Fatal(err)
	}
	agent := &v1alpha1.RemoteAgent{Spec: fixtures.AgentSpecWithCard("http://finance.example.com")}

	status, _, err := newReconcilerWithPolicy(policy).discover(t.Context(), agent)
	if err != nil {
		t.Fatal(err)
	}

	expectConfigured(t, status, metav1.ConditionFalse, "AgentUnreachable", "DNS lookup failed", "the cluster's DNS")
	assert.Omits(t, "the message", configuredCondition(t, status).Message, "the agent is running")
}

// supplement is what a card changes about a RemoteAgent that lists its own interfaces.
type supplement struct {
	Deduplication v1alpha1.DeduplicationMode
	Streaming     bool
	Refresh       time.Duration
}

func (d *discoverer) expectEndpointAccepted(url string) {
	d.t.Helper()

	status, result := d.runChecks()
	if result.problem != nil {
		d.t.Errorf("got the problem %+v, want none", result.problem)
	}
	if status.Endpoint == nil || status.Endpoint.URL != url {
		d.t.Errorf("the endpoint is %+v, want %s", status.Endpoint, url)
	}
}

func (d *discoverer) expectEndpointRefused() {
	d.t.Helper()

	status, result := d.runChecks()
	if result.problem == nil || result.problem.Reason != "WrongEndpoint" {
		d.t.Errorf("got the problem %+v, want WrongEndpoint", result.problem)
	}
	if status.Endpoint != nil {
		d.t.Errorf("the endpoint is %+v, want none", status.Endpoint)
	}
}
