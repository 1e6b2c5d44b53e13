// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"encoding/json"
	"errors"
	"regexp"
	"strings"

	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

const (
	maxName  = 256 // bytes of a name, as the API has them
	maxQuote = 256 // bytes of what an agent says in an error
)

// minEcho is how much of a message's content an agent must repeat, and maxEcho how much of it is compared.
const minEcho, maxEcho = 8, 24

// redact returns what an agent says in an error, fit to be shown. Agents repeat what they were sent. So the text ends
// where a payload begins, and it has no credentials and no private parts of URLs.
func (r *request) redact(text string, secrets []string) string {
	text = removeSecrets(text, secrets)
	if i := strings.IndexAny(text, "{[<"); i >= 0 {
		text = text[:i]
	}
	var request any
	if text != "" && json.Unmarshal(r.body, &request) == nil {
		visitPayload(request, false, func(content string) {
			if len(content) >= minEcho {
				text, _, _ = strings.Cut(text, textutil.Truncate(content, maxEcho))
			}
		})
	}
	return trimQuote(text)
}

// visitPayload calls visit for the strings below members named parts or metadata.
func visitPayload(value any, isPayload bool, visit func(string)) {
	switch value := value.(type) {
	case map[string]any:
		for name, member := range value {
			visitPayload(member, isPayload || name == "parts" || name == "metadata", visit)
		}
	case []any:
		for _, element := range value {
			visitPayload(element, isPayload, visit)
		}
	case string:
		if isPayload {
			visit(value)
		}
	}
}

// redactError returns the text of a network error. These errors put what the peer sent into quotation marks.
func redactError(err error, secrets []string) string {
	if problem, ok := errors.AsType[*auth.Error](err); ok {
		return textutil.CleanLine(problem.Message) // written for users
	}
	if failure, ok := errors.AsType[*egress.ProxyError](err); ok {
		return textutil.CleanLine(removeSecrets(failure.Error(), secrets)) // written for users too, but a card may name the host
	}
	text := removeSecrets(err.Error(), secrets)
	if i := strings.IndexAny(text, `{<"`); i >= 0 {
		text = text[:i]
	}
	return trimQuote(text)
}

func trimQuote(text string) string {
	return strings.TrimRight(textutil.Truncate(textutil.CleanLine(text), maxQuote), " :;,('")
}

var urlPattern = regexp.MustCompile(`[A-Za-z][A-Za-z0-9+.-]*://[^\s"'<>]+`)

// removeSecrets returns the beginning of an error's text, without the private parts of URLs and without secrets.
func removeSecrets(text string, secrets []string) string {
	var pairs []string
	for _, secret := range secrets {
		pairs = append(pairs, secret, redacted)
	}
	text = strings.NewReplacer(pairs...).Replace(text[:min(len(text), textutil.MaxScannedBytes)])
	return urlPattern.ReplaceAllStringFunc(text, egress.PublicURL)
}
