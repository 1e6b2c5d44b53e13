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
	// results has the encoded elements of the list of results, with commas between them.
	results []byte
	failed  []string
}

type namedResult struct {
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

	isStored := !entry.Truncated && !entry.Expired && entry.URL == ""
	if !isStored || !wire.IsText(entry.MediaType, entry.Name, nil) {
		return nil
	}
	return entry
}

// Add appends a job's result. If that isn't UTF-8, which JSON would corrupt, the job counts as failed.
func (j *JoinedResults) Add(job string, content []byte, redacted bool) {
	if !utf8.Valid(content) {
		j.AddFailed(job)
		return
	}

	if len(j.results) > 0 {
		j.results = append(j.results, ',')
	}
	j.results = append(j.results, encodeForModel(namedResult{Name: job, Text: string(content), Redacted: redacted})...)
}

// AddFailed appends a job that has no result.
func (j *JoinedResults) AddFailed(job string) {
	j.failed = append(j.failed, job)
}

// Failed returns the jobs that have no result, in the order in which they were added.
func (j *JoinedResults) Failed() []string { return j.failed }

// ResultBytes returns the encoded size of the results.
func (j *JoinedResults) ResultBytes() int { return len(j.results) }

// Value returns the content of the part.
func (j *JoinedResults) Value() Value {
	failed := encodeForModel(append([]string{}, j.failed...)) // an empty list, and not null
	content := slices.Concat([]byte(`{"results":[`), j.results, []byte(`],"failed":`), failed, []byte(`}`))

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
