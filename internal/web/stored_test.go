// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"net/url"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// During a rollout, the two submissions of a form may reach different releases.
func TestStoredMessageIDOfAForm(t *testing.T) {
	form := url.Values{"nonce": {"N"}, "text": {"Shorter"}}

	assert.Stored(t, "the messageId", messageIDOf(form), "1ccada99-f8b4-5b34-90cc-ce06bb987169")
}
