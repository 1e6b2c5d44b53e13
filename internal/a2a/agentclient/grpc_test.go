// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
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
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/pki"
)

// ABORTED and ALREADY_EXISTS have other causes than HTTP 409, so they prove nothing.
func TestGRPCStatusProvesWhatTheEquivalentHTTPStatusProves(t *testing.T) {
	tests := []struct {
		grpcCode    codes.Code
		retryAfter  time.Duration
		wantOutcome wire.Outcome
		wantCode    string
	}{
		{grpcCode: codes.InvalidArgument, wantOutcome: wire.Refused, wantCode: "BadRequest"},
		{grpcCode: codes.FailedPrecondition, wantOutcome: wire.Refused, wantCode: "BadRequest"},
		{grpcCode: codes.Unauthenticated, wantOutcome: wire.Unauthorized, wantCode: "Unauthorized"},
		{grpcCode: codes.PermissionDenied, wantOutcome: wire.Unauthorized, wantCode: "Forbidden"},
		{grpcCode: codes.Unimplemented, wantOutcome: wire.NotSent, wantCode: "EndpointNotFound"},
		{grpcCode: codes.ResourceExhausted, retryAfter: 2 * time.Second, wantOutcome: wire.NotSent, wantCode: "TooManyRequests"},
		{grpcCode: codes.ResourceExhausted, wantOutcome: wire.Ambiguous, wantCode: "InternalServerError"},
		{grpcCode: codes.Unavailable, retryAfter: 2 * time.Second, wantOutcome: wire.Ambiguous, wantCode: "ServiceUnavailable"},
		{grpcCode: codes.DeadlineExceeded, wantOutcome: wire.Ambiguous, wantCode: "GatewayTimeout"},
		{grpcCode: codes.Internal, wantOutcome: wire.Ambiguous, wantCode: "InternalServerError"},
		{grpcCode: codes.Aborted, wantOutcome: wire.Ambiguous, wantCode: "InternalServerError"},
		{grpcCode: codes.AlreadyExists, wantOutcome: wire.Ambiguous, wantCode: "InternalServerError"},
		{grpcCode: codes.NotFound, wantOutcome: wire.Ambiguous, wantCode: "InternalServerError"},
		{grpcCode: codes.Code(77), wantOutcome: wire.Ambiguous, wantCode: "InternalServerError"},
	}

	for _, tc := range tests {
		t.Run(fmt.Sprintf("%s with a delay of %s is %s", tc.grpcCode, tc.retryAfter, tc.wantOutcome), func(t *testing.T) {
			var details []protoadapt.MessageV1
			if tc.retryAfter > 0 {
				details = append(details, &errdetails.RetryInfo{RetryDelay: durationpb.New(tc.retryAfter)})
			}
			agent := &grpcAgent{err: grpcError(t, tc.grpcCode, details...)}

			result := send(t, connect(t, agent.serve(t)))

			checkOutcome(t, result, tc.wantOutcome, tc.wantCode)
			assert.Equal(t, "RetryAfter", result.RetryAfter, tc.retryAfter)
			assert.Equal(t, "number of messages", agent.messages.Load(), 1)
		})
	}
}

