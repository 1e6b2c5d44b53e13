// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"context"
	"errors"
	"net"
	"net/http"

	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// ClassifyCardError converts an error that FetchCard has returned under ctx into the result of a call. The outcome is
// never conclusive, because a card that can't be read neither confirms nor withdraws a promise.
func ClassifyCardError(ctx context.Context, err error) wire.Result {
	status, hasStatus := errors.AsType[egress.StatusError](err)

	switch {
	case errors.Is(err, egress.ErrNamespaceRefused):
		return wire.Result{Outcome: wire.Unauthorized, Code: wire.CodeNamespaceNotServed}
	case errors.Is(err, ErrCardRefused):
		return wire.Result{Outcome: wire.Unauthorized, Code: wire.CodeUnauthorized}
	case status == http.StatusTooManyRequests:
		return wire.Result{Outcome: wire.NotSent, Code: wire.CodeTooManyRequests}
	case hasStatus:
		return ambiguous(statusName(int(status)), err.Error())
	case errors.Is(err, ErrCardInvalid), errors.Is(err, egress.ErrStatus):
		return ambiguous(wire.CodeInvalidResponse, err.Error())
	case errors.Is(err, egress.ErrDenied):
		return ambiguous(wire.CodeEgressDenied, err.Error())
	case ctx.Err() != nil:
		return ambiguous(cancellationCode(ctx), err.Error())
	case errors.As(err, new(*net.DNSError)):
		return ambiguous(wire.CodeNameNotResolved, err.Error())
	default:
		return ambiguous(wire.CodeConnectionFailed, err.Error())
	}
}
