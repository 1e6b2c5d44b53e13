// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package polls

import (
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// largeTask follows a task that has just returned a file of 2 MB.
type largeTask struct {
	*Planner
	task *openTask
	now  time.Time
}

func pollLargeTask(age time.Duration, streams bool) largeTask {
	clock := clocktesting.NewFakePassiveClock(time.Now())
	planner := &Planner{Clock: clock, Enqueue: func(types.NamespacedName, time.Duration) {}}
	planner.Track(polledTask("report", "t-1"))

	task := planner.tasks["report"]
	if streams {
		task.cancelStream = func() {}
	}

	clock.SetTime(clock.Now().Add(age))
	result := accepted(wire.Task{State: v1alpha1.TaskStateWorking, Shortened: true})
	result.Bytes = 2_000_000
	planner.Polled("report", clock.Now(), result)

	return largeTask{Planner: planner, task: task, now: clock.Now()}
}

func TestNextPollOfALargeTask(t *testing.T) {
	const paced = 200 * time.Second

	tests := map[string]struct {
		age       time.Duration
		streams   bool
		event     wire.Event
		want      time.Duration
		wantWhole bool
	}{
		"is paced, whatever pollInterval says":     {age: time.Hour, want: paced},
		"comes within half the age of a young one": {age: time.Minute, want: 30 * time.Second},
		"isn't brought forward by progress":        {age: time.Minute, streams: true, want: paced},
		"is postponed by a further file": {
			age:     time.Minute,
			streams: true,
			event:   wire.Event{IsArtifact: true, Bytes: 2_000_000},
			want:    2 * paced,
		},
		"follows an announced end at once, and reads the whole task": {
			age:       time.Minute,
			streams:   true,
			event:     wire.Event{MaySettle: true},
			want:      HintInterval,
			wantWhole: true,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			large := pollLargeTask(tc.age, tc.streams)

			if tc.streams {
				large.observeEvent(large.task, tc.event)
			}

			_, isShortened := large.MayShorten("report")
			assert.Same(t, "the time until the poll", large.task.nextPoll.Sub(large.now), tc.want)
			assert.Same(t, "whether it reads the whole task", !isShortened, tc.wantWhole)
		})
	}
}
