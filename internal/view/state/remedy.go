// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"regexp"
	"strings"
)

// commandStart matches where a status message introduces a command.
var commandStart = regexp.MustCompile(`[:?] kubectl `)

// SplitRemedy splits a status message into its explanation and the command that it suggests, if any. The sentence that
// introduces the command belongs to neither, unless it is the first.
func SplitRemedy(message string) (explanation, command string) {
	match := commandStart.FindStringIndex(message)
	if match == nil {
		return message, ""
	}

	explanation = message[:match[0]]
	if end := strings.LastIndex(explanation, ". "); end >= 0 {
		explanation = explanation[:end]
	}

	command, _, _ = strings.Cut("kubectl "+message[match[1]:], ". ")
	return explanation, command
}
