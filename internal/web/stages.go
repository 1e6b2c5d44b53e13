// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// The stages of a job, in display order.
const (
	waiting = iota
	failed
	suspended
	inProgress
	waitingForStart
	completed
	declined
	canceled
)

// group holds the Delegations in one stage.
type group struct {
	Stage string
	Count int
	Rows  []*v1alpha1.Delegation
}

// groupByStage groups the matching Delegations, except routine replies. It needs the replies to all of them,
// because a question stops waiting as soon as its reply exists.
func groupByStage(all []*v1alpha1.Delegation, matches func(*v1alpha1.Delegation) bool) []group {
	groups := []group{
		waiting:         {Stage: "Waiting for you"},
		failed:          {Stage: "Failed"},
		suspended:       {Stage: "Suspended"},
		inProgress:      {Stage: "In progress"},
		waitingForStart: {Stage: "Waiting for start"},
		completed:       {Stage: "Completed"},
		declined:        {Stage: "Approval rejected"},
		canceled:        {Stage: "Canceled"},
	}

	answered := answeredJobs(all)
	for _, d := range all {
		if state.IsRoutineReply(d) || !matches(d) {
			continue
		}

		g := &groups[stageOf(d, answered.Has(d))]
		g.Count++
		g.Rows = append(g.Rows, d)
	}

	return groups
}

// countByAgent returns the groups of each agent's Delegations, without their rows.
func countByAgent(all []*v1alpha1.Delegation) map[client.ObjectKey][]group {
	byAgent := map[client.ObjectKey][]group{}
	for stage, g := range groupByStage(all, matchAll) {
		for _, d := range g.Rows {
			agent := d.AgentKey()
			if byAgent[agent] == nil {
				byAgent[agent] = groupByStage(nil, matchAll)
			}
			byAgent[agent][stage].Count++
		}
	}

	return byAgent
}

func matchAll(*v1alpha1.Delegation) bool { return true }

// answeredJobs returns the jobs whose latest question has an accepted or pending reply.
func answeredJobs(all []*v1alpha1.Delegation) sets.Set[*v1alpha1.Delegation] {
	byKey := map[client.ObjectKey]*v1alpha1.Delegation{}
	for _, d := range all {
		byKey[client.ObjectKeyFromObject(d)] = d
	}

	answered := sets.New[*v1alpha1.Delegation]()
	for _, d := range all {
		if claim := state.Claim(d); claim != nil {
			holder := byKey[client.ObjectKey{Namespace: d.Namespace, Name: claim.Name}]
			if claim.Time != nil || state.HasClaim(holder, claim) {
				answered.Insert(d)
			}
		}

		if state.IsUnfinishedReply(d) {
			job := byKey[client.ObjectKey{Namespace: d.Namespace, Name: d.Spec.Continues.Name}]
			if job != nil && state.IsReplyTo(d, job) {
				answered.Insert(job)
			}
		}
	}

	return answered
}

func stageOf(d *v1alpha1.Delegation, answered bool) int {
	label := state.Label(d)
	needsReply := state.IsAsking(d) && !d.Spec.Cancel && !answered

	switch {
	case needsReply, state.NeedsDecision(d), state.NeedsCorrection(d), state.AwaitsVerification(d):
		return waiting
	case label == string(v1alpha1.ReasonSuspended):
		return suspended
	case state.IsWaitingForStart(d):
		return waitingForStart
	case !record.IsFinished(d):
		return inProgress
	case d.Status.Phase == v1alpha1.PhaseCompleted && !state.IsResultMissing(d):
		return completed
	case record.IsDeclined(d):
		return declined
	case label == string(v1alpha1.PhaseCanceled):
		return canceled
	default:
		return failed
	}
}

func listWaiting(all []*v1alpha1.Delegation) []*v1alpha1.Delegation {
	return groupByStage(all, matchAll)[waiting].Rows
}

// isNeededByInbox reports whether a Delegation waits for a user, or is a reply that ends such a wait.
func isNeededByInbox(d *v1alpha1.Delegation) bool {
	return stageOf(d, false) == waiting || state.IsUnfinishedReply(d)
}
