// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"strings"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// This file has the few words with which the message about a failed call begins.

// connectionCauses describes the failures that keep a request from reaching the agent.
var connectionCauses = map[wire.Code]string{
	wire.CodeConnectionFailed: "connection failed",
	wire.CodeTLSFailed:        "TLS handshake failed",
	wire.CodeProxyFailed:      "proxy connection failed",
	wire.CodeEndpointNotFound: "endpoint not found",
}

// responseCauses describes the failures that leave the outcome of a request in doubt.
var responseCauses = map[wire.Code]string{
	wire.CodeResponseLost:      "response lost",
	wire.CodeTimeout:           "response timed out",
	wire.CodeResponseTruncated: "response truncated",
	wire.CodeResponseTooLarge:  "response too large",
	wire.CodeInvalidResponse:   "invalid response",
	wire.CodeRedirected:        "request redirected",
	wire.CodeReplayRefused:     "replay refused",
	wire.CodeReplayUnresolved:  "outcome lost by the agent",
}

// failureCause returns the cause of a failed call. Codes without a phrase, such as BadGateway, stand for themselves.
func (dec *decision) failureCause(result *CallResult) string {
	if result.Code == wire.CodeConnectionFailed {
		for _, dialError := range []string{"connection refused", "no such host"} {
			if strings.Contains(dec.errorMessage(result), dialError) {
				return dialError
			}
		}
	}

	return cmp.Or(connectionCauses[result.Code], responseCauses[result.Code], result.Code, "call failed")
}

// doubtCause returns why an attempt is in doubt. After a crash, lastError is empty or belongs to an earlier attempt.
func doubtCause(lastError v1alpha1.DeliveryError) string {
	if cause, ok := responseCauses[lastError.Code]; ok {
		return cause
	}
	if lastError.ResponseTime != nil {
		return lastError.Code
	}
	return "no response"
}
