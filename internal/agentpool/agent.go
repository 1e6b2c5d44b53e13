// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentpool

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// Agent is a RemoteAgent as one Delegation sees it in one reconcile.
type Agent struct {
	wire.Profile
	// Problem is why the agent can't be used now; nil if it can.
	Problem *record.Report
	// UID is empty if there is no RemoteAgent that the Delegation may use.
	UID types.UID
	// Client is nil if the agent can't be called. Problem then says why.
	Client *agentclient.Client
	// Recheck is how soon to connect again although no change is watched; zero for never.
	Recheck time.Duration

	pool        *Pool
	state       *agentState
	delegation  types.NamespacedName
	generation  int64
	maxInFlight int
	updates     v1alpha1.Updates
	// canStream says that the agent streams the changes of tasks, and canPush that it may push them.
	canStream, canPush bool
	// version names the RemoteAgent and its card.
	version string
}

// Connect returns the agent that a Delegation names, and makes its client if there is none yet. If the agent can't be
// used, Agent.Problem says why. An error is temporary.
func (p *Pool) Connect(ctx context.Context, d *v1alpha1.Delegation) (Agent, error) {
	ra, err := p.Find(ctx, d)
	if err != nil {
		return Agent{}, err
	}
	var v Agent
	if ra == nil {
		v = p.explainNotFound(d)
	} else if v, err = p.connectTo(ctx, ra, d); v.Problem != nil && d.UsesCrossNamespaceAgent() {
		v.Problem.Message = fmt.Sprintf( // the message may name the owner's objects
			"RemoteAgent %q in namespace %s can't be used now (%s): ask its owner to check its conditions",
			ra.Name, ra.Namespace, v.Problem.Reason)
	}
	if v.Problem != nil { // all messages to the agent have this problem, so they keep their order
		v.Problem.WaitsFor = v1alpha1.WaitsForAgent
	} else {
		v.Problem = findMissingExtension(ra, d)
	}
	v.pool, v.delegation = p, client.ObjectKeyFromObject(d)
	return v, err
}

func (p *Pool) connectTo(ctx context.Context, ra *v1alpha1.RemoteAgent, d *v1alpha1.Delegation) (Agent, error) {
	// A RemoteAgent that is being deleted accepts no new jobs. It still accepts replies, because its deletion waits for
	// tasks that may need a reply.
	isNewWork := d.Spec.Continues == nil && !controllerutil.ContainsFinalizer(d, v1alpha1.DeliveryFinalizer)
	if ra.DeletionTimestamp != nil && isNewWork {
		message := fmt.Sprintf("RemoteAgent %q in namespace %s is being deleted", ra.Name, ra.Namespace)
		problem := &record.Report{Reason: v1alpha1.ReasonObjectNotFound, Message: message}
		return Agent{Problem: problem}, nil
	}
	v := readContract(ra)
	v.state = p.ensureState(ra)
	v.state.rate.Set(int(ra.Spec.Delivery.RequestsPerSecond))
	v.canPush = v.canPush && !v.state.hasRefusedPush(v.version)
	isDeleting := d.DeletionTimestamp != nil || ra.DeletionTimestamp != nil
	ready := meta.FindStatusCondition(ra.Status.Conditions, v1alpha1.ConditionReady)
	switch {
	case ready == nil || ra.Status.ObservedGeneration != ra.Generation:
		message := fmt.Sprintf("RemoteAgent %q is being examined", ra.Name)
		v.Problem = &record.Report{Reason: v1alpha1.ReasonWaitingForObjects, Message: message, IsTransient: true}
		return v, nil
	case ready.Status != metav1.ConditionTrue && isDeleting && useLastClient(ra, &v):
		return v, nil
	case ready.Status != metav1.ConditionTrue || ra.Status.Endpoint == nil:
		message := fmt.Sprintf("RemoteAgent %q is not ready: %s", ra.Name, ready.Message)
		v.Problem = &record.Report{Reason: v1alpha1.ReadyReason(ra.Status.Conditions), Message: message}
		return v, nil
	}
	v.Endpoint, v.Version = digestEndpoint(ra.Status.Endpoint), ra.Status.Endpoint.ProtocolVersion
	err := p.attachClient(ctx, ra, &v, isDeleting)
	if v.Problem = ExplainAuth(err); v.Problem != nil {
		v.Recheck, err = p.RecheckAfter(v.Problem), nil
	}
	return v, err
}

