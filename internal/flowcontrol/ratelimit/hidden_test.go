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
		status int
		want   time.Duration
	}{
		"a 429 ends them for ten minutes":          {status: http.StatusTooManyRequests, want: 10 * time.Minute},
		"a server error ends them for ten minutes": {status: http.StatusBadGateway, want: 10 * time.Minute},
		"another error doesn't end them":           {status: http.StatusNotFound},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				limiter := NewLimiter(0)

				limiter.NewCaller("books").RecordStatus(tc.status)

				began := time.Now()
				for !limiter.TryOptional(0) {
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
		"jobs resume after a minute":  {hadOptional: true, wait: time.Minute, wantTime: 9 * interval},
		"it ends after a calm minute": {hadOptional: true, wait: 2 * time.Minute},
		"without optional requests, jobs don't wait but all requests are spaced out": {wantTime: 9 * interval},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				limiter := NewLimiter(0)
				caller := limiter.NewCaller("books")
				recordPassed(caller, tc.passed)
				if tc.hadOptional {
					limiter.TryOptional(0)
				}

				caller.RecordStatus(http.StatusServiceUnavailable)
				time.Sleep(tc.wait)

				if got := caller.RemainingJobPause(); got != tc.wantPause {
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

func TestA429SpacesRequestsOutButPausesNoJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limiter := NewLimiter(0)

		limiter.NewCaller("books").Pause(0)

		caller := limiter.NewCaller("travel")
		first := spend(t, caller)
		if got := spend(t, caller).Sub(first); got != interval {
			t.Errorf("the next request followed after %s, want %s", got, interval)
		}
		if got := caller.RemainingJobPause(); got != 0 {
			t.Errorf("jobs wait for %s, want no wait", got)
		}
	})
}

func TestRecoveryLastsWhileRequestsWaitButAtMostTenMinutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		limiter := NewLimiter(0)
		caller := limiter.NewCaller("books")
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

func recordPassed(caller *Caller, requests int) {
	for range requests {
		caller.RecordStatus(http.StatusOK)
	}
}

func TestTimeForAHundredRequestsAfterARefusal(t *testing.T) {
	const unavailable = http.StatusServiceUnavailable

	for name, tc := range map[string]struct {
		refusals        []int
		canReplay       bool
		atLeast, atMost time.Duration
	}{
		"is seconds after one 429":                            {refusals: []int{http.StatusTooManyRequests}, atMost: 10 * time.Second},
		"is seconds after one 503, if the agent deduplicates": {refusals: []int{unavailable}, canReplay: true, atMost: 10 * time.Second},
		"is over a minute if another 503 could leave a message in doubt": {
			refusals: []int{unavailable},
			atLeast:  time.Minute,
			atMost:   100 * time.Second,
		},
		"keeps to the assumed limit once a second refusal has confirmed it": {
			refusals:  []int{unavailable, unavailable},
			canReplay: true,
			atLeast:   100 * time.Second,
			atMost:    2 * time.Minute,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				limiter := NewLimiter(0)
				limiter.SetCanReplay(tc.canReplay)
				caller := limiter.NewCaller("books")
				for _, status := range tc.refusals {
					caller.RecordStatus(status)
					caller.Pause(0)
				}

				began := time.Now()
				for range 100 {
					spend(t, caller)
					caller.RecordStatus(http.StatusOK)
				}

				if took := time.Since(began); took < tc.atLeast || took > tc.atMost {
					t.Errorf("the requests took %s, want %s to %s", took, tc.atLeast, tc.atMost)
				}
			})
		})
	}
}
