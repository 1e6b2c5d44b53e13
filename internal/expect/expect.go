// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package expect compares what an agent has returned with a job's spec.expect. It does no I/O, and its cost is linear
// in the size of the response.
//
//	expect.go  the check; start here
//	tools.go   the results of tools, as frameworks report them
//	data.go    the JSON in an answer
//	match.go   comparing JSON with a pattern
package expect

import (
	"bytes"
	"errors"
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// MaxBytes limits the patterns, names and text of an expectation together.
const MaxBytes = 8 << 10

// ErrTooLarge indicates that an expectation exceeds MaxBytes.
var ErrTooLarge = errors.New("spec.expect has more than 8 KiB; keep only the members that prove the work")

// Response is a response in which an agent reports success.
type Response struct {
	// Result has a completed task or a direct message.
	*wire.Result
	// MainResult is the content of the main result. It is empty if there is none.
	MainResult []byte
	// MessageID is the id of the job's message. What the history shows before it is no evidence.
	MessageID string
}

// Failure describes the first part of an expectation that doesn't hold.
type Failure struct {
	// Cause completes the sentence "the agent reports success, but …". It quotes nothing from the agent.
	Cause string
	// Tools is set if a tool doesn't match. It is a JSON list with the results of the tools that the expectation names,
	// as they were compared, and the names of the others.
	Tools []byte
}

// Check returns nil if a response meets an expectation.
func Check(expected *v1alpha1.Expectation, response Response) *Failure {
	if Validate(expected) != nil {
		return &Failure{Cause: "spec.expect is too large to be checked"}
	}
	if response.Task != nil && response.Task.UnreadArtifactCount() > 0 {
		return &Failure{Cause: "its results couldn't be read"}
	}

	if failure := checkTools(expected.Tools, response); failure != nil {
		return failure
	}
	if failure := checkData(expected, response); failure != nil {
		return failure
	}
	if !bytes.Contains(response.MainResult, []byte(expected.Text)) {
		return &Failure{Cause: "its result lacks the expected text"}
	}
	return nil
}

// Validate returns ErrTooLarge if an expectation, which may be nil, is too large. The API server can't check that.
//
// It also refuses an empty one. The API server accepts none, so the manager's cache uses it to stand for a large one.
func Validate(expected *v1alpha1.Expectation) error {
	if size := Size(expected); expected != nil && (size == 0 || size > MaxBytes) {
		return ErrTooLarge
	}
	return nil
}

// Size returns the size in bytes that MaxBytes limits. It is 0 for nil.
func Size(expected *v1alpha1.Expectation) int {
	if expected == nil {
		return 0
	}

	size := len(expected.Text)
	if expected.Data != nil {
		size += len(expected.Data.Raw)
	}
	for _, tool := range expected.Tools {
		size += len(tool.Name) + len(tool.Response.Raw)
	}
	return size
}

// parts returns the parts of the artifacts and of the message, in that order.
func (r Response) parts() []wire.ArtifactPart {
	if r.Task == nil {
		return r.DirectMessageParts
	}

	var parts []wire.ArtifactPart
	for _, artifact := range r.Task.Artifacts {
		parts = append(parts, artifact.Parts...)
	}
	return slices.Concat(parts, r.Task.MessageParts)
}
