// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"
)

// This file has the few words that describe a failed call.

// DNSAdvice is the next step after CodeNameNotResolved.
const DNSAdvice = "Check the host name, and that the manager can reach the cluster's DNS"

// UnconfirmedRefusal explains CodeUnconfirmedRefusal. It follows the agent's error.
const UnconfirmedRefusal = "a ping didn't get this error, so the agent may have raised it after its work"

// NamespaceNotServed explains CodeNamespaceNotServed to the readers of a RemoteAgent.
const NamespaceNotServed = "namespace not served: the agent refuses the RemoteAgents of this namespace. " +
	"Ask the agent's owner to share their RemoteAgent, or to add this namespace to the agent's NAMESPACES " +
	"variable or its proxy's --namespaces"

// connectionCauses describes the failures on the way to the agent.
var connectionCauses = map[Code]string{
	CodeNameNotResolved:    "DNS lookup failed",
	CodeConnectionFailed:   "connection failed",
	CodeBadGateway:         "bad gateway",
	CodeServiceUnavailable: "service unavailable",
	CodeGatewayTimeout:     "gateway timeout",
	CodeTLSFailed:          "TLS handshake failed",
	CodeProxyFailed:        "proxy connection failed",
	CodeEndpointNotFound:   "endpoint not found",
	CodeLoginRedirect:      "login redirect",
	CodeIntercepted:        "request intercepted",
	CodeAgentRestarting:    "agent restarting",
	CodeTooManyRequests:    "rate limited",
}

// specificCauses replace those of connectionCauses if the error text contains them.
var specificCauses = map[Code]string{
	CodeNameNotResolved:  "no such host",
	CodeConnectionFailed: "connection refused",
}

// responseCauses describes the failures that leave the outcome of a request in doubt.
var responseCauses = map[Code]string{
	CodeResponseLost:       "response lost",
	CodeTimeout:            "response timed out",
	CodeResponseTruncated:  "response truncated",
	CodeResponseTooLarge:   "response too large",
	CodeHeadersTooLarge:    "response headers above 64 KiB",
	CodeHTTP2Error:         "HTTP/2 error, or response headers above 64 KiB",
	CodeInvalidResponse:    "invalid response",
	CodeRedirected:         "request redirected",
	CodeRelayedError:       "error relayed from another agent",
	CodeUnconfirmedRefusal: "unconfirmed refusal",
	CodeServerError:        "error from the agent",
	CodeReplayRefused:      "replay refused",
	CodeReplayUnresolved:   "outcome lost by the agent",
}

// Cause returns a short phrase for a failed call, such as "connection refused". It never quotes detail, which is the
// call's error text. Codes without a phrase, such as InvalidParams, stand for themselves.
func Cause(code Code, detail string) string {
	if cause, ok := specificCauses[code]; ok && strings.Contains(detail, cause) {
		return cause
	}

	return cmp.Or(connectionCauses[code], responseCauses[code], code, "call failed")
}

// ResponseCause is Cause for the codes that describe what happened to a response. It returns false for all others.
func ResponseCause(code Code) (string, bool) {
	cause, ok := responseCauses[code]
	return cause, ok
}

// DescribeHTTPStatus returns a label such as "HTTP 502 Bad Gateway". A success gets no text, because "OK" would be
// misleading in an error.
func DescribeHTTPStatus(status int) string {
	text := http.StatusText(status)
	if text == "" || status < http.StatusMultipleChoices {
		return fmt.Sprintf("HTTP %d", status)
	}

	return fmt.Sprintf("HTTP %d %s", status, text)
}
