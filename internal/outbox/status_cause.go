// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// failureCause returns the few words that summarize a failed call.
func (dec *decision) failureCause(result *CallResult) string {
	return wire.Cause(result.Code, dec.errorMessage(result))
}

// doubtCause returns why an attempt is in doubt. After a crash, lastError is empty or belongs to an earlier attempt.
func doubtCause(lastError v1alpha1.DeliveryError) string {
	if cause, ok := wire.ResponseCause(lastError.Code); ok {
		return cause
	}
	if lastError.ResponseTime != nil {
		return lastError.Code
	}
	return "no response"
}
