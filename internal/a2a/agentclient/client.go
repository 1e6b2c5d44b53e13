// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package agentclient calls A2A agents. The methods of Client make a request (encode.go), exchange it over HTTP or gRPC
// (exchange.go, grpc.go), judge what the response proves (judge.go) and decode the result (decode.go). FetchCard and
// SelectInterface find out where an agent is and which protocol it speaks.
//
// Agents are read with tolerance and judged strictly: whatever a response doesn't prove is Ambiguous.
package agentclient

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/tidwall/gjson"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// Network is how connections are made.
type Network = egress.Network

// Config describes an agent.
type Config struct {
	Network
	// Interface is the endpoint. An empty binding means JSONRPC, and an empty version 1.0.
	Interface v1alpha1.AgentInterface
	// Authorize sets the credentials on a request to the endpoint; nil for none. Only its headers are used.
	Authorize func(*http.Request) error
	// Renew gets the headers of a request that was answered with 401 and reports whether Authorize has others now. If so,
	// the request is made once more, a message too: the agent did not take one that it answered with 401. nil means never.
	Renew func(rejected http.Header) bool
	// Header is sent with every request. Its values aren't confidential, so they stay in responses.
	Header http.Header
	// Secrets returns what is removed from responses, like the credentials that Authorize sets; nil for nothing more.
	Secrets func() []string
	// History is shared by the clients that follow each other at one agent; nil for a history of this client alone.
	History *SecretHistory
	// Deduplicates says that the agent promised to. Then the messageId is sent as Idempotency-Key too, for proxies.
	Deduplicates bool
	// SessionHeader is the header that carries CallOptions.Session; empty for none.
	SessionHeader string
	// Extensions are the URIs of the protocol extensions that every request activates.
	Extensions []string
	// Transport replaces Network for HTTP calls other than messages; usually nil.
	Transport http.RoundTripper
	// Now is the clock for deadlines and Retry-After dates; nil for time.Now.
	Now func() time.Time
}

// Client calls one agent. Its methods may be called concurrently, and each is bounded by its context only.
type Client struct {
	config Config
	url    *url.URL
	// calls has the connections of calls that may be repeated. A message gets a connection of its own.
	calls *http.Transport
	// closed ends the streams.
	closed context.Context
	close  context.CancelFunc
	// historyStep and pageStep say how much of a history and of a listing the agent returns: see lookup.go.
	historyStep, pageStep *atomic.Int32
	// options apply to every call. See With.
	options CallOptions
}

// CallOptions are the settings that differ between the callers of a shared Client.
type CallOptions struct {
	// Session is sent in Config.SessionHeader, unless either is empty.
	Session string
	// Reservation is acquired before a large response is read. If nil, only the size of each response is limited.
	Reservation *Reservation
}

// With returns a view of c whose calls use the given options instead of c's. The view is cheap: it shares its
// connections, and the limits learned from the agent, with c. Closing either closes both.
func (c *Client) With(options CallOptions) *Client {
	view := *c
	view.options = options
	return &view
}

// New returns a client for one endpoint. It makes no connection. An error says why the endpoint can't be called.
func New(c Config) (*Client, error) {
	endpoint, u, err := normalizeEndpoint(c.Interface)
	if err != nil {
		return nil, fmt.Errorf("not a usable endpoint: %w", err)
	}
	c.Interface = endpoint
	if c.Now == nil {
		c.Now = time.Now
	}
	if c.Secrets == nil {
		c.Secrets = func() []string { return nil }
	}
	if c.History == nil {
		c.History = &SecretHistory{}
	}
	client := &Client{config: c, url: u, calls: c.NewTransport(), historyStep: &atomic.Int32{}, pageStep: &atomic.Int32{}}
	client.closed, client.close = context.WithCancel(context.Background())
	return client, nil
}

// Close ends the streams and drops idle connections. Other calls that are out end as usual.
func (c *Client) Close() {
	c.close()
	c.calls.CloseIdleConnections()
}

// SendMessage sends an attempt's message (A2A 1.0, section 3.1.1) and asks the agent to respond immediately. No byte is
// sent after the attempt's deadline, and the call ends then unless its response waits for a Reservation.
// Accepted comes with a Task or a Response.
func (c *Client) SendMessage(
	ctx context.Context, token record.Token, req *a2a.SendMessageRequest, options SendOptions,
) wire.Result {
	if token.Deadline().IsZero() {
		return notBuilt(errors.New("the attempt is not in the journal"))
	}
	return c.sendMessage(ctx, token.Deadline(), req, options)
}

