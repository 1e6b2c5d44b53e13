// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package idempotency_test

import (
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency"
)

func TestNewRefusesAnUnsafeConfig(t *testing.T) {
	tests := map[string]struct {
		given     func(*idempotency.Config)
		wantError string
	}{
		"no principal": {
			given:     func(c *idempotency.Config) { c.Principal = nil },
			wantError: "Principal",
		},
		"a negative retention": {
			given:     func(c *idempotency.Config) { c.Retention = -1 },
			wantError: "negative",
		},
		"a negative resume delay": {
			given:     func(c *idempotency.Config) { c.ResumeDelay = -1 },
			wantError: "negative",
		},
		"both Resume and DisableResume": {
			given: func(c *idempotency.Config) {
				c.Resume = true
				c.DisableResume = true
			},
			wantError: "at most one",
		},
		"a retention without a unit": {
			given:     func(c *idempotency.Config) { c.Retention = 72 },
			wantError: "one second",
		},
		"a signed card": {
			given:     func(c *idempotency.Config) { c.Card.Signatures = []a2a.AgentCardSignature{{}} },
			wantError: "signature",
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			config := newConfig(t)
			tc.given(&config)

			_, err := idempotency.New(t.Context(), config)

			wantErrorWith(t, err, tc.wantError)
		})
	}
}
