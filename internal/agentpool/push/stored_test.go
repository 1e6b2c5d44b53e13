// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package push_test

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestStoredToken(t *testing.T) {
	assert.Stored(t, "the token", newTokens(t, 1).Of(knownUID), "A_1jbm7SYaNfh-AXYAH5d9GQFdLsF1LLrX_S6QX5oLE")
}

func TestStoredTokenOfFormats1And2IsValid(t *testing.T) {
	mac := hmac.New(sha256.New, bytes.Repeat([]byte{1}, sha256.Size))
	mac.Write([]byte(v1alpha1.GroupVersion.Group + "/push/v1:6f0c"))
	token := base64.RawURLEncoding.EncodeToString(mac.Sum(nil))

	assert.Equal(t, "its validity", newTokens(t, 1).Valid(knownUID, token), true)
}
