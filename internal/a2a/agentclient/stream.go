// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2apb/v1"
	"github.com/tidwall/gjson"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/delegation-dev/delegation-operator/internal/a2a/decode"
	"github.com/delegation-dev/delegation-operator/internal/a2a/sse"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

const (
	// streamIdle is how long a stream may be silent. It exceeds the 15 to 60 seconds after which servers and proxies
	// commonly send a keep-alive comment or close the connection.
	streamIdle = 2 * time.Minute
	// maxEventBytes limits an event, because streams reserve no memory. The rest of a larger event is skipped.
	maxEventBytes = maxFreeBytes
	// maxSkippedBytes ends a stream whose event doesn't end.
	maxSkippedBytes = 4 * maxResponseBytes
)

// Subscribe streams a task's events (A2A 1.0, section 3.1.6) until ctx is done, the client is closed or the stream
// ends. It calls notify when the stream opens, and for every event. An event is only a hint to poll the task:
// streams lose, repeat and reorder events, and may end cleanly while the task is still running.
//
// The outcome is Accepted if a stream was opened, with an empty code if it also ended cleanly. Any other outcome is the
// agent's error, before or on the stream. Absent is unreliable: agents also report it for tasks that aren't running.
func (c *Client) Subscribe(ctx context.Context, taskID string, notify func(wire.Event)) wire.Result {
	req, err := c.encode(ctx, &a2a.SubscribeToTaskRequest{ID: a2a.TaskID(taskID)})
	if err != nil {
		return classifyEncodingError(err)
	}

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stopWatchingClose := context.AfterFunc(c.closed, func() { cancel(nil) })
	defer stopWatchingClose()
	idle := time.AfterFunc(streamIdle, func() { cancel(context.DeadlineExceeded) })
	defer idle.Stop()

	req.stream = &stream{
		notify:    notify,
		keepAlive: func() { idle.Reset(streamIdle) },
	}
	req.id = "" // events are only hints, so their ids aren't checked
	req.header.Set("Accept", "text/event-stream, application/json")
	req.header.Set("Accept-Encoding", "identity") // a compressor may buffer events

	result := c.send(ctx, req, acceptAnyResult)
	if result.Code == wire.CodeEndpointNotFound && req.path != "" {
		// For HTTP+JSON the SDKs use POST, but the specification uses GET.
		req.method = http.MethodGet
		req.body = nil
		result = c.send(ctx, req, acceptAnyResult)
	}

	if req.stream.opened && result.Outcome == wire.Ambiguous {
		result = wire.Result{Outcome: wire.Accepted, Code: wire.CodeResponseTruncated}
	}
	if ctx.Err() != nil {
		result.Code = cancellationCode(ctx)
	}

	return markAbsent(result)
}

// stream receives the events of one subscription.
type stream struct {
	// notify passes an event to the subscriber.
	notify func(wire.Event)
	// keepAlive resets the idle timeout.
	keepAlive func()
	// opened is true once the agent has accepted the subscription.
	opened bool
}

// receiveHTTP reads server-sent events, and returns the body to classify: the first event that isn't a result, or an
// empty result if the stream ends cleanly.
func (s *stream) receiveHTTP(req *request, body io.Reader) string {
	s.opened = true
	s.notify(wire.Event{})

	events := sse.NewReader(s.reader(body), maxEventBytes)
	for {
		data, err := events.Next()
		if errors.Is(err, sse.ErrTooLarge) {
			err = s.skipEvent(events, data)
			data = ""
		}

		if data != "" {
			payload := parseBody(req, response{status: http.StatusOK, body: data}).payload
			if !payload.Exists() {
				return data
			}

			event := decode.Event(payload)
			event.Bytes = len(data)
			s.notify(event)
		}

		if errors.Is(err, io.EOF) {
			return "{}"
		}
		if err != nil {
			return ""
		}
	}
}

// skipEvent keeps the stream open after an oversized event, because opening another would send the whole task again.
func (s *stream) skipEvent(events *sse.Reader, beginning string) error {
	skipped, err := events.Skip(maxSkippedBytes)

	event := decode.Event(gjson.Parse(beginning))
	event.Bytes = len(beginning) + skipped
	event.IsOversized = true
	s.notify(event)

	return err
}

// receiveGRPC reads events, and returns the status that ended the stream, or nil if it ended cleanly.
func (s *stream) receiveGRPC(call grpc.ClientStream) error {
	// If there is no header, RecvMsg returns the error.
	header, _ := call.Header()
	if header != nil {
		s.opened = true
		s.notify(wire.Event{})
	}

	for {
		var event a2apb.StreamResponse
		err := call.RecvMsg(&event)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}

		s.notify(readGRPCEvent(&event))
	}
}

func readGRPCEvent(event *a2apb.StreamResponse) wire.Event {
	state := cmp.Or(event.GetStatusUpdate().GetStatus(), event.GetTask().GetStatus()).GetState()
	isRunning := state == a2apb.TaskState_TASK_STATE_WORKING || state == a2apb.TaskState_TASK_STATE_SUBMITTED
	isArtifact := event.GetArtifactUpdate() != nil

	return wire.Event{Bytes: proto.Size(event), IsArtifact: isArtifact, MaySettle: !isRunning && !isArtifact}
}

// reader returns a reader that resets the idle timeout whenever bytes arrive.
func (s *stream) reader(from io.Reader) io.Reader {
	return readerFunc(func(b []byte) (int, error) {
		n, err := from.Read(b)
		if n > 0 {
			s.keepAlive()
		}
		return n, err
	})
}
