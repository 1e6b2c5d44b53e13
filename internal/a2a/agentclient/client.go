// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package agentclient calls A2A agents.
//
// Each method of [Client] makes a call over HTTP or gRPC, and returns what the response proves, together with its
// decoded result. FetchCard and SelectInterface discover the endpoint and the protocol of an agent.
//
// Responses are parsed leniently but classified strictly: unless a response proves an outcome, it is Ambiguous.
package agentclient

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/tidwall/gjson"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/decode"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/ratelimit"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// PingTaskID is the task that Ping asks for. It is a UUID for the sake of agents that validate task ids.
const PingTaskID = "00000000-0000-0000-0000-000000000000"

// taskCheckTimeout bounds a GetTask call that completes the response to a message.
const taskCheckTimeout = 10 * time.Second

// Network configures how connections are made.
type Network = egress.Network

// Config describes an agent.
type Config struct {
	Network

	// Interface is the endpoint. The binding defaults to JSONRPC, and the version to 1.0.
	Interface v1alpha1.AgentInterface

	// Authorize, if set, adds the credentials to a request for the endpoint. Only the request's headers are used.
	Authorize func(*http.Request) error

	// Renew, if set, is called with the credentials that got a 401, and reports whether Authorize now has new ones.
	// If so, the request is repeated once. A message is only repeated if the response proves that it wasn't accepted.
	Renew func(rejected http.Header) bool

	// Suspect, if set, is called with the credentials that got a 403. The request isn't repeated.
	Suspect func(forbidden http.Header)

	// Header is sent with every request. Its values aren't confidential, so they aren't redacted from responses.
	Header http.Header

	// Secrets, if set, returns values to redact from responses in addition to the credentials that Authorize sets.
	Secrets func() []string

	// History is shared by the successive clients of one agent. It defaults to a new, empty history.
	History *SecretHistory

	// Deduplicates is true if the agent deduplicates messages. The messageId is then also sent in the Idempotency-Key
	// header, for proxies.
	Deduplicates bool

	// Blocking asks the agent to hold its response to a message until the task ends or asks. It is part of the request's
	// configuration and not of the message, so it may differ in a replay.
	Blocking bool

	// SessionHeader, if set, is the header that carries CallOptions.Session.
	SessionHeader string

	// Extensions are the URIs of the protocol extensions that every request activates.
	Extensions []string

	// SingleTextPart is true if the agent keeps only one text part of a message, so that the texts have to be joined.
	SingleTextPart bool

	// Transport, if set, replaces Network for HTTP calls other than SendMessage.
	Transport http.RoundTripper

	// Now is the clock for deadlines and Retry-After dates. It defaults to time.Now.
	Now func() time.Time
}

// CallOptions are the settings that differ between the callers of a shared Client.
type CallOptions struct {
	// Session is sent in Config.SessionHeader, unless either is empty.
	Session string

	// Confidential is true if an error may quote content or credentials that its readers aren't allowed to see. The
	// agent's error text is then cut at its first bracket.
	Confidential bool

	// Secrets are redacted from responses like credentials. They are values that messages have taken from Secrets.
	Secrets []string

	// Transcript makes GetTask return the task's conversation too.
	Transcript bool

	// Reservation is acquired before a large response is read. If nil, only the size of each response is limited.
	Reservation *Reservation

	// RateLimit counts each request against the agent's rate limit, and is told of each 429. If it is set, the calls
	// must not be concurrent. If nil, there is no limit.
	RateLimit *ratelimit.Caller
}

// SendOptions are the settings of one SendMessage call.
type SendOptions struct {
	// OnWritten is for large messages, which must not stay in memory while the agent works. If it is set, the client
	// drops its references to the parts and the encoded body once the request is written, and then calls OnWritten.
	// The caller must drop its own references too. Such a request can't be repeated with renewed credentials.
	//
	// OnWritten may be called on another goroutine, after SendMessage has returned, or never.
	OnWritten func()

	// Wait, if set, lets the call outlast the attempt's deadline.
	Wait *ResponseWait

	// NotAfter, if set, is the time from which no request begins. The result is then NotSent.
	NotAfter time.Time
}

// Client calls one agent. It is safe for concurrent use. It has no default timeout, so callers set one in the context.
type Client struct {
	config  Config
	options CallOptions
	url     *url.URL

	// calls pools the connections of idempotent calls. Each message gets a connection of its own.
	calls *http.Transport

	// closed is canceled by close, which ends all streams.
	closed context.Context
	close  context.CancelFunc

	// historyLengthIndex is the index of the entry in historyLengths that works for this agent.
	historyLengthIndex *atomic.Int32
	// pageSizeIndex is the index of the entry in pageSizes that works for this agent.
	pageSizeIndex *atomic.Int32
	// listingRefusedAt is when the agent last refused to list its tasks. It holds nil if it has listed them since.
	listingRefusedAt *atomic.Pointer[time.Time]
}

