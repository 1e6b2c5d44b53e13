// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/delegation-dev/delegation-operator/internal/a2a/decode"
	"github.com/delegation-dev/delegation-operator/internal/a2a/rawjson"
)

// Agents echo the credentials and the values from Secrets that they receive, and their responses are visible to users
// who may not read those. This file removes accidental echoes. It can't stop an agent that disguises one on purpose.

const (
	// redacted replaces a credential.
	redacted = "(redacted)"
	// minSecret is the minimum length of a credential that is removed from whole responses. A shorter one also occurs by
	// chance, and removing it would reveal it: a tenant could have the agent echo all guesses, and see which is missing.
	minSecret = 12
	// minErrorSecret is the minimum length of a credential that is removed from errors, which are shown truncated.
	minErrorSecret = 4

	// maxSecrets and maxSecretBytes bound a SecretHistory.
	maxSecrets     = 32
	maxSecretBytes = 64 << 10
)

// secretText is one form of a credential.
type secretText struct {
	text string
	// length is the length of the credential itself. The base64 form of a short password is long, but as easy to guess.
	length int
}

func plainSecret(text string) secretText {
	return secretText{text: text, length: len(text)}
}

// secretTexts returns the tokens, keys and passwords in the credential headers, followed by the other secrets.
func secretTexts(credentials http.Header, others []string) []secretText {
	var secrets []secretText
	for _, name := range slices.Sorted(maps.Keys(credentials)) {
		if name == "Authorization" {
			secrets = appendAuthorizationSecrets(secrets, credentials)
		} else {
			secrets = append(secrets, plainSecret(credentials.Get(name)))
		}
	}

	for _, text := range others {
		if !slices.Contains(secrets, plainSecret(text)) {
			secrets = append(secrets, plainSecret(text))
		}
	}

	return secrets
}

// appendAuthorizationSecrets appends the token of the Authorization header (RFC 9110, section 11.4). For the Basic
// scheme (RFC 7617) it also appends the decoded password.
func appendAuthorizationSecrets(secrets []secretText, credentials http.Header) []secretText {
	token := credentials.Get("Authorization")
	if _, afterScheme, ok := strings.Cut(token, " "); ok {
		token = afterScheme
	}

	_, password, isBasic := (&http.Request{Header: credentials}).BasicAuth()
	if !isBasic {
		return append(secrets, plainSecret(token))
	}

	return append(secrets, secretText{text: token, length: len(password)}, plainSecret(password))
}

// SecretHistory holds the recent credentials of one agent, because a task still quotes a token after it was rotated.
// The zero value is ready for use, and it is safe for concurrent use.
type SecretHistory struct {
	mu sync.Mutex
	// latest starts with the credentials in use. It is replaced, never modified.
	latest []secretText
}

// add moves the credentials in use to the front, and evicts the oldest ones that exceed the bounds.
func (h *SecretHistory) add(inUse []secretText) {
	h.mu.Lock()
	defer h.mu.Unlock()

	front := h.latest[:min(len(inUse), len(h.latest))]
	if slices.Equal(inUse, front) {
		return
	}

	latest := slices.Clone(inUse)
	size := 0
	for _, earlier := range h.latest {
		size += len(earlier.text)
		fits := len(latest) < maxSecrets && size <= maxSecretBytes
		if fits && !slices.Contains(inUse, earlier) {
			latest = append(latest, earlier)
		}
	}

	h.latest = latest
}

// list returns all forms of the credentials that have at least minLength bytes.
func (h *SecretHistory) list(minLength int) []string {
	h.mu.Lock()
	defer h.mu.Unlock()

	var texts []string
	for _, secret := range h.latest {
		if secret.length >= minLength {
			texts = append(texts, secret.text)
		}
	}

	return texts
}

// secrets returns the agent's credentials and the caller's secrets that have at least minLength bytes.
func (c *Client) secrets(minLength int) []string {
	return append(c.config.History.list(minLength), textsToRedact(c.options.Secrets, minLength)...)
}

// textsToRedact returns the secrets that have at least minLength bytes, and the forms that they have in a text that is
// JSON itself, such as a question that quotes a call's arguments.
func textsToRedact(secrets []string, minLength int) []string {
	var texts []string
	for _, secret := range secrets {
		if len(secret) >= minLength {
			escaped := escapeJSON(secret)
			texts = append(texts, slices.Compact([]string{secret, escaped, escapeNonASCII(escaped)})...)
		}
	}
	return texts
}

// escapeJSON returns the content of the JSON string for a text.
func escapeJSON(text string) string {
	var encoded strings.Builder
	encoder := json.NewEncoder(&encoded)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(text) // every string can be encoded

	return strings.TrimSuffix(strings.TrimPrefix(encoded.String(), `"`), "\"\n")
}

