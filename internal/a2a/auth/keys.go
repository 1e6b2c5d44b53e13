// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"bytes"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
)

const (
	// maxKeyAge is the TTL of published keys, and therefore how long a revoked key remains trusted.
	maxKeyAge = 10 * time.Minute
	// minKeyAge rate-limits the reloads caused by cards that are signed with unknown keys.
	minKeyAge = 10 * time.Second

	// maxKeys and maxRSABits bound the cost of verifying one card.
	maxKeys    = 64
	maxRSABits = 8192
	// minRSABits is required by https://www.rfc-editor.org/rfc/rfc7518#section-3.3.
	minRSABits = 2048
)

var (
	// ErrKeysUnavailable is returned if no key set can be fetched from spec.verification.jwksURL.
	ErrKeysUnavailable = errors.New("the keys are not available")

	errKeys = errors.New("the keys can't verify cards")
)

// Keys are the public keys that are trusted to sign an agent card.
type Keys []jose.JSONWebKey

// HasSigned reports whether the card recorded in a status was verified with one of the keys. card may be nil.
func (keys Keys) HasSigned(card *v1alpha1.CardStatus) bool {
	if card == nil || card.Signature == nil {
		return false
	}
	return slices.ContainsFunc(keys, func(key jose.JSONWebKey) bool {
		return keyThumbprint(key) == card.Signature.Thumbprint
	})
}

// keyThumbprint returns the JWK thumbprint (https://www.rfc-editor.org/rfc/rfc7638).
func keyThumbprint(key jose.JSONWebKey) string {
	sum, _ := key.Thumbprint(crypto.SHA256) // This can't fail for a key that canVerify accepts.
	return base64.RawURLEncoding.EncodeToString(sum)
}

// keyCache holds the result of the last JWKS request. The key set in go-oidc isn't suitable: it trusts a revoked key
// for as long as that key verifies signatures, and makes a request for every bad signature.
type keyCache struct {
	// mu guards the other fields, and is held during the request.
	mu        sync.Mutex
	fetchedAt time.Time
	keys      Keys
	err       error
}

// PublicKeys returns the keys specified by spec.verification. A Secret is read on every call, whereas keys from a JWKS
// URL are cached. If those can't be fetched, the error wraps ErrKeysUnavailable.
func (p *Provider) PublicKeys(ctx context.Context, ra *v1alpha1.RemoteAgent, creds Credentials) (Keys, error) {
	return p.loadKeys(ctx, ra, creds.Authorities, maxKeyAge)
}

func (p *Provider) loadKeys(
	ctx context.Context, ra *v1alpha1.RemoteAgent, authorities []byte, maxAge time.Duration,
) (Keys, error) {
	if ref := sourcesOf(ra).cardKeys; ref != nil {
		return p.loadSecretKeys(ctx, ra, ref)
	}

	jwksURL := ra.Spec.Verification.JWKSURL
	cache := p.keySets.get(ra.UID, &keyCache{}, jwksURL, authorities)
	cache.mu.Lock()
	defer cache.mu.Unlock()

	age := p.Clock.Since(cache.fetchedAt)
	retryDue := cache.err != nil && age >= minKeyAge
	if age >= maxAge || retryDue {
		cache.fetchedAt = p.Clock.Now()
		cache.keys, cache.err = fetchKeys(ctx, p.newFetcher(ra.Namespace, authorities), jwksURL)
	}

	if cache.err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrKeysUnavailable, egress.PublicURL(jwksURL), cache.err)
	}
	return cache.keys, nil
}

func (p *Provider) loadSecretKeys(ctx context.Context, ra *v1alpha1.RemoteAgent, ref *Reference) (Keys, error) {
	var keys Keys
	err := p.load(ctx, ra, ref, maxBundleBytes, func(values [][]byte) (err error) {
		keys, err = parseSecretKeys(values[0])
		return err
	})
	return keys, err
}

func fetchKeys(ctx context.Context, fetcher egress.Fetcher, jwksURL string) (Keys, error) {
	u, err := url.Parse(jwksURL)
	if err != nil || !isValidJWKSURL(u) {
		return nil, errors.New("jwksURL must be an absolute https URL without credentials")
	}

	text, err := fetcher.Get(ctx, u)
	if err != nil {
		return nil, err
	}
	return parsePublishedKeys(text)
}

