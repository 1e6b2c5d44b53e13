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
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

func (p *plugin) agent() *cobra.Command {
	c := &cobra.Command{
		Use:   "agent",
		Short: "Add, list, describe, probe or change agents",
		RunE: func(*cobra.Command, []string) error {
			return errors.New("specify a subcommand: add, list, describe, probe or set")
		},
	}

	c.AddCommand(p.addAgent(), p.listAgents(), p.probeAgent(), p.setAgent(), p.describeAgent())
	return c
}

func (p *plugin) describeAgent() *cobra.Command {
	c := &cobra.Command{
		Use:   "describe [NAMESPACE/]REMOTEAGENT",
		Short: "Show an agent's health and skills, and what happens after a lost response",
		Long: `Show what the operator knows about an agent. This reads the RemoteAgent and doesn't call the agent.
To test whether the agent deduplicates or lists its tasks, use kubectl delegation agent probe.`,
		RunE: p.action(1, 1, func(ctx context.Context, args []string) error {
			ra, err := p.getAgent(ctx, trimKind(args[0]))
			if err != nil {
				return err
			}
			if p.isForProgram() {
				return p.printObject(ra)
			}

			p.printAgent(ctx, ra)
			return nil
		}),
		ValidArgsFunction: p.completeAgents(1),
	}

	p.bindReport(c)
	return c
}

func (p *plugin) printAgent(ctx context.Context, ra *v1alpha1.RemoteAgent) {
	// The user may be allowed to read only the agent.
	jobs, _ := p.listRelated(ctx, cachedVersion, atAgent(ra.Name), inProgress())

	p.printf("%s", screen.Agent(p.prompt, ra, jobs, p.namespace, time.Now()))
	p.suggestGrant(ra)
}

func (p *plugin) listAgents() *cobra.Command {
	c := &cobra.Command{
		Use:     "list",
		Short:   "List agents, with their health and skills",
		Aliases: []string{"get"},
		Long: `List the RemoteAgents of a namespace. An agent that another team shares with you is in that team's namespace.
You can list it with -n if its owner has given you the delegation-operator-agent-viewer role.`,
		RunE:              p.action(0, 0, p.printAgents),
		ValidArgsFunction: cobra.NoFileCompletions,
	}

	p.bindAllNamespaces(c)
	p.bindReport(c)
	return c
}

func (p *plugin) printAgents(ctx context.Context, _ []string) error {
	namespace := p.namespace
	if p.allNamespaces {
		namespace = metav1.NamespaceAll
	}

	list := &v1alpha1.RemoteAgentList{}
	err := p.client.List(ctx, list, client.InNamespace(namespace))
	if apierrors.IsForbidden(err) && p.allNamespaces {
		return errors.New("you aren't allowed to list agents in all namespaces: specify the owner's namespace with -n")
	}
	if err != nil {
		return err
	}

	if p.isForProgram() {
		var agents []*v1alpha1.RemoteAgent
		for i := range list.Items {
			agents = append(agents, &list.Items[i])
		}
		return printObjects(p, "RemoteAgent", agents)
	}
	if len(list.Items) == 0 {
		p.note("No agents found. Add one with %s, or use -n to find a shared one.",
			p.prompt.Kubectl("delegation agent add", p.namespace, ""))
		return nil
	}

	p.printTable(screen.Agents(list.Items, p.prompt.Namespace))
	for i := range list.Items {
		p.suggestGrant(&list.Items[i])
	}
	return nil
}

// suggestGrant prints the commands that let the manager read a RemoteAgent's Secret, if it lacks that access.
func (p *plugin) suggestGrant(ra *v1alpha1.RemoteAgent) {
	commands := state.GrantCommands(p.prompt, ra)
	if len(commands) == 0 {
		return
	}

	p.note("To let the manager read the Secret of RemoteAgent %s, have an administrator run:", ra.Name)
	for _, command := range commands {
		p.note("  %s", command)
	}
}

// suggestGrantForJob calls suggestGrant if a Delegation waits for its RemoteAgent, and the user may read that.
func (p *plugin) suggestGrantForJob(ctx context.Context, d *v1alpha1.Delegation) {
	if d.Status.Delivery.Internal.WaitsFor != v1alpha1.WaitsForAgent {
		return
	}

	ra := &v1alpha1.RemoteAgent{}
	if err := p.client.Get(ctx, d.AgentKey(), ra); err == nil {
		p.suggestGrant(ra)
	}
}

// missingAgentError reports that a RemoteAgent doesn't exist.
type missingAgentError struct {
	key client.ObjectKey
	// similar holds the names of the namespace's RemoteAgents that the user may have meant.
	similar []string
	prompt  state.Prompt
}

func (e *missingAgentError) Error() string {
	text := fmt.Sprintf("namespace %s has no RemoteAgent %q", e.key.Namespace, e.key.Name)
	add := e.prompt.Kubectl("delegation agent add", e.key.Namespace, "")
	if len(e.similar) > 0 {
		return fmt.Sprintf("%s; did you mean %s? Otherwise add it with %s", text, strings.Join(e.similar, " or "), add)
	}

	list := e.prompt.Kubectl("delegation agent list", e.key.Namespace, "")
	return fmt.Sprintf("%s; %s lists the agents, and %s adds one. "+
		"For an agent that another team shares, write NAMESPACE/NAME", text, list, add)
}

// getAgent reads the RemoteAgent [NAMESPACE/]NAME. If that doesn't exist, the error is a *missingAgentError.
func (p *plugin) getAgent(ctx context.Context, arg string) (*v1alpha1.RemoteAgent, error) {
	key := client.ObjectKey{Namespace: p.namespace, Name: arg}
	if namespace, name, ok := strings.Cut(arg, "/"); ok {
		key = client.ObjectKey{Namespace: namespace, Name: name}
	}

	ra := &v1alpha1.RemoteAgent{}
	err := p.client.Get(ctx, key, ra)
	if !apierrors.IsNotFound(err) {
		return ra, err
	}

	agents := &v1alpha1.RemoteAgentList{}
	if listErr := p.client.List(ctx, agents, client.InNamespace(key.Namespace)); apierrors.IsNotFound(listErr) {
		return ra, err // the CRD is missing
	}
	return nil, &missingAgentError{key: key, similar: similarAgentNames(key.Name, agents.Items), prompt: p.prompt}
}

// similarAgentNames finds likely typos in the same way as cobra suggests commands.
func similarAgentNames(name string, agents []v1alpha1.RemoteAgent) []string {
	names := &cobra.Command{SuggestionsMinimumDistance: 2}
	for _, agent := range agents {
		names.AddCommand(&cobra.Command{Use: agent.Name, Run: func(*cobra.Command, []string) {}})
	}

	return names.SuggestionsFor(name)
}
