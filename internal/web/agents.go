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
	agents, err := v.open(ctx, agentKind)
	if err != nil {
		return err
	}

	counts := v.index.countsByAgent()

	var unhealthy, healthy []agentRow
	for _, agent := range listByName[*v1alpha1.RemoteAgent](agents) {
		row := agentRow{
			RemoteAgent: agent,
			Health:      state.AgentHealth(agent),
			Groups:      counts[client.ObjectKeyFromObject(agent)],
		}

		if row.Health.Healthy {
			healthy = append(healthy, row)
		} else {
			unhealthy = append(unhealthy, row)
		}
	}

	return v.render("agents", "Agents", slices.Concat(unhealthy, healthy))
}
