// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2acompat/a2av0"
	"github.com/a2aproject/a2a-go/v2/a2asrv"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/a2a/decode"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// Card URLs.
const (
	httpsCardURL = "https://tours.example.com" + wellKnown
	httpCardURL  = "http://tours.example.com:8000" + wellKnown
	// gatewayURL is the base URL of an agent that shares its host with others.
	gatewayURL = "https://example.com/tours"
)

func TestSelectInterfaceReadsCardsOfAnyVersion(t *testing.T) {
	const (
		endpoint = "https://courses.example.com/rpc"
		url      = `"url":"` + endpoint + `"`
	)

	tests := map[string]struct {
		members string
		want    v1alpha1.AgentInterface
	}{
		"1.0": {
			members: `"supportedInterfaces":[{` + url + `,"protocolBinding":"JSONRPC","protocolVersion":"1.0","tenant":"north"}]`,
			want:    v1alpha1.AgentInterface{URL: endpoint, ProtocolBinding: "JSONRPC", ProtocolVersion: "1.0", Tenant: "north"},
		},
		"1.0 with transport in place of protocolBinding": {
			members: `"supportedInterfaces":[{` + url + `,"transport":"HTTP+JSON","protocolVersion":"1.0"}]`,
			want:    agentInterface("HTTP+JSON", "1.0", endpoint),
		},
		"1.0 with the version on the card": {
			members: `"protocolVersion":"0.3.0","supportedInterfaces":[{` + url + `,"transport":"JSONRPC"}]`,
			want:    agentInterface("JSONRPC", "0.3", endpoint),
		},
		"1.0 without a version": {
			members: `"supportedInterfaces":[{` + url + `,"protocolBinding":"JSONRPC"}]`,
			want:    agentInterface("JSONRPC", "1.0", endpoint),
		},
		"0.3": {
			members: url + `,"protocolVersion":"0.3.0","preferredTransport":"JSONRPC"`,
			want:    agentInterface("JSONRPC", "0.3", endpoint),
		},
		"0.3 in snake case": {
			members: url + `,"protocol_version":"0.3.0","preferred_transport":"JSONRPC"`,
			want:    agentInterface("JSONRPC", "0.3", endpoint),
		},
		"0.3 that prefers gRPC": {
			members: `"url":"https://courses.example.com:8443","preferredTransport":"GRPC","protocolVersion":"0.3.0",` +
				`"additionalInterfaces":[null,{` + url + `,"transport":"JSONRPC"}]`,
			want: agentInterface("JSONRPC", "0.3", endpoint),
		},
		"0.2": {
			members: url + `,"protocolVersion":"0.2.5"`,
			want:    agentInterface("JSONRPC", "0.3", endpoint),
		},
		"0.2 without a version": {
			members: url,
			want:    agentInterface("JSONRPC", "0.3", endpoint),
		},
		"0.3 members with version 1.0": {
			members: url + `,"protocolVersion":"1.0"`,
			want:    agentInterface("JSONRPC", "1.0", endpoint),
		},
		"a mixture with one URL": {
			members: url + `,"protocolVersion":"1.0","supportedInterfaces":[{` + url + `,"protocolBinding":"HTTP+JSON"}]`,
			want:    agentInterface("HTTP+JSON", "1.0", endpoint),
		},
		"a mixture with an unknown binding": {
			members: url + `,"supportedInterfaces":[{"url":"wss://a.example.com","protocolBinding":"WS"}]`,
			want:    agentInterface("JSONRPC", "0.3", endpoint),
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			card := cardAt(t, "https://courses.example.com/card.json", tc.members)

			checkSelects(t, card, &v1alpha1.RemoteAgent{}, tc.want)
		})
	}
}

