// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package ratelimit

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

func TestNoRequestWaitsWithoutADeclaredLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		caller := NewLimiter(0).NewCaller("books")
		began := time.Now()

		for range 20_000 {
			spend(t, caller)
		}

		if took := time.Since(began); took != 0 {
			t.Errorf("the requests took %s, want no wait", took)
		}
	})
}

func TestQueuedRequestsPassWhenALimitIsLifted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limiter := NewLimiter(60)
		for range 100 {
			go func() { _ = limiter.NewCaller("books").Spend(t.Context()) }()
		}
		synctest.Wait()

		limiter.SetLimit(0)
		time.Sleep(2 * interval)

		if taken, waiting := limiter.tokens.Count(nil); taken+waiting > 0 {
			t.Errorf("%d tokens are taken and %d requests wait, want none", taken, waiting)
		}
	})
}

func TestTimeWithoutOptionalRequests(t *testing.T) {
	for name, tc := range map[string]struct {
		declared int
		status   int
		// earlier is how long ago the agent had responded with 429 before, or zero if it hadn't.
		earlier time.Duration
		want    time.Duration
	}{
		"a 429 ends them for ten minutes":             {status: http.StatusTooManyRequests, want: 10 * time.Minute},
		"a server error ends them for ten minutes":    {status: http.StatusBadGateway, want: 10 * time.Minute},
		"another error doesn't end them":              {status: http.StatusNotFound},
		"nothing ends them if the limit is declared":  {declared: 600, status: http.StatusTooManyRequests},
		"the time doubles if they meet a limit again": {status: http.StatusTooManyRequests, earlier: time.Hour, want: 20 * time.Minute},
		"it starts over after a day":                  {status: http.StatusTooManyRequests, earlier: 25 * time.Hour, want: 10 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				limiter := NewLimiter(tc.declared)
				caller := limiter.NewCaller("books")
				if tc.earlier > 0 {
					caller.RecordStatus(http.StatusTooManyRequests)
					time.Sleep(tc.earlier)
				}

				caller.RecordStatus(tc.status)

				began := time.Now()
				for !allowsOptional(limiter) {
					time.Sleep(time.Minute)
				}
				if got := time.Since(began); got != tc.want {
					t.Errorf("optional requests resumed after %s, want %s", got, tc.want)
				}
			})
		})
	}
}

func TestRecoveryFromA503(t *testing.T) {
	for name, tc := range map[string]struct {
		hadOptional bool
		passed      int
		// wait is the time between the 503 and ten further requests.
		wait      time.Duration
		wantPause time.Duration
		wantTime  time.Duration
	}{
		"after optional requests, jobs wait and all requests are spaced out": {
			hadOptional: true, wantPause: time.Minute, wantTime: 9 * interval,
		},
		"requests get half of the rate that has passed": {
			hadOptional: true, passed: 240, wantPause: time.Minute, wantTime: 9 * interval / 2,
		},
		"jobs resume after a minute":       {hadOptional: true, wait: time.Minute, wantTime: 9 * interval},
		"it ends after a calm minute":      {hadOptional: true, wait: 2 * time.Minute},
		"needed requests alone cause none": {passed: 240},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				limiter := NewLimiter(0)
				caller := limiter.NewCaller("books")
				recordPassed(caller, tc.passed)
				if tc.hadOptional {
					limiter.PlanOptional(0, 0)
				}

				caller.RecordStatus(http.StatusServiceUnavailable)
				time.Sleep(tc.wait)

				if got := caller.RemainingMessagePause(false); got != tc.wantPause {
					t.Errorf("jobs wait for %s, want %s", got, tc.wantPause)
				}

				began := time.Now()
				for range 10 {
					spend(t, caller)
				}
				if got := time.Since(began); (got - tc.wantTime).Abs() > time.Millisecond {
					t.Errorf("ten requests took %s, want %s", got, tc.wantTime)
				}
			})
		})
	}
}

func TestA429AfterOptionalRequestsSpacesRequestsOutButPausesNoJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limiter := NewLimiter(0)
		limiter.PlanOptional(0, 0)

		limiter.NewCaller("books").Pause(0)

		caller := limiter.NewCaller("travel")
		first := spend(t, caller)
		if got := spend(t, caller).Sub(first); got != interval {
			t.Errorf("the next request followed after %s, want %s", got, interval)
		}
		if got := caller.RemainingMessagePause(false); got != 0 {
			t.Errorf("jobs wait for %s, want no wait", got)
		}
	})
}

func TestRecoveryLastsWhileRequestsWaitButAtMostTenMinutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limiter := NewLimiter(0)
		caller := limiter.NewCaller("books")
		limiter.PlanOptional(0, 0)
		caller.RecordStatus(http.StatusServiceUnavailable)
		began := time.Now()

		for range 1000 {
			spend(t, caller)
		}

		if took := time.Since(began); (took - 10*time.Minute).Abs() > 2*interval {
			t.Errorf("1,000 requests took %s, want ten minutes", took)
		}
	})
}

func TestTrialOfOptionalRequests(t *testing.T) {
	for name, tc := range map[string]struct {
		declared int
		// before and after are the requests that pass before and after the first optional one.
		before, after int
		wait          time.Duration
		wantTrial     bool
	}{
		"there is none while requests are few":       {before: 20},
		"it begins near the lowest limits":           {before: 40, wantTrial: true},
		"it ends when many requests have passed":     {before: 40, after: 90},
		"it ends after ten seconds":                  {before: 40, wait: 10 * time.Second},
		"there is none if many requests have passed": {before: 130},
		"there is none if the limit is declared":     {declared: 600, before: 40},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				limiter := NewLimiter(tc.declared)
				caller := limiter.NewCaller("books")
				recordPassed(caller, tc.before)
				limiter.PlanOptional(time.Second, time.Millisecond)
				recordPassed(caller, tc.after)
				time.Sleep(tc.wait)

				delay, _ := limiter.PlanOptional(time.Second, time.Millisecond)

				hurries := delay == time.Millisecond
				repliesWait := caller.RemainingMessagePause(true) > 0
				if hurries != tc.wantTrial || repliesWait != tc.wantTrial {
					t.Errorf("optional requests hurry: %t, replies wait: %t; want %t for both", hurries, repliesWait, tc.wantTrial)
				}
			})
		})
	}
}

func allowsOptional(limiter *Limiter) bool {
	_, allowed := limiter.PlanOptional(0, 0)
	return allowed
}

func recordPassed(caller *Caller, requests int) {
	for range requests {
		caller.RecordStatus(http.StatusOK)
	}
}