// escapeNonASCII escapes what Python's json.dumps additionally does by default.
func escapeNonASCII(text string) string {
	var escaped []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		if unit < utf8.RuneSelf {
			escaped = append(escaped, byte(unit))
		} else {
			escaped = fmt.Appendf(escaped, `\u%04x`, unit)
		}
	}
	return string(escaped)
}

// Redact returns a text as it appears in a response to a call with the given CallOptions.Secrets.
func Redact(text string, secrets []string) string {
	return replaceSecrets(text, longestFirst(textsToRedact(secrets, minSecret)))
}

// longestFirst returns the order of replacement in which nothing is left of a secret that contains another.
func longestFirst(secrets []string) []string {
	return slices.SortedFunc(slices.Values(secrets), func(a, b string) int { return cmp.Compare(len(b), len(a)) })
}

// protocolMembers are never redacted. With a changed id the operator would miss a task, and send its message again.
var protocolMembers = []string{"id", "taskid", "contextid", "messageid", "nextpagetoken"}

// redactCard removes secrets from an agent card. To stay usable, its URLs keep those that spec.cardURL reveals anyway,
// such as a project name.
func redactCard(document []byte, secrets []string, cardURL string) []byte {
	card := redactJSON(string(document), secrets, []string{"url"})

	notInCardURL := slices.DeleteFunc(slices.Clone(secrets), func(s string) bool { return strings.Contains(cardURL, s) })
	return []byte(redactJSON(card, notInCardURL, nil))
}

// redactJSON replaces secrets in the strings of a JSON text or an event stream, except in the values of keptMembers.
// Strings without a secret keep their exact bytes, and a text without any is returned as it is.
func redactJSON(text string, secrets, keptMembers []string) string {
	if !mayContain(text, secrets) {
		return text
	}

	secrets = longestFirst(secrets)

	var (
		out         strings.Builder
		copied      int
		previous    string
		previousEnd int
	)
	for start, end := range decode.ScanStrings(text) {
		content := text[start:end]
		suspect := len(content) >= minSecret && mayContain(content, secrets)
		skip := !suspect || isValueOf(keptMembers, previous, text[previousEnd:start])
		previous = content
		previousEnd = end
		if skip {
			continue
		}

		if end == len(text) {
			content = trimPartialCharacter(content)
		}
		replacement := redactJSONString(content, secrets)
		if replacement == content {
			continue
		}

		out.Grow(len(text) - copied)
		out.WriteString(text[copied:start])
		out.WriteString(replacement)
		copied = start + len(content)
	}

	if copied == 0 {
		return text
	}

	out.WriteString(text[copied:])
	return out.String()
}

// redactJSONString replaces secrets in the content of a JSON string. It searches the decoded string, because encoders
// differ in which characters they escape. A malformed string is searched as it is.
func redactJSONString(content string, secrets []string) string {
	// encoding/json would triple the size of invalid UTF-8.
	if !strings.Contains(content, `\`) || !utf8.ValidString(content) {
		return replaceSecrets(content, secrets)
	}

	var decoded string
	if err := json.Unmarshal([]byte(`"`+content+`"`), &decoded); err != nil {
		return replaceSecrets(content, secrets)
	}

	replaced := replaceSecrets(decoded, secrets)
	if replaced == decoded {
		return content
	}

	return escapeJSON(replaced)
}

// trimPartialCharacter makes the last string of a truncated response decodable, if it ends within an escape or a UTF-8
// sequence. The beginning of that string may still be shown as the task's status message.
func trimPartialCharacter(content string) string {
	quoted := []byte(`"` + content + `"`)
	for trimmed := range min(len(content), len(`\u0000`)) {
		length := len(content) - trimmed
		quoted = append(quoted[:1+length], '"')
		if utf8.Valid(quoted) && json.Valid(quoted) {
			return content[:length]
		}
	}

	return content
}

func replaceSecrets(text string, secrets []string) string {
	for _, secret := range secrets {
		text = strings.ReplaceAll(text, secret, redacted)
	}
	return text
}

// isValueOf reports whether a string is the value of one of the members, given the previous string and the text
// between the two.
func isValueOf(members []string, previous, separator string) bool {
	if strings.Trim(separator, "\" \t\r\n") != ":" {
		return false
	}
	return len(previous) <= decode.MaxName && slices.Contains(members, rawjson.NormalizeName(previous))
}

// mayContain cheaply rules out most JSON, which has neither a secret nor an escape that could be part of one.
func mayContain(text string, secrets []string) bool {
	// These characters must be escaped, and have a two-character escape (RFC 8259, section 7).
	const alwaysEscaped = "\"\\\b\f\n\r\t"

	if len(secrets) == 0 {
		return false
	}
	if strings.Contains(text, `\u`) || strings.Contains(text, `\/`) {
		return true
	}

	return slices.ContainsFunc(secrets, func(secret string) bool {
		if len(secret) > len(text) {
			return false
		}
		return strings.Contains(text, secret) || strings.ContainsAny(secret, alwaysEscaped)
	})
}
