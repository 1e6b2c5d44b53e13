// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package push_test

import (
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/internal/agentpool/push"
)

func TestChattyAgentCausesFewWritesAndItsLastPushIsPassedOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const pushes = 1200 // in one minute
		var throttle push.Throttle
		var received, writes, passedOn atomic.Int32
		write := func() {
			writes.Add(1)
			passedOn.Store(received.Load())
		}

		for range pushes {
			time.Sleep(time.Minute / pushes)
			received.Add(1)
			throttle.Plan("books", knownUID, write)
		}
		time.Sleep(15 * time.Second)
		synctest.Wait()

		if got := writes.Load(); got > 9 {
			t.Errorf("got %d writes, want at most 9", got)
		}
		if got := passedOn.Load(); got != pushes {
			t.Errorf("the last write followed push %d, want push %d", got, pushes)
		}
	})
}

func TestPushesOfOneNamespaceDelayNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var throttle push.Throttle
		var floodingWrites, otherWrites atomic.Int32
		for i := range 1000 {
			throttle.Plan("flooding", types.UID(fmt.Sprint(i)), func() { floodingWrites.Add(1) })
		}

		throttle.Plan("other", knownUID, func() { otherWrites.Add(1) })
		time.Sleep(time.Second)
		synctest.Wait()

		if got := floodingWrites.Load(); got > 110 {
			t.Errorf("the flooding namespace got %d writes in a second, want at most 110", got)
		}
		if got := otherWrites.Load(); got != 1 {
			t.Errorf("the other namespace got %d writes, want 1", got)
		}
	})
}