func isValidJWKSURL(u *url.URL) bool {
	return u.Scheme == "https" && u.Host != "" && u.User == nil
}

// parsePublishedKeys parses a JWK set and skips unusable keys (https://www.rfc-editor.org/rfc/rfc7517#section-5).
// An empty set is valid, and revokes all keys.
func parsePublishedKeys(text []byte) (Keys, error) {
	keys, err := parseJWKs(text)
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(keys, isUnusable), nil
}

// parseSecretKeys parses JWKs or PEM. Here an unusable key is an error, since the user added it on purpose.
func parseSecretKeys(text []byte) (Keys, error) {
	keys, err := parseJWKsOrPEM(bytes.TrimSpace(text))
	if err != nil {
		return nil, err
	}

	validCount := len(keys) > 0 && len(keys) <= maxKeys
	if !validCount || slices.ContainsFunc(keys, isUnusable) {
		return nil, fmt.Errorf("%w: provide 1 to %d public signing keys and no private key, as a JWK set or in PEM: "+
			"P-256, P-384, P-521, Ed25519, or RSA with %d to %d bits", errKeys, maxKeys, minRSABits, maxRSABits)
	}
	return keys, nil
}

func parseJWKsOrPEM(text []byte) (Keys, error) {
	if bytes.HasPrefix(text, []byte("{")) {
		return parseJWKs(text)
	}
	return parsePEMKeys(text), nil
}

// parsePEMKeys parses every block as a public key. It returns nil if a block has another label or doesn't parse, or if
// the last one is truncated. The parsers in crypto/x509 and client-go silently skip such blocks.
func parsePEMKeys(text []byte) Keys {
	var keys Keys
	for {
		block, rest := pem.Decode(text)
		if block == nil {
			break
		}

		public, err := x509.ParsePKIXPublicKey(block.Bytes)
		if err != nil || block.Type != "PUBLIC KEY" {
			return nil
		}
		keys = append(keys, jose.JSONWebKey{Key: public})
		text = rest
	}

	if bytes.Contains(text, []byte(pemBegin)) {
		return nil
	}
	return keys
}

// parseJWKs parses a JWK set or a single JWK. It discards parser errors, because they may quote a private key.
func parseJWKs(text []byte) (Keys, error) {
	var set struct {
		Keys []json.RawMessage `json:"keys"`
		// Type is set only if the document is a single JWK.
		Type string `json:"kty"`
	}
	err := json.Unmarshal(text, &set)
	if set.Type != "" {
		set.Keys = []json.RawMessage{text}
	}
	if err != nil || set.Keys == nil || len(set.Keys) > maxKeys {
		return nil, fmt.Errorf("%w: they aren't a JWK set (RFC 7517) of at most %d keys", errKeys, maxKeys)
	}

	keys := make(Keys, len(set.Keys))
	for i, raw := range set.Keys {
		if err := keys[i].UnmarshalJSON(raw); err != nil {
			keys[i] = jose.JSONWebKey{} // The caller decides how to handle unusable keys.
		}
	}
	return keys, nil
}

func isUnusable(key jose.JSONWebKey) bool {
	return !slices.ContainsFunc(algorithms, func(a jose.SignatureAlgorithm) bool { return canVerify(key, a) })
}

// canVerify reports whether a key may be used with an algorithm. It prevents algorithm confusion, where a signature's
// header selects an unintended use of the key.
func canVerify(key jose.JSONWebKey, algorithm jose.SignatureAlgorithm) bool {
	if key.Use != "" && key.Use != "sig" {
		return false
	}
	if key.Algorithm != "" && key.Algorithm != string(algorithm) {
		return false
	}

	switch public := key.Key.(type) {
	case *rsa.PublicKey:
		isRSA := algorithm == jose.RS256 || algorithm == jose.PS256
		return isRSA && public.N.BitLen() >= minRSABits && public.N.BitLen() <= maxRSABits
	case *ecdsa.PublicKey:
		curves := map[jose.SignatureAlgorithm]string{jose.ES256: "P-256", jose.ES384: "P-384", jose.ES512: "P-521"}
		return curves[algorithm] == public.Params().Name
	case ed25519.PublicKey:
		return algorithm == jose.EdDSA
	default:
		return false
	}
}
