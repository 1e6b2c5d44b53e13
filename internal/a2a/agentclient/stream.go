// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"context"
	"errors"
	"io"
	"iter"
	"net/http"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2apb/v1"
	"google.golang.org/grpc"

	"github.com/delegation-dev/delegation-operator/internal/a2a/sse"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

const (
	// streamIdle is how long a stream may be silent. It exceeds the 15 to 60 seconds after which servers and proxies
	// commonly send a comment or close.
	streamIdle = 2 * time.Minute
	// maxEventBytes limits an event, since streams reserve no memory. A larger event ends the stream.
	maxEventBytes = maxFreeBytes
)

// Subscribe opens a stream of a task's events (A2A 1.0, section 3.1.6) until the context, the client or the stream
// ends. It calls notify when the stream is open, and for each event except pieces of artifacts. An event only says that
// the task should be read: streams lose, repeat and reorder events, and end cleanly in the middle of a task.
//
// Accepted says that a stream was open and ended; without a code if it ended cleanly. Other outcomes are the agent's
// error, before or on the stream. Agents also say Absent of tasks that exist but aren't running.
func (c *Client) Subscribe(ctx context.Context, taskID string, notify func()) wire.Result {
	req, err := c.encode(ctx, &a2a.SubscribeToTaskRequest{ID: a2a.TaskID(taskID)})
	if err != nil {
		return classifyEncodingError(err)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(c.closed, func() { cancel(nil) })()
	idle := time.AfterFunc(streamIdle, func() { cancel(context.DeadlineExceeded) })
	defer idle.Stop()
	req.stream = &stream{notify: notify, keepAlive: func() { idle.Reset(streamIdle) }}
	req.id = "" // events are hints, so any id will do
	req.header.Set("Accept", "text/event-stream, application/json")
	req.header.Set("Accept-Encoding", "identity") // compressed events may wait in the compressor

	ex := c.send(ctx, req, acceptAnyResult)
	if ex.Code == wire.CodeEndpointNotFound && req.path != "" {
		req.method, req.body = http.MethodGet, nil // over HTTP+JSON the SDKs have POST, the specification GET
		ex = c.send(ctx, req, acceptAnyResult)
	}
	if req.stream.wasOpen && ex.Outcome == wire.Ambiguous {
		ex = wire.Result{Outcome: wire.Accepted, Code: wire.CodeResponseTruncated}
	}
	if ctx.Err() != nil {
		ex.Code = nameCancellation(ctx)
	}
	return markAbsent(ex)
}

// stream receives the events of one subscription.
type stream struct {
	notify, keepAlive func()
	wasOpen           bool
}

// receiveHTTP reads server-sent events. It returns the body to judge: the first event that isn't a result, or an empty
// result after a clean end.
func (s *stream) receiveHTTP(req *request, body io.Reader) string {
	s.wasOpen = true
	s.notify()
	for data := range scanEvents(s.reader(body), maxEventBytes) {
		event := readBody(req, response{status: http.StatusOK, body: data}).result
		if !event.Exists() {
			return data
		}
		if findObject(event, func(o object) bool { return o.has("artifactUpdate") || o.has("artifact") }) == nil {
			s.notify()
		}
	}
	return "{}"
}

// receiveGRPC reads events, and returns the status that ended them; nil after a clean end.
func (s *stream) receiveGRPC(call grpc.ClientStream) error {
	if header, _ := call.Header(); header != nil { // else RecvMsg has the error
		s.wasOpen = true
		s.notify()
	}
	for {
		var event a2apb.StreamResponse
		switch err := call.RecvMsg(&event); {
		case errors.Is(err, io.EOF):
			return nil
		case err != nil:
			return err
		case event.GetArtifactUpdate() == nil:
			s.notify()
		}
	}
}

// reader returns a reader that keeps the stream open while bytes arrive.
func (s *stream) reader(from io.Reader) io.Reader {
	return readerFunc(func(b []byte) (int, error) {
		n, err := from.Read(b)
		if n > 0 {
			s.keepAlive()
		}
		return n, err
	})
}

// scanEvents yields the data of each non-empty server-sent event, including an unterminated last one. If reading fails
// or an event exceeds maxBytes, it ends by yielding "".
func scanEvents(from io.Reader, maxBytes int) iter.Seq[string] {
	return func(yield func(string) bool) {
		events := sse.NewReader(from, maxBytes)
		for {
			data, err := events.Next()
			if data != "" && !yield(data) {
				return
			}

			if errors.Is(err, io.EOF) {
				return
			}
			if err != nil {
				yield("")
				return
			}
		}
	}
}
