// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/dedupproxy"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

// signedCard belongs to an agent at http://HOST/agent. The proxy serves only some of its interfaces.
const signedCard = `{
	"x-big": 12345678901234567890,
	"signatures": [{"signature":"c2ln"}],
	"supportedInterfaces": [
		{"url":"http://HOST/agent/a2a", "protocolBinding":"JSONRPC", "protocolVersion":"1.0", "tenant":"eu"},
		{"url":"https://AGENT.internal:443/rest?v=7", "protocolBinding":"HTTP+JSON", "protocolVersion":"1.1"},
		{"url":"https://example.com/a/public", "protocolBinding":"JSONRPC"},
		{"url":"relative", "protocolBinding":"HTTP+JSON"},
		{"url":"http://HOST/agent", "protocolBinding":"GRPC"},
		{"url":"http://HOST/agent/old", "protocolBinding":"JSONRPC", "protocolVersion":"0.3"},
		{"url":"http://HOST/agent2", "protocolBinding":"JSONRPC"},
		{"url":"http://elsewhere/agent", "protocolBinding":"JSONRPC"}
	],
	"capabilities": {
		"streaming": true,
		"extensions": [
			{"uri":"other"},
			{"uri":"https://a2a.delegation.dev/extensions/message-deduplication/v1", "params":{"retention":"1h"}}
		]
	}
}`

func TestCardDescribesProxy(t *testing.T) {
	tests := map[string]struct {
		method           string
		path             string
		body             string
		wantCacheControl bool
	}{
		"the public card":                  {method: http.MethodGet, path: cardPath, wantCacheControl: true},
		"the extended card over HTTP+JSON": {method: http.MethodGet, path: "/rest/extendedAgentCard"},
		"the extended card over JSON-RPC":  {method: http.MethodPost, path: "/a2a", body: `{"id":7,"method":"GetExtendedAgentCard"}`},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			proxy := startProxy(t, startSignedCardAgent(t), func(c *dedupproxy.Config) {
				c.AgentURLs = []*url.URL{parseURL(t, "https://agent.internal")}
				c.PublicURL = parseURL(t, "https://example.com/a")
				c.Table.Retention = 2 * time.Hour
			})

			card := do(t, newRequest(t, tc.method, proxy+tc.path, tc.body))

			// What the proxy changes.
			card.wantField(t, "supportedInterfaces.#.url", `["https://example.com/a/a2a","https://example.com/a/rest?v=7",`+
				`"https://example.com/a/public","https://example.com/a/relative","https://example.com/a/old"]`)
			card.wantField(t, "capabilities.extensions.#.params.retention", `["2h"]`)
			card.wantField(t, "signatures", "")
			card.wantHeader(t, "A2A-Dedup-Proxy-Signatures", "dropped")
			card.wantHeaderSet(t, "Cache-Control", tc.wantCacheControl)

			// What it preserves.
			card.wantField(t, "supportedInterfaces.0.tenant", "eu")
			card.wantField(t, "x-big", "12345678901234567890")
			card.wantField(t, "capabilities.streaming", "true")
			card.wantField(t, "capabilities.extensions.0.uri", "other")
		})
	}
}

func TestCardNamesTheStores(t *testing.T) {
	// readID returns the id in the card of a proxy whose agent has a card with these parameters.
	readID := func(t *testing.T, store dedup.Store, agentParams string) string {
		t.Helper()

		agent := startCardAgent(t, cardPath, `{"supportedInterfaces":[{"url":"http://HOST/a2a","protocolBinding":"JSONRPC"}],`+
			`"capabilities":{"extensions":[7,{"uri":"`+dedup.ExtensionURI+`","params":`+agentParams+`}]}}`)
		proxy := startProxy(t, agent, func(c *dedupproxy.Config) { c.Table.Store = store })

		card := get(t, proxy+cardPath)
		card.wantAnyValue(t, "capabilities.extensions.1.params.storeId")
		return card.field("capabilities.extensions.1.params.storeId")
	}

	tests := map[string]struct {
		losesTable  bool
		agentBefore string
		agentAfter  string
		wantChange  bool
	}{
		"the id stays with the table":      {agentBefore: `null`, agentAfter: `null`},
		"the id stays with both stores":    {agentBefore: `{"storeId":"a"}`, agentAfter: `{"storeId":"a"}`},
		"a new table changes the id":       {losesTable: true, agentBefore: `{}`, agentAfter: `{}`, wantChange: true},
		"the agent's id doesn't hide that": {losesTable: true, agentBefore: `{"storeId":"a"}`, agentAfter: `{"storeId":"a"}`, wantChange: true},
		"the agent's new store changes it": {agentBefore: `{"storeId":"a"}`, agentAfter: `{"storeId":"b"}`, wantChange: true},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			store := dedup.NewMemory()
			before := readID(t, store, tc.agentBefore)
			if tc.losesTable {
				store = dedup.NewMemory()
			}

			after := readID(t, store, tc.agentAfter)

			if changed := after != before; changed != tc.wantChange {
				t.Errorf("the ids are %s and %s, want a change: %t", before, after, tc.wantChange)
			}
		})
	}
}

