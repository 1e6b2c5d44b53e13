// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"crypto/ed25519"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

// newIdentifier returns a function that names the sender of a request with Authorization headers; "" if it is refused.
func newIdentifier(t *testing.T, flags string) func(headers ...string) string {
	t.Helper()
	o, err := parse(strings.Fields("--upstream=http://a --store=memory "+flags), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	identify, err := o.newPrincipalFunc(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return func(headers ...string) string {
		if name, err := identify(&http.Request{RemoteAddr: "[::ffff:10.1.2.3]:1", Header: http.Header{"Authorization": headers}}); err == nil {
			return name
		}
		return ""
	}
}

type claims = map[string]any

func newIssuer(t *testing.T) (keys string, sign func(claims) string) {
	t.Helper()
	public, private, _ := ed25519.GenerateKey(nil)
	set, _ := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: public}}})
	signer, _ := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: private}, nil)
	return string(set), func(changes claims) string {
		token, err := jwt.Signed(signer).
			Claims(claims{"iss": "i", "aud": "a", "sub": "alice", "exp": time.Now().Unix() + 3600}).Claims(changes).Serialize()
		if err != nil {
			t.Fatal(err)
		}
		return "bearer " + token
	}
}

const jwtFlags = "--principal=jwt --jwt-issuer=i --jwt-audience=a "

func TestOnlyValidTokenNamesSender(t *testing.T) {
	keys, sign := newIssuer(t)
	_, forge := newIssuer(t)
	published := serve(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, keys) })
	for _, source := range []string{"--jwks-file=" + writeFile(t, keys), "--jwks-url=" + published} {
		identify, valid := newIdentifier(t, jwtFlags+source), sign(nil)
		if got := identify(valid); got != "jwt:i|alice" {
			t.Errorf("%s: the sender is %q", source, got)
		}
		for name, headers := range map[string][]string{
			"other key":      {forge(nil)},
			"other issuer":   {sign(claims{"iss": "x"})},
			"other audience": {sign(claims{"aud": "x"})},
			"expired":        {sign(claims{"exp": 1})},
			"not yet valid":  {sign(claims{"nbf": time.Now().Unix() + 3000})},
			"no subject":     {sign(claims{"sub": ""})},
			"unsigned":       {"Bearer eyJhbGciOiJub25lIn0." + strings.Split(valid, ".")[1] + "."},
			"none":           {},
			"basic":          {"Basic eDp5"},
			"two":            {valid, valid},
		} {
			if got := identify(headers...); got != "" {
				t.Errorf("%s, %s: accepted as %s", source, name, got)
			}
		}
	}
}

func TestClientStandsForAMissingAudience(t *testing.T) {
	keys, sign := newIssuer(t)
	identify := newIdentifier(t, "--principal=jwt --jwt-issuer=i --jwt-audience=shop,books, --jwks-file="+writeFile(t, keys))
	for name, c := range map[string]struct {
		claims claims
		want   string
	}{
		"listed client":                 {claims{"aud": []string{}, "client_id": "books"}, "jwt:i|alice"},
		"other client":                  {claims{"aud": []string{}, "client_id": "travel"}, ""},
		"neither audience nor client":   {claims{"aud": []string{}}, ""},
		"listed client, other audience": {claims{"aud": "bank", "client_id": "books"}, ""},
	} {
		if got := identify(sign(c.claims)); got != c.want {
			t.Errorf("%s: the sender is %q, want %q", name, got, c.want)
		}
	}
}

func TestKeyFileIsReloadedUnlessInvalid(t *testing.T) {
	oldKeys, signOld := newIssuer(t)
	newKeys, signNew := newIssuer(t)
	file := writeFile(t, oldKeys)
	identify := newIdentifier(t, jwtFlags+"--jwks-file="+file)
	for i, content := range []string{oldKeys, newKeys, "{"} {
		if err := errors.Join(os.WriteFile(file, []byte(content), 0o600), os.Chtimes(file, time.Time{}, time.Unix(int64(i+1), 0))); err != nil {
			t.Fatal(err)
		}
		if (identify(signOld(nil)) != "") != (i == 0) || (identify(signNew(nil)) != "") != (i > 0) {
			t.Errorf("version %d of the file: the wrong key is valid", i)
		}
	}
}

func TestPrincipalHeaderNeedsTrustedProxyAndOneValue(t *testing.T) {
	const flags = "--principal=header --principal-header=Authorization --trusted-proxies="
	trusted, untrusted := newIdentifier(t, flags+"10.1.0.0/16"), newIdentifier(t, flags+"10.2.0.0/16")
	if got := trusted("alice") + trusted() + trusted("") + trusted("bob", "eve") + untrusted("mallory"); got != "header:alice" {
		t.Errorf("accepted %s", got)
	}
}

func TestCredentialPrincipalIsKeyedHash(t *testing.T) {
	names := map[string]bool{"": true}
	for _, key := range []string{"a", "b"} {
		identify := newIdentifier(t, "--principal=credential --principal-key-file="+writeFile(t, strings.Repeat(key, 32)))
		for _, credential := range []string{"Bearer secret", "Basic secret"} {
			name := identify(credential)
			if names[name] || name != identify(credential) || strings.Contains(name, "secret") || identify()+identify(credential, "x") != "" {
				t.Errorf("key %s, %s: the sender is %q", key, credential, name)
			}
			names[name] = true
		}
	}
}

func TestCertificateNamesSenderByURIOrSubject(t *testing.T) {
	subject := pkix.Name{CommonName: "alice"}
	for want, leaf := range map[string]*x509.Certificate{
		"mtls:uri:spiffe://a":   {Subject: subject, URIs: []*url.URL{{Scheme: "spiffe", Host: "a"}}},
		"mtls:subject:CN=alice": {Subject: subject},
		"":                      {},
	} {
		got, err := certificatePrincipal(&http.Request{TLS: &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{leaf}}}})
		if got != want || (err != nil) != (want == "") {
			t.Errorf("got %q, %v, want %q", got, err, want)
		}
	}
}

// A renewed token would be another sender, whose replay of a message would run again.
func TestCredentialPrincipalRefusesTokenThatExpires(t *testing.T) {
	agent := startAgent(t, nil)
	proxy := startProxy(t, agent.url, "--principal=credential", "--principal-key-file="+writeFile(t, strings.Repeat("k", 32)))
	_, sign := newIssuer(t)
	refusal := rpc.send(t, proxy, hello, "Authorization", sign(nil))
	if refusal.status != http.StatusUnauthorized || !strings.Contains(refusal.get("error.message"), "--principal=jwt") {
		t.Errorf("got %v, want a refusal that names --principal=jwt", refusal)
	}
	agent.wantExecutions(t, 0)

	const withoutExpiry = "Bearer eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJhIn0.c2ln"
	rpc.send(t, proxy, hello, "Authorization", withoutExpiry).task(t)
}
