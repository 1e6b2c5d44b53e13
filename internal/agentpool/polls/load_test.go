// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package polls

import (
	"fmt"
	"net/http"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

func TestIntervalOfATaskThatHasRunForAnHour(t *testing.T) {
	for name, tc := range map[string]struct {
		given func(*schedule)
		want  time.Duration
	}{
		"50 running tasks are polled every 5 seconds": {
			given: func(s *schedule) { s.trackOthers(49, s.task.AgentID, v1alpha1.TaskStateWorking) },
			want:  5 * time.Second,
		},
		"more running tasks share 10 polls a second": {
			given: func(s *schedule) { s.trackOthers(199, s.task.AgentID, v1alpha1.TaskStateWorking) },
			want:  20 * time.Second,
		},
		"running tasks share a quarter of a declared rate limit": {
			given: func(s *schedule) {
				s.task.RequestsPerMinute = 60
				s.trackOthers(3, s.task.AgentID, v1alpha1.TaskStateWorking)
			},
			want: 16 * time.Second,
		},
		"a high rate limit allows no more than 10 polls a second": {
			given: func(s *schedule) {
				s.task.RequestsPerMinute = 600_000
				s.trackOthers(199, s.task.AgentID, v1alpha1.TaskStateWorking)
			},
			want: 20 * time.Second,
		},
		"the interval stretches no further than maxPollInterval": {
			given: func(s *schedule) { s.trackOthers(1000, s.task.AgentID, v1alpha1.TaskStateWorking) },
			want:  maxPoll,
		},
		"the tasks of another agent don't count": {
			given: func(s *schedule) { s.trackOthers(200, "travel", v1alpha1.TaskStateWorking) },
			want:  5 * time.Second,
		},
		"tasks stop counting when they ask": {
			given: func(s *schedule) {
				s.trackOthers(200, s.task.AgentID, v1alpha1.TaskStateWorking)
				s.trackOthers(200, s.task.AgentID, v1alpha1.TaskStateInputRequired)
			},
			want: 5 * time.Second,
		},
		"tasks count again when they continue": {
			given: func(s *schedule) {
				s.trackOthers(199, s.task.AgentID, v1alpha1.TaskStateInputRequired)
				s.trackOthers(199, s.task.AgentID, v1alpha1.TaskStateWorking)
			},
			want: 20 * time.Second,
		},
		"forgotten tasks don't count": {
			given: func(s *schedule) {
				s.trackOthers(200, s.task.AgentID, v1alpha1.TaskStateWorking)
				for i := range 200 {
					s.Forget(types.UID(fmt.Sprint("other-", i)))
				}
			},
			want: 5 * time.Second,
		},
		"a pollInterval above 5 seconds is respected": {
			given: func(s *schedule) { s.task.Updates.PollInterval.Duration = 20 * time.Second },
			want:  20 * time.Second,
		},
		"a maxPollInterval below 5 seconds is respected": {
			given: func(s *schedule) { s.task.Updates.MaxPollInterval.Duration = 3 * time.Second },
			want:  3 * time.Second,
		},
		"a queue for maxActiveTasks keeps the interval at pollInterval": {
			given: func(s *schedule) { s.task.JobsQueued = true },
			want:  minPoll,
		},
		"an error response to any poll makes the agent's polls back off": {
			given: func(s *schedule) {
				s.failOtherPoll(s.task.AgentID, tooManyRequests())
				s.wait(9 * time.Minute)
			},
			want: maxPoll,
		},
		"the backoff ends after 10 minutes": {
			given: func(s *schedule) {
				s.failOtherPoll(s.task.AgentID, tooManyRequests())
				s.wait(10 * time.Minute)
			},
			want: 5 * time.Second,
		},
		"an error response of another agent causes no backoff": {
			given: func(s *schedule) { s.failOtherPoll("travel", tooManyRequests()) },
			want:  5 * time.Second,
		},
		"a poll without a response causes no backoff": {
			given: func(s *schedule) {
				s.failOtherPoll(s.task.AgentID, wire.Result{Outcome: wire.NotSent, Code: wire.CodeConnectionFailed})
			},
			want: 5 * time.Second,
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSchedule()
			s.wait(time.Hour)

			tc.given(s)

			s.expectInterval(t, tc.want)
		})
	}
}

func TestTenThousandRunningTasksBackOffFromTheStart(t *testing.T) {
	s := newSchedule()
	s.trackOthers(9999, s.task.AgentID, v1alpha1.TaskStateWorking)

	for age := time.Duration(0); age < 2*time.Minute; age += time.Second {
		s.expectInterval(t, min(max(age/2, minPoll), maxPoll))
		s.wait(time.Second)
	}
}

// schedule is a Planner on a fake clock, and the running task whose interval a test checks.
type schedule struct {
	*Planner
	clock *clocktesting.FakePassiveClock
	task  Task
}

func newSchedule() *schedule {
	fakeClock := clocktesting.NewFakePassiveClock(time.Unix(0, 0))
	s := &schedule{Planner: &Planner{Clock: fakeClock}, clock: fakeClock, task: polledTask("reconcile", "t-1")}
	s.Track(s.task)

	return s
}

func (s *schedule) wait(d time.Duration) {
	s.clock.SetTime(s.clock.Now().Add(d))
}

// untilNextPoll returns the time until the next poll of the task.
func (s *schedule) untilNextPoll() time.Duration {
	return s.Track(s.task).Sub(s.clock.Now())
}

// trackOthers tracks the tasks other-0, other-1 and so on.
func (s *schedule) trackOthers(count int, agent types.UID, state v1alpha1.TaskState) {
	for i := range count {
		other := polledTask(fmt.Sprint("other-", i), fmt.Sprint("t-other-", i))
		other.AgentID = agent
		other.State = state
		s.Track(other)
	}
}

// failOtherPoll lets the poll of another task fail, and then forgets that task.
func (s *schedule) failOtherPoll(agent types.UID, result wire.Result) {
	s.trackOthers(1, agent, v1alpha1.TaskStateWorking)
	s.Polled("other-0", s.clock.Now(), result)
	s.Forget("other-0")
}

// expectInterval polls the task without a change, and checks the time until its next poll, allowing for jitter.
func (s *schedule) expectInterval(t *testing.T, want time.Duration) {
	t.Helper()

	s.Track(s.task)
	s.Polled(s.task.UID, s.clock.Now(), wire.Result{Outcome: wire.Accepted, Task: &wire.Task{State: s.task.State}})

	got := s.untilNextPoll()
	if (got - want).Abs() > want/10 {
		t.Errorf("the next poll is after %s, want %s", got, want)
	}
}

func tooManyRequests() wire.Result {
	return wire.Result{Outcome: wire.NotSent, HTTPStatus: http.StatusTooManyRequests, ErrorReturned: true}
}
