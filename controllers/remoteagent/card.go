// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package remoteagent

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

var errKeyWithdrawn = errors.New("the key that signed the last card is no longer trusted")

// resolveFromCard is resolveEndpoint for an agent without spec.interfaces.
func (r *Reconciler) resolveFromCard(
	ctx context.Context, agent *v1alpha1.RemoteAgent, creds auth.Credentials, status *v1alpha1.RemoteAgentStatus,
) (checkResult, error) {
	card, err := r.fetchCard(ctx, agent, creds)
	if err != nil {
		return r.handleCardError(agent, status, err)
	}
	r.Agents.RecordStore(agent, card.Status.StoreID)
	status.Card = &card.Status
	status.Deduplication = deduplication(agent, card.Retention)

	endpoint, err := agentclient.SelectInterface(card, agent)
	if err != nil {
		status.Endpoint = nil
		status.Limitations = nil
		problem := &record.Report{Reason: v1alpha1.ReasonWrongEndpoint, Summary: "no usable endpoint", Message: err.Error()}
		return checkResult{problem: problem, needsRetry: true}, nil //nolint:nilerr // the status reports it
	}
	status.Endpoint = &endpoint
	status.Limitations = limitations(endpoint, status.Card, agent.EffectiveUpdates().Mode)

	return r.checkEgress(ctx, status.Endpoint), nil
}

// supplementFromCard sets the card and the deduplication in status for an endpoint from spec.interfaces. The card is
// optional then, so the result has at most a warning.
func (r *Reconciler) supplementFromCard(
	ctx context.Context, agent *v1alpha1.RemoteAgent, creds auth.Credentials, status *v1alpha1.RemoteAgentStatus,
) checkResult {
	// A ready agent keeps its last card during an outage, which is when its jobs depend on deduplication.
	if !wasConfigured(agent) {
		status.Card = nil
		status.Deduplication = deduplication(agent, 0)
	}
	if agent.Spec.CardURL == "" {
		return checkResult{}
	}

	card, err := r.fetchCard(ctx, agent, creds)
	if err != nil {
		warning := ". Jobs are sent despite this error: " + textutil.CleanLine(err.Error())
		return checkResult{needsRetry: true, warning: warning}
	}

	// The store's id counts even if the card may describe another endpoint, because it can only end replays.
	r.Agents.RecordStore(agent, card.Status.StoreID)

	retention := card.Retention
	status.Card = &card.Status
	if !agentclient.Describes(card, *status.Endpoint) {
		retention = 0
		status.Card.ReportsAllWork = false
	}
	status.Deduplication = deduplication(agent, retention)

	if retention != card.Retention && agent.Spec.Contract.Deduplication == nil {
		return checkResult{warning: ". The card's promise to deduplicate is ignored, because the endpoint isn't under " +
			"the card's base URL. If the endpoint deduplicates, set spec.contract.deduplication"}
	}
	return checkResult{}
}

// fetchCard fetches an agent's card, and verifies its signature if the RemoteAgent has spec.verification.
func (r *Reconciler) fetchCard(
	ctx context.Context, agent *v1alpha1.RemoteAgent, creds auth.Credentials,
) (*agentclient.Card, error) {
	options := agentclient.CardOptions{History: r.Agents.SecretHistory(agent), RateLimit: r.Agents.NewCaller(agent)}
	ctx, cancel := options.RateLimit.WithTimeout(ctx, cardTimeout)
	defer cancel()

	network := r.Agents.Network(agent, creds.TLS)
	if agent.Spec.Verification == nil {
		return agentclient.FetchCard(ctx, network, agent, creds, options)
	}

	keys, err := r.Agents.Credentials.PublicKeys(ctx, agent, creds)
	if err != nil {
		return nil, err
	}

	var signed auth.SignedCard
	options.Verify = func(document []byte) ([]byte, error) {
		var err error
		signed, err = r.Agents.Credentials.VerifyCard(ctx, agent, creds, keys, document)
		return signed.Payload, err
	}
	card, err := agentclient.FetchCard(ctx, network, agent, creds, options)
	if errors.Is(err, agentclient.ErrCardUnavailable) && !keys.HasSigned(agent.Status.Card) {
		return nil, fmt.Errorf("%w; %w", err, errKeyWithdrawn)
	}
	if err != nil {
		return nil, err
	}

	signed.KeyID = textutil.CleanLine(signed.KeyID)
	card.Status.Signature = signed.DeepCopy()
	return card, nil
}

// handleCardError classifies an error from fetchCard, and clears the endpoint if no valid signature covers it anymore.
func (r *Reconciler) handleCardError(
	agent *v1alpha1.RemoteAgent, status *v1alpha1.RemoteAgentStatus, cause error,
) (checkResult, error) {
	result, err := r.classifyCardError(agent, cause)
	if err != nil {
		return checkResult{}, err
	}

	// A missing key Secret doesn't count: a terminating namespace loses its Secrets before its tasks are canceled.
	unverified := agent.Spec.Verification != nil && result.problem != nil && !result.credentialProblem
	if unverified {
		status.Endpoint = nil
		status.Card = nil
		status.Limitations = nil
	}
	return result, nil
}

