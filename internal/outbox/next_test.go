// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"fmt"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// This file tests rules that hold across the whole decision. Any other rule is tested beside the file that has it.

func TestAnHourOfErrors(t *testing.T) {
	tests := map[string]struct {
		deduplicates bool
		outcome      wire.Outcome
		retryAfter   time.Duration

		// Pauses of 1, 2, 4 … 16 s take half a minute. After that, there is an attempt every 24 s, ±20 %.
		wantMinAttempts int
		wantMaxAttempts int
		// These bound the pause between the last two attempts.
		wantMinPause time.Duration
		wantMaxPause time.Duration
	}{
		"a deduplicating agent that returns 500 gets two or three attempts a minute": {
			deduplicates:    true,
			outcome:         wire.Ambiguous,
			wantMinAttempts: 120,
			wantMaxAttempts: 190,
			wantMinPause:    19 * time.Second,
			wantMaxPause:    30 * time.Second,
		},
		"an agent that accepts no message gets two or three attempts a minute": {
			outcome:         wire.NotSent,
			wantMinAttempts: 120,
			wantMaxAttempts: 190,
			wantMinPause:    19 * time.Second,
			wantMaxPause:    30 * time.Second,
		},
		"an agent that returns 429 with a Retry-After of five minutes gets an attempt every five minutes": {
			outcome:         wire.NotSent,
			retryAfter:      5 * time.Minute,
			wantMinAttempts: 12,
			wantMaxAttempts: 13,
			wantMinPause:    5 * time.Minute,
			wantMaxPause:    5*time.Minute + 2*time.Second,
		},
		"an agent that returns 503 with a Retry-After of a day gets an attempt every 15 minutes": {
			outcome:         wire.NotSent,
			retryAfter:      24 * time.Hour,
			wantMinAttempts: 4,
			wantMaxAttempts: 5,
			wantMinPause:    15 * time.Minute,
			wantMaxPause:    15*time.Minute + 2*time.Second,
		},
		"an agent that rejects the credentials gets an attempt every five minutes": {
			outcome:         wire.Unauthorized,
			wantMinAttempts: 13,
			wantMaxAttempts: 22,
			wantMinPause:    4 * time.Minute,
			wantMaxPause:    6*time.Minute + 2*time.Second,
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.UseGeneratedMessageID()
			w.UseGeneratedContextID()
			if test.deduplicates {
				w.EnableDeduplication()
			}

			attempts := failAttemptsForAnHour(w, test.outcome, test.retryAfter)

			count := len(attempts)
			if count < test.wantMinAttempts || count > test.wantMaxAttempts {
				t.Fatalf("%d attempts in an hour, want %d to %d", count, test.wantMinAttempts, test.wantMaxAttempts)
			}

			lastPause := attempts[count-1].Sub(attempts[count-2])
			if lastPause < test.wantMinPause || lastPause > test.wantMaxPause {
				t.Errorf("the last pause is %s, want %s to %s", lastPause, test.wantMinPause, test.wantMaxPause)
			}

			previousPause := attempts[count-2].Sub(attempts[count-3])
			if test.retryAfter == 0 && lastPause == previousPause {
				t.Errorf("the last two pauses are both %s, want jitter", lastPause)
			}
		})
	}
}

// Nothing wakes a Delegation when its agent is back, so it has to keep calling.
func TestNoPauseForAnUnreachableAgentExceeds30Seconds(t *testing.T) {
	tests := map[string]func(w *world){
		"attempts": func(w *world) { w.UseGeneratedMessageID() },
		"replays after a lost response": func(w *world) {
			w.UseGeneratedMessageID()
			w.EnableDeduplication()
			w.RecordAttempt(1, wire.Ambiguous)
		},
		"lookups before the first attempt": func(*world) {},
		"lookups after a lost response":    func(w *world) { w.RecordAttempt(1, wire.Ambiguous) },
		"polls that look for a reply": func(w *world) {
			w.ReplyToQuestion()
			w.Send(wire.Ambiguous)
			w.Settle()
		},
		"polls that verify a question": func(w *world) { w.ReplyToQuestion() },
		"polls of a task to adopt": func(w *world) {
			w.StayUnknownFor(0)
			w.ResolveTask(v1alpha1.ResolutionAdopt, defaultTaskID)
		},
		"requests to cancel a task": func(w *world) {
			w.BindTask(v1alpha1.TaskStateWorking)
			w.Cancel()
		},
		"requests to cancel a duplicate": func(w *world) {
			w.BindTask(v1alpha1.TaskStateCompleted)
			w.AddDuplicate("t-5b")
		},
	}

	for name, given := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			given(w)

			if pause := longestPauseInAnOutage(w); pause > 30*time.Second {
				t.Errorf("the longest pause after a call is %s, want at most 30s", pause)
			}
		})
	}
}