// SendOptions are the settings of one SendMessage call.
type SendOptions struct {
	// OnWritten is for large messages, which must not stay in memory while the agent works. If it is set, the client
	// drops its references to the parts and the encoded body once the request is written, and then calls OnWritten.
	// The caller must drop its own references too. Such a request can't be repeated with renewed credentials.
	//
	// OnWritten may be called on another goroutine, after SendMessage has returned, or never.
	OnWritten func()
}

// SendWithoutJournal is SendMessage for the test messages of a probe, which belong to no Delegation.
func (c *Client) SendWithoutJournal(ctx context.Context, deadline time.Time, req *a2a.SendMessageRequest) wire.Result {
	return c.sendMessage(ctx, deadline, req, SendOptions{})
}

func (c *Client) sendMessage(
	ctx context.Context, deadline time.Time, req *a2a.SendMessageRequest, options SendOptions,
) wire.Result {
	if req == nil || req.Message == nil {
		return notBuilt(errors.New("the request holds no message"))
	}
	out, config := *req, ptr.Deref(req.Config, a2a.SendMessageConfig{})
	config.ReturnImmediately = true
	out.Config = &config
	encoded, err := c.encode(ctx, &out)
	if err != nil {
		return classifyEncodingError(err)
	}
	encoded.deadline, encoded.pushToken = deadline, ptr.Deref(config.PushConfig, a2a.PushConfig{}).Token
	encoded.onWritten = options.OnWritten

	// Any use of req below this point would keep its parts in memory until the agent responds.
	sent := &a2a.Message{ID: req.Message.ID, TaskID: req.Message.TaskID, ContextID: req.Message.ContextID}
	ex := c.send(ctx, encoded, func(result gjson.Result) wire.Result {
		return decodeSendResult(result, sent)
	})
	if ex.DirectMessage != nil && ex.Task != nil {
		return c.chooseTaskOrMessage(ctx, ex)
	}
	return ex
}

// chooseTaskOrMessage returns either the task or the message of a response that has both. If the task exists, its
// result is still to come. But some SDKs put an id into each message, and keep no task: then the message is the result.
func (c *Client) chooseTaskOrMessage(ctx context.Context, ex wire.Result) wire.Result {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	now := c.GetTask(ctx, ex.Task.ID)
	hasResults := now.Task != nil && len(now.Task.Artifacts)+now.Task.MoreArtifacts+len(now.Task.MessageParts) > 0
	switch {
	case now.Outcome == wire.Absent, now.Outcome == wire.Refused, now.Code == wire.CodeEndpointNotFound,
		now.Outcome == wire.Accepted && now.Task.State == v1alpha1.TaskStateCompleted && !hasResults:
		ex.Task = nil
		return ex
	case now.Outcome == wire.Accepted:
		return now
	}
	ex.DirectMessage, ex.DirectMessageParts = nil, nil // the task will be polled
	return ex
}

// GetTask reads a task with its history and artifacts (A2A 1.0, section 3.1.3). Absent says that the agent doesn't have
// it. If the response is too large to be read, the task comes without results, as the agent lists it.
func (c *Client) GetTask(ctx context.Context, taskID string) wire.Result {
	ex := c.askForHistory(func(length *int) wire.Result {
		return c.callTask(ctx, taskID, &a2a.GetTaskRequest{ID: a2a.TaskID(taskID), HistoryLength: length})
	})
	if ex.Code == wire.CodeResponseTooLarge {
		return c.getListedTask(ctx, taskID, ex)
	}
	return ex
}

// Ping makes a cheap request that changes nothing, to find out whether the agent is up. See Exchange.ServerResponded. It
// asks for a task that doesn't exist, since every agent has GetTask, and no gateway can respond in its place.
func (c *Client) Ping(ctx context.Context) wire.Result {
	return markAbsent(c.call(ctx, &a2a.GetTaskRequest{ID: PingTaskID}, acceptAnyResult))
}

// PingTaskID is the task that Ping asks for. Some agents accept only UUIDs.
const PingTaskID = "00000000-0000-0000-0000-000000000000"

