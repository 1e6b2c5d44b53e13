// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// The documented limits of the decision. They are repeated here, so that the checks notice if the product changes one.
const (
	deadlineGrace   = time.Minute
	deletionTimeout = 5 * time.Minute
	maxResends      = 5
)

// usualStatus returns the phase and the reason of a job whose task has the given state, if nothing is wrong and no cancellation was
// requested.
func usualStatus(state v1alpha1.TaskState) (v1alpha1.Phase, v1alpha1.Reason) {
	switch state {
	case v1alpha1.TaskStateSubmitted:
		return v1alpha1.PhaseSubmitted, v1alpha1.ReasonWorking
	case v1alpha1.TaskStateInputRequired:
		return v1alpha1.PhaseInputRequired, v1alpha1.ReasonInputRequired
	case v1alpha1.TaskStateAuthRequired:
		return v1alpha1.PhaseAuthRequired, v1alpha1.ReasonInputRequired
	case v1alpha1.TaskStateCompleted:
		return v1alpha1.PhaseCompleted, v1alpha1.ReasonCompleted
	case v1alpha1.TaskStateCanceled:
		return v1alpha1.PhaseCanceled, v1alpha1.ReasonCanceledByAgent
	case v1alpha1.TaskStateFailed:
		return v1alpha1.PhaseFailed, v1alpha1.ReasonFailed
	case v1alpha1.TaskStateRejected:
		return v1alpha1.PhaseRejected, v1alpha1.ReasonRejected
	default:
		return v1alpha1.PhaseWorking, v1alpha1.ReasonWorking
	}
}

// knownToDiffer reports whether a and b are both set and not equal.
func knownToDiffer(a, b string) bool {
	return a != "" && b != "" && a != b
}
