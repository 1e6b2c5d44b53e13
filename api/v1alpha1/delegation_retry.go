// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package v1alpha1

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// RetryAnnotation requests a try of a Delegation. Its value is the try's number: status.retries plus one.
const RetryAnnotation = "a2a.delegation.dev/retry"

// RetryPolicy says when the operator runs failed work again.
type RetryPolicy struct {
	// Limit is the number of retries after which the operator stops. Manual retries count too.
	//
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=100
	Limit int32 `json:"limit"`
	// When lists what is retried; both if absent. Failed: the agent reported the task as failed. Undelivered: the agent
	// never accepted the message.
	//
	// +optional
	// +listType=set
	// +kubebuilder:validation:MinItems=1
	// +kubebuilder:validation:items:Enum=Failed;Undelivered
	When []string `json:"when,omitempty"`
	// Backoff is the pause before each retry, as a Go duration.
	//
	// +optional
	// +kubebuilder:default="30s"
	// +kubebuilder:validation:XValidation:rule="self.matches('^([0-9]+([.][0-9]+)?(ns|us|µs|ms|s|m|h))+$') && duration(self) >= duration('1s')",message="backoff must be at least 1s, in hours, minutes and seconds such as 1h30m"
	Backoff metav1.Duration `json:"backoff,omitzero"`
}

// RetryStatus describes the latest try of a Delegation.
type RetryStatus struct {
	// Name of the try.
	Name string `json:"name"`
	// Created is true once the try has existed. The operator doesn't create it again after that.
	//
	// +optional
	Created bool `json:"created,omitempty"`
	// CompletionTime is when the try finished or was deleted; absent if another try follows.
	//
	// +optional
	CompletionTime *metav1.Time `json:"completionTime,omitempty"`
}
