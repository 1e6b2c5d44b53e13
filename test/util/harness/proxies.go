// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package harness

import (
	"bytes"
	"context"
	"encoding/json"
	"encoding/pem"
	"errors"
	"io"
	"log"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"k8s.io/client-go/rest"
)

// Around is middleware for a proxy. In a list, the last one gets a request first.
type Around func(http.Handler) http.Handler

// newServer returns a server that isn't started yet, and closes it when the test ends.
func newServer(t testing.TB, handler http.Handler, around []Around) *httptest.Server {
	for _, wrap := range around {
		handler = wrap(handler)
	}

	server := httptest.NewUnstartedServer(handler)
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	return server
}

// newReverseProxy forwards to target with the client's Host, so that an agent's card names the proxy.
func newReverseProxy(t testing.TB, target string) *httputil.ReverseProxy {
	base, err := url.Parse(target)
	must(t, err)
	return &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(base)
			r.Out.Host = r.In.Host
		},
		ErrorLog: log.New(io.Discard, "", 0), // it would have every request of a killed manager
	}
}

// SendMessage is the JSON-RPC method that carries a message.
const SendMessage = "SendMessage"

// Ping is the name under which the harness counts the GetTask that shows the operator whether an agent is up.
const Ping = "Ping"

// CallName returns the JSON-RPC method of a call about a task, or Ping.
func CallName(method, taskID string) string {
	if taskID == "00000000-0000-0000-0000-000000000000" {
		return Ping
	}
	return method
}

// Relay is a proxy between a manager and an agent. It counts calls, and can delay messages and lose responses.
type Relay struct {
	// URL is the base URL. The card that it serves names the relay.
	URL    string
	t      testing.TB
	proxy  *httputil.ReverseProxy
	held   atomic.Pointer[HeldMessage]
	toLose atomic.Int64
	mu     sync.Mutex
	calls  map[string]int
}

// StartRelay runs a relay until the test ends. Unless onRequest is nil, the relay calls it when a request begins to
// arrive, before the agent gets any of it.
func StartRelay(t testing.TB, agentURL string, onRequest func(), around ...Around) *Relay {
	r := &Relay{t: t, proxy: newReverseProxy(t, agentURL), calls: map[string]int{}}
	server := newServer(t, r, around)
	server.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateActive && onRequest != nil {
			onRequest()
		}
	}

	server.Start()
	r.URL = server.URL
	return r
}

// ForwardDisconnects makes the relay close the connection when the agent does, instead of responding with 502 like a
// gateway. Call it before the first request.
func (r *Relay) ForwardDisconnects() {
	r.proxy.ErrorHandler = func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) }
}

// ServeHTTP implements http.Handler.
func (r *Relay) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	body, err := io.ReadAll(req.Body)
	if err != nil {
		return // the manager was killed
	}
	req.Body = io.NopCloser(bytes.NewReader(body))
	method := r.countCall(body)
	if method != SendMessage {
		r.forward(w, req)
		return
	}

	if held := r.held.Swap(nil); held != nil {
		close(held.Arrived)
		select {
		case <-held.released:
			defer close(held.done)
		case <-r.t.Context().Done():
			return
		}
	}

	losesResponse := r.toLose.Add(-1) >= 0
	if losesResponse {
		r.forward(httptest.NewRecorder(), req)
		panic(http.ErrAbortHandler)
	}
	r.forward(w, req)
}

// countCall counts a JSON-RPC call, and returns its method.
func (r *Relay) countCall(body []byte) string {
	var call struct {
		Method string
		Params struct{ ID string }
	}
	err := json.Unmarshal(body, &call)
	if err == nil && call.Method != "" {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.calls[CallName(call.Method, call.Params.ID)]++
	}
	return call.Method
}

// forward lets a request reach the agent even if its sender has died. Only a stream ends with its reader.
func (r *Relay) forward(w http.ResponseWriter, req *http.Request) {
	if !strings.Contains(req.Header.Get("Accept"), "text/event-stream") {
		ctx, cancel := context.WithTimeout(context.Background(), Patience)
		defer cancel()
		req = req.WithContext(ctx)
	}
	r.proxy.ServeHTTP(w, req)
}

// Calls returns the number of calls by CallName.
func (r *Relay) Calls() map[string]int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.calls)
}

// LoseAnswers forwards the next n messages, and closes the connection instead of passing on the response.
func (r *Relay) LoseAnswers(n int) { r.toLose.Store(int64(n)) }

// HeldMessage is a message that has left the manager and hasn't reached the agent.
type HeldMessage struct {
	// Arrived closes when the relay has the message.
	Arrived  chan struct{}
	released chan struct{}
	done     chan struct{}
}

