// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"path"
	"strings"
	"sync/atomic"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/sse"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

// waitBackoff paces the waits for the agent or the table.
var waitBackoff = backoff.Policy{Min: 100 * time.Millisecond, Max: 5 * time.Second}

// maxErrorLength is how many characters of an agent's error the table stores.
const maxErrorLength = 4096

// send handles one copy of a message.
func (c *call) send(ctx context.Context) (_ *response, err error) {
	start := time.Now()
	defer func() { c.metrics.countSend(c.result, err, time.Since(start)-c.waited) }()
	principal, err := c.identifySender()
	if err != nil {
		return nil, err
	}
	digest, err := c.computeDigest()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errParams, err)
	}
	scope, err := c.findScope(ctx)
	if err != nil {
		c.log().Warn("Can't read the agent card; set --rest-path", "error", err)
		return nil, errTenant
	}
	if len(scope) > maxKeyBytes {
		return nil, fmt.Errorf("%w: the path and the tenant must have at most %d bytes", errParams, maxKeyBytes)
	}
	// The key outlives the call, and a substring would keep the request's body in memory.
	c.key = dedup.Key{Tenant: strings.Clone(scope), Principal: principal, MessageID: strings.Clone(c.messageID)}
	ticket, outcome, err := c.Table.Claim(ctx, c.key, digest)
	switch {
	case errors.Is(err, dedup.ErrMismatch):
		return nil, errMismatch
	case errors.Is(err, dedup.ErrInProgress):
		return nil, errInProgress
	case err != nil:
		c.log().Error("The deduplication table failed", "error", err)
		return nil, errStore
	case ticket == nil:
		c.result = "replay"
		return c.replay(ctx, outcome)
	}
	c.ticket = ticket
	c.metrics.inProgress.Inc()
	defer c.metrics.inProgress.Dec()
	defer func() {
		if !c.isBindPending {
			ticket.EndLease()
		}
	}()
	if ticket.IsTakeover() {
		return c.recoverAbandoned(ctx)
	}
	return c.forward(ctx)
}

func (c *call) identifySender() (string, error) {
	principal, err := c.Principal(c.in)
	if err == nil {
		return principal, nil
	}
	c.log().Info("Refused a message without a verified sender", "error", err)
	if errors.Is(err, ErrExpiringCredential) {
		return "", fmt.Errorf("%w: %w", errPrincipal, err)
	}
	return "", errPrincipal
}

// computeDigest also frees the content, which is as large as the request.
func (c *call) computeDigest() (string, error) {
	defer c.memory.startParsing(len(c.content))()
	content := []byte(c.content)
	c.content = ""
	return dedup.DigestJSON(content)
}

// forward sends the message to the agent, and records the outcome before the client gets the response.
func (c *call) forward(ctx context.Context) (*response, error) {
	if !c.ticket.IsHeld() { // this process was paused, and another one may have the row
		return nil, errInProgress
	}
	c.openSince.Remove(c.key)
	resp, got, err := c.exchange(ctx)
	if got.Code == "UnsupportedOperation" {
		c.metrics.countUnsupported(c.key.Principal)
	}
	switch got.Outcome {
	case wire.Accepted:
		c.result = "first"
		return resp, c.bind(ctx, got.binding)
	case wire.NotSent, wire.WrongEndpoint, wire.Refused, wire.Unauthorized:
		c.result = "released"
		if err := c.ticket.ForgetMessage(ctx); err != nil {
			c.log().Warn("Can't forget a refused message; its next copy causes a lookup", "error", err)
		}
		return resp, err
	}
	c.result = "open"
	c.log().Warn("The outcome of a message is open", "reason", got.Code, "error", err)
	c.openSince.Add(c.key, time.Now())
	found := wire.Result{Code: wire.CodeLookupUnsupported}
	if c.Lookup != LookupNone {
		found, _ = c.lookUpTask(ctx)
	}
	switch {
	case found.Outcome == wire.Accepted:
		return c.adoptTask(ctx, found.Task.ID)
	case got.failure != nil && found.Code == wire.CodeLookupUnsupported: // the error is all that anybody will learn
		return resp, c.bind(ctx, dedup.Outcome{Message: got.failure})
	case err == nil:
		return resp, nil
	case c.Lookup == LookupNone:
		return nil, errOutcomeUnknown
	}
	return nil, errInProgress
}

// judgement is what a response proves about the message.
type judgement struct {
	wire.Result
	binding dedup.Outcome
	// failure is the agent's error as the table stores it: a list of code and text, which no message looks like.
	failure []byte
}

