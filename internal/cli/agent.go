// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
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

const setAgentExample = `  kubectl delegation agent set reviewer --max-active-tasks 5
  kubectl delegation agent set reviewer --suspend          # and later --suspend=false

  # The agent's owner promises that copies of a message or a reply do the work once, for three days
  kubectl delegation agent set reviewer --deduplicates-for 3d

  # Let two teams send it work, and see its skills
  kubectl delegation agent set reviewer --share-with sales,payroll
  kubectl create rolebinding users --clusterrole delegation-operator-agent-viewer --group sales --group payroll`

func (p *plugin) setAgent() *cobra.Command {
	var isSuspended bool
	var maxActiveTasks int32
	var teams []string
	var retention time.Duration
	c := &cobra.Command{
		Use: "set REMOTEAGENT", Short: "Limit, suspend or share an agent, or record that it deduplicates",
		Example: setAgentExample, ValidArgsFunction: p.completeAgents(1),
	}
	f := c.Flags()
	f.Int32Var(&maxActiveTasks, "max-active-tasks", 0, "how many tasks may run concurrently; 0 for no limit")
	f.BoolVar(&isSuspended, "suspend", false, "start no new task; running tasks go on")
	f.StringSliceVar(&teams, "share-with", nil, "all other `NAMESPACES` that may use the agent; empty for none")
	f.Func("deduplicates-for", "the `DURATION` for which the agent remembers a messageId; the operator then sends "+
		"again after a lost response, so a false promise repeats work", func(text string) (err error) {
		retention, err = parseAge(text)
		return err
	})
	c.MarkFlagsOneRequired("max-active-tasks", "suspend", "share-with", "deduplicates-for")
	p.bindWrite(c)
	c.RunE = p.action(1, 1, func(ctx context.Context, args []string) error {
		ra, err := p.getAgent(ctx, trimKind(args[0]))
		if err != nil {
			return err
		}
		patch := client.MergeFromWithOptions(ra.DeepCopy(), client.MergeFromWithOptimisticLock{})
		if f.Changed("max-active-tasks") {
			ra.Spec.Delivery.MaxActiveTasks = maxActiveTasks
		}
		if f.Changed("suspend") {
			ra.Spec.Suspend = isSuspended
		}
		if f.Changed("deduplicates-for") {
			ra.Spec.Contract.Deduplication = &v1alpha1.Deduplication{
				Mode: v1alpha1.DeduplicationMessageID, Retention: metav1.Duration{Duration: retention},
			}
		}
		if f.Changed("share-with") {
			before := screen.DescribeSharing(ra)
			ra.Spec.AllowedNamespaces = allowNamespaces(teams)
			p.note("%s was shared %s, and is now shared %s.", ra.Name, before, screen.DescribeSharing(ra))
		}
		return p.patch(ctx, ra, patch, "configured")
	})
	return c
}

func allowNamespaces(names []string) v1alpha1.AllowedNamespaces {
	if len(names) == 0 {
		return v1alpha1.AllowedNamespaces{From: v1alpha1.NamespacesFromSame}
	}
	byName := metav1.LabelSelectorRequirement{
		Key: corev1.LabelMetadataName, Operator: metav1.LabelSelectorOpIn, Values: names,
	}
	selector := &metav1.LabelSelector{MatchExpressions: []metav1.LabelSelectorRequirement{byName}}
	return v1alpha1.AllowedNamespaces{From: v1alpha1.NamespacesFromSelector, Selector: selector}
}

// addAgentCommand is kubectl delegation agent add.
type addAgentCommand struct {
	*plugin
	spec         v1alpha1.RemoteAgentSpec
	readyTimeout time.Duration
}

const addAgentExample = `  kubectl create secret generic reviewer --from-literal token=TOKEN
  kubectl delegation agent add reviewer https://reviewer.example.com --bearer-from-secret reviewer/token

  # A manifest for Git, or to add other credentials and limits to
  kubectl delegation agent add reviewer https://reviewer.example.com --dry-run=client -o yaml`

