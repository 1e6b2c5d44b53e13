// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math"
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
	_ "google.golang.org/grpc/encoding/proto" // registers the codec that boundedCodec wraps
	"google.golang.org/grpc/mem"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// exchangeGRPC makes a gRPC call on a connection of its own. A kept one would also keep its last error for later calls.
func (c *Client) exchangeGRPC(ctx context.Context, req *request, header http.Header, memory *responseBudget) response {
	network, reader, maxBytes, fields := c.config.Network, memory.reader, maxResponseBytes, maxFields
	if req.isMessage() {
		network = c.dialUntil(req.deadline)
	} else if req.stream != nil {
		reader, maxBytes, fields = req.stream.reader, maxEventBytes, maxEventFields
	}
	var dialError atomic.Pointer[error] // grpc-go keeps only its text
	codec := boundedCodec{encoding.GetCodecV2("proto"), fields, memory}
	conn, err := c.newGRPCClient(codec, func(ctx context.Context, _ string) (net.Conn, error) {
		conn, err := network.Dial(ctx, "tcp", net.JoinHostPort(c.url.Hostname(), egress.FindPort(c.url)))
		if err != nil {
			dialError.Store(&err)
			return nil, err
		}
		return &readerConn{Conn: conn, reader: reader(conn)}, nil
	})
	if err != nil {
		return response{err: err, code: wire.CodeRequestNotBuilt}
	}
	defer func() { _ = conn.Close() }()

	// NewStream waits for a connection that speaks HTTP/2. If it fails, grpc-go never had the message.
	var head, trailer metadata.MD
	call, err := conn.NewStream(metadata.NewOutgoingContext(ctx, makeMetadata(header)),
		&grpc.StreamDesc{ServerStreams: req.stream != nil}, req.url.Path,
		grpc.Header(&head), grpc.Trailer(&trailer), grpc.MaxCallRecvMsgSize(maxBytes))
	resp := response{sent: err == nil, status: http.StatusOK, label: "gRPC"}
	if resp.sent {
		err = sendAndReceive(call, req)
	}
	resp.header = http.Header{"Retry-After": append(head["retry-after"], trailer["retry-after"]...)}
	if err == nil {
		resp.body, err = marshalJSON(req.response)
		if err != nil {
			resp.incomplete = wire.CodeInvalidResponse
		}
		return resp
	}
	switch status.Code(err) {
	case codes.Unavailable, codes.DeadlineExceeded, codes.Canceled:
		if len(trailer) == 0 { // the status is grpc-go's own
			return c.explainGRPCFailure(ctx, response{err: err, sent: resp.sent}, dialError.Load())
		}
	}
	resp.readStatus(status.Convert(err), req)
	return resp
}

func sendAndReceive(call grpc.ClientStream, req *request) error {
	if err := call.SendMsg(req.message); err != nil {
		return err
	}
	if req.onWritten != nil {
		req.body, req.message = nil, nil
		req.onWritten()
	}
	if req.stream != nil {
		return req.stream.receiveGRPC(call)
	}
	return call.RecvMsg(req.response)
}

// explainGRPCFailure adds the code to a call that got no response.
func (c *Client) explainGRPCFailure(ctx context.Context, resp response, dialError *error) response {
	switch err := resp.err; {
	case dialError != nil && !resp.sent:
		resp.err = *dialError
		resp.code = nameFailure(ctx, *dialError, false)
	case status.Code(err) == codes.DeadlineExceeded: // the agent may see its end first
		resp.code = wire.CodeTimeout
	case resp.sent || ctx.Err() != nil:
		resp.code = nameFailure(ctx, err, true)
	case c.url.Scheme == "https" && !strings.Contains(err.Error(), "ALPN"):
		resp.code = wire.CodeTLSFailed
	default:
		resp.code = wire.CodeHTTP2Unavailable
	}
	return resp
}

// httpStatuses has the HTTP statuses that google.rpc.Code gives for gRPC's. The others count as 500, which proves
// nothing: servers use ABORTED and ALREADY_EXISTS for other causes than a first copy in progress.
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

// readStatus turns a gRPC status into the HTTP response that means the same: AIP-193 has the same JSON for both.
func (r *response) readStatus(s *status.Status, req *request) {
	r.label = "gRPC status " + s.Code().String()
	r.status = cmp.Or(httpStatuses[s.Code()], http.StatusInternalServerError)
	details, decoded := []json.RawMessage{}, errorDetails{}
	for _, detail := range s.Proto().GetDetails() {
		if text, err := protojson.Marshal(detail); err == nil { // else it is of a type that this program doesn't know
			details = append(details, text)
			decoded.read(gjson.ParseBytes(text))
		}
	}
	if s.Code() == codes.ResourceExhausted && req.isMessage() && decoded.retryDelay <= 0 {
		// Servers also say it of a response that is too large to be sent, when the agent has the message.
		r.status = http.StatusInternalServerError
	}
	// grpc-go's words, here or at the agent. With these two codes they only say more about a status that proves nothing.
	isOwnCode := s.Code() == codes.ResourceExhausted || s.Code() == codes.Internal
	if isOwnCode && strings.Contains(s.Message(), "larger than max") {
		r.status, r.incomplete = http.StatusOK, wire.CodeResponseTooLarge
		return
	}
	// A status without details has a meaning in response to a call about tasks (A2A 1.0, section 5.4).
	isListing := req.url.Path == a2apb.A2AService_ListTasks_FullMethodName
	switch {
	case len(details) > 0:
	case s.Code() == codes.NotFound && !req.isMessage() && !isListing:
		details = append(details, json.RawMessage(`{"reason":"TASK_NOT_FOUND","domain":"a2a-protocol.org"}`))
	case s.Code() == codes.Unimplemented && isListing:
		details = append(details, json.RawMessage(`{"reason":"METHOD_NOT_FOUND","domain":"a2a-protocol.org"}`))
	}
	body, _ := json.Marshal(map[string]any{"message": s.Message(), "details": details}) // can't fail
	r.body = string(body)
}