// exchange makes the request and reads the response. It reads a stream up to the first result or error.
func (c *call) exchange(ctx context.Context) (*response, judgement, error) {
	defer c.observeAgent(c.method, time.Now())
	ctx, cancel := context.WithCancelCause(ctx)
	defer time.AfterFunc(c.SendTimeout, func() { cancel(errors.New("no response within --send-timeout")) }).Stop()
	isStreaming := false
	defer func() {
		if !isStreaming {
			cancel(nil)
		}
	}()

	var isConnected atomic.Bool
	trace := &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { isConnected.Store(true) }}
	req := c.out.Clone(httptrace.WithClientTrace(ctx, trace))
	req.Header.Set("Accept-Encoding", "identity")
	// net/http sends a body in memory together with the header. Without GetBody it can't repeat the request.
	req.Body, req.GetBody = io.NopCloser(strings.NewReader(c.body)), nil
	raw, err := c.messageTransport.RoundTrip(req)
	switch {
	case err != nil && !isConnected.Load():
		return nil, judgement{Result: wire.Result{Outcome: wire.NotSent}}, err
	case err != nil:
		return nil, judgement{}, err
	case raw.StatusCode != http.StatusOK, !strings.HasPrefix(strings.ToLower(raw.Header.Get("Content-Type")), typeStream):
		resp, err := c.readResponse(ctx, raw)
		if err != nil {
			return nil, judgement{}, err
		}
		return resp, c.judge(resp.status, resp.body), nil
	}
	var head strings.Builder
	events := &reservingReader{Reader: raw.Body, reserve: func() error { return c.reserveResponse(ctx, c.MaxResponse) }}
	stream := sse.NewReader(io.TeeReader(io.LimitReader(events, c.MaxResponse), &head), int(c.MaxResponse))
	for {
		event, err := stream.Next()
		if err != nil {
			return nil, judgement{}, errors.Join(err, raw.Body.Close())
		}
		// VoltAgent begins its data with a record separator (RFC 7464).
		event = strings.TrimLeft(event, " \x1E")
		if got := c.judge(raw.StatusCode, event); got.Outcome != wire.Ambiguous || gjson.Get(event, "error").IsObject() {
			c.keepResponse(head.Len())
			rest := c.outlastClient(ctx, cancel, raw.Body)
			isStreaming = true
			return &response{status: raw.StatusCode, header: raw.Header, body: head.String(), rest: rest}, got, nil
		}
	}
}

// outlastClient returns the rest of a stream, whose Close reads to the end: some agents stop a task when its stream
// closes. The stream ends at the shutdown, or SendTimeout after the client has left. cancel ends ctx and the stream.
func (c *call) outlastClient(ctx context.Context, cancel context.CancelCauseFunc, stream io.ReadCloser) io.ReadCloser {
	context.AfterFunc(c.out.Context(), func() {
		select {
		case <-ctx.Done():
		case <-c.running.Done():
		case <-time.After(c.SendTimeout):
		}
		cancel(nil)
	})
	return readCloser{stream, func() error {
		defer cancel(nil)
		_, err := io.Copy(io.Discard, stream)
		return errors.Join(err, stream.Close())
	}}
}

func (c *call) judge(status int, body string) judgement {
	ex, reply := agentclient.ClassifyForwarded(c.rpcID, c.isLegacy, status, body)
	// VoltAgent reports every SyntaxError during its work as a ParseError. An agent that can't parse a call has no id.
	if c.isLegacy && ex.Code == "ParseError" && gjson.Get(body, "id").Type != gjson.Null {
		ex.Outcome = wire.Ambiguous
	}
	got := judgement{Result: ex, binding: dedup.Outcome{Message: []byte(reply)}}
	if ex.Task != nil {
		got.binding = dedup.Outcome{TaskID: a2a.TaskID(ex.Task.ID)}
	}
	if failure := gjson.Get(body, "error"); ex.Outcome == wire.Ambiguous && failure.Get("message").Str != "" {
		text := fmt.Sprintf("%.*s", maxErrorLength, failure.Get("message").Str)
		got.failure, _ = json.Marshal([]any{min(failure.Get("code").Int(), 0), text}) // these always have a JSON form
	}
	return got
}

// bind records the outcome. If the table is unavailable, the client gets its response anyway.
func (c *call) bind(ctx context.Context, outcome dedup.Outcome) error {
	c.openSince.Remove(c.key)
	err := c.ticket.Bind(ctx, outcome)
	switch {
	case errors.Is(err, dedup.ErrBound):
		c.log().Error("The agent made two tasks of one message; the first one stays", "second", outcome.TaskID)
		c.metrics.duplicates.Inc()
		return errInProgress
	case errors.Is(err, dedup.ErrNoRow):
		c.log().Error("The outcome came after its row expired; increase --retention")
	case err != nil:
		c.isBindPending = true
		c.lateBinds.Go(func() { c.retryBind(ctx, outcome) })
	}
	return nil
}

