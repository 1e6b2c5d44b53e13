// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2acrypto"
	"github.com/go-jose/go-jose/v4"

	"github.com/delegation-dev/delegation-operator/test/util/cardtest"
)

// plain is a card that all canonical forms leave as it is.
const plain = `{"name":"finance","description":"Reconciles","version":"3.1","supportedInterfaces":[` +
	`{"url":"https://finance.example.com/a2a","protocolBinding":"JSONRPC","protocolVersion":"1.0"}],` +
	`"capabilities":{"streaming":true,"extensions":[{"uri":"https://example.com/e","params":{"retention":"48h","n":1.50}}]},` +
	`"defaultInputModes":["text/plain"],"defaultOutputModes":["text/plain"],` +
	`"skills":[{"id":"reconcile","name":"Réconcile","description":"d","tags":["t"]}]}`

func keys(t testing.TB, text string) Keys {
	t.Helper()
	k, err := parseSecretKeys([]byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return k
}

// forged is an entry with any header, and a signature that the given function makes of the signing input.
func forged(t testing.TB, payload, header string, sign func(input string) []byte) map[string]any {
	t.Helper()
	canonical := cardtest.Canonicalize(t, payload)
	encode := base64.RawURLEncoding.EncodeToString
	protected := encode([]byte(header))
	return map[string]any{"protected": protected, "signature": encode(sign(protected + "." + encode(canonical)))}
}

// Each algorithm verifies with a JWK set and with PEM. The payload is the card without its signatures.
func TestCardVerifiesWithEachAlgorithm(t *testing.T) {
	want := cardtest.Canonicalize(t, plain)
	for _, algorithm := range []jose.SignatureAlgorithm{jose.ES256, jose.ES384, jose.ES512, jose.RS256, jose.PS256, jose.EdDSA} {
		t.Run(string(algorithm), func(t *testing.T) {
			s := cardtest.NewSigner(t, algorithm, "k1")
			document := cardtest.With(t, plain, s.Entry(t, plain, nil))
			for _, text := range []string{cardtest.Set(t, s), s.PEM(t)} {
				trusted := keys(t, text)
				got, err := verifyCard(document, trusted)
				if err != nil || string(got.Payload) != string(want) || got.Algorithm != string(algorithm) ||
					!slices.Contains(thumbprints(trusted), got.Thumbprint) {
					t.Errorf("%+v, %v", got, err)
				}
			}
		})
	}
}

// No member of a card, at any depth, can be changed or taken away.
func TestTamperedCardIsRejected(t *testing.T) {
	s := cardtest.NewSigner(t, jose.ES256, "k1")
	entry, trusted := s.Entry(t, plain, nil), keys(t, cardtest.Set(t, s))
	tried := 0
	for name, changed := range tampered(t, plain) {
		tried++
		if _, err := verifyCard(cardtest.With(t, changed, entry), trusted); !errors.Is(err, errInvalid) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if tried < 40 {
		t.Errorf("only %d changes were tried", tried)
	}
}

// tampered returns the cards that differ from one in a single place.
func tampered(t *testing.T, card string) map[string]string {
	t.Helper()
	out := map[string]string{}
	var whole any
	if err := json.Unmarshal([]byte(card), &whole); err != nil {
		t.Fatal(err)
	}
	keep := func(what string) {
		text, err := json.Marshal(whole)
		if err != nil {
			t.Fatal(err)
		}
		out[what] = string(text)
	}
	var walk func(path string, value any)
	walk = func(path string, value any) {
		switch v := value.(type) {
		case map[string]any:
			for _, name := range slices.Sorted(maps.Keys(v)) {
				old, at := v[name], path+"."+name
				v[name] = "evil"
				keep(at + " changed")
				delete(v, name)
				keep(at + " taken away")
				v[name] = old
				walk(at, old)
			}
			if strings.HasSuffix(path, ".params") {
				v["added"] = "evil"
				keep(path + " added to")
				delete(v, "added")
			}
		case []any:
			for i, one := range v {
				v[i] = "evil"
				keep(fmt.Sprintf("%s[%d] changed", path, i))
				v[i] = one
				walk(fmt.Sprintf("%s[%d]", path, i), one)
			}
		}
	}
	walk("card", whole)
	return out
}

// The payload has no field that the signature doesn't cover.
func TestUnsignedCardFieldsAreDropped(t *testing.T) {
	want := cardtest.Canonicalize(t, plain)
	s := cardtest.NewSigner(t, jose.ES256, "k1")
	entry, trusted := s.Entry(t, plain, nil), keys(t, cardtest.Set(t, s))
	for _, added := range []string{
		`"url":"https://evil.example.com"`, `"additionalInterfaces":[{"url":"https://evil.example.com","transport":"JSONRPC"}]`,
		`"supported_interfaces":[{"url":"https://evil.example.com"}]`,
		`"iconUrl":null`, `"provider":{}`, `"Name":"evil"`, `"securitySchemes":{}`,
	} {
		got, err := verifyCard(cardtest.With(t, strings.TrimSuffix(plain, "}")+","+added+"}", entry), trusted)
		if err != nil || string(got.Payload) != string(want) {
			t.Errorf("%s: %s, %v", added, got.Payload, err)
		}
	}
}

func TestRefusedCards(t *testing.T) {
	good, other := cardtest.NewSigner(t, jose.ES256, "k1"), cardtest.NewSigner(t, jose.ES256, "k1")
	renewed, edwards := cardtest.NewSigner(t, jose.ES256, "k2"), cardtest.NewSigner(t, jose.EdDSA, "k1")
	trusted := keys(t, cardtest.Set(t, good))
	entry := good.Entry(t, plain, nil)
	changed := func(change func(map[string]any)) map[string]any {
		e := maps.Clone(entry)
		change(e)
		return e
	}
	hmacOf := func(secret string) func(string) []byte {
		return func(input string) []byte {
			mac := hmac.New(sha256.New, []byte(secret))
			mac.Write([]byte(input))
			return mac.Sum(nil)
		}
	}
	nothing := func(string) []byte { return []byte{0} }
	protected := entry["protected"].(string)
	for _, c := range []struct {
		name     string
		document []byte
		want     error
	}{
		{"unsigned", []byte(plain), errUnsigned},
		{"no signature in the list", cardtest.With(t, plain), errUnsigned},
		{"null for a list", []byte(strings.TrimSuffix(plain, "}") + `,"signatures":null}`), errUnsigned},
		{"no list", []byte(strings.TrimSuffix(plain, "}") + `,"signatures":"x"}`), errInvalid},
		{"another key under the same kid", cardtest.With(t, plain, other.Entry(t, plain, nil)), errInvalid},
		{"a key that is not there", cardtest.With(t, plain, renewed.Entry(t, plain, nil)), errKeyUnknown},
		{"another algorithm under the same kid", cardtest.With(t, plain, edwards.Entry(t, plain, nil)), errInvalid},
		{"of another card", cardtest.With(t, plain, good.Entry(t, `{"name":"hr"}`, nil)), errInvalid},
		{"no signature value", cardtest.With(t, plain, changed(func(e map[string]any) { delete(e, "signature") })), errInvalid},
		{"an empty signature value", cardtest.With(t, plain, changed(func(e map[string]any) { e["signature"] = "" })), errInvalid},
		{"no header", cardtest.With(t, plain, changed(func(e map[string]any) { delete(e, "protected") })), errInvalid},
		{"the header where nothing protects it", cardtest.With(t, plain, changed(func(e map[string]any) {
			e["header"] = map[string]any{"alg": "ES256", "kid": "k1"}
			e["protected"] = ""
		})), errInvalid},
		{
			"a header that is no base64url",
			cardtest.With(t, plain, changed(func(e map[string]any) { e["protected"] = protected + "=" })),
			errInvalid,
		},
		{
			"a payload of its own",
			cardtest.With(t, plain, changed(func(e map[string]any) { e["protected"] = protected + ".e30" })),
			errInvalid,
		},
		{"alg none", cardtest.With(t, plain, forged(t, plain, `{"alg":"none","kid":"k1"}`, nothing)), errInvalid},
		{"alg None", cardtest.With(t, plain, forged(t, plain, `{"alg":"None","kid":"k1"}`, nothing)), errInvalid},
		{"no alg", cardtest.With(t, plain, forged(t, plain, `{"kid":"k1"}`, nothing)), errInvalid},
		{
			"HS256 with the public key as the secret",
			cardtest.With(t, plain, forged(t, plain, `{"alg":"HS256","kid":"k1"}`, hmacOf(good.PEM(t)))),
			errInvalid,
		},
		{
			"HS256 with the key set as the secret",
			cardtest.With(t, plain, forged(t, plain, `{"alg":"HS256","kid":"k1"}`, hmacOf(cardtest.Set(t, good)))),
			errInvalid,
		},
		{"alg twice", cardtest.With(t, plain, forged(t, plain, `{"alg":"none","kid":"k1","alg":"ES256"}`, nothing)), errInvalid},
		{
			"crit of an extension",
			cardtest.With(t, plain, good.Entry(t, plain, map[jose.HeaderKey]any{"crit": []string{"exp"}, "exp": 1})),
			errInvalid,
		},
		{
			"crit of b64",
			cardtest.With(t, plain, good.Entry(t, plain, map[jose.HeaderKey]any{"crit": []string{"b64"}, "b64": true})),
			errInvalid,
		},
		{"b64 without crit", cardtest.With(t, plain, good.Entry(t, plain, map[jose.HeaderKey]any{"b64": true})), errInvalid},
		{"an empty crit", cardtest.With(t, plain, good.Entry(t, plain, map[jose.HeaderKey]any{"crit": []string{}})), errInvalid},
		{"too many signatures", cardtest.With(t, plain, slices.Repeat([]map[string]any{entry}, 9)...), errInvalid},
		{"a member twice", append([]byte(`{"name":"evil",`), cardtest.With(t, plain, entry)[1:]...), errMalformed},
		{
			"a member twice, deep",
			[]byte(strings.Replace(string(cardtest.With(t, plain, entry)), `"streaming":true`, `"streaming":true,"streaming":true`, 1)),
			errMalformed,
		},
		{
			"signatures twice",
			[]byte(strings.Replace(string(cardtest.With(t, plain, entry)), `{"name"`, `{"signatures":[],"name"`, 1)),
			errMalformed,
		},
		{"a member twice by an escape", append([]byte(`{"n\u0061me":"evil",`), cardtest.With(t, plain, entry)[1:]...), errMalformed},
		{"bytes that are no UTF-8", []byte(strings.Replace(string(cardtest.With(t, plain, entry)), "finance", "fin\xff", 1)), errMalformed},
		{"a second document", append(cardtest.With(t, plain, entry), []byte(plain)...), errMalformed},
		{"a list", []byte(`[]`), errMalformed},
		{"null", []byte(`null`), errMalformed},
		{"nothing", nil, errMalformed},
	} {
		t.Run(c.name, func(t *testing.T) {
			got, err := verifyCard(c.document, trusted)
			if !errors.Is(err, c.want) || got.Payload != nil {
				t.Errorf("%s, %v; want %v", got.Payload, err, c.want)
			}
		})
	}
}

func TestSeveralSignatures(t *testing.T) {
	old := cardtest.NewSigner(t, jose.ES256, "k1")
	renewed := cardtest.NewSigner(t, jose.RS256, "k2")
	stranger := cardtest.NewSigner(t, jose.EdDSA, "k3")
	document := cardtest.With(t, plain,
		map[string]any{"protected": "!"},
		stranger.Entry(t, plain, nil),
		old.Entry(t, `{"name":"hr"}`, nil),
		renewed.Entry(t, plain, nil))
	for _, c := range []struct {
		name, keys string
		want       error
	}{
		{"the valid key", cardtest.Set(t, renewed), nil},
		{"a good one behind a bad one", cardtest.Set(t, old, renewed), nil},
		{"the bad one only", cardtest.Set(t, old), errInvalid},
	} {
		got, err := verifyCard(document, keys(t, c.keys))
		if !errors.Is(err, c.want) || err == nil && got.KeyID != "k2" {
			t.Errorf("%s: %+v, %v", c.name, got, err)
		}
	}
	_, err := verifyCard(
		cardtest.With(t, plain, stranger.Entry(t, plain, nil), renewed.Entry(t, plain, nil)),
		keys(t, cardtest.Set(t, old)),
	)
	if !errors.Is(err, errKeyUnknown) || !strings.HasSuffix(err.Error(), `kid "k3", kid "k2"`) {
		t.Errorf("%v", err)
	}
}

// Only configured keys count, whatever keys the header offers.
func TestKeysOfTheHeaderAreNotUsed(t *testing.T) {
	good, evil := cardtest.NewSigner(t, jose.ES256, "k1"), cardtest.NewSigner(t, jose.ES256, "evil")
	trusted := keys(t, cardtest.Set(t, good))
	for name, header := range map[string]map[jose.HeaderKey]any{
		"jku": {"jku": "https://evil.example.com/jwks.json"},
		"jwk": {"jwk": evil.JWK()},
		"x5u": {"x5u": "https://evil.example.com/chain.pem"},
	} {
		if _, err := verifyCard(cardtest.With(t, plain, evil.Entry(t, plain, header)), trusted); !errors.Is(err, errKeyUnknown) {
			t.Errorf("%s of another: %v", name, err)
		}
		if _, err := verifyCard(cardtest.With(t, plain, good.Entry(t, plain, header)), trusted); err != nil {
			t.Errorf("%s next to a good key: %v", name, err)
		}
	}
	under := evil
	under.ID = "k1"
	withOwnKey := cardtest.With(t, plain, under.Entry(t, plain, map[jose.HeaderKey]any{"jwk": evil.JWK()}))
	if _, err := verifyCard(withOwnKey, trusted); !errors.Is(err, errInvalid) {
		t.Errorf("jwk under the kid of a good key: %v", err)
	}
}

// A signature without a kid may be of any of the keys.
func TestSignatureWithoutKeyIDMatchesAnyKey(t *testing.T) {
	first, second := cardtest.NewSigner(t, jose.ES256, "k1"), cardtest.NewSigner(t, jose.ES256, "k2")
	nameless := second
	nameless.ID = ""
	got, err := verifyCard(cardtest.With(t, plain, nameless.Entry(t, plain, nil)), keys(t, cardtest.Set(t, first, second)))
	if err != nil || got.KeyID != "k2" {
		t.Errorf("%+v, %v", got, err)
	}
}

// FuzzVerify requires that nothing verifies but what was signed, and that nothing panics.
func FuzzVerify(f *testing.F) {
	s := cardtest.NewSigner(f, jose.ES256, "k1")
	trusted := keys(f, cardtest.Set(f, s))
	signed := cardtest.Canonicalize(f, plain)
	f.Add(cardtest.With(f, plain, s.Entry(f, plain, nil)))
	f.Add([]byte(plain))
	f.Add([]byte(`{"signatures":[{"protected":"eyJhbGciOiJub25lIn0","signature":"AA"}]}`))
	f.Add([]byte(`{"signatures":[null,7,{"protected":7}],"skills":[null,{"tags":null}],"capabilities":7}`))
	f.Add([]byte(`{"signatures":` + strings.Repeat(`[{"":`, 1<<16)))
	f.Fuzz(func(t *testing.T, document []byte) {
		got, err := verifyCard(document, trusted)
		if err == nil && string(got.Payload) != string(signed) {
			t.Errorf("%s was not signed", got.Payload)
		}
		if err != nil && got.Payload != nil {
			t.Errorf("a payload with the error %v", err)
		}
	})
}

// What a signer removed before signing, and the card as it is served.
func TestCanonicalForms(t *testing.T) {
	s := cardtest.NewSigner(t, jose.ES256, "k1")
	trusted := keys(t, cardtest.Set(t, s))
	// The example of A2A 1.0, section 8.4.1, and its canonical form there.
	const example = `{"name": "Example Agent", "description": "", ` +
		`"capabilities": {"streaming": false, "pushNotifications": false, "extensions": []}, "skills": []}`
	const example841 = `{"capabilities":{"pushNotifications":false,"streaming":false},"description":"","name":"Example Agent","skills":[]}`
	const served = `{"name":"a","documentationUrl":"","provider":{},` +
		`"capabilities":{"streaming":false,"extensions":[{"uri":"u","required":false,"description":"",` +
		`"params":{"a":"","b":[],"c":null,"d":0,"e":[1,"",{}]}}]},` +
		`"supportedInterfaces":[{"url":"https://a","tenant":""}],"securitySchemes":` +
		`{"m":{"mtlsSecurityScheme":{"description":""}}},"skills":[],"unknown":{"x":""}}`
	for _, c := range []struct{ name, card, payload string }{
		{"the specification's example", example, example841},
		{
			"the example as the SDKs sign it",
			example,
			`{"capabilities":{"pushNotifications":false,"streaming":false},"name":"Example Agent"}`,
		},
		{"as it is", served, served},
		{"by the specification", served, `{"name":"a","documentationUrl":"","provider":{},` +
			`"capabilities":{"streaming":false,"extensions":[{"uri":"u",` +
			`"params":{"a":"","b":[],"c":null,"d":0,"e":[1,"",{}]}}]},"supportedInterfaces":[{"url":"https://a"}],"securitySchemes":` +
			`{"m":{"mtlsSecurityScheme":{}}},"skills":[],"unknown":{"x":""}}`},
		{"as the SDKs sign it", served,
			`{"name":"a","capabilities":{"streaming":false,"extensions":[{"uri":"u","params":{"d":0,"e":[1]}}]},` +
				`"supportedInterfaces":[{"url":"https://a"}]}`},
		{"in another order, with numbers and characters in other spellings",
			`{"skills":[],"x":{"\ud83d\ude00":1.0e2,"\ufb33":"\u00e9\/"},"name":"a"}`,
			"{\"name\":\"a\",\"skills\":[],\"x\":{\"\U0001f600\":100,\"\ufb33\":\"é/\"}}"},
	} {
		t.Run(c.name, func(t *testing.T) {
			entry := s.Entry(t, c.payload, nil)
			got, err := verifyCard(cardtest.With(t, c.card, entry), trusted)
			if err != nil {
				t.Fatal(err)
			}
			// The payload is exactly the signed form.
			again, err := verifyCard(cardtest.With(t, string(got.Payload), entry), trusted)
			if err != nil || string(again.Payload) != string(got.Payload) {
				t.Errorf("%s\n%s\n%v", got.Payload, again.Payload, err)
			}
		})
	}
}

// A default that no rule removes can't be taken away.
func TestRemovingASignedDefaultInvalidatesTheCard(t *testing.T) {
	s := cardtest.NewSigner(t, jose.ES256, "k1")
	trusted := keys(t, cardtest.Set(t, s))
	const signed = `{"name":"a","description":"","capabilities":{"streaming":false},"skills":[]}`
	for _, served := range []string{
		`{"name":"a","capabilities":{"streaming":false},"skills":[]}`, `{"name":"a","description":"","capabilities":{},"skills":[]}`,
		`{"name":"a","description":"","capabilities":{"streaming":true},"skills":[]}`,
		`{"name":"a","description":"","capabilities":{"streaming":false}}`,
	} {
		if _, err := verifyCard(cardtest.With(t, served, s.Entry(t, signed, nil)), trusted); !errors.Is(err, errInvalid) {
			t.Errorf("%s: %v", served, err)
		}
	}
}

func TestCardsSignedByTheGoSDKVerify(t *testing.T) {
	for _, algorithm := range []jose.SignatureAlgorithm{jose.ES256, jose.ES384, jose.ES512, jose.RS256, jose.EdDSA} {
		s := cardtest.NewSigner(t, algorithm, "k1")
		sdk, err := a2acrypto.NewSigner(a2acrypto.SignerConfig{PrivateKey: s.Private, KeyID: s.ID})
		if err != nil {
			t.Fatal(err)
		}
		signed, err := sdk.Sign(t.Context(), []byte(plain))
		if err != nil {
			t.Fatal(err)
		}
		document := cardtest.With(t, plain, map[string]any{"protected": signed.Protected, "signature": signed.Signature})
		if _, err := verifyCard(document, keys(t, cardtest.Set(t, s))); err != nil {
			t.Errorf("%s: %v", algorithm, err)
		}
	}
}
