// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package admission

import (
	"testing"
	"time"
)

// Whether RecordFailure sees the first failure of a message.
const (
	firstFailure    = true
	repeatedFailure = false
)

// The outcomes for RecordPing.
const (
	pingPassed = true
	pingFailed = false
)

func TestThreeFailedMessagesHoldBackOnlyTheirNamespace(t *testing.T) {
	inBubble(t, Limits{Sends: 4}, func(f *fixture) {
		f.fail("a1", "a2", "a3")

		f.expectVerdict("a4", BreakerOpen)
		f.expectVerdict("b1", Admitted)
	})
}

func TestOneMessageThatKeepsFailingOpensNoBreaker(t *testing.T) {
	inBubble(t, Limits{Sends: 4}, func(f *fixture) {
		f.RecordFailure(f.job("a1"), firstFailure)
		f.RecordFailure(f.job("a1"), repeatedFailure)
		f.RecordFailure(f.job("a1"), repeatedFailure)

		f.expectVerdict("a2", Admitted)
	})
}

func TestTrialsAlternateBetweenTheNewestAndTheOldestUntriedJob(t *testing.T) {
	inBubble(t, Limits{Sends: 4}, func(f *fixture) {
		f.fail("a1", "a2", "a3")
		f.attempts["a1"] = []int64{1}
		f.attempts["a9"] = []int64{9}
		f.request("a1", "a4", "a5", "a6", "a7", "a9")

		f.sleep(time.Minute)
		f.expectWoken("a7")
		f.fail("a7")

		f.sleep(2*time.Minute - time.Second)
		f.expectWoken()
		f.sleep(time.Second)
		f.expectWoken("a4")
	})
}

func TestATrialThatShowsNothingIsReplaced(t *testing.T) {
	inBubble(t, Limits{Sends: 4}, func(f *fixture) {
		f.fail("a1", "a2", "a3")
		f.request("a4", "a5")
		f.sleep(time.Minute)

		f.expectOrder("a5", "a4")
	})
}

func TestAnAcceptedJobClosesTheBreakerAndWakesTheQueue(t *testing.T) {
	inBubble(t, Limits{Sends: 1}, func(f *fixture) {
		f.fail("a1", "a2", "a3")
		f.request("a4", "a5")

		f.RecordAcceptance(f.job("a3"))

		f.expectWoken("a4", "a5")
		f.expectVerdict("a4", Admitted)
		f.expectVerdict("a5", SendLimit)
	})
}

func TestAnAcceptedTrialOpensTheLaneBeforeItIsReleased(t *testing.T) {
	inBubble(t, Limits{Sends: 4}, func(f *fixture) {
		f.fail("a1", "a2", "a3")
		f.request("a4", "a5")
		f.sleep(time.Minute)
		f.expectVerdict("a5", Admitted)

		f.RecordAcceptance(f.job("a5"))

		f.expectVerdict("a4", Admitted)
	})
}

func TestAPassedPing(t *testing.T) {
	tests := map[string]struct {
		open func(*fixture)
		want Verdict
	}{
		"closes a breaker that a failed ping has opened": {
			open: func(f *fixture) { f.RecordPing(f.job("a1"), pingFailed) },
			want: Admitted,
		},
		"doesn't close one that failed messages have opened": {
			open: func(f *fixture) { f.fail("a1", "a2", "a3") },
			want: BreakerOpen,
		},
		"doesn't close one that was open before a restart": {
			open: func(f *fixture) { f.RestoreOpenBreaker(f.job("a1")) },
			want: BreakerOpen,
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			inBubble(t, Limits{Sends: 4}, func(f *fixture) {
				test.open(f)
				f.expectVerdict("a4", BreakerOpen)

				f.RecordPing(f.job("a1"), pingPassed)

				f.expectVerdict("a4", test.want)
			})
		})
	}
}

func TestAChangedAgentHasNoOpenBreakers(t *testing.T) {
	inBubble(t, Limits{Sends: 4}, func(f *fixture) {
		f.fail("a1", "a2", "a3")

		f.ForgetFailures(finance)

		f.expectVerdict("a4", Admitted)
	})
}

func TestAPauseHoldsBackOnlyItsNamespace(t *testing.T) {
	inBubble(t, Limits{Sends: 4}, func(f *fixture) {
		f.Pause(f.job("a1"), time.Minute)

		f.expectVerdict("a2", SendLimit)
		f.expectVerdict("b1", Admitted)
		f.sleep(time.Minute)
		f.expectWoken("a2")
	})
}
