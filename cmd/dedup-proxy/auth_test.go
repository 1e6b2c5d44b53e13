// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"
)

func TestPrincipalHeaderNeedsTrustedProxyAndOneValue(t *testing.T) {
	tests := map[string]struct {
		trustedProxies string
		values         []string
		want           string
	}{
		"accepts one value from a trusted proxy": {trustedProxies: "10.1.0.0/16", values: []string{"alice"}, want: "header:alice"},
		"refuses a missing header":               {trustedProxies: "10.1.0.0/16", want: refused},
		"refuses an empty value":                 {trustedProxies: "10.1.0.0/16", values: []string{""}, want: refused},
		"refuses two values":                     {trustedProxies: "10.1.0.0/16", values: []string{"bob", "eve"}, want: refused},
		"refuses another peer":                   {trustedProxies: "10.2.0.0/16", values: []string{"mallory"}, want: refused},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			identify := newIdentifier(t, "--principal=header --principal-header=Authorization --trusted-proxies="+tc.trustedProxies)

			wantSender(t, identify(tc.values...), tc.want)
		})
	}
}

func TestCredentialPrincipalIsKeyedHash(t *testing.T) {
	identify := newIdentifier(t, credentialFlags(t, "a"))
	sender := identify("Bearer secret")
	if sender == refused {
		t.Fatal("a credential is refused, want a sender")
	}

	t.Run("is the same for the same credential", func(t *testing.T) {
		wantSender(t, identify("Bearer secret"), sender)
	})

	t.Run("hides the credential", func(t *testing.T) {
		if strings.Contains(sender, "secret") {
			t.Errorf("the sender is %q, want it without the credential", sender)
		}
	})

	t.Run("differs by credential and by key", func(t *testing.T) {
		identifyWithOtherKey := newIdentifier(t, credentialFlags(t, "b"))

		senders := []string{sender, identify("Basic secret"), identifyWithOtherKey("Bearer secret"), identifyWithOtherKey("Basic secret")}

		if slices.Contains(senders, refused) {
			t.Errorf("the senders are %q, want none refused", senders)
		}
		if distinct := slices.Compact(slices.Sorted(slices.Values(senders))); len(distinct) != len(senders) {
			t.Errorf("the senders are %q, want all to differ", senders)
		}
	})

	t.Run("needs a credential", func(t *testing.T) {
		wantSender(t, identify(), refused)
	})

	t.Run("refuses two credentials", func(t *testing.T) {
		wantSender(t, identify("Bearer secret", "x"), refused)
	})
}

// A renewed token would be another sender, whose replay of a message would run again.
func TestCredentialPrincipalRefusesTokenThatExpires(t *testing.T) {
	agent := &fakeAgent{}
	proxy := startProxy(t, serve(t, agent), strings.Fields(credentialFlags(t, "k"))...)
	sender := client{authorization: newIssuer(t).sign(t, nil)}

	resp := sender.send(t, proxy, "m-1", "hello")

	if resp.status != http.StatusUnauthorized {
		t.Errorf("got %+v, want HTTP 401", resp)
	}
	if got := gjson.Get(resp.body, "error.message").Str; !strings.Contains(got, "--principal=jwt") {
		t.Errorf("got the error %q, want one that names --principal=jwt", got)
	}
	agent.wantTasks(t, 0)
}

func TestCredentialPrincipalAcceptsTokenWithoutExpiry(t *testing.T) {
	proxy := startProxy(t, serve(t, &fakeAgent{}), strings.Fields(credentialFlags(t, "k"))...)
	sender := client{authorization: "Bearer eyJhbGciOiJIUzI1NiJ9.eyJzdWIiOiJhIn0.c2ln"} // the claims are {"sub":"a"}

	resp := sender.send(t, proxy, "m-1", "hello")

	resp.wantTask(t, "t-1")
}

func TestCertificatePrincipal(t *testing.T) {
	tests := map[string]struct {
		leaf    *x509.Certificate
		want    string
		wantErr bool
	}{
		"prefers the URI": {
			leaf: &x509.Certificate{Subject: pkix.Name{CommonName: "alice"}, URIs: []*url.URL{{Scheme: "spiffe", Host: "a"}}},
			want: "mtls:uri:spiffe://a",
		},
		"falls back to the subject": {
			leaf: &x509.Certificate{Subject: pkix.Name{CommonName: "alice"}},
			want: "mtls:subject:CN=alice",
		},
		"refuses a certificate that has neither": {
			leaf:    &x509.Certificate{},
			wantErr: true,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			req := &http.Request{TLS: &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{tc.leaf}}}}

			got, err := certificatePrincipal(req)

			if gotErr := err != nil; gotErr != tc.wantErr {
				t.Errorf("got error %v, want an error: %t", err, tc.wantErr)
			}
			wantSender(t, got, tc.want)
		})
	}
}

// refused is what an identifier returns instead of a sender if it refuses a request.
const refused = "(refused)"

// identifier returns the sender of a request from 10.1.2.3 with the given Authorization headers.
type identifier func(authorization ...string) string

func newIdentifier(t *testing.T, flags string) identifier {
	t.Helper()

	o, err := parse(strings.Fields(upstreamAndStore+flags), io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	principalOf, err := o.newPrincipalFunc(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	return func(authorization ...string) string {
		sender, err := principalOf(&http.Request{RemoteAddr: "[::ffff:10.1.2.3]:1", Header: http.Header{"Authorization": authorization}})
		if err != nil {
			return refused
		}
		return sender
	}
}

// credentialFlags returns the flags for --principal=credential, with a key that repeats one letter.
func credentialFlags(t *testing.T, letter string) string {
	t.Helper()
	return "--principal=credential --principal-key-file=" + writeFile(t, strings.Repeat(letter, 32))
}

func wantSender(t *testing.T, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("the sender is %q, want %q", got, want)
	}
}
