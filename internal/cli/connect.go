// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/internal/cli/portforward"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// connectToAgent returns a client for the endpoint in a RemoteAgent's status, once the user has agreed to the plan.
// It reads the credentials with the user's permissions. It never fetches the agent's card, which could show this
// machine another endpoint than the one that the manager has checked. The caller must close the client.
func (p *plugin) connectToAgent(
	ctx context.Context, ra *v1alpha1.RemoteAgent, plan ...string,
) (*agentclient.Client, error) {
	if !hasCurrentEndpoint(ra) {
		return nil, p.explainNotReady(ra)
	}

	routes, err := p.forwarder().Plan(ctx, agentURLs(ra)...)
	if err != nil {
		return nil, err
	}
	if err := p.confirmConnection(ctx, ra, routes, plan); err != nil {
		return nil, err
	}

	creds, err := p.loadCredentials(ctx, ra, routes.Dial)
	if err != nil {
		return nil, fmt.Errorf("credentials of RemoteAgent %s: %w", ra.Name, err)
	}

	return agentclient.New(agentclient.Config{
		Network:       agentclient.Network{TLS: creds.TLS, DialContext: routes.Dial, Namespace: ra.Namespace},
		Interface:     *ra.Status.Endpoint,
		Authorize:     creds.Authorize,
		Renew:         creds.Renew,
		Secrets:       creds.Secrets,
		Extensions:    ptr.Deref(ra.Status.Card, v1alpha1.CardStatus{}).Internal.ActiveExtensions,
		Header:        creds.Header,
		Blocking:      !*ra.EffectiveDelivery().ReturnImmediately,
		SessionHeader: string(ra.Spec.SessionHeader),
		Deduplicates:  true, // sends the idempotency key, for a proxy in front of the agent
	})
}

// forwarder returns the means to reach the cluster's Services from this machine.
func (p *plugin) forwarder() *portforward.Forwarder {
	return &portforward.Forwarder{
		Client:     p.client,
		RESTConfig: p.flags.ToRESTConfig,
		InCluster:  p.inCluster,
		OnFailure:  func(message string) { p.note("warning: the port-forward failed: %s", message) },
	}
}

// agentURLs returns the addresses that a client of a RemoteAgent contacts.
func agentURLs(ra *v1alpha1.RemoteAgent) []string {
	urls := []string{ra.Status.Endpoint.URL}
	if authentication := ra.Spec.Authentication; authentication != nil && authentication.OAuth2 != nil {
		urls = append(urls, authentication.OAuth2.TokenURL)
	}
	return urls
}

// hasCurrentEndpoint reports whether the manager has accepted status.endpoint for the current spec. An endpoint that is
// left from an earlier spec must not receive the new credentials.
func hasCurrentEndpoint(ra *v1alpha1.RemoteAgent) bool {
	isCurrent := ra.Status.ObservedGeneration == ra.Generation
	isConfigured := meta.IsStatusConditionTrue(ra.Status.Conditions, v1alpha1.ConditionConfigured)

	return isCurrent && isConfigured && ra.Status.Endpoint != nil
}

// loadCredentials reads a RemoteAgent's credentials. With OAuth2, it also requests a token.
func (p *plugin) loadCredentials(
	ctx context.Context, ra *v1alpha1.RemoteAgent, dial egress.DialFunc,
) (auth.Credentials, error) {
	provider := &auth.Provider{APIReader: p.client, Cluster: p.client, DialContext: dial, Clock: clock.RealClock{}}
	creds, err := provider.For(ctx, ra)
	if err != nil {
		return auth.Credentials{}, err
	}

	return creds, creds.Check(ctx)
}

// confirmConnection names every address that a client from connectToAgent contacts, and asks the user for permission.
// The RemoteAgent's author chose these addresses, and the manager's egress policy doesn't protect the user's machine.
// plan tells the user what the command will send.
func (p *plugin) confirmConnection(
	ctx context.Context, ra *v1alpha1.RemoteAgent, routes portforward.Routes, plan []string,
) error {
	endpoint := ra.Status.Endpoint

	p.note("This connects to RemoteAgent %s from this machine, %s:", ra.Name, describeCredentials(ra))
	if authentication := ra.Spec.Authentication; authentication != nil && authentication.OAuth2 != nil {
		p.note("  token URL  %s", printableURL(authentication.OAuth2.TokenURL))
	}
	p.note("  endpoint   %s (%s %s)", printableURL(endpoint.URL), endpoint.ProtocolBinding, endpoint.ProtocolVersion)
	for _, route := range routes {
		p.note("It reaches %s through a port-forward to pod %s, port %d.", route.Address, route.Pod, route.Port)
	}
	for _, line := range plan {
		p.note("%s", line)
	}

	return p.askConfirmation(ctx, "Continue?", "nothing was sent")
}

func describeCredentials(ra *v1alpha1.RemoteAgent) string {
	if hasCredentials(ra) {
		return "with its credentials"
	}
	return "without credentials"
}

func hasCredentials(ra *v1alpha1.RemoteAgent) bool {
	hasClientCert := ra.Spec.TLS != nil && ra.Spec.TLS.ClientCertSecretRef != nil
	hasSecretHeader := slices.ContainsFunc(ra.Spec.Headers, func(h v1alpha1.Header) bool { return h.SecretRef != nil })

	return ra.Spec.Authentication != nil || hasClientCert || hasSecretHeader
}

func printableURL(url string) string {
	return textutil.CleanLine(egress.PublicURL(url))
}

// explainNotReady returns the error for a RemoteAgent without a current endpoint, with the manager's diagnosis if any.
func (p *plugin) explainNotReady(ra *v1alpha1.RemoteAgent) error {
	configured := meta.FindStatusCondition(ra.Status.Conditions, v1alpha1.ConditionConfigured)

	isDiagnosed := configured != nil && configured.Status == metav1.ConditionFalse
	if isDiagnosed && ra.Status.ObservedGeneration == ra.Generation {
		return fmt.Errorf("RemoteAgent %s isn't ready: %s", ra.Name, textutil.CleanLine(configured.Message))
	}

	return fmt.Errorf("RemoteAgent %s isn't ready. To see why: %s", ra.Name, p.prompt.Command("agent describe", ra))
}