func TestSelectInterfaceNormalizesNames(t *testing.T) {
	tests := []struct {
		binding     string
		version     string
		wantBinding string
		wantVersion string
	}{
		{binding: "JSONRPC", version: "1", wantBinding: "JSONRPC", wantVersion: "1.0"},
		{binding: "JSON-RPC", version: "1.0", wantBinding: "JSONRPC", wantVersion: "1.0"},
		{binding: "json_rpc", version: "1.0.0", wantBinding: "JSONRPC", wantVersion: "1.0"},
		{binding: "jsonrpc", version: "v1.0", wantBinding: "JSONRPC", wantVersion: "1.0"},
		{binding: "JSONRPC", version: "1.1", wantBinding: "JSONRPC", wantVersion: "1.0"},
		{binding: "HTTP+JSON", version: "1.0", wantBinding: "HTTP+JSON", wantVersion: "1.0"},
		{binding: "HTTP_JSON", version: "1.0", wantBinding: "HTTP+JSON", wantVersion: "1.0"},
		{binding: "REST", version: "1.0", wantBinding: "HTTP+JSON", wantVersion: "1.0"},
		{binding: "gRPC", version: "1.0", wantBinding: "GRPC", wantVersion: "1.0"},
		{binding: "JSONRPC", version: "0.3", wantBinding: "JSONRPC", wantVersion: "0.3"},
		{binding: "JSONRPC", version: "0.3.0", wantBinding: "JSONRPC", wantVersion: "0.3"},
		{binding: "JSONRPC", version: "v0.2.6", wantBinding: "JSONRPC", wantVersion: "0.3"},
		{binding: "JSONRPC", version: "0.30", wantBinding: "JSONRPC", wantVersion: "0.3"},
	}

	for _, tc := range tests {
		t.Run(tc.binding+" "+tc.version, func(t *testing.T) {
			card := cardWithProtocol(t, tc.binding, tc.version)

			checkSelects(t, card, &v1alpha1.RemoteAgent{}, agentInterface(tc.wantBinding, tc.wantVersion, "https://a.example.com"))
		})
	}
}

func TestSelectInterfaceRefusesAnUnsupportedProtocol(t *testing.T) {
	for _, protocol := range []string{"JSONRPC 10.0", "JSONRPC 2.0", "GRPC 0.3", "HTTP+JSON 0.3", "HTTP-POST 1.0"} {
		t.Run(protocol, func(t *testing.T) {
			binding, version, _ := strings.Cut(protocol, " ")
			card := cardWithProtocol(t, binding, version)

			checkSelectsNothing(t, card, &v1alpha1.RemoteAgent{}, protocol+" at https://a.example.com: the operator speaks")
		})
	}
}

