// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package message builds a Delegation's message as it goes over the wire, and the digest that names its body.
package message

import (
	"bytes"
	"cmp"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/a2aproject/a2a-go/v2/a2a"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// MaxBytes limits the content of a message, including parts from ConfigMaps and Secrets.
const MaxBytes = 8 << 20

// maxEncodedBytes limits the texts of a message as JSON, in which a control character takes six bytes.
const maxEncodedBytes = 2 * MaxBytes

// MaxInlineBytes limits spec.message as JSON, to leave room for the journal and the status in etcd's 1.5 MiB.
const MaxInlineBytes = 1 << 20

var (
	// ErrTooLarge says that a message's content is over MaxBytes or MaxInlineBytes.
	ErrTooLarge = errors.New("the message is too large")
	// ErrInvalid says that a part can't be sent as it is.
	ErrInvalid = errors.New("the message is invalid")
)

// Source reads the value that a part takes from another object.
type Source func(v1alpha1.ValueSource) (Value, error)

// Value is content or a link. MediaType and Filename apply if the part names none.
type Value struct {
	Content             []byte
	URL                 string
	MediaType, Filename string
	// DigestKey is set for the content of a Secret. Only those who may read the Secret may know it.
	DigestKey []byte
}

func (v Value) computeHMAC() []byte {
	mac := hmac.New(sha256.New, v.DigestKey)
	_, _ = mac.Write(v.Content) // a hash accepts everything
	return mac.Sum(nil)
}

// Message is a message ready to be sent.
type Message struct {
	// Request is what SendMessage takes.
	Request *a2a.SendMessageRequest
	// Digest is the SHA-256, as sha256:<hex>, of all that makes up the body: the parts, the task, the context, the
	// references, metadata, extensions and accepted output modes. The messageId is not in it: it names the body.
	// Viewers read the digest, so a part from a Secret counts with its HMAC, against which no guess can be tested.
	Digest string
	// Content is what a task that has the messageId is compared with.
	Content wire.Content
	// Inputs has the DigestInput of each part that comes from a ConfigMap or a result, by the part's index.
	Inputs map[int]string
	// InputBytes is the size of the parts that come from other objects.
	InputBytes int
}

// Build makes the message of d in its envelope. It wraps an error of source with the path of the part.
// A change of the message has to depend on to.Encoding; see record.LatestEncoding.
func Build(d *v1alpha1.Delegation, to record.Envelope, source Source) (*Message, error) {
	m := &a2a.Message{
		ID: to.MessageID, ContextID: to.ContextID, TaskID: a2a.TaskID(to.TaskID),
		Role: a2a.MessageRoleUser, Extensions: d.Spec.Message.Extensions,
	}
	for _, task := range to.References {
		m.ReferenceTasks = append(m.ReferenceTasks, a2a.TaskID(task))
	}
	size, inputs, encoded := 0, 0, 0
	macs := map[int][]byte{}
	for i, p := range d.Spec.Message.Parts {
		part, n, err := buildPart(p, func(from v1alpha1.ValueSource) (Value, error) {
			v, err := source(from)
			if from.SecretKeyRef != nil {
				macs[i] = v.computeHMAC()
			}
			return v, err
		})
		if err == nil && p.Metadata != nil {
			part.Metadata, err = decode[map[string]any](p.Metadata, "metadata")
		}
		if err != nil {
			return nil, fmt.Errorf("spec.message.parts[%d]: %w", i, err)
		}
		if p.ValueFrom != nil {
			inputs += n
		}
		if size, encoded = size+n, encoded+encodedLen(part.Text()); size > MaxBytes || encoded > maxEncodedBytes {
			return nil, fmt.Errorf("spec.message.parts[%d]: %w: over %d bytes, or twice that as JSON; send a url part instead",
				i, ErrTooLarge, MaxBytes)
		}
		m.Parts = append(m.Parts, part)
	}
	if meta := d.Spec.Message.Metadata; meta != nil {
		var err error
		if m.Metadata, err = decode[map[string]any](meta, "metadata"); err != nil {
			return nil, fmt.Errorf("spec.message.metadata: %w", err)
		}
	}
	content := wire.Content{Message: DigestSpec(d), Inputs: digestInputs(d, m.Parts), Text: digestTexts(m.Parts)}
	if err := addOwnMetadata(m, content); err != nil {
		return nil, err
	}
	if err := checkInline(&d.Spec.Message); err != nil {
		return nil, err
	}
	config := &a2a.SendMessageConfig{AcceptedOutputModes: d.Spec.AcceptedOutputModes}
	req := &a2a.SendMessageRequest{Message: m, Config: config}
	digest, err := digestBody(req, macs)
	if err != nil {
		return nil, err
	}
	return &Message{
		Request: req, Digest: digest, Content: content, Inputs: digestEachInput(d, m.Parts), InputBytes: inputs,
	}, nil
}

// encodedLen returns how many bytes a text takes in JSON.
func encodedLen(text string) int {
	encoded, _ := json.Marshal(text) // a string always has a JSON form
	return len(encoded)
}

// ownMetadataPrefix begins each key that the operator adds to a message's metadata.
const ownMetadataPrefix = "https://a2a.delegation.dev/"

// addOwnMetadata adds the digests with which the operator recognizes the message in a task. A user can't set them.
func addOwnMetadata(m *a2a.Message, content wire.Content) error {
	for _, key := range slices.Sorted(maps.Keys(m.Metadata)) {
		if strings.HasPrefix(strings.ToLower(key), ownMetadataPrefix) { // an agent may ignore case and punctuation
			return fmt.Errorf("spec.message.metadata: %w: remove %.100q, which only the operator sets", ErrInvalid, key)
		}
	}
	m.SetMeta(v1alpha1.MessageDigestMetadataKey, content.Message)
	if content.Inputs != "" {
		m.SetMeta(v1alpha1.InputsDigestMetadataKey, content.Inputs)
	}
	return nil
}

// checkInline bounds what the manifest itself holds of a message.
func checkInline(m *v1alpha1.MessageTemplate) error {
	inline, err := json.Marshal(m)
	if err != nil {
		return fmt.Errorf("spec.message: %w: %w", ErrInvalid, err)
	}
	if len(inline) > MaxInlineBytes {
		return fmt.Errorf("spec.message: %w: %d bytes in the manifest, and %d are allowed; "+
			"take parts from ConfigMaps with valueFrom, or send url parts instead", ErrTooLarge, len(inline), MaxInlineBytes)
	}
	return nil
}

// buildPart returns one part and the size of its content in bytes.
func buildPart(p v1alpha1.Part, source Source) (*a2a.Part, int, error) {
	out := &a2a.Part{MediaType: p.MediaType, Filename: p.Filename}
	switch {
	case p.Text != nil:
		out.Content = a2a.Text(*p.Text)
		return out, len(*p.Text), nil
	case p.URL != nil:
		out.Content = a2a.URL(*p.URL)
		return out, len(*p.URL), nil
	case p.Data != nil:
		value, err := decode[any](p.Data, "data")
		if err != nil {
			return nil, 0, err
		}
		out.Content = a2a.Data{Value: value}
		return out, len(p.Data.Raw), nil
	case p.ValueFrom != nil:
		v, err := source(*p.ValueFrom)
		if err != nil {
			return nil, 0, err
		}
		out.MediaType, out.Filename = cmp.Or(p.MediaType, v.MediaType), cmp.Or(p.Filename, v.Filename)
		key := ptr.Deref(cmp.Or(p.ValueFrom.ConfigMapKeyRef, p.ValueFrom.SecretKeyRef), v1alpha1.KeyReference{})
		switch {
		case v.URL != "":
			out.Content = a2a.URL(v.URL)
		case wire.IsText(out.MediaType, cmp.Or(out.Filename, key.Key), v.Content):
			out.Content = a2a.Text(v.Content)
		default:
			out.Content = a2a.Raw(v.Content)
		}
		return out, len(v.Content) + len(v.URL), nil
	case p.Raw != nil:
		out.Content = a2a.Raw(p.Raw)
		return out, len(p.Raw), nil
	}
	return nil, 0, fmt.Errorf("%w: set one of text, data, url, raw and valueFrom", ErrInvalid)
}

// decode reads the JSON of the named field. It keeps numbers as written: a float64 would change a long account number.
func decode[T any](in *apiextensionsv1.JSON, name string) (value T, err error) {
	dec := json.NewDecoder(bytes.NewReader(in.Raw))
	dec.UseNumber()
	if err := dec.Decode(&value); err != nil {
		return value, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return value, checkNumbers(value, field.NewPath(name))
}

// canonical is the body in a form that only depends on its content: encoding/json sorts the keys of maps, and this
// struct belongs to this package, so that a new SDK can't change the digest of a message between two attempts.
type canonical struct {
	Parts      []canonicalPart `json:"parts"`
	TaskID     string          `json:"taskId,omitempty"`
	ContextID  string          `json:"contextId,omitempty"`
	References []a2a.TaskID    `json:"referenceTaskIds,omitempty"`
	Metadata   map[string]any  `json:"metadata,omitempty"`
	Extensions []string        `json:"extensions,omitempty"`
	Modes      []string        `json:"acceptedOutputModes,omitempty"`
}

type canonicalPart struct {
	Text      *string        `json:"text,omitempty"`
	Raw       []byte         `json:"raw,omitempty"`
	Data      *any           `json:"data,omitempty"`
	URL       *string        `json:"url,omitempty"`
	HMAC      []byte         `json:"hmac,omitempty"`
	MediaType string         `json:"mediaType,omitempty"`
	Filename  string         `json:"filename,omitempty"`
	Metadata  map[string]any `json:"metadata,omitempty"`
}

// digestBody takes the HMAC of each part that comes from a Secret, by the part's index.
func digestBody(req *a2a.SendMessageRequest, macs map[int][]byte) (string, error) {
	m := req.Message
	c := canonical{
		TaskID: string(m.TaskID), ContextID: m.ContextID, References: m.ReferenceTasks,
		Metadata: m.Metadata, Extensions: m.Extensions, Modes: req.Config.AcceptedOutputModes,
	}
	for i, p := range m.Parts {
		part := canonicalPart{HMAC: macs[i], MediaType: p.MediaType, Filename: p.Filename, Metadata: p.Metadata}
		if part.HMAC != nil {
			c.Parts = append(c.Parts, part)
			continue
		}
		switch v := p.Content.(type) {
		case a2a.Text:
			part.Text = (*string)(&v)
		case a2a.Raw:
			part.Raw = v
		case a2a.Data:
			part.Data = &v.Value
		case a2a.URL:
			part.URL = (*string)(&v)
		}
		c.Parts = append(c.Parts, part)
	}
	text, err := json.Marshal(c)
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	return fmt.Sprintf("sha256:%x", sha256.Sum256(text)), nil
}
