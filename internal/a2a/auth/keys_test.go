// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/test/util/cardtest"
)

func TestUnusableKeysAreRejectedInASecretAndSkippedInAPublishedSet(t *testing.T) {
	const rejected = -1
	const shortRSAKey = `{"kty":"RSA",` +
		`"n":"sXchDaQebHnPiGvyDOAT4saGEUetSyo9MKLOoWFsueri23bOdgWp4Dy1WlUzewbgBHod5pcM9H95GQRV3JDXbo` +
		`IRROSBigeC5yjU1hGzHHyXss8UDprecbAYxknTcQkhslANGRUZmdTOQ5qTRsLAt6BTYuyvVRdhS8exSZEy_c4","e":"AQAB"}`
	ec := cardtest.NewSigner(t, jose.ES256, "a")
	rsa := cardtest.NewSigner(t, jose.RS256, "b")

	tests := map[string]struct {
		text string
		// The number of keys that are read, or rejected.
		wantFromSecret int
		wantFromURL    int
	}{
		"a JWK set":                  {text: jwkSet(t, ec.JWK(), rsa.JWK()), wantFromSecret: 2, wantFromURL: 2},
		"a single JWK":               {text: toJSON(t, ec.JWK()), wantFromSecret: 1, wantFromURL: 1},
		"a PEM key":                  {text: ec.PEM(t), wantFromSecret: 1, wantFromURL: rejected},
		"two PEM keys with comments": {text: "# one\n" + ec.PEM(t) + "\n# two\n" + rsa.PEM(t), wantFromSecret: 2, wantFromURL: rejected},
		"a key that is restricted to one algorithm": {
			text:           jwkSet(t, jose.JSONWebKey{Key: rsa.Private.Public(), KeyID: "b", Algorithm: "PS256"}),
			wantFromSecret: 1,
			wantFromURL:    1,
		},
		"a private key": {
			text:           jwkSet(t, jose.JSONWebKey{Key: ec.Private, KeyID: "a"}),
			wantFromSecret: rejected,
		},
		"a private key next to a public one": {
			text:           jwkSet(t, rsa.JWK(), jose.JSONWebKey{Key: ec.Private, KeyID: "a"}),
			wantFromSecret: rejected,
			wantFromURL:    1,
		},
		"a symmetric key": {
			text:           jwkSet(t, jose.JSONWebKey{Key: []byte("s3cr3t-s3cr3t-s3cr3t-s3cr3t-s3cr3"), KeyID: "h"}),
			wantFromSecret: rejected,
		},
		"a key for encryption": {
			text:           jwkSet(t, jose.JSONWebKey{Key: ec.Private.Public(), KeyID: "a", Use: "enc"}),
			wantFromSecret: rejected,
		},
		"a key that doesn't fit its algorithm": {
			text:           jwkSet(t, jose.JSONWebKey{Key: ec.Private.Public(), KeyID: "a", Algorithm: "RS256"}),
			wantFromSecret: rejected,
		},
		"a key that is too short": {text: jwkSet(t, json.RawMessage(shortRSAKey)), wantFromSecret: rejected},
		"a key of an unknown type next to a known one": {
			text:           jwkSet(t, json.RawMessage(`{"kty":"XYZ","x":"AA"}`), ec.JWK()),
			wantFromSecret: rejected,
			wantFromURL:    1,
		},
		"a private key in PEM":                 {text: privateKeyPEM(t, ec), wantFromSecret: rejected, wantFromURL: rejected},
		"a PEM block labeled as a certificate": {text: p224KeyPEM(t, "CERTIFICATE"), wantFromSecret: rejected, wantFromURL: rejected},
		"an unsupported curve":                 {text: p224KeyPEM(t, "PUBLIC KEY"), wantFromSecret: rejected, wantFromURL: rejected},
		"truncated PEM": {
			text:           ec.PEM(t) + strings.TrimSuffix(rsa.PEM(t), "-----END PUBLIC KEY-----\n"),
			wantFromSecret: rejected,
			wantFromURL:    rejected,
		},
		"too many keys":  {text: jwkSet(t, slices.Repeat([]any{ec.JWK()}, 65)...), wantFromSecret: rejected, wantFromURL: rejected},
		"an empty set":   {text: `{"keys":[]}`, wantFromSecret: rejected},
		"a null set":     {text: `{"keys":null}`, wantFromSecret: rejected, wantFromURL: rejected},
		"another object": {text: `{"status":"ok"}`, wantFromSecret: rejected, wantFromURL: rejected},
		"HTML":           {text: "<html>", wantFromSecret: rejected, wantFromURL: rejected},
		"an empty text":  {text: "", wantFromSecret: rejected, wantFromURL: rejected},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			expectKeys := func(source string, parse func([]byte) (Keys, error), want int) {
				t.Helper()

				keys, err := parse([]byte(tc.text))

				if wantErr := want == rejected; errors.Is(err, errKeys) != wantErr {
					t.Errorf("from %s: error = %v, want a rejection: %t", source, err, wantErr)
				}
				if len(keys) != max(want, 0) {
					t.Errorf("from %s: got %d keys, want %d", source, len(keys), max(want, 0))
				}
				expectNoSecret(t, fmt.Sprint(err))
			}

			expectKeys("a Secret", parseSecretKeys, tc.wantFromSecret)
			expectKeys("a URL", parsePublishedKeys, tc.wantFromURL)
		})
	}
}

