// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedup_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/errordetails"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

func TestHandlerDoesNotRunAMessageAgainAfterARelayedError(t *testing.T) {
	tests := map[string]struct {
		detail       map[string]any
		wantRetryErr error
	}{
		"a refusal of another message is relayed": {
			detail:       map[string]any{"metadata": map[string]any{"messageId": "other"}},
			wantRetryErr: dedup.ErrOutcomeUnknown,
		},
		"an error of the extension is relayed": {
			detail:       map[string]any{"domain": dedup.ReasonDomain, "reason": dedup.ReasonAgentRestarting},
			wantRetryErr: dedup.ErrOutcomeUnknown,
		},
		"a refusal of this message is the agent's own": {
			detail: map[string]any{"metadata": map[string]any{"messageId": "m"}},
		},
	}
	for name, tc := range tests {
		for store, startAgent := range map[string]func() *testAgent{"tracked": newAgent, "untracked": newUntrackedAgent} {
			t.Run(name+"/"+store, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					refusal := a2a.NewError(a2a.ErrInvalidParams, "no").WithTypedDetails(errordetails.NewFromStruct(tc.detail))
					agent := startAgent()
					agent.onStart = func() error { return fmt.Errorf("step 2: %w", refusal) }
					agent.wantError(t, newRequest("m"), a2a.ErrInvalidParams)

					agent.onStart = func() error { return nil }

					agent.wantError(t, newRequest("m"), tc.wantRetryErr)
				})
			})
		}
	}
}

func TestHandlersOwnRefusalIsRecognizedIfAnotherAgentRelaysIt(t *testing.T) {
	for name, send := range senders {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				agent := newUntrackedAgent()
				agent.onStart = func() error { return send(t.Context(), newAgent(), newRequest("other")) }

				agent.wantError(t, newRequest("m"), a2a.ErrUnauthenticated)

				agent.wantError(t, newRequest("m"), dedup.ErrOutcomeUnknown)
			})
		})
	}
}
