// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package app

import (
	"net/http"
	"sync/atomic"
	"time"
)

// maxCorrection is the largest accepted skew between a Date header and the node's clock. Without it, a gateway with a
// wrong date would expire every deadline.
const maxCorrection = 5 * time.Minute

// serverClock tracks the API server's time to within a second. Deadlines are relative to timestamps that the API server
// or another replica wrote, so all of them have to use the same clock.
type serverClock struct {
	// offset is how far the API server is ahead of the node, in nanoseconds.
	offset atomic.Int64
}

// Now implements clock.PassiveClock.
func (c *serverClock) Now() time.Time {
	return time.Now().Add(time.Duration(c.offset.Load()))
}

// Since implements clock.PassiveClock.
func (c *serverClock) Since(t time.Time) time.Duration {
	return c.Now().Sub(t)
}

// wrap returns a transport that adjusts the clock to the Date header of each response, except for watches.
func (c *serverClock) wrap(next http.RoundTripper) http.RoundTripper {
	roundTrip := func(req *http.Request) (*http.Response, error) {
		sent := time.Now()
		resp, err := next.RoundTrip(req)
		if err != nil {
			return resp, err
		}

		if !req.URL.Query().Has("watch") {
			c.adjust(resp.Header.Get("Date"), sent)
		}
		return resp, nil
	}

	return wrappingTransport{next: next, roundTrip: roundTrip}
}

// adjust corrects the offset from the Date header of a response to a request that was sent at the given time.
func (c *serverClock) adjust(header string, sent time.Time) {
	date, err := http.ParseTime(header)
	if err != nil || time.Until(date).Abs() > maxCorrection {
		return
	}

	// The header is truncated to seconds and was set at some point during the round trip, so it only bounds the offset.
	lower := int64(time.Until(date))
	upper := int64(date.Add(time.Second).Sub(sent))
	c.offset.Store(min(max(c.offset.Load(), lower), upper))
}

// wrappingTransport adapts a function to http.RoundTripper, and exposes the transport that the function calls.
type wrappingTransport struct {
	next      http.RoundTripper
	roundTrip func(*http.Request) (*http.Response, error)
}

// RoundTrip implements http.RoundTripper.
func (t wrappingTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	return t.roundTrip(req)
}

// WrappedRoundTripper lets client-go cancel a request.
func (t wrappingTransport) WrappedRoundTripper() http.RoundTripper {
	return t.next
}
