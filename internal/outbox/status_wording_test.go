// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestSummaryOfAnApprovalHasItsCallAndNotItsHint(t *testing.T) {
	const call = `Approve pay {"amount":500}?`

	got := questionSummary(call + "\n" + strings.Repeat("This is above the limit. ", 5) + "Go ahead?")

	assert.Equal(t, "summary", got, call+" …")
}

func TestSeveralTextsDoNotHideThatAJobIsMarkedAsDone(t *testing.T) {
	w := newWorld(t)
	w.BindTask(v1alpha1.TaskStateCompleted)
	w.Delegation.Status.Result = v1alpha1.Result{Artifact: "york.txt", HasOtherTexts: true}
	w.Delegation.Status.Delivery.Resolution = &v1alpha1.ResolutionStatus{Action: v1alpha1.ResolutionDone}
	want := w.Delegation.Status.Message()

	ReportStoredResults(w.Delegation, Update{})

	assert.Equal(t, "message", w.Delegation.Status.Message(), want)
}

func TestRateLimitIsNamedInWords(t *testing.T) {
	assert.Equal(t, "cause", wire.Cause(wire.CodeTooManyRequests, ""), "rate limited")
}