func TestSelectInterfaceResolvesURLs(t *testing.T) {
	tests := map[string]struct {
		cardURL string // defaults to httpsCardURL
		binding string // defaults to JSONRPC
		url     string
		want    string
	}{
		"an absolute URL is kept":         {url: "https://api.example.com/a2a", want: "https://api.example.com/a2a"},
		"a fragment is dropped":           {url: "https://api.example.com#a", want: "https://api.example.com"},
		"a path gets the card's origin":   {url: "/a2a", want: "https://tours.example.com/a2a"},
		"a path gets the card's port":     {cardURL: httpCardURL, url: "/a2a", want: "http://tours.example.com:8000/a2a"},
		"a path is relative to the card":  {url: "../a2a", want: "https://tours.example.com/a2a"},
		"a host inherits the card's TLS":  {url: "api.example.com/a2a", want: "https://api.example.com/a2a"},
		"a host inherits the card's http": {cardURL: httpCardURL, url: "api.example.com:8001/a2a", want: "http://api.example.com:8001/a2a"},

		"a gRPC host gets TLS":           {binding: "GRPC", url: "rpc.example.com", want: "https://rpc.example.com"},
		"a gRPC host and port get TLS":   {binding: "GRPC", url: "rpc.example.com:50051", want: "https://rpc.example.com:50051"},
		"a gRPC IPv6 address gets TLS":   {binding: "GRPC", url: "[2001:db8::7]:50051", want: "https://[2001:db8::7]:50051"},
		"a gRPC target becomes a URL":    {binding: "GRPC", url: "dns:///rpc.example.com:50051", want: "https://rpc.example.com:50051"},
		"the scheme grpcs becomes https": {binding: "GRPC", url: "grpcs://rpc.example.com", want: "https://rpc.example.com"},
		"the scheme grpc becomes http": {
			cardURL: httpCardURL,
			binding: "GRPC",
			url:     "grpc://rpc.example.com:50051",
			want:    "http://rpc.example.com:50051",
		},
		"gRPC on port 443 gets TLS although the card has none": {
			cardURL: httpCardURL,
			binding: "GRPC",
			url:     "rpc.example.com:443",
			want:    "https://rpc.example.com:443",
		},

		"http is upgraded if the card has TLS": {url: "http://tours.example.com/a2a", want: "https://tours.example.com/a2a"},
		"http on port 80 is upgraded too":      {url: "http://tours.example.com:80/a2a", want: "https://tours.example.com/a2a"},
		"http is kept if the card has no TLS": {
			cardURL: httpCardURL,
			url:     "http://tours.example.com/a2a",
			want:    "http://tours.example.com/a2a",
		},

		"localhost becomes the card's origin": {
			cardURL: httpCardURL,
			url:     "http://localhost:9000/a2a?v=2",
			want:    "http://tours.example.com:8000/a2a?v=2",
		},
		"the unspecified IPv4 address becomes the card's origin": {
			cardURL: httpCardURL,
			url:     "http://0.0.0.0:8000/",
			want:    "http://tours.example.com:8000/",
		},
		"the unspecified address becomes the origin of a local card too": {
			cardURL: "http://127.0.0.1:8000/.well-known/agent-card.json",
			url:     "http://0.0.0.0:8000/",
			want:    "http://127.0.0.1:8000/",
		},
		"the unspecified IPv6 address becomes the card's origin": {
			binding: "HTTP+JSON",
			url:     "http://[::]:8000",
			want:    "https://tours.example.com",
		},
		"a loopback address without a scheme becomes the card's origin": {
			url:  "127.0.0.1:8000/a2a",
			want: "https://tours.example.com/a2a",
		},
		"localhost may name the base URL behind a gateway": {
			cardURL: gatewayURL + wellKnown,
			url:     "http://localhost/tours",
			want:    gatewayURL,
		},
		"localhost may name a path next to the card": {
			cardURL: gatewayURL + "/card.json",
			url:     "http://localhost/tours/a2a",
			want:    gatewayURL + "/a2a",
		},
		"localhost is kept if the card is on this machine": {
			cardURL: "http://127.0.0.1:8000/card.json",
			url:     "http://localhost:8000",
			want:    "http://localhost:8000",
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			binding := cmp.Or(tc.binding, "JSONRPC")
			card := cardWithInterfaces(t, cmp.Or(tc.cardURL, httpsCardURL), agentInterface(binding, "1.0", tc.url))

			checkSelects(t, card, &v1alpha1.RemoteAgent{}, agentInterface(binding, "1.0", tc.want))
		})
	}
}

func TestSelectInterfaceRefusesAnUnusableURL(t *testing.T) {
	const ownMachine = "the agent's own machine"

	tests := map[string]struct {
		cardURL    string // defaults to httpsCardURL
		binding    string // defaults to JSONRPC
		url        string
		wantReason string
	}{
		"http on another port": {url: "http://tours.example.com:8000/a2a", wantReason: "its URL has no TLS"},
		"another scheme":       {url: "wss://tours.example.com", wantReason: "not an http or https URL"},
		"credentials":          {url: "https://me:s3cr3t@tours.example.com", wantReason: "https://tours.example.com: its URL has credentials"},
		"invalid syntax":       {url: "https://tours example com", wantReason: "can't be parsed"},
		"excessive length":     {url: "https://tours.example.com/" + strings.Repeat("a", maxURL), wantReason: "longer than 2048 bytes"},

		"localhost over gRPC":        {cardURL: httpCardURL, binding: "GRPC", url: "http://localhost:50051", wantReason: ownMachine},
		"localhost with credentials": {cardURL: httpCardURL, url: "http://me:s3cr3t@localhost", wantReason: "its URL has credentials"},
		"localhost with a secret":    {cardURL: httpCardURL, url: "http://localhost/ä/" + redacted, wantReason: "it contains a credential"},

		"localhost outside the base URL":      {cardURL: gatewayURL + wellKnown, url: "http://localhost/a2a", wantReason: ownMachine},
		"localhost at a similar path":         {cardURL: gatewayURL, url: "http://localhost/tours-admin", wantReason: ownMachine},
		"localhost that escapes the base URL": {cardURL: gatewayURL, url: "http://localhost/tours/%2e%2e/admin", wantReason: ownMachine},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			offered := agentInterface(cmp.Or(tc.binding, "JSONRPC"), "1.0", tc.url)
			card := cardWithInterfaces(t, cmp.Or(tc.cardURL, httpsCardURL), offered)

			checkSelectsNothing(t, card, &v1alpha1.RemoteAgent{}, tc.wantReason)
		})
	}
}

