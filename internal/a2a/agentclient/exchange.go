// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"runtime/debug"

	"github.com/tidwall/gjson"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/a2a/decode"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

var (
	errAttemptExpired = errors.New("the attempt's deadline has passed")
	errTooLateToBegin = errors.New("the latest time for sending the message has passed")
)

// response is everything that is known after a request. It is the input of classifyResponse.
type response struct {
	// err is set if no response arrived.
	err error
	// code names the cause of err.
	code wire.Code
	// sent is true if the request may have reached the agent.
	sent bool

	// status is the HTTP status. A gRPC status is mapped through httpStatuses.
	status int
	// label names the original status for users, for example "HTTP 502 Bad Gateway".
	label  string
	header http.Header

	// body is as much of the body as was read.
	body string
	// incomplete is the reason why reading the body failed, if it did.
	incomplete wire.Code
	// tooLarge is true if the body was truncated at a size limit.
	tooLarge bool

	// credentials are the request headers that Config.Authorize set, if any.
	credentials http.Header
	// redacted is true if a secret was removed from body.
	redacted bool
	// secrets must be removed from error texts, which can also come from a header or from the network.
	secrets []string
}

// decodeFunc decodes the payload of a successful response.
type decodeFunc func(payload gjson.Result) wire.Result

func acceptAnyResult(gjson.Result) wire.Result {
	return wire.Result{Outcome: wire.Accepted}
}

// send sends a request, classifies the response and decodes its payload. Every call goes through it.
func (c *Client) send(ctx context.Context, req *request, decodePayload decodeFunc) (result wire.Result) {
	// A panic on one agent's response must not take down the calls to other agents.
	defer func() {
		if cause := recover(); cause != nil {
			err := fmt.Errorf("panic: %T", cause)
			log.FromContext(ctx).Error(err, "A response can't be decoded", "stack", string(debug.Stack()))
			result = ambiguous(wire.CodeInvalidResponse, "the response can't be decoded")
		}
	}()

	budgetCtx, budget, cancel := newResponseBudget(ctx, c.options.Reservation)
	defer cancel()
	if req.isMessage() {
		budget.resetTimeout(req.responseDeadline().Sub(c.config.Now()))
	}

	resp := c.exchange(budgetCtx, req, budget)
	payload, classified := classifyResponse(req, resp, c.config.Now())
	result = c.confirm(ctx, classified, resp)

	// Renew even if the request can't be repeated, so that the next call has fresh credentials.
	renewed := c.renewCredentials(classified, resp.credentials)
	isConfirmed := result.Outcome == classified.Outcome
	if renewed && isConfirmed && req.onWritten == nil {
		resp = c.exchange(budgetCtx, req, budget)
		payload, classified = classifyResponse(req, resp, c.config.Now())
		result = c.confirm(ctx, classified, resp)
	}

	c.informRateLimit(req, resp, result)
	if result.Outcome != wire.Accepted {
		return result
	}

	result = decodePayload(payload)
	result.Bytes = len(resp.body)
	if resp.tooLarge {
		return decode.DropPartialResults(result)
	}

	if resp.redacted {
		markRedactedParts(&result)
	}
	if secrets := c.secrets(minSecret); secrets != nil {
		maskInFiles(&result, textsToRedact(c.options.Secrets, minSecret))
		maskAcrossParts(&result, secrets)
	}
	if c.options.Transcript && result.Task != nil {
		redactTranscript(result.Task.Transcript, c.secrets(minErrorSecret))
	}
	return result
}

// informRateLimit records what a response shows about the agent's rate limit.
func (c *Client) informRateLimit(req *request, resp response, result wire.Result) {
	caller := c.options.RateLimit
	caller.RecordStatus(resp.status)

	// A refused message may only exceed a quota of tokens, which polls don't use. Its sender delays the next messages.
	if resp.status == http.StatusTooManyRequests && !req.isMessage() {
		caller.Pause(result.RetryAfter)
	}

	switch {
	case result.Code == wire.CodeTooManyRequests: // a draining proxy's 429 has another code
		caller.RecordThrottled()
	case req.isMessage():
		caller.ResetGap() // the calls that verify the response must not delay its write
	case resp.err == nil:
		caller.RecordPassed()
	}
}

// exchange makes one authenticated round trip, and removes credentials and private state from the response body.
func (c *Client) exchange(ctx context.Context, req *request, budget *responseBudget) response {
	if c.attemptExpired(req) {
		return response{err: errAttemptExpired, code: wire.CodeAttemptExpired}
	}

	if req.isMessage() {
		var end func()
		ctx, end = c.beginTransmission(ctx, req)
		defer end()
	}

	credentials, err := c.credentialHeaders(ctx)
	// Record the secrets even after an error, because a failed token request has still sent its assertion.
	c.config.History.add(secretTexts(credentials, c.config.Secrets()))
	if err != nil {
		return response{err: err, code: credentialErrorCode(err)}
	}

	// This comes last, because a delay after it would move the request too close to the next one.
	if err := c.options.RateLimit.Spend(ctx); err != nil {
		return response{err: err, code: cancellationCode(ctx)}
	}
	if c.isTooLateToBegin(req) {
		return response{err: errTooLateToBegin, code: wire.CodeAttemptExpired}
	}

	header := http.Header{}
	maps.Copy(header, c.config.Header)
	maps.Copy(header, credentials)
	maps.Copy(header, req.header)
	c.config.Identify(header)

	var resp response
	if req.grpcRequest != nil {
		resp = c.exchangeGRPC(ctx, req, header, budget)
	} else {
		resp = c.exchangeHTTP(ctx, req, header, budget)
	}

	failedBeforeSending := resp.err != nil && !resp.sent
	if failedBeforeSending && c.attemptExpired(req) {
		resp.code = wire.CodeAttemptExpired
	}

	received := decode.WithoutPrivateState(resp.body)
	resp.body = redactJSON(received, c.secrets(minSecret), protocolMembers)
	resp.redacted = resp.body != received
	resp.credentials = credentials
	resp.secrets = c.secrets(minErrorSecret)

	return resp
}

