// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/tidwall/gjson"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	utiljson "k8s.io/apimachinery/pkg/util/json"

	"github.com/delegation-dev/delegation-operator/internal/a2a/frameworks"
)

const (
	// maxMetadata is the maximum size of status.taskMetadata, in bytes of JSON.
	maxMetadata = 8 << 10
	// maxDecodedMetadata is the size in bytes above which metadata is dropped without being decoded.
	maxDecodedMetadata = 1 << 20
	// maxMetadataDepth limits nesting. Tools such as jq reject an entire list if one object is nested too deeply.
	maxMetadataDepth = 32
)

// boundedMetadata returns as many members of a task's metadata as fit in the status, preferring small ones. If any are
// dropped as too large or invalid, it adds "truncated": true. It leaves out the tokens of a single model call, and
// returns nil if the metadata has no other members.
func boundedMetadata(text []byte) *apiextensionsv1.JSON {
	if len(text) > maxDecodedMetadata {
		return &apiextensionsv1.JSON{Raw: []byte(`{"truncated":true}`)}
	}

	var members map[string]json.RawMessage
	if err := json.Unmarshal(text, &members); err != nil {
		return nil
	}

	for _, name := range frameworks.ModelCallUsageKeys(gjson.ParseBytes(text)) {
		delete(members, name)
	}
	if len(members) == 0 {
		return nil
	}

	kept := map[string]any{}
	freeBytes := maxMetadata
	for _, name := range namesBySize(members) {
		value, valid := decodeMember(members[name], freeBytes)
		freeBytes -= encodedLen(name) + encodedLen(value) + len(":,")
		if valid && freeBytes >= 0 {
			kept[name] = value
		}
	}
	if len(kept) < len(members) {
		kept["truncated"] = true
	}

	encoded, _ := json.Marshal(kept) // The values were decoded from JSON.
	return &apiextensionsv1.JSON{Raw: encoded}
}

// namesBySize returns the names of the members, smallest member first.
func namesBySize(members map[string]json.RawMessage) []string {
	size := func(name string) int { return len(name) + len(members[name]) }

	return slices.SortedFunc(maps.Keys(members), func(a, b string) int {
		return cmp.Or(cmp.Compare(size(a), size(b)), strings.Compare(a, b))
	})
}

// decodeMember decodes a value, and reports whether it is valid and within the size and depth limits.
func decodeMember(raw json.RawMessage, maxBytes int) (value any, valid bool) {
	if len(raw) > maxBytes {
		return nil, false
	}
	if err := utiljson.Unmarshal(raw, &value); err != nil {
		return value, false
	}
	return value, !isDeeperThan(value, maxMetadataDepth)
}

// isDeeperThan reports whether a decoded JSON value is nested more than the given number of levels.
func isDeeperThan(value any, levels int) bool {
	if levels < 0 {
		return true
	}

	var children []any
	switch value := value.(type) {
	case []any:
		children = value
	case map[string]any:
		children = slices.Collect(maps.Values(value))
	}

	return slices.ContainsFunc(children, func(child any) bool { return isDeeperThan(child, levels-1) })
}
