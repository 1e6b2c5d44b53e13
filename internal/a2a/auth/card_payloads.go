// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"maps"
	"slices"

	"github.com/a2aproject/a2a-go/v2/a2apb/v1"
	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"k8s.io/apimachinery/pkg/runtime"
)

// candidatePayloads returns the canonical forms in which a card may have been signed: as served, as specified in A2A
// 1.0 section 8.4.1, and as protobuf-based SDKs serialize it. Trying all of them is safe, because only the form that
// verifies is used afterwards.
func candidatePayloads(card map[string]any) ([][]byte, error) {
	descriptor := (&a2apb.AgentCard{}).ProtoReflect().Descriptor()

	specForm := runtime.DeepCopyJSON(card)
	removeFields(specForm, descriptor, omittedBySpec)

	sdkForm := runtime.DeepCopyJSON(card)
	removeFields(sdkForm, descriptor, omittedBySDKs)

	var payloads [][]byte
	for _, form := range []any{card, specForm, removeEmpty(sdkForm)} {
		text, _ := json.Marshal(form) // The value was decoded from JSON.
		canonical := jsontext.Value(text)
		if err := canonical.Canonicalize(); err != nil {
			return nil, err
		}
		payloads = append(payloads, canonical)
	}
	return slices.CompactFunc(payloads, bytes.Equal), nil
}

// omitFunc reports whether a signer omits a JSON member. field is nil if the member isn't in the schema.
type omitFunc func(field protoreflect.FieldDescriptor, value any) bool

func omittedBySpec(field protoreflect.FieldDescriptor, value any) bool {
	if field == nil {
		return false
	}
	if value == nil {
		return true
	}
	return isDefault(value) && !field.HasPresence() && !isRequired(field)
}

func omittedBySDKs(field protoreflect.FieldDescriptor, value any) bool {
	if field == nil {
		return true
	}
	return isDefault(value) && !field.HasPresence()
}

// removeFields recursively removes the omitted members from the JSON form of a protobuf message.
func removeFields(message any, descriptor protoreflect.MessageDescriptor, omit omitFunc) {
	// The members of a google.protobuf.Struct are data, not fields.
	if descriptor == nil || descriptor.ParentFile().Package() == "google.protobuf" {
		return
	}

	members, _ := message.(map[string]any)
	for name, value := range members {
		field := descriptor.Fields().ByJSONName(name)
		if omit(field, value) {
			delete(members, name)
			continue
		}
		if field != nil {
			removeNestedFields(value, field, omit)
		}
	}
}

// removeNestedFields applies removeFields to each message in the value of a singular, repeated or map field.
func removeNestedFields(value any, field protoreflect.FieldDescriptor, omit omitFunc) {
	list, _ := value.([]any)
	object, _ := value.(map[string]any)

	if field.IsMap() {
		for _, element := range slices.AppendSeq(list, maps.Values(object)) {
			removeFields(element, field.MapValue().Message(), omit)
		}
		return
	}

	for _, element := range append(list, object) {
		removeFields(element, field.Message(), omit)
	}
}

// removeEmpty removes null, "", [] and {} at any depth, including from lists.
func removeEmpty(value any) any {
	switch v := value.(type) {
	case []any:
		for i := range v {
			v[i] = removeEmpty(v[i])
		}
		return slices.DeleteFunc(v, isEmpty)
	case map[string]any:
		for name := range v {
			v[name] = removeEmpty(v[name])
			if isEmpty(v[name]) {
				delete(v, name)
			}
		}
	}
	return value
}

func isRequired(field protoreflect.FieldDescriptor) bool {
	behaviors, _ := proto.GetExtension(field.Options(), annotations.E_FieldBehavior).([]annotations.FieldBehavior)
	return slices.Contains(behaviors, annotations.FieldBehavior_REQUIRED)
}

func isDefault(value any) bool {
	return isEmpty(value) || value == false || value == 0.0
}

func isEmpty(value any) bool {
	switch v := value.(type) {
	case []any:
		return len(v) == 0
	case map[string]any:
		return len(v) == 0
	default:
		return value == nil || value == ""
	}
}
