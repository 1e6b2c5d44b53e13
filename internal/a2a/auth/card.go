// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"strings"

	"github.com/go-jose/go-jose/v4"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// maxSignatures bounds the cost of verifying one card. A card carries several signatures during key rotation.
const maxSignatures = 8

// algorithms are the accepted signature algorithms. None is symmetric, because a verifier must not be able to sign.
var algorithms = []jose.SignatureAlgorithm{jose.ES256, jose.ES384, jose.ES512, jose.RS256, jose.PS256, jose.EdDSA}

var (
	errMalformed  = errors.New("the agent card has no canonical form")
	errUnsigned   = errors.New("the agent card is not signed")
	errKeyUnknown = errors.New("the agent card is signed with an unknown key")
	errInvalid    = errors.New("no signature of the agent card is valid")
)

// SignedCard is an agent card with a valid signature.
type SignedCard struct {
	// Payload is the JSON that the signature covers. Callers must not use anything else from the served document.
	Payload []byte
	v1alpha1.CardSignature
}

// VerifyCard verifies a card against the keys returned by PublicKeys. If none of them matches, it reloads the keys and
// tries once more, in case they were rotated. Any error is an *Error.
func (p *Provider) VerifyCard(
	ctx context.Context, ra *v1alpha1.RemoteAgent, creds Credentials, keys Keys, document []byte,
) (SignedCard, error) {
	card, err := verifyCard(document, keys)
	if errors.Is(err, errKeyUnknown) || errors.Is(err, errInvalid) {
		reloaded, loadErr := p.loadKeys(ctx, ra, creds.Authorities, minKeyAge)
		if loadErr == nil {
			card, err = verifyCard(document, reloaded)
		}
	}

	if err != nil {
		return SignedCard{}, explainUntrustedCard(ra, err)
	}
	return card, nil
}

func explainUntrustedCard(ra *v1alpha1.RemoteAgent, cause error) error {
	source := "the set at spec.verification.jwksURL"
	if ref := ra.Spec.Verification.SecretRef; ref != nil {
		source = fmt.Sprintf("key %q of Secret %q in namespace %s", ref.Key, ref.Name, ra.Namespace)
	}

	var remedy string
	switch {
	case errors.Is(cause, errUnsigned):
		remedy = "to sign it, or remove spec.verification"
	case errors.Is(cause, errKeyUnknown):
		remedy = "whether the key is theirs, and add it to " + source
	default:
		remedy = "whether the card was changed, and to sign it with a key from " + source
	}

	return &Error{
		Reason:  v1alpha1.ReasonCardUntrusted,
		Cause:   cause,
		Summary: "untrusted card",
		Message: fmt.Sprintf("untrusted card: %.512v. Ask the agent's owner %s. "+
			"Nothing is sent meanwhile, and the card is read again", cause, remedy),
	}
}

// verifyCard requires at least one valid signature (A2A 1.0, section 8.4).
//
// It doesn't use the a2acrypto package of a2a-go v2.7.0, which rejects valid cards that were signed with PS256, without
// a kid, or without their default values, and which accepts duplicate members and the crit header.
func verifyCard(document []byte, keys Keys) (SignedCard, error) {
	card, err := parseObject(document)
	if err != nil {
		return SignedCard{}, fmt.Errorf("%w: %w", errMalformed, err)
	}

	entries, err := signatureEntries(card)
	if err != nil {
		return SignedCard{}, err
	}

	delete(card, "signatures")
	payloads, err := candidatePayloads(card)
	if err != nil {
		return SignedCard{}, fmt.Errorf("%w: %w", errMalformed, err)
	}

	return verifyAnySignature(entries, payloads, keys)
}

// parseObject parses a JSON object. It rejects input that the signer may have interpreted differently, such as
// duplicate member names (https://www.rfc-editor.org/rfc/rfc8785#section-3.1).
func parseObject(text []byte) (map[string]any, error) {
	canonical := jsontext.Value(text).Clone()
	if err := canonical.Canonicalize(); err != nil {
		return nil, err
	}

	// Canonicalize clamps numbers that overflow a float64, whereas Unmarshal rejects them.
	if err := json.Unmarshal(text, new(any)); err != nil {
		return nil, err
	}

	var object map[string]any
	if err := json.Unmarshal(canonical, &object); err != nil || object == nil {
		return nil, errors.New("it isn't a JSON object")
	}
	return object, nil
}

