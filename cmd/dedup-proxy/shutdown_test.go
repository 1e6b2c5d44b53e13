// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"
)

func TestPreStopHookWaitsOnlyForADrain(t *testing.T) {
	const never = 24 * time.Hour
	const drainEnd = 3 * time.Minute

	tests := map[string]struct {
		signal time.Duration
		hangUp time.Duration
		want   time.Duration
	}{
		"waits for the end of the drain":             {signal: 0, hangUp: never, want: drainEnd},
		"waits for a signal that follows the hook":   {signal: 5 * time.Second, hangUp: never, want: drainEnd},
		"returns if the pod isn't terminating":       {signal: never, hangUp: never, want: 10 * time.Second},
		"frees an abandoned connection":              {signal: never, hangUp: time.Second, want: time.Second},
		"frees an abandoned connection during drain": {signal: 0, hangUp: time.Second, want: time.Second},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				hook := preStopHook{terminating: endsAfter(t, tc.signal).Done(), drained: endsAfter(t, drainEnd).Done()}
				request := httptest.NewRequestWithContext(endsAfter(t, tc.hangUp), http.MethodGet, "/drained", nil)

				start := time.Now()
				hook.ServeHTTP(httptest.NewRecorder(), request)

				if got := time.Since(start); got != tc.want {
					t.Errorf("the hook returned after %v, want %v", got, tc.want)
				}
			})
		})
	}
}

func endsAfter(t *testing.T, timeout time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), timeout)
	t.Cleanup(cancel)
	return ctx
}
