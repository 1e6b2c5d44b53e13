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
	cases := map[string]struct {
		serverAhead    time.Duration
		wantCorrection time.Duration
	}{
		"follows a server that is four minutes ahead":  {serverAhead: 4 * time.Minute, wantCorrection: 4 * time.Minute},
		"follows a server that is four minutes behind": {serverAhead: -4 * time.Minute, wantCorrection: -4 * time.Minute},
		"ignores a server that is six minutes ahead":   {serverAhead: 6 * time.Minute},
		"ignores a server that is six minutes behind":  {serverAhead: -6 * time.Minute},
		"ignores a server that is a year ahead":        {serverAhead: 365 * 24 * time.Hour},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var clock serverClock
				transport := clock.wrap(serverAheadBy(tc.serverAhead))

				resp, err := transport.RoundTrip(httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/api", nil))
				if err != nil {
					t.Fatal(err)
				}
				_ = resp.Body.Close()

				if got := time.Until(clock.Now()); (got - tc.wantCorrection).Abs() > time.Second {
					t.Errorf("the clock is corrected by %s, want %s", got, tc.wantCorrection)
				}
			})
		})
	}
}

// serverAheadBy returns a transport whose responses have a Date that is ahead of the local time.
func serverAheadBy(offset time.Duration) http.RoundTripper {
	return wrappingTransport{roundTrip: func(*http.Request) (*http.Response, error) {
		date := time.Now().Add(offset).UTC().Format(http.TimeFormat)
		return &http.Response{Header: http.Header{"Date": {date}}, Body: http.NoBody}, nil
	}}
}