func TestCardIsUnavailableWithoutTheStore(t *testing.T) {
	proxy := startProxy(t, startSignedCardAgent(t), func(c *dedupproxy.Config) { c.Table.Store = unreadableStore{} })

	for _, path := range []string{cardPath, "/another-card.json"} {
		get(t, proxy+path).wantStatus(t, http.StatusServiceUnavailable)
	}
}

type unreadableStore struct{ dedup.Store }

func (unreadableStore) ID(context.Context) (string, error) {
	return "", errors.New("the database is down")
}

func TestConditionalRequestForCard(t *testing.T) {
	agent := startSignedCardAgent(t)
	proxy := startProxy(t, agent)
	knownTags := `"x", W/` + get(t, proxy+cardPath).header.Get("ETag")

	t.Run("gets 304 if the card is unchanged", func(t *testing.T) {
		resp := get(t, proxy+cardPath, "If-None-Match", knownTags)

		resp.wantStatus(t, http.StatusNotModified)
	})

	t.Run("gets the card if it is rewritten differently", func(t *testing.T) {
		otherProxy := startProxy(t, agent)

		resp := get(t, otherProxy+cardPath, "If-None-Match", knownTags)

		resp.wantStatus(t, http.StatusOK)
	})

	t.Run("gets 502 if the agent serves no card", func(t *testing.T) {
		otherProxy := startProxy(t, startEchoAgent(t))

		resp := get(t, otherProxy+cardPath, "If-None-Match", knownTags)

		resp.wantStatus(t, http.StatusBadGateway)
	})
}

func TestCardAtAnyPathLeadsOnlyToProxy(t *testing.T) {
	tests := map[string]struct {
		cardPath string
		// members may have the placeholders of startCardAgent.
		members           string
		wantInterfacePath string
	}{
		"Strands": {
			cardPath: cardPath,
			members:  `"url":"http://HOST","protocolVersion":"0.3.0"`,
		},
		"A2A 0.2": {
			cardPath:          "/.well-known/agent.json",
			members:           `"url":"http://localhost:PORT/","protocolVersion":"0.2.5"`,
			wantInterfacePath: "/",
		},
		"BeeAI": {
			cardPath: cardPath,
			members:  `"url":"http://localhost:PORT","protocolVersion":"0.1.0"`,
		},
		"VoltAgent": {
			cardPath:          "/.well-known/clerk/agent-card.json",
			members:           `"url":"http://HOST/a2a/clerk"`,
			wantInterfacePath: "/a2a/clerk",
		},
		"Mastra": {
			cardPath:          "/api/.well-known/clerk/agent-card.json",
			members:           `"url":"https://FORWARDED/api/a2a/clerk","additionalInterfaces":[]`,
			wantInterfacePath: "/api/a2a/clerk",
		},
		"ADK": {
			cardPath: cardPath,
			members: `"url":"http://0.0.0.0:PORT/jsonrpc",` +
				`"additionalInterfaces":[{"url":"http://[::]:PORT/rest","transport":"HTTP+JSON"}]`,
			wantInterfacePath: "/jsonrpc",
		},
		"a relative URL": {
			cardPath:          "/agentCard/v1.0",
			members:           `"url":"/a2a"`,
			wantInterfacePath: "/a2a",
		},
		"a URL without a scheme": {
			cardPath:          "/v1/card",
			members:           `"url":"localhost:PORT/a2a"`,
			wantInterfacePath: "/a2a",
		},
		"a preference for gRPC": {
			cardPath: "/card",
			members: `"url":"HOST","preferredTransport":"GRPC",` +
				`"additionalInterfaces":[{"url":"HOST","transport":"GRPC"},{"url":"/a2a","transport":"JSONRPC"}]`,
			wantInterfacePath: "/a2a",
		},
		"the members of both versions": {
			cardPath:          "/card",
			members:           `"url":"http://HOST/old","supported_interfaces":[{"url":"http://HOST/a2a","protocol_binding":"JSONRPC"}]`,
			wantInterfacePath: "/a2a",
		},
		"URLs outside the interfaces": {
			cardPath:          "/card",
			members:           `"url":"/a2a","provider":{"url":"http://HOST"},"documentationUrl":"http://HOST/docs#top"`,
			wantInterfacePath: "/a2a",
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			card := `{` + tc.members + `,"name":"clerk","capabilities":{"streaming":true},"skills":[{"id":"ship"}]}`
			agent := startCardAgent(t, tc.cardPath, card)
			proxy := startProxy(t, agent)

			public := get(t, proxy+tc.cardPath)
			extended := post(t, proxy, `{"id":7,"method":"agent/getAuthenticatedExtendedCard"}`)

			wantCardToHideAgent(t, public, proxy, agent)
			wantCardToHideAgent(t, extended, proxy, agent)
			wantOperatorToRead(t, proxy+tc.cardPath, proxy+tc.wantInterfacePath)
		})
	}
}

