// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package dedupproxy is a reverse proxy that makes an A2A agent safe to retry: a duplicate message returns the result
// of the original and executes nothing.
//
// The proxy claims each message in the deduplication table. It forwards a new message, replays the outcome of a known
// one, and looks up one that is in doubt. It also rewrites agent cards and redirects, so that clients don't bypass it.
// Everything else passes through unchanged. The proxy works on raw JSON, which preserves unknown members.
//
// As a sidecar, the proxy also keeps a terminating agent running until clients have fetched its results.
//
// The proxy refuses the operator's calls for the RemoteAgents of namespaces that it doesn't serve.
package dedupproxy

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httputil"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/utils/lru"

	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

// maxInDoubtEntries is the capacity of Proxy.inDoubtSince.
const maxInDoubtEntries = 10_000

// Proxy is an http.Handler in front of one server. It bounds the memory for large bodies, and relies on the
// http.Server to limit connections and to time out slow clients.
type Proxy struct {
	Config

	metrics      *metrics
	memory       *memory
	lookupMemory agentclient.ResponseMemory

	// messageTransport opens a new connection for each message.
	messageTransport *http.Transport
	// running is canceled when shutdown begins.
	running context.Context
	// pendingBinds tracks the outcomes that are waiting for the table to become available.
	pendingBinds sync.WaitGroup
	// inDoubtSince maps a dedup.Key to the time when its message was first in doubt. Eviction only prolongs a wait.
	inDoubtSince *lru.Cache
	// drain determines when the agent can stop.
	drain taskDrain
	// cardPaths caches the interface paths from the agent card.
	cardPaths atomic.Pointer[interfacePaths]
	// loggedOmissions holds what was last omitted from a card, to avoid repeating the warning.
	loggedOmissions atomic.Value
}

// New returns a proxy. Canceling ctx ends its streams and waits, but in-flight messages still get their responses.
func New(ctx context.Context, config Config) *Proxy {
	return &Proxy{
		Config:           config,
		metrics:          newMetrics(config.Registry),
		memory:           newMemory(config),
		messageTransport: withoutKeepAlive(config.Transport),
		running:          ctx,
		inDoubtSince:     lru.New(maxInDoubtEntries),
		drain:            taskDrain{limit: config.DrainTasks, holds: map[string]*hold{}},
	}
}

// Wait blocks until the final attempts to record outcomes have finished. Call it after the context passed to New is
// canceled and all requests have ended.
func (p *Proxy) Wait() { p.pendingBinds.Wait() }

// ServeHTTP implements http.Handler.
func (p *Proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c := p.newCall(r)
	defer c.releaseMemory()
	defer c.endSend()

	// The refusal of a namespace takes precedence, but needs the request's binding and JSON-RPC id.
	err := c.read(w)
	if !p.servesNamespace(r) {
		w.Header().Set(egress.NamespaceRefusedHeader, "true")
		err = errNamespace
	}
	if err != nil {
		c.writeError(w, r, err)
		return
	}

	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()

	// A stream may never end, so it would block the drain.
	if c.method == methodStream || strings.Contains(r.Header.Get("Accept"), typeStream) {
		stop := context.AfterFunc(p.running, cancel)
		defer stop()
	}

	reverse := httputil.ReverseProxy{
		Rewrite:        p.rewriteRequest,
		Transport:      roundTripFunc(c.route),
		ModifyResponse: c.rewriteRedirect,
		ErrorHandler:   c.writeError,
		ErrorLog:       slog.NewLogLogger(slog.Default().Handler(), slog.LevelDebug),
	}
	reverse.ServeHTTP(w, r.WithContext(ctx))

	// The reverse proxy panics if it can't write the response, so a broken transfer is no fetch.
	p.drain.observe(c.fetched)
}

func (p *Proxy) rewriteRequest(r *httputil.ProxyRequest) {
	r.SetURL(p.Upstream)

	// A tunnel, such as h2c, would let messages bypass authentication and deduplication.
	r.Out.Header.Del("Upgrade")
	r.Out.Header.Del("Connection")

	if p.IsTrusted(r.In) {
		r.Out.Header["X-Forwarded-For"] = r.In.Header["X-Forwarded-For"]
	} else {
		r.Out.Header.Del(p.PrincipalHeader)
	}
	r.SetXForwarded()
}

// sleep pauses for d. It returns an error as soon as shutdown begins.
func (p *Proxy) sleep(d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-p.running.Done():
		return p.running.Err()
	}
}

// call is one request on its way through the proxy.
type call struct {
	*Proxy
	request

	// in is the request as the client sent it.
	in *http.Request
	// out is the request as the agent receives it.
	out *http.Request

	// key identifies the message's row in the table, and ticket is the lease on that row.
	key    dedup.Key
	ticket *dedup.Ticket
	// bindPending is true if retryBind has taken over the ticket.
	bindPending bool

	// requestMemory and responseMemory are held until releaseMemory is called.
	requestMemory  reservation
	responseMemory reservation
	// responseBytes is the size of the largest response that the call has buffered.
	responseBytes int64

	// sendOpen is true if the drain counts this call as an open send.
	sendOpen bool
	// fetched is the task that the response delivers, if any.
	fetched fetchedTask

	// result is how the message was handled.
	result sendResult
	// upstreamTime is the time spent waiting for the agent.
	upstreamTime time.Duration
}

// newCall returns the call for a request. The caller must call releaseMemory when it is done.
func (p *Proxy) newCall(in *http.Request) *call {
	return &call{
		Proxy:          p,
		in:             in,
		requestMemory:  reservation{budget: p.memory.requests},
		responseMemory: reservation{budget: p.memory.responses},
	}
}

// route produces the response to a request, in place of the reverse proxy's transport.
func (c *call) route(out *http.Request) (*http.Response, error) {
	c.out = out

	var resp *response
	var err error
	switch {
	case c.isSend():
		// A client that disconnects must not interrupt the send, because its retry needs the outcome.
		resp, err = c.send(context.WithoutCancel(out.Context()))
		if err == nil && c.DrainTasks > 0 && c.countsAsFetch(resp.status, resp.header) {
			c.fetched = c.parseTask(resp.body)
		}
	case c.isCard():
		resp, err = c.serveCard(out.Context())
	case c.drain.isTracked(c.requestedTask()):
		return c.fetchTrackedTask(out)
	case out.Method == http.MethodGet:
		return c.fetchPossibleCard(out)
	default:
		return c.Transport.RoundTrip(out)
	}
	if err != nil {
		return nil, err
	}

	return resp.toHTTP(), nil
}

func (c *call) log() *slog.Logger { return slog.With("messageId", c.messageID) }
