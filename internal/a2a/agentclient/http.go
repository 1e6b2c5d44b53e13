// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"regexp"
	"strings"
	"sync/atomic"
	"time"

	"github.com/delegation-dev/delegation-operator/internal/a2a/decode"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// exchangeHTTP makes one HTTP round trip. It doesn't follow redirects.
func (c *Client) exchangeHTTP(ctx context.Context, req *request, header http.Header, budget *responseBudget) response {
	var conn atomic.Pointer[net.Conn]
	trace := &httptrace.ClientTrace{
		GotConn: func(info httptrace.GotConnInfo) {
			// A second connection means that net/http retries the request, and the agent may have counted the first try.
			previous := conn.Swap(&info.Conn)
			if previous != nil {
				_ = c.options.RateLimit.Spend(ctx) // fails only if ctx is done, which also ends the round trip
			}
		},
	}

	body := bytes.NewReader(req.body)
	if req.onWritten != nil {
		req.body = nil
	}

	transmission := req.transmission
	trace.WroteRequest = func(info httptrace.WroteRequestInfo) {
		if transmission != nil && info.Err == nil {
			transmission.markWritten(*conn.Load())
		}
		if req.onWritten != nil {
			body.Reset(nil)
			req.onWritten()
		}
	}

	ctx = httptrace.WithClientTrace(ctx, trace)
	httpReq, err := http.NewRequestWithContext(ctx, req.method, req.url.String(), body)
	if err != nil {
		return response{err: err, code: wire.CodeRequestNotBuilt}
	}
	httpReq.Header = header

	transport := cmp.Or[http.RoundTripper](c.config.Transport, c.calls)
	if req.isMessage() {
		// The server may have closed a pooled connection, which would leave the attempt in doubt.
		singleUse := transmission.guard(c.config.Network).NewTransport()
		singleUse.DisableKeepAlives = true
		defer singleUse.CloseIdleConnections()
		transport = singleUse

		// Without a way to rewind the body, net/http can't retry the request.
		httpReq.GetBody = nil
	} else {
		// This lets net/http retry a POST, and isn't sent. See https://pkg.go.dev/net/http#Transport.
		header["X-Idempotency-Key"] = nil
	}

	httpResp, err := transport.RoundTrip(httpReq)
	if err != nil {
		return failedRoundTrip(ctx, req, conn.Load(), err)
	}
	defer func() { _ = httpResp.Body.Close() }() // an error on close doesn't invalidate what was read

	return readHTTPResponse(ctx, req, httpResp, budget)
}

// readHTTPResponse reads a body, or the events of a subscription, to the end.
func readHTTPResponse(ctx context.Context, req *request, httpResp *http.Response, budget *responseBudget) response {
	resp := response{
		sent:   true,
		status: httpResp.StatusCode,
		label:  wire.DescribeHTTPStatus(httpResp.StatusCode),
		header: httpResp.Header,
	}

	subscribed := req.stream != nil && resp.status == http.StatusOK && resp.isEventStream()
	if subscribed {
		resp.body = req.stream.receiveHTTP(req, httpResp.Body)
		resp.header = nil // what is left to classify is no longer an event stream
		return resp
	}

	resp.readBody(ctx, httpResp.Body, budget)
	return resp
}

// readBody reads up to maxResponseBytes, after decompression, and up to maxResponseValues.
func (r *response) readBody(ctx context.Context, from io.Reader, budget *responseBudget) {
	if r.status == http.StatusSwitchingProtocols {
		return // the body is the connection itself, and never ends
	}

	// A partial body is kept even after an error, because an event stream may hold complete events.
	text, readErr := readWithinBudget(from, budget)

	body, values := decode.CutAfterValues(text, maxResponseValues)
	if values > maxFreeValues {
		if err := budget.reserve(); err != nil {
			r.incomplete = cancellationCode(ctx)
			return
		}
	}
	r.body = body

	switch {
	case len(text) > maxResponseBytes, len(body) < len(text):
		r.tooLarge = true
	case readErr != nil && ctx.Err() != nil:
		r.incomplete = cancellationCode(ctx)
	case readErr != nil:
		r.incomplete = wire.CodeResponseTruncated
	}
}

// readWithinBudget reads at most one byte more than maxResponseBytes.
func readWithinBudget(from io.Reader, budget *responseBudget) (string, error) {
	var text strings.Builder
	body := budget.reader(from)

	// Reading the extra byte waits for the reservation.
	_, err := io.CopyN(&text, body, maxFreeBytes+1)
	if err == nil {
		// Allocate all that was reserved at once. Growing step by step would take twice as much.
		text.Grow(maxResponseBytes)
		_, err = io.Copy(&text, io.LimitReader(body, maxResponseBytes-maxFreeBytes))
	}

	if errors.Is(err, io.EOF) {
		return text.String(), nil
	}
	return text.String(), err
}

// failedRoundTrip describes a request that got no response. conn is nil if no connection was established.
func failedRoundTrip(ctx context.Context, req *request, conn *net.Conn, err error) response {
	sent := conn != nil
	if sent && req.isMessage() {
		if refusal := readCertificateRefusal(*conn); refusal != nil {
			err = refusal
			sent = false
		}
	}

	return response{err: err, sent: sent, code: transportErrorCode(ctx, err, sent)}
}

// certificateAlert matches the texts of TLS alerts about a certificate. crypto/tls doesn't export their type.
var certificateAlert = regexp.MustCompile("certificate|handshake failure|access denied|decrypting")

// readCertificateRefusal returns the server's alert about the client certificate, if any, and leaves the connection
// unusable. In TLS 1.3 the client may write its request before the alert arrives, but the server never reads it.
func readCertificateRefusal(conn net.Conn) error {
	tlsConn, ok := conn.(*tls.Conn)
	if !ok || tlsConn.ConnectionState().Version < tls.VersionTLS13 {
		return nil
	}

	// net/http may have reported only that the connection closed. The TLS connection returns the alert on every read.
	_ = tlsConn.SetReadDeadline(time.Now())
	_, err := tlsConn.Read(make([]byte, 1))

	alert, ok := errors.AsType[*net.OpError](err)
	isAlert := ok && alert.Op == "remote error"
	if !isAlert || !certificateAlert.MatchString(alert.Err.Error()) {
		return nil
	}

	return err
}