// retryBind keeps the row for up to five minutes, because only this process knows the outcome.
func (c *call) retryBind(ctx context.Context, outcome dedup.Outcome) {
	defer c.ticket.EndLease()
	for failures, start := 1, time.Now(); ; failures++ {
		isLast := !c.sleep(waitBackoff.AfterFailures(failures)) || time.Since(start) > 5*time.Minute
		switch err := c.ticket.Bind(ctx, outcome); {
		case err == nil:
			return
		case isLast, errors.Is(err, dedup.ErrBound), errors.Is(err, dedup.ErrNoRow):
			c.log().Error("Can't record the outcome of a message", "taskId", outcome.TaskID, "error", err)
			return
		}
	}
}

// recoverAbandoned handles a message whose earlier copy ended with an open outcome.
//
// An authoritative lookup permits a second forward, but only ConsistencyDelay after this call took the row: the
// previous holder could forward until then. The call keeps the row while it waits, so that no other replica forwards
// in between.
func (c *call) recoverAbandoned(ctx context.Context) (*response, error) {
	start := time.Now()
	cached, _ := c.openSince.Get(c.key)
	openSince, ok := cached.(time.Time)
	if !ok {
		openSince = start
		c.openSince.Add(c.key, start)
	}
	if c.Lookup == LookupNone {
		return nil, c.leaveOpen(errOutcomeUnknown, wire.Result{Code: wire.CodeLookupUnsupported})
	}
	for lookups := 1; ; lookups++ {
		now := time.Now() // a lookup proves something about its beginning only
		found, challenge := c.lookUpTask(ctx)
		provesAbsence := c.Lookup == LookupAuthoritative && !found.IsPartial()
		switch {
		case found.Outcome == wire.Accepted:
			c.result = "replay"
			return c.adoptTask(ctx, found.Task.ID)
		case challenge != nil:
			return c.passError(challenge), nil
		case found.Outcome == wire.Refused, found.Outcome == wire.Unauthorized,
			found.Code == wire.CodeEndpointNotFound:
			return nil, c.leaveOpen(errOutcomeUnknown, found)
		case found.Outcome != wire.Absent:
			return nil, c.leaveOpen(errInProgress, found)
		case provesAbsence && now.Sub(start) >= c.ConsistencyDelay:
			c.log().Info("The agent doesn't have the message; forwarding it again")
			c.metrics.recoveries.WithLabelValues("absent").Inc()
			return c.forward(ctx)
		case !provesAbsence && now.Sub(openSince) >= c.ConsistencyDelay:
			return nil, c.leaveOpen(errOutcomeUnknown, found)
		}
		pause := min(waitBackoff.AfterFailures(lookups), c.ConsistencyDelay-time.Since(start))
		if c.Lookup != LookupAuthoritative || !c.sleep(pause) {
			return nil, c.leaveOpen(errInProgress, found)
		}
		c.waited = time.Since(start)
	}
}

// leaveOpen logs and counts a recovery without a result, and returns err.
func (c *call) leaveOpen(err *proxyError, lookup wire.Result) error {
	c.log().Warn("The outcome of a message stays open", "response", err.reason, "lookup", lookup.Code)
	result := "later"
	if err.reason == dedup.ReasonOutcomeUnknown {
		result = "unknown"
	}
	c.metrics.recoveries.WithLabelValues(result).Inc()
	return err
}

// lookUpTask searches the agent for the message's task. challenge is a response that asks for other credentials.
func (c *call) lookUpTask(ctx context.Context) (found wire.Result, challenge *response) {
	endpoint := v1alpha1.AgentInterface{URL: c.out.URL.String(), Tenant: c.tenant, ProtocolVersion: c.version()}
	if !c.isRPC {
		endpoint = v1alpha1.AgentInterface{URL: c.makeRESTURL("", nil), ProtocolBinding: "HTTP+JSON"}
	}
	asClient := roundTripFunc(func(r *http.Request) (*http.Response, error) {
		body, _ := io.ReadAll(r.Body) // it is in memory
		resp, err := c.callAgent(ctx, r.Method, r.URL.String(), string(body))
		if err != nil {
			return nil, err
		}
		if resp.status == http.StatusUnauthorized && resp.header.Get("WWW-Authenticate") != "" {
			challenge = resp
		}
		return resp.toHTTP(), nil
	})
	client, err := agentclient.New(agentclient.Config{Interface: endpoint, Transport: asClient})
	if err != nil {
		return wire.Result{Outcome: wire.Refused, Code: err.Error()}, nil
	}
	defer client.Close()
	reservation := c.lookupMemory.NewReservation(c.key.Principal, c.key.Principal)
	defer reservation.Release()
	client = client.With(agentclient.CallOptions{Reservation: reservation})
	defer c.observeAgent("lookup", time.Now())
	if c.taskID != "" {
		found = client.FindInTask(ctx, c.taskID, c.messageID)
	} else {
		found = client.FindTask(ctx, wire.Query{MessageID: c.messageID, ContextID: c.contextID})
	}
	if len(found.OtherTaskIDs) > 0 {
		// The agent may list other senders' tasks, and nothing shows which task is this sender's.
		return wire.Result{Outcome: wire.Refused, Code: "SeveralTasksHaveMessage"}, nil
	}
	return found, challenge
}

