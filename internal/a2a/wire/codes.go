// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package wire

// Code names the cause of an Outcome. It can also be the name of a protocol error or of an HTTP status, such as
// InvalidParams or BadGateway. Users see it in the message of a condition, and in status.delivery.lastError.
type Code = string

// Codes of a request that didn't reach the agent.
const (
	CodeJournalWriteFailed     Code = "JournalWriteFailed"
	CodeAttemptExpired         Code = "AttemptExpired"
	CodeRequestNotBuilt        Code = "RequestNotBuilt" // the caller's input is incomplete, or can't be encoded
	CodeCredentialsUnavailable Code = "CredentialsUnavailable"
	CodeCredentialsRefused     Code = "CredentialsRefused" // the token endpoint doesn't accept the client
	CodeEgressDenied           Code = "EgressDenied"
	CodeProxyFailed            Code = "ProxyFailed"      // the manager's HTTP proxy opened no tunnel
	CodeConnectionFailed       Code = "ConnectionFailed" // the name wasn't resolved, or no connection was made
	CodeTLSFailed              Code = "TLSFailed"
	CodeHTTP2Unavailable       Code = "HTTP2Unavailable"
	CodeEndpointNotFound       Code = "EndpointNotFound"
	CodeNotAcceptedYet         Code = "NotAcceptedYet" // the agent has refused the message, and asks for it again later
	CodeTooManyRequests        Code = "TooManyRequests"
)

// Codes of a request that the agent refused.
const (
	CodeUnauthorized            Code = "Unauthorized"
	CodeWrongEndpoint           Code = "WrongEndpoint"
	CodeMethodNotFound          Code = "MethodNotFound"
	CodeRequestRefused          Code = "RequestRefused"
	CodeDigestMismatch          Code = "DigestMismatch" // the agent knows the messageId with another body
	CodePushNotSupported        Code = "PushNotificationNotSupported"
	CodeInvalidParams           Code = "InvalidParams"
	CodeContentTypeNotSupported Code = "ContentTypeNotSupported"
	CodeTaskNotFound            Code = "TaskNotFound"
	CodeTaskNotCancelable       Code = "TaskNotCancelable"
)

// Codes of a call without a usable response.
const (
	CodeCanceled          Code = "Canceled" // the caller gave up
	CodeTimeout           Code = "Timeout"
	CodeResponseLost      Code = "ResponseLost"
	CodeResponseTruncated Code = "ResponseTruncated"
	CodeResponseTooLarge  Code = "ResponseTooLarge"
	CodeRedirected        Code = "Redirected"
	CodeInvalidResponse   Code = "InvalidResponse" // it isn't an A2A response to this request
	CodeTaskMismatch      Code = "ForeignTask"     // it has another task than the requested one
	CodeServerError       Code = "ServerError"
)

// Codes of a copy of a message, and of a lookup.
const (
	CodeInProgress        Code = "InProgress"     // the agent still processes the first copy
	CodeCopyRefused       Code = "CopyRefused"    // the agent refused a copy, but may have accepted an earlier one
	CodeCopyUnresolved    Code = "CopyUnresolved" // the agent received the message before, but lost its outcome
	CodeMessageNotFound   Code = "MessageNotFound"
	CodeHistoryMissing    Code = "HistoryMissing"
	CodeListingIncomplete Code = "ListingIncomplete" // the listing kept changing, or was too long
	CodeLookupUnsupported Code = "LookupUnsupported"
)
