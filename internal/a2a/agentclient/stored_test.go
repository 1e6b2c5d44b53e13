// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestStoredSessionOfCardRequests(t *testing.T) {
	ra := &v1alpha1.RemoteAgent{}
	ra.Namespace = "finance"
	ra.Name = "payer"
	ra.Spec.SessionHeader = "X-Session"

	header := (&cardReader{ra: ra}).anonymousHeader()

	assert.Stored(t, "the session", header.Get("X-Session"), "9f87e8d9-4068-59f2-9fcb-e2363e723ace")
}
