// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"net/http"
	"slices"
)

// Health is what a call proves about the agent's health.
type Health int

const (
	// Up means that the agent responded, possibly with an error.
	Up Health = iota
	// Busy means that the agent or its gateway asked the caller to retry later.
	Busy
	// Forbidden means that the caller may not make this call. Other calls may be allowed.
	Forbidden
	// Unauthenticated means that the agent or the token endpoint refused the credentials, or the proxy the namespace.
	Unauthenticated
	// NoCredentials means that the call wasn't made, because the credentials couldn't be obtained.
	NoCredentials
	// Misrouted means that a server responded, but that the agent isn't at this URL.
	Misrouted
	// Down means that nothing responded, or that a gateway reported an outage.
	Down
	// NoEvidence means that the call failed for a reason of the caller's own.
	NoEvidence
)

// healthByCode has a row for each Code constant. Any other code names an HTTP status or a protocol error, and means Up.
var healthByCode = map[Code]Health{
	CodeJournalWriteFailed: NoEvidence,
	CodeAttemptExpired:     NoEvidence,
	CodeRequestNotBuilt:    NoEvidence,
	CodeCanceled:           NoEvidence,

	CodeCredentialsUnavailable: NoCredentials,

	CodeEgressDenied:       Down,
	CodeProxyFailed:        Down,
	CodeNameNotResolved:    Down,
	CodeConnectionFailed:   Down,
	CodeTLSFailed:          Down,
	CodeHTTP2Unavailable:   Down,
	CodeTimeout:            Down,
	CodeResponseLost:       Down,
	CodeHeadersTooLarge:    Down,
	CodeHTTP2Error:         Down,
	CodeLoginRedirect:      Down,
	CodeIntercepted:        Down,
	CodeBadGateway:         Down,
	CodeServiceUnavailable: Down,
	CodeGatewayTimeout:     Down,

	CodeEndpointNotFound: Misrouted,
	CodeRedirected:       Misrouted,

	CodeTooManyRequests: Busy,
	CodeNotAcceptedYet:  Busy,
	CodeAgentRestarting: Busy,

	CodeCredentialsRefused: Unauthenticated,
	CodeUnauthorized:       Unauthenticated,
	CodeUnauthenticated:    Unauthenticated,
	CodeNamespaceNotServed: Unauthenticated,

	CodeForbidden:        Forbidden,
	CodePermissionDenied: Forbidden,

	CodeWrongEndpoint:           Up,
	CodeMethodNotFound:          Up,
	CodeVersionNotSupported:     Up,
	CodeRequestRefused:          Up,
	CodeDigestMismatch:          Up,
	CodePushNotSupported:        Up,
	CodeInvalidParams:           Up,
	CodeContentTypeNotSupported: Up,
	CodeTaskNotFound:            Up,
	CodeTaskNotCancelable:       Up,
	CodeResponseTruncated:       Up,
	CodeResponseTooLarge:        Up,
	CodeInvalidResponse:         Up,
	CodeTaskMismatch:            Up,
	CodeInternalError:           Up,
	CodeServerError:             Up,
	CodeRelayedError:            Up,
	CodeUnconfirmedRefusal:      Up,
	CodeParseError:              Up,
	CodeInProgress:              Up,
	CodeReplayRefused:           Up,
	CodeReplayUnresolved:        Up,
	CodeMessageNotFound:         Up,
	CodeHistoryMissing:          Up,
	CodeListingIncomplete:       Up,
	CodeLookupUnsupported:       Up,
}

// gatewayStatuses are the HTTP statuses with which a gateway reports an outage.
var gatewayStatuses = []int{http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout}

// Health returns what the call proves about the agent's health.
func (r *Result) Health() Health {
	// A gateway may add an InternalError, but only the agent returns an error that proves something, or relays one.
	mayBeFromGateway := r.Outcome == Ambiguous && r.Code != CodeRelayedError
	if mayBeFromGateway && slices.Contains(gatewayStatuses, r.HTTPStatus) {
		return Down
	}

	return healthByCode[r.Code]
}

// IsUnreachable reports whether the agent didn't respond, though a gateway in front of it may have.
func (r *Result) IsUnreachable() bool {
	health := r.Health()
	return health == Down || health == Misrouted
}

// ServerResponded reports whether any server responded, other than to report an outage or a rate limit.
func (r *Result) ServerResponded() bool {
	switch r.Health() {
	case Misrouted:
		return true
	case Down, NoEvidence:
		return false
	default:
		return r.Outcome != NotSent
	}
}
