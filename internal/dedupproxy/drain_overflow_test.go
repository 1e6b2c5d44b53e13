// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestUnpolledTasksTakeBoundedMemory(t *testing.T) {
	drain := drainWithTasks(100_000)

	if got := len(drain.holds); got > maxHolds {
		t.Errorf("the drain tracks %d tasks, want at most %d", got, maxHolds)
	}
}

func TestTaskBeyondTheCapacityHoldsTheAgent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		drain := drainWithTasks(maxHolds + 1)

		for i := range maxHolds {
			drain.observe(fetchedTask{id: strconv.Itoa(i), state: v1alpha1.TaskStateCompleted})
		}
		time.Sleep(storeTime)

		if finished := drain.tryFinish(); finished {
			t.Error("the drain has finished, want it to wait for the last task")
		}
	})
}

func TestExpiredHoldsMakeRoomForNewTasks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		drain := drainWithTasks(maxHolds)
		time.Sleep(drain.limit)

		drain.track("new")

		if !drain.isTracked("new") {
			t.Error("the new task isn't tracked, want it to replace the expired ones")
		}
	})
}

func drainWithTasks(count int) *taskDrain {
	drain := &taskDrain{limit: time.Minute, holds: map[string]*hold{}}
	for i := range count {
		drain.track(strconv.Itoa(i))
	}
	return drain
}