func signatureEntries(card map[string]any) ([]any, error) {
	if card["signatures"] == nil {
		return nil, errUnsigned
	}

	entries, isList := card["signatures"].([]any)
	if !isList || len(entries) > maxSignatures {
		return nil, fmt.Errorf("%w: signatures isn't a list of at most %d", errInvalid, maxSignatures)
	}
	if len(entries) == 0 {
		return nil, errUnsigned
	}
	return entries, nil
}

// verifyAnySignature succeeds on the first valid signature. It returns errKeyUnknown only if every signature was made
// with an unknown key.
func verifyAnySignature(entries []any, payloads [][]byte, keys Keys) (SignedCard, error) {
	var unknown, invalid []string
	for i, entry := range entries {
		jws, err := parseSignature(entry)
		if err != nil {
			invalid = append(invalid, fmt.Sprintf("signature %d %v", i, err))
			continue
		}

		signed, err := verifySignature(jws, payloads, keys)
		switch {
		case err == nil:
			return signed, nil
		case errors.Is(err, errKeyUnknown):
			unknown = append(unknown, fmt.Sprintf("kid %.64q", jws.Signatures[0].Protected.KeyID))
		default:
			invalid = append(invalid, fmt.Sprintf("signature %d %v", i, err))
		}
	}

	if len(invalid) > 0 {
		return SignedCard{}, fmt.Errorf("%w: %s", errInvalid, strings.Join(invalid, "; "))
	}
	return SignedCard{}, fmt.Errorf("%w: %s", errKeyUnknown, strings.Join(unknown, ", "))
}

// parseSignature parses an AgentCardSignature, ignoring its unprotected header.
func parseSignature(entry any) (*jose.JSONWebSignature, error) {
	members, _ := entry.(map[string]any)
	protected, _ := members["protected"].(string)
	signature, _ := members["signature"].(string)

	headerJSON, decodeErr := base64.RawURLEncoding.Strict().DecodeString(protected)
	header, headerErr := parseObject(headerJSON)
	// The payload is a placeholder. verifySignature supplies the real one.
	jws, parseErr := jose.ParseDetached(protected+".."+signature, []byte("{}"), algorithms)
	if signature == "" || errors.Join(decodeErr, headerErr, parseErr) != nil {
		return nil, fmt.Errorf("isn't a JWS with one of the algorithms %v", algorithms)
	}

	// go-jose would honor b64 (https://www.rfc-editor.org/rfc/rfc7797).
	for _, name := range []string{"crit", "b64"} {
		if _, ok := header[name]; ok {
			return nil, fmt.Errorf("has the unsupported header %s", name)
		}
	}
	return jws, nil
}

// verifySignature checks a signature against the trusted keys. It ignores keys offered in the signature's header (jku,
// jwk, x5u, x5c), since a forger would supply their own.
func verifySignature(jws *jose.JSONWebSignature, payloads [][]byte, keys Keys) (SignedCard, error) {
	header := jws.Signatures[0].Protected

	keyKnown := false
	for _, key := range keys {
		if !isCandidateKey(key, header) {
			continue
		}
		keyKnown = true

		if !canVerify(key, jose.SignatureAlgorithm(header.Algorithm)) {
			continue
		}
		for _, payload := range payloads {
			if err := jws.DetachedVerify(payload, key.Key); err != nil {
				continue
			}
			signature := v1alpha1.CardSignature{
				Algorithm:  header.Algorithm,
				KeyID:      key.KeyID,
				Thumbprint: keyThumbprint(key),
			}
			return SignedCard{Payload: payload, CardSignature: signature}, nil
		}
	}

	if !keyKnown {
		return SignedCard{}, errKeyUnknown
	}
	return SignedCard{}, errors.New("doesn't match the card")
}

// isCandidateKey matches a key to a signature by kid, or by algorithm if either of them has no kid.
func isCandidateKey(key jose.JSONWebKey, header jose.Header) bool {
	if header.KeyID == "" || key.KeyID == "" {
		return canVerify(key, jose.SignatureAlgorithm(header.Algorithm))
	}
	return key.KeyID == header.KeyID
}
