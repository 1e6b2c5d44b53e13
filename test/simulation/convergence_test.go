// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// checkConvergence checks what must hold when the faults have stopped and the on-call user has left: everything has
// ended, and what was due for removal is gone. oncall_test.go has the time that this may take.
func (h *history) checkConvergence() {
	h.checkAllHaveEnded()

	for _, j := range h.jobs {
		h.checkExpiry(j)
		h.checkRepliesAreRemoved(j)
	}
}

// checkAllHaveEnded reports the Delegations that the on-call user couldn't bring to an end. It leaves out those that
// only wait behind such a Delegation.
func (h *history) checkAllHaveEnded() {
	var stuck, waiting []*job
	for _, j := range h.jobs {
		d := j.at(h.end)
		if d == nil || hasEnded(d) {
			continue
		}

		switch d.Status.Reason() {
		case v1alpha1.ReasonQueued, v1alpha1.ReasonWaitingForContext, v1alpha1.ReasonWaitingForDelegation:
			waiting = append(waiting, j)
		default:
			stuck = append(stuck, j)
		}
	}

	if len(stuck) == 0 {
		stuck = waiting
	}

	for _, j := range stuck {
		h.violate(promiseEnds, "%s is still %s, and suggests %q", j, describe(j.last()), state.NextStep(state.Prompt{}, j.last(), nil))
	}
}

// checkExpiry checks that both TTLs have taken effect. They wait for other jobs, so all of those must have ended.
func (h *history) checkExpiry(j *job) {
	d := j.at(h.end)
	if d == nil || h.hasUnfinishedJobAt(h.end.Add(-cleanUpTime)) {
		return
	}

	if d.Spec.TTLSecondsAfterFinished != nil {
		h.violate(promiseRetention, "%s still exists after its TTL", j)
		return
	}

	// If a crash has kept a ConfigMap out of the status, only the job's deletion removes it.
	hasConfigMap := h.findVersion(objectKey{configMaps, d.Namespace, d.Name + "-artifacts"}, h.end) != nil
	wasInStatus := j.findFirst(func(d *v1alpha1.Delegation) bool { return d.Status.StoredBytes > 0 }) != nil
	hasResults := d.Status.StoredBytes > 0 || (hasConfigMap && wasInStatus)
	if hasResults && d.Spec.Output.TTLSecondsAfterFinished != nil {
		h.violate(promiseRetention, "%s still has its results after their TTL", j)
	}
}

func (h *history) hasUnfinishedJobAt(at time.Time) bool {
	return slices.ContainsFunc(h.jobs, func(j *job) bool { return j.unfinishedAt(at) != nil })
}
