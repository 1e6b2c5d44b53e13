// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package textutil

import "regexp"

const (
	// secretName ends in a word that usually names a credential, such as db_password or X-Api-Key.
	secretName = `(?:password|passwd|passphrase|secret|token|credentials?|authorization|` +
		`(?:api|access|private|secret)[_-]?key)`
	// separator follows a key in JSON, in JSON inside a string, or in YAML.
	separator = `\\?["']? ?: ?`
	// argumentValue is a quoted string, whose end may have been cut off, or a single word.
	argumentValue = `(?:"(?:[^"\\]|\\.)*"?|'(?:[^'\\]|\\.)*'?|\\".*?(?:\\"|$)|[^\s"'&,;(){}\[\]]+)`
)

// credentialPatterns each match a credential, and capture what precedes and what follows it.
var credentialPatterns = []*regexp.Regexp{
	regexp.MustCompile(`(?i)(\bbearer +)(?:[\w.~+/=-]*[\d_.-][\w.~+/=-]{4,}|[\w.~+/=-]{16,})()`),
	regexp.MustCompile(`(://[^\s/:@"']*:)[^\s/"]+(@)`),
	regexp.MustCompile(`(?i)(` + secretName + `(?:\\?["'] ?: ?|=))` + argumentValue + `()`),
	regexp.MustCompile(`(?i)(\bname` + separator + `\\?["']?[\w.-]*` + secretName +
		`\\?["']?[,\s]+\\?["']?value` + separator + `)` + argumentValue + `()`),
	regexp.MustCompile(`(?im)((?:^[\s-]*|\\n[ -]*|[{,] ?)[\w.-]*` + secretName + `: +)` + argumentValue + `()`),
	regexp.MustCompile(`(?i)((?:password|passwd|passphrase): +)` + argumentValue + `()`),
	regexp.MustCompile(`(?i)(--[\w-]*` + secretName + ` +)` + argumentValue + `()`),
}

// MaskCredentials replaces a bearer token, a URL's password, and the value of an argument, a YAML key or an environment
// variable that is named like a secret with ***.
//
// It is for text that leaves the job's status, such as an Event or a chat message.
func MaskCredentials(text string) string {
	for _, pattern := range credentialPatterns {
		text = pattern.ReplaceAllString(text, "${1}***${2}")
	}
	return text
}
