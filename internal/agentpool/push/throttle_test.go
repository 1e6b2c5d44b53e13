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
		var throttle push.Throttle
		var pushes, writes, passedOn atomic.Int32
		for range 1200 { // one minute
			time.Sleep(50 * time.Millisecond)
			pushes.Add(1)
			throttle.Plan("books", mine, func() { writes.Add(1); passedOn.Store(pushes.Load()) })
		}
		time.Sleep(15 * time.Second)
		synctest.Wait()
		if writes.Load() > 9 || passedOn.Load() != pushes.Load() {
			t.Errorf("%d writes passed on %d of %d pushes; want at most 9 writes for all", writes.Load(), passedOn.Load(), pushes.Load())
		}
	})
}

func TestPushesOfOneNamespaceDelayNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var throttle push.Throttle
		var flooding, other atomic.Int32
		for i := range 1000 {
			throttle.Plan("flooding", types.UID(fmt.Sprint(i)), func() { flooding.Add(1) })
		}
		throttle.Plan("other", mine, func() { other.Add(1) })
		time.Sleep(time.Second)
		synctest.Wait()
		if flooding.Load() > 110 || other.Load() != 1 {
			t.Errorf("%d and %d writes in the first second; want at most 110, and 1", flooding.Load(), other.Load())
		}
	})
}
