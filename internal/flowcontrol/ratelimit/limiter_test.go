// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package ratelimit

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/fair"
)

// interval is the time between two requests at a limit of 60 per minute.
const interval = time.Minute / 54

func TestRequestsStayWithinTheLimit(t *testing.T) {
	for _, limit := range []int{1, 30, 600, 601, 12_000} {
		t.Run(fmt.Sprint(limit, " per minute"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				caller := NewLimiter(limit).NewCaller("books")
				times := []time.Time{time.Now()} // the last request of the previous leader

				for range 3 * limit {
					times = append(times, spend(t, caller))
				}

				requireAtMost(t, times, limit, time.Minute)
				if limit <= maxEvenLimit {
					requireAtMost(t, times, 1, time.Minute/time.Duration(limit))
				}
				if took := time.Since(times[0]); (took - 200*time.Second).Abs() > 2*time.Second {
					t.Errorf("three minutes' worth of requests took %s, want 200s", took)
				}
			})
		})
	}
}

func TestTokenThatIsSpentLateCountsFromItsRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limiter := NewLimiter(60)
		holder := newTokenHolder(t, limiter)

		time.Sleep(time.Second)
		first := spend(t, holder)
		second := spend(t, limiter.NewCaller("travel"))

		if got := second.Sub(first); got != interval {
			t.Errorf("the next request followed after %s, want %s", got, interval)
		}
	})
}

func TestUnspentTokenExpiresAndItsHolderNeedsAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limiter := NewLimiter(60)
		holder := newTokenHolder(t, limiter)
		granted := time.Now()

		spend(t, limiter.NewCaller("travel"))
		spent := spend(t, holder)

		if got := spent.Sub(granted); got != 2*interval {
			t.Errorf("the holder's request was made after %s, want %s", got, 2*interval)
		}
	})
}

func TestReleasedTokenIsPassedOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limiter := NewLimiter(60)
		holder := newTokenHolder(t, limiter)
		granted := time.Now()

		holder.Release()
		spent := spend(t, limiter.NewCaller("travel"))

		if got := spent.Sub(granted); got != 0 {
			t.Errorf("the other request was made after %s, want no delay", got)
		}
	})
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

		if got := time.Since(second); got != 20*time.Second {
			t.Errorf("the second request had %s, want 20s", got)
		}
		if err := context.Cause(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Cause() = %v, want %v", err, context.DeadlineExceeded)
		}
	})
}

func TestPauseFollowsRetryAfter(t *testing.T) {
	tests := map[string]struct {
		retryAfter time.Duration
		want       time.Duration
	}{
		"the default applies without a value": {want: defaultPause},
		"a short value is respected":          {retryAfter: 10 * time.Second, want: 10 * time.Second},
		"a long value is capped":              {retryAfter: time.Hour, want: maxPause},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				limiter := NewLimiter(60)

				limiter.NewCaller("books").Pause(tc.retryAfter)
				limiter.NewCaller("books").Pause(time.Second) // doesn't shorten the pause

				if got := limiter.NewCaller("books").RemainingPause(); got != tc.want {
					t.Errorf("RemainingPause() = %s, want %s", got, tc.want)
				}
			})
		})
	}
}

// spend waits for a token, and returns the time of the request.
func spend(t *testing.T, caller *Caller) time.Time {
	t.Helper()

	if err := caller.Spend(t.Context()); err != nil {
		t.Fatal(err)
	}
	return time.Now()
}

// newTokenHolder returns a caller that has acquired a token and hasn't spent it.
func newTokenHolder(t *testing.T, limiter *Limiter) *Caller {
	t.Helper()

	holder := limiter.NewCaller("books")
	if err := holder.Acquire(t.Context(), fair.ForMessage); err != nil {
		t.Fatal(err)
	}
	return holder
}

// requireAtMost checks that no window contains more than limit requests.
func requireAtMost(t *testing.T, times []time.Time, limit int, window time.Duration) {
	t.Helper()

	for i := limit; i < len(times); i++ {
		if span := times[i].Sub(times[i-limit]); span <= window {
			t.Fatalf("requests %d to %d were made within %s, want at most %d in %s", i-limit, i, span, limit, window)
		}
	}
}
