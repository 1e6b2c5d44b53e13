// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
)

// connection leads from the user's machine to an agent. Its client is the operator's, but it reads the credentials
// with the user's permissions.
type connection struct {
	*agentclient.Client
	endpoint    v1alpha1.AgentInterface
	credentials auth.Credentials
	// card is what the agent's card says; zero if none is read.
	card v1alpha1.CardStatus
	// cardRetention is how long the card promises to remember a messageId; 0 without a promise.
	cardRetention time.Duration
}

// connectToAgent returns a connection, which the caller has to close. cardTimeout bounds the reading of the card.
func (p *plugin) connectToAgent(
	ctx context.Context, ra *v1alpha1.RemoteAgent, cardTimeout time.Duration,
) (*connection, error) {
	creds, err := (&auth.Provider{APIReader: p.client, Cluster: p.client, Clock: clock.RealClock{}}).For(ctx, ra)
	if err == nil {
		err = creds.Check(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("credentials of RemoteAgent %s: %w", ra.Name, err)
	}
	c, network := &connection{credentials: creds}, agentclient.Network{TLS: creds.TLS}
	ctx, cancel := context.WithTimeout(ctx, cardTimeout)
	defer cancel()
	if c.endpoint, err = c.findEndpoint(ctx, network, ra); err != nil {
		return nil, err
	}
	c.Client, err = agentclient.New(agentclient.Config{
		Network: network, Interface: c.endpoint, Authorize: creds.Authorize, Renew: creds.Renew, Secrets: creds.Secrets,
		Extensions: c.card.ActiveExtensions, Header: creds.Header, SessionHeader: string(ra.Spec.SessionHeader),
		Deduplicates: true, // a message gets the idempotency key, for a proxy in front of the agent
	})
	return c, err
}

// findEndpoint returns where the operator would send the credentials. If the card must be signed, that is the endpoint
// which the operator verified: a card read here could be forged.
func (c *connection) findEndpoint(
	ctx context.Context, network agentclient.Network, ra *v1alpha1.RemoteAgent,
) (none v1alpha1.AgentInterface, _ error) {
	switch {
	case len(ra.Spec.Interfaces) > 0:
		// The card is optional here, as it is for the operator.
		card, err := agentclient.FetchCard(ctx, network, ra, c.credentials, agentclient.CardOptions{})
		if err == nil {
			c.card = card.Status
			c.cardRetention = card.RetentionAt(ra.Spec.Interfaces[0])
		}
		return ra.Spec.Interfaces[0], nil
	case ra.Spec.Verification == nil:
		card, err := agentclient.FetchCard(ctx, network, ra, c.credentials, agentclient.CardOptions{})
		if err != nil {
			return none, fmt.Errorf("spec.cardURL of RemoteAgent %s, as seen from this machine: %w", ra.Name, err)
		}
		c.card, c.cardRetention = card.Status, card.Retention
		return agentclient.SelectInterface(card, ra)
	case ra.Status.Endpoint == nil, ra.Status.ObservedGeneration != ra.Generation,
		!meta.IsStatusConditionTrue(ra.Status.Conditions, v1alpha1.ConditionReady):
		return none, fmt.Errorf("spec.verification: the operator hasn't verified a card for this spec; "+
			"run kubectl wait --for=condition=Ready -n %s remoteagent/%s", ra.Namespace, ra.Name)
	}
	if d := ra.Status.Deduplication; d != nil && d.Source == v1alpha1.DeduplicationAgentCard && d.Retention != nil {
		c.cardRetention = d.Retention.Duration
	}
	c.card = ptr.Deref(ra.Status.Card, v1alpha1.CardStatus{})
	return *ra.Status.Endpoint, nil
}
