// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package native

import (
	"math"
	"regexp"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/dialect"
	"github.com/delegation-dev/delegation-operator/internal/a2a/rawjson"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// maxTokens is the largest integer that JSON clients read exactly, and the API's limit for a count.
const maxTokens = 1<<53 - 1

var (
	tokenUsagePath = gjson.Escape(v1alpha1.TokenUsageMetadataKey)
	tokenUsageKey  = regexp.MustCompile("^" + regexp.QuoteMeta(v1alpha1.TokenUsageMetadataKey) + `(\.|$)`)
)

// ReadTask implements [dialect.Dialect]. It reads the task's tokens only if all three counts are valid.
func (Dialect) ReadTask(task *wire.Task, metadata gjson.Result, _ *dialect.Quirks) {
	counts, _ := rawjson.Members(metadata.Get(tokenUsagePath), "inputTokens", "outputTokens", "totalTokens")
	for _, count := range counts {
		if !isCount(count) {
			return
		}
	}

	task.Tokens = v1alpha1.TokenUsage{Input: counts[0].Int(), Output: counts[1].Int(), Total: counts[2].Int()}
}

// isCount accepts 2000.0 too, because protobuf stores each number of the metadata as a float.
func isCount(value gjson.Result) bool {
	isInRange := value.Num >= 0 && value.Num <= maxTokens
	return value.Type == gjson.Number && isInRange && value.Num == math.Trunc(value.Num)
}