// readContract copies what the RemoteAgent's owner promised and allows.
func readContract(ra *v1alpha1.RemoteAgent) Agent {
	delivery, contract, card := ra.Spec.Delivery, ra.Spec.Contract, ra.Status.Card
	v := Agent{
		UID: ra.UID, generation: ra.Generation, updates: ra.Spec.Updates,
		maxInFlight: int(delivery.MaxInFlight),
		Profile: wire.Profile{
			Lookup: contract.TaskLookup.Mode, ConsistencyDelay: contract.TaskLookup.Settle.Duration,
			LookupRetention:   contract.TaskLookup.Retention.Duration,
			AttemptTimeout:    delivery.AttemptTimeout.Duration,
			Caller:            digestCaller(ra),
			ChoosesContextIDs: contract.ContextID == v1alpha1.ContextIDServer,
			MaxActiveTasks:    delivery.MaxActiveTasks, IsSuspended: ra.Spec.Suspend,
			HasSessions:          ra.Spec.SessionHeader != "",
			PreventsSelfApproval: ra.Spec.PreventSelfApproval,
			IsShared:             isShared(ra), Identity: auth.Identify(ra),
		},
	}
	if e := ra.Status.Endpoint; e != nil && !agentclient.CanListTasks(*e) {
		v.Lookup = v1alpha1.LookupNone
	}
	if d := ra.Status.Deduplication; d != nil && d.Mode == v1alpha1.DeduplicationMessageID && d.Retention != nil {
		v.Deduplicates, v.Retention = true, d.Retention.Duration
	}
	mode := ra.Spec.Updates.Mode
	v.version = fmt.Sprintf("%d/", ra.Generation)
	v.canStream, v.canPush = mode == v1alpha1.UpdatesSubscribe, mode == v1alpha1.UpdatesPush
	if card != nil {
		v.version += card.Version
		v.canStream = v.canStream || (card.Streaming && mode != v1alpha1.UpdatesPoll && mode != v1alpha1.UpdatesPush)
		v.canPush = card.PushNotifications && (mode == v1alpha1.UpdatesAuto || mode == v1alpha1.UpdatesPush)
	}
	return v
}

// attachClient sets v.Client. An error is either an *auth.Error or temporary.
func (p *Pool) attachClient(ctx context.Context, ra *v1alpha1.RemoteAgent, v *Agent, isDeleting bool) (err error) {
	if v.Credentials, err = p.readVersions(ctx, ra, auth.References(ra)); err != nil {
		if problem := ExplainAuth(err); problem != nil && isDeleting && useLastClient(ra, v) {
			v.Recheck, err = p.RecheckAfter(problem), nil
		}
		return err
	}
	extensions := ptr.Deref(ra.Status.Card, v1alpha1.CardStatus{}).ActiveExtensions
	version := fmt.Sprintln(v.Endpoint, ra.Generation, v.Credentials, v.Deduplicates, v.Version, extensions)
	if held := v.state.getClient(); held != nil && held.version == version {
		v.Client = held.Client
		return nil
	}
	creds, err := p.Credentials.For(ctx, ra)
	if err != nil {
		return err
	}
	made, err := agentclient.New(agentclient.Config{
		Network: p.Network(creds.TLS), Interface: *ra.Status.Endpoint, Authorize: creds.Authorize, Renew: creds.Renew,
		Deduplicates: v.Deduplicates, Now: p.Clock.Now, Extensions: extensions, SessionHeader: string(ra.Spec.SessionHeader),
		Header: creds.Header, Secrets: creds.Secrets, History: &v.state.secrets,
	})
	if err != nil {
		return &auth.Error{Reason: v1alpha1.ReasonWrongEndpoint, Message: textutil.CleanLine(err.Error())}
	}
	v.Client = v.state.keepClient(&agentClient{Client: made, version: version, endpoint: v.Endpoint})
	return nil
}

// useLastClient sets v.Client to the client that was made while the Secret still existed, since a namespace that is
// being deleted loses its Secrets first. It reports false if that client has another endpoint, or if the keys for the
// card's signature may have been removed.
func useLastClient(ra *v1alpha1.RemoteAgent, v *Agent) bool {
	held := v.state.getClient()
	isUnverified := ra.Spec.Verification != nil && ra.DeletionTimestamp == nil
	if held == nil || ra.Status.Endpoint == nil || isUnverified || held.endpoint != digestEndpoint(ra.Status.Endpoint) {
		return false
	}
	v.Client, v.Endpoint = held.Client, held.endpoint
	return true
}

// Network makes connections only where the egress policy allows them.
func (p *Pool) Network(trust *tls.Config) agentclient.Network {
	return agentclient.Network{DialContext: p.Egress.DialContext, TLS: trust}
}

