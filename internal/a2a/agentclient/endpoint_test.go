// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2acompat/a2av0"
	"github.com/a2aproject/a2a-go/v2/a2asrv"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
)

// selectFrom returns the interface of a card that was read from a URL, as "binding version URL", or the error.
func selectFrom(t *testing.T, source, members string, ra *v1alpha1.RemoteAgent) string {
	t.Helper()
	card, err := decodeCard([]byte(`{"name":"Courses","skills":[],` + members + `}`))
	if err != nil {
		t.Fatal(err)
	}
	card.Status.URL = source
	i, err := SelectInterface(card, ra)
	if err != nil {
		if !strings.Contains(err.Error(), "set spec.interfaces") {
			t.Errorf("the error names no remedy: %v", err)
		}
		return err.Error()
	}
	return strings.TrimSpace(strings.Join([]string{i.ProtocolBinding, i.ProtocolVersion, i.URL, i.Tenant}, " "))
}

func TestSelectInterfaceOfAnyVersion(t *testing.T) {
	const at, rpc = `"url":"https://courses.example.com/rpc"`, " https://courses.example.com/rpc"
	for _, c := range []struct{ name, members, want string }{
		{"1.0", `"supportedInterfaces":[{` + at + `,"protocolBinding":"JSONRPC","protocolVersion":"1.0","tenant":"north"}]`,
			"JSONRPC 1.0" + rpc + " north"},
		{"1.0 with the member transport", `"supportedInterfaces":[{` + at + `,"transport":"HTTP+JSON","protocolVersion":"1.0"}]`,
			"HTTP+JSON 1.0" + rpc},
		{"1.0 with the version of the card", `"protocolVersion":"0.3.0","supportedInterfaces":[{` + at + `,"transport":"JSONRPC"}]`,
			"JSONRPC 0.3" + rpc},
		{"1.0 without a version", `"supportedInterfaces":[{` + at + `,"protocolBinding":"JSONRPC"}]`, "JSONRPC 1.0" + rpc},
		{"0.3", at + `,"protocolVersion":"0.3.0","preferredTransport":"JSONRPC"`, "JSONRPC 0.3" + rpc},
		{"0.3 in snake case", at + `,"protocol_version":"0.3.0","preferred_transport":"JSONRPC"`, "JSONRPC 0.3" + rpc},
		{"0.3 that prefers gRPC", `"url":"https://courses.example.com:8443","preferredTransport":"GRPC","protocolVersion":"0.3.0",` +
			`"additionalInterfaces":[null,{` + at + `,"transport":"JSONRPC"}]`, "JSONRPC 0.3" + rpc},
		{"0.2", at + `,"protocolVersion":"0.2.5"`, "JSONRPC 0.3" + rpc},
		{"0.2 without a version", at, "JSONRPC 0.3" + rpc},
		{"0.3 members with version 1.0", at + `,"protocolVersion":"1.0"`, "JSONRPC 1.0" + rpc},
		{"a mixture with one URL", at + `,"protocolVersion":"1.0","supportedInterfaces":[{` + at + `,"protocolBinding":"HTTP+JSON"}]`,
			"HTTP+JSON 1.0" + rpc},
		{"a mixture with an unknown binding", at + `,"supportedInterfaces":[{"url":"wss://a.example.com","protocolBinding":"WS"}]`,
			"JSONRPC 0.3" + rpc},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := selectFrom(t, "https://courses.example.com/card.json", c.members, &v1alpha1.RemoteAgent{}); got != c.want {
				t.Errorf("got  %s\nwant %s", got, c.want)
			}
		})
	}
}

func TestSelectInterfaceNormalizesNames(t *testing.T) {
	for names, want := range map[string]string{
		"JSONRPC 1": "JSONRPC 1.0", "JSON-RPC 1.0": "JSONRPC 1.0", "json_rpc 1.0.0": "JSONRPC 1.0",
		"jsonrpc v1.0": "JSONRPC 1.0", "JSONRPC 1.1": "JSONRPC 1.0",
		"HTTP+JSON 1.0": "HTTP+JSON 1.0", "HTTP_JSON 1.0": "HTTP+JSON 1.0", "REST 1.0": "HTTP+JSON 1.0", "gRPC 1.0": "GRPC 1.0",
		"JSONRPC 0.3": "JSONRPC 0.3", "JSONRPC 0.3.0": "JSONRPC 0.3", "JSONRPC v0.2.6": "JSONRPC 0.3",
		"JSONRPC 0.1.0": "JSONRPC 0.3", "JSONRPC 0.30": "JSONRPC 0.3", "JSONRPC 10.0": "", "JSONRPC 2.0": "",
		"GRPC 0.3": "", "HTTP+JSON 0.3": "", "HTTP-POST 1.0": "",
	} {
		binding, version, _ := strings.Cut(names, " ")
		members := fmt.Sprintf(`"url":"https://a.example.com","preferredTransport":%q,"protocolVersion":%q`, binding, version)
		if want += " https://a.example.com"; want[0] == ' ' {
			want = names + " at https://a.example.com: the operator speaks"
		}
		if got := selectFrom(t, "https://a.example.com/card.json", members, &v1alpha1.RemoteAgent{}); !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", names, got, want)
		}
	}
}

