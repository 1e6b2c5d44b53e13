// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentpool

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/admission"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// notReadySummary is the summary of a job whose RemoteAgent gives it no details.
const notReadySummary = "RemoteAgent not ready"

// Agent is a RemoteAgent as one Delegation sees it in one reconcile.
type Agent struct {
	wire.Profile
	// Problem explains why the agent can't be used now. It is nil if the agent is usable.
	Problem *record.Report
	// UID is empty if there is no RemoteAgent that the Delegation may use.
	UID types.UID
	// Client is nil if the agent can't be called. Problem then has the cause.
	Client *agentclient.Client
	// Limits are the limits for running tasks and open sends.
	Limits admission.Limits
	// Recheck is how soon to connect again, because no watch would report a change. Zero means never.
	Recheck time.Duration

	pool        *Pool
	state       *agentState
	remoteAgent *v1alpha1.RemoteAgent
	generation  int64
	// revision changes with the RemoteAgent's spec and with the version of its card.
	revision  string
	updates   v1alpha1.Updates
	canStream bool
	canPush   bool
	// declaredRate is spec.delivery.requestsPerMinute, or zero if that is unset.
	declaredRate int
	// allowsEagerPolls is the result of the function of that name.
	allowsEagerPolls bool
}

// Connect returns the agent of a Delegation, and creates its client if needed. If the agent can't be used,
// Agent.Problem has the cause. A returned error is temporary.
func (p *Pool) Connect(ctx context.Context, d *v1alpha1.Delegation) (Agent, error) {
	ra, err := p.Find(ctx, d)
	if err != nil {
		return Agent{}, err
	}
	if ra == nil {
		return p.missingAgent(d), nil
	}

	agent, err := p.connectTo(ctx, ra, d)
	if err != nil {
		return Agent{}, err
	}
	if agent.Problem == nil {
		agent.Problem = checkExtensions(ra, d)
		return agent, nil
	}

	// All messages to the agent have this problem, so they keep their order.
	agent.Problem.WaitsFor = v1alpha1.WaitsForAgent
	if d.UsesCrossNamespaceAgent() {
		// The original texts may name objects in the owner's namespace.
		agent.Problem.Summary = notReadySummary
		agent.Problem.Message = fmt.Sprintf(
			"%s: RemoteAgent %q in namespace %s can't be used now; ask its owner to check its conditions",
			agent.Problem.Reason, ra.Name, ra.Namespace)
	}

	return agent, nil
}

func (p *Pool) connectTo(ctx context.Context, ra *v1alpha1.RemoteAgent, d *v1alpha1.Delegation) (Agent, error) {
	if problem := checkDeletion(ra, d); problem != nil {
		return Agent{Problem: problem}, nil
	}

	agent := p.newAgent(ra)
	deleting := d.DeletionTimestamp != nil || ra.DeletionTimestamp != nil

	// Ready also reflects the latest calls, and calls must continue during an outage.
	configured := meta.FindStatusCondition(ra.Status.Conditions, v1alpha1.ConditionConfigured)
	if configured == nil || ra.Status.ObservedGeneration != ra.Generation {
		agent.Problem = &record.Report{
			Reason:    v1alpha1.ReasonWaitingForObjects,
			Summary:   notReadySummary,
			Message:   fmt.Sprintf("RemoteAgent %q is being refreshed", ra.Name),
			Transient: true,
		}
		return agent, nil
	}

	if configured.Status != metav1.ConditionTrue || ra.Status.Endpoint == nil {
		if last := agent.state.fallbackClient(ra); last != nil && deleting {
			agent.use(last)
			return agent, nil
		}

		agent.Problem = &record.Report{
			Reason:  v1alpha1.ConditionReason(ra.Status.Conditions, v1alpha1.ConditionConfigured),
			Summary: cmp.Or(ra.Status.Internal.ProblemSummary, notReadySummary),
			Message: fmt.Sprintf("%s (reported by RemoteAgent %q)", configured.Message, ra.Name),
		}
		return agent, nil
	}

	agent.Endpoint = digestEndpoint(ra.Status.Endpoint)
	agent.Version = ra.Status.Endpoint.ProtocolVersion

	err := agent.attachClient(ctx, ra, deleting)
	if problem := ExplainAuth(err); problem != nil {
		agent.Problem = problem
		agent.Recheck = p.RecheckAfter(problem)
		return agent, nil
	}

	return agent, err
}