func TestCardVariesWithVersionHeader(t *testing.T) {
	agent := serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Vary", "A2A-Version")
		_, _ = fmt.Fprintf(w, `{"supportedInterfaces":[{"url":"/a2a","protocolVersion":%q}]}`, r.Header.Get("A2A-Version"))
	})
	proxy := startProxy(t, agent)

	for _, version := range []string{"0.3", "1.0"} {
		card := get(t, proxy+cardPath, "A2A-Version", version)

		card.wantField(t, "supportedInterfaces.0.protocolVersion", version)
		card.wantHeader(t, "Vary", "A2A-Version")
	}
}

func TestResponseThatIsNoCardPassesUnchanged(t *testing.T) {
	bodies := map[string]string{
		"an object with only a URL":      `{"url":"/file"} `,
		"binary data":                    "\xFF\x00binary",
		"an object too large for a card": `{"skills":"` + strings.Repeat("x", 2<<20) + `"}`,
		"JSON Lines":                     "{}\n{}\n",
	}
	for name, body := range bodies {
		t.Run(name, func(t *testing.T) {
			agent := serve(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, body) })
			proxy := startProxy(t, agent)

			resp := get(t, proxy+"/file")

			resp.wantBody(t, body)
		})
	}
}

// startSignedCardAgent serves signedCard at every path, and returns the agent's base URL.
func startSignedCardAgent(t *testing.T) string {
	t.Helper()

	server := serve(t, func(w http.ResponseWriter, r *http.Request) { writeCard(w, r, signedCard) })
	return server + "/agent"
}

// startCardAgent serves a card at one path and over JSON-RPC. In the card, it replaces HOST and PORT with its own, and
// FORWARDED with the X-Forwarded-Host header.
func startCardAgent(t *testing.T, path, card string) string {
	t.Helper()

	return serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet && r.URL.Path != path {
			w.WriteHeader(http.StatusNotFound)
		}
		writeCard(w, r, card)
	})
}

func writeCard(w http.ResponseWriter, r *http.Request, template string) {
	_, port, _ := strings.Cut(r.Host, ":")
	card := strings.NewReplacer("HOST", r.Host, "PORT", port, "FORWARDED", r.Header.Get("X-Forwarded-Host")).Replace(template)

	if r.Method == http.MethodPost {
		card = `{"jsonrpc":"2.0","id":7,"result":` + card + `}`
	}
	_, _ = io.WriteString(w, card)
}

// wantCardToHideAgent checks that the only address in a card is the proxy's.
func wantCardToHideAgent(t *testing.T, card response, proxy, agent string) {
	t.Helper()

	card.wantStatus(t, http.StatusOK)
	card.wantAnyValue(t, "url")

	remainder := strings.ReplaceAll(card.body, proxy, "")
	for _, leak := range []string{"127.0.0.1", ":" + parseURL(t, agent).Port()} {
		if strings.Contains(remainder, leak) {
			t.Errorf("the card has %q, want only the address %s: %s", leak, proxy, card.body)
		}
	}
}

// wantOperatorToRead checks that the operator finds the deduplication extension and the interface in a card.
func wantOperatorToRead(t *testing.T, cardURL, wantInterface string) {
	t.Helper()

	remoteAgent := &v1alpha1.RemoteAgent{Spec: v1alpha1.RemoteAgentSpec{CardURL: cardURL}}
	card, err := agentclient.FetchCard(t.Context(), agentclient.Network{}, remoteAgent, auth.Credentials{}, agentclient.CardOptions{})
	if err != nil {
		t.Fatalf("the operator can't read the card: %v", err)
	}

	if card.Retention != 72*time.Hour {
		t.Errorf("the operator reads the retention %v, want 72h", card.Retention)
	}
	if got := card.Interfaces[0].URL; got != wantInterface {
		t.Errorf("the operator reads the interface %s, want %s", got, wantInterface)
	}
}
