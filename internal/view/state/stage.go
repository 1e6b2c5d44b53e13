// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// The stages of a job, in display order.
const (
	StageWaiting = iota
	StageFailed
	StageSuspended
	StageInProgress
	StageWaitingForStart
	StageCompleted
	StageDeclined
	StageCanceled
)

// StageOf returns the stage of a Delegation. answered is true if it is among [AnsweredJobs].
func StageOf(d *v1alpha1.Delegation, answered bool) int {
	label := Label(d)
	needsReply := IsAsking(d) && !d.Spec.Cancel && !answered

	switch {
	case needsReply, NeedsDecision(d), NeedsCorrection(d), AwaitsVerification(d):
		return StageWaiting
	case label == string(v1alpha1.ReasonSuspended):
		return StageSuspended
	case IsWaitingForStart(d):
		return StageWaitingForStart
	case !record.IsFinished(d):
		return StageInProgress
	case d.Status.Phase == v1alpha1.PhaseCompleted && !IsResultMissing(d):
		return StageCompleted
	case record.IsDeclined(d):
		return StageDeclined
	case label == string(v1alpha1.PhaseCanceled):
		return StageCanceled
	default:
		return StageFailed
	}
}

// AnsweredJobs returns the jobs whose latest question has an accepted or pending reply.
func AnsweredJobs(all []*v1alpha1.Delegation) sets.Set[*v1alpha1.Delegation] {
	byKey := map[types.NamespacedName]*v1alpha1.Delegation{}
	for _, d := range all {
		byKey[types.NamespacedName{Namespace: d.Namespace, Name: d.Name}] = d
	}

	answered := sets.New[*v1alpha1.Delegation]()
	for _, d := range all {
		if claim := Claim(d); claim != nil {
			holder := byKey[types.NamespacedName{Namespace: d.Namespace, Name: claim.Name}]
			if claim.Time != nil || HasClaim(holder, claim) {
				answered.Insert(d)
			}
		}

		if IsUnfinishedReply(d) {
			job := byKey[types.NamespacedName{Namespace: d.Namespace, Name: d.Spec.Continues.Name}]
			if job != nil && IsReplyTo(d, job) {
				answered.Insert(job)
			}
		}
	}

	return answered
}
