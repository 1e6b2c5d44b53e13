// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2acrypto"
	"github.com/go-jose/go-jose/v4"

	"github.com/delegation-dev/delegation-operator/test/util/cardtest"
)

// plainCard is a card that all canonical forms leave as it is.
const plainCard = `{"name":"finance","description":"Reconciles","version":"3.1","supportedInterfaces":[` +
	`{"url":"https://finance.example.com/a2a","protocolBinding":"JSONRPC","protocolVersion":"1.0"}],` +
	`"capabilities":{"streaming":true,"extensions":[{"uri":"https://example.com/e","params":{"retention":"48h","n":1.50}}]},` +
	`"defaultInputModes":["text/plain"],"defaultOutputModes":["text/plain"],` +
	`"skills":[{"id":"reconcile","name":"Réconcile","description":"d","tags":["t"]}]}`

func TestCardVerifiesWithEachAlgorithm(t *testing.T) {
	for _, algorithm := range []jose.SignatureAlgorithm{jose.ES256, jose.ES384, jose.ES512, jose.RS256, jose.PS256, jose.EdDSA} {
		signer := cardtest.NewSigner(t, algorithm, "k1")

		for format, text := range map[string]string{"JWK set": cardtest.Set(t, signer), "PEM": signer.PEM(t)} {
			t.Run(string(algorithm)+" with "+format, func(t *testing.T) {
				trusted := parseKeys(t, text)

				got, err := verifyCard(signer.Signed(t, plainCard), trusted)

				requireError(t, err, nil)
				expectPlainPayload(t, got.Payload)
				if got.Algorithm != string(algorithm) {
					t.Errorf("Algorithm = %s, want %s", got.Algorithm, algorithm)
				}
				if want := thumbprints(trusted); !slices.Contains(want, got.Thumbprint) {
					t.Errorf("Thumbprint = %s, want one of %v", got.Thumbprint, want)
				}
			})
		}
	}
}

func TestTamperedCardIsRejected(t *testing.T) {
	signer, trusted := newTrustedSigner(t)
	entry := signer.Entry(t, plainCard, nil)
	cards := tamperedCards(t, plainCard)
	if len(cards) < 40 {
		t.Errorf("got %d tampered cards, want at least 40", len(cards))
	}

	for name, card := range cards {
		t.Run(name, func(t *testing.T) {
			_, err := verifyCard(cardtest.With(t, card, entry), trusted)

			requireError(t, err, errInvalid)
		})
	}
}

func TestUnsignedCardFieldsAreDropped(t *testing.T) {
	signer, trusted := newTrustedSigner(t)
	entry := signer.Entry(t, plainCard, nil)

	for _, member := range []string{
		`"url":"https://evil.example.com"`,
		`"additionalInterfaces":[{"url":"https://evil.example.com","transport":"JSONRPC"}]`,
		`"supported_interfaces":[{"url":"https://evil.example.com"}]`,
		`"iconUrl":null`,
		`"provider":{}`,
		`"Name":"evil"`,
		`"securitySchemes":{}`,
	} {
		t.Run(member, func(t *testing.T) {
			got, err := verifyCard(cardtest.With(t, plainCardWith(member), entry), trusted)

			requireError(t, err, nil)
			expectPlainPayload(t, got.Payload)
		})
	}
}

func TestUnsignedCardIsRejected(t *testing.T) {
	_, trusted := newTrustedSigner(t)

	for name, document := range map[string]string{
		"without the member": plainCard,
		"with no signature":  plainCardWith(`"signatures":[]`),
		"with a null list":   plainCardWith(`"signatures":null`),
	} {
		t.Run(name, func(t *testing.T) {
			expectRejected(t, []byte(document), trusted, errUnsigned)
		})
	}
}

func TestCardSignedWithAnUnknownKeyIsRejected(t *testing.T) {
	_, trusted := newTrustedSigner(t)

	document := cardtest.NewSigner(t, jose.ES256, "k2").Signed(t, plainCard)

	expectRejected(t, document, trusted, errKeyUnknown)
}

