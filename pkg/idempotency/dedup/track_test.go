// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedup_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv/taskstore"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

func TestCopyThatLostItsLeaseIsStopped(t *testing.T) {
	const pause = 2 * dedup.DefaultLease

	pauses := map[string]func(*testAgent){
		"before it planned its task": func(agent *testAgent) {
			var starts atomic.Int32
			agent.onStart = func() error {
				if start := starts.Add(1); start == 1 {
					time.Sleep(pause)
				}
				return nil
			}
		},
		"while it stored its task": func(agent *testAgent) {
			agent.tasks.delayNextCreate(pause)
		},
	}
	for name, pauseFirstCopy := range pauses {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				agent := newAgent()
				agent.table.Store = storeWithoutRenewals{Store: agent.table.Store}
				pauseFirstCopy(agent)
				firstCopy := make(chan error)
				go func() {
					_, err := agent.SendMessage(asUser("ann"), newRequest("m"))
					firstCopy <- err
				}()

				time.Sleep(dedup.DefaultLease + time.Second)
				agent.wantAccepted(t, newRequest("m"))

				if err := <-firstCopy; err == nil {
					t.Error("the paused copy returned a second task, want an error")
				}
				// A restart would resume a submitted task.
				agent.wantTaskCount(t, &a2a.ListTasksRequest{Status: a2a.TaskStateSubmitted}, 0)
				agent.wantEffects(t, 1)
			})
		})
	}
}

func TestPausedCopyIsStoppedAfterAnotherCopyReleasedItsRow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// The first copy pauses for two leases, and the second one fails.
		agent := newAgent()
		agent.table.Store = storeWithoutRenewals{Store: agent.table.Store}
		agent.tasks.delayNextCreate(2 * dedup.DefaultLease)
		var starts atomic.Int32
		agent.onStart = func() error {
			if start := starts.Add(1); start == 2 {
				return errBroken
			}
			return nil
		}
		go func() { _, _ = agent.SendMessage(asUser("ann"), newRequest("m")) }()

		time.Sleep(dedup.DefaultLease + time.Second)
		agent.wantError(t, newRequest("m"), errBroken)

		time.Sleep(dedup.DefaultLease)
		agent.wantAccepted(t, newRequest("m"))
		agent.wantEffects(t, 1)
	})
}

func TestRecoveryFindsTheTaskInAStoreThatSeparatesTenants(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		agent := newAgent()
		agent.tasks.Store = taskstore.NewInMemory(&taskstore.InMemoryStoreConfig{
			Authenticator: func(ctx context.Context) (string, error) {
				tenant, _ := a2a.TenantFrom(ctx)
				return "tenant " + tenant, nil
			},
		})
		agent.tasks.errAfterCreate = errBroken
		req := newTenantRequest("m", "acme")

		_, _ = agent.send(asUser("ann"), req)
		_, _ = agent.send(asUser("ann"), req)

		agent.wantTaskCount(t, &a2a.ListTasksRequest{Tenant: "acme"}, 1)
	})
}
