// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package app

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"
)

func TestClockFollowsOnlyADateWithinFiveMinutes(t *testing.T) {
	for _, c := range []struct{ ahead, want time.Duration }{
		{4 * time.Minute, 4 * time.Minute}, {-4 * time.Minute, -4 * time.Minute},
		{6 * time.Minute, 0}, {-6 * time.Minute, 0}, {365 * 24 * time.Hour, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			var clock serverClock
			resp, err := clock.wrap(newTransport(func(*http.Request) (*http.Response, error) {
				date := time.Now().Add(c.ahead).UTC().Format(http.TimeFormat)
				return &http.Response{Header: http.Header{"Date": {date}}, Body: http.NoBody}, nil
			})).RoundTrip(httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/api", nil))
			if err != nil {
				t.Fatal(err)
			}
			_ = resp.Body.Close()
			if got := time.Until(clock.Now()); (got - c.want).Abs() > time.Second {
				t.Errorf("a date that is %s ahead corrects the clock by %s, want %s", c.ahead, got, c.want)
			}
		})
	}
}

func newTransport(roundTrip func(*http.Request) (*http.Response, error)) http.RoundTripper {
	return wrappingTransport{roundTrip: roundTrip}
}
