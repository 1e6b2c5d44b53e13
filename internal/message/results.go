// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package message

import (
	"bytes"
	"encoding/json"
	"slices"
	"unicode/utf8"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// JoinedResults builds the content of a resultsOf part. The zero value is empty.
//
// The content is JSON, so that no result can imitate another job's. It gives no cause of a failure, because that may
// differ after a rebuild, and the message must not. The message's digests cover it, so its bytes are a stored format.
type JoinedResults struct {
	results []JobResult
	failed  []string
	// bytes is the size of the texts in results.
	bytes int
}

// JobResult is what one job contributes to a resultsOf part.
type JobResult struct {
	// NamedText has the job's name and its main result.
	NamedText
	// Attachments are its other results that are text or data.
	Attachments []NamedText `json:"attachments,omitempty"`
	// Omitted names the rest, such as images and links.
	Omitted []string `json:"omitted,omitempty"`
}

// NamedText is one result.
type NamedText struct {
	Name string `json:"name"`
	Text string `json:"text"`
	// Redacted tells the model that the text lacks a value.
	Redacted bool `json:"redacted,omitempty"`
}

// JoinableResult returns the entry of a job's main result. It returns nil unless the job has completed, and that result
// is stored in full and has the media type of a text.
func JoinableResult(status *v1alpha1.DelegationStatus) *v1alpha1.ArtifactStatus {
	entry := status.FindArtifact("")
	if status.Phase != v1alpha1.PhaseCompleted || entry == nil {
		return nil
	}

	if !IsStoredText(entry) {
		return nil
	}
	return entry
}

// IsStoredText reports whether a result is stored in full, and has the media type of a text.
func IsStoredText(entry *v1alpha1.ArtifactStatus) bool {
	isStored := !entry.Truncated && !entry.Expired && entry.URL == ""
	return isStored && wire.IsText(entry.MediaType, entry.Name, nil)
}

// Add appends a job's result. If its main result isn't UTF-8, which JSON would corrupt, the job counts as failed.
func (j *JoinedResults) Add(result JobResult) {
	if !utf8.ValidString(result.Text) {
		j.AddFailed(result.Name)
		return
	}

	j.results = append(j.results, result)
	j.bytes += len(result.Text)
	for _, attachment := range result.Attachments {
		j.bytes += len(attachment.Text)
	}
}

// AddFailed appends a job that has no result.
func (j *JoinedResults) AddFailed(job string) {
	j.failed = append(j.failed, job)
}

// Failed returns the jobs that have no result, in the order in which they were added.
func (j *JoinedResults) Failed() []string { return j.failed }

// ResultBytes returns the size of the results, before they are encoded.
func (j *JoinedResults) ResultBytes() int { return j.bytes }

// Value returns the content of the part. sent has the digests of the inputs that were already sent under the message's
// id. If one shows that this part had only the main results, as it did in format 4, the part keeps those bytes.
func (j *JoinedResults) Value(sent ...string) Value {
	if len(sent) == 0 {
		return j.encode(j.results)
	}

	mainResults := make([]JobResult, len(j.results))
	for i, result := range j.results {
		mainResults[i].NamedText = result.NamedText
	}

	if value := j.encode(mainResults); slices.Contains(sent, DigestInput(value.Content)) {
		return value
	}
	return j.encode(j.results)
}

func (j *JoinedResults) encode(results []JobResult) Value {
	// Both are empty lists, and not null.
	content := encodeForModel(struct {
		Results []JobResult `json:"results"`
		Failed  []string    `json:"failed"`
	}{append([]JobResult{}, results...), append([]string{}, j.failed...)})

	return Value{Content: content, MediaType: "application/json"}
}

// encodeForModel is like json.Marshal, but leaves <, > and & readable.
func encodeForModel(value any) []byte {
	var encoded bytes.Buffer
	encoder := json.NewEncoder(&encoded)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(value) // encoding strings can't fail

	return bytes.TrimSuffix(encoded.Bytes(), []byte("\n"))
}
