// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptrace"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// response is what is known after a request: evidence for judge.
type response struct {
	// err and code say why there is no response. sent says that the agent may have the request anyway.
	err  error
	code wire.Code
	sent bool
	// status is the HTTP status, or the one that httpStatuses gives for a gRPC status. label names either.
	status int
	label  string
	header http.Header
	// body is the JSON that was read. incomplete says why it isn't all. tooLarge says that it was cut off.
	body       string
	incomplete string
	tooLarge   bool
	// credentials are the headers that Authorize had set; nil without any.
	credentials http.Header
	// secrets are to be removed from the text of an error, which may also come from a header or from the network.
	secrets []string
}

// exchange sends a request and reads the response. No response leaves it with credentials in its body.
func (c *Client) exchange(ctx context.Context, req *request, memory *responseBudget) response {
	if req.isMessage() && !c.config.Now().Before(req.deadline) {
		return response{err: errAttemptExpired, code: wire.CodeAttemptExpired}
	}
	header, credentials, err := c.addCredentials(ctx, req.header)
	history := c.config.History
	history.add(listSecrets(credentials, c.config.Secrets())) // also the assertion of a token request that has failed
	switch {
	case errors.Is(err, auth.ErrClientRefused):
		return response{err: err, code: wire.CodeCredentialsRefused}
	case errors.As(err, new(*egress.ProxyError)): // on the way to the token endpoint
		return response{err: err, code: wire.CodeProxyFailed}
	case err != nil:
		return response{err: err, code: wire.CodeCredentialsUnavailable}
	}
	var resp response
	if req.message != nil {
		resp = c.exchangeGRPC(ctx, req, header, memory)
	} else {
		resp = c.exchangeHTTP(ctx, req, header, memory)
	}
	if !resp.sent && req.isMessage() && !c.config.Now().Before(req.deadline) && resp.err != nil {
		resp.code = wire.CodeAttemptExpired
	}
	resp.body = redactJSON(resp.body, history.list(minSecret), protocolMembers)
	resp.credentials, resp.secrets = credentials, history.list(minErrorSecret)
	if req.pushToken != "" { // not from a task: polls don't know the token, and must show the same task
		resp.secrets = append(resp.secrets, req.pushToken)
	}
	return resp
}

// addCredentials returns a copy of the header with Config.Header and the credentials, and the credentials alone.
// Authorize gets a request of its own, so that it can't change where the message goes.
func (c *Client) addCredentials(ctx context.Context, header http.Header) (all, credentials http.Header, err error) {
	all = http.Header{}
	maps.Copy(all, c.config.Header)
	if c.config.Authorize == nil {
		maps.Copy(all, header)
		return all, nil, nil
	}
	form, err := http.NewRequestWithContext(ctx, http.MethodPost, c.url.String(), http.NoBody)
	if err != nil {
		return nil, nil, err
	}
	if err := c.config.Authorize(form); err != nil {
		return nil, nil, err
	}
	for name, values := range form.Header {
		if slices.ContainsFunc(values, func(v string) bool { return !isHeaderValue(v) }) {
			return nil, nil, fmt.Errorf(
				"header %s has a character that HTTP doesn't allow, such as a line break at the end of a Secret", name)
		}
	}
	maps.Copy(all, form.Header)
	maps.Copy(all, header)
	return all, form.Header, nil
}

// renewCredentials reports whether new credentials replace the rejected ones. They don't help after a 403.
func (c *Client) renewCredentials(ex wire.Result, rejected http.Header) bool {
	isUnauthenticated := ex.Outcome == wire.Unauthorized &&
		(ex.Code == nameStatus(http.StatusUnauthorized) || ex.Code == codeUnauthenticated)
	return isUnauthenticated && rejected != nil && c.config.Renew != nil && c.config.Renew(rejected)
}

// exchangeHTTP makes an HTTP exchange. Redirects are not followed.
func (c *Client) exchangeHTTP(ctx context.Context, req *request, header http.Header, memory *responseBudget) response {
	var connection atomic.Pointer[net.Conn]
	trace := &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) { connection.Store(&info.Conn) }}
	body := bytes.NewReader(req.body)
	if req.onWritten != nil {
		req.body = nil
		trace.WroteRequest = func(httptrace.WroteRequestInfo) { body.Reset(nil); req.onWritten() }
	}
	ctx = httptrace.WithClientTrace(ctx, trace)
	r, err := http.NewRequestWithContext(ctx, req.method, req.url.String(), body)
	if err != nil {
		return response{err: err, code: wire.CodeRequestNotBuilt}
	}
	r.Header = header
	transport := cmp.Or[http.RoundTripper](c.config.Transport, c.calls)
	if req.isMessage() {
		// The server may have closed a reused connection. net/http can't repeat a body that it can't rewind.
		single := c.dialUntil(req.deadline).NewTransport()
		single.DisableKeepAlives = true
		defer single.CloseIdleConnections()
		transport, r.GetBody = single, nil
	} else {
		header["X-Idempotency-Key"] = nil // lets net/http repeat a POST; an empty list isn't sent
	}

	resp, err := transport.RoundTrip(r)
	if err != nil {
		sent := connection.Load() != nil
		if sent && req.isMessage() {
			if refusal := readCertificateRefusal(*connection.Load()); refusal != nil {
				err, sent = refusal, false
			}
		}
		return response{err: err, sent: sent, code: nameFailure(ctx, err, sent)}
	}
	defer func() { _ = resp.Body.Close() }() // an error on close can't take back what was read
	label := fmt.Sprintf("HTTP %d", resp.StatusCode)
	out := response{sent: true, status: resp.StatusCode, label: label, header: resp.Header}
	if req.stream != nil && out.status == http.StatusOK && out.isEventStream() {
		out.header, out.body = nil, req.stream.receiveHTTP(req, resp.Body)
	} else {
		out.read(ctx, resp.Body, memory)
	}
	return out
}