func TestPrecedenceOfGRPCStatusAndReason(t *testing.T) {
	tests := map[string]struct {
		grpcCode    codes.Code
		reason      string
		domain      string // defaults to protocolDomain
		wantOutcome wire.Outcome
		wantCode    string
	}{
		"TASK_NOT_FOUND is a refusal": {
			grpcCode:    codes.NotFound,
			reason:      "TASK_NOT_FOUND",
			wantOutcome: wire.Refused,
			wantCode:    "TaskNotFound",
		},
		"METHOD_NOT_FOUND means a wrong endpoint": {
			grpcCode:    codes.Unimplemented,
			reason:      "METHOD_NOT_FOUND",
			wantOutcome: wire.WrongEndpoint,
			wantCode:    "MethodNotFound",
		},
		"VERSION_NOT_SUPPORTED means a wrong endpoint": {
			grpcCode:    codes.FailedPrecondition,
			reason:      "VERSION_NOT_SUPPORTED",
			wantOutcome: wire.WrongEndpoint,
			wantCode:    "VersionNotSupported",
		},
		"an unknown reason with InvalidArgument is a refusal": {
			grpcCode:    codes.InvalidArgument,
			reason:      "OF_LATER",
			wantOutcome: wire.Refused,
			wantCode:    "RequestRefused",
		},
		"INTERNAL_ERROR outranks Unavailable": {
			grpcCode:    codes.Unavailable,
			reason:      "INTERNAL_ERROR",
			wantOutcome: wire.Ambiguous,
			wantCode:    "InternalError",
		},
		"INTERNAL_ERROR outranks Unauthenticated": {
			grpcCode:    codes.Unauthenticated,
			reason:      "INTERNAL_ERROR",
			wantOutcome: wire.Ambiguous,
			wantCode:    "InternalError",
		},
		"Unauthenticated outranks a refusal": {
			grpcCode:    codes.Unauthenticated,
			reason:      "INVALID_PARAMS",
			wantOutcome: wire.Unauthorized,
			wantCode:    "Unauthorized",
		},
		"a deduplicator's reason outranks Aborted": {
			grpcCode:    codes.Aborted,
			reason:      "MESSAGE_IN_PROGRESS",
			domain:      deduplicatorDomain,
			wantOutcome: wire.InProgress,
			wantCode:    "InProgress",
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			info := &errdetails.ErrorInfo{Reason: tc.reason, Domain: cmp.Or(tc.domain, protocolDomain)}
			agent := &grpcAgent{err: grpcError(t, tc.grpcCode, info)}

			result := send(t, connect(t, agent.serve(t)))

			checkOutcome(t, result, tc.wantOutcome, tc.wantCode)
			assert.Equal(t, "RetryAfter", result.RetryAfter, 0)
			assert.Equal(t, "number of messages", agent.messages.Load(), 1)
		})
	}
}

// An agent may use the words that grpc-go has for a response that is too large.
func TestTextOfAGRPCErrorDecidesNothing(t *testing.T) {
	agent := &grpcAgent{err: status.Error(codes.InvalidArgument, "the attachment is larger than max: 5 MiB")}

	result := send(t, connect(t, agent.serve(t)))

	checkOutcome(t, result, wire.Refused, "BadRequest")
}

func TestMeaningOfAGRPCStatusDependsOnTheCall(t *testing.T) {
	type classification struct {
		outcome wire.Outcome
		code    string
	}

	tests := map[codes.Code]struct {
		wantGetTask  classification
		wantFindTask classification
	}{
		codes.NotFound: {
			wantGetTask:  classification{outcome: wire.Absent, code: "TaskNotFound"},
			wantFindTask: classification{outcome: wire.Ambiguous, code: "InternalServerError"},
		},
		codes.Unimplemented: {
			wantGetTask:  classification{outcome: wire.NotSent, code: "EndpointNotFound"},
			wantFindTask: classification{outcome: wire.Refused, code: "LookupUnsupported"},
		},
		codes.Unauthenticated: {
			wantGetTask:  classification{outcome: wire.Unauthorized, code: "Unauthorized"},
			wantFindTask: classification{outcome: wire.Unauthorized, code: "Unauthorized"},
		},
		codes.ResourceExhausted: {
			wantGetTask:  classification{outcome: wire.NotSent, code: "TooManyRequests"},
			wantFindTask: classification{outcome: wire.NotSent, code: "TooManyRequests"},
		},
	}

	for grpcCode, tc := range tests {
		t.Run(grpcCode.String(), func(t *testing.T) {
			agent := &grpcAgent{err: status.Error(grpcCode, "no")}
			client := connect(t, agent.serve(t))

			checkOutcome(t, client.GetTask(t.Context(), "t-1"), tc.wantGetTask.outcome, tc.wantGetTask.code)
			checkOutcome(t, client.FindTask(t.Context(), messageQuery), tc.wantFindTask.outcome, tc.wantFindTask.code)
		})
	}
}

