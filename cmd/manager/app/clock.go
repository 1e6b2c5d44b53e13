// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package app

import (
	"net/http"
	"sync/atomic"
	"time"
)

// maxCorrection is how far a Date header may be from the node's clock. A date that is further off is ignored: a gateway
// with a wrong date would otherwise end every deadline.
const maxCorrection = 5 * time.Minute

// serverClock tells the API server's time, to within a second. Deadlines count from timestamps that the API server or
// another replica wrote, so all of them have to use one clock.
type serverClock struct{ offset atomic.Int64 }

// Now implements clock.PassiveClock.
func (c *serverClock) Now() time.Time { return time.Now().Add(time.Duration(c.offset.Load())) }

// Since implements clock.PassiveClock.
func (c *serverClock) Since(t time.Time) time.Duration { return c.Now().Sub(t) }

// wrap returns a transport that sets the clock by the Date header of each response, except those of watches.
func (c *serverClock) wrap(next http.RoundTripper) http.RoundTripper {
	return wrappingTransport{next, func(req *http.Request) (*http.Response, error) {
		sent := time.Now()
		resp, err := next.RoundTrip(req)
		if err != nil || req.URL.Query().Has("watch") {
			return resp, err
		}
		if date, err := http.ParseTime(resp.Header.Get("Date")); err == nil && time.Until(date).Abs() <= maxCorrection {
			// The header has whole seconds, and was set at some moment of the round trip. Keep the current offset if it
			// is consistent with that.
			least, most := time.Until(date), date.Add(time.Second).Sub(sent)
			c.offset.Store(min(max(c.offset.Load(), int64(least)), int64(most)))
		}
		return resp, nil
	}}
}

type wrappingTransport struct {
	next      http.RoundTripper
	roundTrip func(*http.Request) (*http.Response, error)
}

// RoundTrip implements http.RoundTripper.
func (t wrappingTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	return t.roundTrip(req)
}

// WrappedRoundTripper lets client-go cancel a request.
func (t wrappingTransport) WrappedRoundTripper() http.RoundTripper { return t.next }
