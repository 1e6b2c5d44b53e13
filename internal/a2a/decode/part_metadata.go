// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package decode

import (
	"hash/fnv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// A2A has no field that distinguishes a model's thoughts and tool calls from its answer, so frameworks mark them in
// metadata. For example, ADK (Python 2.5, Go 2.2, JavaScript 2.0) returns thoughts as ordinary text parts with an
// adk_thought key. See https://github.com/google/adk-python/issues/4676.

// maxDigestDepth limits how deep digestMetadata descends. Each level scans the text once more.
const maxDigestDepth = 3

// partKinds maps the normalized values of metadata keys such as adk_type and kagent_type to part kinds.
var partKinds = map[string]wire.PartKind{
	"thought":             wire.PartThought,
	"thinking":            wire.PartThought,
	"reasoning":           wire.PartThought,
	"functioncall":        wire.PartToolCall,
	"toolcall":            wire.PartToolCall,
	"executablecode":      wire.PartToolCall,
	"functionresponse":    wire.PartToolResult,
	"toolresult":          wire.PartToolResult,
	"codeexecutionresult": wire.PartToolResult,
}

// markParts applies the metadata of a part, or of the enclosing artifact, to the decoded parts. A kind that is already
// set takes precedence.
func markParts(parts []wire.ArtifactPart, metadata gjson.Result) {
	if !metadata.IsObject() {
		return
	}

	kind := decodePartKind(metadata)
	digest := digestMetadata(metadata, maxDigestDepth)

	for i := range parts {
		if parts[i].Kind == "" {
			parts[i].Kind = kind
		}
		parts[i].MetadataDigest += digest
	}
}

// decodePartKind derives a part's kind from its function mark, or else from the "thought" and "type" keys, with or
// without an ADK or kagent prefix.
func decodePartKind(metadata gjson.Result) wire.PartKind {
	if mark := forms.FunctionMark(metadata); mark != "" {
		return partKinds[NormalizeName(mark)]
	}

	var kind wire.PartKind
	metadata.ForEach(func(key, value gjson.Result) bool {
		name := strings.TrimPrefix(key.Str, "adk_")
		name = strings.TrimPrefix(name, "kagent_")

		switch {
		case name == "thought" && value.Type == gjson.True:
			kind = wire.PartThought
		case name == "type" && len(value.Str) <= maxEnumBytes:
			kind = partKinds[NormalizeName(value.Str)]
		}
		return kind == ""
	})

	return kind
}

// digestMetadata hashes the members that could distinguish one step from another, and returns 0 if there are none.
// The digest is independent of member order, which is unstable for agents that store metadata as protobuf.
func digestMetadata(metadata gjson.Result, depth int) uint64 {
	var sum uint64
	metadata.ForEach(func(key, value gjson.Result) bool {
		// Numbers are chunk or token counters, which vary within a single text.
		if value.Type == gjson.Number || value.Type == gjson.Null {
			return true
		}

		hash := fnv.New64a()
		_, _ = hash.Write([]byte(key.Raw)) // writing to a hash can't fail

		if value.IsObject() && depth > 1 {
			// Multiplying by an odd number yields 0 only if the nested digest is 0.
			sum += (hash.Sum64() | 1) * digestMetadata(value, depth-1)
			return true
		}

		_, _ = hash.Write([]byte(value.Raw))
		sum += hash.Sum64()
		return true
	})

	return sum
}
