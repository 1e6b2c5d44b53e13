// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"

	"github.com/a2aproject/a2a-go/v2/a2apb/v1"
	"github.com/tidwall/gjson"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// exchangeGRPC makes one gRPC call on a new connection. A shared connection would report its last error to later calls.
func (c *Client) exchangeGRPC(ctx context.Context, req *request, header http.Header, budget *responseBudget) response {
	dialer := &grpcDialer{
		network:    c.config.Network,
		address:    net.JoinHostPort(c.url.Hostname(), egress.Port(c.url)),
		wrapReader: budget.reader,
	}
	codec := boundedCodec{CodecV2: encoding.GetCodecV2("proto"), maxFields: maxFields, budget: budget}
	maxBytes := maxResponseBytes

	if req.isMessage() {
		dialer.network = req.transmission.guard(c.config.Network)
	} else if req.stream != nil {
		dialer.wrapReader = req.stream.reader
		codec.maxFields = maxEventFields
		maxBytes = maxEventBytes
	}

	conn, err := c.newGRPCClient(codec, dialer, req.transmission)
	if err != nil {
		return response{err: err, code: wire.CodeRequestNotBuilt}
	}
	defer func() { _ = conn.Close() }()

	// NewStream waits for an HTTP/2 connection. If it fails, grpc-go was never given the message.
	var responseHeader, trailer metadata.MD
	call, err := conn.NewStream(metadata.NewOutgoingContext(ctx, grpcMetadata(header)),
		&grpc.StreamDesc{ServerStreams: req.stream != nil}, req.url.Path,
		grpc.Header(&responseHeader), grpc.Trailer(&trailer), grpc.MaxCallRecvMsgSize(maxBytes))
	sent := err == nil
	if sent {
		err = sendAndReceive(call, req)
	}
	if isLocalStatus(err, trailer) {
		return c.failedGRPCCall(ctx, err, sent, dialer.lastErr.Load())
	}

	resp := response{
		sent:   sent,
		status: http.StatusOK,
		label:  "gRPC",
		header: http.Header{"Retry-After": append(responseHeader["retry-after"], trailer["retry-after"]...)},
	}
	if err != nil {
		resp.setGRPCStatus(status.Convert(err), req)
		return resp
	}

	resp.body, err = marshalAndReset(req.grpcResponse)
	if err != nil {
		resp.incomplete = wire.CodeInvalidResponse
	}
	return resp
}

func sendAndReceive(call grpc.ClientStream, req *request) error {
	if err := call.SendMsg(req.grpcRequest); err != nil {
		return err
	}

	if req.onWritten != nil {
		req.body = nil
		req.grpcRequest = nil
		req.onWritten()
	}

	if req.stream != nil {
		return req.stream.receiveGRPC(call)
	}
	return call.RecvMsg(req.grpcResponse)
}

// newGRPCClient returns a client that connects on first use and never retries. transmission may be nil.
func (c *Client) newGRPCClient(
	codec encoding.CodecV2, dialer *grpcDialer, transmission *transmission,
) (*grpc.ClientConn, error) {
	security := insecure.NewCredentials()
	if c.url.Scheme == "https" {
		security = credentials.NewTLS(c.config.TLS)
	}
	if transmission != nil {
		security = observedCredentials{TransportCredentials: security, transmission: transmission}
	}

	options := []grpc.DialOption{
		grpc.WithContextDialer(dialer.dial),
		grpc.WithTransportCredentials(security),
		grpc.WithNoProxy(),
		grpc.WithDisableRetry(),
		grpc.WithDisableServiceConfig(),
		grpc.WithMaxHeaderListSize(egress.MaxHeaderBytes),
		grpc.WithDefaultCallOptions(grpc.ForceCodecV2(codec)),
	}

	// grpc-go uses the TLS server name as the authority, if there is one.
	hasServerName := c.config.TLS != nil && c.config.TLS.ServerName != ""
	if !hasServerName || c.url.Scheme == "http" {
		options = append(options, grpc.WithAuthority(c.url.Host))
	}

	// The target is a placeholder, because its syntax can't express every address.
	return grpc.NewClient("passthrough:///agent", options...)
}

// grpcMetadata converts an HTTP header, except for the fields that gRPC has its own equivalents of.
func grpcMetadata(header http.Header) metadata.MD {
	md := metadata.MD{}
	for name, values := range header {
		if name != "Accept" && name != "User-Agent" {
			md.Append(name, values...)
		}
	}
	return md
}

// grpcDialer opens the connection of one call.
type grpcDialer struct {
	network Network
	address string
	// wrapReader meters the bytes that are read from the connection.
	wrapReader func(io.Reader) io.Reader
	// lastErr is the last dial error, of which grpc-go keeps only the text.
	lastErr atomic.Pointer[error]
}

func (d *grpcDialer) dial(ctx context.Context, _ string) (net.Conn, error) {
	conn, err := d.network.Dial(ctx, "tcp", d.address)
	if err != nil {
		d.lastErr.Store(&err)
		return nil, err
	}

	return &readerConn{Conn: conn, reader: d.wrapReader(conn)}, nil
}

