// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// A command that is repeated after an upgrade has to find the job that it created before.
func TestStoredJobNames(t *testing.T) {
	nameAt := func(agent string) string {
		d := &draft{}
		d.Spec.AgentRef.Name = agent
		d.Spec.MessageID = "order-17"
		return d.generateName()
	}
	long := strings.Repeat("a", 50)

	assert.Stored(t, "the name", nameAt("payer"), "payer-72a90ea3da8b")
	assert.Stored(t, "a shortened name", nameAt(long), long[:40]+"-72a90ea3da8b")
}

// The name is part of spec.message, so with another one a repeated command would send another message.
func TestStoredFileConfigMapNames(t *testing.T) {
	long := strings.Repeat("a", 253)

	assert.Stored(t, "the name", fileConfigMapName("pay", []byte("a,b")), "pay-file-7141c31c052139bd752c0480")
	assert.Stored(t, "a shortened name", fileConfigMapName(long, []byte("a,b")), long[:200]+"-file-db5187679558b91b41dc250a")
}

func TestStoredTokenSecretName(t *testing.T) {
	ra := &v1alpha1.RemoteAgent{}
	ra.Name = "payer"
	ra.Spec.CardURL = "https://Example.com/card.json"

	assert.Stored(t, "the name", tokenSecretName(ra), "payer-token-3276d403")
}