func (p *plugin) addAgent() *cobra.Command {
	a := &addAgentCommand{plugin: p}
	c := &cobra.Command{
		Use: "add NAME URL", Short: "Add an agent, and wait until it is ready",
		Long: `Create a RemoteAgent, and wait until the operator has read the agent's card and called the agent. URL is
the agent's base URL, or the URL of its card, as the operator reaches it. If the agent isn't ready, the command says
why and exits with 6. The RemoteAgent stays, and you can run the command again with a corrected URL or token.
To change a RemoteAgent that works, use kubectl edit.

For other credentials than a bearer token, see kubectl explain remoteagent.spec.authentication.`,
		Example: addAgentExample, RunE: p.action(2, 2, a.run), ValidArgsFunction: cobra.NoFileCompletions,
	}
	c.Flags().Func("bearer-from-secret", "log in with the token in `SECRET/KEY`", func(text string) error {
		part, err := compose.ReferToSecret(text)
		if err != nil {
			return errors.New("give the Secret's name and its key, such as reviewer/token")
		}
		a.spec.Authentication = &v1alpha1.Authentication{
			Bearer: &v1alpha1.BearerAuthentication{SecretRef: *part.ValueFrom.SecretKeyRef},
		}
		return nil
	})
	c.Flags().DurationVar(&a.readyTimeout, "timeout", 45*time.Second, "how long to wait for the operator")
	p.bindWrite(c)
	return c
}

func (a *addAgentCommand) run(ctx context.Context, args []string) error {
	ra := &v1alpha1.RemoteAgent{Spec: a.spec}
	ra.Name, ra.Spec.CardURL = trimKind(args[0]), args[1]
	if a.dryRun != "client" || a.hasNamespaceFlag {
		ra.Namespace = a.namespace
	}
	operation, err := a.createAgent(ctx, ra)
	if err == nil {
		err = a.printObject(ra, operation)
	}
	if err != nil || a.isDryRun() {
		return err
	}
	if ra, err = a.awaitReady(ctx, ra); err != nil || a.isForProgram() {
		return err
	}

	// Only this limitation affects recovery. agent describe shows the others.
	ra.Status.Limitations = slices.DeleteFunc(ra.Status.Limitations, func(limitation v1alpha1.Limitation) bool {
		return limitation.Reason != v1alpha1.LimitationNoTaskListing
	})
	a.printf("\n%s", screen.Agent(a.prompt, ra, nil, a.namespace, time.Now()))
	a.recommendDeduplication(ra)
	return nil
}

// recommendDeduplication prints what is known about an agent that doesn't promise to deduplicate, and the remedy.
func (a *addAgentCommand) recommendDeduplication(ra *v1alpha1.RemoteAgent) {
	status := &ra.Status
	if status.Endpoint == nil || status.Deduplication == nil || status.Deduplication.Mode != v1alpha1.DeduplicationNone {
		return
	}

	a.printf("\nThe agent doesn't promise to deduplicate messages.\n")
	if !status.HasLimitation(v1alpha1.LimitationNoTaskListing) {
		a.printf("This command hasn't tested whether it lists its tasks. To find out: %s\n",
			a.prompt.Command("agent probe", ra))
	}

	if status.Endpoint.ProtocolBinding == string(a2a.TransportProtocolGRPC) {
		a.printf("For production, add the pkg/idempotency library to the agent. See %sagents.md\n", docsURL)
		return
	}
	a.printf("For production, put dedup-proxy in front of the agent. See %sdedup-proxy.md\n", docsURL)
}

