// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"math"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestRequestedRetry(t *testing.T) {
	runCases(t, map[string]testCase{
		"the journal records the request and its author": {
			given: func(w *world) {
				w.FailForGood()
				w.RequestRetry()
				w.Delegation.Spec.RetryRequest.Author = "anna"
			},
			wantWrites: new(0),
			wantStep:   BeginRetry{},
			wantPhase:  v1alpha1.PhaseFailed,
			wantReason: v1alpha1.ReasonFailed,
			check: beginsRetry(record.Retry{
				Number:          1,
				EarlierTasks:    1,
				EarlierAttempts: 1,
				NoWork:          true,
				Requested:       true,
				Request:         1,
				Author:          "anna",
			}),
		},
		"a request is carried out once, even if the messageId is still the latest": {
			given: func(w *world) {
				w.EndUndelivered()
				w.ForceRetry()
				w.Send(wire.Refused)
				w.Settle()
			},
			wantWrites:  new(0),
			wantPhase:   v1alpha1.PhaseRejected,
			wantReason:  v1alpha1.ReasonRejected,
			wantMessage: []string{"the agent refused it"},
		},
		"an automatic retry doesn't forget the last request": {
			given: func(w *world) {
				w.EndUndelivered()
				w.ForceRetry()
				w.Delegation.Spec.RetryRequest.Author = "anna"
				w.RunTask(defaultTaskID, v1alpha1.TaskStateFailed)
				w.SetClock(2 * time.Hour)
			},
			wantWrites:  new(0),
			wantStep:    BeginRetry{},
			wantPhase:   v1alpha1.PhasePending,
			wantReason:  v1alpha1.ReasonRetrying,
			wantMessage: []string{"begins at"},
			check:       beginsRetry(record.Retry{Number: 2, EarlierTasks: 1, EarlierAttempts: 2, Request: 1, Author: "anna"}),
		},
		"the backoff of a retry's attempts starts again": {
			given: func(w *world) {
				w.AllowRetries(0)
				w.RecordAttempt(20, wire.Refused)
				w.Delegation.Status.Phase = v1alpha1.PhaseUndelivered
				w.Delegation.Status.Delivery.State = v1alpha1.DeliveryNotAccepted

				w.RequestRetry()
				w.Send(wire.NotSent)
				w.Settle()
			},
			wantWrites:  new(0),
			wantPhase:   v1alpha1.PhaseSending,
			wantReason:  v1alpha1.ReasonAgentUnreachable,
			wantMessage: []string{"NotSentReason"},
			check: func(t *testing.T, got observed) {
				if backoff := got.Wait.Until.Sub(start); backoff > 3*time.Second {
					t.Errorf("the second attempt of the retry is after %s, want at most 3s", backoff)
				}
			},
		},
	})
}

func TestMessageOfARequestedRetry(t *testing.T) {
	tests := map[string]struct {
		given         func(w *world)
		wantMessageID string
		wantAttempt   int32
	}{
		"a failed task is followed by a new messageId": {
			given: func(w *world) {
				w.FailForGood()
				w.RequestRetry()
			},
			wantMessageID: "m-71-retry-1",
			wantAttempt:   2,
		},
		"a rejected task is followed by a new messageId": {
			given: func(w *world) {
				w.AllowRetries(0)
				w.RunTask(defaultTaskID, v1alpha1.TaskStateRejected)
				w.RequestRetry()
			},
			wantMessageID: "m-71-retry-1",
			wantAttempt:   2,
		},
		"a lost task is followed by a new messageId with force": {
			given: func(w *world) {
				w.LoseTask()
				w.ForceRetry()
			},
			wantMessageID: "m-71-retry-1",
			wantAttempt:   2,
		},
		"a refused message keeps its messageId": {
			given: func(w *world) {
				w.AllowRetries(0)
				w.Send(wire.Refused)
				w.Settle()
				w.RequestRetry()
			},
			wantMessageID: "m-71",
			wantAttempt:   2,
		},
		"an undelivered message keeps its messageId, and its deadline starts again": {
			given: func(w *world) {
				w.EndUndelivered()
				w.ForceRetry()
			},
			wantMessageID: "m-71",
			wantAttempt:   2,
		},
		"a message that an earlier Delegation may have sent keeps its messageId with force": {
			given: func(w *world) {
				w.AllowRetries(0)
				w.SetClock(time.Hour)
				w.Settle()
				w.ForceRetry()
			},
			wantMessageID: "m-71",
			wantAttempt:   1,
		},
		"the messageId counts tasks, not retries": {
			given: func(w *world) {
				w.EndUndelivered()
				w.ForceRetry()
				w.RunTask(defaultTaskID, v1alpha1.TaskStateRejected)
				w.RequestRetry()
			},
			wantMessageID: "m-71-retry-1",
			wantAttempt:   3,
		},
		"a request wins against the TTL": {
			given: func(w *world) {
				w.FailForGood()
				w.Delegation.Spec.TTLSecondsAfterFinished = new(int32(0))
				w.RequestRetry()
			},
			wantMessageID: "m-71-retry-1",
			wantAttempt:   2,
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			test.given(w)

			w.Settle()
			w.Ping()

			w.Expect(testCase{
				wantWrites:          new(0),
				wantCall:            wire.SendMessage,
				wantAttempt:         test.wantAttempt,
				wantMessageID:       test.wantMessageID,
				wantStatusMessageID: test.wantMessageID,
				wantPhase:           v1alpha1.PhasePending,
				wantReason:          v1alpha1.ReasonRetrying,
				wantUnfinished:      true,
			})
		})
	}
}

