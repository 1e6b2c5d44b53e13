// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"strings"
	"time"

	"github.com/spf13/cobra"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/plugin/screen"
)

func (p *plugin) agent() *cobra.Command {
	c := &cobra.Command{Use: "agent", Short: "Describe or test an agent"}
	c.AddCommand(p.describeAgent(), p.probeAgent())
	return c
}

func (p *plugin) describeAgent() *cobra.Command {
	return &cobra.Command{
		Use: "describe [NAMESPACE/]REMOTEAGENT", Short: "Show an agent's health and skills, and whether it is safe to retry",
		Long: "Show what the operator knows of an agent. This reads the RemoteAgent and doesn't call the agent.",
		Args: p.checkArgCount(1, 1, "REMOTEAGENT"),
		RunE: func(c *cobra.Command, args []string) error {
			k, err := p.connect()
			if err != nil {
				return err
			}
			key := client.ObjectKey{Namespace: k.namespace, Name: parseNames(args)[0]}
			if namespace, name, ok := strings.Cut(key.Name, "/"); ok {
				key = client.ObjectKey{Namespace: namespace, Name: name}
			}
			ra := &v1alpha1.RemoteAgent{}
			if err := k.Get(c.Context(), key, ra); err != nil {
				return explain(err)
			}
			p.printf("%s", screen.Agent(k.prompt, ra, k.namespace, time.Now()))
			return nil
		},
		ValidArgsFunction: p.completeNames(remoteAgents, 1),
	}
}
