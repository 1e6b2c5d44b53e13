// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"crypto/ed25519"
	"encoding/json"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
)

const (
	// jwtFlags match the default claims of an issuer.
	jwtFlags = "--principal=jwt --jwt-issuer=i --jwt-audience=a "
	// tokenSender is the sender that the default claims name.
	tokenSender = "jwt:i|alice"
)

func TestOnlyValidTokenNamesSender(t *testing.T) {
	trusted := newIssuer(t)
	valid := trusted.sign(t, nil)
	validClaims := strings.Split(valid, ".")[1]

	invalidHeaders := map[string][]string{
		"another key":           {newIssuer(t).sign(t, nil)},
		"another issuer":        {trusted.sign(t, claims{"iss": "x"})},
		"another audience":      {trusted.sign(t, claims{"aud": "x"})},
		"an expired token":      {trusted.sign(t, claims{"exp": 1})},
		"a token not yet valid": {trusted.sign(t, claims{"nbf": time.Now().Add(50 * time.Minute).Unix()})},
		"an empty subject":      {trusted.sign(t, claims{"sub": ""})},
		"the algorithm none":    {"Bearer eyJhbGciOiJub25lIn0." + validClaims + "."},
		"a missing header":      {},
		"basic authentication":  {"Basic eDp5"},
		"two valid tokens":      {valid, valid},
	}
	keyServer := serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, trusted.keySet) }))
	keySources := map[string]string{
		"keys from a file": "--jwks-file=" + writeFile(t, trusted.keySet),
		"keys from a URL":  "--jwks-url=" + keyServer,
	}
	for source, sourceFlag := range keySources {
		t.Run(source, func(t *testing.T) {
			identify := newIdentifier(t, jwtFlags+sourceFlag)

			t.Run("accepts a valid token", func(t *testing.T) { wantSender(t, identify(valid), tokenSender) })
			for name, headers := range invalidHeaders {
				t.Run("refuses "+name, func(t *testing.T) { wantSender(t, identify(headers...), refused) })
			}
		})
	}
}

func TestClientStandsForAMissingAudience(t *testing.T) {
	tests := map[string]struct {
		claims claims
		want   string
	}{
		"accepts a listed client":                       {claims: claims{"aud": []string{}, "client_id": "books"}, want: tokenSender},
		"refuses another client":                        {claims: claims{"aud": []string{}, "client_id": "travel"}, want: refused},
		"refuses a token with neither":                  {claims: claims{"aud": []string{}}, want: refused},
		"refuses a listed client with another audience": {claims: claims{"aud": "bank", "client_id": "books"}, want: refused},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			trusted := newIssuer(t)
			// The trailing comma must not admit a token without a client.
			identify := newIdentifier(t, jwtFlags+"--jwt-audience=shop,books, --jwks-file="+writeFile(t, trusted.keySet))

			wantSender(t, identify(trusted.sign(t, tc.claims)), tc.want)
		})
	}
}

func TestKeyFileIsReloadedUnlessInvalid(t *testing.T) {
	previous := newIssuer(t)
	current := newIssuer(t)
	file := writeFile(t, previous.keySet)
	identify := newIdentifier(t, jwtFlags+"--jwks-file="+file)
	wantSender(t, identify(previous.sign(t, nil)), tokenSender)
	wantSender(t, identify(current.sign(t, nil)), refused)

	replaceFile(t, file, current.keySet, time.Unix(1, 0))
	wantSender(t, identify(previous.sign(t, nil)), refused)
	wantSender(t, identify(current.sign(t, nil)), tokenSender)

	replaceFile(t, file, "{", time.Unix(2, 0))
	wantSender(t, identify(previous.sign(t, nil)), refused)
	wantSender(t, identify(current.sign(t, nil)), tokenSender)
}

func TestKeyFileMayHaveAByteOrderMark(t *testing.T) {
	signer := newIssuer(t)

	identify := newIdentifier(t, jwtFlags+"--jwks-file="+writeFile(t, "\ufeff"+signer.keySet))

	wantSender(t, identify(signer.sign(t, nil)), tokenSender)
}

type claims = map[string]any

// issuer signs tokens with a key of its own.
type issuer struct {
	keySet string
	signer jose.Signer
}

func newIssuer(t *testing.T) issuer {
	t.Helper()

	public, private, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}

	keySet, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: public}}})
	if err != nil {
		t.Fatal(err)
	}

	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: private}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return issuer{keySet: string(keySet), signer: signer}
}

// sign returns an Authorization header whose token has valid claims, apart from the overrides.
func (i issuer) sign(t *testing.T, overrides claims) string {
	t.Helper()

	defaults := claims{"iss": "i", "aud": "a", "sub": "alice", "exp": time.Now().Add(time.Hour).Unix()}
	token, err := jwt.Signed(i.signer).Claims(defaults).Claims(overrides).Serialize()
	if err != nil {
		t.Fatal(err)
	}
	return "bearer " + token
}

// replaceFile sets the modification time explicitly, because two quick writes may get the same one.
func replaceFile(t *testing.T, file, content string, modified time.Time) {
	t.Helper()

	if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chtimes(file, time.Time{}, modified); err != nil {
		t.Fatal(err)
	}
}
