// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package backoff

import (
	"net/http"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestParseRetryAfter(t *testing.T) {
	now := time.Date(2026, 10, 5, 8, 0, 0, 0, time.UTC)

	tests := map[string]struct {
		header string
		want   time.Duration
	}{
		"a number is in seconds":            {header: "30", want: 30 * time.Second},
		"a date is relative to now":         {header: now.Add(2 * time.Minute).Format(http.TimeFormat), want: 2 * time.Minute},
		"a long delay is capped":            {header: "4000", want: MaxRetryAfter},
		"a number that overflows is capped": {header: "99999999999999999999", want: MaxRetryAfter},
		"zero is no delay":                  {header: "0"},
		"a negative number is ignored":      {header: "-5"},
		"a fraction is ignored":             {header: "1.5"},
		"a word is ignored":                 {header: "soon"},
		"a past date is ignored":            {header: now.Add(-time.Hour).Format(http.TimeFormat)},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			assert.Equal(t, "delay", ParseRetryAfter(http.Header{"Retry-After": {tc.header}}, now), tc.want)
		})
	}
}