// checkDeletion refuses a new job if the RemoteAgent is being deleted. Replies are still allowed, because the deletion
// waits for tasks that may need one.
func checkDeletion(ra *v1alpha1.RemoteAgent, d *v1alpha1.Delegation) *record.Report {
	newJob := d.Spec.Continues == nil && !controllerutil.ContainsFinalizer(d, v1alpha1.DeliveryFinalizer)
	if ra.DeletionTimestamp == nil || !newJob {
		return nil
	}

	return &record.Report{
		Reason:  v1alpha1.ReasonObjectNotFound,
		Summary: "agent deleted",
		Message: fmt.Sprintf("agent deleted: RemoteAgent %q in namespace %s is being deleted", ra.Name, ra.Namespace),
	}
}

// checkExtensions refuses a message that lacks an extension which the agent requires. It skips a message that may have
// been sent, because the operator has to find that message's task.
func checkExtensions(ra *v1alpha1.RemoteAgent, d *v1alpha1.Delegation) *record.Report {
	if ra.Status.Card == nil || controllerutil.ContainsFinalizer(d, v1alpha1.DeliveryFinalizer) {
		return nil
	}

	for _, uri := range ra.Status.Card.RequiredExtensions {
		if !slices.Contains(d.Spec.Message.Extensions, uri) {
			return &record.Report{
				Reason:  v1alpha1.ReasonInvalidSpec,
				Summary: "extension missing",
				Message: fmt.Sprintf("extension missing: the agent requires %s, and spec.message.extensions "+
					"doesn't list it. Create a new Delegation with the extension", uri),
			}
		}
	}

	return nil
}

// newAgent returns an Agent without a client.
func (p *Pool) newAgent(ra *v1alpha1.RemoteAgent) Agent {
	state := p.ensureState(ra)

	revision := fmt.Sprintf("%d/", ra.Generation)
	if ra.Status.Card != nil {
		revision += ra.Status.Card.Version
	}

	return Agent{
		Profile:     profileOf(ra),
		UID:         ra.UID,
		Limits:      limitsOf(ra),
		pool:        p,
		state:       state,
		remoteAgent: ra,
		generation:  ra.Generation,
		revision:    revision,
		updates:     ra.EffectiveUpdates(),
		canStream:   usesStreams(ra),
		canPush:     usesPush(ra) && !state.hasRefusedPush(revision),

		declaredRate:     int(ra.Spec.Delivery.RequestsPerMinute),
		allowsEagerPolls: allowsEagerPolls(ra),
	}
}

// allowsEagerPolls reports whether frequent polls can't run into a rate limit that the operator doesn't know, and the
// user has chosen no interval.
func allowsEagerPolls(ra *v1alpha1.RemoteAgent) bool {
	if ra.Spec.Updates.PollInterval.Duration != 0 || ra.Status.Endpoint == nil {
		return false
	}
	return ra.Spec.Delivery.RequestsPerMinute > 0 || agentclient.IsInCluster(*ra.Status.Endpoint, ra.Namespace)
}

func limitsOf(ra *v1alpha1.RemoteAgent) admission.Limits {
	delivery := ra.EffectiveDelivery()

	return admission.Limits{
		Tasks:        int(delivery.MaxActiveTasks),
		Sends:        int(delivery.MaxInFlight),
		DefaultSends: ra.Spec.Delivery.MaxInFlight == 0,
	}
}

