// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package v1alpha1

// DelegationReference names a Delegation in the same namespace.
type DelegationReference struct {
	// Name of the Delegation.
	//
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=253
	// +kubebuilder:validation:Pattern=`^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$`
	Name string `json:"name"`
}

// QuestionReference names the question that a reply is for.
type QuestionReference struct {
	// Name of the Delegation whose task asks, in the same namespace.
	//
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=253
	// +kubebuilder:validation:Pattern=`^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$`
	Name string `json:"name"`
	// Question is the number that status.questions of the Delegation that made the task shows, from 1. It defaults to
	// the question that is open when the operator first sees the reply, or else to the next one.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1
	Question int32 `json:"question,omitempty"`
	// Digest is that of the question in status.questions. The operator reads the task before it sends the reply. If the
	// agent asks anything else by then, the reply is Rejected with the reason QuestionClosed.
	//
	// +optional
	// +kubebuilder:validation:MaxLength=71
	// +kubebuilder:validation:Pattern=`^sha256:[0-9a-f]{64}$`
	Digest string `json:"digest,omitempty"`
}

// DeletionPolicy says what deletion means for the task.
//
// +kubebuilder:validation:Enum=Cancel;Orphan
type DeletionPolicy string

// The deletion policies.
const (
	// DeletionCancel: a task that is not finished is canceled first.
	DeletionCancel DeletionPolicy = "Cancel"
	// DeletionOrphan: the task keeps running.
	DeletionOrphan DeletionPolicy = "Orphan"
)

// UnknownPolicy says what happens when the outcome of an attempt stays open.
//
// +kubebuilder:validation:Enum=Escalate;Resend
type UnknownPolicy string

// The policies for unknown outcomes.
const (
	// UnknownEscalate: the Delegation is Unknown until a lookup or a person decides.
	UnknownEscalate UnknownPolicy = "Escalate"
	// UnknownResend: the operator sends the message again, up to five times. Each time may create another task.
	UnknownResend UnknownPolicy = "Resend"
)

// ResolutionAction is what a person decides about an Unknown message.
//
// +kubebuilder:validation:Enum=Adopt;Resend;Abandon
type ResolutionAction string

// The resolutions.
const (
	// ResolutionAdopt: the task of taskId is the message's.
	ResolutionAdopt ResolutionAction = "Adopt"
	// ResolutionResend: send the same message once more, at the risk of a second task.
	ResolutionResend ResolutionAction = "Resend"
	// ResolutionAbandon: leave the Delegation Unknown and stop the lookups.
	ResolutionAbandon ResolutionAction = "Abandon"
)

// Resolution is a person's decision about a Delegation in the phase Unknown.
//
// +kubebuilder:validation:XValidation:rule="self.action == 'Adopt' ? has(self.taskId) : !has(self.taskId)",message="taskId goes with action Adopt, and Adopt needs it; for another action set taskId to null"
type Resolution struct {
	// Action is Adopt, Resend or Abandon. Adopt binds the task in taskId. Resend sends the message once more, which may
	// create a second task. Abandon leaves the Delegation Unknown and stops the lookups.
	Action ResolutionAction `json:"action"`
	// TaskID is the task to adopt. If the agent shows its history, that must contain the messageId.
	//
	// +optional
	// +kubebuilder:validation:MinLength=1
	// +kubebuilder:validation:MaxLength=512
	TaskID string `json:"taskId,omitempty"`
	// Attempt is the number of the attempt that the decision is about. The operator ignores a decision about any but the
	// latest attempt. Update it to request another Resend.
	//
	// +optional
	// +kubebuilder:validation:Minimum=1
	Attempt int32 `json:"attempt,omitempty"`
}

// OutputStore says where artifacts are kept.
//
// +kubebuilder:validation:Enum=Status;ConfigMap;None
type OutputStore string

// The stores.
const (
	// OutputStatus: in the status as far as it fits, which is 128 KiB; the rest is marked truncated.
	OutputStatus OutputStore = "Status"
	// OutputConfigMap: small texts in the status, and the rest in ConfigMaps that the Delegation owns.
	OutputConfigMap OutputStore = "ConfigMap"
	// OutputNone: only their names, sizes and digests.
	OutputNone OutputStore = "None"
)

// Output says where the task's artifacts are kept.
type Output struct {
	// Store of the artifacts' content.
	//
	// +optional
	// +kubebuilder:default=ConfigMap
	Store OutputStore `json:"store,omitempty"`
}