func TestSelectInterfaceResolvesURLs(t *testing.T) {
	const secure, plain = "https://tours.example.com" + wellKnown, "http://tours.example.com:8000" + wellKnown
	const gateway, unreachable = "https://example.com/tours", "the agent's own machine"
	for _, c := range []struct{ name, source, binding, url, want string }{
		{"absolute", secure, "JSONRPC", "https://api.example.com/a2a", "https://api.example.com/a2a"},
		{"with a fragment", secure, "JSONRPC", "https://api.example.com#a", "https://api.example.com"},
		{"relative", secure, "JSONRPC", "/a2a", "https://tours.example.com/a2a"},
		{"relative to a port", plain, "JSONRPC", "/a2a", "http://tours.example.com:8000/a2a"},
		{"relative to the card", secure, "JSONRPC", "../a2a", "https://tours.example.com/a2a"},
		{"without a scheme", secure, "JSONRPC", "api.example.com/a2a", "https://api.example.com/a2a"},
		{"without a scheme, card over http", plain, "JSONRPC", "api.example.com:8001/a2a", "http://api.example.com:8001/a2a"},
		{"gRPC host and port", secure, "GRPC", "rpc.example.com:50051", "https://rpc.example.com:50051"},
		{"gRPC host and port, card over http", plain, "GRPC", "rpc.example.com:443", "https://rpc.example.com:443"},
		{"gRPC host", secure, "GRPC", "rpc.example.com", "https://rpc.example.com"},
		{"gRPC IPv6 address", secure, "GRPC", "[2001:db8::7]:50051", "https://[2001:db8::7]:50051"},
		{"gRPC target", secure, "GRPC", "dns:///rpc.example.com:50051", "https://rpc.example.com:50051"},
		{"gRPC scheme with TLS", secure, "GRPC", "grpcs://rpc.example.com", "https://rpc.example.com"},
		{"gRPC scheme without TLS", plain, "GRPC", "grpc://rpc.example.com:50051", "http://rpc.example.com:50051"},
		{"http, card over https", secure, "JSONRPC", "http://tours.example.com/a2a", "https://tours.example.com/a2a"},
		{"http with port 80, card over https", secure, "JSONRPC", "http://tours.example.com:80/a2a", "https://tours.example.com/a2a"},
		{"http with another port, card over https", secure, "JSONRPC", "http://tours.example.com:8000/a2a", "its URL has no TLS"},
		{"http, card over http", plain, "JSONRPC", "http://tours.example.com/a2a", "http://tours.example.com/a2a"},
		{"localhost", plain, "JSONRPC", "http://localhost:9000/a2a?v=2", "http://tours.example.com:8000/a2a?v=2"},
		{"all addresses", plain, "JSONRPC", "http://0.0.0.0:8000/", "http://tours.example.com:8000/"},
		{"all IPv6 addresses, card over https", secure, "HTTP+JSON", "http://[::]:8000", "https://tours.example.com"},
		{"loopback without a scheme", secure, "JSONRPC", "127.0.0.1:8000/a2a", "https://tours.example.com/a2a"},
		{"localhost over gRPC", plain, "GRPC", "http://localhost:50051", unreachable},
		{"localhost with credentials", plain, "JSONRPC", "http://me:s3cr3t@localhost", "its URL has credentials"},
		{"localhost with a redacted secret", plain, "JSONRPC", "http://localhost/ä/" + redacted, "it contains a credential"},
		{"localhost at the base URL", gateway + wellKnown, "JSONRPC", "http://localhost/tours", gateway},
		{"localhost next to the card", gateway + "/card.json", "JSONRPC", "http://localhost/tours/a2a", gateway + "/a2a"},
		{"localhost outside the base URL", gateway + wellKnown, "JSONRPC", "http://localhost/a2a", unreachable},
		{"localhost at a similar path", gateway, "JSONRPC", "http://localhost/tours-admin", unreachable},
		{"localhost that escapes the base URL", gateway, "JSONRPC", "http://localhost/tours/%2e%2e/admin", unreachable},
		{"localhost of this machine", "http://127.0.0.1:8000/card.json", "JSONRPC", "http://localhost:8000", "http://localhost:8000"},
		{"another scheme", secure, "JSONRPC", "wss://tours.example.com", "not an http or https URL"},
		{"credentials", secure, "JSONRPC", "https://me:s3cr3t@tours.example.com", "https://tours.example.com: its URL has credentials"},
		{"no URL at all", secure, "JSONRPC", "https://tours example com", "can't be parsed"},
		{"too long", secure, "JSONRPC", "https://tours.example.com/" + strings.Repeat("a", maxURL), "longer than 2048 bytes"},
	} {
		t.Run(c.name, func(t *testing.T) {
			members := fmt.Sprintf(`"supportedInterfaces":[{"url":%q,"protocolBinding":%q,"protocolVersion":"1.0"}]`, c.url, c.binding)
			got := selectFrom(t, c.source, members, &v1alpha1.RemoteAgent{})
			isError := strings.HasPrefix(got, "the agent card offers no usable interface")
			isRight := got == c.binding+" 1.0 "+c.want || isError && strings.Contains(got, c.want)
			if !isRight || strings.Contains(got, "s3cr3t") {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
}

func TestSelectInterfaceTakesAVerifiedCardLiterally(t *testing.T) {
	ra := &v1alpha1.RemoteAgent{Spec: v1alpha1.RemoteAgentSpec{Verification: &v1alpha1.Verification{}}}

	got := selectFrom(t, "https://tours.example.com"+wellKnown, `"url":"http://localhost:8000/a2a"`, ra)
	if !strings.Contains(got, "the agent's own machine") {
		t.Errorf("got %s, want a refusal", got)
	}
}

func TestSelectInterfacePrefersProtocols(t *testing.T) {
	entry := func(binding, version string) string {
		return fmt.Sprintf(`{"url":"https://a.example.com","protocolBinding":%q,"protocolVersion":%q}`, binding, version)
	}
	old, rpc, rest, grpc := entry("JSONRPC", "0.3"), entry("JSONRPC", "1.0"), entry("HTTP+JSON", "1.0"), entry("GRPC", "1.0")
	for want, list := range map[string][]string{
		"JSONRPC 1.0":   {old, grpc, rest, rpc},
		"HTTP+JSON 1.0": {grpc, old, rest},
		"GRPC 1.0":      {old, grpc},
		"JSONRPC 0.3":   {entry("SOAP", "1.0"), old},
	} {
		members := `"supportedInterfaces":[` + strings.Join(list, ",") + `]`
		got := selectFrom(t, "https://a.example.com/card.json", members, &v1alpha1.RemoteAgent{})
		if got != want+" https://a.example.com" {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// A card must not decide where credentials go.
func TestSelectInterfaceKeepsCredentialsAtTheCardsOrigin(t *testing.T) {
	for _, c := range []struct {
		url  string
		same bool
	}{
		{"https://LEDGER.example.com:443/a2a", true},
		{"http://ledger.example.com/a2a", true}, // is used with https
		{"/a2a", true},
		{"https://ledger.example.com:8443/a2a", false},
		{"https://ledger.example.com.evil.example/a2a", false},
		{"//evil.example/a2a", false},
		{"evil.example/ledger.example.com", false},
	} {
		for name, ra := range map[string]*v1alpha1.RemoteAgent{
			"no credentials": {}, "authentication": {Spec: v1alpha1.RemoteAgentSpec{Authentication: &v1alpha1.Authentication{}}},
			"a client certificate": {Spec: v1alpha1.RemoteAgentSpec{TLS: &v1alpha1.TLS{}}},
			"a secret header":      {Spec: v1alpha1.RemoteAgentSpec{Headers: []v1alpha1.Header{{SecretRef: &v1alpha1.KeyReference{}}}}},
			"a plain header":       {Spec: v1alpha1.RemoteAgentSpec{Headers: []v1alpha1.Header{{Value: "books"}}}},
		} {
			got := selectFrom(t, "https://ledger.example.com/card.json", fmt.Sprintf(`"url":%q`, c.url), ra)
			if strings.HasPrefix(got, "JSONRPC") != (c.same || name == "no credentials" || name == "a plain header") {
				t.Errorf("%s with %s: %s", c.url, name, got)
			}
		}
	}
}

// An agent behind a TLS proxy sees requests without TLS, and writes that into its card. Messages must not go out in clear text.
func TestSelectInterfaceBehindATLSProxy(t *testing.T) {
	for written, want := range map[string]string{"http://127.0.0.1/a2a": "https://127.0.0.1/a2a", "http://127.0.0.1:8080/a2a": ""} {
		s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = fmt.Fprintf(w, `{"name":"Tours","url":%q}`, written)
		}))
		defer s.Close()
		authorities := x509.NewCertPool()
		authorities.AddCert(s.Certificate())
		ra := remoteAgent(s.URL)
		network := Network{TLS: &tls.Config{RootCAs: authorities, MinVersion: tls.VersionTLS12}}
		card, err := FetchCard(t.Context(), network, ra, auth.Credentials{}, CardOptions{})
		if err != nil {
			t.Fatal(err)
		}
		if i, err := SelectInterface(card, ra); i.URL != want || (err == nil) != (want != "") {
			t.Errorf("%s: got %+v, %v, want %q", written, i, err, want)
		}
	}
}

// The Go SDK's server publishes one card for clients of both versions.
func TestSelectInterfaceOfTheSDKsCard(t *testing.T) {
	s := httptest.NewServer(a2asrv.NewAgentCardHandler(a2av0.NewStaticAgentCardProducer(&a2a.AgentCard{
		Name: "both", SupportedInterfaces: []*a2a.AgentInterface{
			{URL: "https://both.example.com/old", ProtocolBinding: a2a.TransportProtocolJSONRPC, ProtocolVersion: "0.3"},
			{URL: "https://both.example.com/new", ProtocolBinding: a2a.TransportProtocolJSONRPC, ProtocolVersion: "1.0"},
		}})))
	defer s.Close()
	ra := remoteAgent(s.URL)
	card, err := FetchCard(t.Context(), Network{}, ra, auth.Credentials{}, CardOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if i, err := SelectInterface(card, ra); err != nil || i.URL != "https://both.example.com/new" || i.ProtocolVersion != "1.0" {
		t.Errorf("got %+v, %v", i, err)
	}
}

// FuzzCard requires that credentials stay at the card's origin, and that texts in status are short and harmless.
func FuzzCard(f *testing.F) {
	for _, document := range []string{
		``, `null`, `{"name":7,"supportedInterfaces":7,"capabilities":[],"skills":{}}`, simpleCard,
		`{"supportedInterfaces":[null,{"url":"https://AGENT.example.com:443","protocolBinding":"GRPC","tenant":"t"}]}`,
		`{"supportedInterfaces":[{"url":"agent.example.com:443","protocolBinding":"GRPC"},{"url":"https://u:p@agent.example.com/?q"}]}`,
		`{"url":"http://agent.example.com","protocolVersion":"0.3.0","additionalInterfaces":[{"url":"//other","transport":"REST"}]}`,
		`{"skills":[{"id":"a\u202e","tags":["\u0007"]}],"capabilities":{"extensions":[{"uri":"x\u0007","required":true}]}}`,
	} {
		f.Add([]byte(document))
	}
	ra := &v1alpha1.RemoteAgent{Spec: v1alpha1.RemoteAgentSpec{Authentication: &v1alpha1.Authentication{}}}
	f.Fuzz(func(t *testing.T, document []byte) {
		card, err := decodeCard(document)
		if err != nil {
			return
		}
		texts := append([]string{card.Status.Name, card.Status.Version}, card.Status.RequiredExtensions...)
		for _, s := range card.Status.Skills {
			texts = append(append(append(texts, s.ID, s.Name, s.Description), s.Tags...), s.Examples...)
		}
		for _, i := range card.Status.Interfaces {
			texts = append(texts, i.URL, i.ProtocolBinding, i.ProtocolVersion)
		}
		card.Status.URL = "https://agent.example.com/card.json"
		i, err := SelectInterface(card, ra)
		if err != nil {
			texts = append(texts, err.Error())
		} else if u, err := url.Parse(i.URL); err != nil || u.Scheme+" "+strings.ToLower(u.Hostname()) != "https agent.example.com" {
			t.Errorf("credentials go to %+v, %v", i, err)
		}
		for _, text := range texts {
			if len(text) > 1024 || !utf8.ValidString(text) || strings.ContainsFunc(text, unicode.IsControl) {
				t.Errorf("status has a text of %d bytes: %q", len(text), text)
			}
		}
	})
}
