// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package polls

import (
	"net/http"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/ratelimit"
)

func TestIntervalOfATaskThatHasRunForHalfAMinuteOnTheDefaults(t *testing.T) {
	for name, tc := range map[string]struct {
		given func(*schedule)
		want  time.Duration
	}{
		"a single task is polled twice a second": {
			given: func(*schedule) {},
			want:  450 * time.Millisecond,
		},
		"the interval grows with the task's age": {
			given: func(s *schedule) { s.wait(210 * time.Second) },
			want:  2 * time.Second,
		},
		"an old task is polled every 5 seconds": {
			given: func(s *schedule) { s.wait(time.Hour) },
			want:  5 * time.Second,
		},
		"a task is young again when it continues after a question": {
			given: func(s *schedule) {
				s.wait(time.Hour)
				s.Polled(s.task.UID, s.clock.Now(), accepted(wire.Task{State: v1alpha1.TaskStateInputRequired}))
			},
			want: 200 * time.Millisecond,
		},
		"the tasks of an agent share 60 polls a second": {
			given: func(s *schedule) { s.trackOthers(119, s.task.AgentID, v1alpha1.TaskStateWorking) },
			want:  2 * time.Second,
		},
		"the tasks of all agents share 150 polls a second": {
			given: func(s *schedule) { s.trackOthers(299, types.UID("travel"), v1alpha1.TaskStateWorking) },
			want:  2 * time.Second,
		},
		"a busy manager polls every 5 seconds": {
			given: func(s *schedule) { s.trackOthers(1000, types.UID("travel"), v1alpha1.TaskStateWorking) },
			want:  5 * time.Second,
		},
		"polls take at most a quarter of a declared rate limit": {
			given: func(s *schedule) { s.task.RequestsPerMinute = 60 },
			want:  4 * time.Second,
		},
		"an explicit pollInterval turns eager polls off": {
			given: func(s *schedule) { s.task.MayPollEagerly = false },
			want:  5 * time.Second,
		},
		"so does an agent that streams": {
			given: func(s *schedule) { s.task.HasStream = true },
			want:  5 * time.Second,
		},
		"so does a 429 for any other call": {
			given: func(s *schedule) { s.task.Limiter.NewCaller("travel").RecordStatus(http.StatusTooManyRequests) },
			want:  5 * time.Second,
		},
		"so does an error response to another task's poll": {
			given: func(s *schedule) { s.failOtherPoll(s.task.AgentID, tooManyRequests()) },
			want:  15 * time.Second,
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newEagerSchedule()

			tc.given(s)

			s.expectInterval(t, tc.want)
		})
	}
}

func TestSlowPollsLengthenTheEagerInterval(t *testing.T) {
	const took = 200 * time.Millisecond

	for name, tc := range map[string]struct {
		otherTasks int
		want       time.Duration
	}{
		"a task is being polled a fifth of the time": {want: 4 * took},
		"an agent is being polled half of the time":  {otherTasks: 9, want: 20 * took},
	} {
		t.Run(name, func(t *testing.T) {
			s := newEagerSchedule()
			s.trackOthers(tc.otherTasks, s.task.AgentID, v1alpha1.TaskStateWorking)

			s.Polled(s.task.UID, s.clock.Now().Add(-took), accepted(wire.Task{State: v1alpha1.TaskStateWorking}))

			if got := s.untilNextPoll(); (got - tc.want).Abs() > tc.want/10 {
				t.Errorf("the next poll is after %s, want %s", got, tc.want)
			}
		})
	}
}

// newEagerSchedule returns a task that has run for 30 seconds, at an agent with the default settings.
func newEagerSchedule() *schedule {
	s := newSchedule()
	s.task.MayPollEagerly = true
	s.task.Limiter = ratelimit.NewLimiter(0)
	s.Track(s.task)
	s.wait(30 * time.Second)

	return s
}
