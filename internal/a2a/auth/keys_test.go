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
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/test/util/cardtest"
)

func jwkText(t *testing.T, k jose.JSONWebKey) string {
	t.Helper()
	text, err := json.Marshal(k)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestKeys(t *testing.T) {
	a, b := cardtest.NewSigner(t, jose.ES256, "a"), cardtest.NewSigner(t, jose.RS256, "b")
	own, secret := a.JWK(), jose.JSONWebKey{Key: []byte("s3cr3t-s3cr3t-s3cr3t-s3cr3t-s3cr3"), KeyID: "h"}
	own.Key = a.Private
	encrypting, narrowed, odd := a.JWK(), b.JWK(), a.JWK()
	encrypting.Use, narrowed.Algorithm, odd.Algorithm = "enc", "PS256", "RS256"
	small, err := ecdsa.GenerateKey(elliptic.P224(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.MarshalPKIXPublicKey(small.Public())
	if err != nil {
		t.Fatal(err)
	}
	pkcs8, err := x509.MarshalPKCS8PrivateKey(a.Private)
	if err != nil {
		t.Fatal(err)
	}
	block := func(kind string, der []byte) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
	setOf := func(texts ...string) string { return `{"keys":[` + strings.Join(texts, ",") + `]}` }
	const weak = `{"kty":"RSA",` +
		`"n":"sXchDaQebHnPiGvyDOAT4saGEUetSyo9MKLOoWFsueri23bOdgWp4Dy1WlUzewbgBHod5pcM9H95GQRV3JDXbo` +
		`IRROSBigeC5yjU1hGzHHyXss8UDprecbAYxknTcQkhslANGRUZmdTOQ5qTRsLAt6BTYuyvVRdhS8exSZEy_c4","e":"AQAB"}`
	const refused = -1
	const future = `{"kty":"XYZ","x":"AA"}`
	for _, c := range []struct {
		name, text string
		// written and published are how many keys are read, from a Secret and from a URL; refused for an error.
		written, published int
	}{
		{"a set", setOf(jwkText(t, a.JWK()), jwkText(t, b.JWK())), 2, 2},
		{"a key alone", jwkText(t, a.JWK()), 1, 1},
		{"PEM", a.PEM(t), 1, refused},
		{"two in PEM, with words between", "# one\n" + a.PEM(t) + "\n# two\n" + b.PEM(t), 2, refused},
		{"a narrowed key", setOf(jwkText(t, narrowed)), 1, 1},
		{"a private key in the set", setOf(jwkText(t, own)), refused, 0},
		{"a private key next to a public one", setOf(jwkText(t, b.JWK()), jwkText(t, own)), refused, 1},
		{"a symmetric key", setOf(jwkText(t, secret)), refused, 0},
		{"a key for encryption", setOf(jwkText(t, encrypting)), refused, 0},
		{"a key of another algorithm", setOf(jwkText(t, odd)), refused, 0},
		{"a key that is too short", setOf(weak), refused, 0},
		{"a key of the future next to one of today", setOf(future, jwkText(t, a.JWK())), refused, 1},
		{"a private key in PEM", block("PRIVATE KEY", pkcs8), refused, refused},
		{"a certificate's label", block("CERTIFICATE", der), refused, refused},
		{"another curve", block("PUBLIC KEY", der), refused, refused},
		{"cut PEM", a.PEM(t) + strings.TrimSuffix(b.PEM(t), "-----END PUBLIC KEY-----\n"), refused, refused},
		{"an empty set", setOf(), refused, 0},
		{"too many keys", setOf(strings.Split(strings.Repeat(jwkText(t, a.JWK())+"\n", 65), "\n")[:65]...), refused, refused},
		{"no list of keys", `{"keys":null}`, refused, refused},
		{"another object", `{"status":"ok"}`, refused, refused},
		{"no JSON", "<html>", refused, refused},
		{"nothing", "", refused, refused},
	} {
		t.Run(c.name, func(t *testing.T) {
			for how, parse := range map[string]func([]byte) (Keys, error){"written": parseSecretKeys, "published": parsePublishedKeys} {
				want := map[string]int{"written": c.written, "published": c.published}[how]
				got, err := parse([]byte(c.text))
				if len(got) != max(want, 0) || errors.Is(err, errKeys) != (want == refused) {
					t.Errorf("%s: %d keys, %v; want %d", how, len(got), err, want)
				}
				if strings.Contains(fmt.Sprint(err), "s3cr3t") {
					t.Errorf("%s: the error shows the key: %v", how, err)
				}
			}
		})
	}
}

// A key that its owner has for one algorithm does not verify another.
func TestKeyVerifiesOnlyItsAlgorithm(t *testing.T) {
	pss, pkcs := cardtest.NewSigner(t, jose.PS256, "k"), cardtest.NewSigner(t, jose.RS256, "k")
	narrowed := pss.JWK()
	narrowed.Algorithm = "PS256"
	trusted := keys(t, jwkText(t, narrowed))
	if _, err := verifyCard(cardtest.With(t, plain, pss.Entry(t, plain, nil)), trusted); err != nil {
		t.Errorf("PS256: %v", err)
	}
	if _, err := verifyCard(cardtest.With(t, plain, pkcs.Entry(t, plain, nil)), trusted); !errors.Is(err, errInvalid) {
		t.Errorf("RS256: %v", err)
	}
}

// The keys of cards come from the RemoteAgent's own namespace, and their errors read like those of credentials.
func TestPublicKeys(t *testing.T) {
	s := cardtest.NewSigner(t, jose.ES256, "k1")
	ra := bearer()
	ra.Spec.Authentication = nil
	ra.Spec.Verification = &v1alpha1.Verification{SecretRef: &v1alpha1.KeyReference{Name: "finance-token", Key: "token"}}
	if refs := References(ra); len(refs) != 1 || refs[0].Name != "finance-token" || refs[0].Kind != KindSecret {
		t.Errorf("references %+v", refs)
	}
	for _, c := range []struct {
		name, namespace, key, value string
		want                        error
		reason                      v1alpha1.Reason
	}{
		{"a JWK set", "books", "token", cardtest.Set(t, s), nil, ""},
		{"PEM", "books", "token", s.PEM(t), nil, ""},
		{"no keys", "books", "token", "s3cr3t", errKeys, v1alpha1.ReasonAuthenticationFailed},
		{"another key of the Secret", "books", "Token", s.PEM(t), ErrKeyNotFound, v1alpha1.ReasonObjectNotFound},
		{"another namespace", "hr", "token", s.PEM(t), ErrNotFound, v1alpha1.ReasonObjectNotFound},
	} {
		t.Run(c.name, func(t *testing.T) {
			k := newProvider(secret(c.namespace, "finance-token", map[string]string{c.key: c.value}))
			keys, err := k.PublicKeys(t.Context(), ra, Credentials{})
			if !errors.Is(err, c.want) || (len(keys) == 1) != (c.want == nil) {
				t.Fatalf("%v, %v", keys, err)
			}
			if err == nil {
				return
			}
			p := explained(err)
			if p == nil || p.Reason != c.reason || p.Kind != KindSecret || strings.Contains(p.Message, "s3cr3t") {
				t.Errorf("explained %+v", p)
			}
		})
	}
}

// publisher serves a key set by HTTPS.
type publisher struct {
	*httptest.Server
	asked atomic.Int32

	mu     sync.Mutex
	answer http.HandlerFunc
}

func publish(t *testing.T, text string) *publisher {
	t.Helper()
	p := &publisher{}
	p.serve(text)
	p.Server = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.asked.Add(1)
		p.mu.Lock()
		answer := p.answer
		p.mu.Unlock()
		answer(w, r)
	}))
	t.Cleanup(p.Close)
	return p
}