func TestKeyVerifiesOnlyItsAlgorithm(t *testing.T) {
	pss := cardtest.NewSigner(t, jose.PS256, "k")
	pkcs := cardtest.NewSigner(t, jose.RS256, "k")
	restricted := pss.JWK()
	restricted.Algorithm = "PS256"
	trusted := parseKeys(t, toJSON(t, restricted))

	_, pssErr := verifyCard(pss.Signed(t, plainCard), trusted)
	_, pkcsErr := verifyCard(pkcs.Signed(t, plainCard), trusted)

	requireError(t, pssErr, nil)
	requireError(t, pkcsErr, errInvalid)
}

func TestPublicKeysFromASecret(t *testing.T) {
	signer := cardtest.NewSigner(t, jose.ES256, "k1")
	ra := agentWithSpec(v1alpha1.RemoteAgentSpec{Verification: &v1alpha1.Verification{SecretRef: new(keyRef("token"))}})

	t.Run("references the Secret", func(t *testing.T) {
		got := References(ra)

		if len(got) != 1 {
			t.Fatalf("References() = %+v, want one", got)
		}
		if got[0].Kind != KindSecret || got[0].Name != "finance-token" {
			t.Errorf("reference = %+v, want the Secret finance-token", got[0])
		}
	})

	tests := map[string]struct {
		secret     *corev1.Secret
		wantKeys   int
		wantErr    error
		wantReason v1alpha1.Reason
	}{
		"reads a JWK set":    {secret: tokenSecret(cardtest.Set(t, signer)), wantKeys: 1},
		"reads PEM":          {secret: tokenSecret(signer.PEM(t)), wantKeys: 1},
		"rejects other text": {secret: tokenSecret("s3cr3t"), wantErr: errKeys, wantReason: v1alpha1.ReasonAuthenticationFailed},
		"ignores another key of the Secret": {
			secret:     secret("books", "finance-token", map[string]string{"Token": signer.PEM(t)}),
			wantErr:    ErrKeyNotFound,
			wantReason: v1alpha1.ReasonObjectNotFound,
		},
		"ignores a Secret in another namespace": {
			secret:     secret("hr", "finance-token", map[string]string{"token": signer.PEM(t)}),
			wantErr:    ErrNotFound,
			wantReason: v1alpha1.ReasonObjectNotFound,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			keys, err := newProvider(tc.secret).PublicKeys(t.Context(), ra, Credentials{})

			requireError(t, err, tc.wantErr)
			if len(keys) != tc.wantKeys {
				t.Errorf("got %d keys, want %d", len(keys), tc.wantKeys)
			}
			if tc.wantErr == nil {
				return
			}

			got := requireExplanation(t, err)
			if got.Reason != tc.wantReason || got.Kind != KindSecret {
				t.Errorf("got %s for a %s, want %s for a Secret", got.Reason, got.Kind, tc.wantReason)
			}
			expectNoSecret(t, got.Message)
		})
	}
}