func TestSelectInterfaceTakesAVerifiedCardLiterally(t *testing.T) {
	agent := &v1alpha1.RemoteAgent{Spec: v1alpha1.RemoteAgentSpec{Verification: &v1alpha1.Verification{}}}
	card := cardAt(t, httpsCardURL, `"url":"http://localhost:8000/a2a"`)

	checkSelectsNothing(t, card, agent, "the agent's own machine")
}

func TestSelectInterfacePrefersProtocols(t *testing.T) {
	const endpoint = "https://a.example.com"
	jsonRPC := agentInterface("JSONRPC", "1.0", endpoint)
	rest := agentInterface("HTTP+JSON", "1.0", endpoint)
	gRPC := agentInterface("GRPC", "1.0", endpoint)
	legacy := agentInterface("JSONRPC", "0.3", endpoint)
	unknown := agentInterface("SOAP", "1.0", endpoint)

	tests := map[string]struct {
		offered []v1alpha1.AgentInterface
		inUse   *v1alpha1.AgentInterface
		want    v1alpha1.AgentInterface
	}{
		"the first supported interface wins": {
			offered: []v1alpha1.AgentInterface{unknown, gRPC, rest, jsonRPC},
			want:    gRPC,
		},
		"A2A 0.3 comes last": {
			offered: []v1alpha1.AgentInterface{legacy, rest, jsonRPC},
			want:    rest,
		},
		"A2A 0.3 is used if nothing else is supported": {
			offered: []v1alpha1.AgentInterface{unknown, legacy},
			want:    legacy,
		},
		"the endpoint in use stays": {
			offered: []v1alpha1.AgentInterface{rest, jsonRPC},
			inUse:   &jsonRPC,
			want:    jsonRPC,
		},
		"the endpoint in use stays when it gains A2A 1.0": {
			offered: []v1alpha1.AgentInterface{legacy, rest, jsonRPC},
			inUse:   &legacy,
			want:    jsonRPC,
		},
		"an endpoint that the card has dropped is replaced": {
			offered: []v1alpha1.AgentInterface{rest, gRPC},
			inUse:   &jsonRPC,
			want:    rest,
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			card := cardWithInterfaces(t, endpoint+"/card.json", tc.offered...)
			agent := &v1alpha1.RemoteAgent{Status: v1alpha1.RemoteAgentStatus{Endpoint: tc.inUse}}

			checkSelects(t, card, agent, tc.want)
		})
	}
}

// A card must not decide where credentials go.
func TestSelectInterfaceKeepsCredentialsAtTheCardsOrigin(t *testing.T) {
	endpoints := map[string]struct {
		url        string
		sameOrigin bool
	}{
		"another spelling of the origin": {url: "https://LEDGER.example.com:443/a2a", sameOrigin: true},
		"http that is upgraded":          {url: "http://ledger.example.com/a2a", sameOrigin: true},
		"a path":                         {url: "/a2a", sameOrigin: true},
		"another port":                   {url: "https://ledger.example.com:8443/a2a"},
		"a host with the same prefix":    {url: "https://ledger.example.com.evil.example/a2a"},
		"another host after two slashes": {url: "//evil.example/a2a"},
		"another host without a scheme":  {url: "evil.example/ledger.example.com"},
	}
	agents := map[string]struct {
		spec           v1alpha1.RemoteAgentSpec
		hasCredentials bool
	}{
		"no credentials": {},
		"a plain header": {
			spec: v1alpha1.RemoteAgentSpec{Headers: []v1alpha1.Header{{Value: "books"}}},
		},
		"authentication": {
			spec:           v1alpha1.RemoteAgentSpec{Authentication: &v1alpha1.Authentication{}},
			hasCredentials: true,
		},
		"a client certificate": {
			spec:           v1alpha1.RemoteAgentSpec{TLS: &v1alpha1.TLS{}},
			hasCredentials: true,
		},
		"a secret header": {
			spec:           v1alpha1.RemoteAgentSpec{Headers: []v1alpha1.Header{{SecretRef: &v1alpha1.KeyReference{}}}},
			hasCredentials: true,
		},
	}

	for endpointName, endpoint := range endpoints {
		for agentName, agent := range agents {
			t.Run(endpointName+" with "+agentName, func(t *testing.T) {
				card := cardAt(t, "https://ledger.example.com/card.json", fmt.Sprintf(`"url":%q`, endpoint.url))

				selected, err := SelectInterface(card, &v1alpha1.RemoteAgent{Spec: agent.spec})

				if agent.hasCredentials && !endpoint.sameOrigin {
					assert.Contains(t, "error", fmt.Sprint(err), "set spec.interfaces")
					return
				}
				checkErrorIs(t, err, nil)
				assert.Equal(t, "binding", selected.ProtocolBinding, "JSONRPC")
			})
		}
	}
}

