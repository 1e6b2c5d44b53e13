// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"context"
	"errors"
	"fmt"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/utils/clock"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent"
	"github.com/delegation-dev/delegation-operator/internal/auth"
)

// target is the agent to probe.
type target struct {
	client   *agent.Client
	endpoint v1alpha1.AgentInterface
	// as describes the credentials in use.
	as string
	// retention is what the agent's card promises; empty if it promises none.
	retention string
}

// connectAgent builds a client as the operator does, but with the user's permissions. The endpoint comes from the spec,
// or else from the card. Credentials go only where the operator would send them.
func (t *probeCommand) connectAgent(ctx context.Context, k *cluster, ra *v1alpha1.RemoteAgent) (*target, error) {
	keeper := &auth.Keeper{Live: k, Cluster: k, Clock: clock.RealClock{}}
	creds, err := keeper.For(ctx, ra)
	if err == nil {
		err = creds.Check(ctx)
	}
	if problem, ok := errors.AsType[*auth.Error](err); ok {
		return nil, problem
	}
	if err != nil {
		return nil, fmt.Errorf("credentials of RemoteAgent %s: %w", ra.Name, explain(err))
	}
	out := &target{as: ", without credentials"}
	if creds.Authorize != nil || ra.Spec.TLS != nil && ra.Spec.TLS.ClientCertSecretRef != nil {
		out.as = ", with the credentials that it names"
	}
	if len(ra.Spec.Interfaces) > 0 {
		out.endpoint = ra.Spec.Interfaces[0]
	} else if ra.Spec.Verification != nil {
		if err := useVerifiedEndpoint(ra, out); err != nil {
			return nil, err
		}
	} else if err := t.readCard(ctx, agent.Network{TLS: creds.TLS}, ra, out); err != nil {
		return nil, err
	}
	out.client, err = agent.New(agent.Config{
		Network: agent.Network{TLS: creds.TLS}, Interface: out.endpoint, Authorize: creds.Authorize, Renew: creds.Renew,
		// Send the idempotency key as under a deduplication contract, for a proxy in front of the agent.
		Deduplicates: true,
	})
	return out, err
}

// useVerifiedEndpoint takes the endpoint from the status, which the operator wrote after it verified the card's
// signature. A card read here could be forged and misdirect the credentials.
func useVerifiedEndpoint(ra *v1alpha1.RemoteAgent, into *target) error {
	if ra.Status.Endpoint == nil || ra.Status.ObservedGeneration != ra.Generation ||
		!meta.IsStatusConditionTrue(ra.Status.Conditions, v1alpha1.ConditionReady) {
		return fmt.Errorf("RemoteAgent %[1]s has spec.verification, and the operator has not verified a card for this spec: "+
			"kubectl wait --for=condition=Ready -n %[2]s remoteagent/%[1]s waits for it, "+
			"and kubectl describe says what is wrong", ra.Name, ra.Namespace)
	}
	into.endpoint = *ra.Status.Endpoint
	if d := ra.Status.Deduplication; d != nil && d.Source == v1alpha1.DeduplicationAgentCard && d.Retention != nil {
		into.retention = d.Retention.Duration.String()
	}
	return nil
}

// readCard takes the endpoint from the agent's card.
func (t *probeCommand) readCard(ctx context.Context, n agent.Network, ra *v1alpha1.RemoteAgent, into *target) error {
	ctx, cancel := context.WithTimeout(ctx, t.timeout)
	defer cancel()
	card, err := agent.FetchCard(ctx, n, ra, nil)
	if err != nil {
		return fmt.Errorf("spec.cardURL of RemoteAgent %s, as seen from this machine: %w", ra.Name, err)
	}
	if into.endpoint, err = agent.SelectInterface(card, ra); err != nil {
		return err
	}
	if card.Retention > 0 {
		into.retention = card.Retention.String()
	}
	return nil
}
