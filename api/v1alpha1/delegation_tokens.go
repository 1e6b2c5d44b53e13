// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package v1alpha1

// TokenUsageMetadataKey is the key under which a task's metadata reports the tokens of the whole task.
const TokenUsageMetadataKey = "https://a2a.delegation.dev/token-usage"

// TokenUsage counts the tokens of all model responses of one task, as the agent reports them.
type TokenUsage struct {
	// input counts the tokens that the models have read.
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=9007199254740991
	Input int64 `json:"input,omitempty"`
	// output counts the tokens that the models have written, including their reasoning.
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=9007199254740991
	Output int64 `json:"output,omitempty"`
	// total counts all tokens.
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=9007199254740991
	Total int64 `json:"total,omitempty"`
}
