// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedup

import (
	"context"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"
)

// Principal returns the caller's name. The same function can serve as a taskstore.Authenticator.
type Principal = func(ctx context.Context) (string, error)

// AuthenticatedUser is a [Principal] that returns the user authenticated by a call interceptor.
// It returns [a2a.ErrUnauthenticated] if there is none.
func AuthenticatedUser(ctx context.Context) (string, error) {
	call, ok := a2asrv.CallContextFrom(ctx)
	authenticated := ok && call.User != nil && call.User.Authenticated
	if !authenticated {
		return "", a2a.ErrUnauthenticated
	}
	return call.User.Name, nil
}

// SingleCaller is a [Principal] that gives all callers the same name, so they can see each other's tasks.
func SingleCaller(context.Context) (string, error) { return "single-caller", nil }
