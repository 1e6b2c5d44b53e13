// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package backoff

import (
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"
)

// MaxRetryAfter caps the delay that a server can request, so that a mistake there can't stop deliveries for days.
const MaxRetryAfter = 15 * time.Minute

// ParseRetryAfter parses the Retry-After header (RFC 9110, section 10.2.3), which holds a date or a number of seconds.
// It returns 0 if the header is missing or malformed.
func ParseRetryAfter(header http.Header, now time.Time) time.Duration {
	value := strings.TrimSpace(header.Get("Retry-After"))
	if date, err := http.ParseTime(value); err == nil {
		return ClampRetryAfter(date.Sub(now))
	}

	const bitSize = 31 // keeps the Duration from overflowing
	seconds, err := strconv.ParseUint(value, 10, bitSize)
	if errors.Is(err, strconv.ErrRange) {
		return MaxRetryAfter
	}
	if err != nil {
		return 0
	}

	return ClampRetryAfter(time.Duration(seconds) * time.Second)
}

// ClampRetryAfter limits a requested delay to the range from zero to MaxRetryAfter.
func ClampRetryAfter(delay time.Duration) time.Duration {
	return min(max(delay, 0), MaxRetryAfter)
}