// Keys are cached for 10 minutes. A card that they don't verify has them fetched earlier, at most once in 10 seconds.
func TestPublishedKeysAreCached(t *testing.T) {
	oldSet, oldKeys := newKeySet(t)
	newSet, newKeys := newKeySet(t)
	server := newKeyServer(t, oldSet)
	start := time.Date(2026, 9, 1, 0, 0, 0, 0, time.UTC)
	fakeClock := clocktesting.NewFakePassiveClock(start)
	provider := &Provider{Clock: fakeClock}

	// Each step continues from the one before.
	steps := []struct {
		name         string
		at           time.Duration
		publish      string
		unknownKey   bool
		want         Keys
		wantErr      error
		wantRequests int32
	}{
		{name: "first use", want: oldKeys, wantRequests: 1},
		{name: "after a rotation", at: time.Second, publish: newSet, want: oldKeys, wantRequests: 1},
		{name: "unknown key within 10s", at: 9 * time.Second, unknownKey: true, want: oldKeys, wantRequests: 1},
		{name: "known key after 10s", at: 11 * time.Second, want: oldKeys, wantRequests: 1},
		{name: "unknown key after 10s", at: 11 * time.Second, unknownKey: true, want: newKeys, wantRequests: 2},
		{name: "unknown key within the next 10s", at: 20 * time.Second, publish: oldSet, unknownKey: true, want: newKeys, wantRequests: 2},
		{name: "just before expiry", at: 11*time.Second + 10*time.Minute - time.Millisecond, want: newKeys, wantRequests: 2},
		{name: "at expiry", at: 11*time.Second + 10*time.Minute, want: oldKeys, wantRequests: 3},
		{name: "invalid set", at: time.Hour, publish: "{}", wantErr: ErrKeysUnavailable, wantRequests: 4},
		{name: "within 10s of the failure", at: time.Hour + time.Second, publish: newSet, wantErr: ErrKeysUnavailable, wantRequests: 4},
		{name: "10s after the failure", at: time.Hour + 10*time.Second, want: newKeys, wantRequests: 5},
		{name: "all keys withdrawn", at: 2 * time.Hour, publish: `{"keys":[]}`, wantRequests: 6},
		{name: "a minute after the withdrawal", at: 2*time.Hour + time.Minute, publish: newSet, wantRequests: 6},
		{name: "unknown key after the withdrawal", at: 2*time.Hour + time.Minute, unknownKey: true, want: newKeys, wantRequests: 7},
	}
	for _, step := range steps {
		fakeClock.SetTime(start.Add(step.at))
		if step.publish != "" {
			server.publish(step.publish)
		}
		maxAge := maxKeyAge
		if step.unknownKey {
			maxAge = minKeyAge
		}

		keys, err := provider.loadKeys(t.Context(), server.remoteAgent(), server.authority(), maxAge)

		if !errors.Is(err, step.wantErr) {
			t.Errorf("%s: error = %v, want %v", step.name, err, step.wantErr)
		}
		if diff := cmp.Diff(thumbprints(step.want), thumbprints(keys)); diff != "" {
			t.Errorf("%s: unexpected keys (-want +got):\n%s", step.name, diff)
		}
		if got := server.requests.Load(); got != step.wantRequests {
			t.Errorf("%s: got %d requests in all, want %d", step.name, got, step.wantRequests)
		}
	}
}

func TestKeySetsAreNotShared(t *testing.T) {
	keySet, _ := newKeySet(t)
	server := newKeyServer(t, keySet)
	provider := &Provider{Clock: clock.RealClock{}}
	load := func(uid types.UID, path string, authorities []byte) {
		t.Helper()

		ra := server.remoteAgent()
		ra.UID = uid
		ra.Spec.Verification.JWKSURL += path
		_, err := provider.PublicKeys(t.Context(), ra, Credentials{Authorities: authorities})
		requireError(t, err, nil)
	}

	load("uid-1", "", server.authority())
	load("uid-1", "", server.authority())
	server.expectRequests(t, 1)

	// Another RemoteAgent has its own cache.
	load("uid-2", "", server.authority())
	server.expectRequests(t, 2)
	load("uid-1", "", server.authority())
	server.expectRequests(t, 2)

	// Each change of the URL or the CAs empties the cache.
	load("uid-1", "/other", server.authority())
	server.expectRequests(t, 3)
	load("uid-1", "", server.authority())
	server.expectRequests(t, 4)
	load("uid-1", "", append(server.authority(), server.authority()...))
	server.expectRequests(t, 5)

	// Forget affects one RemoteAgent.
	provider.Forget("uid-1")
	load("uid-2", "", server.authority())
	server.expectRequests(t, 5)
	load("uid-1", "", server.authority())
	server.expectRequests(t, 6)
}