// Hold delays the next message until Forward is called.
func (r *Relay) Hold() *HeldMessage {
	held := &HeldMessage{Arrived: make(chan struct{}), released: make(chan struct{}), done: make(chan struct{})}
	r.held.Store(held)
	return held
}

// Forward passes the message to the agent and waits for the response.
func (h *HeldMessage) Forward(t testing.TB) {
	t.Helper()
	close(h.released)
	AwaitClosed(t, h.done, "the agent to respond to the held message")
}

// Write is a kind of request that changes an object at the API server.
type Write struct {
	Verb string
	// Resource is RESOURCE or RESOURCE/SUBRESOURCE.
	Resource string
}

// The operator's writes.
var (
	AmendDelegation      = Write{http.MethodPatch, "delegations"}
	UpdateStatus         = Write{http.MethodPut, "delegations/status"}
	CreateDelegation     = Write{http.MethodPost, "delegations"}
	UpdateScheduleStatus = Write{http.MethodPut, "delegationschedules/status"}
)

// resourcePath captures RESOURCE and /SUBRESOURCE in a path of the Kubernetes API.
var resourcePath = regexp.MustCompile(`^/(?:api|apis/[^/]+)/[^/]+(?:/namespaces/[^/]+)?/([^/]+)(?:/[^/]+(/[^/]+)?)?$`)

// WriteOf returns what a request writes, and false for a read. Reviews are posted, but count as reads.
func WriteOf(r *http.Request) (Write, bool) {
	match := resourcePath.FindStringSubmatch(r.URL.Path)
	if r.Method == http.MethodGet || match == nil || strings.HasSuffix(match[1], "reviews") {
		return Write{}, false
	}
	return Write{Verb: r.Method, Resource: match[1] + match[2]}, true
}

// APIProxy is a proxy between a manager and the API server. It counts writes, and can withhold a response.
type APIProxy struct {
	// Cut closes all connections, including watches.
	Cut       func()
	url       string
	ca        []byte
	transport http.RoundTripper
	withheld  sync.Map     // Write to the channel that KeepBack returned
	inFlight  sync.RWMutex // each write holds a read lock until it is counted
	mu        sync.Mutex
	writes    map[Write]int
}

// StartAPIProxy runs a proxy in front of the cluster until the test ends.
func (s *Space) StartAPIProxy(around ...Around) *APIProxy {
	transport, err := rest.TransportFor(rest.AnonymousClientConfig(s.config)) // the manager's token passes through
	must(s.t, err)
	p := &APIProxy{transport: transport, writes: map[Write]int{}}

	proxy := newReverseProxy(s.t, s.config.Host)
	proxy.Transport = p
	proxy.FlushInterval = -1 // watches need each write flushed
	server := newServer(s.t, proxy, around)
	server.EnableHTTP2 = true
	server.StartTLS()

	p.url = server.URL
	p.Cut = server.CloseClientConnections
	p.ca = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	return p
}

// RoundTrip implements http.RoundTripper. It counts a successful write before the manager gets the response.
func (p *APIProxy) RoundTrip(r *http.Request) (*http.Response, error) {
	write, isWrite := WriteOf(r)
	if !isWrite {
		return p.transport.RoundTrip(r)
	}

	p.inFlight.RLock()
	resp, err := p.transport.RoundTrip(r)
	if err != nil || resp.StatusCode >= http.StatusBadRequest {
		p.inFlight.RUnlock()
		return resp, err
	}

	p.mu.Lock()
	p.writes[write]++
	p.mu.Unlock()
	p.inFlight.RUnlock()

	if written, ok := p.withheld.LoadAndDelete(write); ok {
		close(written.(chan struct{}))
		<-r.Context().Done()
		return nil, errors.Join(r.Context().Err(), resp.Body.Close())
	}
	return resp, nil
}

// KeepBack withholds the response to the next successful write of a kind. The channel closes after that write.
func (p *APIProxy) KeepBack(w Write) <-chan struct{} {
	written := make(chan struct{})
	p.withheld.Store(w, written)
	return written
}

// Writes counts the successful writes by kind. It includes every write that other clients can already see.
func (p *APIProxy) Writes() map[Write]int {
	p.inFlight.Lock()
	defer p.inFlight.Unlock()
	return maps.Clone(p.writes)
}

// DelegationWrites is Writes for Delegations only.
func (p *APIProxy) DelegationWrites() map[Write]int {
	writes := p.Writes()
	maps.DeleteFunc(writes, func(w Write, _ int) bool {
		resource, _, _ := strings.Cut(w.Resource, "/")
		return resource != "delegations"
	})
	return writes
}
