// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedup

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/errordetails"
)

// ExtensionURI identifies the agent card extension that declares deduplication. It is specified in the operator's
// docs/extension.md.
const ExtensionURI = "https://a2a.delegation.dev/extensions/message-deduplication/v1"

// StoreIDParam is the parameter of the extension that holds [Store.ID].
const StoreIDParam = "storeId"

// Extension returns the entry to add to capabilities.extensions in the agent card, or an error if the store can't be
// read. The entry names the store, so call it for each request for the card: a client that sees another id stops its
// replays.
func (t *Table) Extension(ctx context.Context) (a2a.AgentExtension, error) {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()

	id, err := t.Store.ID(ctx)
	if err != nil {
		return a2a.AgentExtension{}, fmt.Errorf("dedup: read the store's id: %w", err)
	}

	retention := strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(t.retention().String())
	return a2a.AgentExtension{
		URI:         ExtensionURI,
		Description: "A repeated messageId with the same body returns the first copy's task and executes nothing.",
		Params:      map[string]any{"retention": retention, StoreIDParam: id},
	}, nil
}

// Errors for a copy of a message that is neither executed nor replayed. Clients distinguish them with [Reason].
var (
	ErrMismatch       = errors.New("messageId was already used with another body: use a new messageId for a new message")
	ErrInProgress     = errors.New("an earlier copy of this message is in progress: send the same message again later")
	ErrOutcomeUnknown = errors.New("an earlier copy of this message has no known outcome: look for its task")
)

// The domain and reasons in the google.rpc.ErrorInfo detail of [ErrMismatch], [ErrInProgress] and [ErrOutcomeUnknown].
const (
	ReasonDomain         = "a2a.delegation.dev"
	ReasonMismatch       = "MESSAGE_ID_MISMATCH"
	ReasonInProgress     = "MESSAGE_IN_PROGRESS"
	ReasonOutcomeUnknown = "MESSAGE_OUTCOME_UNKNOWN"
)

// ReasonAgentRestarting is the reason with which a server refuses a new message while it finishes its tasks before a
// restart. The message has had no effect. The deduplicating proxy returns this reason; [Handler] doesn't.
const ReasonAgentRestarting = "MESSAGE_AGENT_RESTARTING"

// RetryAfter is how long a client should wait before it retries after [ErrInProgress].
const RetryAfter = time.Second

// Reason returns the extension's reason for an error from the SDK client or from [Handler], or "" if there is none.
func Reason(err error) string {
	wireErr, ok := errors.AsType[*a2a.Error](err)
	if !ok {
		return ""
	}

	for _, detail := range wireErr.TypedDetails {
		if detail != nil && detail.Value["domain"] == ReasonDomain {
			reason, _ := detail.Value["reason"].(string)
			return reason
		}
	}
	return ""
}

// newWireError returns the A2A error for ErrMismatch, ErrInProgress or ErrOutcomeUnknown, and nil for other errors.
func newWireError(key Key, err error) *a2a.Error {
	wrap := func(class error, details ...*errordetails.Typed) *a2a.Error {
		return a2a.NewError(fmt.Errorf("%w: %w", class, err), err.Error()).WithTypedDetails(details...)
	}

	switch {
	case errors.Is(err, ErrMismatch):
		return wrap(a2a.ErrInvalidParams, errorInfo(key, ReasonMismatch))
	case errors.Is(err, ErrInProgress):
		return wrap(a2a.ErrServerError, errorInfo(key, ReasonInProgress), retryInfo())
	case errors.Is(err, ErrOutcomeUnknown):
		return wrap(a2a.ErrServerError, errorInfo(key, ReasonOutcomeUnknown))
	default:
		return nil
	}
}

func errorInfo(key Key, reason string) *errordetails.Typed {
	return &errordetails.Typed{
		// a2a-go v2 overwrites the reason and domain of an ErrorInfo under type.googleapis.com.
		TypeURL: ReasonDomain + "/google.rpc.ErrorInfo",
		Value: map[string]any{
			"domain":   ReasonDomain,
			"reason":   reason,
			"metadata": map[string]any{"messageId": key.MessageID},
		},
	}
}

func retryInfo() *errordetails.Typed {
	value := map[string]any{"retryDelay": RetryAfter.String()}
	return errordetails.NewTyped("type.googleapis.com/google.rpc.RetryInfo", value)
}
