// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package inbound bounds the memory that the clients of an HTTP server occupy.
//
// A plain limit would let unfinished requests keep everybody else out. Here a client keeps its memory only while
// no other request needs it, or while the client does its part: sending the request, or reading the response. Otherwise
// the server closes its connection. A request that waits for its handler is never interrupted.
package inbound

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"
)

const (
	// progressBytes is how much a client must transfer within a budget's patience, so that a trickle doesn't count.
	progressBytes = 32 << 10
	// connectionBytes covers the goroutines and buffers of a connection, and a small request and response.
	connectionBytes = 96 << 10
	// A header of very short lines takes headerFactor times its size once it is parsed.
	headerFactor   = 32
	headerChunk    = 4 << 10
	maxHeaderBytes = 32 << 10
	// headerLineBytes covers the map entries of a header's line, and of the copies that a reverse proxy makes.
	headerLineBytes = 400

	connectionPatience = 100 * time.Millisecond
)

// Limit returns the listener on which server must serve, with TLS on top if needed. Its connections and their headers
// take about the given number of bytes at most. Limit wraps the server's Handler, sets its ConnContext, ConnState and
// MaxHeaderBytes, and turns HTTP/2 off, in which one connection carries many requests.
func Limit(server *http.Server, inner net.Listener, bytes int64) net.Listener {
	l := &listener{Listener: inner, connections: Budget{bytes: bytes, patience: connectionPatience}}
	l.open, l.markClosed = context.WithCancel(context.Background())
	server.Handler, server.MaxHeaderBytes = l.wrapHandler(server.Handler), maxHeaderBytes
	server.Protocols = &http.Protocols{}
	server.Protocols.SetHTTP1(true)
	server.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		return context.WithValue(ctx, connKey{}, unwrap(c))
	}
	server.ConnState = func(c net.Conn, state http.ConnState) { unwrap(c).noteState(state) }
	return l
}

type listener struct {
	net.Listener
	// mu guards all connections, and the budgets that they use.
	mu          sync.Mutex
	connections Budget
	open        context.Context
	markClosed  context.CancelFunc
}

// Accept implements net.Listener. It waits until the connection has memory for the beginning of its header.
func (l *listener) Accept() (net.Conn, error) {
	inner, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &conn{Conn: inner, mu: &l.mu, connections: &l.connections, dropped: make(chan struct{}), progressed: time.Now()}
	if l.connections.resize(l.open, c, connectionBytes+headerFactor*headerChunk) != nil {
		return nil, errors.Join(net.ErrClosed, inner.Close())
	}
	return c, nil
}

// Close implements net.Listener.
func (l *listener) Close() error {
	l.markClosed()
	return l.Listener.Close()
}

func (l *listener) wrapHandler(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := r.Context().Value(connKey{}).(*conn)
		if l.connections.resize(r.Context(), c, connectionBytes+estimateHeader(r)) != nil {
			panic(http.ErrAbortHandler)
		}
		defer c.finishRequest()
		if r.Body == http.NoBody {
			c.enter(handling)
		} else {
			c.enter(readingBody)
			r = r.WithContext(r.Context()) // a copy, because net/http examines the original's Body
			r.Body = &body{r.Body, c}
		}
		next.ServeHTTP(w, r)
	})
}

func estimateHeader(r *http.Request) int64 {
	bytes := 4 * len(r.RequestURI)
	for name, values := range r.Header {
		for _, value := range values {
			bytes += headerLineBytes + len(name) + len(value)
		}
	}
	return int64(bytes)
}

// body notices the end of a request.
type body struct {
	io.ReadCloser
	conn *conn
}

// Read implements io.Reader.
func (b *body) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if errors.Is(err, io.EOF) && !b.conn.finishBody() {
		return 0, net.ErrClosed // its memory is gone, so the handler must not start to work
	}
	return n, err
}

type phase int

const (
	readingHeader phase = iota // also between two requests
	readingBody
	handling
	finishing // net/http discards the rest of the body
)