func (p *publisher) serve(text string) {
	p.set(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte(text)) })
}

func (p *publisher) set(answer http.HandlerFunc) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.answer = answer
}

// remoteAgent trusts the keys of the publisher.
func (p *publisher) remoteAgent() *v1alpha1.RemoteAgent {
	ra := &v1alpha1.RemoteAgent{ObjectMeta: metav1.ObjectMeta{Namespace: "books", Name: "finance", UID: "uid-1"}}
	ra.Spec.Verification = &v1alpha1.Verification{JWKSURL: p.URL}
	return ra
}

// authority is the publisher's certificate in PEM.
func (p *publisher) authority() []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: p.Certificate().Raw})
}

// keySet is a set of one key, and the key as it is read.
func keySet(t *testing.T) (string, Keys) {
	t.Helper()
	public, _, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	text, err := json.Marshal(jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: public, KeyID: "k"}}})
	if err != nil {
		t.Fatal(err)
	}
	keys, err := parsePublishedKeys(text)
	if err != nil {
		t.Fatal(err)
	}
	return string(text), keys
}

func thumbprints(keys Keys) []string {
	var all []string
	for _, k := range keys {
		all = append(all, keyThumbprint(k))
	}
	return all
}

// same reports whether two sets of one key or none are of the same key.
func same(a, b Keys) bool { return slices.Equal(thumbprints(a), thumbprints(b)) }

