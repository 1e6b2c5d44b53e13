// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package decode

import (
	"hash/fnv"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/frameworks"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// maxDigestDepth limits how deep digestMetadata descends. Each level scans the text once more.
const maxDigestDepth = 3

// markParts applies the metadata of a part, or of the enclosing artifact, to the decoded parts. A kind that is already
// set takes precedence.
func markParts(parts []wire.ArtifactPart, metadata gjson.Result) {
	if !metadata.IsObject() {
		return
	}

	kind := frameworks.PartKind(metadata)
	digest := digestMetadata(metadata, maxDigestDepth)

	for i := range parts {
		if parts[i].Kind == "" {
			parts[i].Kind = kind
			parts[i].Report = decodePartReport(parts[i], metadata)
		}
		parts[i].MetadataDigest += digest
	}
}

// decodePartReport returns nil unless a part is a tool's call or result.
func decodePartReport(part wire.ArtifactPart, metadata gjson.Result) *wire.ToolReport {
	if part.Kind != wire.PartToolCall && part.Kind != wire.PartToolResult {
		return nil
	}
	return new(decodeReport(frameworks.ReadReport(part.Kind, gjson.ParseBytes(part.Content), metadata)))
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
