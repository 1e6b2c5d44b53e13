// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"bytes"
	"cmp"
	"iter"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// Agents repeat the credentials that they were sent, and people who may not read those credentials read the responses.

const (
	// redacted replaces a credential. It is shorter than minSecret, so that a response never grows.
	redacted = "(redacted)"
	// minSecret is the length from which a credential is removed from whole responses. A shorter one also occurs by
	// chance, and its removal would reveal it: a tenant could let the agent repeat all guesses, and see which is missing.
	minSecret = 12
	// minErrorSecret is the length from which a credential is removed from an error, of which only the beginning is shown.
	minErrorSecret = 4
	// maxSecrets and maxSecretBytes bound a SecretHistory.
	maxSecrets, maxSecretBytes = 32, 64 << 10
	// minWindow is how many bytes of a JSON string are searched at a time.
	minWindow = 4 << 10
)

// secretText is one form of a credential.
type secretText struct {
	text string
	// length is that of the credential itself: the base64 form of a short password is long, but as easy to guess.
	length int
}

// listSecrets returns the tokens, keys and passwords in headers (RFC 9110, section 11.4; RFC 7617), and the others.
func listSecrets(credentials http.Header, others []string) []secretText {
	var list []secretText
	for _, name := range slices.Sorted(maps.Keys(credentials)) {
		value := credentials.Get(name)
		if _, token, hasScheme := strings.Cut(value, " "); hasScheme && name == "Authorization" {
			value = token
		}
		if _, password, isBasic := (&http.Request{Header: credentials}).BasicAuth(); isBasic && name == "Authorization" {
			list = append(list, secretText{value, len(password)})
			value = password
		}
		list = append(list, secretText{value, len(value)})
	}
	for _, text := range others {
		if s := (secretText{text, len(text)}); !slices.Contains(list, s) {
			list = append(list, s)
		}
	}
	return list
}

// SecretHistory has the latest credentials of one agent: a task still quotes a token after the token was replaced. Its
// zero value is ready for use, also concurrently.
type SecretHistory struct {
	mu sync.Mutex
	// latest begins with the credentials in use. It is replaced and never changed.
	latest []secretText
}

func (h *SecretHistory) add(inUse []secretText) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if slices.Equal(inUse, h.latest[:min(len(inUse), len(h.latest))]) {
		return
	}
	latest, size := slices.Clone(inUse), 0
	for _, earlier := range h.latest {
		size += len(earlier.text)
		if len(latest) < maxSecrets && size <= maxSecretBytes && !slices.Contains(inUse, earlier) {
			latest = append(latest, earlier)
		}
	}
	h.latest = latest
}

// list returns the forms of the credentials that have a minimum length.
func (h *SecretHistory) list(minLength int) []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	var texts []string
	for _, s := range h.latest {
		if s.length >= minLength {
			texts = append(texts, s.text)
		}
	}
	return texts
}

// protocolMembers keep their values. With a changed id the operator would miss a task, and send its message again.
var protocolMembers = []string{"id", "taskid", "contextid", "messageid", "nextpagetoken"}

// maskAcrossParts overwrites the secrets that are spread over several texts, as when a model quotes one word by word.
// These texts are joined later.
func maskAcrossParts(ex *wire.Result, secrets []string) {
	pieces := map[wire.PartKind][][]byte{}
	add := func(parts []wire.ArtifactPart) {
		for _, p := range parts {
			if p.Text && p.Filename == "" {
				pieces[p.Kind] = append(pieces[p.Kind], p.Content)
			}
		}
	}
	add(ex.DirectMessageParts)
	if t := ex.Task; t != nil {
		add(t.MessageParts)
		for _, artifact := range t.Artifacts {
			add(artifact.Parts)
		}
	}
	for _, texts := range pieces {
		if len(texts) < 2 {
			continue
		}
		joined := bytes.Join(texts, nil)
		for _, secret := range secrets {
			if bytes.Contains(joined, []byte(secret)) {
				joined = bytes.ReplaceAll(joined, []byte(secret), bytes.Repeat([]byte("*"), len(secret)))
			}
		}
		for _, text := range texts {
			joined = joined[copy(text, joined):]
		}
	}
}

// redactCard removes secrets from an agent card. Its URLs keep those that spec.cardURL shows anyway, such as the name
// of a project, so that they stay usable.
func redactCard(document []byte, secrets []string, cardURL string) []byte {
	hidden := slices.DeleteFunc(slices.Clone(secrets), func(s string) bool { return strings.Contains(cardURL, s) })
	return []byte(redactJSON(redactJSON(string(document), secrets, []string{"url"}), hidden, nil))
}

