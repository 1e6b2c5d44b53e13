// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package v1alpha1

// Condition types. Ready, Reconciling and Stalled follow kstatus.
const (
	ConditionReady       = "Ready"
	ConditionReconciling = "Reconciling"
	ConditionStalled     = "Stalled"
	// ConditionDelivered says whether the agent has the message. It is Unknown while an attempt is open.
	ConditionDelivered = "Delivered"
	// ConditionInputRequired is True while the agent waits for a reply.
	ConditionInputRequired = "InputRequired"
	// ConditionContractHonored of a RemoteAgent is False if it should deduplicate but created duplicate tasks.
	ConditionContractHonored = "ContractHonored"
	// ConditionReachable of a RemoteAgent says whether the agent responded to the latest call.
	ConditionReachable = "Reachable"
	// ConditionAuthenticated of a RemoteAgent says whether the agent accepted the operator's credentials.
	ConditionAuthenticated = "Authenticated"
	// ConditionFinished is True once nothing more will happen to the Delegation.
	ConditionFinished = "Finished"
)

// Reasons why a message waits, or why the operator rejects it. See docs/troubleshooting.md.
// A reason can also be the name of a protocol error or an HTTP status, such as InvalidParams or BadGateway.
const (
	ReasonSuspended            = "Suspended"
	ReasonTargetNotFound       = "TargetNotFound"
	ReasonTargetNotBound       = "TargetNotBound"
	ReasonTargetNotFinished    = "TargetNotFinished"
	ReasonTargetNotAsking      = "TargetNotAsking"
	ReasonDependencyFailed     = "DependencyFailed"
	ReasonOlderAnswerFirst     = "OlderAnswerFirst"
	ReasonAnsweredByAnother    = "AnsweredByAnother"
	ReasonQuestionClosed       = "QuestionClosed"
	ReasonFourEyes             = "FourEyes"
	ReasonInputNotReady        = "InputNotReady"
	ReasonInputFailed          = "InputFailed"
	ReasonExtensionRequired    = "ExtensionRequired"
	ReasonMessageSourceChanged = "MessageSourceChanged"
	ReasonMessageIDInUse       = "MessageIdInUse"
	ReasonJournalUnreadable    = "JournalUnreadable"
	ReasonJournalForged        = "JournalForged"
	ReasonEncodingUnknown      = "EncodingUnknown" // a newer manager began to send the message
	ReasonJournalWriteFailed   = "JournalWriteFailed"
	ReasonAgentUnreachable     = "AgentUnreachable"
)

// Reasons why a request didn't reach the agent.
const (
	ReasonNotSent                = "NotSent"
	ReasonNoToken                = "NoToken" // the caller has no proof of a journal write
	ReasonNoMessage              = "NoMessage"
	ReasonAttemptExpired         = "AttemptExpired"
	ReasonRequestNotEncodable    = "RequestNotEncodable"
	ReasonCredentialsUnavailable = "CredentialsUnavailable"
	ReasonEgressDenied           = "EgressDenied"
	ReasonNameNotResolved        = "NameNotResolved"
	ReasonConnectionFailed       = "ConnectionFailed"
	ReasonTLSFailed              = "TLSFailed"
	ReasonHTTP2Unavailable       = "HTTP2Unavailable"
	ReasonEndpointNotFound       = "EndpointNotFound"
	ReasonTooManyRequests        = "TooManyRequests"
)

// Reasons why the agent refused a request.
const (
	ReasonAuthenticationFailed = "AuthenticationFailed"
	ReasonWrongEndpoint        = "WrongEndpoint"
	ReasonMethodNotFound       = "MethodNotFound"
	ReasonRequestRefused       = "RequestRefused"
	ReasonDigestMismatch       = "DigestMismatch" // the agent knows the messageId with another body
	ReasonPushNotSupported     = "PushNotificationNotSupported"
	ReasonTaskNotFound         = "TaskNotFound"
	ReasonTaskTerminal         = "TaskTerminal"
	ReasonTaskBusy             = "TaskBusy"
	ReasonTaskNotCancelable    = "TaskNotCancelable"
)

// Reasons why a call has no usable response.
const (
	ReasonCanceled              = "Canceled" // the caller gave up
	ReasonTimeout               = "Timeout"
	ReasonResponseLost          = "ResponseLost"
	ReasonResponseTruncated     = "ResponseTruncated"
	ReasonResponseTooLarge      = "ResponseTooLarge"
	ReasonUnexpectedContentType = "UnexpectedContentType"
	ReasonUnexpectedStatus      = "UnexpectedStatus"
	ReasonRedirected            = "Redirected"
	ReasonInvalidResponse       = "InvalidResponse"
	ReasonForeignResponse       = "ForeignResponse" // it has another request's id
	ReasonEmptyTask             = "EmptyTask"
	ReasonEmptyMessage          = "EmptyMessage"
	ReasonForeignTask           = "ForeignTask" // it has another task than the requested one
	ReasonServerError           = "ServerError"
)

// Reasons about recovery and lookups.
const (
	ReasonRecovering        = "Recovering"
	ReasonInProgress        = "InProgress"
	ReasonCopyRefused       = "CopyRefused"
	ReasonCopyUnresolved    = "CopyUnresolved"
	ReasonOutcomeUnknown    = "OutcomeUnknown"
	ReasonMessageNotFound   = "MessageNotFound"
	ReasonHistoryMissing    = "HistoryMissing"
	ReasonListingChanged    = "ListingChanged" // two passes saw different tasks
	ReasonListingEndless    = "ListingEndless" // too many pages, or a cycle
	ReasonLookupUnsupported = "LookupUnsupported"
	ReasonResolutionRefused = "ResolutionRefused"
	ReasonAbandoned         = "Abandoned"
)

// Reasons about the end of the work.
const (
	ReasonReplied          = "Replied" // the agent responded without a task
	ReasonCanceling        = "Canceling"
	ReasonCancelAccepted   = "CancelAccepted"
	ReasonCancelRefused    = "CancelRefused"
	ReasonDeadlineExceeded = "DeadlineExceeded"
	ReasonReplyAccepted    = "ReplyAccepted"
	// ReasonEarlierDeliveryUnknown says that an earlier Delegation may have sent the message, and the agent can't tell.
	ReasonEarlierDeliveryUnknown = "EarlierDeliveryUnknown"
	ReasonRetryScheduled         = "RetryScheduled"
	ReasonRetrying               = "Retrying"
)
