// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// NeedsWayOut reports whether a Delegation with a reason may never end without a person. A question doesn't count.
func NeedsWayOut(reason v1alpha1.Reason) bool {
	return reason.Class() == v1alpha1.ClassNeedsPerson || reason == v1alpha1.ReasonCancelRefused ||
		reason == v1alpha1.ReasonResultsNotStored
}

// NextResolution returns a resolution about what the record shows now. The caller adds Note and Author, and the TaskID
// that Adopt needs.
func (r *Record) NextResolution(action v1alpha1.ResolutionAction) v1alpha1.Resolution {
	return v1alpha1.Resolution{Action: action, Attempt: r.LatestAttempt(), TaskID: r.Status.TaskID}
}

// ExplainRefusedResolution says why the operator ignores a resolution; empty if it applies. Whether a task can be
// adopted depends on the agent too.
func (r *Record) ExplainRefusedResolution(want v1alpha1.Resolution) string {
	isAtAgent := slices.Contains([]Delivery{InDoubt, Unknown, Resending, Unreadable, Accepted, Storing}, r.Delivery)
	hasWrongEndpoint := r.Delivery == NotAccepted && r.Status.Delivery.LastError.Code == wire.CodeWrongEndpoint
	switch {
	case r.Lifecycle != Active:
		return fmt.Sprintf("the Delegation is %s", r.Status.Phase)
	case !isAtAgent && (!hasWrongEndpoint || want.Action != v1alpha1.ResolutionResend):
		return "the agent has neither the message nor an open task, so a cancel ends the Delegation"
	case isAtAgent && !want.Action.Ends() && r.Delivery != Unknown:
		return fmt.Sprintf("%s is only for the phase Unknown", want.Action)
	case want.Attempt != r.LatestAttempt():
		return fmt.Sprintf("it is about attempt %d, and the latest is %d", want.Attempt, r.LatestAttempt())
	case want.Action.Ends() && want.TaskID != r.Status.TaskID:
		return fmt.Sprintf("it names task %s, and the Delegation has task %s",
			cmp.Or(want.TaskID, "none"), cmp.Or(r.Status.TaskID, "none"))
	}
	return ""
}

// IsCarriedOut reports whether the status shows that the operator has carried out a resolution.
func (r *Record) IsCarriedOut(want v1alpha1.Resolution) bool {
	done := r.Status.Delivery.Resolution
	return done != nil && done.Action == want.Action && done.Attempt == want.Attempt && done.TaskID == want.TaskID
}

// IsResendWanted reports whether a person has decided to send the message of the latest attempt once more.
func (r *Record) IsResendWanted() bool {
	return r.Attempt != nil && r.IsCarriedOut(r.NextResolution(v1alpha1.ResolutionResend))
}
