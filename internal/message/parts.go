// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package message

import (
	"cmp"
	"encoding/json"
	"fmt"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// partsBuilder converts the parts of spec.message to A2A parts, and enforces the size limits.
type partsBuilder struct {
	source Source

	// parts are the parts built so far.
	parts []*a2a.Part
	// hmacs maps the index of each part that comes from a Secret to the HMAC of its content.
	hmacs map[int][]byte
	// warnings are those for Message.Warnings.
	warnings []string
	// totalBytes is the size of all content.
	totalBytes int
	// inputBytes is the size of the content that comes from other objects.
	inputBytes int
	// encodedBytes is the JSON size of the text content.
	encodedBytes int
}

// add builds the next part.
func (b *partsBuilder) add(spec v1alpha1.Part) error {
	part := &a2a.Part{MediaType: spec.MediaType, Filename: spec.Filename}
	size, err := b.setContent(part, spec)
	if err != nil {
		return err
	}

	if spec.Metadata != nil {
		part.Metadata, err = decode[map[string]any](spec.Metadata, "metadata")
		if err != nil {
			return err
		}
	}

	b.totalBytes += size
	b.encodedBytes += encodedLen(part.Text())
	if spec.ValueFrom != nil {
		b.inputBytes += size
	}
	if b.totalBytes > MaxBytes || b.encodedBytes > maxEncodedBytes {
		return fmt.Errorf("%w: over %d bytes, or twice that as JSON; send a url part instead", ErrTooLarge, MaxBytes)
	}

	b.parts = append(b.parts, part)
	return nil
}

// setContent sets the content of the next part, and returns its size in bytes.
func (b *partsBuilder) setContent(part *a2a.Part, spec v1alpha1.Part) (int, error) {
	switch {
	case spec.Text != nil:
		part.Content = a2a.Text(*spec.Text)
		return len(*spec.Text), nil

	case spec.URL != nil:
		part.Content = a2a.URL(*spec.URL)
		return len(*spec.URL), nil

	case spec.Data != nil:
		value, err := decode[any](spec.Data, "data")
		if err != nil {
			return 0, err
		}
		part.Content = a2a.Data{Value: value}
		return len(spec.Data.Raw), nil

	case spec.ValueFrom != nil:
		return b.setContentFrom(part, *spec.ValueFrom)

	case spec.Raw != nil:
		part.Content = a2a.Raw(spec.Raw)
		return len(spec.Raw), nil

	default:
		return 0, fmt.Errorf("%w: set one of text, data, url, raw and valueFrom", ErrInvalid)
	}
}

// setContentFrom is setContent for a part that references another object.
func (b *partsBuilder) setContentFrom(part *a2a.Part, from v1alpha1.ValueSource) (int, error) {
	value, err := b.source(from)
	if err != nil {
		return 0, err
	}

	if from.SecretKeyRef != nil {
		b.hmacs[len(b.parts)] = value.contentHMAC()
	}

	part.MediaType = cmp.Or(part.MediaType, value.MediaType)
	part.Filename = cmp.Or(part.Filename, value.Filename)
	keyRef := ptr.Deref(cmp.Or(from.ConfigMapKeyRef, from.SecretKeyRef), v1alpha1.KeyReference{})
	name := cmp.Or(part.Filename, keyRef.Key)

	if from.ConfigMapKeyRef != nil {
		b.checkEncoding(part.MediaType, name, value.Content)
	}

	switch {
	case value.URL != "":
		part.Content = a2a.URL(value.URL)
	case wire.IsText(part.MediaType, name, value.Content):
		part.Content = a2a.Text(value.Content)
	default:
		part.Content = a2a.Raw(value.Content)
	}

	return len(value.Content) + len(value.URL), nil
}

func (b *partsBuilder) checkEncoding(mediaType, filename string, content []byte) {
	if warning := EncodingWarning(mediaType, filename, content); warning != "" {
		b.warnings = append(b.warnings, warning)
	}
}

// encodedLen returns the size of text as a JSON string, in bytes.
func encodedLen(text string) int {
	encoded, _ := json.Marshal(text) // marshaling a string can't fail
	return len(encoded)
}
