// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package remoteagent

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/workqueue"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/agentpool"
	"github.com/delegation-dev/delegation-operator/internal/kube/conditions"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/telemetry"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

const (
	// cardRefresh is the interval between fetches of an agent's card.
	cardRefresh = 10 * time.Minute
	// cardTimeout limits one fetch.
	cardTimeout = 10 * time.Second
	// egressCheckTimeout limits checkEgress, which resolves the endpoint's host name.
	egressCheckTimeout = 5 * time.Second

	// initialBackoff is the delay after the first failed discovery. It doubles with each failure.
	initialBackoff = 2 * time.Second
	// maxBackoff caps that delay.
	maxBackoff = 30 * time.Second
)

// discovery records when discovery ran for a RemoteAgent. Each call to the agent triggers a reconcile, and these
// reconciles must not fetch the card every time.
type discovery struct {
	// uid identifies the RemoteAgent.
	uid types.UID
	// inputs is a fingerprint of the spec, the deletion, and the watched objects that hold the credentials.
	inputs string
	// started is when this discovery started.
	started time.Time
	// next is when the next discovery is due. It is zero if none is scheduled.
	next time.Time
}

// checkResult is the result of a discovery, or of one of its checks. The zero value means success.
type checkResult struct {
	// problem is the reason why the agent isn't configured, if any.
	problem *record.Report
	// needsRetry is true if the problem may go away without a change to the RemoteAgent or a watched Secret.
	needsRetry bool
	// credentialProblem is true if the problem is with a Secret, a token or a key.
	credentialProblem bool
	// missingAccess is set if the problem is that the manager may not read a Secret.
	missingAccess v1alpha1.MissingAccess
	// warning is appended to the message of the Configured condition, whether or not there is a problem.
	warning string
}

func newBackoff() workqueue.TypedRateLimiter[types.NamespacedName] {
	return workqueue.NewTypedItemExponentialFailureRateLimiter[types.NamespacedName](initialBackoff, maxBackoff)
}

// lastDiscovery returns the latest discovery whose result was written to the status, or the zero value.
func (r *Reconciler) lastDiscovery(name types.NamespacedName) discovery {
	stored, _ := r.discoveries.Load(name)
	last, _ := stored.(discovery)
	return last
}

// discoverIfDue runs discovery if the previous result is out of date. It returns the resulting status, or else a copy
// of the current status, together with the latest discovery.
func (r *Reconciler) discoverIfDue(
	ctx context.Context, agent *v1alpha1.RemoteAgent,
) (*v1alpha1.RemoteAgentStatus, discovery, error) {
	last := r.lastDiscovery(client.ObjectKeyFromObject(agent))
	inputs := fmt.Sprint(agent.Generation, agent.DeletionTimestamp != nil, r.Agents.WatchedVersions(ctx, agent))

	changed := last.inputs != inputs || agent.Status.ObservedGeneration != agent.Generation
	expired := !last.next.IsZero() && !r.Clock.Now().Before(last.next)
	outdated := r.Agents.Health(agent).DiscoveryOutdated.After(last.started)
	due := changed || expired || outdated
	if !due {
		return agent.Status.DeepCopy(), last, nil
	}

	latest := discovery{uid: agent.UID, inputs: inputs, started: r.Clock.Now()}
	status, delay, err := r.discover(ctx, agent)
	if err != nil {
		return nil, discovery{}, err
	}

	if delay > 0 {
		latest.next = r.Clock.Now().Add(delay)
	}
	return status, latest, nil
}

// discover returns the status that a RemoteAgent should have, and the delay until the next discovery.
func (r *Reconciler) discover(
	ctx context.Context, agent *v1alpha1.RemoteAgent,
) (*v1alpha1.RemoteAgentStatus, time.Duration, error) {
	status := agent.Status.DeepCopy()
	status.ObservedGeneration = agent.Generation

	result, err := r.runChecks(ctx, agent, status)
	if err != nil {
		return nil, 0, err
	}
	status.MissingAccess = result.missingAccess

	switch {
	case result.problem == nil:
		status.Internal.ProblemSummary = ""
		r.conditionWriter(status).Set(v1alpha1.ConditionConfigured, metav1.ConditionTrue, v1alpha1.ReasonAsExpected,
			"configured for "+status.Endpoint.URL+result.warning)
	case agent.DeletionTimestamp != nil:
		// Keep the last status, because the agent's Secret may simply have been deleted first.
		status = agent.Status.DeepCopy()
		status.ObservedGeneration = agent.Generation
	default:
		status.Internal.ProblemSummary = result.problem.Summary
		r.conditionWriter(status).ReportNotConfigured(result.problem.Reason, result.problem.Message+result.warning)
	}

	if agent.Status.ObservedGeneration != agent.Generation {
		// Earlier calls may have used a different address or different credentials.
		conditions.RemoveHealth(status)
	}

	return status, r.scheduleNext(agent, status, result), nil
}

// scheduleNext advances or resets the backoff, and returns the delay until the next discovery. Zero means that only a
// change triggers one.
func (r *Reconciler) scheduleNext(
	agent *v1alpha1.RemoteAgent, status *v1alpha1.RemoteAgentStatus, result checkResult,
) time.Duration {
	name := client.ObjectKeyFromObject(agent)

	var delay time.Duration
	if result.needsRetry {
		delay = r.backoff.When(name)
	} else if result.problem == nil {
		r.backoff.Forget(name)
		delay = r.refreshInterval(agent)
	}

	graceEnd := conditions.GraceEnd(status.Conditions)
	if graceEnd.IsZero() || result.problem == nil || agent.DeletionTimestamp != nil {
		return delay
	}

	// The conditions change when the grace period for a missing object ends, so don't wait longer than that.
	remaining := max(graceEnd.Sub(r.Clock.Now()), time.Second)
	if delay == 0 {
		return remaining
	}
	return min(delay, remaining)
}