// redactJSON replaces secrets in the strings of JSON or of server-sent events, however the strings escape them. It
// skips the values of the kept members. It copies the text only if it finds a secret.
func redactJSON(text string, secrets, kept []string) string {
	if !mayContain(text, secrets) {
		return text
	}
	var out strings.Builder
	finder := secretFinder{secrets: secrets}
	copied, previous, previousEnd := 0, "", 0
	for start, end := range scanStrings(text) {
		name, separator := previous, text[previousEnd:start]
		previous, previousEnd = text[start:end], end
		if end-start < minSecret || !mayContain(text[start:end], secrets) || isValueOf(kept, name, separator) {
			continue
		}
		finder.find(text[:end], start, func(from, to int) {
			if from >= copied { // otherwise it overlaps the secret before it
				out.Grow(len(text) - copied)
				out.WriteString(text[copied:from])
				out.WriteString(redacted)
			}
			copied = max(copied, to)
		})
	}
	if copied == 0 {
		return text
	}
	out.WriteString(text[copied:])
	return out.String()
}

// isValueOf reports whether a string is the value of one of the members, given the string and the text before it.
func isValueOf(members []string, name, separator string) bool {
	return strings.Trim(separator, "\" \t\r\n") == ":" && len(name) <= maxName &&
		slices.Contains(members, normalizeName(name))
}

// mayContain quickly rules out most JSON: it has neither a secret nor an escape that could be part of a secret.
func mayContain(text string, secrets []string) bool {
	return len(secrets) > 0 && (strings.Contains(text, `\u`) || strings.Contains(text, `\/`)) ||
		slices.ContainsFunc(secrets, func(s string) bool {
			return len(s) <= len(text) && (strings.Contains(text, s) || strings.ContainsAny(s, `"\`))
		})
}

// scanStrings returns where the content of each JSON string begins and ends. A line break ends a string too, so that a
// quotation mark in a comment between server-sent events hides nothing.
func scanStrings(text string) iter.Seq2[int, int] {
	return func(yield func(start, end int) bool) {
		for i := 0; i < len(text); i++ {
			if text[i] != '"' {
				continue
			}
			start := i + 1
			for i = start; i < len(text) && text[i] != '"' && text[i] != '\n'; i++ {
				if text[i] == '\\' && !strings.HasPrefix(text[i+1:], "\n") {
					i++
				}
			}
			if !yield(start, min(i, len(text))) {
				return
			}
		}
	}
}

// secretFinder searches JSON strings through a window, since a string may have 32 MiB.
type secretFinder struct {
	secrets []string
	// window is a decoded piece of a string. offsets has the place in the JSON of each of its bytes, and of its end.
	window  []byte
	offsets []int
}

// find calls found with the place of each secret, in order. The string begins at start and ends with the text.
func (f *secretFinder) find(text string, start int, found func(from, to int)) {
	step := minWindow
	for _, s := range f.secrets {
		step = max(step, len(s))
	}
	for start < len(text) {
		f.decode(text, start, 2*step) // a secret that begins in the first half ends in the window
		var places [][2]int
		for _, s := range f.secrets {
			for at := 0; at+len(s) <= len(f.window); at += len(s) {
				i := bytes.Index(f.window[at:], []byte(s))
				if at += i; i < 0 || at >= step {
					break
				}
				places = append(places, [2]int{f.offsets[at], f.offsets[at+len(s)]})
			}
		}
		slices.SortFunc(places, func(a, b [2]int) int { return cmp.Compare(a[0], b[0]) })
		for _, place := range places {
			found(place[0], place[1])
		}
		start = f.offsets[min(step, len(f.window))]
	}
}

// decode fills the window.
func (f *secretFinder) decode(text string, at, size int) {
	f.window, f.offsets = f.window[:0], f.offsets[:0]
	for at < len(text) && len(f.window) < size {
		n := 1
		if text[at] == '\\' {
			var r rune
			r, n = decodeEscape(text[at:])
			if r == 0 || r >= ' ' && r <= '~' || textutil.Clean(string(r)) != "" { // cleaning would join what the others separate
				f.window = utf8.AppendRune(f.window, r)
			}
		} else {
			f.window = append(f.window, text[at])
		}
		for len(f.offsets) < len(f.window) {
			f.offsets = append(f.offsets, at)
		}
		at += n
	}
	f.offsets = append(f.offsets, at)
}

// decodeEscape returns the character and the length of the escape with which a text begins (RFC 8259, section 7). It
// returns 0 for an invalid escape and for that of a control character, which no credential has.
func decodeEscape(text string) (r rune, length int) {
	const unit = len(`\u0000`)
	readUnit := func(text string) (rune, bool) {
		if len(text) < unit || !strings.HasPrefix(text, `\u`) {
			return 0, false
		}
		n, err := strconv.ParseUint(text[2:unit], 16, 16)
		return rune(n), err == nil
	}
	if first, ok := readUnit(text); ok {
		second, _ := readUnit(text[unit:])
		if pair := utf16.DecodeRune(first, second); pair != utf8.RuneError {
			return pair, 2 * unit
		}
		return first, unit
	}
	if len(text) > 1 && strings.Contains(`"\/`, text[1:2]) {
		return rune(text[1]), 2
	}
	return 0, min(2, len(text))
}
