// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import "github.com/delegation-dev/delegation-operator/api/v1alpha1"

// Verdict is the outcome of comparing one response with a job's spec.expect.
type Verdict struct {
	// Generation is that of the job whose expectation was checked.
	Generation int64
	// Unmet names the part that doesn't hold, without quoting the agent. It is empty if the expectation is met.
	Unmet string
	// Tools is for the caller, which stores it with the results. It is nil unless a tool doesn't match.
	Tools []byte
}

// IsFor reports whether a verdict, which may be nil, is about the current expectation of a job.
func (v *Verdict) IsFor(job *v1alpha1.Delegation) bool {
	return v != nil && job.Spec.Expect != nil && v.Generation == job.Generation
}

// NeedsVerdict reports whether the caller has to set Verdict before it calls Next, given a job with spec.expect.
func (r *CallResult) NeedsVerdict(job *v1alpha1.Delegation) bool {
	completed := r.Task != nil && r.Task.State == v1alpha1.TaskStateCompleted
	reportsSuccess := completed || r.DirectMessage != nil

	return reportsSuccess && !r.ContentLost && !r.Verdict.IsFor(job)
}
