// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package wire

// Code names the cause of an Outcome. It can also be the name of a protocol error or of an HTTP status, such as
// InvalidParams or BadGateway. Users see it in condition messages and in status.delivery.lastError.
type Code = string

// Codes for a request that didn't reach the agent.
const (
	CodeJournalWriteFailed     Code = "JournalWriteFailed"
	CodeAttemptExpired         Code = "AttemptExpired"
	CodeRequestNotBuilt        Code = "RequestNotBuilt" // the caller's input is incomplete, or can't be encoded
	CodeCredentialsUnavailable Code = "CredentialsUnavailable"
	CodeCredentialsRefused     Code = "CredentialsRefused" // the token endpoint rejected the client
	CodeEgressDenied           Code = "EgressDenied"
	CodeProxyFailed            Code = "ProxyFailed"     // the manager's HTTP proxy didn't open a tunnel
	CodeNameNotResolved        Code = "NameNotResolved" // the host doesn't exist, or DNS failed or didn't respond
	CodeConnectionFailed       Code = "ConnectionFailed"
	CodeTLSFailed              Code = "TLSFailed"
	CodeHTTP2Unavailable       Code = "HTTP2Unavailable"
	CodeEndpointNotFound       Code = "EndpointNotFound"
	CodeNotAcceptedYet         Code = "NotAcceptedYet" // the agent has refused the message, and asks for it again later
	CodeTooManyRequests        Code = "TooManyRequests"
	CodeAgentRestarting        Code = "AgentRestarting" // a draining proxy has refused the message
)

// Codes for a request that the agent refused.
const (
	CodeUnauthorized            Code = "Unauthorized"
	CodeUnauthenticated         Code = "Unauthenticated"
	CodeForbidden               Code = "Forbidden"
	CodePermissionDenied        Code = "PermissionDenied"
	CodeNamespaceNotServed      Code = "NamespaceNotServed" // the agent doesn't serve the RemoteAgent's namespace
	CodeWrongEndpoint           Code = "WrongEndpoint"
	CodeMethodNotFound          Code = "MethodNotFound"
	CodeVersionNotSupported     Code = "VersionNotSupported"
	CodeRequestRefused          Code = "RequestRefused"
	CodeDigestMismatch          Code = "DigestMismatch" // the agent knows the messageId with a different body
	CodePushNotSupported        Code = "PushNotificationNotSupported"
	CodeInvalidParams           Code = "InvalidParams"
	CodeContentTypeNotSupported Code = "ContentTypeNotSupported"
	CodeTaskNotFound            Code = "TaskNotFound"
	CodeTaskNotCancelable       Code = "TaskNotCancelable"
)

// Codes for a call without a usable response.
const (
	CodeCanceled           Code = "Canceled" // the caller gave up
	CodeTimeout            Code = "Timeout"
	CodeResponseLost       Code = "ResponseLost"
	CodeResponseTruncated  Code = "ResponseTruncated"
	CodeResponseTooLarge   Code = "ResponseTooLarge"
	CodeHeadersTooLarge    Code = "HeadersTooLarge"
	CodeHTTP2Error         Code = "HTTP2Error" // a frame is malformed, or the headers are far too large
	CodeRedirected         Code = "Redirected"
	CodeLoginRedirect      Code = "LoginRedirect"   // a call other than a message got a 302 or a 303
	CodeIntercepted        Code = "Intercepted"     // a ping got another redirect, or a web page
	CodeInvalidResponse    Code = "InvalidResponse" // it isn't an A2A response to this request
	CodeTaskMismatch       Code = "ForeignTask"     // it holds a different task than was requested
	CodeInternalError      Code = "InternalError"
	CodeServerError        Code = "ServerError"
	CodeRelayedError       Code = "RelayedError"       // the agent passed on the error of another agent that it called
	CodeUnconfirmedRefusal Code = "UnconfirmedRefusal" // a message got a status such as 404, but a ping didn't
	CodeParseError         Code = "ParseError"
	CodeBadGateway         Code = "BadGateway"
	CodeServiceUnavailable Code = "ServiceUnavailable"
	CodeGatewayTimeout     Code = "GatewayTimeout"
)

// Codes for replays and lookups.
const (
	CodeInProgress        Code = "InProgress"     // the agent is still processing an earlier attempt
	CodeReplayRefused     Code = "CopyRefused"    // the agent refused a replay, but may have accepted the original
	CodeReplayUnresolved  Code = "CopyUnresolved" // the agent received the message before, but lost its outcome
	CodeMessageNotFound   Code = "MessageNotFound"
	CodeHistoryMissing    Code = "HistoryMissing"
	CodeListingIncomplete Code = "ListingIncomplete" // the listing kept changing, or was too long
	CodeLookupUnsupported Code = "LookupUnsupported"
)