// profileOf returns the contract and the settings that the decision needs.
func profileOf(ra *v1alpha1.RemoteAgent) wire.Profile {
	lookup := ra.Spec.Contract.TaskLookup
	delivery := ra.EffectiveDelivery()
	profile := wire.Profile{
		Lookup:               lookup.Mode,
		ConsistencyDelay:     lookup.ConsistencyDelay.Duration,
		LookupRetention:      lookup.Retention.Duration,
		AttemptTimeout:       delivery.AttemptTimeout.Duration,
		ReportsAllWork:       ra.ReportsAllWork(),
		LeavesWorkToCard:     ra.Spec.CardURL != "" && ra.Spec.Contract.ReportsAllWork == nil,
		ChoosesContextIDs:    ra.Spec.Contract.ContextID == v1alpha1.ContextIDServer,
		Suspended:            ra.Spec.Suspend,
		HasSessions:          ra.Spec.SessionHeader != "",
		PreventsSelfApproval: ra.Spec.PreventSelfApproval,
		Shared:               ra.IsShared(),
		HasCard:              ra.Spec.CardURL != "",
		Caller:               digestCaller(ra),
		Identity:             auth.Identify(ra),
	}

	if endpoint := ra.Status.Endpoint; endpoint != nil && !agentclient.CanListTasks(*endpoint) {
		profile.Lookup = v1alpha1.LookupNone
		profile.LacksListTasks = true
	}

	dedup := ptr.Deref(ra.Status.Deduplication, v1alpha1.DeduplicationStatus{})
	if dedup.Mode == v1alpha1.DeduplicationMessageID && dedup.Retention != nil {
		profile.Deduplicates = true
		profile.Retention = dedup.Retention.Duration
		profile.PromisedByCard = dedup.Source == v1alpha1.DeduplicationAgentCard
	}

	if card := ra.Status.Card; card != nil {
		profile.StoreID = card.StoreID
	}

	profile.ResponseTimeout = ra.ResponseTimeout()

	return profile
}

func usesStreams(ra *v1alpha1.RemoteAgent) bool {
	switch ra.EffectiveUpdates().Mode {
	case v1alpha1.UpdatesSubscribe:
		return true
	case v1alpha1.UpdatesPoll, v1alpha1.UpdatesPush:
		return false
	default:
		offered := ra.Status.Card != nil && ra.Status.Card.Streaming
		return offered && ra.Status.Endpoint != nil && agentclient.HasSafeStreams(*ra.Status.Endpoint, ra.Status.Card)
	}
}

func usesPush(ra *v1alpha1.RemoteAgent) bool {
	card := ra.Status.Card

	switch ra.EffectiveUpdates().Mode {
	case v1alpha1.UpdatesPush:
		return card == nil || card.PushNotifications
	case v1alpha1.UpdatesAuto:
		return card != nil && card.PushNotifications
	default:
		return false
	}
}

// digestEndpoint identifies an endpoint without revealing its URL, whose query may contain secrets.
func digestEndpoint(endpoint *v1alpha1.AgentInterface) string {
	sum := sha256.Sum256([]byte(endpoint.URL + "\n" + endpoint.ProtocolBinding + "\n" + endpoint.Tenant))
	return fmt.Sprintf("sha256:%x", sum[:16])
}

// digestCaller identifies the credentials by their references, so that it survives the rotation of a Secret. Headers
// with a plain value count too: a header such as X-User-Id determines whose tasks the agent lists.
func digestCaller(ra *v1alpha1.RemoteAgent) string {
	certificate := ptr.Deref(ra.Spec.TLS, v1alpha1.TLS{}).ClientCertSecretRef

	headers := slices.Clone(ra.Spec.Headers)
	if name := ra.Spec.SessionHeader; name != "" {
		// Without this header, a replay or a lookup would reach another machine.
		headers = append(headers, v1alpha1.Header{Name: name})
	}
	slices.SortFunc(headers, func(a, b v1alpha1.Header) int { return cmp.Compare(a.Name, b.Name) })

	anonymous := ra.Spec.Authentication == nil && certificate == nil && len(headers) == 0
	if anonymous {
		return ""
	}

	references := []any{ra.Spec.Authentication, certificate}
	for _, header := range headers {
		references = append(references, header)
	}

	encoded, _ := json.Marshal(references) // can't fail, since they were decoded from JSON
	sum := sha256.Sum256(encoded)

	return fmt.Sprintf("%x", sum[:8])
}