// createAgent creates the RemoteAgent, or accepts an existing one with the same URL and credentials. It corrects one
// that doesn't work. It returns the operation to print.
func (a *addAgentCommand) createAgent(ctx context.Context, ra *v1alpha1.RemoteAgent) (operation string, _ error) {
	if a.dryRun == "client" {
		return "created", nil
	}
	if err := a.writer.Create(ctx, ra); !apierrors.IsAlreadyExists(err) {
		return "created", err
	}
	existing, err := a.getAgent(ctx, ra.Name)
	switch {
	case err != nil:
		return "", err
	case existing.DeletionTimestamp != nil:
		return "", fmt.Errorf("RemoteAgent %s is being deleted: wait for that, or use another name", ra.Name)
	case existing.Spec.CardURL == ra.Spec.CardURL &&
		equality.Semantic.DeepEqual(existing.Spec.Authentication, ra.Spec.Authentication):
		*ra = *existing
		return "unchanged", nil
	case !canCorrect(existing):
		return "", fmt.Errorf("RemoteAgent %s exists with another URL or other credentials. Change it with kubectl edit "+
			"remoteagent -n %s %[1]s, or start again after kubectl delete remoteagent -n %[2]s %[1]s", ra.Name, ra.Namespace)
	}
	url := ra.Spec.CardURL
	existing.DeepCopyInto(ra)
	ra.Spec.CardURL, ra.Spec.Authentication = url, cmp.Or(a.spec.Authentication, existing.Spec.Authentication)
	patch := client.MergeFromWithOptions(existing, client.MergeFromWithOptimisticLock{})
	return "configured", a.writer.Patch(ctx, ra, patch)
}

// canCorrect reports whether a RemoteAgent hasn't worked yet. One with promises doesn't count, because the promises of
// one agent don't hold for another.
func canCorrect(ra *v1alpha1.RemoteAgent) bool {
	conditions, contract := ra.Status.Conditions, ra.Spec.Contract
	isFalse := func(c metav1.Condition) bool { return c.Status == metav1.ConditionFalse }
	return slices.ContainsFunc(conditions, isFalse) &&
		!meta.IsStatusConditionTrue(conditions, v1alpha1.ConditionAuthenticated) &&
		contract.Deduplication == nil && contract.TaskLookup.Mode != v1alpha1.LookupAuthoritative
}

// awaitReady returns the RemoteAgent when the agent has responded to the operator. The user may just have corrected
// what the operator reports, so the command gives up only after blockedGrace.
func (a *addAgentCommand) awaitReady(ctx context.Context, ra *v1alpha1.RemoteAgent) (*v1alpha1.RemoteAgent, error) {
	start, key := time.Now(), client.ObjectKeyFromObject(ra)
	err := wait.PollUntilContextCancel(ctx, pollInterval, true, func(ctx context.Context) (bool, error) {
		ra = &v1alpha1.RemoteAgent{}
		if err := a.client.Get(ctx, key, ra); err != nil {
			return false, err
		}
		hasResponded := state.AgentHealth(ra).Healthy &&
			meta.IsStatusConditionTrue(ra.Status.Conditions, v1alpha1.ConditionReachable)
		isDecided := ra.Status.ObservedGeneration == ra.Generation && time.Since(start) > blockedGrace
		return hasResponded || isDecided || time.Since(start) > a.readyTimeout, nil
	})
	switch health := state.AgentHealth(ra); {
	case err != nil:
		return nil, err
	case ra.Status.ObservedGeneration != ra.Generation:
		a.note("error: no manager has checked RemoteAgent %s within %s. To find the cause: %s", ra.Name, a.readyTimeout,
			a.suggestCheck())
		return nil, exitError(state.Timeout)
	case !health.Healthy:
		a.note("error: RemoteAgent %s is %s: %s", ra.Name, health.Label, health.Detail)
		if v1alpha1.ReadyReason(ra.Status.Conditions) != v1alpha1.ReasonAccessDenied { // that message has the remedy
			a.note("If the URL or --bearer-from-secret is wrong or missing, run this command again with the right one.")
		}
		return nil, exitError(state.Blocked)
	}
	return ra, nil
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
