// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package compose

import (
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// Two replies to one question exclude each other by their name, even if they come from different releases.
func TestStoredReplyNames(t *testing.T) {
	long := strings.Repeat("a", 221)

	assert.Stored(t, "the first name", replyName("pay", 3, 1), "pay-reply-3")
	assert.Stored(t, "the second name", replyName("pay", 3, 2), "pay-reply-3-2")
	assert.Stored(t, "the longest whole name", replyName(long[:220], 3, 1), long[:220]+"-reply-3")
	assert.Stored(t, "a shortened name", replyName(long, 3, 1), long[:200]+"-5ab16c213b8b-reply-3")
}
