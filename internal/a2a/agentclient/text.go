// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"unicode"

	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
)

const (
	maxDetail = 1024 // bytes of a text for people
	maxName   = 256  // bytes of a name, as the API has them
	maxQuote  = 256  // bytes of what an agent says in an error
	// maxScanned is how many bytes of a text are cleaned for one line. The words of 30 MiB would take 240 MiB.
	maxScanned = 16 << 10
)

// CleanText returns text from outside without control characters and without characters that change the direction of
// writing, so that a terminal shows it and doesn't act on it. Line breaks and tabs stay. Nothing is cut.
func CleanText(s string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == '\n' || r == '\t':
			return r
		case r == '\r':
			return '\n'
		case unicode.IsControl(r), r >= 0x202A && r <= 0x202E, r >= 0x2066 && r <= 0x2069, r == 0x2028, r == 0x2029:
			return -1
		}
		return r
	}, strings.ToValidUTF8(s, "\uFFFD"))
}

// CleanLine is CleanText for a condition or a name: one line of at most 1 KiB.
func CleanLine(s string) string {
	return truncate(strings.Join(strings.Fields(CleanText(s[:min(len(s), maxScanned)])), " "), maxDetail)
}

// shorten returns CleanText in at most limit bytes. It leaves out the middle, since questions come at the end.
func shorten(s string, limit int) string {
	if len(s) <= limit {
		return truncate(CleanText(s), limit)
	}
	const noteSize = 48
	half := (limit - noteSize) / 2
	head, tail := strings.ToValidUTF8(s[:half], ""), strings.ToValidUTF8(s[len(s)-half:], "")
	return fmt.Sprintf("%s\n[… %d bytes left out …]\n%s", CleanText(head), len(s)-len(head)-len(tail), CleanText(tail))
}

// truncate shortens s to at most limit bytes and doesn't split a character.
func truncate(s string, limit int) string { return strings.ToValidUTF8(s[:min(len(s), limit)], "") }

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
				text, _, _ = strings.Cut(text, truncate(content, maxEcho))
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
		return CleanLine(problem.Message) // written for users
	}
	if failure, ok := errors.AsType[*egress.ProxyError](err); ok {
		return CleanLine(removeSecrets(failure.Error(), secrets)) // written for users too, but a card may name the host
	}
	text := removeSecrets(err.Error(), secrets)
	if i := strings.IndexAny(text, `{<"`); i >= 0 {
		text = text[:i]
	}
	return trimQuote(text)
}

func trimQuote(text string) string {
	return strings.TrimRight(truncate(CleanLine(text), maxQuote), " :;,('")
}

var urlPattern = regexp.MustCompile(`[A-Za-z][A-Za-z0-9+.-]*://[^\s"'<>]+`)

// removeSecrets returns the beginning of an error's text, without the private parts of URLs and without secrets.
func removeSecrets(text string, secrets []string) string {
	var pairs []string
	for _, secret := range secrets {
		pairs = append(pairs, secret, redacted)
	}
	text = strings.NewReplacer(pairs...).Replace(text[:min(len(text), maxScanned)])
	return urlPattern.ReplaceAllStringFunc(text, egress.PublicURL)
}
