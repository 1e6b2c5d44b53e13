// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package dedupproxy is a reverse proxy that makes an A2A agent safe to retry: a repeated message returns the result
// of its first copy and executes nothing.
//
// The proxy reads a request (wire.go), forwards only the first copy of a message (send.go), and points cards and
// redirects at itself (card.go). Everything else passes unchanged. It works on raw JSON, which keeps unknown members.
// dialect.go has the differences between the calls of A2A 1.0 and 0.3.
package dedupproxy

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/utils/lru"

	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

// Lookup is what the agent's owner promises about finding a task by its message.
type Lookup string

// The kinds of Lookup.
const (
	LookupNone          Lookup = "none"          // the proxy doesn't ask the agent
	LookupBestEffort    Lookup = "best-effort"   // a missing task proves nothing
	LookupAuthoritative Lookup = "authoritative" // a task that is missing after Config.ConsistencyDelay doesn't exist
)

// Config configures a Proxy. It has no defaults.
type Config struct {
	// Transport makes the requests to the agent. Messages use a clone of it without keep-alive.
	Transport *http.Transport
	Table     *dedup.Table
	Registry  prometheus.Registerer
	// Principal returns the verified name of a request's sender.
	Principal func(*http.Request) (string, error)

	// The flags of cmd/dedup-proxy describe the other fields. URLs don't end with a slash.
	Upstream, PublicURL           *url.URL
	AgentURLs                     []*url.URL
	RESTPaths                     []string
	Lookup                        Lookup
	ConsistencyDelay, SendTimeout time.Duration
	MaxRequest, MaxResponse       int64
	TrustedProxies                []netip.Prefix
	PrincipalHeader               string
}

// IsTrusted reports whether a request comes from one of the TrustedProxies.
func (c *Config) IsTrusted(r *http.Request) bool {
	peer, _ := netip.ParseAddrPort(r.RemoteAddr) // no prefix contains an invalid address
	return slices.ContainsFunc(c.TrustedProxies, func(p netip.Prefix) bool { return p.Contains(peer.Addr().Unmap()) })
}

// Proxy is an http.Handler in front of one server. It bounds the memory for large bodies, and relies on the
// http.Server to limit connections and to time out slow clients.
type Proxy struct {
	Config
	metrics *metrics
	memory  *memory
	// messageTransport opens a new connection for each message.
	messageTransport *http.Transport
	// running ends when the shutdown begins.
	running context.Context
	// lateBinds are the outcomes that wait for an unavailable table.
	lateBinds sync.WaitGroup
	// openSince maps a dedup.Key to the time since when its outcome is open. Losing an entry only prolongs a wait.
	openSince *lru.Cache
	// cardPaths are the paths of the interfaces in the agent's card.
	cardPaths atomic.Pointer[interfacePaths]
	// loggedOmissions is what the last card lost, so that the log shows it once.
	loggedOmissions atomic.Value
	lookupMemory    agentclient.ResponseMemory
}

// New returns a proxy. The end of ctx ends its streams and waits; forwarded messages still get their responses.
func New(ctx context.Context, config Config) *Proxy {
	return &Proxy{
		Config: config, metrics: newMetrics(config.Registry), memory: newMemory(config), running: ctx,
		openSince: lru.New(10_000), messageTransport: withoutKeepAlive(config.Transport),
	}
}

// withoutKeepAlive returns a transport that is safe for messages. A pooled connection isn't: if the agent closes it
// just as it is reused, the message is in doubt, and if the proxy closes it later, Gemini CLI 0.25 aborts the task.
func withoutKeepAlive(pooled *http.Transport) *http.Transport {
	singleUse := pooled.Clone()
	singleUse.DisableKeepAlives = true
	return singleUse
}

// Wait waits for the last attempts to record outcomes. Call it after New's context and all requests have ended.
func (p *Proxy) Wait() { p.lateBinds.Wait() }