type connKey struct{}

type conn struct {
	net.Conn
	connections *Budget
	dropped     chan struct{}

	mu                   *sync.Mutex
	budgets              []*Budget
	phase                phase
	isWriting, isDropped bool
	// headerBytes were read for the current header, and newBytes since the time progressed.
	headerBytes, newBytes int64
	progressed            time.Time
	// transferTime is how long the server has waited for the client during this request, until progressed.
	transferTime time.Duration
}

func unwrap(c net.Conn) *conn {
	if secure, ok := c.(*tls.Conn); ok {
		c = secure.NetConn()
	}
	return c.(*conn)
}

// Read implements net.Conn. It returns the bytes of a header only when there is memory to parse them.
func (c *conn) Read(p []byte) (int, error) {
	c.mu.Lock()
	isHeader := c.phase == readingHeader
	c.mu.Unlock()
	if isHeader {
		p = p[:min(len(p), headerChunk)]
	}
	n, err := c.Conn.Read(p)
	c.mu.Lock()
	c.headerBytes += int64(n)
	if c.newBytes += int64(n); c.newBytes >= progressBytes && !c.isWriting {
		c.noteProgress()
	}
	isHeader = c.phase == readingHeader // net/http also reads while a handler runs
	bytes := connectionBytes + headerFactor*c.headerBytes
	c.mu.Unlock()
	if isHeader && err == nil {
		if err := c.connections.resize(context.Background(), c, bytes); err != nil {
			return 0, err
		}
	}
	return n, err
}

// Write implements net.Conn.
func (c *conn) Write(p []byte) (written int, err error) {
	defer c.setWriting(false)
	for chunk := range slices.Chunk(p, progressBytes) {
		c.setWriting(true)
		n, err := c.Conn.Write(chunk)
		if written += n; err != nil {
			return written, err
		}
	}
	return written, nil
}

// CloseWrite lets net/http deliver a response before it closes a connection that has unread bytes.
func (c *conn) CloseWrite() error {
	if tcp, ok := c.Conn.(*net.TCPConn); ok {
		return tcp.CloseWrite()
	}
	return nil
}

func (c *conn) setWriting(isWriting bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.phase == handling {
		c.noteProgress()
	}
	c.isWriting = isWriting
}

func (c *conn) noteProgress() {
	now := time.Now()
	if c.isWaitingForClient() {
		c.transferTime += now.Sub(c.progressed)
	}
	c.newBytes, c.progressed = 0, now
}

func (c *conn) isWaitingForClient() bool { return c.phase != handling || c.isWriting }

func (c *conn) enter(next phase) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.phase, c.headerBytes, c.newBytes, c.transferTime, c.progressed = next, 0, 0, 0, time.Now()
}

// finishBody reports whether the connection still has its memory.
func (c *conn) finishBody() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.phase == readingBody {
		c.phase, c.transferTime = handling, 0
	}
	return !c.isDropped
}

// finishRequest returns the memory that the handler reserved.
func (c *conn) finishRequest() {
	c.enter(finishing)
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, b := range c.budgets {
		if b != c.connections {
			b.release(c)
			b.admit()
		}
	}
}

func (c *conn) noteState(state http.ConnState) {
	switch state {
	case http.StateIdle:
		c.enter(readingHeader)
	case http.StateClosed, http.StateHijacked: // after the handler, which may outlive its client
		c.mu.Lock()
		defer c.mu.Unlock()
		c.releaseAll()
		c.connections.admit()
	default:
	}
}

// drop closes the connection of a slow client. The caller holds the mutex.
func (c *conn) drop() {
	c.releaseAll()
	c.isDropped = true
	close(c.dropped)
	go func() { _ = c.Close() }() // Close waits for calls of Read and Write, which must not delay the other clients
}

func (c *conn) releaseAll() {
	for _, b := range c.budgets {
		b.release(c)
	}
}
