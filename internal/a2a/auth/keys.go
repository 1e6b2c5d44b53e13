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
	// maxKeyAge is how long published keys are cached, and so how long a withdrawn one is still trusted.
	maxKeyAge = 10 * time.Minute
	// minKeyAge keeps cards that name unknown keys from causing many requests.
	minKeyAge = 10 * time.Second
	// The upper limits bound what one card costs. The lower one is from RFC 7518, section 3.3.
	maxKeys, minRSABits, maxRSABits = 64, 2048, 8192
)

var (
	// ErrKeysUnavailable says that no key set could be read from spec.verification.jwksURL.
	ErrKeysUnavailable = errors.New("the keys are not available")

	errKeys = errors.New("the keys can't verify cards")
)

// Keys are the public keys that a card may be signed with.
type Keys []jose.JSONWebKey

// HasSigned reports whether a card in a status, which may be nil, was verified with one of the keys.
func (keys Keys) HasSigned(card *v1alpha1.CardStatus) bool {
	return card != nil && card.Signature != nil &&
		slices.ContainsFunc(keys, func(k jose.JSONWebKey) bool { return hashKey(k) == card.Signature.Thumbprint })
}

// hashKey returns the thumbprint of RFC 7638.
func hashKey(key jose.JSONWebKey) string {
	sum, _ := key.Thumbprint(crypto.SHA256) // every key that canVerify has one
	return base64.RawURLEncoding.EncodeToString(sum)
}

// keyCache has the result of the last request for published keys. The key set of go-oidc doesn't fit: it trusts a
// withdrawn key for as long as that key verifies, and makes a request for every bad signature.
type keyCache struct {
	mu        sync.Mutex // held during the request
	fetchedAt time.Time
	keys      Keys
	err       error
}

// PublicKeys returns the keys of spec.verification. It reads a Secret each time, and caches published keys.
func (k *Provider) PublicKeys(ctx context.Context, ra *v1alpha1.RemoteAgent, c Credentials) (Keys, error) {
	return k.loadKeys(ctx, ra, c.Authorities, maxKeyAge)
}

func (k *Provider) loadKeys(
	ctx context.Context, ra *v1alpha1.RemoteAgent, authorities []byte, maxAge time.Duration,
) (keys Keys, err error) {
	if ref := findSources(ra).cardKeys; ref != nil {
		err = k.load(ctx, ra, ref, maxBundleBytes, func(values [][]byte) error {
			keys, err = parseSecretKeys(values[0])
			return err
		})
		return keys, err
	}
	from := ra.Spec.Verification.JWKSURL
	c := k.keySets.get(ra.UID, &keyCache{}, from, authorities)
	c.mu.Lock()
	defer c.mu.Unlock()
	if age := k.Clock.Since(c.fetchedAt); age >= maxAge || c.err != nil && age >= minKeyAge {
		c.fetchedAt = k.Clock.Now()
		c.keys, c.err = fetchKeys(ctx, k.newFetcher(authorities), from)
	}
	if c.err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrKeysUnavailable, egress.PublicURL(from), c.err)
	}
	return c.keys, nil
}

func fetchKeys(ctx context.Context, f egress.Fetcher, from string) (Keys, error) {
	u, err := url.Parse(from)
	if err != nil || u.Host == "" || u.Scheme != "https" || u.User != nil {
		return nil, errors.New("jwksURL must be an absolute https URL without credentials")
	}
	text, err := f.Get(ctx, u)
	if err != nil {
		return nil, err
	}
	return parsePublishedKeys(text)
}

// parsePublishedKeys skips unusable keys (RFC 7517, section 5). An empty set isn't an error: it withdraws all keys.
func parsePublishedKeys(text []byte) (Keys, error) {
	keys, err := parseJWKs(text)
	return slices.DeleteFunc(keys, isUnusable), err
}

// parsePEMKeys parses all blocks as public keys. It returns nil if one has another label, doesn't parse, or is cut off
// at the end. The parsers of crypto/x509 and client-go skip such blocks without notice.
func parsePEMKeys(text []byte) Keys {
	var keys Keys
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		public, err := x509.ParsePKIXPublicKey(block.Bytes)
		if err != nil || block.Type != "PUBLIC KEY" {
			return nil
		}
		keys, text = append(keys, jose.JSONWebKey{Key: public}), rest
	}
	if bytes.Contains(text, []byte("-----BEGIN")) {
		return nil
	}
	return keys
}

// parseSecretKeys reads JWKs or PEM. An unusable key is an error, since somebody put it there to be used.
func parseSecretKeys(text []byte) (keys Keys, err error) {
	if text = bytes.TrimSpace(text); !bytes.HasPrefix(text, []byte("{")) {
		keys = parsePEMKeys(text)
	} else if keys, err = parseJWKs(text); err != nil {
		return nil, err
	}
	if len(keys) == 0 || len(keys) > maxKeys || slices.ContainsFunc(keys, isUnusable) {
		return nil, fmt.Errorf("%w: give 1 to %d public signing keys and no private key, as a JWK set or in PEM: "+
			"P-256, P-384, P-521, Ed25519, or RSA with %d to %d bits", errKeys, maxKeys, minRSABits, maxRSABits)
	}
	return keys, nil
}

// parseJWKs reads a JWK set or a single JWK. It drops the errors of the parsers, which may quote a private key.
func parseJWKs(text []byte) (Keys, error) {
	var set struct {
		Keys []json.RawMessage `json:"keys"`
		Type string            `json:"kty"`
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
		if keys[i].UnmarshalJSON(raw) != nil {
			keys[i] = jose.JSONWebKey{} // unusable
		}
	}
	return keys, nil
}

func isUnusable(key jose.JSONWebKey) bool {
	return !slices.ContainsFunc(algorithms, func(a jose.SignatureAlgorithm) bool { return canVerify(key, a) })
}

// canVerify binds a key to its algorithms, so that the header of a signature can't choose another way to use it.
func canVerify(key jose.JSONWebKey, a jose.SignatureAlgorithm) bool {
	if key.Use != "" && key.Use != "sig" || key.Algorithm != "" && key.Algorithm != string(a) {
		return false
	}
	switch public := key.Key.(type) {
	case *rsa.PublicKey:
		return (a == jose.RS256 || a == jose.PS256) && public.N.BitLen() >= minRSABits && public.N.BitLen() <= maxRSABits
	case *ecdsa.PublicKey:
		curves := map[jose.SignatureAlgorithm]string{jose.ES256: "P-256", jose.ES384: "P-384", jose.ES512: "P-521"}
		return curves[a] == public.Params().Name
	case ed25519.PublicKey:
		return a == jose.EdDSA
	}
	return false
}