// call is one request on its way through the proxy.
type call struct {
	*Proxy
	request
	// in is the client's request, and out the same request as the agent gets it.
	in, out *http.Request
	// key and ticket are a message's row in the table.
	key    dedup.Key
	ticket *dedup.Ticket
	// isBindPending says that retryBind has taken over the ticket.
	isBindPending bool
	// requestMemory and responseMemory are held until releaseMemory is called.
	requestMemory  reservation
	responseMemory reservation
	// responseBytes is the size of the largest response that the call has buffered.
	responseBytes int64
	// result and waited, the time spent on the agent, are for the metrics.
	result string
	waited time.Duration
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

// ServeHTTP implements http.Handler.
func (p *Proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c := p.newCall(r)
	defer c.releaseMemory()

	if err := c.read(w); err != nil {
		c.writeError(w, r, err)
		return
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	if c.method == methodStream || strings.Contains(r.Header.Get("Accept"), typeStream) {
		defer context.AfterFunc(p.running, cancel)()
	}
	reverse := httputil.ReverseProxy{
		Rewrite: p.rewriteRequest, Transport: roundTripFunc(c.route), ModifyResponse: c.rewriteRedirect,
		ErrorHandler: c.writeError, ErrorLog: slog.NewLogLogger(slog.Default().Handler(), slog.LevelDebug),
	}
	reverse.ServeHTTP(w, r.WithContext(ctx))
}

func (p *Proxy) rewriteRequest(r *httputil.ProxyRequest) {
	r.SetURL(p.Upstream)
	// A tunnel, such as h2c, would carry messages past the table and the check of the sender.
	r.Out.Header.Del("Upgrade")
	r.Out.Header.Del("Connection")
	if p.IsTrusted(r.In) {
		r.Out.Header["X-Forwarded-For"] = r.In.Header["X-Forwarded-For"]
	} else {
		r.Out.Header.Del(p.PrincipalHeader)
	}
	r.SetXForwarded()
}

func (c *call) route(out *http.Request) (*http.Response, error) {
	c.out = out
	var resp *response
	var err error
	switch {
	case c.isSend():
		// A client that disconnects must not interrupt the send: its next copy needs the outcome.
		resp, err = c.send(context.WithoutCancel(out.Context()))
	case c.isCard():
		resp, err = c.serveCard(out.Context())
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

// callAgent makes a read-only request with the client's credentials. It follows redirects within the agent.
func (c *call) callAgent(ctx context.Context, method, address, body string) (*response, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, address, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	for name, values := range c.out.Header {
		if !singleUseHeader.MatchString(name) {
			req.Header[name] = values
		}
	}
	if body != "" {
		req.Header["Content-Type"] = c.out.Header["Content-Type"]
	}
	if c.method == methodStream {
		req.Header.Set("Accept", typeA2A+", "+typeJSON)
	}
	client := http.Client{Transport: c.Transport}
	client.CheckRedirect = func(next *http.Request, via []*http.Request) error {
		path, isAgent := c.cutAgentURL(next.URL)
		if !isAgent || next.Method != method || len(via) > 5 {
			return errRedirect
		}
		next.Header = req.Header
		next.URL, err = url.Parse(c.Upstream.String() + path)
		return err
	}
	resp, err := client.Do(req) //nolint:bodyclose // readResponse closes it
	if err != nil {
		return nil, errors.Unwrap(err) // without the URL, whose query may hold an API key
	}
	return c.readResponse(ctx, resp)
}

// singleUseHeader matches the headers that describe one request or its response, and not the client.
var singleUseHeader = regexp.MustCompile(
	`^(Content-.*|If-.*|Accept-Encoding|Digest|Expect|(X-)?Idempotency-Key|Last-Event-Id|Range)$`)

type roundTripFunc func(*http.Request) (*http.Response, error)

// RoundTrip implements http.RoundTripper.
func (f roundTripFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }
