// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package v1alpha1

// Reasons of the conditions of a Delegation. A reason can also be the name of an A2A or JSON-RPC error, such as
// InvalidParams, or of an HTTP status, such as BadGateway.
const (
	ReasonRecovering           = "Recovering"
	ReasonAgentUnreachable     = "AgentUnreachable"
	ReasonAuthenticationFailed = "AuthenticationFailed"
	ReasonMessageSourceChanged = "MessageSourceChanged"
	ReasonJournalUnreadable    = "JournalUnreadable"
	// ReasonJournalForged: the journal names a task that doesn't belong to the continued or refined Delegation.
	ReasonJournalForged = "JournalForged"
	// ReasonEncodingUnknown: a newer manager began to send the message, and this one can't send an identical copy.
	ReasonEncodingUnknown = "EncodingUnknown"
	// ReasonOutcomeUnknown: the agent had the message before and does not know what became of it.
	ReasonOutcomeUnknown = "OutcomeUnknown"
	// ReasonTaskNotFound: the agent does not have the task (A2A 1.0, TaskNotFoundError).
	ReasonTaskNotFound = "TaskNotFound"
	ReasonReplied      = "Replied"
	// ReasonInProgress: the agent has the message and works on its first copy.
	ReasonInProgress         = "InProgress"
	ReasonJournalWriteFailed = "JournalWriteFailed"
	ReasonNotSent            = "NotSent"
	ReasonCopyRefused        = "CopyRefused"
	ReasonCopyUnresolved     = "CopyUnresolved"
	// ReasonDigestMismatch: the agent knows the messageId with another body.
	ReasonDigestMismatch    = "DigestMismatch"
	ReasonTaskTerminal      = "TaskTerminal"
	ReasonTaskBusy          = "TaskBusy"
	ReasonCanceling         = "Canceling"
	ReasonCancelAccepted    = "CancelAccepted"
	ReasonCancelRefused     = "CancelRefused"
	ReasonDeadlineExceeded  = "DeadlineExceeded"
	ReasonAbandoned         = "Abandoned"
	ReasonResolutionRefused = "ResolutionRefused"
	ReasonSuspended         = "Suspended"
	ReasonTargetNotFound    = "TargetNotFound"
	ReasonTargetNotBound    = "TargetNotBound"
	ReasonTargetNotFinished = "TargetNotFinished"
	ReasonTargetNotAsking   = "TargetNotAsking"
	ReasonOlderAnswerFirst  = "OlderAnswerFirst"
	ReasonAnsweredByAnother = "AnsweredByAnother"
	// ReasonQuestionClosed: the question that a reply is for has changed, or has another reply. Nothing was sent.
	ReasonQuestionClosed = "QuestionClosed"
	// ReasonFourEyes: the RemoteAgent has spec.fourEyes, and an author is missing or replies to their own work.
	ReasonFourEyes = "FourEyes"
	// ReasonInputNotReady: the message takes a result of a Delegation that hasn't completed yet.
	ReasonInputNotReady = "InputNotReady"
	// ReasonInputFailed: the message takes a result that will never be there, or is incomplete. Nothing was sent.
	ReasonInputFailed = "InputFailed"
	// ReasonExtensionRequired: the agent requires a protocol extension that the Delegation doesn't list.
	ReasonExtensionRequired = "ExtensionRequired"
	// ReasonNameNotResolved: DNS did not know the agent's host.
	ReasonNameNotResolved = "NameNotResolved"
	// ReasonConnectionFailed: no connection could be made.
	ReasonConnectionFailed = "ConnectionFailed"
	// ReasonEndpointNotFound: HTTP 404 or 405 from something that does not speak A2A at this URL.
	ReasonEndpointNotFound = "EndpointNotFound"
	// ReasonHistoryMissing: no task shows the message, and at least one shows no history that could.
	ReasonHistoryMissing = "HistoryMissing"
	// ReasonWrongEndpoint: the agent ignored the message, because the RemoteAgent has a wrong URL or protocol version.
	ReasonWrongEndpoint = "WrongEndpoint"
	// ReasonNoToken: the caller had no token, so that nothing was sent.
	ReasonNoToken = "NoToken"
	// ReasonNoMessage: the request held no message, so that nothing was sent.
	ReasonNoMessage = "NoMessage"
	// ReasonAttemptExpired: the attempt's deadline was over before a byte of the message was written.
	ReasonAttemptExpired = "AttemptExpired"
	// ReasonRequestNotEncodable: the request has no JSON form.
	ReasonRequestNotEncodable = "RequestNotEncodable"
	// ReasonCredentialsUnavailable: the credentials could not be had, or can't be written into a header.
	ReasonCredentialsUnavailable = "CredentialsUnavailable"
	// ReasonEgressDenied: the manager's flags, or its defaults, forbid a connection to the agent's host or address.
	ReasonEgressDenied = "EgressDenied"
	// ReasonTLSFailed: the TLS handshake failed.
	ReasonTLSFailed = "TLSFailed"
	// ReasonHTTP2Unavailable: the server does not speak HTTP/2, which gRPC needs.
	ReasonHTTP2Unavailable = "HTTP2Unavailable"
	// ReasonCanceled: the caller gave up.
	ReasonCanceled = "Canceled"
	// ReasonTimeout: the time that the caller gave was over.
	ReasonTimeout = "Timeout"
	// ReasonTooManyRequests: HTTP 429.
	ReasonTooManyRequests = "TooManyRequests"
	// ReasonResponseLost: the message was written and the connection ended without a response.
	ReasonResponseLost = "ResponseLost"
	// ReasonResponseTruncated: the response ended before it was complete.
	ReasonResponseTruncated = "ResponseTruncated"
	// ReasonResponseTooLarge: the response is larger than 32 MiB, and what was read of it doesn't show the task's state.
	ReasonResponseTooLarge = "ResponseTooLarge"
	// ReasonUnexpectedContentType: neither the response nor its Content-Type is JSON.
	ReasonUnexpectedContentType = "UnexpectedContentType"
	// ReasonUnexpectedStatus: a success status that carries no answer, such as 202 or 204.
	ReasonUnexpectedStatus = "UnexpectedStatus"
	// ReasonRedirected: HTTP 3xx. Redirects are not followed.
	ReasonRedirected = "Redirected"
	// ReasonInvalidResponse: the response is not an answer to the request.
	ReasonInvalidResponse = "InvalidResponse"
	// ReasonForeignResponse: the response answers another request (JSON-RPC 2.0, section 5: id).
	ReasonForeignResponse = "ForeignResponse"
	// ReasonEmptyTask: the answer holds a task without an id or without a state.
	ReasonEmptyTask = "EmptyTask"
	// ReasonEmptyMessage: the answer holds a message without an id and without parts.
	ReasonEmptyMessage = "EmptyMessage"
	// ReasonForeignTask: the answer holds another task than the one that was named.
	ReasonForeignTask = "ForeignTask"
	// ReasonServerError: a protocol error that says nothing about whether the request was acted on.
	ReasonServerError = "ServerError"
	// ReasonRequestRefused: an error that is not known by name, of a class that says that the request was not acted on.
	ReasonRequestRefused = "RequestRefused"
	// ReasonMethodNotFound: the agent has no such operation (JSON-RPC 2.0, section 5.1).
	ReasonMethodNotFound = "MethodNotFound"
	// ReasonPushNotSupported: the agent sends no push notifications (A2A 1.0, PushNotificationNotSupportedError).
	ReasonPushNotSupported = "PushNotificationNotSupported"
	// ReasonTaskNotCancelable: the task has ended (A2A 1.0, TaskNotCancelableError).
	ReasonTaskNotCancelable = "TaskNotCancelable"
	// ReasonMessageNotFound: no task that the agent shows has the message.
	ReasonMessageNotFound = "MessageNotFound"
	// ReasonListingChanged: the agent's tasks changed from pass to pass, so that an absence proves nothing.
	ReasonListingChanged = "ListingChanged"
	// ReasonListingEndless: the agent's listing has more pages than a lookup reads, or leads in a circle.
	ReasonListingEndless = "ListingEndless"
	// ReasonLookupUnsupported: the agent does not list its tasks to this caller, or has no way to.
	ReasonLookupUnsupported = "LookupUnsupported"
	// ReasonFilterIgnored: the agent lists tasks that the listing's filter excludes.
	ReasonFilterIgnored = "FilterIgnored"
)