// newGRPCClient returns a client that connects on first use and never retries.
func (c *Client) newGRPCClient(
	codec encoding.CodecV2, dial func(context.Context, string) (net.Conn, error),
) (*grpc.ClientConn, error) {
	security := insecure.NewCredentials()
	if c.url.Scheme == "https" {
		security = credentials.NewTLS(c.config.TLS)
	}
	options := []grpc.DialOption{
		grpc.WithContextDialer(dial), grpc.WithTransportCredentials(security), grpc.WithNoProxy(),
		grpc.WithDisableRetry(), grpc.WithDisableServiceConfig(), grpc.WithMaxHeaderListSize(egress.MaxHeaderBytes),
		grpc.WithDefaultCallOptions(grpc.ForceCodecV2(codec)),
	}
	if c.config.TLS == nil || c.config.TLS.ServerName == "" || c.url.Scheme == "http" { // else that name is the authority
		options = append(options, grpc.WithAuthority(c.url.Host))
	}
	return grpc.NewClient("passthrough:///agent", options...) // the target's form doesn't allow every address
}

// makeMetadata returns a header as gRPC metadata.
func makeMetadata(header http.Header) metadata.MD {
	md := metadata.MD{}
	for name, values := range header {
		if name != "Accept" && name != "User-Agent" { // gRPC has its own
			md.Append(name, values...)
		}
	}
	return md
}

// readerConn is a connection whose bytes are read through another reader.
type readerConn struct {
	net.Conn
	reader io.Reader
}

// Read implements net.Conn.
func (c *readerConn) Read(b []byte) (int, error) { return c.reader.Read(b) }

// maxFields bounds how many fields of a response are decoded, and maxEventFields those of an event, for which no memory
// is reserved. Two bytes of an empty message take some 200 in memory.
const maxFields, maxEventFields = 500_000, 10_000

// boundedCodec refuses messages that would take far more memory than their length.
type boundedCodec struct {
	encoding.CodecV2
	// limit is how many fields a message may have.
	limit  int
	memory *responseBudget
}

// Unmarshal implements encoding.CodecV2.
func (c boundedCodec) Unmarshal(data mem.BufferSlice, into any) error {
	message, ok := into.(proto.Message)
	if !ok {
		return fmt.Errorf("%T is not a protobuf message", into)
	}
	encoded := data.Materialize()
	switch left := countFields(encoded, message.ProtoReflect().Descriptor(), c.limit, protowire.DefaultRecursionLimit); {
	case left <= 0:
		return fmt.Errorf("the message is larger than max: %d fields", c.limit)
	case c.limit-left > maxFreeValues:
		if err := c.memory.reserve(); err != nil {
			return err
		}
	}
	return proto.Unmarshal(encoded, message)
}

// countFields returns how many fields are left of a limit after those of an encoded message.
func countFields(message []byte, of protoreflect.MessageDescriptor, left, depth int) int {
	if depth == 0 {
		return 0
	}
	for len(message) > 0 && left > 0 {
		number, kind, n := protowire.ConsumeTag(message)
		if n < 0 {
			return left // the decoder says what is wrong
		}
		message, left = message[n:], left-1
		if n = protowire.ConsumeFieldValue(number, kind, message); n < 0 {
			return left
		}
		if field := of.Fields().ByNumber(number); field != nil && field.Message() != nil && kind == protowire.BytesType {
			inner, _ := protowire.ConsumeBytes(message)
			left = countFields(inner, field.Message(), left, depth-1)
		}
		message = message[n:]
	}
	return left
}

// marshalJSON returns the JSON form of a message, which it clears. protojson refuses a whole message for a NaN in its
// data or a time after the year 9999, so these are replaced.
func marshalJSON(m proto.Message) (string, error) {
	buffer := make([]byte, 0, proto.Size(m)*9/8) // most of a large message is text, which has the same size in JSON
	text, err := protojson.MarshalOptions{}.MarshalAppend(buffer, m)
	if err != nil {
		if err := protorange.Range(m.ProtoReflect(), replaceUnmarshalable); err != nil {
			return "", err
		}
		text, err = protojson.Marshal(m)
	}
	proto.Reset(m) // the message and two copies of it would be in memory otherwise
	return string(text), err
}

func replaceUnmarshalable(path protopath.Values) error {
	message, ok := path.Index(-1).Value.Interface().(protoreflect.Message)
	if !ok {
		return nil
	}
	switch m := message.Interface().(type) {
	case *structpb.Value:
		number, isNumber := m.GetKind().(*structpb.Value_NumberValue)
		switch {
		case m.GetKind() == nil:
			m.Kind = &structpb.Value_NullValue{}
		case isNumber && (math.IsNaN(number.NumberValue) || math.IsInf(number.NumberValue, 0)):
			m.Kind = &structpb.Value_StringValue{StringValue: fmt.Sprint(number.NumberValue)}
		}
	case *a2apb.TaskStatus:
		if !m.GetTimestamp().IsValid() {
			m.Timestamp = nil
		}
	}
	return nil
}
