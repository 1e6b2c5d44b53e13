// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedup_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

func TestTicketIsHeldOnlyWhileRenewalsSucceed(t *testing.T) {
	tests := map[string]struct {
		store    dedup.Store
		wantHeld bool
	}{
		"renewals extend the lease":          {store: dedup.NewMemory(), wantHeld: true},
		"the lease expires without renewals": {store: storeWithoutRenewals{Store: dedup.NewMemory()}},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				table := &dedup.Table{Store: tc.store}
				ticket, _, err := table.Claim(t.Context(), dedup.Key{}, "digest")
				if err != nil {
					t.Fatal(err)
				}

				time.Sleep(dedup.DefaultLease)
				if got := ticket.IsHeld(); got != tc.wantHeld {
					t.Errorf("after one lease, IsHeld is %t, want %t", got, tc.wantHeld)
				}

				ticket.EndLease()
				if ticket.IsHeld() {
					t.Error("after EndLease, IsHeld is true, want false")
				}
			})
		})
	}
}
