// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// A gateway refuses a message before any work, but an agent's own code can raise the same status after its work: the
// Python SDK passes on an executor's HTTPException, and the Go SDK an executor's gRPC status. A ping starts no work, so
// an error that it gets too doesn't come from there. This file has that rule, for the operator and for the proxy.

// confirmTimeout bounds the ping that confirms a refusal.
const confirmTimeout = 10 * time.Second

// confirmedStatuses permit another send only if a ping gets them too. 429 isn't among them, because many rate limits
// apply only to messages.
var confirmedStatuses = []int{
	http.StatusUnauthorized,
	http.StatusForbidden,
	http.StatusNotFound,
	http.StatusMethodNotAllowed,
	http.StatusConflict,
	http.StatusTooEarly,
}

// needsConfirmation reports whether the outcome of a message holds only if a ping gets the same error.
func needsConfirmation(req *request, resp response, body parsedBody, outcome wire.Outcome) bool {
	permitsResend := outcome == wire.NotSent || outcome == wire.Unauthorized || outcome == wire.InProgress
	if !req.isMessage() || !permitsResend || !slices.Contains(confirmedStatuses, resp.status) {
		return false
	}

	// A protocol error is explicit. A ping couldn't confirm the proxy's, which checks only the senders of messages.
	hasKnownError := body.err != nil && body.err.outcome != wire.Ambiguous
	return !hasKnownError && !body.asksToResend && !resp.isFromGateway()
}

// isFromGateway reports whether the body is empty or an HTML page, into which no SDK turns an executor's error. A ping
// would prove nothing about those: a firewall refuses a message for its content, and a gateway's replicas may disagree.
func (r *response) isFromGateway() bool {
	body := strings.TrimSpace(r.body)
	if body == "" {
		return r.incomplete == ""
	}

	// Either sign alone may be an agent's: it can quote another service's page, and Express labels any text as HTML.
	return r.isHTML() && strings.HasPrefix(body, "<")
}

// ConfirmRefusal pings the agent if the result of a message is Unconfirmed. It returns that result if the ping gets the
// same error, and an Ambiguous one otherwise. c has to have the credentials with which the message was sent.
func (c *Client) ConfirmRefusal(ctx context.Context, refusal wire.Result) wire.Result {
	if !refusal.Unconfirmed {
		return refusal
	}
	refusal.Unconfirmed = false

	// What follows is a replay, which is safe wherever the error comes from.
	if refusal.Outcome == wire.InProgress && c.config.Deduplicates {
		return refusal
	}

	ctx, cancel := c.WithTimeout(ctx, confirmTimeout)
	defer cancel()

	if c.isSameError(refusal, c.Ping(ctx)) {
		return refusal
	}

	refusal.Outcome = wire.Ambiguous
	refusal.Code = wire.CodeUnconfirmedRefusal
	refusal.Detail = textutil.CleanLine(strings.TrimSuffix(refusal.Detail, ".") + "; " + wire.UnconfirmedRefusal)
	return refusal
}

func (c *Client) isSameError(refusal, ping wire.Result) bool {
	if ping.HTTPStatus != refusal.HTTPStatus || ping.Code != refusal.Code {
		return false
	}

	// Over HTTP+JSON, 404 is how a healthy agent responds to a ping, and not every agent adds TaskNotFound.
	if c.config.Interface.ProtocolBinding == bindingREST && ping.HTTPStatus == http.StatusNotFound {
		return ping.Detail == refusal.Detail
	}
	return true
}

// confirm is ConfirmRefusal with the credentials that got the response. They may have been replaced since, and a ping
// with new ones would say nothing about the message.
func (c *Client) confirm(ctx context.Context, result wire.Result, resp response) wire.Result {
	if !result.Unconfirmed {
		return result
	}

	view := *c
	view.config.Renew = nil
	view.config.Authorize = func(r *http.Request) error {
		maps.Copy(r.Header, resp.credentials)
		return nil
	}

	return view.ConfirmRefusal(ctx, result)
}