// CancelTask asks the agent to cancel a task (A2A 1.0, section 3.1.5).
//   - Accepted comes with the task as it is now, which need not be canceled yet.
//   - Refused with the code TaskNotCancelable says that it has ended, and comes with the task if the agent shows it.
//   - Absent says that the agent doesn't have it.
//   - Ambiguous with the code TaskNotCancelable says that the task goes on: ask again.
func (c *Client) CancelTask(ctx context.Context, taskID string) wire.Result {
	ex := c.callTask(ctx, taskID, &a2a.CancelTaskRequest{ID: a2a.TaskID(taskID)})
	if ex.Outcome != wire.Refused || ex.Code != wire.CodeTaskNotCancelable {
		return ex
	}
	// Agents on the Go SDK also refuse while they work on the step that led to a question. The task itself decides.
	now := c.GetTask(ctx, taskID)
	switch {
	case now.Outcome == wire.Absent:
		return now
	case now.Outcome == wire.Refused:
		return ex
	case now.Outcome == wire.Accepted && now.Task.State.Terminal():
		ex.Task = now.Task
		return ex
	case now.Outcome == wire.Accepted:
		now.Detail = "it is in the state " + string(now.Task.State)
	}
	return ambiguous(ex.Code, ex.Detail+"; GetTask: "+now.Detail)
}

// callTask makes a call about one task that returns this task.
func (c *Client) callTask(ctx context.Context, taskID string, params any) wire.Result {
	decode := func(result gjson.Result) wire.Result { return decodeTaskResult(result, taskID) }
	return markAbsent(c.call(ctx, params, decode))
}

// markAbsent turns "task not found" into Absent. Only a call about one task may: in a listing it proves nothing.
func markAbsent(ex wire.Result) wire.Result {
	if ex.Outcome == wire.Refused && ex.Code == wire.CodeTaskNotFound {
		ex.Outcome = wire.Absent
	}
	return ex
}

// CreatePushConfig asks the agent to push the changes of a task (A2A 1.0, section 3.1.7). It replaces a configuration
// of the same id. Refused with the code PushNotificationNotSupported says that the agent never pushes.
func (c *Client) CreatePushConfig(ctx context.Context, taskID string, config *a2a.PushConfig) wire.Result {
	params := *config
	params.TaskID = a2a.TaskID(taskID)
	return c.call(ctx, &params, acceptAnyResult)
}

// DeletePushConfig removes a push configuration (A2A 1.0, section 3.1.10). Any result counts as Accepted.
func (c *Client) DeletePushConfig(ctx context.Context, taskID, id string) wire.Result {
	return c.call(ctx, &a2a.DeleteTaskPushConfigRequest{TaskID: a2a.TaskID(taskID), ID: id}, acceptAnyResult)
}

func acceptAnyResult(gjson.Result) wire.Result { return wire.Result{Outcome: wire.Accepted} }

// decodeFunc decodes the result of a response.
type decodeFunc func(result gjson.Result) wire.Result

// call makes a call that may be repeated. The params are one of the SDK's request types.
func (c *Client) call(ctx context.Context, params any, decode decodeFunc) wire.Result {
	req, err := c.encode(ctx, params)
	if err != nil {
		return classifyEncodingError(err)
	}
	return c.send(ctx, req, decode)
}

// send sends a request, judges the response and decodes the result if there is one. All calls go through here.
func (c *Client) send(ctx context.Context, req *request, decode decodeFunc) (ex wire.Result) {
	defer recoverDecoding(ctx, &ex)
	ctx, memory, cancel := newResponseBudget(ctx, c.options.Reservation)
	defer cancel()
	if req.isMessage() {
		memory.limitTime(req.deadline.Sub(c.config.Now()))
	}

	resp := c.exchange(ctx, req, memory)
	result, ex := classifyResponse(req, resp, c.config.Now())
	if c.renewCredentials(ex, resp.credentials) && req.onWritten == nil {
		resp = c.exchange(ctx, req, memory)
		result, ex = classifyResponse(req, resp, c.config.Now())
	}
	if ex.Outcome != wire.Accepted {
		return ex
	}
	decoded := decode(result)
	if resp.tooLarge {
		return dropPartialResults(decoded)
	}
	if secrets := c.config.History.list(minSecret); secrets != nil {
		maskAcrossParts(&decoded, secrets)
	}
	return decoded
}

// recoverDecoding turns a panic into an outcome, so that one agent's response can't end the calls to other agents.
func recoverDecoding(ctx context.Context, ex *wire.Result) {
	if p := recover(); p != nil {
		log.FromContext(ctx).Error(fmt.Errorf("panic: %T", p), "A response can't be decoded", "stack", string(debug.Stack()))
		*ex = ambiguous(wire.CodeInvalidResponse, "the response can't be decoded")
	}
}

// ambiguous is the outcome of a call that proved nothing.
func ambiguous(code, detail string) wire.Result {
	return wire.Result{Outcome: wire.Ambiguous, Code: code, Detail: textutil.CleanLine(detail)}
}
