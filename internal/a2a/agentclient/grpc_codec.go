// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"fmt"
	"math"

	"github.com/a2aproject/a2a-go/v2/a2apb/v1"
	"google.golang.org/grpc/encoding"
	_ "google.golang.org/grpc/encoding/proto" // registers the codec that boundedCodec wraps
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/structpb"
)

// Fields are limited as well as bytes, because an empty message takes two bytes on the wire and about 200 in memory.
const (
	// maxFields limits the fields of a response.
	maxFields = 500_000
	// maxEventFields limits the fields of a stream event, for which no memory is reserved.
	maxEventFields = 10_000
)

// boundedCodec rejects messages that would take far more memory than their encoded size.
type boundedCodec struct {
	encoding.CodecV2
	maxFields int
	budget    *responseBudget
}

// Unmarshal implements encoding.CodecV2.
func (c boundedCodec) Unmarshal(data mem.BufferSlice, into any) error {
	message, ok := into.(proto.Message)
	if !ok {
		return fmt.Errorf("%T is not a protobuf message", into)
	}

	encoded := data.Materialize()
	fields := fieldCount(encoded, message.ProtoReflect().Descriptor(), c.maxFields, protowire.DefaultRecursionLimit)
	if fields >= c.maxFields {
		// isSizeLimitStatus matches this text.
		return fmt.Errorf("the message is larger than max: %d fields", c.maxFields)
	}

	if fields > maxFreeValues {
		if err := c.budget.reserve(); err != nil {
			return err
		}
	}

	return proto.Unmarshal(encoded, message)
}

// fieldCount returns the number of fields in an encoded message, including nested ones. It returns limit if there are
// more, or if the nesting exceeds maxDepth. It stops at malformed input, which the decoder then reports.
func fieldCount(encoded []byte, descriptor protoreflect.MessageDescriptor, limit, maxDepth int) int {
	if maxDepth == 0 {
		return limit
	}

	count := 0
	for len(encoded) > 0 && count < limit {
		number, wireType, tagLength := protowire.ConsumeTag(encoded)
		if tagLength < 0 {
			break
		}
		encoded = encoded[tagLength:]
		count++

		valueLength := protowire.ConsumeFieldValue(number, wireType, encoded)
		if valueLength < 0 {
			break
		}

		field := descriptor.Fields().ByNumber(number)
		isMessage := field != nil && field.Message() != nil
		if isMessage && wireType == protowire.BytesType {
			nested, _ := protowire.ConsumeBytes(encoded)
			count += fieldCount(nested, field.Message(), limit-count, maxDepth-1)
		}
		encoded = encoded[valueLength:]
	}

	return count
}

// marshalAndReset returns the JSON form of a message, and clears the message.
func marshalAndReset(message proto.Message) (string, error) {
	// A large message is mostly text, which has the same size in JSON. An extra eighth covers the rest.
	size := proto.Size(message)
	buffer := make([]byte, 0, size+size/8)

	text, err := protojson.MarshalOptions{}.MarshalAppend(buffer, message)
	if err != nil {
		if err := protorange.Range(message.ProtoReflect(), replaceUnmarshalable); err != nil {
			return "", err
		}
		text, err = protojson.Marshal(message)
	}

	// Reset before converting, so that the message isn't in memory three times.
	proto.Reset(message)
	return string(text), err
}

// replaceUnmarshalable replaces the values for which protojson rejects a whole message, such as a NaN or a timestamp
// after the year 9999.
func replaceUnmarshalable(path protopath.Values) error {
	message, ok := path.Index(-1).Value.Interface().(protoreflect.Message)
	if !ok {
		return nil
	}

	switch value := message.Interface().(type) {
	case *structpb.Value:
		if value.GetKind() == nil {
			value.Kind = &structpb.Value_NullValue{}
		}
		if number := value.GetNumberValue(); math.IsNaN(number) || math.IsInf(number, 0) {
			value.Kind = &structpb.Value_StringValue{StringValue: fmt.Sprint(number)}
		}
	case *a2apb.TaskStatus:
		if !value.GetTimestamp().IsValid() {
			value.Timestamp = nil
		}
	}

	return nil
}
