// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package ratelimit

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/fair"
)

// interval is the time between two requests at a limit of 60 per minute.
const interval = time.Minute / 54

func spend(t *testing.T, caller *Caller) time.Time {
	t.Helper()
	if err := caller.Spend(t.Context()); err != nil {
		t.Fatal(err)
	}
	return time.Now()
}

func TestRequestsStayWithinTheLimit(t *testing.T) {
	for _, limit := range []int{1, 30, 600, 601, 12_000} {
		synctest.Test(t, func(t *testing.T) {
			caller := NewLimiter(limit).NewCaller("books")
			times := []time.Time{time.Now()} // the last request of the previous leader
			for range 3 * limit {
				times = append(times, spend(t, caller))
			}

			for i := 1; i < len(times); i++ {
				if i >= limit && times[i].Sub(times[i-limit]) <= time.Minute {
					t.Fatalf("limit %d: request %d is one too many for its minute", limit, i)
				}
				if gap := times[i].Sub(times[i-1]); limit <= maxEvenLimit && gap <= time.Minute/time.Duration(limit) {
					t.Fatalf("limit %d: request %d follows after only %s", limit, i, gap)
				}
			}
			if took := time.Since(times[0]); (took - 200*time.Second).Abs() > 2*time.Second {
				t.Errorf("limit %d: three minutes' worth of requests took %s, want 200s", limit, took)
			}
		})
	}
}

func TestTokenThatIsNotSpentImmediately(t *testing.T) {
	cases := map[string]func(t *testing.T, holder, other *Caller) (got, want time.Duration){
		"counts from its request": func(t *testing.T, holder, other *Caller) (got, want time.Duration) {
			time.Sleep(time.Second)
			sent := spend(t, holder)
			return spend(t, other).Sub(sent), interval
		},
		"expires, and its holder needs another": func(t *testing.T, holder, other *Caller) (got, want time.Duration) {
			granted := time.Now()
			spend(t, other)
			return spend(t, holder).Sub(granted), 2 * interval
		},
		"is passed on when it is released": func(t *testing.T, holder, other *Caller) (got, want time.Duration) {
			granted := time.Now()
			holder.Release()
			return spend(t, other).Sub(granted), 0
		},
	}
	for name, play := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				limiter := NewLimiter(60)
				holder := limiter.NewCaller("books")
				if err := holder.Acquire(t.Context(), fair.ForMessage); err != nil {
					t.Fatal(err)
				}

				if got, want := play(t, holder, limiter.NewCaller("travel")); got != want {
					t.Errorf("the request was made after %s, want %s", got, want)
				}
			})
		})
	}
}

func TestUrgentCallersGoFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limiter := NewLimiter(60)
		want := []fair.Priority{fair.ForFollowUp, fair.ForCancel, fair.ForReply, fair.ForMessage, fair.ForPoll}
		granted := make(chan fair.Priority, len(want))
		for _, priority := range slices.Backward(want) {
			limiter.NewCaller("books").TryAcquire(priority, func() { granted <- priority })
		}

		for _, priority := range want {
			if got := <-granted; got != priority {
				t.Errorf("priority %d got the token, want %d", got, priority)
			}
		}
	})
}

func TestTimeoutStopsDuringTheWaitForAToken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		caller := NewLimiter(1).NewCaller("books")
		ctx, cancel := caller.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()

		spend(t, caller)
		time.Sleep(10 * time.Second)
		second := spend(t, caller)
		<-ctx.Done()

		if left := time.Since(second); left != 20*time.Second || !errors.Is(context.Cause(ctx), context.DeadlineExceeded) {
			t.Errorf("the second request had %s and ended with %q, want 20s and a timeout", left, context.Cause(ctx))
		}
	})
}

func TestPauseFollowsRetryAfter(t *testing.T) {
	for retryAfter, want := range map[time.Duration]time.Duration{0: defaultPause, 10 * time.Second: 10 * time.Second, time.Hour: maxPause} {
		synctest.Test(t, func(t *testing.T) {
			limiter := NewLimiter(60)
			limiter.NewCaller("books").Pause(retryAfter)
			limiter.NewCaller("books").Pause(time.Second) // doesn't shorten the pause

			if got := limiter.NewCaller("books").RemainingPause(); got != want {
				t.Errorf("Retry-After %s pauses for %s, want %s", retryAfter, got, want)
			}
		})
	}
}