func TestGRPCTaskIsDecodedEvenIfJSONCannotExpressItsValues(t *testing.T) {
	data := structpb.NewStructValue(&structpb.Struct{Fields: map[string]*structpb.Value{
		"mean":  structpb.NewNumberValue(1.5),
		"sigma": structpb.NewNumberValue(math.NaN()),
		"max":   structpb.NewNumberValue(math.Inf(1)),
		"none":  {},
	}})
	agent := &grpcAgent{task: grpcTask()}
	agent.task.Status.Timestamp = &timestamppb.Timestamp{Seconds: 1 << 50}
	agent.task.History = []*a2apb.Message{{MessageId: "m-1"}}
	agent.task.Artifacts = []*a2apb.Artifact{{
		ArtifactId: "a",
		Parts: []*a2apb.Part{
			{Content: &a2apb.Part_Data{Data: data}},
			{Content: &a2apb.Part_Raw{Raw: []byte{0, 255}}},
			{Content: &a2apb.Part_Text{Text: "done"}},
		},
	}}
	client := connect(t, agent.serve(t))

	checkOutcome(t, send(t, client), wire.Accepted, "")
	task := requireTask(t, client.GetTask(t.Context(), "t-1"))

	wantParts := []string{`{"max":"+Inf","mean":1.5,"none":null,"sigma":"NaN"}`, "\x00\xff", "done"}
	assert.Equal(t, "parts", firstArtifactContents(t, task), wantParts)
	assert.Equal(t, "timestamp", task.Timestamp, time.Time{})
	assert.Equal(t, "history", task.History, []string{"m-1"})
	assert.Equal(t, "state", task.State, v1alpha1.TaskStateWorking)
}

func TestGRPCTaskWithoutAStateIsInvalid(t *testing.T) {
	agent := &grpcAgent{task: &a2apb.Task{Id: "t-1"}}

	result := send(t, connect(t, agent.serve(t)))

	checkOutcome(t, result, wire.Ambiguous, "InvalidResponse")
}

// Such a response has 2 MiB, and would take a gigabyte once it is decoded.
func TestGRPCResponseWithTooManyFieldsIsNotDecoded(t *testing.T) {
	agent := &grpcAgent{task: grpcTask()}
	for range maxFields {
		agent.task.History = append(agent.task.History, &a2apb.Message{})
	}
	client := connect(t, agent.serve(t))

	checkOutcome(t, send(t, client), wire.Ambiguous, "ResponseTooLarge")
	checkOutcome(t, client.GetTask(t.Context(), "t-1"), wire.Ambiguous, "ResponseTooLarge")
}

func TestGRPCResponseThatTheAgentCannotSendIsNoRateLimit(t *testing.T) {
	agent := &grpcAgent{task: grpcTask()}

	result := send(t, connect(t, agent.serve(t, grpc.MaxSendMsgSize(8))))

	checkOutcome(t, result, wire.Ambiguous, "ResponseTooLarge")
}

func TestGRPCMessageIsSentOnlyIfTLSSucceeds(t *testing.T) {
	authority := pki.New(t, "agents")

	tests := map[string]struct {
		clientAuth  tls.ClientAuthType
		untrusted   bool
		wantOutcome wire.Outcome
		wantCode    string
	}{
		"the agent is trusted":                {wantOutcome: wire.Accepted},
		"the agent isn't trusted":             {untrusted: true, wantOutcome: wire.NotSent, wantCode: "TLSFailed"},
		"the client's certificate is missing": {clientAuth: tls.RequireAnyClientCert, wantOutcome: wire.NotSent, wantCode: "TLSFailed"},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			agent := (&grpcAgent{task: grpcTask()}).serve(t, grpc.Creds(credentials.NewTLS(&tls.Config{
				Certificates: []tls.Certificate{authority.Issue(t, "agent.example.com").TLS},
				ClientAuth:   tc.clientAuth,
				MinVersion:   tls.VersionTLS12,
			})))
			agent.url = strings.Replace(agent.url, "http:", "https:", 1)
			client := connect(t, agent, func(c *Config) {
				if !tc.untrusted {
					c.TLS = &tls.Config{RootCAs: authority.Pool(), ServerName: "agent.example.com", MinVersion: tls.VersionTLS12}
				}
			})

			checkOutcome(t, send(t, client), tc.wantOutcome, tc.wantCode)
		})
	}
}

func TestGRPCMessageIsNotSentWithoutAnHTTP2Connection(t *testing.T) {
	tests := map[string]struct {
		agent    *testAgent
		wantCode string
	}{
		"the port is closed":             {agent: unreachableAgent(), wantCode: "ConnectionFailed"},
		"the server speaks only HTTP/1":  {agent: serveBody(t, 200, ""), wantCode: "HTTP2Unavailable"},
		"a load balancer has no backend": {agent: serveRaw(t, func(*net.TCPConn) {}), wantCode: "HTTP2Unavailable"},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			client := connect(t, tc.agent, withGRPC)

			checkOutcome(t, send(t, client), wire.NotSent, tc.wantCode)
		})
	}
}

