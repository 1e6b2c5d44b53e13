// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package caller

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/test/util/fixtures"
)

// Otherwise the lookup of the earlier messageId would count for the retry.
func TestCallsOfAnEarlierRetryAreForgotten(t *testing.T) {
	d := fixtures.Completed()
	memory := &Memory{Calls: outbox.Calls{{Operation: wire.ListTasks}: {}}}

	memory.Observe(d, time.Time{})
	if got := len(memory.Calls); got != 1 {
		t.Errorf("%d calls are remembered without a retry, want 1", got)
	}

	d.Annotations[v1alpha1.JournalAnnotation] = fixtures.RetryJournal
	memory.Observe(d, time.Time{})
	if got := len(memory.Calls); got != 0 {
		t.Errorf("%d calls are remembered after a retry, want none", got)
	}
}
