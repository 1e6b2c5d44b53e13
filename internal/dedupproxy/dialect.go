// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	a2alegacy "github.com/a2aproject/a2a-go/a2a"
	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2acompat/a2av0"
	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// dialect is the protocol version of a JSON-RPC call and its response, as indicated by the method name.
// HTTP+JSON needs no dialect, because its envelopes are the same in both versions.
type dialect struct {
	// legacy is true for A2A 0.3, and false for A2A 1.0.
	legacy bool
}

// legacyMethods maps the A2A 0.3 methods that the proxy handles to their A2A 1.0 names.
var legacyMethods = map[string]string{
	"message/send":                       methodSend,
	"message/stream":                     methodStream,
	"agent/getAuthenticatedExtendedCard": methodExtendedCard,
}

// parseMethod returns a method's A2A 1.0 name and its dialect.
func parseMethod(name string) (string, dialect) {
	if current, ok := legacyMethods[name]; ok {
		return current, dialect{legacy: true}
	}
	return name, dialect{}
}

func (d dialect) version() string {
	if d.legacy {
		return wire.LegacyVersion
	}
	return wire.CurrentVersion
}

func (d dialect) methodGetTask() string {
	if d.legacy {
		return "tasks/get"
	}
	return "GetTask"
}

// wrapResult returns the result of a send. kind is "task" or "message".
func (d dialect) wrapResult(kind, value string) string {
	if d.legacy {
		return value
	}
	return `{"` + kind + `":` + value + `}`
}

// errorData returns the data member of an error. A2A 0.3 clients expect a single object, in which earlier details take
// precedence.
func (d dialect) errorData(details []object) any {
	if !d.legacy {
		return details
	}

	merged := object{}
	for _, detail := range slices.Backward(details) {
		maps.Copy(merged, detail)
	}
	return merged
}

// normalizeParts returns a message's parts in A2A 1.0 form, so that a message has the same digest in both dialects.
// Unlike the SDK's conversion, it preserves unknown members.
func (d dialect) normalizeParts(parts gjson.Result) string {
	if !d.legacy || !parts.IsArray() {
		return parts.Raw
	}

	var normalized []string
	for _, part := range parts.Array() {
		if !part.IsObject() {
			return parts.Raw
		}
		normalized = append(normalized, normalizeLegacyPart(part))
	}
	return "[" + strings.Join(normalized, ",") + "]"
}

// fileMembers maps the members of an A2A 0.3 file to the quoted members of an A2A 1.0 part.
var fileMembers = map[string]string{
	"bytes":    `"raw"`,
	"uri":      `"url"`,
	"name":     `"filename"`,
	"mimeType": `"mediaType"`,
}

// normalizeLegacyPart drops a part's kind and inlines its file.
func normalizeLegacyPart(part gjson.Result) string {
	var members []string
	for key, value := range part.ForEach {
		if key.Str == "file" && value.IsObject() {
			for fileKey, fileValue := range value.ForEach {
				members = append(members, cmp.Or(fileMembers[fileKey.Str], fileKey.Raw)+":"+fileValue.Raw)
			}
		} else if key.Str != "kind" {
			members = append(members, key.Raw+":"+value.Raw)
		}
	}
	return "{" + strings.Join(members, ",") + "}"
}

// convertMessage returns a stored direct response in this dialect, or unchanged if the SDK can't convert it.
func (d dialect) convertMessage(stored []byte) string {
	storedAsLegacy := gjson.GetBytes(stored, "role").Str == string(a2alegacy.MessageRoleAgent)
	if storedAsLegacy == d.legacy {
		return string(stored)
	}

	convert := upgradeMessage
	if d.legacy {
		convert = downgradeMessage
	}

	converted, err := convert(stored)
	if err != nil {
		return string(stored)
	}
	return string(converted)
}

func upgradeMessage(data []byte) ([]byte, error) {
	var legacy a2alegacy.Message
	if err := json.Unmarshal(data, &legacy); err != nil {
		return nil, err
	}

	current, err := a2av0.ToV1Message(&legacy)
	if err != nil {
		return nil, err
	}
	return json.Marshal(current)
}

func downgradeMessage(data []byte) ([]byte, error) {
	var current a2a.Message
	if err := json.Unmarshal(data, &current); err != nil {
		return nil, err
	}
	return json.Marshal(a2av0.FromV1Message(&current))
}