// Keys are kept for 10 minutes, and fetched again before for a card that they don't verify, at most once in 10 seconds.
func TestPublishedKeys(t *testing.T) {
	oldText, old := keySet(t)
	newText, renewed := keySet(t)
	p := publish(t, oldText)
	start := time.Date(2026, 9, 1, 0, 0, 0, 0, time.UTC)
	clock := clocktesting.NewFakePassiveClock(start)
	k := &Provider{Clock: clock}
	for _, c := range []struct {
		name  string
		after time.Duration
		renew bool
		serve string
		want  Keys
		asked int32
	}{
		{"the first time", 0, false, "", old, 1},
		{"again", time.Second, false, newText, old, 1},
		{"for an unknown key, too soon", 9 * time.Second, true, "", old, 1},
		{"without need", 11 * time.Second, false, "", old, 1},
		{"for an unknown key", 11 * time.Second, true, "", renewed, 2},
		{"for an unknown key, too soon again", 20 * time.Second, true, oldText, renewed, 2},
		{"before they are old", 11*time.Second + 10*time.Minute - time.Millisecond, false, "", renewed, 2},
		{"when they are old", 11*time.Second + 10*time.Minute, false, "", old, 3},
		{"when there are none any more", time.Hour, false, "{}", nil, 4},
		{"too soon after that", time.Hour + time.Second, false, newText, nil, 4},
		{"later", time.Hour + 10*time.Second, false, "", renewed, 5},
		{"when all were withdrawn", 2 * time.Hour, false, `{"keys":[]}`, Keys{}, 6},
		{"a minute after that", 2*time.Hour + time.Minute, false, newText, Keys{}, 6},
		{"for a card that none verifies", 2*time.Hour + time.Minute, true, "", renewed, 7},
	} {
		if c.serve != "" {
			p.serve(c.serve)
		}
		clock.SetTime(start.Add(c.after))
		maxAge := maxKeyAge
		if c.renew {
			maxAge = minKeyAge
		}
		got, err := k.loadKeys(t.Context(), p.remoteAgent(), p.authority(), maxAge)
		if !same(got, c.want) || errors.Is(err, ErrKeysUnavailable) != (c.want == nil) || p.asked.Load() != c.asked {
			t.Errorf("%s: %v, %v, after %d requests; want %v after %d",
				c.name, thumbprints(got), err, p.asked.Load(), thumbprints(c.want), c.asked)
		}
	}
}

// Nothing is shared between RemoteAgents, nor between what one of them trusted before and trusts now.
func TestKeySetsAreNotShared(t *testing.T) {
	text, _ := keySet(t)
	p := publish(t, text)
	k := &Provider{Clock: clock.RealClock{}}
	get := func(uid types.UID, path string, authorities []byte, want int32) {
		t.Helper()
		ra := p.remoteAgent()
		ra.UID = uid
		ra.Spec.Verification.JWKSURL += path
		if _, err := k.PublicKeys(t.Context(), ra, Credentials{Authorities: authorities}); err != nil || p.asked.Load() != want {
			t.Errorf("%v, after %d requests; want %d", err, p.asked.Load(), want)
		}
	}
	get("uid-1", "", p.authority(), 1)
	get("uid-1", "", p.authority(), 1)
	get("uid-2", "", p.authority(), 2)
	get("uid-1", "", p.authority(), 2)
	get("uid-1", "/other", p.authority(), 3)
	get("uid-1", "", p.authority(), 4)
	get("uid-1", "", append(p.authority(), p.authority()...), 5)
	k.Forget("uid-1")
	get("uid-2", "", p.authority(), 5)
	get("uid-1", "", p.authority(), 6)
}

