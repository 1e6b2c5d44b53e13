// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package remoteagent

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// This file reads an agent's card, and derives from it what the agent can do.

var errKeyWithdrawn = errors.New("the key that signed the last card isn't trusted any more")

// readCard reads an agent's card, and verifies its signature if the RemoteAgent has spec.verification.
func (r *Reconciler) readCard(
	ctx context.Context, ra *v1alpha1.RemoteAgent, creds auth.Credentials,
) (*agentclient.Card, error) {
	n := r.Agents.Network(creds.TLS)
	if ra.Spec.Verification == nil {
		return agentclient.FetchCard(ctx, n, ra, creds, r.Agents.SecretHistory(ra), nil)
	}
	keys, err := r.Agents.Credentials.PublicKeys(ctx, ra, creds)
	if err != nil {
		return nil, err
	}
	var signed auth.SignedCard
	history := r.Agents.SecretHistory(ra)
	card, err := agentclient.FetchCard(ctx, n, ra, creds, history, func(document []byte) (_ []byte, err error) {
		signed, err = r.Agents.Credentials.VerifyCard(ctx, ra, creds, keys, document)
		return signed.Payload, err
	})
	if errors.Is(err, agentclient.ErrCardUnavailable) && !keys.HasSigned(ra.Status.Card) {
		err = fmt.Errorf("%w; %w", err, errKeyWithdrawn)
	}
	if err != nil {
		return nil, err
	}
	signed.KeyID = textutil.CleanLine(signed.KeyID)
	card.Status.Signature = signed.DeepCopy()
	return card, nil
}

// classifyCardError returns the checkResult for an error of readCard, or an error if the reconcile should just be
// retried. A RemoteAgent that was ready with its current spec stays ready while the card or its keys are unavailable.
func (r *Reconciler) classifyCardError(ra *v1alpha1.RemoteAgent, err error) (checkResult, error) {
	if result := r.classifyAuthError(err); result.problem != nil {
		return result, nil
	}
	p := explainCardError(ra, err)
	switch {
	case errors.Is(err, auth.ErrKeysUnavailable):
		p.Message += ". Correct spec.verification.jwksURL, or give the keys in a Secret by spec.verification.secretRef"
	case !errors.Is(err, agentclient.ErrCardUnavailable) && !errors.Is(err, agentclient.ErrCardInvalid):
		return checkResult{}, err
	case errors.Is(err, agentclient.ErrCardRefused):
		if errors.Is(err, errKeyWithdrawn) {
			return checkResult{needsRetry: true, problem: p}, nil
		}
	case ra.Spec.Verification == nil:
		p.Message += ". Check the scheme, the port and the path of the URL. " +
			"If the agent has no card, give its endpoint in spec.interfaces"
	case errors.Is(err, agentclient.ErrCardInvalid), errors.Is(err, errKeyWithdrawn): // no valid signature is left
		p.Reason = v1alpha1.ReasonCardUntrusted
		return checkResult{needsRetry: true, problem: p}, nil
	}
	if wasReady(ra) {
		return checkResult{needsRetry: true}, nil
	}
	return checkResult{needsRetry: true, problem: p}, nil
}

// wasReady reports whether a RemoteAgent has an endpoint for its current spec.
func wasReady(ra *v1alpha1.RemoteAgent) bool {
	return ra.Status.ObservedGeneration == ra.Generation && ra.Status.Endpoint != nil &&
		meta.IsStatusConditionTrue(ra.Status.Conditions, v1alpha1.ConditionReady)
}

