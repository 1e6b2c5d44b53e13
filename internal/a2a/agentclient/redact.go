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
	// maxQuote is how many bytes of an agent's error text are shown. It leaves room for the rest of a Result's Detail.
	maxQuote = 768

	// minEcho is the length of the shortest string of a message that is recognized in an error text.
	minEcho = 8
	// maxEcho is how many leading bytes of such a string are compared.
	maxEcho = 24
)

// redact makes an agent's error text safe to show. Agents echo what they were sent, so the text is cut where it quotes
// the message, and credentials and the private parts of URLs are removed.
func (r *request) redact(text string, secrets []string) string {
	text = removeSecrets(text, secrets)
	text = r.cutAtEcho(text)
	if r.confidential {
		// cutAtEcho misses an echo that is escaped or abbreviated, so drop everything that may be a payload.
		text = cutAt(text, strings.IndexAny(text, "{[<"))
	}

	return trimQuote(text)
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

	kept := text
	visitPayload(sent, false, func(content string) {
		if len(content) >= minEcho {
			kept, _, _ = strings.Cut(kept, textutil.Truncate(content, maxEcho))
		}
	})
	return cutAt(text, len(kept))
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
	return trimQuote(cutAt(text, strings.IndexAny(text, `{<"`)))
}

// cutAt returns the text before index i, without the punctuation that the cut leaves dangling. If i is out of range, it
// returns the whole text.
func cutAt(text string, i int) string {
	if i < 0 || i >= len(text) {
		return text
	}
	return strings.TrimRight(text[:i], " \t\r\n:;,('")
}

// trimQuote shortens a text to one line of maxQuote bytes.
func trimQuote(text string) string {
	return textutil.Abbreviate(textutil.CleanLine(text), maxQuote)
}

var urlPattern = regexp.MustCompile(`[A-Za-z][A-Za-z0-9+.-]*://[^\s"'<>]+`)

// removeSecrets returns the beginning of an error text, without secrets and without the private parts of URLs.
func removeSecrets(text string, secrets []string) string {
	var replacements []string
	for _, secret := range longestFirst(secrets) {
		replacements = append(replacements, secret, redacted)
	}

	text = text[:min(len(text), textutil.MaxScannedBytes)]
	text = strings.NewReplacer(replacements...).Replace(text)
	return urlPattern.ReplaceAllStringFunc(text, egress.PublicURL)
}
