// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package remoteagent

import (
	"cmp"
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
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/agentpool"
	"github.com/delegation-dev/delegation-operator/internal/kube/conditions"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/telemetry"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// This file examines a RemoteAgent: it checks the credentials, selects the endpoint, and plans the next examination.

// examination records when a RemoteAgent was examined. Each call to the agent triggers a reconcile, and these
// reconciles must not read the card every time.
type examination struct {
	uid types.UID
	// inputs changes with the spec, the deletion, and the watched objects that hold the credentials.
	inputs string
	// began is when the examination began, and next when the next one is due; zero for never.
	began, next time.Time
}

// checkResult is the result of an examination, or of one of its checks. The zero value means success.
type checkResult struct {
	problem *record.Report
	// needsRetry is true if the problem may go away without a change of the RemoteAgent or of a watched Secret.
	needsRetry bool
	// isAboutCredentials is true if the problem is with a Secret, a token or a key.
	isAboutCredentials bool
	// warning is added to the message of Ready, with or without a problem; empty for none.
	warning string
}

func newCardRetries() workqueue.TypedRateLimiter[types.NamespacedName] {
	return workqueue.NewTypedItemExponentialFailureRateLimiter[types.NamespacedName](firstCardRetry, maxCardRetry)
}

// findExamination returns the latest examination whose result was written to the status, or the zero value.
func (r *Reconciler) findExamination(name types.NamespacedName) examination {
	stored, _ := r.examinations.Load(name)
	last, _ := stored.(examination)
	return last
}

// examineIfDue examines the RemoteAgent if its inputs have changed or an examination is due. It returns the resulting
// status, or else a copy of the current status, and the record of the latest examination.
func (r *Reconciler) examineIfDue(
	ctx context.Context, ra *v1alpha1.RemoteAgent,
) (*v1alpha1.RemoteAgentStatus, examination, error) {
	last := r.findExamination(client.ObjectKeyFromObject(ra))
	inputs := fmt.Sprint(ra.Generation, ra.DeletionTimestamp != nil, r.Agents.ReadWatchedVersions(ctx, ra))
	isDue := !last.next.IsZero() && !r.Clock.Now().Before(last.next)
	isDenied := r.Agents.Health(ra).LastDenial.After(last.began) // the endpoint's name has another address now
	if last.inputs == inputs && ra.Status.ObservedGeneration == ra.Generation && !isDue && !isDenied {
		return ra.Status.DeepCopy(), last, nil
	}
	latest := examination{uid: ra.UID, inputs: inputs, began: r.Clock.Now()}
	status, after, err := r.examine(ctx, ra)
	if after > 0 {
		latest.next = r.Clock.Now().Add(after)
	}
	return status, latest, err
}

// examine returns the status that a RemoteAgent should have, and how soon to examine it again. A RemoteAgent that is
// being deleted keeps its last status if there is a problem, because its Secret may just have been deleted first.
func (r *Reconciler) examine(
	ctx context.Context, ra *v1alpha1.RemoteAgent,
) (*v1alpha1.RemoteAgentStatus, time.Duration, error) {
	s := ra.Status.DeepCopy()
	s.ObservedGeneration = ra.Generation
	result, err := r.runChecks(ctx, ra, s)
	switch {
	case err != nil:
		return nil, 0, err
	case ra.DeletionTimestamp != nil && result.problem != nil:
		s = ra.Status.DeepCopy()
		s.ObservedGeneration = ra.Generation
	case result.problem != nil:
		r.newConditionWriter(s).Report(result.problem.Reason, result.problem.Message+result.warning)
	default:
		r.newConditionWriter(s).Report(v1alpha1.ReasonAsExpected,
			"configured for "+s.Endpoint.URL+"; see Reachable and Authenticated for calls"+result.warning)
	}
	if ra.Status.ObservedGeneration != ra.Generation {
		conditions.RemoveHealth(s) // the calls may have gone to another address, or with other credentials
	}
	return s, r.planExamination(ra, s, result), nil
}

// planExamination advances or resets the backoff, and returns how soon to examine the RemoteAgent again if nothing
// changes. Zero means never.
func (r *Reconciler) planExamination(
	ra *v1alpha1.RemoteAgent, s *v1alpha1.RemoteAgentStatus, result checkResult,
) (after time.Duration) {
	switch name := client.ObjectKeyFromObject(ra); {
	case result.needsRetry:
		after = r.retries.When(name)
	case result.problem == nil:
		r.retries.Forget(name)
		after = r.refreshInterval(ra)
	}
	if end := conditions.GraceEnd(s.Conditions); !end.IsZero() && ra.DeletionTimestamp == nil {
		grace := max(end.Sub(r.Clock.Now()), time.Second)
		return min(cmp.Or(after, grace), grace)
	}
	return after
}

// refreshInterval returns how often to examine a RemoteAgent that has no problem, or zero for never. If Secrets aren't
// watched, only an examination notices that one has changed. The interval is short if the Secret has the keys for the
// card's signature, because removing a key must take effect soon.
func (r *Reconciler) refreshInterval(ra *v1alpha1.RemoteAgent) time.Duration {
	isUnwatched := r.Agents.UnwatchedSecrets
	if v := ra.Spec.Verification; isUnwatched && v != nil && v.SecretRef != nil {
		return agentpool.UnwatchedRetry
	}
	if len(ra.Spec.Interfaces) == 0 || isUnwatched && len(auth.References(ra)) > 0 {
		return cardRefresh
	}
	return 0
}

// runChecks checks the spec and the credentials, and then resolves the endpoint.
func (r *Reconciler) runChecks(
	ctx context.Context, ra *v1alpha1.RemoteAgent, s *v1alpha1.RemoteAgentStatus,
) (checkResult, error) {
	// The schema doesn't check the selector's operators.
	if _, err := metav1.LabelSelectorAsSelector(ra.Spec.AllowedNamespaces.Selector); err != nil {
		message := fmt.Sprintf("spec.allowedNamespaces.selector can't be used, correct it: %v", err)
		return checkResult{problem: &record.Report{Reason: v1alpha1.ReasonInvalidSpec, Message: message}}, nil
	}
	creds, err := r.Agents.Credentials.For(ctx, ra)
	if err == nil {
		err = creds.Check(ctx)
	}
	if result := r.classifyAuthError(err); result.problem != nil {
		return result, nil
	}
	if err != nil {
		return checkResult{}, err
	}
	telemetry.ClientCertificate(client.ObjectKeyFromObject(ra), creds.Expires())
	result, err := r.resolveEndpoint(ctx, ra, creds, s)
	if creds.Warning != "" {
		result.warning = ". " + creds.Warning
	}
	return result, err
}

// resolveEndpoint takes the endpoint from spec.interfaces or from the agent's card. It sets the endpoint, the card, the
// deduplication and the limitations in s.
func (r *Reconciler) resolveEndpoint(
	ctx context.Context, ra *v1alpha1.RemoteAgent, creds auth.Credentials, s *v1alpha1.RemoteAgentStatus,
) (checkResult, error) {
	if len(ra.Spec.Interfaces) > 0 {
		s.Endpoint, s.Card, s.Deduplication = ra.Spec.Interfaces[0].DeepCopy(), nil, readDeduplication(ra, 0)
		s.Limitations = listLimitations(*s.Endpoint, nil, ra.Spec.Updates.Mode)
		return r.checkEgress(ctx, s.Endpoint), nil
	}
	ctx, cancel := context.WithTimeout(ctx, cardTimeout)
	defer cancel()
	card, err := r.readCard(ctx, ra, creds)
	if err != nil {
		result, err := r.classifyCardError(ra, err)
		if result.problem != nil && ra.Spec.Verification != nil && !result.isAboutCredentials {
			// No valid signature covers the endpoint any more, so remove it. A missing Secret with the keys doesn't
			// count: a namespace that is being deleted loses its Secrets before its tasks are canceled.
			s.Endpoint, s.Card, s.Limitations = nil, nil, nil
		}
		return result, err
	}
	s.Card, s.Deduplication = &card.Status, readDeduplication(ra, card.Retention)
	endpoint, err := agentclient.SelectInterface(card, ra)
	if err != nil {
		s.Endpoint, s.Limitations = nil, nil
		problem := &record.Report{Reason: v1alpha1.ReasonWrongEndpoint, Message: err.Error()}
		return checkResult{needsRetry: true, problem: problem}, nil
	}
	s.Endpoint, s.Limitations = &endpoint, listLimitations(endpoint, s.Card, ra.Spec.Updates.Mode)
	return r.checkEgress(ctx, s.Endpoint), nil
}

// checkEgress reports in advance if the egress policy denies the endpoint. The dialer still checks each connection,
// because the host name may resolve to other addresses at any time.
func (r *Reconciler) checkEgress(ctx context.Context, endpoint *v1alpha1.AgentInterface) checkResult {
	u, err := url.Parse(endpoint.URL)
	if err != nil {
		return checkResult{} // the client reports it
	}
	ctx, cancel := context.WithTimeout(ctx, egressCheckTimeout)
	defer cancel()
	return r.classifyAuthError(r.Agents.Egress.Check(ctx, u))
}

// classifyAuthError returns the checkResult for an *auth.Error, and the zero value for any other error.
func (r *Reconciler) classifyAuthError(err error) checkResult {
	e := auth.FindError(err)
	switch {
	case e == nil:
		return checkResult{}
	case e.Kind == "": // denied egress or a bad signature: the message may quote the card
		return checkResult{needsRetry: true, problem: &record.Report{Reason: e.Reason, Message: textutil.CleanLine(e.Message)}}
	}
	isWatched := e.Kind == auth.KindConfigMap ||
		e.Kind == auth.KindSecret && !r.Agents.UnwatchedSecrets && !errors.Is(e, auth.ErrUnreadable)
	return checkResult{problem: agentpool.ExplainAuth(e), needsRetry: !isWatched, isAboutCredentials: true}
}
