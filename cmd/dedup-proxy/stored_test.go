// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// The principal is part of a row's key, so under another name a sender's duplicates would reach the agent.
func TestStoredPrincipals(t *testing.T) {
	signer := newIssuer(t)
	tests := map[string]struct {
		flags  string
		header string
		want   string
	}{
		"anonymous": {flags: "--principal=anonymous", want: "anonymous"},
		"header": {
			flags:  "--principal=header --principal-header=Authorization --trusted-proxies=10.1.0.0/16",
			header: "Alice",
			want:   "header:Alice",
		},
		"jwt": {
			flags:  jwtFlags + "--jwt-issuer=https://example.com --jwks-file=" + writeFile(t, signer.keySet),
			header: signer.sign(t, claims{"iss": "https://example.com", "sub": "team|Alice"}),
			want:   "jwt:https%3A%2F%2Fexample.com|team%7CAlice",
		},
		"credential": {
			flags:  "--principal=credential --principal-key-file=" + writeFile(t, strings.Repeat("k", 32)),
			header: "Bearer secret",
			want:   "credential:51e4f95faf34701296d3540cb432ab3d314d111b302a3f05d905961e899e00f3",
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			assert.Stored(t, "the principal", newIdentifier(t, tc.flags)(tc.header), tc.want)
		})
	}
}

func TestStoredCertificatePrincipals(t *testing.T) {
	tests := map[string]*x509.Certificate{
		"mtls:uri:spiffe://example.com/alice": {URIs: []*url.URL{{Scheme: "spiffe", Host: "example.com", Path: "/alice"}}},
		"mtls:subject:CN=Alice,O=ACME":        {Subject: pkix.Name{CommonName: "Alice", Organization: []string{"ACME"}}},
	}
	for want, leaf := range tests {
		t.Run(want, func(t *testing.T) {
			got, err := certificatePrincipal(&http.Request{TLS: &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{leaf}}}})
			if err != nil {
				t.Fatal(err)
			}

			assert.Stored(t, "the principal", got, want)
		})
	}
}
