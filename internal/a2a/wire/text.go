// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"bufio"
	"crypto/sha256"
	"fmt"
	"mime"
	"path"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// textFormats are the text formats that have no media type of text/*. They also name types such as application/ld+json.
var textFormats = []string{"csv", "javascript", "json", "jsonl", "ndjson", "sql", "svg", "toml", "xml", "yaml"}

// IsText reports whether content is sent as text rather than bytes. The media type decides, since even a PDF can be
// valid UTF-8. Without a media type all UTF-8 is text, except PDF and PostScript files.
func IsText(mediaType, filename string, content []byte) bool {
	if !utf8.Valid(content) { // A JSON string can't hold it (RFC 8259, section 8.1).
		return false
	}
	if mediaType == "" {
		// A fixed list, because the system's list of media types may change between two attempts, and the digest with it.
		return !slices.Contains([]string{".pdf", ".ps", ".eps"}, strings.ToLower(path.Ext(filename)))
	}
	kind, _, _ := mime.ParseMediaType(mediaType) // An invalid parameter doesn't change the type.
	family, format, _ := strings.Cut(kind, "/")
	words := strings.FieldsFunc(format, func(r rune) bool { return strings.ContainsRune("+-.", r) })
	return family == "text" || slices.ContainsFunc(words, func(w string) bool { return slices.Contains(textFormats, w) })
}

// DigestText returns the digest of a message's text parts; empty without text. White space doesn't count, because
// agents join and trim parts in their histories.
func DigestText(texts []string) string {
	hash, isEmpty := sha256.New(), true
	buffered := bufio.NewWriter(hash) // a list of the words would take far more memory than the text
	for _, text := range texts {
		for word := range strings.FieldsSeq(text) {
			_, _ = buffered.WriteString(word) // a hash accepts everything
			isEmpty = false
		}
	}
	if isEmpty {
		return ""
	}
	_ = buffered.Flush()
	return fmt.Sprintf("sha256:%x", hash.Sum(nil))
}

var (
	// uuidDecoration is what parsers of UUIDs ignore.
	uuidDecoration = regexp.MustCompile(`urn:|uuid:|[^0-9a-z]`)
	uuidDigits     = regexp.MustCompile(`^[0-9a-f]{32}$`)
)

// NormalizeContextID returns one form for all spellings of a contextId that an agent may take for the same. It has no
// upper case, and of a UUID only the 32 digits.
func NormalizeContextID(id string) string {
	id = strings.ToLower(id)
	if len(id) < len("00000000000000000000000000000000") {
		return id
	}
	inner := id
	if len(id) == len("{00000000-0000-0000-0000-000000000000}") {
		inner = id[1 : len(id)-1] // a common parser accepts any character in place of the braces
	}
	for _, form := range []string{inner, id} {
		if digits := uuidDecoration.ReplaceAllString(form, ""); uuidDigits.MatchString(digits) {
			return digits
		}
	}
	return id
}
