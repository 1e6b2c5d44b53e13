// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// ResolveFlags are the decisions of kubectl delegation resolve.
const ResolveFlags = "(--adopt TASK | --resend | --done | --abandon)"

// NeedsDecision reports whether an Unknown outcome waits for a person.
func NeedsDecision(d *v1alpha1.Delegation) bool { return ExitCode(d) == Unknown }

// hasPendingResolution reports whether the operator has yet to process spec.resolution.
func hasPendingResolution(d *v1alpha1.Delegation) bool {
	want := d.Spec.Resolution
	return want != nil && d.Status.ObservedGeneration != d.Generation && !record.Read(d).IsApplied(*want)
}

// MayBeAtAgent reports whether the agent may have the message or the task of an unfinished Delegation. A person can
// then end the Delegation with Done or Abandon.
func MayBeAtAgent(d *v1alpha1.Delegation) bool {
	r := record.Read(d)
	return r.ExplainRefusedResolution(r.NextResolution(v1alpha1.ResolutionAbandon)) == ""
}

// IsStuck reports whether a Delegation may never end without a person. A question doesn't count.
func IsStuck(d *v1alpha1.Delegation) bool {
	return d.Status.Phase == v1alpha1.PhaseUnknown || record.NeedsIntervention(d.Status.Reason())
}

// IsMarkedDone reports whether a Delegation is Completed because a person has said so.
func IsMarkedDone(d *v1alpha1.Delegation) bool {
	done := d.Status.Delivery.Resolution
	return d.Status.Phase == v1alpha1.PhaseCompleted && done != nil && done.Action == v1alpha1.ResolutionDone
}

// CheckResolution says what has become of a resolution that was written to d's spec. If it is neither carried out nor
// refused, the operator is still working on it.
func CheckResolution(d *v1alpha1.Delegation, want v1alpha1.Resolution) (isCarriedOut bool, refusal string) {
	switch r := record.Read(d); {
	case r.IsApplied(want):
		return true, ""
	case r.Lifecycle == record.Active && r.Delivery == record.EndedLocally:
		return false, "" // the operator writes an end to the journal before the status
	case !ptr.Equal(d.Spec.Resolution, &want):
		return false, "somebody has changed spec.resolution meanwhile"
	case !want.Action.Ends() && d.Status.ObservedGeneration == d.Generation &&
		d.Status.Reason() == v1alpha1.ReasonOutcomeUnknown:
		return false, Ready(d).Message // only the operator can check a task, or the job of a reply
	default:
		return false, r.ExplainRefusedResolution(want)
	}
}