// read reads the body, up to 32 MiB after decompression and a million values.
func (r *response) read(ctx context.Context, from io.Reader, memory *responseBudget) {
	if r.status == http.StatusSwitchingProtocols {
		return // the body is the connection, which has no end
	}
	var text strings.Builder
	body := memory.reader(from)
	_, err := io.CopyN(&text, body, maxFreeBytes+1) // the last byte waits for the reservation
	if err == nil {
		text.Grow(maxResponseBytes) // as reserved: a buffer that grows would take twice as much
		_, err = io.Copy(&text, io.LimitReader(body, maxResponseBytes-maxFreeBytes))
	}
	if errors.Is(err, io.EOF) {
		err = nil
	}
	var values int
	if r.body, values = cutAfterValues(text.String(), maxResponseValues); values > maxFreeValues {
		if notReserved := memory.reserve(); notReserved != nil {
			r.body, r.incomplete = "", nameCancellation(ctx)
			return
		}
	}
	switch {
	case text.Len() > maxResponseBytes, len(r.body) < text.Len():
		r.tooLarge = true
	case err != nil && ctx.Err() != nil:
		r.incomplete = nameCancellation(ctx)
	case err != nil:
		r.incomplete = wire.CodeResponseTruncated
	}
}

var errAttemptExpired = errors.New("the attempt's deadline is over")

// dialUntil returns a network whose connections write nothing after a deadline. With the context alone, a paused
// process could still write after others have decided that the message never arrived.
func (c *Client) dialUntil(deadline time.Time) Network {
	return Network{TLS: c.config.TLS, DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := c.config.Dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &expiringConn{Conn: conn, isExpired: func() bool { return !c.config.Now().Before(deadline) }}, nil
	}}
}

type expiringConn struct {
	net.Conn
	isExpired func() bool
}

// Write implements net.Conn.
func (c *expiringConn) Write(b []byte) (int, error) {
	if c.isExpired() {
		return 0, errAttemptExpired
	}
	return c.Conn.Write(b)
}

// readCertificateRefusal returns the server's alert about the client's certificate, or nil, and spoils the connection.
// In TLS 1.3 the client may write its message before the alert arrives, but the server never reads it.
func readCertificateRefusal(conn net.Conn) error {
	secure, ok := conn.(*tls.Conn)
	if !ok || secure.ConnectionState().Version < tls.VersionTLS13 {
		return nil
	}
	// net/http may report its own error about the closed connection. The TLS connection repeats the alert to each reader.
	_ = secure.SetReadDeadline(time.Now())
	_, err := secure.Read(make([]byte, 1))
	alert, ok := errors.AsType[*net.OpError](err)
	if ok && alert.Op == "remote error" && certificateAlert.MatchString(alert.Err.Error()) {
		return err
	}
	return nil
}

// certificateAlert matches the texts of TLS alerts about a certificate. crypto/tls doesn't export their type.
var certificateAlert = regexp.MustCompile("certificate|handshake failure|access denied|decrypting")

// nameFailure returns the code for an exchange that ended without a response.
func nameFailure(ctx context.Context, err error, sent bool) string {
	var dial *net.OpError
	switch {
	case ctx.Err() != nil:
		return nameCancellation(ctx)
	case sent:
		return wire.CodeResponseLost
	case errors.Is(err, egress.ErrDenied):
		return wire.CodeEgressDenied
	case errors.As(err, new(*egress.ProxyError)):
		return wire.CodeProxyFailed
	case errors.As(err, new(*net.DNSError)), errors.As(err, &dial) && dial.Op == "dial":
		return wire.CodeConnectionFailed
	}
	return wire.CodeTLSFailed
}

func nameCancellation(ctx context.Context) string {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) || errors.Is(context.Cause(ctx), context.DeadlineExceeded) {
		return wire.CodeTimeout
	}
	return wire.CodeCanceled
}
