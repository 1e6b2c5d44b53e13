// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
)

const (
	// defaultStreamIdle exceeds the 15 to 60 seconds after which servers and proxies commonly send a comment or close.
	defaultStreamIdle = 2 * time.Minute
	// maxEventBytes limits an event, since streams reserve no memory. A larger event ends the stream.
	maxEventBytes = maxFreeBytes
)

var (
	errNoStream   = errors.New("the agent opened no stream")
	errStreamIdle = errors.New("the stream was silent for too long")
)

// Subscribe opens a stream of a task's events (A2A 1.0, section 3.1.6) until the context, the client or the stream
// ends. It calls notify when the stream is open, and for each event except pieces of artifacts. An event only says that
// the task should be read: streams lose, repeat and reorder events, and end cleanly in the middle of a task.
//
// Accepted says that a stream was open and ended; without a reason if it ended cleanly. Other outcomes are the agent's
// error, before or on the stream. Agents also say Absent of tasks that exist but aren't running.
func (c *Client) Subscribe(ctx context.Context, taskID string, notify func()) (ex outbox.Exchange) {
	defer recoverDecoding(ctx, &ex)
	tenant, escape := c.adaptToPath()
	params := &a2a.SubscribeToTaskRequest{Tenant: tenant, ID: escape(a2a.TaskID(taskID))}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(c.closed, func() { cancel(context.Canceled) })()
	idle := time.AfterFunc(c.streamIdle, func() { cancel(errStreamIdle) })
	defer idle.Stop()
	s := &subscription{client: c, notify: notify, keepAlive: func() { idle.Reset(c.streamIdle) }}
	conn := grpc.ClientConnInterface(nil)
	if c.config.Interface.ProtocolBinding == bindingGRPC {
		header, _, err := c.addCredentials(ctx, c.makeHeader(ctx, params, nil))
		if err != nil {
			return notSent(v1alpha1.ReasonCredentialsUnavailable, err)
		}
		ctx = metadata.NewOutgoingContext(ctx, makeMetadata(header))
		dialed, err := dialGRPC(c.url, s.connection.observe(c.config.Network, s.reader), maxEventBytes)
		if err != nil {
			return notSent(v1alpha1.ReasonRequestNotEncodable, err)
		}
		defer func() { _ = dialed.Close() }()
		conn = dialed
	} else {
		var err error
		if s.request, err = c.encode(ctx, params); err != nil {
			return judgeEncoding(err)
		}
		s.transport = newTransport(c.config.Network)
		s.transport.DisableCompression = true // compressed events may wait in the compressor
		defer s.transport.CloseIdleConnections()
	}
	sdk := c.newSDKTransport(&http.Client{Transport: s}, conn)
	for event, err := range sdk.SubscribeToTask(ctx, nil, params) {
		if err != nil {
			return s.judgeEnd(ctx, err)
		}
		s.event.N = maxEventBytes
		if _, isPiece := event.(*a2a.TaskArtifactUpdateEvent); !isPiece {
			notify()
		}
	}
	return s.judgeEnd(ctx, nil)
}

// subscription is the network under the SDK's client for one stream.
type subscription struct {
	client    *Client
	notify    func()
	request   *request
	transport *http.Transport
	// keepAlive resets the idle timer.
	keepAlive func()
	// event reads the body and ends it within an event that is too large. gRPC has its own limit.
	event io.LimitedReader
	// refusal is what the agent returned instead of a stream.
	refusal *outbox.Exchange
	// connection says why there is no gRPC connection.
	connection grpcEvidence
}

// judgeEnd says how a stream ended.
func (s *subscription) judgeEnd(ctx context.Context, err error) outbox.Exchange {
	ex := outbox.Exchange{Outcome: outbox.Accepted}
	switch {
	case s.refusal != nil:
		ex = *s.refusal
	case s.connection.dialError.Load() != nil:
		cause := *s.connection.dialError.Load()
		ex = notSent(nameFailure(ctx, cause, false), cause)
	case err != nil:
		ex.Reason = v1alpha1.ReasonResponseTruncated
		details := errorDetails{names: []string{a2a.ErrorReason(err)}}
		if known := details.find(""); known != nil && known.outcome != outbox.Ambiguous {
			detail := "the agent ended the stream with " + known.reason
			ex = outbox.Exchange{Outcome: known.outcome, Reason: known.reason, Detail: detail}
		}
	}
	switch cause := context.Cause(ctx); {
	case errors.Is(cause, errStreamIdle):
		ex.Reason = v1alpha1.ReasonTimeout
	case cause != nil:
		ex.Reason = v1alpha1.ReasonCanceled
	}
	switch {
	case ex.Outcome == outbox.WrongEndpoint:
		ex.Outcome = outbox.Refused
	case ex.Outcome == outbox.Refused && ex.Reason == v1alpha1.ReasonTaskNotFound:
		ex.Outcome = outbox.Absent
	}
	return ex
}

// RoundTrip opens the stream with the client's own request. Over HTTP+JSON the SDK has POST, the specification GET.
func (s *subscription) RoundTrip(r *http.Request) (*http.Response, error) {
	resp, err := s.open(r.Context(), s.request)
	isNotFound := s.refusal != nil && s.refusal.Reason == v1alpha1.ReasonEndpointNotFound
	if resp == nil && isNotFound && s.request.operation != "" {
		get := *s.request
		get.method, get.body = http.MethodGet, nil
		return s.open(r.Context(), &get)
	}
	return resp, err
}

// open makes the request, again if the credentials could be renewed. It returns only a response that is a stream.
func (s *subscription) open(ctx context.Context, req *request) (*http.Response, error) {
	for isRenewed := false; ; isRenewed = true {
		header, credentials, err := s.client.addCredentials(ctx, req.header)
		if err != nil {
			s.refusal = new(notSent(v1alpha1.ReasonCredentialsUnavailable, err))
			return nil, err
		}
		header.Set("Accept", "text/event-stream, application/json")
		resp, evidence := roundTrip(ctx, s.transport, req, header, bytes.NewReader(req.body))
		evidence.credentials = credentials
		if resp != nil {
			s.event = io.LimitedReader{R: s.reader(resp.Body), N: maxEventBytes}
			resp.Body = struct {
				io.Reader
				io.Closer
			}{&s.event, resp.Body}
			if resp.StatusCode == http.StatusOK && evidence.isEventStream() {
				s.refusal = nil
				s.notify()
				return resp, nil
			}
			evidence.read(ctx, resp.Body)
			_ = resp.Body.Close()
		}
		_, ex := judge(req, evidence, s.client.config.Now())
		s.refusal = &ex
		if isRenewed || !s.client.renewCredentials(ex, credentials) {
			return nil, errNoStream
		}
	}
}

// reader returns a reader that keeps the stream open while bytes arrive.
func (s *subscription) reader(from io.Reader) io.Reader {
	return readerFunc(func(b []byte) (int, error) {
		n, err := from.Read(b)
		if n > 0 {
			s.keepAlive()
		}
		return n, err
	})
}
