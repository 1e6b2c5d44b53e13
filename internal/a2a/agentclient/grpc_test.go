// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"context"
	"crypto/tls"
	"io"
	"math"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2apb/v1"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/protoadapt"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/structpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/pki"
)

// grpcAgent returns one task, or one error, to everything.
type grpcAgent struct {
	a2apb.UnimplementedA2AServiceServer
	task     *a2apb.Task
	err      error
	messages atomic.Int32
}

func (a *grpcAgent) SendMessage(context.Context, *a2apb.SendMessageRequest) (*a2apb.SendMessageResponse, error) {
	a.messages.Add(1)
	return &a2apb.SendMessageResponse{Payload: &a2apb.SendMessageResponse_Task{Task: a.task}}, a.err
}

func (a *grpcAgent) GetTask(context.Context, *a2apb.GetTaskRequest) (*a2apb.Task, error) {
	return a.task, a.err
}

func (a *grpcAgent) ListTasks(context.Context, *a2apb.ListTasksRequest) (*a2apb.ListTasksResponse, error) {
	return &a2apb.ListTasksResponse{}, a.err
}

func (a *grpcAgent) SubscribeToTask(_ *a2apb.SubscribeToTaskRequest, s grpc.ServerStreamingServer[a2apb.StreamResponse]) error {
	return s.Send(&a2apb.StreamResponse{Payload: &a2apb.StreamResponse_Task{Task: a.task}})
}

func (a *grpcAgent) serve(t *testing.T, options ...grpc.ServerOption) *testAgent {
	t.Helper()
	s := grpc.NewServer(options...)
	a2apb.RegisterA2AServiceServer(s, a)
	listener, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = s.Serve(listener) }()
	t.Cleanup(s.Stop)
	return &testAgent{url: "http://" + listener.Addr().String() + "/ignored", configure: withGRPC}
}

func grpcTask() *a2apb.Task {
	return &a2apb.Task{Id: "t-1", ContextId: "c-1", Status: &a2apb.TaskStatus{State: a2apb.TaskState_TASK_STATE_WORKING}}
}

// A status proves what the HTTP status of the same meaning proves. ABORTED and ALREADY_EXISTS have other causes than 409.
func TestGRPCStatuses(t *testing.T) {
	info := func(reason string) protoadapt.MessageV1 {
		return &errdetails.ErrorInfo{Reason: reason, Domain: "a2a-protocol.org"}
	}
	retry := &errdetails.RetryInfo{RetryDelay: durationpb.New(2 * time.Second)}
	for _, c := range []struct {
		grpcCode codes.Code
		detail   protoadapt.MessageV1
		outcome  wire.Outcome
		code     string
	}{
		{codes.InvalidArgument, nil, wire.Refused, "BadRequest"},
		{codes.FailedPrecondition, nil, wire.Refused, "BadRequest"},
		{codes.Unauthenticated, nil, wire.Unauthorized, "Unauthorized"},
		{codes.PermissionDenied, nil, wire.Unauthorized, "Forbidden"},
		{codes.Unimplemented, nil, wire.NotSent, "EndpointNotFound"},
		{codes.ResourceExhausted, retry, wire.NotSent, "TooManyRequests"},
		{codes.ResourceExhausted, nil, wire.Ambiguous, "InternalServerError"},
		{codes.Unavailable, retry, wire.Ambiguous, "ServiceUnavailable"},
		{codes.DeadlineExceeded, nil, wire.Ambiguous, "GatewayTimeout"},
		{codes.Internal, nil, wire.Ambiguous, "InternalServerError"},
		{codes.Aborted, nil, wire.Ambiguous, "InternalServerError"},
		{codes.AlreadyExists, nil, wire.Ambiguous, "InternalServerError"},
		{codes.NotFound, nil, wire.Ambiguous, "InternalServerError"},
		{codes.Code(77), nil, wire.Ambiguous, "InternalServerError"},
		{codes.NotFound, info("TASK_NOT_FOUND"), wire.Refused, "TaskNotFound"},
		{codes.Unimplemented, info("METHOD_NOT_FOUND"), wire.WrongEndpoint, "MethodNotFound"},
		{codes.FailedPrecondition, info("VERSION_NOT_SUPPORTED"), wire.WrongEndpoint, "VersionNotSupported"},
		{codes.InvalidArgument, info("OF_LATER"), wire.Refused, "RequestRefused"},
		{codes.Unavailable, info("INTERNAL_ERROR"), wire.Ambiguous, "InternalError"},
		{codes.Unauthenticated, info("INTERNAL_ERROR"), wire.Ambiguous, "InternalError"},
		{codes.Unauthenticated, info("INVALID_PARAMS"), wire.Unauthorized, "Unauthorized"},
		{codes.Aborted, &errdetails.ErrorInfo{Reason: "MESSAGE_IN_PROGRESS", Domain: "a2a.delegation.dev"}, wire.InProgress,
			"InProgress"},
	} {
		name := c.grpcCode.String()
		s := status.New(c.grpcCode, "no: "+content+" with Bearer "+secret)
		if c.detail != nil {
			var err error
			if s, err = s.WithDetails(c.detail); err != nil {
				t.Fatal(err)
			}
			name += " with " + strings.Join(strings.Fields(c.detail.String()), " ")
		}
		t.Run(name, func(t *testing.T) {
			a := &grpcAgent{err: s.Err()}
			ex := send(t, connect(t, a.serve(t)))
			expect(t, ex, c.outcome, c.code)
			if (ex.RetryAfter == 2*time.Second) != (c.detail == retry) || a.messages.Load() != 1 {
				t.Errorf("got Retry-After %s and %d messages", ex.RetryAfter, a.messages.Load())
			}
		})
	}
}