// New returns a client for one endpoint, without connecting to it. It fails if the endpoint is invalid or unsupported.
func New(config Config) (*Client, error) {
	endpoint, endpointURL, err := normalizeEndpoint(config.Interface)
	if err != nil {
		return nil, fmt.Errorf("not a usable endpoint: %w", err)
	}
	config.Interface = endpoint

	if config.Now == nil {
		config.Now = time.Now
	}
	if config.Secrets == nil {
		config.Secrets = func() []string { return nil }
	}
	if config.History == nil {
		config.History = &SecretHistory{}
	}

	closed, cancel := context.WithCancel(context.Background())
	return &Client{
		config:             config,
		url:                endpointURL,
		calls:              config.NewTransport(),
		closed:             closed,
		close:              cancel,
		historyLengthIndex: &atomic.Int32{},
		pageSizeIndex:      &atomic.Int32{},
		listingRefusedAt:   &atomic.Pointer[time.Time]{},
	}, nil
}

// With returns a view of c whose calls use the given options instead of c's. The view is cheap: it shares its
// connections, and the limits learned from the agent, with c. Closing either closes both.
func (c *Client) With(options CallOptions) *Client {
	view := *c
	view.options = options
	return &view
}

// WithTimeout returns a context that limits the duration of c's calls, not counting their waits for the rate limit.
func (c *Client) WithTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	return c.options.RateLimit.WithTimeout(ctx, timeout)
}

// Close ends all streams and closes idle connections. Other calls in flight complete normally.
func (c *Client) Close() {
	c.close()
	c.calls.CloseIdleConnections()
}

// SendMessage sends the message of a journaled attempt (A2A 1.0, section 3.1.1). It doesn't modify req.
// An Accepted result has either a Task or a DirectMessage.
//
// No byte of the message is sent after the attempt's deadline. The call ends then too, unless options.Wait applies or
// the response waits for a Reservation.
func (c *Client) SendMessage(
	ctx context.Context, token record.Token, req *a2a.SendMessageRequest, options SendOptions,
) wire.Result {
	if token.Deadline().IsZero() {
		return notBuilt(errors.New("the attempt is not in the journal"))
	}

	return c.sendMessage(ctx, token.Deadline(), req, options)
}

// SendWithoutJournal is SendMessage for the test messages of a probe, which belong to no Delegation.
func (c *Client) SendWithoutJournal(ctx context.Context, deadline time.Time, req *a2a.SendMessageRequest) wire.Result {
	return c.sendMessage(ctx, deadline, req, SendOptions{})
}

func (c *Client) sendMessage(
	ctx context.Context, deadline time.Time, req *a2a.SendMessageRequest, options SendOptions,
) wire.Result {
	if req == nil || req.Message == nil {
		return notBuilt(errors.New("the request contains no message"))
	}

	config := ptr.Deref(req.Config, a2a.SendMessageConfig{})
	config.ReturnImmediately = !c.config.Blocking
	params := *req
	params.Config = &config
	if c.config.SingleTextPart {
		params.Message = withSingleTextPart(req.Message)
	}

	encoded, err := c.encode(ctx, &params)
	if err != nil {
		return classifyEncodingError(err)
	}
	encoded.messageID = req.Message.ID
	encoded.deadline = deadline
	encoded.notAfter = options.NotAfter
	encoded.wait = options.Wait
	encoded.onWritten = options.OnWritten

	// Copy the ids. Any later use of req would keep its parts in memory until the agent responds.
	sent := &a2a.Message{ID: req.Message.ID, TaskID: req.Message.TaskID, ContextID: req.Message.ContextID}

	result := c.send(ctx, encoded, func(payload gjson.Result) wire.Result {
		return decode.SendResult(payload, sent)
	})
	if result.DirectMessage != nil && result.Task != nil {
		return c.chooseTaskOrMessage(ctx, result)
	}
	if result.Task != nil && result.Task.Truncated {
		return c.completeTruncatedResponse(ctx, result)
	}

	return result
}

// chooseTaskOrMessage resolves a direct message that names a task. If the task exists, the real result is still to
// come. But some SDKs put a taskId into every message without keeping a task, and then the message is the result. See
// TestSendMessage_replyNamesTask.
func (c *Client) chooseTaskOrMessage(ctx context.Context, result wire.Result) wire.Result {
	ctx, cancel := c.WithTimeout(ctx, taskCheckTimeout)
	defer cancel()

	polled := c.GetTask(ctx, result.Task.ID)
	if isPlaceholderTask(polled) {
		result.Task = nil
		return result
	}
	if polled.Outcome == wire.Accepted {
		return polled
	}

	// The check was inconclusive. Keep the task, so that it is polled again.
	result.DirectMessage = nil
	result.DirectMessageParts = nil
	return result
}