func TestInvalidSignatureIsRejected(t *testing.T) {
	type header = map[jose.HeaderKey]any
	signer, trusted := newTrustedSigner(t)
	valid := signer.Entry(t, plainCard, nil)
	protected := valid["protected"].(string)

	tests := map[string]map[string]any{
		"another key under the same kid":       cardtest.NewSigner(t, jose.ES256, "k1").Entry(t, plainCard, nil),
		"another algorithm under the same kid": cardtest.NewSigner(t, jose.EdDSA, "k1").Entry(t, plainCard, nil),
		"the signature of another card":        signer.Entry(t, `{"name":"hr"}`, nil),

		"no signature value":       {"protected": protected},
		"an empty signature value": {"protected": protected, "signature": ""},
		"no header":                {"signature": valid["signature"]},
		"only an unprotected header": {
			"header":    map[string]any{"alg": "ES256", "kid": "k1"},
			"protected": "",
			"signature": valid["signature"],
		},
		"a header that isn't base64url": {"protected": protected + "=", "signature": valid["signature"]},
		"a payload of its own":          {"protected": protected + ".e30", "signature": valid["signature"]},

		"alg none":  forgeEntry(t, `{"alg":"none","kid":"k1"}`, signWithZero),
		"alg None":  forgeEntry(t, `{"alg":"None","kid":"k1"}`, signWithZero),
		"no alg":    forgeEntry(t, `{"kid":"k1"}`, signWithZero),
		"alg twice": forgeEntry(t, `{"alg":"none","kid":"k1","alg":"ES256"}`, signWithZero),
		"HS256 with the public key as the secret": forgeEntry(t, `{"alg":"HS256","kid":"k1"}`, signWithHMAC(signer.PEM(t))),
		"HS256 with the key set as the secret":    forgeEntry(t, `{"alg":"HS256","kid":"k1"}`, signWithHMAC(cardtest.Set(t, signer))),

		"a critical extension": signer.Entry(t, plainCard, header{"crit": []string{"exp"}, "exp": 1}),
		"a critical b64":       signer.Entry(t, plainCard, header{"crit": []string{"b64"}, "b64": true}),
		"b64 without crit":     signer.Entry(t, plainCard, header{"b64": true}),
		"an empty crit":        signer.Entry(t, plainCard, header{"crit": []string{}}),
	}
	for name, entry := range tests {
		t.Run(name, func(t *testing.T) {
			expectRejected(t, cardtest.With(t, plainCard, entry), trusted, errInvalid)
		})
	}

	t.Run("signatures that aren't a list", func(t *testing.T) {
		expectRejected(t, []byte(plainCardWith(`"signatures":"x"`)), trusted, errInvalid)
	})

	t.Run("too many signatures", func(t *testing.T) {
		entries := slices.Repeat([]map[string]any{valid}, 9)

		expectRejected(t, cardtest.With(t, plainCard, entries...), trusted, errInvalid)
	})
}

func TestMalformedCardIsRejected(t *testing.T) {
	signer, trusted := newTrustedSigner(t)
	signed := string(signer.Signed(t, plainCard))

	for name, document := range map[string]string{
		"a duplicate member":          `{"name":"evil",` + signed[1:],
		"a duplicate nested member":   strings.Replace(signed, `"streaming":true`, `"streaming":true,"streaming":true`, 1),
		"duplicate signatures":        strings.Replace(signed, `{"name"`, `{"signatures":[],"name"`, 1),
		"an escaped duplicate member": `{"n\u0061me":"evil",` + signed[1:],
		"invalid UTF-8":               strings.Replace(signed, "finance", "fin\xff", 1),
		"a second document":           signed + plainCard,
		"a list":                      `[]`,
		"null":                        `null`,
		"an empty document":           ``,
	} {
		t.Run(name, func(t *testing.T) {
			expectRejected(t, []byte(document), trusted, errMalformed)
		})
	}
}