// explainCardError converts an error of readCard into the reason and message of a condition.
func explainCardError(ra *v1alpha1.RemoteAgent, err error) *record.Report {
	if errors.Is(err, agentclient.ErrCardRefused) { // its text ends with the remedy
		message := strings.TrimSuffix(err.Error(), "; "+errKeyWithdrawn.Error())
		return &record.Report{Reason: v1alpha1.ReasonAuthenticationFailed, Message: message}
	}
	p := &record.Report{
		Reason: v1alpha1.ReasonAgentUnreachable, Message: textutil.CleanLine(err.Error()) + "; it is tried again",
	}
	if name, ok := errors.AsType[*net.DNSError](err); ok && !strings.Contains(name.Name, ".") {
		p.Message += fmt.Sprintf(". The manager resolves %s in its own namespace: for a Service of this namespace, "+
			"write %[1]s.%s.svc", name.Name, ra.Namespace)
	}
	if errors.Is(err, agentclient.ErrCardInvalid) {
		p.Reason = v1alpha1.ReasonWrongEndpoint
	}
	return p
}

// readDeduplication returns the deduplication that the spec declares, or else the one that the card promises. retention
// comes from the card, and is 0 if the card promises nothing.
func readDeduplication(ra *v1alpha1.RemoteAgent, retention time.Duration) *v1alpha1.DeduplicationStatus {
	if d := ra.Spec.Contract.Deduplication; d != nil {
		out := &v1alpha1.DeduplicationStatus{Mode: d.Mode, Source: v1alpha1.DeduplicationDeclared}
		if d.Mode == v1alpha1.DeduplicationMessageID {
			out.Retention = &metav1.Duration{Duration: d.Retention.Duration}
		}
		return out
	}
	out := &v1alpha1.DeduplicationStatus{Mode: v1alpha1.DeduplicationNone, Source: v1alpha1.DeduplicationAgentCard}
	if retention > 0 {
		out.Mode, out.Retention = v1alpha1.DeduplicationMessageID, &metav1.Duration{Duration: retention}
	}
	return out
}

// listLimitations lists the features that the agent lacks, for status.limitations. card is nil if the endpoint comes
// from spec.interfaces.
func listLimitations(
	endpoint v1alpha1.AgentInterface, card *v1alpha1.CardStatus, mode v1alpha1.UpdateMode,
) []v1alpha1.Limitation {
	var list []v1alpha1.Limitation
	add := func(reason v1alpha1.LimitationReason, message string) {
		list = append(list, v1alpha1.Limitation{Reason: reason, Message: message})
	}
	if card != nil && len(card.RequiredExtensions) > 0 {
		uris := strings.Join(card.RequiredExtensions, ", ")
		add(v1alpha1.LimitationExtensionRequired, "the agent's card requires the protocol extension "+uris+". "+
			"A message is sent only if its Delegation lists it in spec.message.extensions, "+
			"and has what the extension asks for. "+
			"If the agent accepts messages without it, give the endpoint in spec.interfaces")
	}
	if !agentclient.CanListTasks(endpoint) {
		add(v1alpha1.LimitationNoTaskListing, "the agent speaks A2A 0.3, which can't list tasks. If a response is "+
			"lost and the agent doesn't deduplicate, the Delegation becomes Unknown. If the agent also speaks A2A 1.0, "+
			"name that interface in its card or in spec.interfaces")
	}
	if mode != v1alpha1.UpdatesSubscribe && (card == nil || !card.Streaming) {
		add(v1alpha1.LimitationNoStreaming, "no card declares capabilities.streaming, so the operator polls tasks. "+
			"If the agent can stream, set spec.updates.mode to Subscribe")
	}
	switch {
	case card == nil && mode != v1alpha1.UpdatesPush:
		add(v1alpha1.LimitationNoPushNotifications, "with spec.interfaces the operator reads no card. "+
			"If the agent sends push notifications, set spec.updates.mode to Push")
	case card != nil && !card.PushNotifications:
		add(v1alpha1.LimitationNoPushNotifications,
			"the card doesn't declare capabilities.pushNotifications, so the operator uses streams or polls")
	}
	if endpoint.ProtocolBinding == string(a2a.TransportProtocolGRPC) {
		add(v1alpha1.LimitationRoundedNumbers, "protocol buffers round numbers in data that no 64-bit float holds, "+
			"such as long account numbers: write these as strings")
	}
	return list
}
