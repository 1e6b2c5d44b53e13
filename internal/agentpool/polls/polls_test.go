// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package polls

import (
	"math"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

func TestPollIntervals(t *testing.T) {
	working := accepted(wire.Task{State: v1alpha1.TaskStateWorking})
	asking := accepted(wire.Task{State: v1alpha1.TaskStateInputRequired})

	tests := map[string]struct {
		responses []wire.Result
		// wantSeconds holds the pause before each poll, and the one after the last, without jitter.
		wantSeconds []float64
	}{
		"the interval is half of the time without a change, up to 5 seconds for a running task": {
			responses:   slices.Repeat([]wire.Result{working}, 7),
			wantSeconds: []float64{2, 2, 2, 3, 4.5, 5, 5, 5},
		},
		"the interval of a task that waits for a user grows to the maximum": {
			responses:   slices.Repeat([]wire.Result{asking}, 12),
			wantSeconds: []float64{2, 2, 2, 2, 3, 4.5, 6.75, 10.1, 15.2, 22.8, 30, 30, 30},
		},
		"a new state makes polls frequent again": {
			responses:   []wire.Result{working, working, working, asking},
			wantSeconds: []float64{2, 2, 2, 3, 2},
		},
		"a new message makes polls frequent again": {
			responses:   []wire.Result{working, working, working, accepted(wire.Task{State: v1alpha1.TaskStateWorking, Message: "50 %"})},
			wantSeconds: []float64{2, 2, 2, 3, 2},
		},
		"a new timestamp alone doesn't make polls frequent": {
			responses: []wire.Result{
				working, working, working,
				accepted(wire.Task{State: v1alpha1.TaskStateWorking, Timestamp: time.Unix(1, 0)}),
			},
			wantSeconds: []float64{2, 2, 2, 3, 4.5},
		},
		"failed polls make polls rarer": {
			responses:   slices.Repeat([]wire.Result{{Outcome: wire.Ambiguous}}, 4),
			wantSeconds: []float64{2, 2, 2, 3, 4.5},
		},
		"Retry-After is respected": {
			responses:   []wire.Result{{Outcome: wire.NotSent, RetryAfter: 5 * time.Minute}},
			wantSeconds: []float64{2, 300},
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			s := newSchedule()

			for i, want := range tc.wantSeconds {
				if got := s.untilNextPoll().Seconds(); math.Abs(got-want) > 0.11*want {
					t.Errorf("poll %d is planned after %.1f s, want %.1f s", i+1, got, want)
				}

				s.wait(time.Duration(want * float64(time.Second)))
				if i < len(tc.responses) {
					s.Polled(s.task.UID, s.clock.Now(), tc.responses[i])
				}
			}
		})
	}
}

func TestNoPauseAfterAFailedPollExceeds30Seconds(t *testing.T) {
	s := newSchedule()
	s.Forget(s.task.UID)
	s.task.Updates.PollInterval.Duration = time.Minute
	s.task.Updates.MaxPollInterval.Duration = time.Hour
	s.wait(s.untilNextPoll())

	for range 100 {
		s.Polled(s.task.UID, s.clock.Now(), wire.Result{Outcome: wire.NotSent})

		pause := s.untilNextPoll()
		if pause > 30*time.Second {
			t.Fatalf("the next poll is after %s, want at most 30s", pause)
		}
		s.wait(pause)
	}
}

func TestPollsInTheFirstSecondOfATask(t *testing.T) {
	tests := map[string]struct {
		hinted types.UID
		// earlyHints is the number of hints before the task is followed.
		earlyHints int
		// hintEvery is the interval of the hints after that. If it is 0, there are none.
		hintEvery time.Duration
		wantPolls int
	}{
		"without a hint the task isn't polled before its interval": {},
		"a hint polls the task immediately":                        {hinted: "d-0", hintEvery: time.Second, wantPolls: 1},
		"many hints cause one poll every 250 ms":                   {hinted: "d-0", hintEvery: 10 * time.Millisecond, wantPolls: 4},
		"a hint for another Delegation causes no poll":             {hinted: "other", hintEvery: 10 * time.Millisecond},
		"hints before the task is known cause one poll":            {hinted: "d-0", earlyHints: 10, wantPolls: 1},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			inPollLoop(t, func(t *testing.T, loop *pollLoop) {
				for range tc.earlyHints {
					loop.Hint(tc.hinted)
				}

				loop.start(polledTask("d-0", "t-0"))
				synctest.Wait()

				for elapsed := time.Duration(0); tc.hintEvery > 0 && elapsed < time.Second; elapsed += tc.hintEvery {
					loop.Hint(tc.hinted)
					loop.wait(tc.hintEvery)
				}

				if got := loop.agent.takeCalls()["GetTask"]; got != tc.wantPolls {
					t.Errorf("got %d polls, want %d", got, tc.wantPolls)
				}
			})
		})
	}
}

func TestHintForAForgottenTaskCausesNoPoll(t *testing.T) {
	s := newSchedule()
	s.Enqueue = func(name types.NamespacedName, _ time.Duration) { t.Errorf("%s was enqueued, want no reconcile", name) }
	s.Forget(s.task.UID)

	s.Hint(s.task.UID)
	s.Forget(s.task.UID)

	if got := s.untilNextPoll(); got <= 0 {
		t.Errorf("the next poll is after %s, want a regular interval", got)
	}
}

// The response of the running poll may be older than the hint.
func TestHintDuringAPollCausesAnotherPoll(t *testing.T) {
	s := newSchedule()
	s.Enqueue = func(types.NamespacedName, time.Duration) {}
	pollStart := s.clock.Now()

	s.wait(time.Second)
	s.Hint(s.task.UID)
	s.Polled(s.task.UID, pollStart, wire.Result{Outcome: wire.Accepted})

	if got := s.untilNextPoll(); got != HintInterval {
		t.Errorf("the next poll is after %s, want %s", got, HintInterval)
	}
}