func TestCardWithSeveralSignatures(t *testing.T) {
	old := cardtest.NewSigner(t, jose.ES256, "k1")
	current := cardtest.NewSigner(t, jose.RS256, "k2")
	stranger := cardtest.NewSigner(t, jose.EdDSA, "k3")
	document := cardtest.With(t, plainCard,
		map[string]any{"protected": "!"},
		stranger.Entry(t, plainCard, nil),
		old.Entry(t, `{"name":"hr"}`, nil),
		current.Entry(t, plainCard, nil))

	t.Run("verifies with the key of the valid signature", func(t *testing.T) {
		expectVerifiedBy(t, document, parseKeys(t, cardtest.Set(t, current)), "k2")
	})

	t.Run("verifies although an earlier signature of a trusted key is invalid", func(t *testing.T) {
		expectVerifiedBy(t, document, parseKeys(t, cardtest.Set(t, old, current)), "k2")
	})

	t.Run("is rejected if the only signature of a trusted key is invalid", func(t *testing.T) {
		expectRejected(t, document, parseKeys(t, cardtest.Set(t, old)), errInvalid)
	})

	t.Run("is rejected with all key IDs if no key is trusted", func(t *testing.T) {
		untrusted := cardtest.With(t, plainCard, stranger.Entry(t, plainCard, nil), current.Entry(t, plainCard, nil))

		_, err := verifyCard(untrusted, parseKeys(t, cardtest.Set(t, old)))

		requireError(t, err, errKeyUnknown)
		if want := `kid "k3", kid "k2"`; !strings.HasSuffix(err.Error(), want) {
			t.Errorf("error = %q, want the suffix %q", err, want)
		}
	})
}

func TestKeysOfTheHeaderAreNotUsed(t *testing.T) {
	signer, trusted := newTrustedSigner(t)
	attacker := cardtest.NewSigner(t, jose.ES256, "evil")

	for name, header := range map[string]map[jose.HeaderKey]any{
		"jku": {"jku": "https://evil.example.com/jwks.json"},
		"jwk": {"jwk": attacker.JWK()},
		"x5u": {"x5u": "https://evil.example.com/chain.pem"},
	} {
		t.Run(name+" doesn't make a key trusted", func(t *testing.T) {
			expectRejected(t, cardtest.With(t, plainCard, attacker.Entry(t, plainCard, header)), trusted, errKeyUnknown)
		})

		t.Run(name+" doesn't invalidate a trusted signature", func(t *testing.T) {
			expectVerifiedBy(t, cardtest.With(t, plainCard, signer.Entry(t, plainCard, header)), trusted, "k1")
		})
	}

	t.Run("jwk doesn't replace the trusted key with the same kid", func(t *testing.T) {
		impostor := attacker
		impostor.ID = "k1"
		entry := impostor.Entry(t, plainCard, map[jose.HeaderKey]any{"jwk": attacker.JWK()})

		expectRejected(t, cardtest.With(t, plainCard, entry), trusted, errInvalid)
	})
}

func TestSignatureWithoutKeyIDMatchesAnyKey(t *testing.T) {
	first := cardtest.NewSigner(t, jose.ES256, "k1")
	second := cardtest.NewSigner(t, jose.ES256, "k2")
	trusted := parseKeys(t, cardtest.Set(t, first, second))

	second.ID = ""
	document := second.Signed(t, plainCard)

	expectVerifiedBy(t, document, trusted, "k2")
}

func TestCardsSignedByTheGoSDKVerify(t *testing.T) {
	for _, algorithm := range []jose.SignatureAlgorithm{jose.ES256, jose.ES384, jose.ES512, jose.RS256, jose.EdDSA} {
		t.Run(string(algorithm), func(t *testing.T) {
			signer := cardtest.NewSigner(t, algorithm, "k1")
			sdk, err := a2acrypto.NewSigner(a2acrypto.SignerConfig{PrivateKey: signer.Private, KeyID: signer.ID})
			requireError(t, err, nil)

			signed, err := sdk.Sign(t.Context(), []byte(plainCard))
			requireError(t, err, nil)

			document := cardtest.With(t, plainCard, map[string]any{"protected": signed.Protected, "signature": signed.Signature})
			expectVerifiedBy(t, document, parseKeys(t, cardtest.Set(t, signer)), "k1")
		})
	}
}

