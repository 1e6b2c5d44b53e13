// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"context"
	"slices"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// agentRow is a row of the "Agents" page.
type agentRow struct {
	*v1alpha1.RemoteAgent
	Health state.Health
	Groups []group
}

func (v *visit) showAgents(ctx context.Context) error {
	var agents v1alpha1.RemoteAgentList
	if err := v.client.List(ctx, &agents, client.InNamespace(v.Namespace)); err != nil {
		return err
	}

	all := v.index.list()

	var unhealthy, healthy []agentRow
	for _, agent := range agents.Items {
		usesAgent := func(d *v1alpha1.Delegation) bool { return d.AgentKey() == client.ObjectKeyFromObject(&agent) }
		row := agentRow{RemoteAgent: &agent, Health: state.AgentHealth(&agent), Groups: groupByStage(all, usesAgent)}

		if row.Health.Healthy {
			healthy = append(healthy, row)
		} else {
			unhealthy = append(unhealthy, row)
		}
	}

	return v.render("agents", "Agents", slices.Concat(unhealthy, healthy))
}
