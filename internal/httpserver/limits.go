// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package httpserver contains the connection limits and startup helpers that the project's HTTP servers share.
//
// The limits bound memory, but don't guarantee availability: slow clients can occupy every connection until the
// server's timeouts expire. A port that untrusted clients can reach belongs behind an ingress.
package httpserver

import (
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"golang.org/x/net/netutil"
)

// Limits bounds the memory that a server spends on connections and request headers. Choose the two values together:
// once parsed, a header of very short fields takes about 30 times its size, on every connection.
type Limits struct {
	// Connections is the maximum number of open connections. Additional clients wait in the kernel's accept queue.
	Connections int
	// HeaderBytes is the maximum size of a request header. Larger headers are rejected with HTTP 431. The
	// response names the limit, except over TLS.
	HeaderBytes int
}

// ProbeLimits are the limits for a port that serves only health probes and metrics.
var ProbeLimits = Limits{Connections: 64, HeaderBytes: 8 << 10}

// Limit applies limits to server and returns the listener to serve on, which the caller may wrap in TLS.
// It wraps server.Handler and overwrites MaxHeaderBytes, Protocols and ConnState. Timeouts and body limits are left to
// the caller.
func Limit(server *http.Server, listener net.Listener, limits Limits) net.Listener {
	server.MaxHeaderBytes = limits.HeaderBytes
	server.Handler = limitHeaderFields(server.Handler)

	// HTTP/2 multiplexes requests, so a connection limit wouldn't bound them.
	server.Protocols = &http.Protocols{}
	server.Protocols.SetHTTP1(true)

	limitKeepAlives(server, limits.Connections/2)
	return explainLargeHeaders(netutil.LimitListener(listener, limits.Connections), limits.HeaderBytes)
}

// limitKeepAlives declines keep-alive while more than threshold connections are open, so that idle connections don't
// starve the listener. Unlike a short IdleTimeout, this never closes a connection just as the client reuses it, which
// would leave the outcome of that request in doubt.
func limitKeepAlives(server *http.Server, threshold int) {
	var open atomic.Int64
	server.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			open.Add(1)
		}
		if state == http.StateClosed || state == http.StateHijacked {
			open.Add(-1)
		}
	}

	next := server.Handler
	server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if open.Load() > int64(threshold) {
			w.Header().Set("Connection", "close")
		}
		next.ServeHTTP(w, r)
	})
}

// WithWriteTimeout returns a listener whose connections fail any single write that blocks for longer than timeout.
// Use it instead of http.Server.WriteTimeout, which includes the time spent in the handler, for a server that has
// long-running calls or streams.
func WithWriteTimeout(listener net.Listener, timeout time.Duration) net.Listener {
	return &writeTimeoutListener{Listener: listener, timeout: timeout}
}

type writeTimeoutListener struct {
	net.Listener
	timeout time.Duration
}

// Accept implements net.Listener.
func (l *writeTimeoutListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &writeTimeoutConn{Conn: conn, timeout: l.timeout}, nil
}

type writeTimeoutConn struct {
	net.Conn
	timeout time.Duration
}

// Write implements net.Conn.
func (c *writeTimeoutConn) Write(p []byte) (int, error) {
	if err := c.SetWriteDeadline(time.Now().Add(c.timeout)); err != nil {
		return 0, err
	}
	return c.Conn.Write(p)
}