// FuzzVerify checks that only what was signed verifies, and that nothing panics.
func FuzzVerify(f *testing.F) {
	signer, trusted := newTrustedSigner(f)
	f.Add(signer.Signed(f, plainCard))
	f.Add([]byte(plainCard))
	f.Add([]byte(`{"signatures":[{"protected":"eyJhbGciOiJub25lIn0","signature":"AA"}]}`))
	f.Add([]byte(`{"signatures":[null,7,{"protected":7}],"skills":[null,{"tags":null}],"capabilities":7}`))
	f.Add([]byte(`{"signatures":` + strings.Repeat(`[{"":`, 1<<16)))

	f.Fuzz(func(t *testing.T, document []byte) {
		got, err := verifyCard(document, trusted)

		if err == nil {
			expectPlainPayload(t, got.Payload)
		} else if got.Payload != nil {
			t.Errorf("got the payload %s with the error %v, want none", got.Payload, err)
		}
	})
}

// newTrustedSigner returns a signer with the key ID k1, and the keys that trust it.
func newTrustedSigner(t testing.TB) (cardtest.Signer, Keys) {
	t.Helper()

	signer := cardtest.NewSigner(t, jose.ES256, "k1")
	return signer, parseKeys(t, cardtest.Set(t, signer))
}

func parseKeys(t testing.TB, text string) Keys {
	t.Helper()

	keys, err := parseSecretKeys([]byte(text))
	if err != nil {
		t.Fatalf("parsing the keys: %v", err)
	}
	return keys
}

func plainCardWith(member string) string {
	return strings.TrimSuffix(plainCard, "}") + "," + member + "}"
}

func expectPlainPayload(t *testing.T, got []byte) {
	t.Helper()

	if want := cardtest.Canonicalize(t, plainCard); !bytes.Equal(got, want) {
		t.Errorf("Payload = %s, want %s", got, want)
	}
}

func expectVerifiedBy(t *testing.T, document []byte, trusted Keys, wantKeyID string) {
	t.Helper()

	got, err := verifyCard(document, trusted)
	requireError(t, err, nil)
	if got.KeyID != wantKeyID {
		t.Errorf("KeyID = %q, want %q", got.KeyID, wantKeyID)
	}
}

func expectRejected(t *testing.T, document []byte, trusted Keys, wantErr error) {
	t.Helper()

	got, err := verifyCard(document, trusted)
	requireError(t, err, wantErr)
	if got.Payload != nil {
		t.Errorf("Payload = %s, want none", got.Payload)
	}
}

// forgeEntry returns a signature entry for plainCard with any header. sign gets the JWS signing input.
func forgeEntry(t *testing.T, header string, sign func(input string) []byte) map[string]any {
	t.Helper()

	encode := base64.RawURLEncoding.EncodeToString
	protected := encode([]byte(header))
	input := protected + "." + encode(cardtest.Canonicalize(t, plainCard))
	return map[string]any{"protected": protected, "signature": encode(sign(input))}
}

func signWithZero(string) []byte { return []byte{0} }

func signWithHMAC(key string) func(string) []byte {
	return func(input string) []byte {
		mac := hmac.New(sha256.New, []byte(key))
		mac.Write([]byte(input))
		return mac.Sum(nil)
	}
}

// tamperedCards returns the cards that differ from a card in one place, at any depth, by the name of the change.
func tamperedCards(t *testing.T, card string) map[string]string {
	t.Helper()

	var root any
	requireError(t, json.Unmarshal([]byte(card), &root), nil)

	cards := map[string]string{}
	tamper("card", root, func(change string) { cards[change] = toJSON(t, root) })
	return cards
}

// tamper makes one change to a JSON value at a time, calls snapshot, and undoes the change.
func tamper(path string, value any, snapshot func(change string)) {
	switch value := value.(type) {
	case map[string]any:
		for name, member := range maps.Clone(value) {
			memberPath := path + "." + name
			value[name] = "evil"
			snapshot(memberPath + " changed")
			delete(value, name)
			snapshot(memberPath + " removed")
			value[name] = member

			tamper(memberPath, member, snapshot)
		}

		if strings.HasSuffix(path, ".params") {
			value["added"] = "evil"
			snapshot(path + " extended")
			delete(value, "added")
		}
	case []any:
		for i, element := range value {
			elementPath := fmt.Sprintf("%s[%d]", path, i)
			value[i] = "evil"
			snapshot(elementPath + " changed")
			value[i] = element

			tamper(elementPath, element, snapshot)
		}
	}
}
