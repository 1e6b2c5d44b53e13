// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package expect

import (
	"encoding/json"
	"strings"

	"github.com/tidwall/gjson"
)

// This file reads the list of content blocks in which LangChain 1.7 returns the result of an MCP tool.

// textOfBlocks returns the texts of a list of content blocks as one string. It returns false for any other value, and
// for a list without a text.
func textOfBlocks(value gjson.Result) (gjson.Result, bool) {
	if !value.IsArray() {
		return gjson.Result{}, false
	}

	var texts []string
	for _, block := range value.ForEach {
		members, _ := findMembers(block, "type", "text")
		blockType := members[0].Str
		text := members[1]
		if blockType == "" {
			return gjson.Result{}, false
		}

		if blockType == "text" && text.Type == gjson.String {
			texts = append(texts, text.Str)
		}
	}
	if len(texts) == 0 {
		return gjson.Result{}, false
	}

	joined, _ := json.Marshal(strings.Join(texts, "\n")) // can't fail for a string
	return gjson.ParseBytes(joined), true
}

// asBlocks returns the call with its result as the framework has reported it, as formats 1 to 3 have read it.
func (c toolCall) asBlocks() toolCall {
	if c.blocks.Exists() {
		c.value = c.blocks
		c.failed = c.markedAsError
		c.negative = false
	}
	return c
}