func TestRefusedRetryRequest(t *testing.T) {
	tests := map[string]struct {
		given       func(w *world)
		wantInEvent string
	}{
		"the number in an edited journal doesn't overflow": {
			given: func(w *world) {
				w.FailForGood()
				w.SetJournal(record.Journal{Retry: record.Retry{Number: math.MaxInt32, Started: start}})
				w.Delegation.Status.Delivery.Retry = math.MaxInt32
				w.RequestRetry()
			},
			wantInEvent: "too many retries",
		},
		"a request about an earlier messageId is refused": {
			given: func(w *world) {
				w.FailForGood()
				w.RequestRetry()
				w.RunTask("t-5b", v1alpha1.TaskStateFailed)
				w.RequestRetry()
				w.Delegation.Spec.RetryRequest.MessageID = "m-71"
			},
			wantInEvent: "the latest one is m-71-retry-1",
		},
		"a lost task needs force": {
			given: func(w *world) {
				w.LoseTask()
				w.RequestRetry()
			},
			wantInEvent: "lacks force",
		},
		"a message that an earlier Delegation may have sent needs force": {
			given: func(w *world) {
				w.AllowRetries(0)
				w.SetClock(time.Hour)
				w.Settle()
				w.RequestRetry()
			},
			wantInEvent: "lacks force",
		},
		"a message with an attempt in doubt needs force": {
			given: func(w *world) {
				w.AllowRetries(0)
				w.EnableDeduplication()
				w.Send(wire.Ambiguous)
				w.Settle()

				w.SetClock(time.Minute)
				w.Send(wire.Refused)
				w.Result.Code = wire.CodeDigestMismatch
				w.Settle()

				w.RequestRetry()
			},
			wantInEvent: "lacks force",
		},
		"a messageId that another Delegation uses needs force": {
			given: func(w *world) {
				w.ShareMessageID(-time.Hour)
				w.Settle()
				w.RequestRetry()
			},
			wantInEvent: "lacks force",
		},
		"a canceled job isn't retried": {
			given: func(w *world) {
				w.FailForGood()
				w.Cancel()
				w.ForceRetry()
			},
			wantInEvent: "canceled",
		},
		"a completed job isn't retried": {
			given: func(w *world) {
				w.AllowRetries(0)
				w.RunTask(defaultTaskID, v1alpha1.TaskStateCompleted)
				w.ForceRetry()
			},
			wantInEvent: "Completed",
		},
		"a reply isn't retried": {
			given: func(w *world) {
				w.ReplyToTaskIn(v1alpha1.TaskStateCompleted)
				w.Settle()
				w.ForceRetry()
			},
			wantInEvent: "Rejected",
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			test.given(w)

			update := nextStep[Update](w)

			assert.Equal(t, "IsRetryPending", record.IsRetryPending(w.Delegation), false)
			assert.Equal(t, "IsFinished", record.IsFinished(w.Delegation), true)
			assert.Equal(t, "the phase", update.Status.Phase, w.Delegation.Status.Phase)
			if update.Event == nil {
				t.Fatal("the write has no Event, want RetryRefused")
			}
			assert.Equal(t, "the Event's reason", update.Event.Reason, "RetryRefused")
			assert.Equal(t, "whether the Event is a warning", update.Event.Warning, true)
			assert.Contains(t, "the Event's message", update.Event.Message, test.wantInEvent)

			w.Settle()

			assert.Same(t, "the step after the Event", nextStep[Wait](w), Wait{})
		})
	}
}

