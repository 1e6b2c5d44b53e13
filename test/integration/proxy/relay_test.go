// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

//go:build linux

package proxy

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync"
	"testing"
)

// crashPoint is the moment in a call at which a relay kills the proxy.
type crashPoint string

const (
	// requestLost means that the request never arrives.
	requestLost crashPoint = "request lost"
	// requestDelayed means that the request arrives after the restarted proxy has looked for the message in vain.
	// The consistency delay exists for such requests.
	requestDelayed crashPoint = "request delayed"
	// responseLost means that the request has had its effect, but the proxy doesn't get the response.
	responseLost crashPoint = "response lost"
	// responseSent means that the response is on its way to the proxy.
	responseSent crashPoint = "response sent"
)

// crash specifies when and how a relay kills the proxy. The zero value never does.
type crash struct {
	// call counts from 1, starting when the trigger is armed.
	call  int
	point crashPoint
	kill  func()
}

// trigger counts the calls that pass through a relay, and selects the one that is to crash.
type trigger struct {
	mu      sync.Mutex
	planned crash
	calls   int
}

func (t *trigger) arm(planned crash) {
	t.mu.Lock()
	defer t.mu.Unlock()

	t.planned = planned
	t.calls = 0
}

// nextCall counts a call, and returns the crash that is planned for it, if any.
func (t *trigger) nextCall() crash {
	t.mu.Lock()
	defer t.mu.Unlock()

	t.calls++
	if t.calls != t.planned.call {
		return crash{}
	}
	return t.planned
}

func (t *trigger) callCount() int {
	t.mu.Lock()
	defer t.mu.Unlock()

	return t.calls
}

func (t *trigger) hasFired() bool {
	t.mu.Lock()
	defer t.mu.Unlock()

	return t.planned.call > 0 && t.calls >= t.planned.call
}

// agentRelay stands between a proxy and its agent. Only messages count as calls.
type agentRelay struct {
	trigger

	url   string
	agent *httputil.ReverseProxy
	// lookupServed wakes a delayed request.
	lookupServed chan struct{}
	testEnded    <-chan struct{}
}

func startAgentRelay(t *testing.T, agentURL string) *agentRelay {
	t.Helper()

	target, err := url.Parse(agentURL)
	if err != nil {
		t.Fatal(err)
	}
	relay := &agentRelay{
		agent: &httputil.ReverseProxy{
			Rewrite: func(r *httputil.ProxyRequest) {
				r.SetURL(target)
				r.Out.Host = r.In.Host // makes the card name the relay
			},
			ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
		},
		lookupServed: make(chan struct{}),
		testEnded:    t.Context().Done(),
	}

	server := httptest.NewServer(relay)
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})

	relay.url = server.URL
	return relay
}

// ServeHTTP implements http.Handler.
func (r *agentRelay) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	body, err := io.ReadAll(req.Body)
	if err != nil {
		return // the proxy was killed
	}
	req.Body = io.NopCloser(bytes.NewReader(body))

	if bytes.Contains(body, []byte(`"message"`)) {
		r.relayMessage(w, req)
		return
	}

	r.agent.ServeHTTP(w, req)
	if isCard := strings.HasPrefix(req.URL.Path, "/.well-known/"); !isCard {
		select {
		case r.lookupServed <- struct{}{}:
		default:
		}
	}
}

func (r *agentRelay) relayMessage(w http.ResponseWriter, req *http.Request) {
	planned := r.nextCall()

	switch planned.point {
	case requestLost:
		planned.kill()
		panic(http.ErrAbortHandler)
	case requestDelayed:
		planned.kill()
		select {
		case <-r.lookupServed:
			r.forwardAndDropResponse(req)
		case <-r.testEnded:
		}
		panic(http.ErrAbortHandler)
	case responseLost:
		r.forwardAndDropResponse(req)
		planned.kill()
		panic(http.ErrAbortHandler)
	case responseSent:
		r.agent.ServeHTTP(w, req)
		_ = http.NewResponseController(w).Flush()
		planned.kill()
	default:
		r.agent.ServeHTTP(w, req)
	}
}

// forwardAndDropResponse delivers a request even if its sender is gone.
func (r *agentRelay) forwardAndDropResponse(req *http.Request) {
	r.agent.ServeHTTP(httptest.NewRecorder(), req.WithContext(context.WithoutCancel(req.Context())))
}