func TestKeysAreUnavailableAfterABadResponse(t *testing.T) {
	redirectTarget := newKeyServer(t, "{}")

	tests := map[string]http.HandlerFunc{
		"status 404":                 http.NotFound,
		"status 500":                 func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) },
		"HTML":                       respondWith("text/html", "<html>"),
		"an endless body":            respondEndlessly,
		"a redirect to another host": http.RedirectHandler(redirectTarget.URL, http.StatusFound).ServeHTTP,
		"a redirect on its own host": http.RedirectHandler("/other", http.StatusFound).ServeHTTP,
	}
	for name, handler := range tests {
		t.Run(name, func(t *testing.T) {
			server := newKeyServer(t, "")
			server.setHandler(handler)
			provider := &Provider{Clock: clock.RealClock{}}

			keys, err := provider.PublicKeys(t.Context(), server.remoteAgent(), Credentials{Authorities: server.authority()})

			requireError(t, err, ErrKeysUnavailable)
			if keys != nil {
				t.Errorf("keys = %v, want none", keys)
			}
			server.expectRequests(t, 1)
			redirectTarget.expectRequests(t, 0)
		})
	}
}

func TestEgressPolicyAppliesToKeySets(t *testing.T) {
	keySet, _ := newKeySet(t)
	server := newKeyServer(t, keySet)
	var defaultPolicy *egress.Policy
	provider := &Provider{Clock: clock.RealClock{}, DialContext: defaultPolicy.DialContext}

	_, err := provider.PublicKeys(t.Context(), server.remoteAgent(), Credentials{Authorities: server.authority()})

	requireError(t, err, egress.ErrDenied)
	requireError(t, err, ErrKeysUnavailable)
	server.expectRequests(t, 0)
}

func TestKeysAreFetchedOnlyOverTrustedHTTPS(t *testing.T) {
	keySet, _ := newKeySet(t)
	server := newKeyServer(t, keySet)

	for name, jwksURL := range map[string]string{
		"an empty URL":          "",
		"plain HTTP":            "http://finance.example.com/jwks.json",
		"a relative URL":        "/jwks.json",
		"a URL with a password": "https://a:b@finance.example.com",
		"a file":                "file:///etc/keys",
		"an untrusted CA":       server.URL,
	} {
		t.Run(name, func(t *testing.T) {
			ra := server.remoteAgent()
			ra.Spec.Verification.JWKSURL = jwksURL
			provider := &Provider{Clock: clock.RealClock{}}

			_, err := provider.PublicKeys(t.Context(), ra, Credentials{})

			requireError(t, err, ErrKeysUnavailable)
			server.expectRequests(t, 0)
		})
	}
}

// FuzzKeys checks that any text yields either at most 64 keys with thumbprints, or a short error that doesn't quote it.
func FuzzKeys(f *testing.F) {
	signer := cardtest.NewSigner(f, jose.ES256, "k1")
	for _, text := range []string{
		cardtest.Set(f, signer),
		cardtest.Set(f, signer, cardtest.NewSigner(f, jose.EdDSA, "")),
		``,
		`null`,
		`{"keys":[null,7,{}]}`,
		`{"keys":[{"kty":"oct","k":"czNjcjN0"}]}`,
		`{"kty":"EC","crv":"P-256","x":"s3cr3t","y":"AA"}`,
		`{"kty":"RSA","n":"AQAB","e":"AQAB"}`,
		`{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo","d":"s3cr3t"}`,
		"-----BEGIN PUBLIC KEY-----\ns3cr3t\n-----END PUBLIC KEY-----\n",
		"-----BEGIN EC PRIVATE KEY-----\nAAAA\n-----END EC PRIVATE KEY-----\n",
		`{"keys":[` + strings.Repeat(`{},`, 64) + `{}]}`,
	} {
		f.Add([]byte(text))
	}

	f.Fuzz(func(t *testing.T, text []byte) {
		keys, err := parsePublishedKeys(text)
		expectKeysOrSafeError(t, keys, err)

		keys, err = parseSecretKeys(text)
		expectKeysOrSafeError(t, keys, err)
		if err == nil && len(keys) == 0 {
			t.Error("got no keys from a Secret, want keys or an error")
		}
	})
}