// ReadWatchedVersions returns a text that changes whenever a watched object with the agent's credentials does. It reads
// only from the cache.
func (p *Pool) ReadWatchedVersions(ctx context.Context, ra *v1alpha1.RemoteAgent) string {
	var versions []string
	for _, ref := range auth.References(ra) {
		if p.isWatched(ref) {
			version, _ := p.readVersions(ctx, ra, []*auth.Reference{ref}) // a missing object has none
			versions = append(versions, version)
		}
	}
	return strings.Join(versions, "/")
}

func (p *Pool) isWatched(ref *auth.Reference) bool {
	return !p.UnwatchedSecrets || ref.Kind != auth.KindSecret
}

// readVersions joins the resourceVersions of objects that hold the agent's credentials.
func (p *Pool) readVersions(ctx context.Context, ra *v1alpha1.RemoteAgent, refs []*auth.Reference) (string, error) {
	var versions []string
	for _, ref := range refs {
		name := types.NamespacedName{Namespace: ra.Namespace, Name: ref.Name}
		object, err := p.getMetadata(ctx, ref.Kind, name, p.isWatched(ref))
		switch {
		case apierrors.IsNotFound(err):
			return "", p.Credentials.Explain(ra, ref, auth.ErrNotFound)
		case apierrors.IsForbidden(err) && ref.Kind == auth.KindSecret:
			return "", p.Credentials.Explain(ra, ref, auth.ErrUnreadable)
		case err != nil:
			return "", err
		}
		versions = append(versions, object.ResourceVersion)
	}
	return strings.Join(versions, "/"), nil
}

// RecheckAfter is how soon to recheck a problem that may be about a Secret; zero if changes of Secrets are watched.
func (p *Pool) RecheckAfter(problem *record.Report) time.Duration {
	if problem == nil || !p.UnwatchedSecrets {
		return 0
	}
	return UnwatchedRetry
}

// ExplainAuth returns the problem with credentials or egress that an error is about; nil for a temporary error.
func ExplainAuth(err error) *record.Report {
	if e := auth.FindError(err); e != nil {
		return &record.Report{Reason: e.Reason, Message: e.Message}
	}
	return nil
}

// digestEndpoint names an endpoint without its text, which may have secrets in its query.
func digestEndpoint(e *v1alpha1.AgentInterface) string {
	sum := sha256.Sum256([]byte(e.URL + "\n" + e.ProtocolBinding + "\n" + e.Tenant))
	return fmt.Sprintf("sha256:%x", sum[:16])
}

// digestCaller names the credentials by their references, so that it outlasts the rotation of a Secret. Headers
// with a plain value count too: a header such as X-User-Id decides whose tasks the agent lists.
func digestCaller(ra *v1alpha1.RemoteAgent) string {
	certificate := ptr.Deref(ra.Spec.TLS, v1alpha1.TLS{}).ClientCertSecretRef
	headers := slices.Clone(ra.Spec.Headers)
	if name := ra.Spec.SessionHeader; name != "" { // without it, a copy or a lookup reaches another machine
		headers = append(headers, v1alpha1.Header{Name: name})
	}
	if ra.Spec.Authentication == nil && certificate == nil && len(headers) == 0 {
		return ""
	}
	references := []any{ra.Spec.Authentication, certificate}
	slices.SortFunc(headers, func(a, b v1alpha1.Header) int { return strings.Compare(string(a.Name), string(b.Name)) })
	for _, h := range headers {
		references = append(references, h)
	}
	text, _ := json.Marshal(references) // they were decoded from JSON
	sum := sha256.Sum256(text)
	return fmt.Sprintf("%x", sum[:8])
}

// findMissingExtension returns a problem if a message lacks an extension that the agent requires. It doesn't check a
// message that may have been sent already, because the operator has to find that message's task.
func findMissingExtension(ra *v1alpha1.RemoteAgent, d *v1alpha1.Delegation) *record.Report {
	if ra.Status.Card == nil || controllerutil.ContainsFinalizer(d, v1alpha1.DeliveryFinalizer) {
		return nil
	}
	for _, uri := range ra.Status.Card.RequiredExtensions {
		if !slices.Contains(d.Spec.Message.Extensions, uri) {
			return &record.Report{Reason: v1alpha1.ReasonInvalidSpec, Message: fmt.Sprintf(
				"the agent requires the protocol extension %s, and spec.message.extensions doesn't list it: "+
					"create a new Delegation with the extension", uri)}
		}
	}
	return nil
}
