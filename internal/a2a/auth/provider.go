// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package auth provides the credentials that the operator sends to agents, and verifies agent card signatures.
// Errors from this package never contain secrets.
package auth

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"sync"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
)

// maxFetchBytes limits a token response or a published key set.
const maxFetchBytes = 256 << 10

// Provider loads credentials and card verification keys, and caches tokens and published keys.
// It is safe for concurrent use.
type Provider struct {
	// APIReader reads Secrets and ConfigMaps directly from the API server.
	APIReader client.Reader
	// Cluster requests and reviews ServiceAccount tokens.
	Cluster client.Client
	// Operator is the operator's user name, as shown in conditions. It defaults to the one in config/default.
	Operator string
	// DialContext connects to token endpoints and JWKS URLs.
	DialContext egress.DialFunc
	// Clock determines when cached tokens and keys expire.
	Clock clock.PassiveClock

	tokens  perAgent[tokenCache]
	keySets perAgent[keyCache]
}

// Forget drops the cached tokens and keys of a deleted RemoteAgent.
func (p *Provider) Forget(uid types.UID) {
	p.tokens.entries.Delete(uid)
	p.keySets.entries.Delete(uid)
}

// newFetcher returns a Fetcher for keys and tokens that trusts both the system's CAs and the RemoteAgent's.
// It doesn't present the client certificate, which is meant only for the agent. It does identify the RemoteAgent's
// namespace, because such a URL may lead to another namespace's agent too.
func (p *Provider) newFetcher(namespace string, authorities []byte) egress.Fetcher {
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool()
	}
	roots.AppendCertsFromPEM(authorities)

	return egress.Fetcher{
		Network: egress.Network{
			DialContext: p.DialContext,
			TLS:         &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots},
			Namespace:   namespace,
		},
		MaxBytes: maxFetchBytes,
	}
}

// perAgent holds a separate cache for each RemoteAgent, so that tokens and keys never leak between agents.
type perAgent[T any] struct {
	// mu makes get atomic.
	mu sync.Mutex
	// entries is keyed by the RemoteAgent's UID.
	entries sync.Map
}

// get returns a RemoteAgent's cache. If there is none, or it was created for different inputs, get stores and returns
// empty instead.
func (p *perAgent[T]) get(uid types.UID, empty *T, inputs ...any) *T {
	type entry struct {
		digest [sha256.Size]byte
		cache  *T
	}

	encoded, _ := json.Marshal(inputs) // Marshaling strings and API types can't fail.
	digest := sha256.Sum256(encoded)

	p.mu.Lock()
	defer p.mu.Unlock()

	if existing, ok := p.entries.Load(uid); ok && existing.(entry).digest == digest {
		return existing.(entry).cache
	}

	p.entries.Store(uid, entry{digest: digest, cache: empty})
	return empty
}
