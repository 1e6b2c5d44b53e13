// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/sse"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

var errSendTimeout = errors.New("no response within --send-timeout")

// verdict is what a response proves about the message. The zero value proves nothing.
type verdict struct {
	wire.Result

	// binding is what the table stores if the agent accepted the message.
	binding dedup.Outcome
	// failure is the agent's error, if it returned one that leaves the message in doubt.
	failure *agentError
}

// forward sends the message to the agent, and records the outcome before the client gets the response.
func (c *call) forward(ctx context.Context) (*response, error) {
	// If this process was paused, another replica may have taken over the row.
	if !c.ticket.IsHeld() {
		return nil, errInProgress
	}
	c.inDoubtSince.Remove(c.key)

	// The refusal has to follow the claim, because it would be false for a copy of an accepted message.
	c.sendOpen = c.drain.beginSend(c.taskID != "")
	if !c.sendOpen {
		c.forgetMessage(ctx)
		return nil, errAgentRestarting
	}

	resp, v, err := c.exchange(ctx)
	if v.Code == "UnsupportedOperation" {
		c.metrics.countUnsupported(c.key.Principal)
	}

	switch v.Outcome {
	case wire.Accepted:
		c.result = resultFirst
		return resp, c.bind(ctx, v.binding)

	case wire.NotSent, wire.WrongEndpoint, wire.Refused, wire.Unauthorized:
		c.forgetMessage(ctx)
		return resp, err

	default:
		c.result = resultInDoubt
		c.log().Warn("A message is in doubt", "reason", v.Code, "error", err)
		return c.recoverForwarded(ctx, resp, v.failure)
	}
}

// forgetMessage removes a message that has had no effect from the table, so that a retry is forwarded.
func (c *call) forgetMessage(ctx context.Context) {
	c.result = resultReleased
	if err := c.ticket.ForgetMessage(ctx); err != nil {
		c.log().Warn("Can't forget a refused message; a retry will cause a lookup", "error", err)
	}
}

// endSend tells the drain that the response to a forwarded message, or its stream, is over.
func (c *call) endSend() {
	if c.sendOpen {
		c.drain.endSend()
	}
}

// exchange sends the message and reads the response. It reads a stream up to the first result or error.
// The verdict is valid even if there is an error.
func (c *call) exchange(ctx context.Context) (resp *response, v verdict, err error) {
	defer c.observeUpstream(c.method, time.Now())

	ctx, cancel := context.WithCancelCause(ctx)
	timeout := time.AfterFunc(c.SendTimeout, func() { cancel(errSendTimeout) })
	defer timeout.Stop()

	resp, v, err = c.roundTrip(ctx)
	if err != nil || resp.rest == nil {
		cancel(nil)
		return resp, v, err
	}

	resp.rest = c.drainOnClose(ctx, cancel, resp.rest)
	return resp, v, nil
}

// roundTrip is the part of exchange that runs under the send timeout.
func (c *call) roundTrip(ctx context.Context) (*response, verdict, error) {
	var connected atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { connected.Store(true) }}

	req := c.out.Clone(httptrace.WithClientTrace(ctx, trace))
	req.Header.Set("Accept-Encoding", "identity")
	// net/http sends an in-memory body together with the header. Without GetBody, it can't retry the request.
	req.Body = io.NopCloser(strings.NewReader(c.body))
	req.GetBody = nil

	raw, err := c.messageTransport.RoundTrip(req)
	if err != nil && !connected.Load() {
		return nil, verdict{Result: wire.Result{Outcome: wire.NotSent}}, err
	}
	if err != nil {
		return nil, verdict{}, err
	}

	if raw.StatusCode == http.StatusOK && isEventStream(raw.Header) {
		head, v, err := c.readStreamHead(ctx, raw.Body)
		if err != nil {
			return nil, verdict{}, errors.Join(err, raw.Body.Close())
		}
		return &response{status: raw.StatusCode, header: raw.Header, body: head, rest: raw.Body}, v, nil
	}

	resp, err := c.readResponse(ctx, raw)
	if err != nil {
		return nil, verdict{}, err
	}
	return resp, c.confirmRefusal(ctx, resp, c.classify(resp)), nil
}

// withoutKeepAlive returns a transport that is safe for messages. A pooled connection isn't: if the agent closes it
// just as it is reused, the message is in doubt, and if the proxy closes it later, Gemini CLI 0.25 aborts the task.
func withoutKeepAlive(pooled *http.Transport) *http.Transport {
	singleUse := pooled.Clone()
	singleUse.DisableKeepAlives = true
	return singleUse
}

// readStreamHead reads events up to the first result or error, and returns all the bytes that it consumed.
func (c *call) readStreamHead(ctx context.Context, stream io.Reader) (string, verdict, error) {
	var head strings.Builder
	reserving := &reservingReader{
		Reader:  stream,
		reserve: func() error { return c.responseMemory.growTo(ctx, c.MaxResponse) },
	}
	events := sse.NewReader(io.TeeReader(io.LimitReader(reserving, c.MaxResponse), &head), int(c.MaxResponse))

	for {
		event, err := events.Next()
		if err != nil {
			return "", verdict{}, err
		}

		// VoltAgent begins its data with a record separator (RFC 7464).
		event = strings.TrimLeft(event, " \x1E")

		v := c.classify(&response{status: http.StatusOK, body: event})
		if v.Outcome != wire.Ambiguous || hasError(event) {
			c.trimResponseMemory(head.Len())
			return head.String(), v, nil
		}
	}
}

// drainOnClose wraps a stream so that Close reads it to the end, because VoltAgent stops a task when its stream is
// closed. Draining stops at shutdown, or SendTimeout after the client disconnects. cancel must end ctx and the stream.
func (c *call) drainOnClose(ctx context.Context, cancel context.CancelCauseFunc, stream io.ReadCloser) io.ReadCloser {
	context.AfterFunc(c.out.Context(), func() {
		select {
		case <-ctx.Done():
		case <-c.running.Done():
		case <-time.After(c.SendTimeout):
		}
		cancel(nil)
	})

	drain := func() error {
		defer cancel(nil)
		_, err := io.Copy(io.Discard, stream)
		return errors.Join(err, stream.Close())
	}
	return readCloser{Reader: stream, close: drain}
}

// classify returns the verdict on a response body or a stream event.
func (c *call) classify(resp *response) verdict {
	result, reply := agentclient.ClassifyForwarded(c.messageID, c.rpcID, c.legacy, resp.status, resp.header, resp.body)

	v := verdict{Result: result, binding: dedup.Outcome{Message: []byte(reply)}}
	if result.Task != nil {
		v.binding = dedup.Outcome{TaskID: a2a.TaskID(result.Task.ID)}
	}
	if result.Outcome == wire.Ambiguous {
		v.failure = parseAgentError(resp.body)
	}
	return v
}

// confirmRefusal returns v, unless the agent may have raised the refusal in resp after its work. To find out, it pings
// the agent with the sender's credentials.
func (c *call) confirmRefusal(ctx context.Context, resp *response, v verdict) verdict {
	// After InProgress, the message stays in the table anyway.
	if !v.Unconfirmed || v.Outcome == wire.InProgress {
		return v
	}

	client, err := c.newAgentClient(func(*response) {})
	if err != nil {
		return verdict{}
	}
	defer client.Close()

	v.Result = client.ConfirmRefusal(ctx, v.Result)
	if v.Outcome == wire.Ambiguous {
		v.failure = parseAgentError(resp.body)
	}
	return v
}
