// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package message builds the A2A request for a Delegation, and the digests that identify its content.
package message

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/a2aproject/a2a-go/v2/a2a"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

const (
	// MaxBytes limits the total content of a message, including parts from ConfigMaps and Secrets.
	MaxBytes = 8 << 20

	// MaxInlineBytes limits the JSON size of spec.message and spec.requestMetadata together. It leaves room for the
	// journal and the status within etcd's 1.5 MiB limit.
	MaxInlineBytes = 1 << 20

	// maxEncodedBytes limits the JSON size of the text parts, in which a control character expands to six bytes.
	maxEncodedBytes = 2 * MaxBytes

	// reservedMetadataPrefix is the prefix of the metadata keys that only the operator may set.
	reservedMetadataPrefix = "https://a2a.delegation.dev/"
)

var (
	// ErrTooLarge indicates that a message exceeds MaxBytes or MaxInlineBytes.
	ErrTooLarge = errors.New("the message is too large")
	// ErrInvalid indicates that a part or the metadata can't be sent as specified.
	ErrInvalid = errors.New("the message is invalid")
)

// Source resolves the valueFrom reference of a part.
type Source func(v1alpha1.ValueSource) (Value, error)

// Value is a resolved valueFrom reference, which is either content or a link.
type Value struct {
	// Content is the referenced data.
	Content []byte
	// URL is set instead of Content for a link.
	URL string
	// MediaType is used if the part doesn't specify one.
	MediaType string
	// Filename is used if the part doesn't specify one.
	Filename string
	// DigestKey is the HMAC key for content from a Secret. It must be known only to those who can read the Secret.
	DigestKey []byte
}

// Message is a message that is ready to be sent.
type Message struct {
	// Request is the SendMessage request.
	Request *a2a.SendMessageRequest

	// Digest identifies the body, in the format sha256:<hex>. It covers the parts, task, context, references, metadata,
	// extensions, accepted output modes and request metadata, but not the messageId, which names the body.
	//
	// Anyone who can view the Delegation can read the digest. A part from a Secret therefore contributes only its HMAC,
	// which can't be used to test guesses.
	Digest string

	// Content holds the digests to compare with a task that has the same messageId.
	Content wire.Content

	// Inputs maps the index of each part that comes from a ConfigMap or a result to its DigestInput.
	Inputs map[int]string

	// InputBytes is the total size of the parts that come from other objects.
	InputBytes int

	// Warnings are about parts from ConfigMaps that the agent may not be able to read. See [EncodingWarning].
	Warnings []string
}

// PartError is an error in one part of a message.
type PartError struct {
	// Field is the path of the part, such as spec.message.parts[1].
	Field string
	// Err is the underlying error.
	Err error
}

// NewPartError attributes an error to the part with an index, unless a [Source] has attributed it to another part.
func NewPartError(index int, err error) *PartError {
	if attributed, ok := errors.AsType[*PartError](err); ok {
		return attributed
	}
	return &PartError{Field: fmt.Sprintf("spec.message.parts[%d]", index), Err: err}
}

func (e *PartError) Error() string { return e.Field + ": " + e.Err.Error() }
func (e *PartError) Unwrap() error { return e.Err }

// Build builds the message of a Delegation, addressed as the envelope specifies. The returned error wraps ErrInvalid,
// ErrTooLarge or an error from source, and names the offending field.
//
// Any change to the output must be conditional on envelope.Encoding. See record.LatestEncoding.
func Build(d *v1alpha1.Delegation, envelope record.Envelope, source Source) (*Message, error) {
	return BuildAs(d, d.Spec.JobSpec, envelope, source)
}

// BuildAs is like Build, but takes what it sends from another spec, such as that of a reply which was encoded for its
// question. The original spec still identifies the message.
func BuildAs(
	original *v1alpha1.Delegation, sent v1alpha1.JobSpec, envelope record.Envelope, source Source,
) (*Message, error) {
	d := new(*original)
	d.Spec.JobSpec = sent

	builder := partsBuilder{source: source, hmacs: map[int][]byte{}}
	for i, spec := range d.Spec.Message.Parts {
		if err := builder.add(spec); err != nil {
			return nil, NewPartError(i, err)
		}
	}

	metadata, err := userMetadata(d.Spec.Message.Metadata, "metadata")
	if err != nil {
		return nil, fmt.Errorf("spec.message.metadata: %w", err)
	}

	requestMetadata, err := userMetadata(d.Spec.RequestMetadata, "requestMetadata")
	if err != nil {
		return nil, fmt.Errorf("spec.requestMetadata: %w", err)
	}

	if err := checkInlineSize(original); err != nil {
		return nil, err
	}

	request := newRequest(d, envelope, builder.parts, metadata, requestMetadata)
	content := wire.Content{
		Message: DigestSpec(original),
		Inputs:  digestInputs(d, builder.parts),
		Text:    digestTexts(builder.parts),
	}
	setDigestMetadata(request.Message, content)

	digest, err := digestBody(request, builder.hmacs)
	if err != nil {
		return nil, err
	}

	return &Message{
		Request:    request,
		Digest:     digest,
		Content:    content,
		Inputs:     digestEachInput(d, builder.parts),
		InputBytes: builder.inputBytes,
		Warnings:   builder.warnings,
	}, nil
}

