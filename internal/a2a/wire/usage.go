// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package wire

import "github.com/tidwall/gjson"

// ModelCallUsageKeys returns the keys under which a task's metadata may have the token counts of a single model call.
// Frameworks leave those of the last call there, where they would pass for the task's total. A real total has another
// key, such as kagent's https://kagent.dev/extensions/usage/v1.
func ModelCallUsageKeys(metadata gjson.Result) []string {
	keys := []string{
		"adk_usage_metadata",    // ADK 2.17
		"kagent_usage_metadata", // kagent 0.10
		"kagent.dev/a2a/usage",  // kagent 1.0
	}

	// VoltAgent 2.10 reports the AI SDK's last step. Other agents use the same key for a total.
	isFromVoltAgent := metadata.Get("finishReason").Exists() && metadata.Get("usage.promptTokens").Exists()
	if isFromVoltAgent {
		return append(keys, "usage")
	}
	return keys
}
