// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/test/util/fixtures"
)

// Otherwise the lookup of the earlier messageId would count for the retry.
func TestCallsOfAnEarlierRetryAreForgotten(t *testing.T) {
	d := fixtures.Completed()
	state := &delegationState{calls: outbox.Calls{{Operation: wire.ListTasks}: {}}}

	state.forgetEarlierRetry(d)
	if got := len(state.calls); got != 1 {
		t.Errorf("%d calls are remembered without a retry, want 1", got)
	}

	d.Annotations[v1alpha1.JournalAnnotation] = fixtures.RetryJournal
	state.forgetEarlierRetry(d)
	if got := len(state.calls); got != 0 {
		t.Errorf("%d calls are remembered after a retry, want none", got)
	}
}