// readerConn is a connection that is read through another reader.
type readerConn struct {
	net.Conn
	reader io.Reader
}

// Read implements net.Conn.
func (c *readerConn) Read(b []byte) (int, error) {
	return c.reader.Read(b)
}

// isLocalStatus reports whether err is a transport failure that grpc-go generated, rather than a server's response.
func isLocalStatus(err error, trailer metadata.MD) bool {
	switch status.Code(err) {
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled:
		return len(trailer) == 0
	case codes.Internal:
		return len(trailer) == 0 && lostResponseCode(err) == wire.CodeHeadersTooLarge
	default:
		return false
	}
}

// failedGRPCCall describes a call that got no response. dialErr is nil unless dialing failed.
func (c *Client) failedGRPCCall(ctx context.Context, err error, sent bool, dialErr *error) response {
	if dialErr != nil && !sent {
		return response{err: *dialErr, code: transportErrorCode(ctx, *dialErr, sent)}
	}

	resp := response{err: err, sent: sent}
	switch {
	case status.Code(err) == codes.DeadlineExceeded: // the agent may notice the deadline before ctx does
		resp.code = wire.CodeTimeout
	case ctx.Err() != nil:
		resp.code = cancellationCode(ctx)
	case sent:
		resp.code = lostResponseCode(err)
	case c.url.Scheme == "https" && !strings.Contains(err.Error(), "ALPN"):
		resp.code = wire.CodeTLSFailed
	default:
		resp.code = wire.CodeHTTP2Unavailable
	}

	return resp
}

// httpStatuses maps gRPC codes to HTTP statuses, based on google.rpc.Code. Other codes count as 500, which proves
// nothing. In particular, ABORTED and ALREADY_EXISTS don't always mean that an earlier attempt is in progress.
var httpStatuses = map[codes.Code]int{
	codes.InvalidArgument:    http.StatusBadRequest,
	codes.FailedPrecondition: http.StatusBadRequest,
	codes.Unauthenticated:    http.StatusUnauthorized,
	codes.PermissionDenied:   http.StatusForbidden,
	codes.Unimplemented:      http.StatusNotFound,
	codes.ResourceExhausted:  http.StatusTooManyRequests,
	codes.Unavailable:        http.StatusServiceUnavailable,
	codes.DeadlineExceeded:   http.StatusGatewayTimeout,
}

// setGRPCStatus fills in the HTTP response that is equivalent to a gRPC status. AIP-193 gives both the same JSON form.
func (r *response) setGRPCStatus(grpcStatus *status.Status, req *request) {
	code := grpcStatus.Code()
	r.label = "gRPC status " + code.String()

	if isSizeLimitStatus(grpcStatus) {
		r.status = http.StatusOK
		r.incomplete = wire.CodeResponseTooLarge
		return
	}

	details := []json.RawMessage{}
	var decoded errorDetails
	for _, detail := range grpcStatus.Proto().GetDetails() {
		text, err := protojson.Marshal(detail)
		if err != nil {
			continue // its type isn't linked into this program
		}
		details = append(details, text)
		decoded.add(gjson.ParseBytes(text))
	}
	if len(details) == 0 {
		details = impliedDetails(code, req)
	}

	r.status = cmp.Or(httpStatuses[code], http.StatusInternalServerError)

	// Servers also return RESOURCE_EXHAUSTED if the response to an accepted message is too large to send.
	exhaustedWithoutDelay := code == codes.ResourceExhausted && decoded.retryDelay <= 0
	if exhaustedWithoutDelay && req.isMessage() {
		r.status = http.StatusInternalServerError
	}

	body, _ := json.Marshal(map[string]any{"message": grpcStatus.Message(), "details": details}) // can't fail
	r.body = string(body)
}

// isSizeLimitStatus recognizes grpc-go's error for an oversized message, from either end of the connection. Matching
// the text is safe for these two codes, because it only adds a cause to a status that proves nothing.
func isSizeLimitStatus(grpcStatus *status.Status) bool {
	if grpcStatus.Code() != codes.ResourceExhausted && grpcStatus.Code() != codes.Internal {
		return false
	}
	return strings.Contains(grpcStatus.Message(), "larger than max")
}

// impliedDetails returns the A2A error that a bare status stands for in a call about tasks (A2A 1.0, section 5.4).
func impliedDetails(code codes.Code, req *request) []json.RawMessage {
	isListing := req.url.Path == a2apb.A2AService_ListTasks_FullMethodName
	namesOneTask := !req.isMessage() && !isListing

	switch {
	case code == codes.NotFound && namesOneTask:
		return []json.RawMessage{[]byte(`{"reason":"TASK_NOT_FOUND","domain":"a2a-protocol.org"}`)}
	case code == codes.Unimplemented && isListing:
		return []json.RawMessage{[]byte(`{"reason":"METHOD_NOT_FOUND","domain":"a2a-protocol.org"}`)}
	default:
		return []json.RawMessage{}
	}
}
