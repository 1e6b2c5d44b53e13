// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package v1alpha1

import (
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// DelegationStatus is what is known of the message and of the task that the agent made of it.
type DelegationStatus struct {
	// ObservedGeneration is the generation of the spec that this status describes; -1 until the operator has seen one.
	//
	// +optional
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
	// Phase summarizes the state of the message and its task.
	//
	// +optional
	Phase Phase `json:"phase,omitempty"`
	// Delivery says what is certain about the delivery of the message.
	//
	// +optional
	Delivery DeliveryState `json:"delivery,omitempty"`
	// TaskID is the agent's id of the task. Once set it never changes.
	//
	// +optional
	TaskID string `json:"taskId,omitempty"`
	// ContextID is the conversation as the agent names it.
	//
	// +optional
	ContextID string `json:"contextId,omitempty"`
	// State is the task's state in A2A's own spelling, such as TASK_STATE_WORKING.
	//
	// +optional
	State TaskState `json:"state,omitempty"`
	// StateTimestamp is the agent's timestamp of the state, if it gives one.
	//
	// +optional
	StateTimestamp *metav1.MicroTime `json:"stateTimestamp,omitempty"`
	// StateMessage is a preview of the message that the agent sent with that state, at most 1 KiB.
	//
	// +optional
	StateMessage string `json:"stateMessage,omitempty"`
	// Cancellation is the agent's response to the request to cancel the task.
	//
	// +optional
	Cancellation Cancellation `json:"cancellation,omitempty"`
	// BodyDigest is the SHA-256 of the body that every attempt carries.
	//
	// +optional
	BodyDigest string `json:"bodyDigest,omitempty"`
	// Attempts counts the attempts to send the message.
	//
	// +optional
	Attempts int32 `json:"attempts,omitempty"`
	// Retries is the number of the latest try, manual or automatic. The phase and the results stay those of the first.
	//
	// +optional
	Retries int32 `json:"retries,omitempty"`
	// LatestTry is the try with that number.
	//
	// +optional
	LatestTry *RetryStatus `json:"latestTry,omitempty"`
	// FirstAttemptTime is when the first attempt began.
	//
	// +optional
	FirstAttemptTime *metav1.Time `json:"firstAttemptTime,omitempty"`
	// LastAttemptTime is when the latest attempt began.
	//
	// +optional
	LastAttemptTime *metav1.Time `json:"lastAttemptTime,omitempty"`
	// NextAttemptTime is the earliest time of the next attempt; absent when none is planned.
	//
	// +optional
	NextAttemptTime *metav1.Time `json:"nextAttemptTime,omitempty"`
	// LastError is what went wrong last, cut to 1 KiB; absent once it no longer matters.
	//
	// +optional
	LastError string `json:"lastError,omitempty"`
	// RecoveredBy says how the operator found the task after the first response was lost.
	//
	// +optional
	RecoveredBy Recovery `json:"recoveredBy,omitempty"`
	// Question is a preview of the open question, shortened in the middle to 1 KiB. Questions has all of it.
	//
	// +optional
	Question string `json:"question,omitempty"`
	// QuestionDigest is the SHA-256 of the complete open question. It shows whether the question changed.
	//
	// +optional
	QuestionDigest string `json:"questionDigest,omitempty"`
	// QuestionArtifactsDigest is the SHA-256 of the artifacts that came with the open question.
	//
	// +optional
	QuestionArtifactsDigest string `json:"questionArtifactsDigest,omitempty"`
	// Questions are the last 20 that the agent asked. A Delegation that continues another one's task has only the last.
	//
	// +optional
	// +listType=atomic
	Questions []Question `json:"questions,omitempty"`
	// Interruptions counts how often the agent asked.
	//
	// +optional
	Interruptions int32 `json:"interruptions,omitempty"`
	// RepliesTo is the number of the question that this message is the reply to.
	//
	// +optional
	RepliesTo int32 `json:"repliesTo,omitempty"`
	// AnsweredBy is the Delegation that replies to the latest question. The operator records it before it sends the reply,
	// so at most one reply to a question is sent.
	//
	// +optional
	AnsweredBy *Claim `json:"answeredBy,omitempty"`
	// Duplicates are further tasks that the agent made of the same message; they are canceled.
	//
	// +optional
	// +listType=map
	// +listMapKey=taskId
	Duplicates []DuplicateTask `json:"duplicates,omitempty"`
	// Resolution is the spec.resolution that the operator carried out.
	//
	// +optional
	Resolution *ResolutionStatus `json:"resolution,omitempty"`
	// Reply is a preview of the agent's direct response, if it made no task: at most 4 KiB. Artifacts has all of it.
	//
	// +optional
	Reply string `json:"reply,omitempty"`
	// TaskMetadata is the metadata that the agent gave the task, such as token counts and costs. Above 8 KiB only the
	// smallest members are kept, and its member "truncated" is true.
	//
	// +optional
	// +kubebuilder:pruning:PreserveUnknownFields
	// +kubebuilder:validation:Schemaless
	// +kubebuilder:validation:Type=object
	TaskMetadata *apiextensionsv1.JSON `json:"taskMetadata,omitempty"`
	// Results are what the task produced, or what the agent responded without a task.
	Results `json:",inline"`
	// StartTime is when the agent was first known to have the message.
	//
	// +optional
	StartTime *metav1.Time `json:"startTime,omitempty"`
	// CompletionTime is when the Delegation finished.
	//
	// +optional
	CompletionTime *metav1.Time `json:"completionTime,omitempty"`
	// Conditions are Delivered, InputRequired and Finished, and kstatus's Ready, Reconciling and Stalled.
	//
	// +optional
	// +listType=map
	// +listMapKey=type
	Conditions []metav1.Condition `json:"conditions,omitempty"`
}

// Claim is the right of one Delegation to answer one question.
type Claim struct {
	// Name of the Delegation that holds the claim.
	Name string `json:"name"`
	// UID of the Delegation that holds the claim.
	UID types.UID `json:"uid"`
	// Interruption is the number of the question, from 1.
	Interruption int32 `json:"interruption"`
	// Author is spec.author of the Delegation that holds it.
	//
	// +optional
	Author string `json:"author,omitempty"`
}

// DuplicateTask is a task that the agent should not have made.
type DuplicateTask struct {
	// TaskID of the task.
	TaskID string `json:"taskId"`
	// Canceled is true once the agent has answered the request to cancel it.
	//
	// +optional
	Canceled bool `json:"canceled,omitempty"`
}

// ResolutionStatus is a resolution that was carried out.
type ResolutionStatus struct {
	// Action that was taken.
	Action ResolutionAction `json:"action"`
	// TaskID is the task that was adopted.
	//
	// +optional
	TaskID string `json:"taskId,omitempty"`
	// Time at which it was carried out.
	Time metav1.Time `json:"time"`
	// Manager is the field manager that wrote spec.resolution; the API server's audit log has the user.
	//
	// +optional
	Manager string `json:"manager,omitempty"`
	// Attempt that it is about.
	Attempt int32 `json:"attempt"`
}

// Question is what the agent asked with one interruption of the task.
type Question struct {
	// Number of the interruption, from 1.
	Number int32 `json:"number"`
	// Time at which the operator first saw the question.
	Time metav1.Time `json:"time"`
	// Preview is the text of the question, at most 1 KiB. If it is longer, the middle is left out and the preview says so.
	//
	// +optional
	Preview string `json:"preview,omitempty"`
	// Digest covers the task's id and the question's text, data and files. A reply names it in spec.continues.digest.
	//
	// +optional
	Digest string `json:"digest,omitempty"`
	// AnsweredBy is the reply that claimed the question last. Its own status says whether the agent accepted it.
	//
	// +optional
	AnsweredBy *Claim `json:"answeredBy,omitempty"`
	// Results are all parts of the question, and what the task had produced by then.
	Results `json:",inline"`
}

// Results are what an agent returned, part by part.
type Results struct {
	// Artifacts has an entry for each part of the agent's artifacts and of the message that came with them. A text that
	// arrived in pieces is one entry. The last entry, metadata.json, has any metadata and descriptions.
	//
	// +optional
	// +listType=map
	// +listMapKey=name
	Artifacts []ArtifactStatus `json:"artifacts,omitempty"`
	// MoreArtifacts names the ConfigMap keys with the entries that don't fit into the status. Joined in order, their
	// values are a gzip file with one JSON entry per line.
	//
	// +optional
	// +listType=atomic
	MoreArtifacts []KeyReference `json:"moreArtifacts,omitempty"`
	// OmittedArtifacts says what is missing, why, and how to get it. It is absent if everything is there.
	//
	// +optional
	OmittedArtifacts *OmittedArtifacts `json:"omittedArtifacts,omitempty"`
}

// OmittedArtifacts says what of the results isn't kept in the cluster, and how to get it from the agent.
type OmittedArtifacts struct {
	// Truncated is how many entries are marked truncated.
	//
	// +optional
	Truncated int32 `json:"truncated,omitempty"`
	// Unlisted is how many parts have no entry, at least.
	//
	// +optional
	Unlisted int64 `json:"unlisted,omitempty"`
	// Message says why.
	//
	// +optional
	Message string `json:"message,omitempty"`
	// Fetch is the request that the agent answers with the complete task: method, URL and body. Add credentials and, for
	// an agent of A2A 1.0 over JSON-RPC or HTTP+JSON, the header A2A-Version: 1.0. It is absent if there is no task.
	//
	// +optional
	Fetch string `json:"fetch,omitempty"`
}

// ArtifactStatus describes one part of the results. Its content is in one of text, configMapRef and chunks.
type ArtifactStatus struct {
	// Name is unique in the list and usable as a file name. It is made of the part's filename or the artifact's name.
	Name string `json:"name"`
	// Title is the agent's own name for the part, if it has characters that Name can't have.
	//
	// +optional
	Title string `json:"title,omitempty"`
	// ArtifactID is the agent's id of the artifact. It is absent for a part of a message.
	//
	// +optional
	ArtifactID string `json:"artifactId,omitempty"`
	// MediaType of the part.
	//
	// +optional
	MediaType string `json:"mediaType,omitempty"`
	// Size of the content in bytes.
	//
	// +optional
	Size int64 `json:"size,omitempty"`
	// Digest is the SHA-256 of the content, as sha256: and 64 hexadecimal digits.
	//
	// +optional
	Digest string `json:"digest,omitempty"`
	// Text is the content if it is a small text. If truncated is true it is only the beginning.
	//
	// +optional
	Text string `json:"text,omitempty"`
	// ConfigMapRef names the ConfigMap and key that hold the content. Parts with the same content share them.
	//
	// +optional
	ConfigMapRef *KeyReference `json:"configMapRef,omitempty"`
	// Chunks are the pieces, in order, of content that is too large for one ConfigMap.
	//
	// +optional
	// +listType=atomic
	Chunks []ArtifactChunk `json:"chunks,omitempty"`
	// URL of the content, if the agent returned a link. The operator doesn't follow it.
	//
	// +optional
	URL string `json:"url,omitempty"`
	// Truncated is true if the cluster doesn't have the complete content. OmittedArtifacts says how to get it.
	//
	// +optional
	Truncated bool `json:"truncated,omitempty"`
}

// ArtifactChunk is a piece of an artifact's content.
type ArtifactChunk struct {
	// ConfigMapRef names the ConfigMap and key that hold the piece. Text is in data, and is never split within a
	// character. Other content is in binaryData.
	ConfigMapRef KeyReference `json:"configMapRef"`
	// Size of the piece in bytes.
	Size int64 `json:"size"`
	// Digest is the SHA-256 of the piece, as sha256: and 64 hexadecimal digits.
	Digest string `json:"digest"`
}