// An agent behind a TLS proxy sees requests without TLS, and writes that into its card. Messages must not go out in clear text.
func TestSelectInterfaceBehindATLSProxy(t *testing.T) {
	t.Run("the default port is upgraded to https", func(t *testing.T) {
		card, agent := fetchCardOverTLS(t, `{"name":"Tours","url":"http://127.0.0.1/a2a"}`)

		checkSelects(t, card, agent, agentInterface("JSONRPC", "0.3", "https://127.0.0.1/a2a"))
	})

	t.Run("another port is refused", func(t *testing.T) {
		card, agent := fetchCardOverTLS(t, `{"name":"Tours","url":"http://127.0.0.1:8080/a2a"}`)

		checkSelectsNothing(t, card, agent, "its URL has no TLS")
	})
}

// The Go SDK's server publishes one card for clients of both versions.
func TestSelectInterfaceOfTheSDKsCard(t *testing.T) {
	handler := a2asrv.NewAgentCardHandler(a2av0.NewStaticAgentCardProducer(&a2a.AgentCard{
		Name: "both",
		SupportedInterfaces: []*a2a.AgentInterface{
			{URL: "https://both.example.com/old", ProtocolBinding: a2a.TransportProtocolJSONRPC, ProtocolVersion: "0.3"},
			{URL: "https://both.example.com/new", ProtocolBinding: a2a.TransportProtocolJSONRPC, ProtocolVersion: "1.0"},
		},
	}))
	agent := remoteAgent(serveURL(t, handler.ServeHTTP))

	card, err := fetchPublicCard(t, agent, CardOptions{})
	if err != nil {
		t.Fatalf("FetchCard failed: %v", err)
	}

	checkSelects(t, card, agent, agentInterface("JSONRPC", "1.0", "https://both.example.com/new"))
}

// FuzzCard checks that credentials stay at the card's origin, and that the texts in the status are short and harmless.
func FuzzCard(f *testing.F) {
	seeds := []string{
		``,
		`null`,
		simpleCard,
		`{"name":7,"supportedInterfaces":7,"capabilities":[],"skills":{}}`,
		`{"supportedInterfaces":[null,{"url":"https://AGENT.example.com:443","protocolBinding":"GRPC","tenant":"t"}]}`,
		`{"supportedInterfaces":[{"url":"agent.example.com:443","protocolBinding":"GRPC"},{"url":"https://u:p@agent.example.com/?q"}]}`,
		`{"url":"http://agent.example.com","protocolVersion":"0.3.0","additionalInterfaces":[{"url":"//other","transport":"REST"}]}`,
		`{"skills":[{"id":"a\u202e","tags":["\u0007"]}],"capabilities":{"extensions":[{"uri":"x\u0007","required":true}]}}`,
	}
	for _, seed := range seeds {
		f.Add([]byte(seed))
	}
	agent := &v1alpha1.RemoteAgent{Spec: v1alpha1.RemoteAgentSpec{Authentication: &v1alpha1.Authentication{}}}

	f.Fuzz(func(t *testing.T, document []byte) {
		card, err := decode.AgentCard(document)
		if err != nil {
			return
		}
		for _, text := range statusTexts(card.Status) {
			checkSafeForStatus(t, text)
		}

		card.Status.URL = "https://agent.example.com/card.json"
		selected, err := SelectInterface(card, agent)
		if err != nil {
			checkSafeForStatus(t, err.Error())
			return
		}

		endpoint, err := url.Parse(selected.URL)
		if err != nil {
			t.Fatalf("parsing the selected URL: %v", err)
		}
		assert.Equal(t, "scheme", endpoint.Scheme, "https")
		assert.Equal(t, "host", strings.ToLower(endpoint.Hostname()), "agent.example.com")
	})
}

