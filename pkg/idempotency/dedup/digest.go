// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedup

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/a2aproject/a2a-go/v2/a2a"
)

// Digest is [DigestJSON] for a decoded message.
func Digest(message *a2a.Message) (string, error) {
	text, err := json.Marshal(message)
	if err != nil {
		return "", err
	}
	return DigestJSON(text)
}

// DigestJSON returns the digest of a message body as "sha256:<hex>". The body consists of parts, taskId, contextId and
// referenceTaskIds, in canonical form (RFC 8785) and without empty optional members. Other members, such as metadata,
// may differ between copies.
//
// It returns an error if the message is malformed, or if parsers would disagree on it, as they do on duplicate names.
func DigestJSON(message json.RawMessage) (string, error) {
	members, err := canonicalMembers(message)
	if err != nil {
		return "", err
	}

	body, err := extractBody(members)
	if err != nil {
		return "", err
	}

	encoded, err := json.Marshal(body)
	if err != nil {
		return "", err
	}

	canonical := jsontext.Value(encoded)
	if err := canonical.Canonicalize(); err != nil {
		return "", err
	}
	return fmt.Sprintf("sha256:%x", sha256.Sum256(canonical)), nil
}

// object is a JSON object. Decoding into a struct instead would match names case-insensitively.
type object = map[string]json.RawMessage

// canonicalMembers validates a message and returns its members in canonical form.
func canonicalMembers(message json.RawMessage) (object, error) {
	var members object
	err := json.Unmarshal(message, &members)
	if err != nil || members == nil {
		return nil, errors.Join(errors.New("message: must be a JSON object"), err)
	}

	canonical := message.Clone()
	if err := canonical.Canonicalize(); err != nil {
		return nil, fmt.Errorf("message: %w", err)
	}
	if err := checkNumbers(message); err != nil {
		return nil, fmt.Errorf("message: %w", err)
	}

	if err := json.Unmarshal(canonical, &members); err != nil {
		return nil, fmt.Errorf("message: %w", err)
	}
	return members, nil
}

// checkNumbers rejects numbers that overflow a float64, which Canonicalize silently clamps.
func checkNumbers(text []byte) error {
	const numberKind = '0'

	decoder := jsontext.NewDecoder(bytes.NewBuffer(text))
	for decoder.PeekKind() != 0 {
		token, err := decoder.ReadToken()
		if err != nil {
			return err
		}
		if token.Kind() != numberKind {
			continue
		}

		if _, err := strconv.ParseFloat(token.String(), 64); err != nil {
			return err
		}
	}
	return nil
}

// extractBody returns the members that the digest covers, and checks their types.
func extractBody(members object) (map[string]any, error) {
	var parts []object
	body := map[string]any{
		"parts":            &parts,
		"taskId":           new(string),
		"contextId":        new(string),
		"referenceTaskIds": new([]string),
	}

	for name, target := range body {
		if isEmpty(members[name]) {
			delete(body, name)
			continue
		}
		if err := json.Unmarshal(members[name], target); err != nil {
			return nil, fmt.Errorf("message.%s: %w", name, err)
		}
	}

	for _, part := range parts {
		maps.DeleteFunc(part, isUnsetInPart)
	}
	return body, nil
}

func isEmpty(value json.RawMessage) bool {
	return slices.Contains([]string{"", "null", `""`, "[]", "{}"}, string(value))
}

// isUnsetInPart reports whether a member is equivalent to an absent one. Empty text and null data count as content.
func isUnsetInPart(name string, value json.RawMessage) bool {
	switch name {
	case "filename", "mediaType", "metadata", "url":
		return isEmpty(value)
	case "text", "raw":
		return string(value) == "null"
	}
	return false
}