func TestGRPCMessageIsAmbiguousIfTheConnectionEndsAfterIt(t *testing.T) {
	var server *grpc.Server
	server = grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		if err := stream.RecvMsg(&a2apb.SendMessageRequest{}); err != nil {
			return err
		}

		go server.Stop()
		<-t.Context().Done()
		return nil
	}))

	result := send(t, connect(t, serveGRPC(t, server)))

	checkOutcome(t, result, wire.Ambiguous, "ResponseLost")
}

func TestGRPCMessageIsAmbiguousIfTheDeadlinePasses(t *testing.T) {
	tests := map[string]struct {
		sendsHeaders bool
	}{
		"before the response's headers": {},
		"after the response's headers":  {sendsHeaders: true},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
					if tc.sendsHeaders {
						_ = stream.SendHeader(metadata.Pairs("x-served-by", "agent-1"))
					}
					<-t.Context().Done()
					return nil
				}))

				result := send(t, connect(t, serveGRPCInMemory(t, server)))

				checkOutcome(t, result, wire.Ambiguous, "Timeout")
			})
		})
	}
}

func TestProxyThatDoesNotSpeakGRPCIsUnderstoodByItsHTTPStatus(t *testing.T) {
	tests := []struct {
		status      int
		wantOutcome wire.Outcome
		wantCode    string
	}{
		{status: 401, wantOutcome: wire.Unauthorized, wantCode: "Unauthorized"},
		{status: 403, wantOutcome: wire.Unauthorized, wantCode: "Forbidden"},
		{status: 404, wantOutcome: wire.NotSent, wantCode: "EndpointNotFound"},
		{status: 500, wantOutcome: wire.Ambiguous, wantCode: "InternalServerError"},
	}

	for _, tc := range tests {
		t.Run(fmt.Sprintf("%d is %s", tc.status, tc.wantOutcome), func(t *testing.T) {
			proxy := serveHTTP2(t, func(w http.ResponseWriter, _ received) { w.WriteHeader(tc.status) })

			checkOutcome(t, send(t, connect(t, proxy, withGRPC)), tc.wantOutcome, tc.wantCode)
		})
	}
}

// grpcAgent returns the same task, or the same error, from every call.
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

func (a *grpcAgent) SubscribeToTask(_ *a2apb.SubscribeToTaskRequest, stream grpc.ServerStreamingServer[a2apb.StreamResponse]) error {
	return stream.Send(&a2apb.StreamResponse{Payload: &a2apb.StreamResponse_Task{Task: a.task}})
}

func (a *grpcAgent) serve(t *testing.T, options ...grpc.ServerOption) *testAgent {
	t.Helper()

	server := grpc.NewServer(options...)
	a2apb.RegisterA2AServiceServer(server, a)

	agent := serveGRPC(t, server)
	agent.url += "/ignored" // gRPC has no use for a path

	return agent
}

func serveGRPC(t *testing.T, server *grpc.Server) *testAgent {
	t.Helper()

	listener := listen(t)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)

	return &testAgent{url: "http://" + listener.Addr().String(), configure: withGRPC}
}

// serveGRPCInMemory starts a server that uses no socket, for tests that run in virtual time.
func serveGRPCInMemory(t *testing.T, server *grpc.Server) *testAgent {
	t.Helper()

	listener := bufconn.Listen(1 << 16)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)

	return &testAgent{
		url: "http://agent.example.com",
		configure: func(c *Config) {
			withGRPC(c)
			c.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) { return listener.DialContext(ctx) }
		},
	}
}

// grpcTask returns the equivalent of workingTask.
func grpcTask() *a2apb.Task {
	return &a2apb.Task{Id: "t-1", ContextId: "c-1", Status: &a2apb.TaskStatus{State: a2apb.TaskState_TASK_STATE_WORKING}}
}

// grpcError returns a status whose message repeats the request and its token, which a result must not show.
func grpcError(t *testing.T, code codes.Code, details ...protoadapt.MessageV1) error {
	t.Helper()

	failure, err := status.New(code, "no: "+content+" with Bearer "+secret).WithDetails(details...)
	if err != nil {
		t.Fatalf("adding the details: %v", err)
	}

	return failure.Err()
}
