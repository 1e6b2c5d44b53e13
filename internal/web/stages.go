// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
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
		state.StageWaiting:         {Stage: "Waiting for you"},
		state.StageFailed:          {Stage: "Failed"},
		state.StageSuspended:       {Stage: "Suspended"},
		state.StageInProgress:      {Stage: "In progress"},
		state.StageWaitingForStart: {Stage: "Waiting for start"},
		state.StageCompleted:       {Stage: "Completed"},
		state.StageDeclined:        {Stage: "Approval rejected"},
		state.StageCanceled:        {Stage: "Canceled"},
	}

	answered := state.AnsweredJobs(all)
	for _, d := range all {
		if state.IsRoutineReply(d) || !matches(d) {
			continue
		}

		g := &groups[state.StageOf(d, answered.Has(d))]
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

func listWaiting(all []*v1alpha1.Delegation) []*v1alpha1.Delegation {
	return groupByStage(all, matchAll)[state.StageWaiting].Rows
}

// isNeededByInbox reports whether a Delegation waits for a user, or is a reply that ends such a wait.
func isNeededByInbox(d *v1alpha1.Delegation) bool {
	return state.StageOf(d, false) == state.StageWaiting || state.IsUnfinishedReply(d)
}