func newRequest(
	d *v1alpha1.Delegation, envelope record.Envelope, parts []*a2a.Part, metadata, requestMetadata map[string]any,
) *a2a.SendMessageRequest {
	message := &a2a.Message{
		ID:         envelope.MessageID,
		ContextID:  envelope.ContextID,
		TaskID:     a2a.TaskID(envelope.TaskID),
		Role:       a2a.MessageRoleUser,
		Parts:      parts,
		Metadata:   metadata,
		Extensions: d.Spec.Message.Extensions,
	}
	for _, taskID := range envelope.References {
		message.ReferenceTasks = append(message.ReferenceTasks, a2a.TaskID(taskID))
	}

	return &a2a.SendMessageRequest{
		Message:  message,
		Config:   &a2a.SendMessageConfig{AcceptedOutputModes: d.Spec.AcceptedOutputModes},
		Metadata: requestMetadata,
	}
}

// userMetadata decodes the named metadata field, which may be nil, and rejects reserved keys.
func userMetadata(raw *apiextensionsv1.JSON, fieldName string) (map[string]any, error) {
	if raw == nil {
		return nil, nil
	}

	metadata, err := decode[map[string]any](raw, fieldName)
	if err != nil {
		return nil, err
	}

	// The whole prefix is reserved, because an agent may ignore case and punctuation in keys.
	for _, key := range slices.Sorted(maps.Keys(metadata)) {
		if strings.HasPrefix(strings.ToLower(key), reservedMetadataPrefix) {
			return nil, fmt.Errorf("%w: remove %.100q, which only the operator sets", ErrInvalid, key)
		}
	}

	return metadata, nil
}

// setDigestMetadata adds the digests by which the operator recognizes the message in a task's history.
func setDigestMetadata(message *a2a.Message, content wire.Content) {
	message.SetMeta(v1alpha1.MessageDigestMetadataKey, content.Message)
	if content.Inputs != "" {
		message.SetMeta(v1alpha1.InputsDigestMetadataKey, content.Inputs)
	}
}

// MarshalSpec returns the content that the user specified as one JSON object. It has the fields of spec.message, and
// requestMetadata if that is set.
func MarshalSpec(d *v1alpha1.Delegation) ([]byte, error) {
	return json.Marshal(struct {
		v1alpha1.MessageTemplate

		RequestMetadata *apiextensionsv1.JSON `json:"requestMetadata,omitempty"`
	}{d.Spec.Message, d.Spec.RequestMetadata})
}

// checkInlineSize enforces MaxInlineBytes.
func checkInlineSize(d *v1alpha1.Delegation) error {
	inline, err := MarshalSpec(d)
	if err != nil {
		return fmt.Errorf("spec.message: %w: %w", ErrInvalid, err)
	}

	if len(inline) > MaxInlineBytes {
		return fmt.Errorf("spec.message: %w: %d bytes in the manifest, and %d are allowed; "+
			"take parts from ConfigMaps with valueFrom, or send url parts instead",
			ErrTooLarge, len(inline), MaxInlineBytes)
	}
	return nil
}

// decode unmarshals the JSON of the named field. Numbers are kept verbatim, because converting them to float64 would
// corrupt values such as long account numbers.
func decode[T any](raw *apiextensionsv1.JSON, fieldName string) (T, error) {
	decoder := json.NewDecoder(bytes.NewReader(raw.Raw))
	decoder.UseNumber()

	var value T
	if err := decoder.Decode(&value); err != nil {
		return value, fmt.Errorf("%w: %w", ErrInvalid, err)
	}

	return value, checkNumbers(value, field.NewPath(fieldName))
}
