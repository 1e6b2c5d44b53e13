// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

var errWebhookDown = errors.New("the webhook is down")

func TestBreakerHoldsBackOnlyTheFailingNamespace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		breaker := &Breaker{}

		if got := countRequests(t, breaker, "books", errWebhookDown); got != 1 {
			t.Errorf("the failing namespace makes %d requests, want 1", got)
		}
		if got := countRequests(t, breaker, "travel", nil); got != 10 {
			t.Errorf("another namespace makes %d requests, want 10", got)
		}
	})
}

func TestBreakerAllowsOneProbeAtATimeUntilOneSucceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		breaker := &Breaker{}
		countRequests(t, breaker, "books", errWebhookDown)
		time.Sleep(probeInterval)

		_ = createThrough(breaker, "books", func() error {
			time.Sleep(time.Minute)
			if got := countRequests(t, breaker, "books", errWebhookDown); got != 0 {
				t.Errorf("%d requests are made while the probe hangs, want none", got)
			}
			return errWebhookDown
		})

		time.Sleep(probeInterval)
		if got := countRequests(t, breaker, "books", nil); got != 10 {
			t.Errorf("%d requests are made after the repair, want 10", got)
		}
	})
}

// countRequests returns how many of 10 creations reach an API server that responds with result.
func countRequests(t *testing.T, breaker *Breaker, namespace string, result error) int {
	t.Helper()

	requests := 0
	for range 10 {
		err := createThrough(breaker, namespace, func() error {
			requests++
			return result
		})
		if !errors.Is(err, result) {
			t.Errorf("a creation in %s returns %v, want %v", namespace, err, result)
		}
	}

	return requests
}

func createThrough(breaker *Breaker, namespace string, create func() error) error {
	canSend, err := breaker.begin(namespace)
	if !canSend {
		return err
	}

	err = create()
	breaker.end(namespace, err, err != nil)
	return err
}
