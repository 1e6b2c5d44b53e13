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

var (
	// textFormats are the text formats outside text/*. They also match within subtypes, as in application/ld+json.
	textFormats = []string{"csv", "javascript", "json", "jsonl", "ndjson", "sql", "svg", "toml", "xml", "yaml"}

	// binaryExtensions mark files that aren't text even if they are valid UTF-8. The list is fixed because the system's
	// media type table could change between two attempts, and the message's digest with it.
	binaryExtensions = []string{".pdf", ".ps", ".eps"}
)

// IsText reports whether content is sent as text rather than bytes. That depends on the media type, because even a PDF
// can be valid UTF-8. Without a media type, all valid UTF-8 is text except for PDF and PostScript files.
func IsText(mediaType, filename string, content []byte) bool {
	// A JSON string can only hold UTF-8 (RFC 8259, section 8.1).
	if !utf8.Valid(content) {
		return false
	}
	if mediaType == "" {
		return !slices.Contains(binaryExtensions, strings.ToLower(path.Ext(filename)))
	}

	parsed, _, _ := mime.ParseMediaType(mediaType) // an invalid parameter doesn't change the type
	topLevel, subtype, _ := strings.Cut(parsed, "/")
	if topLevel == "text" {
		return true
	}

	words := strings.FieldsFunc(subtype, func(r rune) bool { return strings.ContainsRune("+-.", r) })
	return slices.ContainsFunc(words, func(word string) bool { return slices.Contains(textFormats, word) })
}

// DigestText returns the digest of a message's text parts, or "" if there is no text. It ignores white space, because
// agents join and trim parts in their histories.
func DigestText(texts []string) string {
	// Stream the words into the hash. A slice of them would take far more memory than the text.
	hash := sha256.New()
	buffered := bufio.NewWriter(hash)

	empty := true
	for _, text := range texts {
		for word := range strings.FieldsSeq(text) {
			_, _ = buffered.WriteString(word) // writing to a hash never fails
			empty = false
		}
	}
	if empty {
		return ""
	}

	_ = buffered.Flush()
	return fmt.Sprintf("sha256:%x", hash.Sum(nil))
}

const (
	bareUUIDLength   = 32
	bracedUUIDLength = len("{00000000-0000-0000-0000-000000000000}")
)

var (
	// UUID parsers ignore these prefixes, and punctuation.
	uuidPrefixes = strings.NewReplacer("urn:", "", "uuid:", "")
	uuidDigits   = regexp.MustCompile(`^[0-9a-f]{32}$`)
)

// NormalizeContextID returns one canonical form for all spellings of a contextId that an agent may treat as equal. The
// result is lowercase, and a UUID is reduced to its 32 hex digits.
func NormalizeContextID(id string) string {
	id = strings.ToLower(id)
	if len(id) < bareUUIDLength {
		return id
	}

	// Parse in github.com/google/uuid accepts any character in place of the braces.
	unbraced := id
	if len(id) == bracedUUIDLength {
		unbraced = id[1 : len(id)-1]
	}

	for _, form := range []string{unbraced, id} {
		digits := strings.Map(keepAlphanumeric, uuidPrefixes.Replace(form))
		if uuidDigits.MatchString(digits) {
			return digits
		}
	}

	return id
}

func keepAlphanumeric(r rune) rune {
	isDigit := r >= '0' && r <= '9'
	isLetter := r >= 'a' && r <= 'z'
	if isDigit || isLetter {
		return r
	}

	return -1
}