func TestRequestAfterARefusedOneHasTheNextNumber(t *testing.T) {
	w := newWorld(t)
	w.LoseTask()
	w.RequestRetry()
	w.Settle()

	got := record.Read(w.Delegation).NextRetryRequest()

	assert.Same(t, "the next request", got, v1alpha1.RetryRequest{Number: 2, MessageID: "m-71"})
}

func TestJobIsUnfinishedWhileItsRetryIsPending(t *testing.T) {
	tests := map[string]func(w *world){
		"after the request":       func(*world) {},
		"after the journal write": (*world).JournalRetry,
		"after the journal write, although the request was removed": func(w *world) {
			w.JournalRetry()
			w.Delegation.Spec.RetryRequest = nil
		},
	}

	for name, proceed := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.FailForGood()

			w.RequestRetry()
			proceed(w)

			assert.Equal(t, "the phase", w.Delegation.Status.Phase, v1alpha1.PhaseFailed)
			assert.Equal(t, "IsRetryPending", record.IsRetryPending(w.Delegation), true)
			assert.Equal(t, "IsFinished", record.IsFinished(w.Delegation), false)
			assert.Equal(t, "IsDone", record.IsDone(w.Delegation), false)
		})
	}
}

func TestRequestAppliesToOneRetry(t *testing.T) {
	endRequestedRetryWithoutJournal := func(w *world) {
		w.Delegation.Generation = 2
		w.Delegation.Spec.RetryRequest = &v1alpha1.RetryRequest{Number: 1, MessageID: "m-71"}
		w.Delegation.Status = v1alpha1.DelegationStatus{
			Phase:              v1alpha1.PhaseUndelivered,
			Delivery:           v1alpha1.DeliveryStatus{MessageID: "m-71", Retry: 1},
			ObservedGeneration: 2,
		}
		w.Delegation.Status.Delivery.Internal.Format = record.StatusFormat
	}

	runCases(t, map[string]testCase{
		"a request isn't carried out again if the journal was removed": {
			given:      endRequestedRetryWithoutJournal,
			wantWrites: new(0),
			wantPhase:  v1alpha1.PhaseUndelivered,
		},
		"a new request is carried out if the journal was removed": {
			given: func(w *world) {
				endRequestedRetryWithoutJournal(w)
				w.Delegation.Spec.RetryRequest.Number = 2
				w.Delegation.Generation++
			},
			wantWrites: new(0),
			wantStep:   BeginRetry{},
			wantPhase:  v1alpha1.PhaseUndelivered,
		},
	})
}

func TestResolutionAppliesToOneRetry(t *testing.T) {
	// The retry begins with attempt 2.
	leaveRetryUnknown := func(w *world) {
		w.SetLookup(v1alpha1.LookupNone)
		w.SetClock(timeout)
		w.SetJournal(record.Journal{Retry: record.Retry{Number: 1, EarlierTasks: 1, EarlierAttempts: 1, Started: start}})
		w.JournalAttemptBy("other", 2)
		w.Settle()
		w.Ping()
	}

	runCases(t, map[string]testCase{
		"a resolution of an earlier attempt doesn't apply to the message of a retry": {
			given: func(w *world) {
				leaveRetryUnknown(w)
				w.Delegation.Spec.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionResend, Attempt: 1}
			},
			wantWrites:  new(1),
			wantPhase:   v1alpha1.PhaseUnknown,
			wantReason:  v1alpha1.ReasonOutcomeUnknown,
			wantMessage: []string{"Decide again"},
		},
		"a resolution that names the attempt applies to the message of a retry": {
			given: func(w *world) {
				leaveRetryUnknown(w)
				w.Delegation.Spec.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionResend, Attempt: 2}
			},
			wantWrites:  new(1),
			wantCall:    wire.SendMessage,
			wantPhase:   v1alpha1.PhaseSending,
			wantReason:  v1alpha1.ReasonRecovering,
			wantMessage: []string{"resending the message"},
		},
	})
}
