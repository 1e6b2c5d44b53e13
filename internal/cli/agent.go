// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
)

func (p *plugin) agent() *cobra.Command {
	c := &cobra.Command{
		Use: "agent", Short: "Add, list, describe, probe, limit or share agents",
		RunE: func(*cobra.Command, []string) error {
			return errors.New("give add, list, describe, probe or set")
		},
	}
	c.AddCommand(p.addAgent(), p.listAgents(), p.probeAgent(), p.setAgent(), &cobra.Command{
		Use:   "describe [NAMESPACE/]REMOTEAGENT",
		Short: "Show an agent's health and skills, and what happens after a lost response",
		Long: `Show what the operator knows of an agent. This reads the RemoteAgent and doesn't call the agent.
To test whether the agent deduplicates or lists its tasks, use kubectl delegation agent probe.`,
		RunE: p.action(1, 1, func(ctx context.Context, args []string) error {
			ra, err := p.getAgent(ctx, trimKind(args[0]))
			if err != nil {
				return err
			}
			jobs, _, _ := p.listDelegations(ctx, "") // the user may be allowed to read only the agent
			p.printf("%s", screen.Agent(p.prompt, ra, jobs, p.namespace, time.Now()))
			return nil
		}),
		ValidArgsFunction: p.completeAgents(1),
	})
	return c
}

func (p *plugin) listAgents() *cobra.Command {
	c := &cobra.Command{
		Use: "list", Short: "List agents, with their health and skills", Aliases: []string{"get"},
		Long: `List the RemoteAgents of a namespace. An agent that another team shares with you is in that team's namespace.
You can list it with -n if its owner has given you the role delegation-operator-agent-viewer.`,
		RunE: p.action(0, 0, func(ctx context.Context, _ []string) error {
			list, namespace := &v1alpha1.RemoteAgentList{}, p.namespace
			if p.allNamespaces {
				namespace = ""
			}
			switch err := p.client.List(ctx, list, client.InNamespace(namespace)); {
			case apierrors.IsForbidden(err) && p.allNamespaces:
				return errors.New("you may not list the agents of all namespaces: give the owner's namespace with -n")
			case err != nil:
				return err
			case len(list.Items) == 0:
				p.note("No agents found. kubectl delegation agent add adds one. For a shared one, give its namespace with -n.")
			default:
				p.printf("%s", screen.Agents(list.Items, p.prompt.Namespace))
			}
			return nil
		}),
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	p.bindAllNamespaces(c)
	return c
}

// missingAgentError says that a RemoteAgent doesn't exist.
type missingAgentError struct {
	key client.ObjectKey
	// similar has the names of the namespace's RemoteAgents that the user may have meant.
	similar []string
}

func (e *missingAgentError) Error() string {
	text := fmt.Sprintf("namespace %s has no RemoteAgent %q", e.key.Namespace, e.key.Name)
	if len(e.similar) > 0 {
		return fmt.Sprintf("%s; did you mean %s? Otherwise add it with kubectl delegation agent add",
			text, strings.Join(e.similar, " or "))
	}
	return text + "; kubectl delegation agent list lists the agents, and kubectl delegation agent add adds one. " +
		"For an agent that another team shares, write NAMESPACE/NAME"
}

// getAgent reads the RemoteAgent [NAMESPACE/]NAME. If that doesn't exist, the error is a *missingAgentError.
func (p *plugin) getAgent(ctx context.Context, arg string) (*v1alpha1.RemoteAgent, error) {
	ra, key := &v1alpha1.RemoteAgent{}, client.ObjectKey{Namespace: p.namespace, Name: arg}
	if namespace, name, ok := strings.Cut(arg, "/"); ok {
		key = client.ObjectKey{Namespace: namespace, Name: name}
	}
	err, agents := p.client.Get(ctx, key, ra), &v1alpha1.RemoteAgentList{}
	if !apierrors.IsNotFound(err) || p.client.List(ctx, agents, client.InNamespace(key.Namespace)) != nil {
		return ra, err
	}
	names := &cobra.Command{SuggestionsMinimumDistance: 2} // cobra has the rule by which it suggests commands
	for _, other := range agents.Items {
		names.AddCommand(&cobra.Command{Use: other.Name, Run: func(*cobra.Command, []string) {}})
	}
	return nil, &missingAgentError{key, names.SuggestionsFor(key.Name)}
}
