// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff"
)

func TestPauseLastsUntilTheLatestRequestedTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var p pause
		start := time.Now()
		p.extend(time.Minute)
		time.AfterFunc(10*time.Second, func() { p.extend(time.Minute) })
		time.AfterFunc(20*time.Second, func() { p.extend(time.Second) })

		must(t, p.wait(t.Context()))

		if got := time.Since(start); got != 70*time.Second {
			t.Errorf("the pause lasted %s, want 1m10s", got)
		}
	})
}

func TestPauseDoesNotDelayShutdown(t *testing.T) {
	var p pause
	p.extend(backoff.MaxRetryAfter)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	if err := p.wait(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("wait() = %v, want %v", err, context.Canceled)
	}
}

func TestRetryAfterPausesEachServiceThatAsksForIt(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	env := startInternet(t, map[string]http.HandlerFunc{
		"slack.com":            refuseOnce(t, http.StatusTooManyRequests, respondOK(`{"ok": true}`)),
		"teams.example.com":    refuseOnce(t, http.StatusTooManyRequests, respondAccepted),
		"events.pagerduty.com": refuseOnce(t, http.StatusTooManyRequests, respondAccepted),
		"audit.example.com":    refuseOnce(t, http.StatusServiceUnavailable, respondAccepted),
	})
	install(t, s, fmt.Sprintf(`namespaces: [%s]
notifier:
  enabled: true
  services:
    slack: {token: xoxb}
    teams: {url: "https://teams.example.com"}
    pagerdutyv2: {serviceKeys: {on-call: key}}
    webhook: {url: "https://audit.example.com"}
  subscriptions: [{recipients: ["slack:approvals", teams, "pagerdutyv2:on-call", webhook]}]`, s.Namespace))
	startNotifier(t, s, env...)

	setStatus(t, s, "d", asking("one", "two"))

	awaitRecord(s, "d", "question-1", 4)
	awaitRecord(s, "d", "question-2", 4)
}

func TestPausedServiceHoldsUpNoOther(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	var limited, healthy inbox
	limitedURL := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		limited.add("request")
		w.Header().Set("Retry-After", time.Now().Add(time.Hour).UTC().Format(http.TimeFormat))
		w.WriteHeader(http.StatusTooManyRequests)
	})
	healthyURL := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		healthy.add("request")
		_, _ = io.WriteString(w, `{"ok": true}`)
	})
	install(t, s, fmt.Sprintf(`namespaces: [%s]
notifier:
  enabled: true
  services:
    slack.limited: {apiURL: "%s/"}
    slack.healthy: {apiURL: "%s/"}
  subscriptions: [{recipients: ["limited:approvals", "healthy:approvals"]}]`, s.Namespace, limitedURL, healthyURL))
	process := startNotifier(t, s)
	setStatus(t, s, "first", failed())
	awaitLog(t, process, "the service is paused for 15m0s")

	setStatus(t, s, "d", asking("one", "two"))

	healthy.await(t, 3)
	limited.require(t, "request")
}

func respondAccepted(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusAccepted) }

// refuseOnce refuses the first request with a Retry-After, and fails the test if another one arrives too early.
func refuseOnce(t *testing.T, status int, accept http.HandlerFunc) http.HandlerFunc {
	const delay = 3 * time.Second // longer than the first backoff
	var mu sync.Mutex
	var refused time.Time

	return func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()

		if refused.IsZero() {
			refused = time.Now()
			w.Header().Set("Retry-After", fmt.Sprint(delay.Seconds()))
			w.WriteHeader(status)
			return
		}

		if waited := time.Since(refused); waited < delay {
			t.Errorf("%s got a request after %s, want none for %s", r.Host, waited, delay)
		}
		accept(w, r)
	}
}