func expectKeysOrSafeError(t *testing.T, keys Keys, err error) {
	t.Helper()

	if err != nil {
		requireError(t, err, errKeys)
		expectNoSecret(t, err.Error())
		if keys != nil || len(err.Error()) > 256 {
			t.Errorf("got %v and the error %q, want no keys and at most 256 bytes", keys, err)
		}
		return
	}

	if len(keys) > 64 {
		t.Errorf("got %d keys, want at most 64", len(keys))
	}
	for _, thumbprint := range thumbprints(keys) {
		if len(thumbprint) != 43 {
			t.Errorf("thumbprint = %q, want 256 bits in base64url", thumbprint)
		}
	}
}

// keyServer serves a key set over HTTPS.
type keyServer struct {
	*httptest.Server
	requests atomic.Int32
	handler  atomic.Pointer[http.HandlerFunc]
}

func newKeyServer(t *testing.T, keySet string) *keyServer {
	t.Helper()

	s := &keyServer{}
	s.publish(keySet)
	s.Server = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.requests.Add(1)
		s.handler.Load().ServeHTTP(w, r)
	}))
	t.Cleanup(s.Close)
	return s
}

func (s *keyServer) publish(keySet string) {
	s.setHandler(respondWith("text/plain", keySet))
}

func (s *keyServer) setHandler(handler http.HandlerFunc) {
	s.handler.Store(&handler)
}

// remoteAgent returns a RemoteAgent that trusts the server's keys.
func (s *keyServer) remoteAgent() *v1alpha1.RemoteAgent {
	return agentWithSpec(v1alpha1.RemoteAgentSpec{Verification: &v1alpha1.Verification{JWKSURL: s.URL}})
}

// authority returns the server's certificate in PEM.
func (s *keyServer) authority() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})
}

func (s *keyServer) expectRequests(t *testing.T, want int32) {
	t.Helper()

	if got := s.requests.Load(); got != want {
		t.Errorf("the key server got %d requests, want %d", got, want)
	}
}

func respondEndlessly(w http.ResponseWriter, _ *http.Request) {
	for {
		if _, err := io.WriteString(w, strings.Repeat(" ", 4096)); err != nil {
			return
		}
	}
}

// newKeySet returns a JWK set with one new key, as text and parsed.
func newKeySet(t *testing.T) (string, Keys) {
	t.Helper()

	public, _, err := ed25519.GenerateKey(rand.Reader)
	requireError(t, err, nil)

	text := jwkSet(t, jose.JSONWebKey{Key: public, KeyID: "k"})
	keys, err := parsePublishedKeys([]byte(text))
	requireError(t, err, nil)
	return text, keys
}

func jwkSet(t *testing.T, keys ...any) string {
	t.Helper()
	return toJSON(t, map[string]any{"keys": keys})
}

func toJSON(t *testing.T, value any) string {
	t.Helper()

	text, err := json.Marshal(value)
	requireError(t, err, nil)
	return string(text)
}

func privateKeyPEM(t *testing.T, signer cardtest.Signer) string {
	t.Helper()

	der, err := x509.MarshalPKCS8PrivateKey(signer.Private)
	requireError(t, err, nil)
	return string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}))
}

func p224KeyPEM(t *testing.T, label string) string {
	t.Helper()

	key, err := ecdsa.GenerateKey(elliptic.P224(), rand.Reader)
	requireError(t, err, nil)

	der, err := x509.MarshalPKIXPublicKey(key.Public())
	requireError(t, err, nil)
	return string(pem.EncodeToMemory(&pem.Block{Type: label, Bytes: der}))
}

func thumbprints(keys Keys) []string {
	var all []string
	for _, k := range keys {
		all = append(all, keyThumbprint(k))
	}
	return all
}