// An invalid or unreachable key set has its own error.
func TestUnavailableKeySets(t *testing.T) {
	elsewhere := publish(t, "{}")
	redirect := http.RedirectHandler(elsewhere.URL, http.StatusFound)
	for name, answer := range map[string]http.HandlerFunc{
		"not found": http.NotFound,
		"an error":  func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) },
		"HTML":      func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("<html>")) },
		"no end": func(w http.ResponseWriter, _ *http.Request) {
			for line := []byte(strings.Repeat(" ", 4096)); ; {
				if _, err := w.Write(line); err != nil {
					return
				}
			}
		},
		"a redirect":                 redirect.ServeHTTP,
		"a redirect on its own host": http.RedirectHandler("/other", http.StatusFound).ServeHTTP,
	} {
		t.Run(name, func(t *testing.T) {
			p := publish(t, "")
			p.set(answer)
			uncached := &Provider{Clock: clock.RealClock{}}
			keys, err := uncached.PublicKeys(t.Context(), p.remoteAgent(), Credentials{Authorities: p.authority()})
			if keys != nil || !errors.Is(err, ErrKeysUnavailable) {
				t.Errorf("%v, %v", keys, err)
			}
			if p.asked.Load() != 1 {
				t.Errorf("%d requests", p.asked.Load())
			}
		})
	}
	if elsewhere.asked.Load() != 0 {
		t.Error("the redirect was followed")
	}
}

// Keys aren't fetched from denied addresses, or without TLS.
func TestDeniedKeySets(t *testing.T) {
	text, _ := keySet(t)
	p := publish(t, text)
	get := func(url string, authorities []byte, dial egress.DialFunc) error {
		ra := p.remoteAgent()
		ra.Spec.Verification.JWKSURL = url
		provider := &Provider{Clock: clock.RealClock{}, DialContext: dial}
		_, err := provider.PublicKeys(t.Context(), ra, Credentials{Authorities: authorities})
		return err
	}
	err := get(p.URL, p.authority(), (*egress.Policy)(nil).DialContext)
	if !errors.Is(err, egress.ErrDenied) || !errors.Is(err, ErrKeysUnavailable) {
		t.Errorf("loopback: %v", err)
	}
	for _, u := range []string{
		"",
		"http://finance.example.com/jwks.json",
		"/jwks.json",
		"https://a:b@finance.example.com",
		"file:///etc/keys",
	} {
		if err := get(u, nil, nil); !errors.Is(err, ErrKeysUnavailable) {
			t.Errorf("%q: %v", u, err)
		}
	}
	if err := get(p.URL, nil, nil); !errors.Is(err, ErrKeysUnavailable) {
		t.Errorf("an untrusted authority: %v", err)
	}
	if p.asked.Load() != 0 {
		t.Errorf("%d requests", p.asked.Load())
	}
}

// FuzzKeys requires of published keys and of those that somebody wrote down: keys or ErrKeys, no more than 64, each with a
// name of its own, and no part of the text in an error.
func FuzzKeys(f *testing.F) {
	s := cardtest.NewSigner(f, jose.ES256, "k1")
	f.Add([]byte(cardtest.Set(f, s)))
	f.Add([]byte(cardtest.Set(f, s, cardtest.NewSigner(f, jose.EdDSA, ""))))
	for _, text := range []string{
		``, `null`, `{"keys":[null,7,{}]}`, `{"keys":[{"kty":"oct","k":"czNjcjN0"}]}`, `{"kty":"EC","crv":"P-256","x":"s3cr3t","y":"AA"}`,
		`{"kty":"RSA","n":"AQAB","e":"AQAB"}`,
		`{"kty":"OKP","crv":"Ed25519","x":"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo","d":"s3cr3t"}`,
		"-----BEGIN PUBLIC KEY-----\ns3cr3t\n-----END PUBLIC KEY-----\n",
		"-----BEGIN EC PRIVATE KEY-----\nAAAA\n-----END EC PRIVATE KEY-----\n",
		`{"keys":[` + strings.Repeat(`{},`, 64) + `{}]}`,
	} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		for name, parse := range map[string]func([]byte) (Keys, error){"written": parseSecretKeys, "published": parsePublishedKeys} {
			got, err := parse(text)
			switch {
			case err != nil:
				if !errors.Is(err, errKeys) || got != nil || strings.Contains(err.Error(), "s3cr3t") || len(err.Error()) > 256 {
					t.Errorf("%s: %v, %v", name, got, err)
				}
			case len(got) == 0 && name == "written" || len(got) > 64:
				t.Errorf("%s: %d keys", name, len(got))
			default:
				for _, sum := range thumbprints(got) {
					if len(sum) != 43 {
						t.Errorf("%s: thumbprint %q", name, sum)
					}
				}
			}
		}
	})
}