// adoptTask records a task that a lookup found, and responds with it.
func (c *call) adoptTask(ctx context.Context, taskID string) (*response, error) {
	c.log().Info("Found the task of a message with an open outcome", "taskId", taskID)
	c.metrics.recoveries.WithLabelValues("found").Inc()
	outcome := dedup.Outcome{TaskID: a2a.TaskID(taskID)}
	if err := c.bind(ctx, outcome); err != nil {
		return nil, err
	}
	return c.replay(ctx, outcome)
}

// replay responds with the stored response, or with the task as the agent shows it to this client now.
func (c *call) replay(ctx context.Context, outcome dedup.Outcome) (*response, error) {
	if outcome.TaskID == "" {
		return c.replayStored(ctx, outcome.Message)
	}
	resp, err := c.getTask(ctx, string(outcome.TaskID))
	if err != nil {
		return nil, err
	}
	switch task := c.readResult(resp); {
	case task != "":
		return c.makeResponse(http.StatusOK, "result", c.wrapResult("task", task)), nil
	case c.result == "open": // the client would take the error for a refusal of the copy that the agent just accepted
	case resp.status/100 == 4, gjson.Get(resp.body, "error").IsObject():
		return c.passError(resp), nil
	}
	return nil, fmt.Errorf("GetTask returned HTTP %d without a task", resp.status)
}

// replayStored responds with the agent's direct response or error.
func (c *call) replayStored(ctx context.Context, stored []byte) (*response, error) {
	if stored[0] == '[' {
		return nil, &agentError{int(gjson.GetBytes(stored, "0").Int()), gjson.GetBytes(stored, "1").Str}
	}
	if size := int64(len(stored)); size > smallBytes {
		// The table has loaded the message already, so a long wait would let copies pile up.
		ctx, cancel := context.WithTimeout(ctx, waitBackoff.Min)
		defer cancel()
		if c.reserveResponse(ctx, size) != nil {
			return nil, errBusy
		}
	}
	defer c.memory.startParsing(len(stored))()
	return c.makeResponse(http.StatusOK, "result", c.wrapResult("message", c.convertMessage(stored))), nil
}

// getTask reads a task as raw JSON, with as much history as the client asked for.
func (c *call) getTask(ctx context.Context, id string) (*response, error) {
	defer c.observeAgent("GetTask", time.Now())
	params, query := a2a.GetTaskRequest{ID: a2a.TaskID(id), Tenant: c.tenant}, url.Values{}
	if c.historyLength.Type != gjson.Null {
		params.HistoryLength = new(int(c.historyLength.Int()))
		query.Set("historyLength", c.historyLength.String())
	}
	if c.isRPC {
		body := marshal(object{"jsonrpc": "2.0", "id": "dedup-proxy", "method": c.nameGetTask(), "params": params})
		return c.callAgent(ctx, http.MethodPost, c.out.URL.String(), body)
	}
	escaped := strings.ReplaceAll(url.QueryEscape(id), "+", "%20") // PathEscape keeps the colon, which starts a verb
	return c.callAgent(ctx, http.MethodGet, c.makeRESTURL("/tasks/"+escaped, query), "")
}

// makeRESTURL returns the URL of another operation at the message's endpoint. The query stays: it may hold an API key.
func (c *call) makeRESTURL(operation string, params url.Values) string {
	query := c.out.URL.Query()
	maps.Copy(query, params)
	if c.tenant != "" && !strings.HasSuffix(cutOperation(c.out.URL.Path), "/"+c.tenant) {
		query.Set("tenant", c.tenant)
	}
	endpoint := c.Upstream.String() + cutOperation(c.in.URL.EscapedPath())
	return strings.TrimSuffix(endpoint+operation+"?"+query.Encode(), "?")
}

// cutOperation removes the last segment of a path, such as /message:send.
func cutOperation(p string) string {
	endpoint, _ := path.Split(strings.TrimRight(p, "/"))
	return strings.TrimSuffix(endpoint, "/")
}

// sleep waits, and returns false as soon as the shutdown begins.
func (p *Proxy) sleep(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-p.running.Done():
		return false
	}
}

func (c *call) log() *slog.Logger { return slog.With("messageId", c.messageID) }