// The text of an error decides nothing. An agent may use the words that grpc-go has for a response that is too large.
func TestGRPCStatuses_textDecidesNothing(t *testing.T) {
	a := &grpcAgent{err: status.Error(codes.InvalidArgument, "the attachment is larger than max: 5 MiB")}
	expect(t, send(t, connect(t, a.serve(t))), wire.Refused, "BadRequest")
}

// A plain status has a meaning of its own in response to a call about tasks.
func TestGRPCStatuses_ofReads(t *testing.T) {
	for _, c := range []struct {
		grpcCode          codes.Code
		get, list         wire.Outcome
		getCode, listCode string
	}{
		{codes.NotFound, wire.Absent, wire.Ambiguous, "TaskNotFound", "InternalServerError"},
		{codes.Unimplemented, wire.NotSent, wire.Refused, "EndpointNotFound", "LookupUnsupported"},
		{codes.Unauthenticated, wire.Unauthorized, wire.Unauthorized, "Unauthorized", "Unauthorized"},
		{codes.ResourceExhausted, wire.NotSent, wire.NotSent, "TooManyRequests", "TooManyRequests"},
	} {
		t.Run(c.grpcCode.String(), func(t *testing.T) {
			client := connect(t, (&grpcAgent{err: status.Error(c.grpcCode, "no")}).serve(t))
			expect(t, client.GetTask(t.Context(), "t-1"), c.get, c.getCode)
			expect(t, client.FindTask(t.Context(), query), c.list, c.listCode)
		})
	}
}

// A task comes through as in JSON, also if JSON has no form for a part of it.
func TestGRPCTasks(t *testing.T) {
	task := grpcTask()
	task.Status.Timestamp = &timestamppb.Timestamp{Seconds: 1 << 50}
	task.History = []*a2apb.Message{{MessageId: "m-1"}}
	number := func(n float64) *structpb.Value { return structpb.NewNumberValue(n) }
	data := structpb.NewStructValue(&structpb.Struct{Fields: map[string]*structpb.Value{
		"mean": number(1.5), "sigma": number(math.NaN()), "max": number(math.Inf(1)), "none": {},
	}})
	task.Artifacts = []*a2apb.Artifact{{ArtifactId: "a", Parts: []*a2apb.Part{
		{Content: &a2apb.Part_Data{Data: data}}, {Content: &a2apb.Part_Raw{Raw: []byte{0, 255}}},
		{Content: &a2apb.Part_Text{Text: "done"}},
	}}}
	client := connect(t, (&grpcAgent{task: task}).serve(t))
	expect(t, send(t, client), wire.Accepted, "")
	ex := client.GetTask(t.Context(), "t-1")
	expect(t, ex, wire.Accepted, "")
	parts := ex.Task.Artifacts[0].Parts
	if want := `{"max":"+Inf","mean":1.5,"none":null,"sigma":"NaN"}`; string(parts[0].Content) != want ||
		string(parts[1].Content) != "\x00\xff" ||
		string(parts[2].Content) != "done" || !ex.Task.Timestamp.IsZero() || ex.Task.History[0] != "m-1" ||
		ex.Task.State != v1alpha1.TaskStateWorking {
		t.Errorf("got %+v, first part %s", ex.Task, parts[0].Content)
	}
	expect(t, send(t, connect(t, (&grpcAgent{task: &a2apb.Task{Id: "t-1"}}).serve(t))), wire.Ambiguous, "InvalidResponse")
}

