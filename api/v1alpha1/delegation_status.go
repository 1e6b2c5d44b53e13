// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package v1alpha1

import (
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// DelegationStatus is the observed state of the message and its task. After a retry it describes the latest ones.
type DelegationStatus struct {
	// ObservedGeneration is the generation that this status describes; -1 at first.
	// +optional
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
	// Phase summarizes the state of the message and its task.
	// +optional
	Phase Phase `json:"phase,omitempty"`
	// Conditions are Succeeded, Delivered and InputRequired, and kstatus's Ready, Reconciling and Stalled.
	// +optional
	// +listType=map
	// +listMapKey=type
	Conditions []metav1.Condition `json:"conditions,omitempty"`
	// StartTime is when the operator learned that the agent has the message.
	// +optional
	StartTime *metav1.Time `json:"startTime,omitempty"`
	// CompletionTime is when the Delegation finished.
	// +optional
	CompletionTime *metav1.Time `json:"completionTime,omitempty"`

	// TaskID is the agent's id of the task. Only a retry changes it.
	// +optional
	TaskID string `json:"taskId,omitempty"`
	// ContextID is the agent's id of the conversation.
	// +optional
	ContextID string `json:"contextId,omitempty"`
	// State is the task's A2A state, such as TASK_STATE_WORKING. A reply keeps the state in which it was accepted.
	// +optional
	State TaskState `json:"state,omitempty"`
	// StateTime is the agent's timestamp of the state, if it gives one.
	// +optional
	StateTime *metav1.MicroTime `json:"stateTime,omitempty"`
	// StateMessage is a preview of the message that the agent sent with that state, at most 1 KiB. While the task asks,
	// that message is in question instead.
	// +optional
	StateMessage string `json:"stateMessage,omitempty"`
	// TaskMetadata is the metadata that the agent gave the task, such as token counts and costs. Above 8 KiB only the
	// smallest members are kept, and its member "truncated" is true.
	// +optional
	// +kubebuilder:pruning:PreserveUnknownFields
	// +kubebuilder:validation:Schemaless
	// +kubebuilder:validation:Type=object
	TaskMetadata *apiextensionsv1.JSON `json:"taskMetadata,omitempty"`

	// Result is the main result: the last text that the work has produced. It is absent if there is no text, and if the
	// task has ended without completing.
	// +optional
	Result Result `json:"result,omitzero"`
	// Results are the task's output, or the agent's direct response.
	Results `json:",inline"`

	// Question is a preview of the open question, shortened in the middle to 1 KiB. All of it is in questions.
	// +optional
	Question string `json:"question,omitempty"`
	// Questions are the last 20 questions of the task, the oldest first.
	// +optional
	// +listType=atomic
	Questions []Question `json:"questions,omitempty"`

	// Attempts counts the attempts to send the message, across all retries.
	// +optional
	Attempts int32 `json:"attempts,omitempty"`
	// RecoveredBy says how the operator found the task after the first response was lost.
	// +optional
	RecoveredBy Recovery `json:"recoveredBy,omitempty"`
	// Delivery says under which id the message is sent, and what is known about its attempts.
	// +optional
	Delivery DeliveryStatus `json:"delivery,omitzero"`
	// RetryHistory says how the job had ended before each of its last 100 retries, the oldest first.
	// +optional
	// +listType=atomic
	RetryHistory []RetryRecord `json:"retryHistory,omitempty"`
}

// Reason returns the reason of the condition Ready; empty if the operator hasn't written that condition yet.
func (s *DelegationStatus) Reason() Reason { return ReadyReason(s.Conditions) }

// IsFinished reports whether the phase is terminal, or a person has abandoned the message.
func (s *DelegationStatus) IsFinished() bool {
	done := s.Delivery.Resolution
	return s.Phase.Finished() || (s.Phase == PhaseUnknown && done != nil && done.Action == ResolutionAbandon)
}

// Result is the main result of a job.
type Result struct {
	// Artifact is the name of the result in status.artifacts.
	Artifact string `json:"artifact"`
	// Preview is the beginning of the result, at most 1 KiB. It is absent if spec.output.store is None.
	// +optional
	Preview string `json:"preview,omitempty"`
}

// DeliveryStatus describes the delivery of the latest message of a Delegation.
type DeliveryStatus struct {
	// MessageID is the id under which the message is sent. It is spec.messageId, with the namespace in front of it at a
	// RemoteAgent of another namespace, and with -retry-<n> behind it after earlier tasks.
	// +optional
	MessageID string `json:"messageId,omitempty"`
	// Retry is the number of the retry that the status describes; absent before the first retry.
	// +optional
	Retry int32 `json:"retry,omitempty"`
	// State is Accepted if the agent has the message, NotAccepted if it has accepted no attempt, and Open if it may have
	// the message. It is absent before the first attempt.
	// +optional
	State DeliveryState `json:"state,omitempty"`
	// FirstAttemptTime is when the first attempt began.
	// +optional
	FirstAttemptTime *metav1.Time `json:"firstAttemptTime,omitempty"`
	// LastAttemptTime is when the latest attempt began.
	// +optional
	LastAttemptTime *metav1.Time `json:"lastAttemptTime,omitempty"`
	// NextAttemptTime is the earliest time of the next attempt or retry; absent when none is planned.
	// +optional
	NextAttemptTime *metav1.Time `json:"nextAttemptTime,omitempty"`
	// LastError says why the latest attempt or lookup didn't deliver the message. It is absent once the agent has it.
	// +optional
	LastError DeliveryError `json:"lastError,omitzero"`
	// RepliesTo is the question that a reply is for.
	// +optional
	RepliesTo QuestionPosition `json:"repliesTo,omitzero"`
	// Cancellation is the agent's response to the request to cancel the task.
	// +optional
	Cancellation Cancellation `json:"cancellation,omitempty"`
	// Duplicates are extra tasks that the agent created for this message. The operator cancels them.
	// +optional
	// +listType=map
	// +listMapKey=taskId
	Duplicates []DuplicateTask `json:"duplicates,omitempty"`
	// Resolution is the spec.resolution that the operator carried out.
	// +optional
	Resolution *ResolutionStatus `json:"resolution,omitempty"`
}

// DeliveryError says why a call didn't deliver a message.
type DeliveryError struct {
	// Code names the cause in one word, such as ConnectionFailed, Unauthorized or BadGateway. New codes may appear.
	Code string `json:"code"`
	// Message has the details, at most 1 KiB. At a RemoteAgent of another namespace only a refusal has them.
	// +optional
	Message string `json:"message,omitempty"`
}

// LatestQuestion returns the last question of the task, open or not; nil if the task has asked none.
func (s *DelegationStatus) LatestQuestion() *Question {
	if len(s.Questions) == 0 {
		return nil
	}
	return &s.Questions[len(s.Questions)-1]
}

// OpenQuestion returns the question to which the agent has accepted no reply yet; nil if the task doesn't ask one.
func (s *DelegationStatus) OpenQuestion() *Question {
	q := s.LatestQuestion()
	if q == nil || q.IsReplied() || !s.State.Interrupted() || s.Phase.Finished() {
		return nil
	}
	return q
}

// RetryRecord says how a job had ended before a retry.
type RetryRecord struct {
	// MessageID is the id under which the message was sent.
	MessageID string `json:"messageId"`
	// TaskID is the agent's id of the task; absent if the agent made none.
	// +optional
	TaskID string `json:"taskId,omitempty"`
	// Reason is the reason with which the job had ended.
	Reason Reason `json:"reason"`
	// Message is the beginning of what the agent said about the task's end, or else of the last error; at most 256 bytes.
	// +optional
	Message string `json:"message,omitempty"`
	// Time is when the retry began.
	Time metav1.Time `json:"time"`
}

// QuestionPosition identifies one question of a job.
type QuestionPosition struct {
	// Number of the question, from 1.
	Number int32 `json:"number"`
	// TaskID is the task that asked the question. It is absent while the reply waits for a future question.
	// +optional
	TaskID string `json:"taskId,omitempty"`
}

// Reply is the Delegation that has claimed a question. No other reply to that question is sent while the claim lasts.
type Reply struct {
	// Name of the Delegation.
	Name string `json:"name"`
	// UID of the Delegation.
	UID types.UID `json:"uid"`
	// Author of the Delegation.
	// +optional
	Author string `json:"author,omitempty"`
	// Preview is the beginning of the text or data in the reply's spec, at most 256 bytes. It never shows a valueFrom.
	// +optional
	Preview string `json:"preview,omitempty"`
	// Time is when the operator learned that the agent has accepted the reply. Until then it is absent, and the claim
	// ends if the reply finishes or is deleted.
	// +optional
	Time *metav1.Time `json:"time,omitempty"`
}

// DuplicateTask is an extra task for the same message.
type DuplicateTask struct {
	// TaskID of the task.
	TaskID string `json:"taskId"`
	// Canceled is true once the agent has responded to the cancellation.
	// +optional
	Canceled bool `json:"canceled,omitempty"`
}

// ResolutionStatus is a resolution that was carried out.
type ResolutionStatus struct {
	// Action that was taken.
	Action ResolutionAction `json:"action"`
	// TaskID is the task that was adopted.
	// +optional
	TaskID string `json:"taskId,omitempty"`
	// Time at which it was carried out.
	Time metav1.Time `json:"time"`
	// Manager is the field manager that wrote spec.resolution; the API server's audit log has the user.
	// +optional
	Manager string `json:"manager,omitempty"`
	// Attempt is the number of the attempt that was resolved.
	Attempt int32 `json:"attempt"`
}

// Question is one request of the agent for input or credentials.
type Question struct {
	// Number of the question, from 1.
	Number int32 `json:"number"`
	// Time at which the operator first saw the question.
	Time metav1.Time `json:"time"`
	// Preview is the question's text, shortened in the middle to 1 KiB.
	// +optional
	Preview string `json:"preview,omitempty"`
	// Digest covers the task's id, the number and the content, but not the query of a link. See spec.continues.digest.
	// +optional
	Digest string `json:"digest,omitempty"`
	// Fingerprint tells this question from the next one.
	// +optional
	Fingerprint QuestionFingerprint `json:"fingerprint,omitzero"`
	// Repeated is true if the task still asked the previous question 30 seconds after it accepted the reply. The agent may
	// only be slow, so the operator sends only a reply that has this question's digest.
	// +optional
	Repeated bool `json:"repeated,omitempty"`
	// Reply is the reply that claimed the question last.
	// +optional
	Reply *Reply `json:"reply,omitempty"`
	// Results are all parts of the question, and what the task had produced by then.
	Results `json:",inline"`
}

// IsReplied reports whether the agent has accepted a reply to the question.
func (q *Question) IsReplied() bool { return q.Reply != nil && q.Reply.Time != nil }

// QuestionFingerprint identifies what the agent asked. A member is absent if no response of the agent has shown it.
type QuestionFingerprint struct {
	// MessageID is the agent's id of the message that asks.
	// +optional
	MessageID string `json:"messageId,omitempty"`
	// Message is the SHA-256 of that message's parts.
	// +optional
	Message string `json:"message,omitempty"`
	// Artifacts is the SHA-256 of the artifacts that came with the question.
	// +optional
	Artifacts string `json:"artifacts,omitempty"`
}

// Results are what an agent returned, part by part.
type Results struct {
	// Artifacts lists each part of the agent's artifacts and of the accompanying message. Consecutive unnamed pieces of
	// plain text or Markdown are joined. Any metadata and descriptions are in the last entry, metadata.json. If there
	// are more parts than the status can list, the last entry is more.zip, which has the rest.
	// +optional
	// +listType=map
	// +listMapKey=name
	Artifacts []ArtifactStatus `json:"artifacts,omitempty"`
	// OmittedArtifacts describes missing results. It is absent if they are complete.
	// +optional
	OmittedArtifacts *OmittedArtifacts `json:"omittedArtifacts,omitempty"`
}

// OmittedArtifacts says which results the cluster lacks, and how to get them from the agent.
type OmittedArtifacts struct {
	// Truncated is how many entries are marked truncated.
	// +optional
	Truncated int32 `json:"truncated,omitempty"`
	// Unlisted is a lower bound for the number of parts without an entry.
	// +optional
	Unlisted int64 `json:"unlisted,omitempty"`
	// Message gives the cause.
	// +optional
	Message string `json:"message,omitempty"`
	// Fetch is the request for the complete task: method, URL and body. Add credentials and, for A2A 1.0, the header
	// A2A-Version: 1.0. It is absent without a task, and for another namespace's RemoteAgent.
	// +optional
	Fetch string `json:"fetch,omitempty"`
}

// ArtifactStatus describes one part of the results. Its content is in one of text, configMapRef and chunks.
type ArtifactStatus struct {
	// Name is unique in the list and safe as a file name. It derives from the part's filename or the artifact's name.
	Name string `json:"name"`
	// Title is the agent's name for the part, if it has characters that aren't allowed in name.
	// +optional
	Title string `json:"title,omitempty"`
	// ArtifactID is the agent's id of the artifact. It is absent for a part of a message.
	// +optional
	ArtifactID string `json:"artifactId,omitempty"`
	// MediaType of the part.
	// +optional
	MediaType string `json:"mediaType,omitempty"`
	// Size of the content in bytes.
	// +optional
	Size int64 `json:"size,omitempty"`
	// Digest is the SHA-256 of the content, as sha256: and 64 hexadecimal digits.
	// +optional
	Digest string `json:"digest,omitempty"`
	// Text is the content if it is a small text. If truncated is true it is only the beginning.
	// +optional
	Text string `json:"text,omitempty"`
	// ConfigMapRef names the ConfigMap and key that hold the content. Parts with the same content share them.
	// +optional
	ConfigMapRef *KeyReference `json:"configMapRef,omitempty"`
	// Chunks are the pieces, in order, of content that is too large for one ConfigMap.
	// +optional
	// +listType=atomic
	Chunks []ArtifactChunk `json:"chunks,omitempty"`
	// URL of the content, if the agent returned a link. The operator doesn't follow it.
	// +optional
	URL string `json:"url,omitempty"`
	// Truncated is true if the cluster doesn't have the complete content. OmittedArtifacts says how to get it.
	// +optional
	Truncated bool `json:"truncated,omitempty"`
}

// ArtifactChunk is a piece of an artifact's content.
type ArtifactChunk struct {
	// ConfigMapRef names the piece: in data for text, in binaryData otherwise.
	ConfigMapRef KeyReference `json:"configMapRef"`
	// Size of the piece in bytes.
	Size int64 `json:"size"`
	// Digest is the SHA-256 of the piece, as sha256: and 64 hexadecimal digits.
	Digest string `json:"digest"`
}

// Phase summarizes the state of a Delegation.
// +kubebuilder:validation:Enum=Pending;Sending;Submitted;Working;InputRequired;AuthRequired;Completed;Canceled;Failed;Rejected;Undelivered;Unknown
type Phase string

// The phases of a Delegation.
const (
	// PhasePending: not accepted, or between two retries; the condition Reconciling says what it waits for.
	PhasePending Phase = "Pending"
	// PhaseSending: an attempt is queued, in progress or being recovered.
	PhaseSending Phase = "Sending"
	// PhaseSubmitted: the agent made a task and has not begun it.
	PhaseSubmitted Phase = "Submitted"
	// PhaseWorking: the agent works on the task.
	PhaseWorking Phase = "Working"
	// PhaseInputRequired: the agent waits for a reply.
	PhaseInputRequired Phase = "InputRequired"
	// PhaseAuthRequired: the agent waits for credentials.
	PhaseAuthRequired Phase = "AuthRequired"
	// PhaseCompleted: the task is done, the agent responded without a task, or it accepted the reply.
	PhaseCompleted Phase = "Completed"
	// PhaseCanceled: the task or the unsent message was canceled.
	PhaseCanceled Phase = "Canceled"
	// PhaseFailed: the task failed, disappeared, or didn't stop at its deadline.
	PhaseFailed Phase = "Failed"
	// PhaseRejected: the agent, or the operator before sending, refused the message.
	PhaseRejected Phase = "Rejected"
	// PhaseUndelivered: this Delegation didn't deliver the message, and sends it again only on request.
	PhaseUndelivered Phase = "Undelivered"
	// PhaseUnknown: the agent may have the message. It isn't resent automatically; a lookup or a person decides.
	PhaseUnknown Phase = "Unknown"
)

// Finished reports whether the phase is terminal. Unknown isn't: a lookup may still find the task.
func (p Phase) Finished() bool {
	switch p {
	case PhaseCompleted, PhaseCanceled, PhaseFailed, PhaseRejected, PhaseUndelivered:
		return true
	}
	return false
}

// Retryable reports whether a person may request a retry of a job in this phase. Completed and Canceled never change.
func (p Phase) Retryable() bool {
	return p == PhaseFailed || p == PhaseRejected || p == PhaseUndelivered
}

// TaskState is the state of a task, spelled as in A2A 1.0, section 4.1.3. Unknown values are kept unchanged.
type TaskState string

// The task states of A2A 1.0.
const (
	TaskStateSubmitted     TaskState = "TASK_STATE_SUBMITTED"
	TaskStateWorking       TaskState = "TASK_STATE_WORKING"
	TaskStateInputRequired TaskState = "TASK_STATE_INPUT_REQUIRED"
	TaskStateAuthRequired  TaskState = "TASK_STATE_AUTH_REQUIRED"
	TaskStateCompleted     TaskState = "TASK_STATE_COMPLETED"
	TaskStateCanceled      TaskState = "TASK_STATE_CANCELED"
	TaskStateFailed        TaskState = "TASK_STATE_FAILED"
	TaskStateRejected      TaskState = "TASK_STATE_REJECTED"
)

// Terminal reports whether the specification allows no further change from this state.
func (s TaskState) Terminal() bool {
	switch s {
	case TaskStateCompleted, TaskStateCanceled, TaskStateFailed, TaskStateRejected:
		return true
	}
	return false
}

// Interrupted reports whether the task waits for a message from the client.
func (s TaskState) Interrupted() bool {
	return s == TaskStateInputRequired || s == TaskStateAuthRequired
}

// DeliveryState says what is certain about the delivery of a message. It is empty before the first attempt.
// +kubebuilder:validation:Enum=Open;NotAccepted;Accepted
type DeliveryState string

// The delivery states.
const (
	// DeliveryOpen: the agent may have the message, because the outcome of an attempt isn't known.
	DeliveryOpen DeliveryState = "Open"
	// DeliveryNotAccepted: the agent has accepted none of the attempts.
	DeliveryNotAccepted DeliveryState = "NotAccepted"
	// DeliveryAccepted: the agent has the message.
	DeliveryAccepted DeliveryState = "Accepted"
)

// Cancellation is the agent's response to the request to cancel the task. It is empty if there was no request.
// +kubebuilder:validation:Enum=Requested;Accepted;Refused
type Cancellation string

// The values of Cancellation.
const (
	// CancellationRequested: the agent didn't respond yet. The request is repeated.
	CancellationRequested Cancellation = "Requested"
	// CancellationAccepted: the agent accepted the request. The task may go on for a while.
	CancellationAccepted Cancellation = "Accepted"
	// CancellationRefused: the agent won't cancel the task.
	CancellationRefused Cancellation = "Refused"
)

// Recovery says how the operator found a task after a lost response.
// +kubebuilder:validation:Enum=Replay;Lookup;Resolution
type Recovery string

// The ways of recovery.
const (
	// RecoveredByReplay: the operator sent the message again, and the agent deduplicated it.
	RecoveredByReplay Recovery = "Replay"
	// RecoveredByLookup: the operator found the messageId in a task's history.
	RecoveredByLookup Recovery = "Lookup"
	// RecoveredByResolution: a person named the task.
	RecoveredByResolution Recovery = "Resolution"
)
