// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package message

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"fmt"

	"github.com/a2aproject/a2a-go/v2/a2a"
)

// canonicalBody is the input to Message.Digest. Its encoding is deterministic, because encoding/json sorts map keys. It
// is separate from the SDK's types so that an SDK upgrade can't change a digest between two attempts.
type canonicalBody struct {
	Parts           []canonicalPart `json:"parts"`
	TaskID          string          `json:"taskId,omitempty"`
	ContextID       string          `json:"contextId,omitempty"`
	References      []a2a.TaskID    `json:"referenceTaskIds,omitempty"`
	Metadata        map[string]any  `json:"metadata,omitempty"`
	Extensions      []string        `json:"extensions,omitempty"`
	Modes           []string        `json:"acceptedOutputModes,omitempty"`
	RequestMetadata map[string]any  `json:"requestMetadata,omitempty"`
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

// digestBody computes Message.Digest. hmacs maps the index of each part that comes from a Secret to its HMAC.
func digestBody(request *a2a.SendMessageRequest, hmacs map[int][]byte) (string, error) {
	message := request.Message
	body := canonicalBody{
		TaskID:          string(message.TaskID),
		ContextID:       message.ContextID,
		References:      message.ReferenceTasks,
		Metadata:        message.Metadata,
		Extensions:      message.Extensions,
		Modes:           request.Config.AcceptedOutputModes,
		RequestMetadata: request.Metadata,
	}
	for i, part := range message.Parts {
		body.Parts = append(body.Parts, newCanonicalPart(part, hmacs[i]))
	}

	encoded, err := json.Marshal(body)
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrInvalid, err)
	}

	return sha256Digest(encoded), nil
}

// newCanonicalPart converts a part. If mac is not nil, it stands in for the content.
func newCanonicalPart(part *a2a.Part, mac []byte) canonicalPart {
	canonical := canonicalPart{
		HMAC:      mac,
		MediaType: part.MediaType,
		Filename:  part.Filename,
		Metadata:  part.Metadata,
	}
	if mac != nil {
		return canonical
	}

	switch content := part.Content.(type) {
	case a2a.Text:
		canonical.Text = (*string)(&content)
	case a2a.Raw:
		canonical.Raw = content
	case a2a.Data:
		canonical.Data = &content.Value
	case a2a.URL:
		canonical.URL = (*string)(&content)
	}

	return canonical
}

func (v Value) contentHMAC() []byte {
	mac := hmac.New(sha256.New, v.DigestKey)
	_, _ = mac.Write(v.Content) // writing to a hash can't fail
	return mac.Sum(nil)
}

func sha256Digest(data []byte) string {
	return fmt.Sprintf("sha256:%x", sha256.Sum256(data))
}