// classifyCardError returns the checkResult for an error from fetchCard, or the error itself if the reconcile should
// simply be retried.
func (r *Reconciler) classifyCardError(agent *v1alpha1.RemoteAgent, err error) (checkResult, error) {
	if result := r.classifyAuthError(err); result.problem != nil {
		return result, nil
	}

	keysUnavailable := errors.Is(err, auth.ErrKeysUnavailable)
	cardInvalid := errors.Is(err, agentclient.ErrCardInvalid)
	expected := keysUnavailable || cardInvalid || errors.Is(err, agentclient.ErrCardUnavailable)
	if !expected {
		return checkResult{}, err
	}

	problem := cardProblem(agent, err)
	unresolved := errors.As(err, new(*net.DNSError)) // cardProblem has the advice for that
	untrusted := false
	switch {
	case keysUnavailable && !unresolved:
		problem.Message += ". Correct spec.verification.jwksURL, or provide the keys in spec.verification.secretRef"
	case errors.Is(err, agentclient.ErrCardRefused):
		untrusted = errors.Is(err, errKeyWithdrawn)
	case agent.Spec.Verification == nil && exceedsLimit(err):
		// cardProblem has the remedy.
	case agent.Spec.Verification == nil && !unresolved:
		problem.Message += ". Check that the agent is running, and verify the scheme, the host, the port and " +
			"the path of its URL. If the agent has no card, specify its endpoint in spec.interfaces instead"
	case cardInvalid, errors.Is(err, errKeyWithdrawn):
		problem.Reason = v1alpha1.ReasonCardUntrusted
		problem.Summary = "untrusted card"
		untrusted = true
	}

	// An agent stays configured while its card or keys are unavailable, unless no valid signature is left.
	if wasConfigured(agent) && !untrusted {
		return checkResult{needsRetry: true, warning: staleCardWarning(agent, err)}, nil
	}
	return checkResult{problem: problem, needsRetry: true}, nil
}

// exceedsLimit reports whether an error from fetchCard is due to the size of the response.
func exceedsLimit(err error) bool {
	return errors.Is(err, agentclient.ErrCardTooLarge) || errors.Is(err, egress.ErrHeadersTooLarge)
}

// staleCardWarning returns the warning for a card that can't be refreshed, or "" if that is likely to pass by itself.
func staleCardWarning(agent *v1alpha1.RemoteAgent, err error) string {
	if !exceedsLimit(err) {
		return ""
	}
	return ". The last card still applies: " + cardProblem(agent, err).Message
}

// wasConfigured reports whether a RemoteAgent is configured and has an endpoint for its current spec.
func wasConfigured(agent *v1alpha1.RemoteAgent) bool {
	return agent.Status.ObservedGeneration == agent.Generation &&
		agent.Status.Endpoint != nil &&
		meta.IsStatusConditionTrue(agent.Status.Conditions, v1alpha1.ConditionConfigured)
}

// cardProblem converts an error from fetchCard into a report.
func cardProblem(agent *v1alpha1.RemoteAgent, err error) *record.Report {
	if errors.Is(err, agentclient.ErrCardRefused) {
		// The text of this error ends with the remedy, which should stay last.
		message := strings.TrimSuffix(err.Error(), "; "+errKeyWithdrawn.Error())
		summary := "credentials refused"
		if errors.Is(err, egress.ErrNamespaceRefused) {
			summary = "namespace not served"
		}
		return &record.Report{Reason: v1alpha1.ReasonAuthenticationFailed, Summary: summary, Message: message}
	}

	if exceedsLimit(err) {
		return limitProblem(err)
	}

	problem := &record.Report{
		Reason:  v1alpha1.ReasonAgentUnreachable,
		Summary: "card unavailable",
		Message: textutil.CleanLine(err.Error()) + "; trying again",
	}
	if errors.Is(err, agentclient.ErrCardInvalid) {
		problem.Reason = v1alpha1.ReasonWrongEndpoint
		problem.Summary = "invalid card"
	}

	if cause := fetchCause(err); cause != "" {
		problem.Summary = cause
		problem.Message = cause + ": " + problem.Message
	}
	if dnsErr, ok := errors.AsType[*net.DNSError](err); ok {
		problem.Message += ". " + dnsAdvice(dnsErr, agent.Namespace)
	}
	return problem
}

// limitProblem is cardProblem for a response that exceeds a limit.
func limitProblem(err error) *record.Report {
	message := textutil.CleanLine(err.Error())
	if errors.Is(err, egress.ErrHeadersTooLarge) {
		return &record.Report{Reason: v1alpha1.ReasonAgentUnreachable, Summary: "headers too large", Message: message}
	}

	return &record.Report{
		Reason:  v1alpha1.ReasonWrongEndpoint,
		Summary: "card too large",
		Message: message + ". Have the agent serve a smaller card, or replace spec.cardURL with spec.interfaces",
	}
}

// dnsAdvice returns the next step for a name in a RemoteAgent that can't be resolved.
func dnsAdvice(err *net.DNSError, namespace string) string {
	if err.IsTimeout || strings.Contains(err.Name, ".") {
		return wire.DNSAdvice
	}

	return fmt.Sprintf("The manager resolves %s in its own namespace: for a Service of this namespace, "+
		"write %[1]s.%s.svc", err.Name, namespace)
}

// fetchCause returns why a document couldn't be fetched in a few words, or "" if the failure isn't a common one.
func fetchCause(err error) string {
	if status, ok := errors.AsType[egress.StatusError](err); ok {
		return status.Error()
	}
	if errors.As(err, new(*tls.CertificateVerificationError)) || errors.As(err, new(tls.RecordHeaderError)) {
		return wire.Cause(wire.CodeTLSFailed, "")
	}
	if errors.As(err, new(*net.DNSError)) {
		return wire.Cause(wire.CodeNameNotResolved, err.Error())
	}
	if errors.As(err, new(*net.OpError)) {
		return wire.Cause(wire.CodeConnectionFailed, err.Error())
	}

	return ""
}
