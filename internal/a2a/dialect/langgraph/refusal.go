// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package langgraph

import (
	"regexp"
	"strings"

	"github.com/delegation-dev/delegation-operator/internal/a2a/dialect"
)

// LangGraph's Agent Server 0.16 serves A2A by calling its own API, and reports most failures of those calls as
// InvalidParams, including an outage of its database. Only the text tells them from a message that is invalid.

const (
	// These precede the run. The assistant's id and a quote follow.
	assistantError = "Failed to get assistant '"
	schemasError   = "Failed to get schemas for assistant '"
	// runError is any failure to create the run, which may have been stored all the same.
	runError = "Failed to create run: "
	// noInterrupt is also what a reply gets if the thread couldn't be read.
	noInterrupt = "Task is not awaiting input"
)

// invalidID matches the cause of those errors if the id of the assistant or of the context is no UUID.
var invalidID = regexp.MustCompile(`: Invalid (assistant|thread) ID`)

// ReadRefusal implements [dialect.Dialect].
func (Dialect) ReadRefusal(text string, refusal *dialect.Refusal) {
	if invalidID.MatchString(text) {
		return
	}

	assistant, precedesRun := assistantIn(text)

	switch {
	case precedesRun:
		refusal.UnavailableAgent = assistant
	case strings.HasPrefix(text, runError):
		refusal.MayHaveStarted = true
	case text == noInterrupt:
		refusal.MayBeTemporary = true
	}
}

// assistantIn returns the id of the assistant that the server couldn't read, if that is what an error says.
func assistantIn(text string) (string, bool) {
	for _, prefix := range []string{assistantError, schemasError} {
		if rest, found := strings.CutPrefix(text, prefix); found {
			assistant, _, isQuoted := strings.Cut(rest, "'")
			return assistant, isQuoted && assistant != ""
		}
	}
	return "", false
}
