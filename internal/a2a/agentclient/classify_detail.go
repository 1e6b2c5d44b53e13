// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// failureDetail returns the user-facing description of a failed call.
func failureDetail(req *request, resp response, body parsedBody, outcome wire.Outcome) string {
	if resp.err != nil {
		return redactError(egress.ExplainHeaderLimit(resp.err), resp.secrets)
	}

	detail := resp.label + errorClause(body) + causeClause(req, resp, body) + adviceClause(req, resp, body, outcome)
	return textutil.CleanLine(detail)
}

// errorClause names the protocol error, if there is one.
func errorClause(body parsedBody) string {
	if body.err == nil {
		return ""
	}
	if body.rpcCode < 0 {
		return fmt.Sprintf(", JSON-RPC error %d (%s)", body.rpcCode, body.err.code)
	}

	return ", A2A error " + body.err.code
}

// causeClause quotes the server's error text, or explains what is wrong with the response.
func causeClause(req *request, resp response, body parsedBody) string {
	text := body.text
	if body.contradicts(resp.status) {
		text = "the response contains a result although its status isn't a success"
	}
	text = req.redact(text, resp.secrets)

	switch {
	case text != "":
		return ": " + text
	case resp.status == http.StatusOK && body.wrongContentType:
		return ", content type " + req.redact(resp.header.Get("Content-Type"), resp.secrets)
	case isRedirectStatus(resp.status):
		return ": redirects are not followed"
	default:
		return ""
	}
}

// adviceClause names the RemoteAgent field to change, if the credentials or the endpoint may be wrong.
func adviceClause(req *request, resp response, body parsedBody, outcome wire.Outcome) string {
	if isLoginRedirectStatus(resp.status) {
		return "; check the credentials in spec.authentication"
	}
	if isRedirectStatus(resp.status) {
		endpoint := req.redirectedEndpoint(resp.header.Get("Location"))
		return "; set spec.interfaces[].url to " + removeSecrets(endpoint, resp.secrets)
	}
	if outcome != wire.WrongEndpoint {
		return ""
	}

	switch {
	case body.err != nil && body.err.code == wire.CodeVersionNotSupported:
		// Only A2A 1.0 has that error, and an agent takes a request without the header for 0.3.
		return "; check that the agent's gateway forwards the A2A-Version header"
	case req.legacy:
		return `; set spec.interfaces[].protocolVersion to "` + wire.CurrentVersion + `"`
	case req.id != "":
		return `; set spec.interfaces[].protocolVersion to "` + wire.LegacyVersion + `"`
	default:
		return "; set spec.interfaces[] to a binding and a version that the agent supports"
	}
}

// redirectedEndpoint returns the endpoint that a redirect points to, without the path of the HTTP+JSON operation.
func (r *request) redirectedEndpoint(location string) string {
	target, err := r.url.Parse(location)
	if err != nil || location == "" {
		return "the agent's final URL"
	}

	endpoint := url.URL{Scheme: target.Scheme, Host: target.Host, Path: strings.TrimSuffix(target.Path, r.path)}
	return endpoint.String()
}
