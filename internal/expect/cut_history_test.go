// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package expect_test

import (
	"fmt"
	"testing"

	"github.com/delegation-dev/delegation-operator/internal/expect"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// In the recording, SummarizationMiddleware has replaced the job's message and the result of pay. That of look is left.
func TestASummarizedHistory(t *testing.T) {
	response := expect.NewResponse(readRecording(t, "langgraph-0.16-summarized").Result, "m-1")

	t.Run("is named as the cause of missing evidence", func(t *testing.T) {
		failure := expect.Check(parseExpectation(t, `{"tools":[{"name":"pay","response":{"state":"paid"}}]}`), response)

		assert.Contains(t, "failure", fmt.Sprint(failure), "its history was cut")
	})

	t.Run("keeps the evidence that is left", func(t *testing.T) {
		failure := expect.Check(parseExpectation(t, `{"tools":[{"name":"look","text":"100"}]}`), response)

		assert.Same(t, "failure", failure, nil)
	})

	t.Run("rules out no call", func(t *testing.T) {
		assert.Same(t, "ShowsAllCalls", response.ShowsAllCalls(), false)
	})
}