// isPlaceholderTask reports whether a GetTask result shows that polling the task will never yield any output.
func isPlaceholderTask(polled wire.Result) bool {
	if polled.Outcome == wire.Accepted {
		task := polled.Task
		outputs := len(task.Artifacts) + task.MoreArtifacts + len(task.MessageParts)
		return task.State == v1alpha1.TaskStateCompleted && outputs == 0
	}

	return polled.Outcome == wire.Absent || polled.Outcome == wire.Refused || polled.Code == wire.CodeEndpointNotFound
}

// Ping checks whether the agent is up; see [wire.Result.ServerResponded]. It asks for a task that doesn't exist. That
// is cheap and has no side effects, every agent implements GetTask, and no gateway can answer on the agent's behalf.
func (c *Client) Ping(ctx context.Context) wire.Result {
	req, err := c.encode(ctx, &a2a.GetTaskRequest{ID: PingTaskID})
	if err != nil {
		return classifyEncodingError(err)
	}
	req.ping = true

	return markAbsent(c.send(ctx, req, acceptAnyResult))
}

// CancelTask asks the agent to cancel a task (A2A 1.0, section 3.1.5). Notable outcomes are:
//   - Accepted, with the current task, which may not be canceled yet.
//   - Refused with the code TaskNotCancelable, if the task has ended. The task is included if the agent returns it.
//   - Ambiguous with the code TaskNotCancelable, if the task may still be running. The caller should retry.
//   - Absent, if the agent doesn't have the task.
func (c *Client) CancelTask(ctx context.Context, taskID string) wire.Result {
	result := c.callTask(ctx, taskID, &a2a.CancelTaskRequest{ID: a2a.TaskID(taskID)})
	if result.Outcome == wire.Refused && result.Code == wire.CodeTaskNotCancelable {
		return c.verifyNotCancelable(ctx, taskID, result)
	}

	return result
}

// verifyNotCancelable checks a refusal to cancel against the task's state. Agents built on the Go SDK also refuse while
// they finish the step that led to a question. See TestCancelTask_notCancelable.
func (c *Client) verifyNotCancelable(ctx context.Context, taskID string, refusal wire.Result) wire.Result {
	polled := c.GetTask(ctx, taskID)
	if polled.Outcome == wire.Absent {
		return polled
	}
	if polled.Outcome == wire.Refused {
		return refusal
	}
	if polled.Outcome != wire.Accepted {
		return ambiguous(refusal.Code, refusal.Detail+"; GetTask: "+polled.Detail)
	}

	if !polled.Task.State.Terminal() {
		return ambiguous(refusal.Code, refusal.Detail+"; GetTask: it is in the state "+string(polled.Task.State))
	}

	refusal.Task = polled.Task
	return refusal
}

// CreatePushConfig registers for a task's push notifications (A2A 1.0, section 3.1.7), replacing any configuration with
// the same id. An agent that never pushes refuses with the code PushNotificationNotSupported.
func (c *Client) CreatePushConfig(ctx context.Context, taskID string, config *a2a.PushConfig) wire.Result {
	params := *config
	params.TaskID = a2a.TaskID(taskID)

	return c.call(ctx, &params, acceptAnyResult)
}

// DeletePushConfig removes a push configuration (A2A 1.0, section 3.1.10). Any result counts as Accepted.
func (c *Client) DeletePushConfig(ctx context.Context, taskID, id string) wire.Result {
	return c.call(ctx, &a2a.DeleteTaskPushConfigRequest{TaskID: a2a.TaskID(taskID), ID: id}, acceptAnyResult)
}

// callTask makes a call that names one task and returns it.
func (c *Client) callTask(ctx context.Context, taskID string, params any) wire.Result {
	req, err := c.encode(ctx, params)
	if err != nil {
		return classifyEncodingError(err)
	}
	req.taskID = taskID

	result := c.send(ctx, req, func(payload gjson.Result) wire.Result {
		if c.options.Transcript {
			return decode.TaskWithTranscript(payload, taskID)
		}
		return decode.TaskResult(payload, taskID)
	})

	return markAbsent(result)
}

// call makes an idempotent call. params is one of the SDK's request types.
func (c *Client) call(ctx context.Context, params any, decodePayload decodeFunc) wire.Result {
	req, err := c.encode(ctx, params)
	if err != nil {
		return classifyEncodingError(err)
	}

	return c.send(ctx, req, decodePayload)
}

// markAbsent turns TaskNotFound into Absent. It is only for calls that name one task: in response to ListTasks, that
// error proves nothing.
func markAbsent(result wire.Result) wire.Result {
	if result.Outcome == wire.Refused && result.Code == wire.CodeTaskNotFound {
		result.Outcome = wire.Absent
	}
	return result
}
