// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"regexp"
	"strings"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// LangGraph's Agent Server 0.16 serves A2A by calling its own API, and reports most failures of those calls as
// InvalidParams, including an outage of its database. Only the text tells them from a message that is invalid.

const (
	// These precede the run. The assistant's id and a quote follow.
	langGraphAssistantError = "Failed to get assistant '"
	langGraphSchemasError   = "Failed to get schemas for assistant '"
	// langGraphRunError is any failure to create the run, which may have been stored all the same.
	langGraphRunError = "Failed to create run: "
	// langGraphNoInterrupt is also what a reply gets if the thread couldn't be read.
	langGraphNoInterrupt = "Task is not awaiting input"
)

// langGraphInvalidID matches the cause of those errors if the id of the assistant or of the context is no UUID.
var langGraphInvalidID = regexp.MustCompile(`: Invalid (assistant|thread) ID`)

// reclassifyLangGraphOutage returns what an InvalidParams error for a message proves, given its text.
func reclassifyLangGraphOutage(req *request, body parsedBody) parsedBody {
	if langGraphInvalidID.MatchString(body.text) {
		return body
	}

	assistant, precedesRun := langGraphAssistantIn(body.text)

	switch {
	case precedesRun && req.forwarded:
		// The proxy doesn't resend. It forgets a refused message, so that its client can.
	case precedesRun && strings.HasSuffix(strings.TrimSuffix(req.url.Path, "/"), "/"+assistant):
		body.asksToResend = true
	case precedesRun, strings.HasPrefix(body.text, langGraphRunError):
		// An error about another assistant may be relayed from a sub-agent, after the agent's own work.
		body.err = &protocolError{outcome: wire.Ambiguous, code: wire.CodeServerError}
	case body.text == langGraphNoInterrupt:
		// This code doesn't blame the reply's content, so the reply is repeated while a poll shows its question.
		body.err = genericRefusal()
	}
	return body
}

// langGraphAssistantIn returns the id of the assistant that the server couldn't read, if that is what an error says.
func langGraphAssistantIn(text string) (string, bool) {
	for _, prefix := range []string{langGraphAssistantError, langGraphSchemasError} {
		if rest, found := strings.CutPrefix(text, prefix); found {
			assistant, _, isQuoted := strings.Cut(rest, "'")
			return assistant, isQuoted && assistant != ""
		}
	}
	return "", false
}
