// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package wire

import (
	"bufio"
	"crypto/sha256"
	"fmt"
	"mime"
	"path"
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