// The calls of two managers get different responses, and each write of one wakes the other. If each wrote what only its
// own last call showed, they would never stop.
func TestTwoManagersDontCorrectEachOther(t *testing.T) {
	tests := map[string]struct {
		given func(w *world)
		call  CallKey
		// result is what the first manager's call returns. The second manager can't reach the agent.
		result wire.Result
	}{
		"if only one can poll the task": {
			given:  func(w *world) { w.BindTask(v1alpha1.TaskStateWorking) },
			call:   CallKey{Operation: wire.GetTask, TaskID: defaultTaskID},
			result: wire.Result{Outcome: wire.Accepted},
		},
		"if their requests to cancel fail in different ways": {
			given: func(w *world) {
				w.BindTask(v1alpha1.TaskStateWorking)
				w.Cancel()
			},
			call:   CallKey{Operation: wire.CancelTask, TaskID: defaultTaskID},
			result: wire.Result{Outcome: wire.Unauthorized, Code: "HTTP401"},
		},
		"if only one sees that a task can't be adopted": {
			given: func(w *world) {
				w.SetLookup(v1alpha1.LookupNone)
				w.RecordAttempt(1, wire.Ambiguous)
				w.SetClock(time.Hour)
				w.WriteOnce()
				w.ResolveTask(v1alpha1.ResolutionAdopt, "t-9")
			},
			call:   CallKey{Operation: wire.GetTask, TaskID: "t-9"},
			result: wire.Result{Outcome: wire.Absent, Code: "TaskNotFound"},
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			test.given(w)
			w.SetClock(2 * time.Hour)
			first := managerThatKeepsGetting(w, test.call, test.result)
			second := managerThatKeepsGetting(w, test.call, wire.Result{Outcome: wire.NotSent, Code: wire.CodeConnectionFailed})

			writes := countWritesInTurns(w.Delegation, first, second)

			if writes > 2 {
				t.Errorf("the managers write %d times, want at most 2", writes)
			}
		})
	}
}

// If the write that binds a task conflicts, the task is looked up again, and the message isn't sent.
func TestFoundTaskIsNeverForgotten(t *testing.T) {
	for _, canceled := range []bool{false, true} {
		t.Run(fmt.Sprintf("spec.cancel is %t", canceled), func(t *testing.T) {
			w := newWorld(t)
			w.Delegation.Spec.Cancel = canceled
			w.SetClock(time.Second)
			assert.Equal(t, "the first call", nextStep[Call](w).Operation, wire.ListTasks)

			w.FindTask("t-old", v1alpha1.TaskStateWorking)
			assert.Equal(t, "the task of the write", nextStep[Update](w).Status.TaskID, "t-old")

			// The write conflicts, so it isn't applied.
			w.EndReconcile()
			w.SetClock(2 * time.Second)
			assert.Equal(t, "the call after the conflict", nextStep[Call](w).Operation, wire.ListTasks)
		})
	}
}

// Otherwise a busy agent would delay deadlines.
func TestCallsThatWaitForASlotHaveAnEnd(t *testing.T) {
	tests := map[string]func(w *world){
		"a poll": func(w *world) {
			w.BindTask(v1alpha1.TaskStateWorking)
			w.Delegation.Spec.ActiveDeadlineSeconds = new(int64(60))
			w.SetClock(10 * time.Second)
			w.NextPoll = w.Now
		},
		"a lookup": func(w *world) { w.SetDeliveryDeadline(time.Hour) },
	}

	for name, given := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			given(w)

			call := nextStep[Call](w)

			if call.Until.IsZero() {
				t.Errorf("%s may wait forever, want a time in Until", call.Operation)
			}
		})
	}
}

