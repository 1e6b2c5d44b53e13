// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/plugin/compose"
	"github.com/delegation-dev/delegation-operator/internal/plugin/screen"
	"github.com/delegation-dev/delegation-operator/internal/plugin/state"
)

func (p *plugin) agent() *cobra.Command {
	c := &cobra.Command{
		Use: "agent", Short: "Add, describe or probe an agent",
		RunE: func(*cobra.Command, []string) error {
			return errors.New("give add, describe or probe; kubectl get remoteagents lists the agents")
		},
	}
	c.AddCommand(p.addAgent(), p.probeAgent(), &cobra.Command{
		Use: "describe [NAMESPACE/]REMOTEAGENT", Short: "Show an agent's health and skills, and whether it is safe to retry",
		Long: "Show what the operator knows of an agent. This reads the RemoteAgent and doesn't call the agent.",
		RunE: p.action(1, 1, func(ctx context.Context, args []string) error {
			ra, err := p.getAgent(ctx, trimKind(args[0]))
			if err == nil {
				p.printf("%s", screen.Agent(p.prompt, ra, p.namespace, time.Now()))
			}
			return err
		}),
		ValidArgsFunction: p.completeAgents(1),
	})
	return c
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
		Long: `Create a RemoteAgent, and wait until the operator has read the agent's card. URL is the agent's base
URL, or the URL of its card, as the operator reaches it. If the agent isn't ready, the command says why and exits with
6. The RemoteAgent stays, and the operator keeps trying. The command never changes an existing RemoteAgent:
to correct the URL or add a token, use kubectl edit, or delete the RemoteAgent and add it again.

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
	a.printf("\n%s", screen.Agent(a.prompt, ra, a.namespace, time.Now()))
	return a.offerProbe(ctx, ra)
}

// createAgent creates the RemoteAgent, or accepts an existing one with the same URL and credentials. It changes none,
// because the contract of one agent doesn't hold for another. It returns the operation to print.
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
	case existing.Spec.CardURL != ra.Spec.CardURL,
		!equality.Semantic.DeepEqual(existing.Spec.Authentication, ra.Spec.Authentication):
		return "", fmt.Errorf("RemoteAgent %s exists with another URL or other credentials. Change it with kubectl edit "+
			"remoteagent -n %s %[1]s, or start again after kubectl delete remoteagent -n %[2]s %[1]s", ra.Name, ra.Namespace)
	}
	*ra = *existing
	return "unchanged", nil
}

// awaitReady returns the RemoteAgent when it is ready. The user may just have corrected what the operator reports, so
// the command gives up only after blockedGrace.
func (a *addAgentCommand) awaitReady(ctx context.Context, ra *v1alpha1.RemoteAgent) (*v1alpha1.RemoteAgent, error) {
	var ready *metav1.Condition
	start, key := time.Now(), client.ObjectKeyFromObject(ra)
	err := wait.PollUntilContextCancel(ctx, pollInterval, true, func(ctx context.Context) (bool, error) {
		ra = &v1alpha1.RemoteAgent{}
		if err := a.client.Get(ctx, key, ra); err != nil {
			return false, err
		}
		if ra.Status.ObservedGeneration == ra.Generation {
			ready = meta.FindStatusCondition(ra.Status.Conditions, v1alpha1.ConditionReady)
		}
		isDecided := ready != nil && (ready.Status == metav1.ConditionTrue || time.Since(start) > blockedGrace)
		return isDecided || time.Since(start) > a.readyTimeout, nil
	})
	switch {
	case err != nil:
		return nil, err
	case ready == nil:
		a.note("error: no manager has checked RemoteAgent %s within %s. To find the cause: %s", ra.Name, a.readyTimeout,
			a.suggestCheck())
		return nil, exitError(state.Timeout)
	case ready.Status != metav1.ConditionTrue:
		a.note("error: RemoteAgent %s isn't ready (%s): %s", ra.Name, ready.Reason, ready.Message)
		a.note("The operator keeps trying. To see its latest finding: %s", a.prompt.Command("agent describe", ra))
		return nil, exitError(state.Blocked)
	}
	return ra, nil
}

// offerProbe lets a person at a terminal test an agent whose behavior after a lost response isn't known. The probe
// says what it would send and asks first. Elsewhere, the agent's description has named the probe's command.
func (a *addAgentCommand) offerProbe(ctx context.Context, ra *v1alpha1.RemoteAgent) error {
	deduplication := ra.Status.Deduplication
	isKnown := ra.Spec.Contract.Deduplication != nil ||
		deduplication != nil && deduplication.Mode == v1alpha1.DeduplicationMessageID
	if isKnown || !a.canAsk() || !a.askYesOrNo(ctx, "\nTest now whether the agent is safe to retry?") {
		return ctx.Err()
	}
	probe := &probeCommand{plugin: a.plugin, apply: true, callTimeout: defaultProbeTimeout}
	if err := probe.run(ctx, []string{ra.Name}); err != nil {
		a.note("The agent is ready, but the test didn't finish: %v", err)
	}
	return ctx.Err()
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
	return text + "; kubectl get remoteagents lists the agents, and kubectl delegation agent add adds one"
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
