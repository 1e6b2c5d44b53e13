// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package egress

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// The manager and the proxies are upgraded separately. A proxy that misses the header would serve every namespace.
func TestStoredNamespaceDigest(t *testing.T) {
	assert.Stored(t, "the header", NamespaceHeader, "X-A2a-Namespace-Digest")
	assert.Stored(t, "the digest", NamespaceDigest("shop"), "8d9001d32c6a703d95921a77115050f3")
}

func TestNoRemoteAgentMaySetTheNamespaceHeader(t *testing.T) {
	assert.Equal(t, "reserved", v1alpha1.HeaderName(NamespaceHeader).IsReserved(), true)
}
