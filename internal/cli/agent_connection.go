// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// agentConnection holds the flags and the steps that agent add and agent set share.
type agentConnection struct {
	*plugin
	// bearerRef is the token's Secret and key. It is nil unless the user has specified a token.
	bearerRef    *v1alpha1.KeyReference
	tokenPath    string
	readyTimeout time.Duration

	// tokenSecret holds the token from tokenPath.
	tokenSecret *corev1.Secret
	// replacesToken is true if tokenSecret is already stored with another token.
	replacesToken bool
}

func (a *agentConnection) bindFlags(c *cobra.Command) {
	f := c.Flags()
	f.StringVar(&a.tokenPath, "bearer-from-file", "",
		"authenticate with the token in `PATH`, which is stored in a Secret; - for standard input")
	f.Func("bearer-from-secret", "authenticate with the token in `SECRET/KEY`", a.setBearerRef)
	c.MarkFlagsMutuallyExclusive("bearer-from-file", "bearer-from-secret")
	f.BoolVarP(&a.yes, "yes", "y", false, "don't ask for confirmation")
	f.DurationVar(&a.readyTimeout, "timeout", 45*time.Second, "how long to wait for the operator")
	a.bindWrite(c)

	c.PreRunE = a.rejectMisplacedToken
}

func (a *agentConnection) setBearerRef(reference string) error {
	part, err := compose.ReferToSecret(reference)
	if err != nil {
		return errors.New("specify the Secret's name and key, such as reviewer/token")
	}

	a.bearerRef = part.ValueFrom.SecretKeyRef
	return nil
}

func (a *agentConnection) hasBearer() bool { return a.bearerRef != nil || a.tokenPath != "" }

// rejectMisplacedToken runs before the first request, which would send the agent's token to the API server.
func (a *agentConnection) rejectMisplacedToken(c *cobra.Command, _ []string) error {
	if !c.Flags().Changed("token") || a.hasBearer() {
		return nil
	}

	return errors.New("--token is kubectl's flag for the API server, whose token this command takes from the " +
		"kubeconfig. For the agent's token, use --bearer-from-file PATH, or - for standard input")
}

// applyBearer sets spec.authentication if the user has specified a token. The agent's URL must already be set.
func (a *agentConnection) applyBearer(ctx context.Context, ra *v1alpha1.RemoteAgent) error {
	if a.tokenPath != "" {
		if err := a.prepareTokenSecret(ctx, ra); err != nil {
			return fmt.Errorf("--bearer-from-file: %w", err)
		}
	}

	if a.bearerRef != nil {
		ra.Spec.Authentication = &v1alpha1.Authentication{Bearer: &v1alpha1.BearerAuthentication{SecretRef: *a.bearerRef}}
	}
	return nil
}

// awaitReady returns the RemoteAgent once it is ready, and offers to grant the manager access to its token if
// necessary. If the agent doesn't become ready, it explains why and returns the exit code as an error.
func (a *agentConnection) awaitReady(ctx context.Context, key client.ObjectKey) (*v1alpha1.RemoteAgent, error) {
	ra, err := a.awaitStatus(ctx, key)
	if err != nil {
		return nil, err
	}
	if !a.lacksAccess(ra) {
		return ra, a.requireReady(ra)
	}

	if err := a.grantAccess(ctx, ra); err != nil {
		return nil, err
	}

	// The manager doesn't watch RoleBindings, so it notices the grant only with its next retry.
	ra, err = a.pollAgent(ctx, key, func(ra *v1alpha1.RemoteAgent) bool { return !a.lacksAccess(ra) })
	if err == nil && !a.lacksAccess(ra) {
		ra, err = a.awaitStatus(ctx, key)
	}
	if err != nil {
		return nil, err
	}
	return ra, a.requireReady(ra)
}

// awaitStatus returns the RemoteAgent once the agent has responded to the manager, or the time is up. The user may just
// have fixed the problem that the status reports, so a problem ends the wait only after blockedGrace.
func (a *agentConnection) awaitStatus(ctx context.Context, key client.ObjectKey) (*v1alpha1.RemoteAgent, error) {
	start := time.Now()
	grace := blockedGrace
	if a.replacesToken {
		// The generation stays the same, so nothing shows whether the manager has tried the new token.
		grace = a.readyTimeout
	}

	return a.pollAgent(ctx, key, func(ra *v1alpha1.RemoteAgent) bool {
		isConnecting := v1alpha1.ReadyReason(ra.Status.Conditions) == v1alpha1.ReasonConnecting
		isDecided := ra.Status.ObservedGeneration == ra.Generation && !isConnecting && time.Since(start) > grace
		return connectionHealth(ra).Healthy || isDecided || a.lacksAccess(ra)
	})
}

// pollAgent returns the RemoteAgent once isDone accepts it, or the time is up.
func (a *agentConnection) pollAgent(
	ctx context.Context, key client.ObjectKey, isDone func(*v1alpha1.RemoteAgent) bool,
) (*v1alpha1.RemoteAgent, error) {
	var ra *v1alpha1.RemoteAgent
	start := time.Now()

	err := wait.PollUntilContextCancel(ctx, pollInterval, true, func(ctx context.Context) (bool, error) {
		ra = &v1alpha1.RemoteAgent{}
		if err := a.client.Get(ctx, key, ra); err != nil {
			return false, err
		}
		return isDone(ra) || time.Since(start) > a.readyTimeout, nil
	})
	return ra, err
}

// connectionHealth ignores spec.suspend, which doesn't show whether the URL and the token work.
func connectionHealth(ra *v1alpha1.RemoteAgent) state.Health {
	resumed := *ra
	resumed.Spec.Suspend = false
	return state.AgentHealth(&resumed)
}

// requireReady explains why a RemoteAgent isn't ready, and returns the exit code as an error.
func (a *agentConnection) requireReady(ra *v1alpha1.RemoteAgent) error {
	if ra.Status.ObservedGeneration != ra.Generation {
		a.note("error: no manager has checked RemoteAgent %s within %s. To find the cause: %s", ra.Name, a.readyTimeout,
			a.suggestCheck())
		return exitError(state.Timeout)
	}

	health := connectionHealth(ra)
	if health.Healthy {
		a.warnIfJobsWouldFail(ra)
		return nil
	}

	a.note("error: RemoteAgent %s is %s: %s", ra.Name, health.Label, health.Detail)

	// These messages name the RoleBinding or Secret to create. A new RemoteAgent reports both as WaitingForObjects.
	reason := v1alpha1.ReadyReason(ra.Status.Conditions)
	hasRemedy := reason == v1alpha1.ReasonAccessDenied || reason == v1alpha1.ReasonWaitingForObjects
	if !hasRemedy {
		a.note("If the URL or the token is wrong or missing, run %s with --url, --bearer-from-file or --bearer-from-secret.",
			a.prompt.Command("agent set", ra))
	}
	return exitError(state.Blocked)
}

// severeLimitations may keep a ready agent from running an ordinary job.
var severeLimitations = []v1alpha1.LimitationReason{
	v1alpha1.LimitationProtocolMismatch, v1alpha1.LimitationExtensionRequired, v1alpha1.LimitationPingFailed,
}

// warnIfJobsWouldFail prints an agent's severe limitations.
func (a *agentConnection) warnIfJobsWouldFail(ra *v1alpha1.RemoteAgent) {
	for _, limitation := range ra.Status.Limitations {
		if slices.Contains(severeLimitations, limitation.Reason) {
			a.note("warning: %s", limitation.Message)
		}
	}
}
