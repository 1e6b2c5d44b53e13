// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"hash/fnv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// This file reads the metadata with which frameworks mark a model's thoughts and tool calls. A2A has no field for that.

// partKinds are the values of a metadata member such as adk_type or kagent_type.
var partKinds = map[string]wire.PartKind{
	"thought": wire.PartThought, "thinking": wire.PartThought, "reasoning": wire.PartThought,
	"functioncall": wire.PartToolCall, "toolcall": wire.PartToolCall, "executablecode": wire.PartToolCall,
	"functionresponse": wire.PartToolResult, "toolresult": wire.PartToolResult,
	"codeexecutionresult": wire.PartToolResult,
}

// markParts notes on parts what the metadata of their part, artifact or message says about them.
func markParts(parts []wire.ArtifactPart, metadata gjson.Result) {
	if !metadata.IsObject() {
		return
	}
	kind, digest := readPartKind(metadata), digestMetadata(metadata, maxDigestDepth)
	for i := range parts {
		if parts[i].Kind == "" {
			parts[i].Kind = kind
		}
		parts[i].MetadataDigest += digest
	}
}

// readPartKind reads the members thought and type, with or without the prefix of ADK or kagent.
func readPartKind(metadata gjson.Result) (kind wire.PartKind) {
	metadata.ForEach(func(key, value gjson.Result) bool {
		switch name := strings.TrimPrefix(strings.TrimPrefix(key.Str, "adk_"), "kagent_"); {
		case name == "thought" && value.Type == gjson.True:
			kind = wire.PartThought
		case name == "type" && len(value.Str) <= maxState:
			kind = partKinds[normalizeName(value.Str)]
		}
		return kind == ""
	})
	return kind
}

// maxDigestDepth is how many levels of metadata digestMetadata reads. Each level costs one more pass over the text.
const maxDigestDepth = 3

// digestMetadata returns 0 for an object without marks. Numbers aren't marks: they count the pieces of one text, or
// its tokens. The order of members doesn't matter, because agents that keep metadata in protocol buffers write them in
// any order.
func digestMetadata(object gjson.Result, depth int) (sum uint64) {
	object.ForEach(func(key, value gjson.Result) bool {
		hash := fnv.New64a()
		_, _ = hash.Write([]byte(key.Raw)) // a hash accepts everything
		switch {
		case value.Type == gjson.Number, value.Type == gjson.Null:
		case value.IsObject() && depth > 1:
			sum += (hash.Sum64() | 1) * digestMetadata(value, depth-1)
		default:
			_, _ = hash.Write([]byte(value.Raw))
			sum += hash.Sum64()
		}
		return true
	})
	return sum
}
