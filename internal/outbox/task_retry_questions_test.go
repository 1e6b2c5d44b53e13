// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestRetryHistoryKeepsTheLatestQuestions(t *testing.T) {
	history := []v1alpha1.RetryRecord{
		{Questions: make([]v1alpha1.RepliedQuestion, 1)},
		{Questions: []v1alpha1.RepliedQuestion{{Preview: "older"}, {Preview: "newer"}}},
		{Questions: make([]v1alpha1.RepliedQuestion, maxRetryQuestions-1)},
	}

	dropOldestQuestions(history)

	assert.Equal(t, "questions of the oldest entry", len(history[0].Questions), 0)
	assert.Equal(t, "questions of the next entry", history[1].Questions, []v1alpha1.RepliedQuestion{{Preview: "newer"}})
	assert.Equal(t, "questions of the latest entry", len(history[2].Questions), maxRetryQuestions-1)
}

func TestQuestionsInTheRetryHistoryExpireWithTheResults(t *testing.T) {
	status := &v1alpha1.DelegationStatus{
		RetryHistory: []v1alpha1.RetryRecord{{Questions: []v1alpha1.RepliedQuestion{{Preview: "Pay?"}}}},
	}
	assert.Equal(t, "bytes that make the TTL apply", status.ComputeStoredBytes(), 4)

	dropPreviews(status)

	assert.Equal(t, "bytes after the TTL", status.ComputeStoredBytes(), 0)
}