func (c *Client) attemptExpired(req *request) bool {
	return req.isMessage() && !c.config.Now().Before(req.deadline)
}

func (c *Client) isTooLateToBegin(req *request) bool {
	return !req.notAfter.IsZero() && !c.config.Now().Before(req.notAfter)
}

// credentialHeaders returns the headers that Config.Authorize sets, or nil if the agent needs no credentials.
func (c *Client) credentialHeaders(ctx context.Context) (http.Header, error) {
	if c.config.Authorize == nil {
		return nil, nil
	}

	// Authorize gets a scratch request, so that it can't change where the real one goes.
	scratch, err := http.NewRequestWithContext(ctx, http.MethodPost, c.url.String(), http.NoBody)
	if err != nil {
		return nil, err
	}
	if err := c.config.Authorize(scratch); err != nil {
		return nil, err
	}

	for name, values := range scratch.Header {
		for _, value := range values {
			if !isHeaderValue(value) {
				return nil, fmt.Errorf(
					"header %s has a character that HTTP doesn't allow, such as a line break at the end of a Secret",
					name)
			}
		}
	}

	return scratch.Header, nil
}

// renewCredentials asks for new credentials if a result may be due to stale ones, and reports whether it got any.
func (c *Client) renewCredentials(result wire.Result, rejected http.Header) bool {
	if isForbidden(result) && c.config.Suspect != nil {
		c.config.Suspect(rejected)
	}
	if !asksForLogin(result) || rejected == nil || c.config.Renew == nil {
		return false
	}

	return c.config.Renew(rejected)
}

func isForbidden(result wire.Result) bool {
	return result.Code == wire.CodeForbidden || result.Code == wire.CodePermissionDenied
}

// asksForLogin is false for a 403, which new credentials rarely fix. A message never gets CodeLoginRedirect, so none is
// repeated after an ambiguous response.
func asksForLogin(result wire.Result) bool {
	if result.Outcome != wire.Unauthorized {
		return result.Code == wire.CodeLoginRedirect
	}
	return result.Code == statusName(http.StatusUnauthorized) || result.Code == wire.CodeUnauthenticated
}

// credentialErrorCode returns the code for a failure to obtain credentials.
func credentialErrorCode(err error) wire.Code {
	switch {
	case errors.Is(err, auth.ErrClientRefused):
		return wire.CodeCredentialsRefused
	case errors.As(err, new(*egress.ProxyError)): // on the way to the token endpoint
		return wire.CodeProxyFailed
	case errors.As(err, new(*net.DNSError)): // the name of the token endpoint
		return wire.CodeNameNotResolved
	default:
		return wire.CodeCredentialsUnavailable
	}
}

// transportErrorCode returns the code for a round trip that ended without a response.
func transportErrorCode(ctx context.Context, err error, sent bool) wire.Code {
	switch {
	case ctx.Err() != nil:
		return cancellationCode(ctx)
	case sent:
		return lostResponseCode(err)
	case errors.Is(err, egress.ErrDenied):
		return wire.CodeEgressDenied
	case errors.As(err, new(*egress.ProxyError)):
		return wire.CodeProxyFailed
	case errors.As(err, new(*net.DNSError)):
		return wire.CodeNameNotResolved
	case isDialError(err):
		return wire.CodeConnectionFailed
	default:
		return wire.CodeTLSFailed
	}
}

// lostResponseCode returns the code for a request that was sent, but whose response couldn't be read.
func lostResponseCode(err error) wire.Code {
	explained := egress.ExplainHeaderLimit(err)

	switch {
	case errors.Is(explained, egress.ErrHeadersTooLarge):
		return wire.CodeHeadersTooLarge
	case errors.Is(explained, egress.ErrHTTP2):
		return wire.CodeHTTP2Error
	default:
		return wire.CodeResponseLost
	}
}

func isDialError(err error) bool {
	opErr, ok := errors.AsType[*net.OpError](err)
	return ok && opErr.Op == "dial"
}

// cancellationCode returns the code for a call whose context is done.
func cancellationCode(ctx context.Context) wire.Code {
	if errors.Is(ctx.Err(), context.DeadlineExceeded) || errors.Is(context.Cause(ctx), context.DeadlineExceeded) {
		return wire.CodeTimeout
	}
	return wire.CodeCanceled
}
