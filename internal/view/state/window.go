// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// LateStartWarning precedes a retry or a resend of a job for which [IsPastNotAfter] is true.
const LateStartWarning = "this starts the work although spec.notAfter has passed"

// IsPastNotAfter reports whether a job has a spec.notAfter that has passed.
func IsPastNotAfter(job *v1alpha1.Delegation, now time.Time) bool {
	return job.Spec.NotAfter != nil && !now.Before(job.Spec.NotAfter.Time)
}

// WindowNote says until when a job's open question can be approved. It is empty if the job has no window.
func WindowNote(job *v1alpha1.Delegation) string {
	if job.Spec.NotBefore == nil || !IsAsking(job) {
		return ""
	}

	end := record.Read(job).WindowEnd()
	if end.IsZero() {
		return ""
	}
	return "the job's window ends at " + end.UTC().Format(time.DateTime+" MST") +
		" (spec.notAfter). Any later reply is refused, unless it is a rejection"
}
