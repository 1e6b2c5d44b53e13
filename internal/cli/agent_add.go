// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/wait"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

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
		Use:   "add NAME URL",
		Short: "Add an agent, and wait until it is ready",
		Long: `Create a RemoteAgent, and wait until the operator has read the agent's card and called the agent. URL is
the agent's base URL, or the URL of its card, as the operator reaches it. If the agent isn't ready, the command says
why and exits with 6. The RemoteAgent is kept.

The command never changes an existing RemoteAgent. Use kubectl edit, or delete it and add it again.

For credentials other than a bearer token, see kubectl explain remoteagent.spec.authentication.`,
		Example:           addAgentExample,
		RunE:              p.action(2, 2, a.run),
		ValidArgsFunction: cobra.NoFileCompletions,
	}

	c.Flags().Func("bearer-from-secret", "authenticate with the token in `SECRET/KEY`", a.setBearer)
	c.Flags().DurationVar(&a.readyTimeout, "timeout", 45*time.Second, "how long to wait for the operator")
	p.bindWrite(c)
	return c
}

func (a *addAgentCommand) setBearer(reference string) error {
	part, err := compose.ReferToSecret(reference)
	if err != nil {
		return errors.New("specify the Secret's name and key, such as reviewer/token")
	}

	a.spec.Authentication = &v1alpha1.Authentication{
		Bearer: &v1alpha1.BearerAuthentication{SecretRef: *part.ValueFrom.SecretKeyRef},
	}
	return nil
}

func (a *addAgentCommand) run(ctx context.Context, args []string) error {
	ra := &v1alpha1.RemoteAgent{Spec: a.spec}
	ra.Name = trimKind(args[0])
	ra.Spec.CardURL = args[1]
	if a.dryRun != "client" || a.hasNamespaceFlag {
		ra.Namespace = a.namespace
	}

	ra, operation, err := a.createAgent(ctx, ra)
	if err != nil {
		return err
	}
	err = a.printWritten(ra, operation)
	if err != nil || a.isDryRun() {
		return err
	}

	ra, err = a.awaitStatus(ctx, client.ObjectKeyFromObject(ra))
	if err != nil {
		return err
	}
	err = a.requireReady(ra)
	if err != nil || a.isForProgram() {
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

// createAgent creates the RemoteAgent, and returns it with the operation to print. It accepts an existing RemoteAgent
// with the same URL and credentials, but never changes one: a merge could send one agent's token to another agent.
func (a *addAgentCommand) createAgent(
	ctx context.Context, ra *v1alpha1.RemoteAgent,
) (_ *v1alpha1.RemoteAgent, operation string, _ error) {
	if a.dryRun == "client" {
		return ra, "created", nil
	}

	err := a.writer.Create(ctx, ra)
	if !apierrors.IsAlreadyExists(err) {
		return ra, "created", err
	}

	existing, err := a.getAgent(ctx, ra.Name)
	if err != nil {
		return nil, "", err
	}
	if existing.DeletionTimestamp != nil {
		return nil, "", fmt.Errorf("RemoteAgent %s is being deleted; try again when it is gone", ra.Name)
	}
	if !hasSameURLAndCredentials(&existing.Spec, &ra.Spec) {
		return nil, "", fmt.Errorf("RemoteAgent %s exists with another URL or other credentials. "+
			"To change it: kubectl edit remoteagent -n %s %[1]s", ra.Name, ra.Namespace)
	}
	return existing, "unchanged", nil
}

func hasSameURLAndCredentials(a, b *v1alpha1.RemoteAgentSpec) bool {
	hasSameURL := a.CardURL == b.CardURL && slices.Equal(a.Interfaces, b.Interfaces)
	return hasSameURL && equality.Semantic.DeepEqual(a.Authentication, b.Authentication)
}

// awaitStatus returns the RemoteAgent once the agent has responded to the manager, or the time is up. The user may just
// have fixed the problem that the status reports, so a problem ends the wait only after blockedGrace.
func (a *addAgentCommand) awaitStatus(ctx context.Context, key client.ObjectKey) (*v1alpha1.RemoteAgent, error) {
	var ra *v1alpha1.RemoteAgent
	start := time.Now()

	err := wait.PollUntilContextCancel(ctx, pollInterval, true, func(ctx context.Context) (bool, error) {
		ra = &v1alpha1.RemoteAgent{}
		if err := a.client.Get(ctx, key, ra); err != nil {
			return false, err
		}

		isConnecting := v1alpha1.ReadyReason(ra.Status.Conditions) == v1alpha1.ReasonConnecting
		isDecided := ra.Status.ObservedGeneration == ra.Generation && !isConnecting && time.Since(start) > blockedGrace
		return state.AgentHealth(ra).Healthy || isDecided || time.Since(start) > a.readyTimeout, nil
	})
	return ra, err
}

// requireReady explains why a RemoteAgent isn't ready, and returns the exit code as an error.
func (a *addAgentCommand) requireReady(ra *v1alpha1.RemoteAgent) error {
	if ra.Status.ObservedGeneration != ra.Generation {
		a.note("error: no manager has checked RemoteAgent %s within %s. To find the cause: %s", ra.Name, a.readyTimeout,
			a.suggestCheck())
		return exitError(state.Timeout)
	}

	health := state.AgentHealth(ra)
	if health.Healthy {
		return nil
	}

	a.note("error: RemoteAgent %s is %s: %s", ra.Name, health.Label, health.Detail)

	// These messages name the RoleBinding or Secret to create. A new RemoteAgent reports both as WaitingForObjects.
	reason := v1alpha1.ReadyReason(ra.Status.Conditions)
	hasRemedy := reason == v1alpha1.ReasonAccessDenied || reason == v1alpha1.ReasonWaitingForObjects
	if !hasRemedy {
		a.note("If the URL or --bearer-from-secret is wrong or missing, delete the agent and add it again: "+
			"kubectl delete remoteagent -n %s %s", ra.Namespace, ra.Name)
	}
	return exitError(state.Blocked)
}

// recommendDeduplication prints what is known about an agent that doesn't promise to deduplicate, and the remedy.
func (a *addAgentCommand) recommendDeduplication(ra *v1alpha1.RemoteAgent) {
	status := &ra.Status
	lacksPromise := status.Deduplication != nil && status.Deduplication.Mode == v1alpha1.DeduplicationNone
	if status.Endpoint == nil || !lacksPromise {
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