// refreshInterval returns the discovery interval of a RemoteAgent that has no problem, or zero if it needs no refresh.
func (r *Reconciler) refreshInterval(agent *v1alpha1.RemoteAgent) time.Duration {
	// Without a watch, only discovery notices that a Secret has changed.
	if r.Agents.UnwatchedSecrets {
		verification := agent.Spec.Verification
		if verification != nil && verification.SecretRef != nil {
			// The removal of a card signing key must take effect quickly.
			return agentpool.UnwatchedRecheckInterval
		}
		if len(auth.References(agent)) > 0 {
			return cardRefresh
		}
	}

	if agent.Spec.CardURL == "" {
		return 0
	}
	return cardRefresh
}

// runChecks checks the spec and the credentials, and then resolves the endpoint.
func (r *Reconciler) runChecks(
	ctx context.Context, agent *v1alpha1.RemoteAgent, status *v1alpha1.RemoteAgentStatus,
) (checkResult, error) {
	// The CRD schema doesn't validate the selector's operators.
	if _, err := metav1.LabelSelectorAsSelector(agent.Spec.AllowedNamespaces.Selector); err != nil {
		message := fmt.Sprintf("spec.allowedNamespaces.selector is invalid: %v", err)
		return checkResult{problem: &record.Report{Reason: v1alpha1.ReasonInvalidSpec, Message: message}}, nil
	}

	creds, err := r.loadCredentials(ctx, agent)
	if err != nil {
		if result := r.classifyAuthError(err); result.problem != nil {
			return result, nil
		}
		return checkResult{}, err
	}
	telemetry.SetClientCertificateExpiry(client.ObjectKeyFromObject(agent), creds.Expires())

	result, err := r.resolveEndpoint(ctx, agent, creds, status)
	if err != nil {
		return checkResult{}, err
	}

	if creds.Warning != "" {
		result.warning += ". " + creds.Warning
	}
	return result, nil
}

// loadCredentials returns the agent's credentials after checking that they are usable.
func (r *Reconciler) loadCredentials(ctx context.Context, agent *v1alpha1.RemoteAgent) (auth.Credentials, error) {
	creds, err := r.Agents.Credentials.For(ctx, agent)
	if err != nil {
		return auth.Credentials{}, err
	}
	if err := creds.Check(ctx); err != nil {
		return auth.Credentials{}, err
	}
	return creds, nil
}

// resolveEndpoint takes the endpoint from spec.interfaces or from the agent's card. It sets the endpoint, card,
// deduplication and limitations in status.
func (r *Reconciler) resolveEndpoint(
	ctx context.Context, agent *v1alpha1.RemoteAgent, creds auth.Credentials, status *v1alpha1.RemoteAgentStatus,
) (checkResult, error) {
	if len(agent.Spec.Interfaces) == 0 {
		return r.resolveFromCard(ctx, agent, creds, status)
	}

	status.Endpoint = agent.Spec.Interfaces[0].DeepCopy()
	cardResult := r.supplementFromCard(ctx, agent, creds, status)
	status.Limitations = limitations(*status.Endpoint, status.Card, agent.EffectiveUpdates().Mode)

	if result := r.checkEgress(ctx, status.Endpoint); result.problem != nil {
		return result, nil
	}
	return cardResult, nil
}

// checkEgress reports in advance if the egress policy denies the endpoint. The dialer still checks each connection,
// because the host name may resolve to other addresses at any time.
func (r *Reconciler) checkEgress(ctx context.Context, endpoint *v1alpha1.AgentInterface) checkResult {
	target, err := url.Parse(endpoint.URL)
	if err != nil {
		// The A2A client reports an invalid URL.
		return checkResult{}
	}

	ctx, cancel := context.WithTimeout(ctx, egressCheckTimeout)
	defer cancel()

	return r.classifyAuthError(r.Agents.Egress.Check(ctx, target))
}

// classifyAuthError returns the checkResult for an *auth.Error, and the zero value for any other error.
func (r *Reconciler) classifyAuthError(err error) checkResult {
	authErr := auth.AsError(err)
	if authErr == nil {
		return checkResult{}
	}

	if authErr.Kind == "" {
		// Egress was denied or a signature is invalid. The message may quote the card, so sanitize it.
		problem := agentpool.ExplainAuth(authErr)
		problem.Message = textutil.CleanLine(problem.Message)
		return checkResult{problem: problem, needsRetry: true}
	}

	result := checkResult{
		problem:           agentpool.ExplainAuth(authErr),
		needsRetry:        !r.isWatched(authErr),
		credentialProblem: true,
	}
	if errors.Is(authErr, auth.ErrUnreadable) {
		result.missingAccess = v1alpha1.MissingAccess{User: r.Agents.Credentials.Operator, SecretName: authErr.Name}
	}
	return result
}

// isWatched reports whether fixing the cause of an error produces a watch event.
func (r *Reconciler) isWatched(err *auth.Error) bool {
	switch err.Kind {
	case auth.KindConfigMap:
		return true
	case auth.KindSecret:
		return !r.Agents.UnwatchedSecrets && !errors.Is(err, auth.ErrUnreadable)
	default:
		return false
	}
}
