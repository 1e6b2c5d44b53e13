// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedup_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

func TestMessageIsRememberedForTheRetentionAndThenSwept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		agent := newAgent()
		go agent.table.Sweep(t.Context())
		agent.wantAccepted(t, newRequest("m"))

		time.Sleep(dedup.DefaultRetention - time.Second)
		agent.wantAccepted(t, newRequest("m"))
		agent.wantEffects(t, 1)

		time.Sleep(2 * time.Minute)
		left, err := agent.table.Store.DeleteExpired(t.Context(), 1)
		if err != nil {
			t.Fatal(err)
		}
		if left != 0 {
			t.Errorf("Sweep left %d expired rows, want none", left)
		}

		agent.wantAccepted(t, newRequest("m"))
		agent.wantEffects(t, 2)
	})
}
