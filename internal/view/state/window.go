// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"slices"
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

// ApprovalEnd returns the time from which a job's open question can only be rejected. It is zero if the job has no
// window, or no open question.
func ApprovalEnd(job *v1alpha1.Delegation) time.Time {
	if job.Spec.NotBefore == nil || !IsAsking(job) {
		return time.Time{}
	}
	return record.Read(job).WindowEnd()
}

// IsWindowClosed reports whether a job's open question can only be rejected by now.
func IsWindowClosed(job *v1alpha1.Delegation, now time.Time) bool {
	end := ApprovalEnd(job)
	return !end.IsZero() && !now.Before(end)
}

// WindowNote says until when a job's open question can be approved, in the time zone of now. It is empty if the job has
// no window.
func WindowNote(job *v1alpha1.Delegation, now time.Time) string {
	end := ApprovalEnd(job)
	if end.IsZero() {
		return ""
	}

	at := end.In(now.Location()).Format(time.DateTime + " MST")
	if IsWindowClosed(job, now) {
		return "the job's window closed at " + at + " (spec.notAfter), so the question can only be rejected"
	}
	return "the job's window ends at " + at + " (spec.notAfter). Any later reply is refused, unless it is a rejection"
}

// QuestionLimit is a time that ends what a user can do about a job's open question.
type QuestionLimit struct {
	Time time.Time
	// IsWindow is true for the end of the job's window, and false for the question's expiry.
	IsWindow bool
}

// QuestionLimits returns the limits of a job's open question, the earlier one first.
func QuestionLimits(job *v1alpha1.Delegation) []QuestionLimit {
	limits := []QuestionLimit{{Time: QuestionExpiry(job)}, {Time: ApprovalEnd(job), IsWindow: true}}
	limits = slices.DeleteFunc(limits, func(limit QuestionLimit) bool { return limit.Time.IsZero() })

	slices.SortStableFunc(limits, func(a, b QuestionLimit) int { return a.Time.Compare(b.Time) })
	return limits
}

// Lead returns the words that precede the limit's time, such as "expires at".
func (l QuestionLimit) Lead(now time.Time) string {
	switch {
	case !l.IsWindow:
		return "expires at"
	case now.Before(l.Time):
		return "approve before"
	default:
		return "can only be rejected since"
	}
}