func agentInterface(binding, version, endpoint string) v1alpha1.AgentInterface {
	return v1alpha1.AgentInterface{URL: endpoint, ProtocolBinding: binding, ProtocolVersion: version}
}

// cardAt returns a card with the given JSON members, as if it had been read from cardURL.
func cardAt(t *testing.T, cardURL, members string) *Card {
	t.Helper()

	card := mustDecodeCard(t, `{"name":"Courses","skills":[],`+members+`}`)
	card.Status.URL = cardURL

	return card
}

func cardWithInterfaces(t *testing.T, cardURL string, offered ...v1alpha1.AgentInterface) *Card {
	t.Helper()

	var entries []string
	for _, iface := range offered {
		entry := fmt.Sprintf(`{"url":%q,"protocolBinding":%q,"protocolVersion":%q}`, iface.URL, iface.ProtocolBinding, iface.ProtocolVersion)
		entries = append(entries, entry)
	}

	return cardAt(t, cardURL, `"supportedInterfaces":[`+strings.Join(entries, ",")+`]`)
}

// cardWithProtocol returns a card that offers one protocol at https://a.example.com.
func cardWithProtocol(t *testing.T, binding, version string) *Card {
	t.Helper()

	members := fmt.Sprintf(`"url":"https://a.example.com","preferredTransport":%q,"protocolVersion":%q`, binding, version)
	return cardAt(t, "https://a.example.com/card.json", members)
}

func fetchCardOverTLS(t *testing.T, document string) (*Card, *v1alpha1.RemoteAgent) {
	t.Helper()

	_, server := newUnstartedAgent(t, respondWith(200, document))
	server.StartTLS()
	roots := x509.NewCertPool()
	roots.AddCert(server.Certificate())
	network := Network{TLS: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}}

	agent := remoteAgent(server.URL)
	card, err := FetchCard(t.Context(), network, agent, auth.Credentials{}, CardOptions{})
	if err != nil {
		t.Fatalf("FetchCard failed: %v", err)
	}

	return card, agent
}

func checkSelects(t *testing.T, card *Card, agent *v1alpha1.RemoteAgent, want v1alpha1.AgentInterface) {
	t.Helper()

	got, err := SelectInterface(card, agent)
	if err != nil {
		t.Fatalf("SelectInterface failed: %v", err)
	}

	assert.Equal(t, "interface", got, want)
}

// checkSelectsNothing checks that SelectInterface fails with the reason and a remedy, and shows no password.
func checkSelectsNothing(t *testing.T, card *Card, agent *v1alpha1.RemoteAgent, wantReason string) {
	t.Helper()
	const wantPrefix = "no usable interface"

	got, err := SelectInterface(card, agent)
	if err == nil {
		t.Fatalf("got the interface %+v, want an error", got)
	}

	if !strings.HasPrefix(err.Error(), wantPrefix) {
		t.Errorf("error is %q, want it to start with %q", err, wantPrefix)
	}
	assert.Contains(t, "error", err.Error(), wantReason)
	assert.Contains(t, "error", err.Error(), "set spec.interfaces")
	assert.Omits(t, "error", err.Error(), "s3cr3t")
	assert.Equal(t, "URL", got.URL, "")
}

// statusTexts returns the texts that the agent chose in a card's status.
func statusTexts(card v1alpha1.CardStatus) []string {
	texts := append([]string{card.Name, card.Version}, card.RequiredExtensions...)
	for _, skill := range card.Skills {
		texts = slices.Concat(texts, []string{skill.ID, skill.Name, skill.Description}, skill.Tags, skill.Examples)
	}
	for _, iface := range card.Interfaces {
		texts = append(texts, iface.URL, iface.ProtocolBinding, iface.ProtocolVersion)
	}

	return texts
}

func checkSafeForStatus(t *testing.T, text string) {
	t.Helper()

	checkAtMost(t, "bytes in a text", len(text), 1024)
	if !utf8.ValidString(text) || strings.ContainsFunc(text, unicode.IsControl) {
		t.Errorf("got the text %q, want valid UTF-8 without control characters", text)
	}
}
