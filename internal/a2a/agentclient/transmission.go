// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"net"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/credentials"
)

// This file keeps a message from being written after its attempt's deadline, and detects when it has been written
// completely. From then on the call may outlast that deadline.

// ResponseWait lets a SendMessage call await its response beyond the attempt's deadline, provided that the message was
// written completely by then.
type ResponseWait struct {
	// Deadline is when the call ends without a response.
	Deadline time.Time

	// latest is the call's latest request. There is another one after a 401.
	latest atomic.Pointer[transmission]
}

// Until returns Deadline once the message has been written completely, and the zero time before that or if w is nil.
// It may be called during the call.
func (w *ResponseWait) Until() time.Time {
	if w == nil {
		return time.Time{}
	}

	latest := w.latest.Load()
	if latest == nil || !latest.isComplete() {
		return time.Time{}
	}
	return w.Deadline
}

// transmission tracks the writing of one request with a message.
type transmission struct {
	deadline time.Time
	now      func() time.Time

	// buffered is true once net/http has put the last byte of an HTTP/1 request into its buffer. It flushes that buffer
	// afterwards, so the deadline still applies to all writes.
	buffered atomic.Bool
	// flushed is true once the last frame of an HTTP/2 request has been written. Later writes are control frames, such as
	// pings and window updates, without which the response wouldn't arrive.
	flushed atomic.Bool
	// writes counts the writes in progress.
	writes atomic.Int32
}

// beginTransmission sets req.transmission, and returns the context for the round trip of a message. That context ends
// at the attempt's deadline if the call may outlast it, but the message isn't complete.
func (c *Client) beginTransmission(ctx context.Context, req *request) (_ context.Context, end func()) {
	t := &transmission{deadline: req.deadline, now: c.config.Now}
	req.transmission = t
	if req.wait == nil {
		return ctx, func() {}
	}

	req.wait.latest.Store(t)

	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(t.deadline.Sub(t.now()), func() {
		if !t.isComplete() {
			cancel(context.DeadlineExceeded)
		}
	})

	return ctx, func() {
		timer.Stop()
		cancel(nil)
	}
}

func (t *transmission) isComplete() bool {
	return t.flushed.Load() || (t.buffered.Load() && t.writes.Load() == 0)
}

// markWritten records that net/http has reported the request on conn as written.
func (t *transmission) markWritten(conn net.Conn) {
	tlsConn, ok := conn.(*tls.Conn)
	if ok && tlsConn.ConnectionState().NegotiatedProtocol == "h2" {
		t.flushed.Store(true)
		return
	}

	t.buffered.Store(true)
}

// guard returns a network whose connections refuse to write the message after the deadline. A context isn't enough: a
// paused process could still write after another one has concluded that the message never arrived.
func (t *transmission) guard(network Network) Network {
	dial := func(ctx context.Context, protocol, address string) (net.Conn, error) {
		conn, err := network.Dial(ctx, protocol, address)
		if err != nil {
			return nil, err
		}
		return &expiringConn{Conn: conn, transmission: t}, nil
	}

	return Network{TLS: network.TLS, DialContext: dial}
}

// expiringConn checks the clock before every write that may be part of the message.
type expiringConn struct {
	net.Conn
	transmission *transmission
}

// Write implements net.Conn.
func (c *expiringConn) Write(b []byte) (int, error) {
	t := c.transmission
	t.writes.Add(1)
	defer t.writes.Add(-1)

	if !t.flushed.Load() && !t.now().Before(t.deadline) {
		return 0, errAttemptExpired
	}
	return c.Conn.Write(b)
}

// The framing of HTTP/2 (RFC 9113, sections 3.4, 4.1 and 6).
const (
	clientPrefaceLength = 24
	frameHeaderLength   = 9
	frameTypeData       = 0x0
	frameTypeHeaders    = 0x1
	flagEndStream       = 0x1
)

// observedCredentials show a transmission the frames of a gRPC call before they are encrypted. grpc-go only reports
// that it has queued a message, which flow control may then hold back for any length of time.
type observedCredentials struct {
	credentials.TransportCredentials
	transmission *transmission
}

// ClientHandshake implements credentials.TransportCredentials.
func (c observedCredentials) ClientHandshake(
	ctx context.Context, authority string, raw net.Conn,
) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := c.TransportCredentials.ClientHandshake(ctx, authority, raw)
	if err != nil {
		return nil, nil, err
	}

	return &frameConn{Conn: conn, transmission: c.transmission, remaining: clientPrefaceLength}, info, nil
}

// frameConn follows the HTTP/2 frames that a client writes, in order to find the end of its request.
type frameConn struct {
	net.Conn
	transmission *transmission

	// header is the part of the next frame's header that has been written.
	header []byte
	// remaining is the number of bytes until the next header.
	remaining int
	// inLastFrame is true if those bytes end the request.
	inLastFrame bool
}

// Write implements net.Conn.
func (c *frameConn) Write(b []byte) (int, error) {
	endsRequest := c.scan(b)

	n, err := c.Conn.Write(b)
	if err == nil && endsRequest {
		c.transmission.flushed.Store(true)
	}
	return n, err
}

// scan advances over b, and reports whether it has the last byte of the request.
func (c *frameConn) scan(b []byte) (endsRequest bool) {
	for len(b) > 0 {
		if c.remaining > 0 {
			skipped := min(c.remaining, len(b))
			c.remaining -= skipped
			b = b[skipped:]
		} else {
			c.header = append(c.header, b[0])
			b = b[1:]
		}

		if len(c.header) == frameHeaderLength {
			c.beginFrame()
		}
		if c.inLastFrame && c.remaining == 0 {
			c.inLastFrame = false
			endsRequest = true
		}
	}

	return endsRequest
}

func (c *frameConn) beginFrame() {
	frameType := c.header[3]
	flags := c.header[4]

	c.remaining = int(binary.BigEndian.Uint32(c.header) >> 8) // the length has 24 bits
	c.inLastFrame = frameType == frameTypeData && flags&flagEndStream != 0
	c.header = c.header[:0]

	// Even with its retries off, grpc-go repeats a request that the server has refused without processing it.
	if frameType == frameTypeHeaders {
		c.transmission.flushed.Store(false)
	}
}
