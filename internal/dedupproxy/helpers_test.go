// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/delegation-dev/delegation-operator/internal/dedupproxy"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

const (
	// patience limits the wait for something that should happen immediately.
	patience = 30 * time.Second

	cardPath         = "/.well-known/agent-card.json"
	unreachableAgent = "http://127.0.0.1:1"
	senderHeader     = "X-User"
)

// The reasons in the proxy's errors. They are spelled out because clients depend on them.
const (
	reasonAgentRestarting   = "MESSAGE_AGENT_RESTARTING"
	reasonInProgress        = "MESSAGE_IN_PROGRESS"
	reasonMismatch          = "MESSAGE_ID_MISMATCH"
	reasonOutcomeUnknown    = "MESSAGE_OUTCOME_UNKNOWN"
	reasonPrincipalRequired = "PRINCIPAL_REQUIRED"
	reasonUnavailable       = "PROXY_UNAVAILABLE"
)

func TestMain(m *testing.M) {
	slog.SetDefault(slog.New(slog.DiscardHandler))
	m.Run()
}

// option changes the default configuration of a test's proxy.
type option func(*dedupproxy.Config)

func withoutLookup(c *dedupproxy.Config) { c.Lookup = dedupproxy.LookupNone }

func withLookup(lookup dedupproxy.Lookup, consistencyDelay time.Duration) option {
	return func(c *dedupproxy.Config) {
		c.Lookup = lookup
		c.ConsistencyDelay = consistencyDelay
	}
}

// withRESTPath keeps the proxy from reading the path from the agent's card.
func withRESTPath(c *dedupproxy.Config) { c.RESTPaths = []string{"/rest"} }

// withSenderHeader makes senderHeader identify the sender of a message.
func withSenderHeader(c *dedupproxy.Config) {
	c.PrincipalHeader = senderHeader
	c.TrustedProxies = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}
	c.Principal = func(r *http.Request) (string, error) {
		if sender := r.Header.Get(senderHeader); sender != "" {
			return sender, nil
		}
		return "", errors.New("the request names no sender")
	}
}

// startProxy runs a proxy until the test ends, and returns its URL. The defaults are those of cmd/dedup-proxy.
func startProxy(t *testing.T, upstream string, options ...option) string {
	t.Helper()
	return startProxyUntil(t.Context(), t, upstream, options...)
}

// startProxyUntil is like startProxy, but the shutdown begins when ctx is canceled.
func startProxyUntil(ctx context.Context, t *testing.T, upstream string, options ...option) string {
	t.Helper()

	return serve(t, newProxy(ctx, t, upstream, options...).ServeHTTP)
}

func newProxy(ctx context.Context, t *testing.T, upstream string, options ...option) *dedupproxy.Proxy {
	t.Helper()

	config := dedupproxy.Config{
		Transport:        &http.Transport{DisableCompression: true},
		Table:            &dedup.Table{Store: dedup.NewMemory(), Retention: dedup.DefaultRetention, Lease: dedup.DefaultLease},
		Registry:         prometheus.NewRegistry(),
		Principal:        func(*http.Request) (string, error) { return "anonymous", nil },
		Upstream:         parseURL(t, upstream),
		Lookup:           dedupproxy.LookupBestEffort,
		ConsistencyDelay: time.Minute,
		SendTimeout:      time.Hour,
		MaxRequest:       12 << 20,
		MaxResponse:      32 << 20,
	}
	for _, apply := range options {
		apply(&config)
	}

	proxy := dedupproxy.New(ctx, config)
	t.Cleanup(proxy.Wait)
	return proxy
}

// serve runs a handler until the test ends, and returns its URL.
func serve(t *testing.T, handler http.HandlerFunc) string {
	t.Helper()

	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server.URL
}

func parseURL(t *testing.T, address string) *url.URL {
	t.Helper()

	parsed, err := url.Parse(address)
	if err != nil {
		t.Fatal(err)
	}
	return parsed
}

// setHeaders takes alternating names and values.
func setHeaders(header http.Header, pairs ...string) {
	for pair := range slices.Chunk(pairs, 2) {
		header.Set(pair[0], pair[1])
	}
}