// A message of 2 MiB that would take a gigabyte is not decoded. A response that the agent can't send is no rate limit.
func TestGRPCResponses_tooLarge(t *testing.T) {
	many := grpcTask()
	for range maxFields {
		many.History = append(many.History, &a2apb.Message{})
	}
	a := &grpcAgent{task: many}
	client := connect(t, a.serve(t))
	expect(t, send(t, client), wire.Ambiguous, "ResponseTooLarge")
	expect(t, client.GetTask(t.Context(), "t-1"), wire.Ambiguous, "ResponseTooLarge")
	expect(t, send(t, connect(t, (&grpcAgent{task: grpcTask()}).serve(t, grpc.MaxSendMsgSize(8)))), wire.Ambiguous,
		"ResponseTooLarge")
}

// The message counts as sent once it was handed to a connection that speaks HTTP/2.
func TestGRPCConnections(t *testing.T) {
	authority := pki.New(t, "agents")
	secure := func(config *tls.Config) *testAgent {
		config.Certificates, config.MinVersion = []tls.Certificate{authority.Issue(t, "agent.example.com").TLS}, tls.VersionTLS12
		a := (&grpcAgent{task: grpcTask()}).serve(t, grpc.Creds(credentials.NewTLS(config)))
		a.url = strings.Replace(a.url, "http:", "https:", 1)
		return a
	}
	trust := func(c *Config) {
		withGRPC(c)
		c.TLS = &tls.Config{RootCAs: authority.Pool(), ServerName: "agent.example.com", MinVersion: tls.VersionTLS12}
	}
	release := make(chan struct{})
	t.Cleanup(func() { close(release) })
	closing := serveRaw(t, func(*net.TCPConn, received) {})
	for _, c := range []struct {
		name    string
		agent   *testAgent
		adapt   func(*Config)
		outcome wire.Outcome
		code    string
	}{
		{"over TLS", secure(&tls.Config{}), trust, wire.Accepted, ""},
		{"a certificate that isn't trusted", secure(&tls.Config{}), withGRPC, wire.NotSent, "TLSFailed"},
		{"no client certificate", secure(&tls.Config{ClientAuth: tls.RequireAnyClientCert}), trust, wire.NotSent, "TLSFailed"},
		{"the port is closed", unused(), withGRPC, wire.NotSent, "ConnectionFailed"},
		{"an HTTP/1 server", serveBody(t, 200, ""), withGRPC, wire.NotSent, "HTTP2Unavailable"},
		{"a load balancer without a server", closing, withGRPC, wire.NotSent, "HTTP2Unavailable"},
	} {
		t.Run(c.name, func(t *testing.T) { expect(t, send(t, connect(t, c.agent, c.adapt)), c.outcome, c.code) })
	}
	t.Run("the connection ends after the message", func(t *testing.T) {
		var server *grpc.Server
		lost := serveGRPC(t, func(s *grpc.Server) { server = s }, func() { go server.Stop(); <-release })
		expect(t, send(t, connect(t, lost)), wire.Ambiguous, "ResponseLost")
	})
}

func TestGRPCDeadline(t *testing.T) {
	for name, hasHeaders := range map[string]bool{"it ends after the message": false, "it ends after the response's headers": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
					if hasHeaders {
						_ = stream.SendHeader(metadata.Pairs("x-served-by", "agent-1"))
					}
					<-t.Context().Done()
					return nil
				}))
				listener := bufconn.Listen(1 << 16)
				go func() { _ = s.Serve(listener) }()
				t.Cleanup(s.Stop)
				client := connect(t, &testAgent{url: "http://agent.example.com", configure: withGRPC}, func(c *Config) {
					c.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) { return listener.DialContext(ctx) }
				})
				expect(t, send(t, client), wire.Ambiguous, "Timeout")
			})
		})
	}
}

// serveGRPC returns an agent that does something when it has a message, and returns nothing.
func serveGRPC(t *testing.T, use func(*grpc.Server), handle func()) *testAgent {
	t.Helper()
	s := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		if err := stream.RecvMsg(&a2apb.SendMessageRequest{}); err != nil {
			return err
		}
		handle()
		return status.Error(codes.Unavailable, "too late")
	}))
	use(s)
	listener, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() { _ = s.Serve(listener) }()
	return &testAgent{url: "http://" + listener.Addr().String(), configure: withGRPC}
}

// A proxy that doesn't speak gRPC is understood by its HTTP status.
func TestGRPCBehindProxy(t *testing.T) {
	for _, c := range []struct {
		status  int
		outcome wire.Outcome
		code    string
	}{
		{401, wire.Unauthorized, "Unauthorized"}, {403, wire.Unauthorized, "Forbidden"}, {404, wire.NotSent,
			"EndpointNotFound"},
		{500, wire.Ambiguous, "InternalServerError"},
	} {
		a := serveHTTP2(t, func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			w.WriteHeader(c.status)
		})
		expect(t, send(t, connect(t, a)), c.outcome, c.code)
	}
}
