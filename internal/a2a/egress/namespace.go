// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package egress

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"net/http"
)

// The manager connects on behalf of every namespace, so a NetworkPolicy that admits it admits them all. Each request
// therefore identifies the namespace that has chosen its URL, and the deduplicating proxy checks that.

const (
	// NamespaceHeader carries the NamespaceDigest of the RemoteAgent that a request is made for. No RemoteAgent can
	// set it, because v1alpha1.HeaderName reserves its prefix.
	NamespaceHeader = "X-A2a-Namespace-Digest"
	// NamespaceRefusedHeader marks the 403 with which an agent or its proxy refuses that namespace.
	NamespaceRefusedHeader = "X-A2a-Namespace-Refused"
)

// ErrNamespaceRefused is returned by Fetcher.Get if the server doesn't serve Network.Namespace.
var ErrNamespaceRefused = errors.New("the agent doesn't serve the RemoteAgents of this namespace")

// NamespaceDigest returns the value of NamespaceHeader. It is a digest, so that the name stays out of a vendor's logs.
func NamespaceDigest(namespace string) string {
	sum := sha256.Sum256([]byte(namespace))
	return hex.EncodeToString(sum[:16])
}

// Identify sets NamespaceHeader, unless the network has no namespace. Call it after all other headers are set.
func (n Network) Identify(header http.Header) {
	if n.Namespace != "" {
		header.Set(NamespaceHeader, NamespaceDigest(n.Namespace))
	}
}

// IsNamespaceRefusal reports whether a response is the proxy's refusal of the request's namespace.
func IsNamespaceRefusal(status int, header http.Header) bool {
	return status == http.StatusForbidden && header.Get(NamespaceRefusedHeader) != ""
}
