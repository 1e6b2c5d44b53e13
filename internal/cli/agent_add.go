// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/spf13/cobra"
	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
)

// addAgentCommand is kubectl delegation agent add.
type addAgentCommand struct {
	agentConnection
}

const addAgentExample = "" +
	`  kubectl delegation agent add reviewer https://reviewer.example.com --bearer-from-file token.txt

  # With a token that is already in a Secret
  kubectl delegation agent add reviewer https://reviewer.example.com --bearer-from-secret reviewer/token

  # A manifest for Git, or to add other credentials and limits to
  kubectl delegation agent add reviewer https://reviewer.example.com --dry-run=client -o yaml`

func (p *plugin) addAgent() *cobra.Command {
	a := &addAgentCommand{agentConnection{plugin: p}}
	c := &cobra.Command{
		Use:   "add NAME URL",
		Short: "Add an agent, and wait until it is ready",
		Long: `Create a RemoteAgent, and wait until the operator has read the agent's card and called the agent. URL is
the agent's base URL, or the URL of its card, as the operator reaches it. If the agent isn't ready, the command says
why and exits with 6. The RemoteAgent is kept.

--bearer-from-file stores the token in a Secret that is deleted with the RemoteAgent. If the manager isn't allowed to
read the token's Secret, the command asks whether to grant it access to that one Secret.

The command never changes an existing RemoteAgent. Use kubectl delegation agent set.

For credentials other than a bearer token, see kubectl explain remoteagent.spec.authentication.`,
		Example:           addAgentExample,
		RunE:              p.action(2, 2, a.run),
		ValidArgsFunction: cobra.NoFileCompletions,
	}

	a.bindFlags(c)
	return c
}

func (a *addAgentCommand) run(ctx context.Context, args []string) error {
	ra := &v1alpha1.RemoteAgent{}
	ra.Name = trimKind(args[0])
	ra.Spec.CardURL = args[1]
	if a.dryRun != "client" || a.hasNamespaceFlag {
		ra.Namespace = a.namespace
	}

	if err := a.applyBearer(ctx, ra); err != nil {
		return err
	}

	ra, operation, err := a.createAgent(ctx, ra)
	if err != nil {
		return err
	}
	if err := a.storeToken(ctx, ra); err != nil {
		return err
	}
	err = a.printWritten(ra, operation)
	if err != nil || a.isDryRun() {
		return err
	}

	ra, err = a.awaitReady(ctx, client.ObjectKeyFromObject(ra))
	if err != nil || a.isForProgram() {
		return err
	}

	// Only this limitation affects recovery. agent describe shows the others.
	ra.Status.Limitations = slices.DeleteFunc(ra.Status.Limitations, func(limitation v1alpha1.Limitation) bool {
		return limitation.Reason != v1alpha1.LimitationNoTaskListing
	})
	a.printf("\n%s", screen.AddedAgent(a.prompt, ra, time.Now()))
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
	if !hasSameURLAndCredentials(&existing.Spec, &ra.Spec) || a.replacesToken {
		return nil, "", fmt.Errorf("RemoteAgent %s exists with another URL or other credentials. "+
			"To change it, use %s", ra.Name, a.prompt.Command("agent set", ra))
	}
	return existing, "unchanged", nil
}

func hasSameURLAndCredentials(a, b *v1alpha1.RemoteAgentSpec) bool {
	hasSameURL := a.CardURL == b.CardURL && slices.Equal(a.Interfaces, b.Interfaces)
	return hasSameURL && equality.Semantic.DeepEqual(a.Authentication, b.Authentication)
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
		a.printf("For production, add the pkg/idempotency library to the agent, if you host it. See %sagents.md\n",
			screen.DocsURL)
		return
	}
	a.printf("For production, put dedup-proxy in front of the agent, if you host it. See %sdedup-proxy.md\n",
		screen.DocsURL)
}
