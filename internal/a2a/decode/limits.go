// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package decode

import (
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// Limits on what is kept from a response. The content of a part is never truncated.
const (
	// maxID limits a task, context or message ID, in bytes.
	maxID = 1024
	// MaxName is the API's limit for a name, in bytes.
	MaxName = 256
	// maxEnumBytes limits an enum value, such as a task state.
	maxEnumBytes = 64
	// maxMediaType limits a media type, in bytes.
	maxMediaType = 128
	// maxPreview limits the preview of a status message, in bytes.
	maxPreview = 1024
	// maxDirectPreview limits the preview of a message that is returned instead of a task, in bytes.
	maxDirectPreview = 4096
	// maxParts limits the combined number of parts and artifacts in a task.
	maxParts = 100_000
)

// storableID returns a copy of an agent-assigned ID, or "" if the ID can't be stored verbatim.
func storableID(id string) string {
	if len(id) > maxID || id != textutil.CleanLine(id) {
		return ""
	}
	return strings.Clone(id)
}

// decodeName returns a JSON string or number as a sanitized name, or "" for any other type.
func decodeName(value gjson.Result) string {
	if value.Type != gjson.String && value.Type != gjson.Number {
		return ""
	}
	return cleanName(value.String())
}

// cleanName sanitizes and truncates a name. It returns a copy, so that the name doesn't pin the response in memory.
func cleanName(name string) string {
	return strings.Clone(textutil.Truncate(textutil.CleanLine(name), MaxName))
}