func TestNoCallIsMadeWhileTheRemoteAgentHasAProblem(t *testing.T) {
	tests := map[string]func(w *world){
		"no lookup before the next attempt": func(w *world) {
			w.RecordAttempt(1, wire.NotSent)
			w.SetClock(time.Minute)
			w.Restart()
		},
		"no lookup at the deliveryDeadline": func(w *world) {
			w.SetDeliveryDeadline(time.Hour)
			w.SetClock(time.Hour)
		},
		"no lookup of an Unknown message": func(w *world) { w.StayUnknownFor(time.Hour) },
		"no poll of a task to adopt": func(w *world) {
			w.StayUnknownFor(0)
			w.ResolveTask(v1alpha1.ResolutionAdopt, defaultTaskID)
		},
		"no cancel after a deletion": func(w *world) {
			w.BindTask(v1alpha1.TaskStateWorking)
			w.DeleteAt(0)
		},
		"no cancel of a duplicate": func(w *world) {
			w.BindTask(v1alpha1.TaskStateCompleted)
			w.AddDuplicate("t-5b")
		},
	}

	for name, given := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			given(w)

			w.BreakAgent()

			w.Expect(testCase{wantStep: Wait{}, anyStatus: true})
		})
	}
}

// failAttemptsForAnHour ends every attempt with the outcome for an hour of virtual time. It returns when they began.
func failAttemptsForAnHour(w *world, outcome wire.Outcome, retryAfter time.Duration) []time.Time {
	w.t.Helper()

	var attempts []time.Time
	for w.Now.Before(start.Add(time.Hour)) {
		switch step := Next(w.state()).(type) {
		case Call:
			if step.Operation == wire.Ping {
				w.Ping()
				continue
			}

			attempts = append(attempts, w.Now)
			step.Attempt.Started = w.Now
			step.Attempt.Deadline = w.Now.Add(step.Timeout)
			w.SetJournal(record.Journal{Attempt: &step.Attempt})

			w.Respond(wire.SendMessage, outcome)
			w.Result.Attempt = step.Attempt
			w.Result.RetryAfter = retryAfter
		case Update:
			w.Delegation.Status = roundTrip(w.t, step.Status)
			if step.WritesOutcome {
				w.ForgetCalls()
			}
		case Wait:
			skipToEndOfWait(w, step)
		default:
			w.t.Fatalf("the next step is a %T, want a Call, an Update or a Wait", step)
		}
	}

	return attempts
}

// longestPauseInAnOutage fails every call until an hour after start. It returns the longest wait since a call.
func longestPauseInAnOutage(w *world) time.Duration {
	w.t.Helper()

	const maxCalls = 1000
	var longest time.Duration
	calls := 0
	lastCall := w.Now
	w.Calls = Calls{}

	for w.Now.Before(start.Add(time.Hour)) {
		w.Settle()

		switch step := Next(w.state()).(type) {
		case Call:
			calls++
			if calls > maxCalls {
				w.t.Fatalf("more than %d calls in an hour, want a backoff", maxCalls)
			}

			lastCall = w.Now
			failToConnect(w, step)
		case Wait:
			w.EndReconcile()
			skipToEndOfWait(w, step)
			longest = max(longest, w.Now.Sub(lastCall))
		default:
			w.t.Fatalf("the next step is %T %+v, want a Call or a Wait", step, step)
		}
	}

	return longest
}

func failToConnect(w *world, call Call) {
	w.t.Helper()

	if call.Operation == wire.SendMessage {
		w.Send(wire.NotSent)
		return
	}

	failure := wire.Result{Outcome: wire.NotSent, Code: wire.CodeConnectionFailed}
	w.Calls.Add(call.Key(), &CallResult{Started: w.Now, Result: failure}, w.Now)
}

func skipToEndOfWait(w *world, wait Wait) {
	w.t.Helper()

	if !wait.Until.After(w.Now) {
		w.t.Fatalf("the decision waits until %s, want a time after %s", wait.Until, w.Now)
	}

	w.Now = wait.Until
}

// managerThatKeepsGetting returns the state of a manager whose call has had the same result for an hour.
func managerThatKeepsGetting(w *world, call CallKey, result wire.Result) State {
	manager := w.state()
	manager.Calls = Calls{}
	manager.Calls.Add(call, &CallResult{Result: result}, w.Now.Add(-time.Hour))
	manager.Calls.Add(call, &CallResult{Result: result}, w.Now)

	return manager
}

// countWritesInTurns lets the managers reconcile the job in turn, 100 times within a second.
func countWritesInTurns(job *v1alpha1.Delegation, managers ...State) int {
	writes := 0
	for turn := range 100 {
		manager := managers[turn%len(managers)]
		manager.Now = manager.Now.Add(time.Duration(turn) * 10 * time.Millisecond)

		for {
			manager.Delegation = job
			update, isUpdate := Next(manager).(Update)
			if !isUpdate {
				break
			}

			writes++
			job = job.DeepCopy()
			job.Status = update.Status
		}

		manager.Calls.DropPayload()
	}

	return writes
}
