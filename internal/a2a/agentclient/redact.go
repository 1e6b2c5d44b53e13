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
	// maxName is the API's limit for a name, in bytes.
	maxName = 256
	// maxQuote is how many bytes of an agent's error text are shown.
	maxQuote = 256

	// minEcho is the length of the shortest string of a message that is recognized in an error text.
	minEcho = 8
	// maxEcho is how many leading bytes of such a string are compared.
	maxEcho = 24
)

// redact makes an agent's error text safe to show. Agents echo what they were sent, so the text is cut where a payload
// begins, and credentials and the private parts of URLs are removed.
func (r *request) redact(text string, secrets []string) string {
	text = removeSecrets(text, secrets)
	if i := strings.IndexAny(text, "{[<"); i >= 0 {
		text = text[:i]
	}

	return trimQuote(r.cutAtEcho(text))
}

// cutAtEcho returns the part of text before any quotation of the request's content.
func (r *request) cutAtEcho(text string) string {
	if text == "" {
		return ""
	}

	var sent any
	if err := json.Unmarshal(r.body, &sent); err != nil {
		return text // the request had no body, or has dropped it
	}

	visitPayload(sent, false, func(content string) {
		if len(content) >= minEcho {
			text, _, _ = strings.Cut(text, textutil.Truncate(content, maxEcho))
		}
	})
	return text
}

// visitPayload calls visit for every string below a member named parts or metadata.
func visitPayload(value any, inPayload bool, visit func(string)) {
	switch value := value.(type) {
	case map[string]any:
		for name, member := range value {
			startsPayload := name == "parts" || name == "metadata"
			visitPayload(member, inPayload || startsPayload, visit)
		}
	case []any:
		for _, element := range value {
			visitPayload(element, inPayload, visit)
		}
	case string:
		if inPayload {
			visit(value)
		}
	}
}

// redactError makes the text of a local or network error safe to show.
func redactError(err error, secrets []string) string {
	// These two are already written for users, but a proxy error may name a host from the agent card.
	if authErr, ok := errors.AsType[*auth.Error](err); ok {
		return textutil.CleanLine(authErr.Message)
	}
	if proxyErr, ok := errors.AsType[*egress.ProxyError](err); ok {
		return textutil.CleanLine(removeSecrets(proxyErr.Error(), secrets))
	}

	// Network errors put what the peer sent in quotation marks.
	text := removeSecrets(err.Error(), secrets)
	if i := strings.IndexAny(text, `{<"`); i >= 0 {
		text = text[:i]
	}

	return trimQuote(text)
}

// trimQuote shortens a text to one line of maxQuote bytes, and removes the punctuation that a cut leaves dangling.
func trimQuote(text string) string {
	line := textutil.Truncate(textutil.CleanLine(text), maxQuote)
	return strings.TrimRight(line, " :;,('")
}

var urlPattern = regexp.MustCompile(`[A-Za-z][A-Za-z0-9+.-]*://[^\s"'<>]+`)

// removeSecrets returns the beginning of an error text, without secrets and without the private parts of URLs.
func removeSecrets(text string, secrets []string) string {
	var replacements []string
	for _, secret := range secrets {
		replacements = append(replacements, secret, redacted)
	}

	text = text[:min(len(text), textutil.MaxScannedBytes)]
	text = strings.NewReplacer(replacements...).Replace(text)
	return urlPattern.ReplaceAllStringFunc(text, egress.PublicURL)
}
