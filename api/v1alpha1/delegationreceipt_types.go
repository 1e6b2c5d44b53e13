// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// DelegationReceipt records that a deleted job has used a messageId at an agent. A later job with the same agentRef and
// messageId isn't sent: it follows the earlier task, or ends with the recorded outcome. A job with that messageId for
// another agent is rejected.
//
// Only the operator writes receipts. They contain no text from a message or a result. Deleting a receipt makes its
// messageId new again. Each namespace keeps its newest 10,000 receipts.
//
// +kubebuilder:object:root=true
// +kubebuilder:selectablefield:JSONPath=`.spec.messageId`
// +kubebuilder:printcolumn:name="Message-ID",type=string,JSONPath=`.spec.messageId`
// +kubebuilder:printcolumn:name="Agent",type=string,JSONPath=`.spec.agentRef.name`
// +kubebuilder:printcolumn:name="Outcome",type=string,JSONPath=`.spec.phase`
// +kubebuilder:printcolumn:name="Age",type=date,JSONPath=`.metadata.creationTimestamp`
// +kubebuilder:printcolumn:name="Delegation",type=string,priority=1,JSONPath=`.spec.delegation`
// +kubebuilder:printcolumn:name="Task",type=string,priority=1,JSONPath=`.spec.taskId`
type DelegationReceipt struct {
	metav1.TypeMeta `json:",inline"`
	// metadata is the standard metadata of an object. The name is a hash of the messageId.
	// +optional
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// spec describes the message, and what was known about it when its job was deleted.
	// +required
	Spec DelegationReceiptSpec `json:"spec"`
}

// DelegationReceiptSpec describes the message of a deleted job. It isn't a status, because backups commonly drop that.
type DelegationReceiptSpec struct {
	// agentRef is the RemoteAgent that the message was sent to.
	// +required
	AgentRef AgentReference `json:"agentRef"`
	// messageId is spec.messageId of the job.
	// +required
	// +kubebuilder:validation:MaxLength=200
	MessageID string `json:"messageId"`
	// messageDigest is the SHA-256 of the job's spec.message and spec.requestMetadata. A later job with a different
	// digest is rejected.
	// +required
	// +kubebuilder:validation:MaxLength=128
	MessageDigest string `json:"messageDigest"`
	// expectationDigest is the SHA-256 of the job's spec.expect, and absent if it had none. If the task is gone, a later
	// job with a different expectation doesn't inherit the phase Completed, unless a user has marked the job as done.
	// +optional
	// +kubebuilder:validation:MaxLength=128
	ExpectationDigest string `json:"expectationDigest,omitempty"`

	// delegation is the name of the deleted job.
	// +required
	// +kubebuilder:validation:MaxLength=253
	Delegation string `json:"delegation"`
	// taskId is the job's latest task. It is absent if the job had none.
	// +optional
	// +kubebuilder:validation:MaxLength=1024
	TaskID string `json:"taskId,omitempty"`
	// phase is the job's outcome. For a job that hadn't ended, it is Working if the job had a task, Unknown if its
	// message was in doubt, and Pending if a retry was yet to be sent.
	// +required
	Phase Phase `json:"phase"`
	// reason is the reason for that outcome. It is absent if the job hadn't ended.
	// +optional
	// +kubebuilder:validation:MaxLength=1024
	Reason Reason `json:"reason,omitempty"`

	// journal is the journal from which a later job continues, as JSON.
	// This field is internal to the operator and may change in any release.
	// +required
	// +kubebuilder:validation:MaxLength=65536
	Journal string `json:"journal"`
}

// DelegationReceiptList is a list of DelegationReceipts.
// +kubebuilder:object:root=true
type DelegationReceiptList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitempty"`
	Items           []DelegationReceipt `json:"items"`
}
