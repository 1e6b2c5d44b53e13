// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/slots"
	"github.com/delegation-dev/delegation-operator/internal/auth"
	"github.com/delegation-dev/delegation-operator/internal/egress"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
)

// unwatchedRetry is how soon to recheck something whose change isn't watched: a Secret that the operator may only
// get, or the labels of a Namespace for a manager that works in some namespaces only.
const unwatchedRetry = time.Minute

// Agents knows how to call the agents that RemoteAgents describe, and who may use them. It keeps their clients for the
// connections. A client is made again if its RemoteAgent, Secret or ConfigMap changed.
type Agents struct {
	// Client reads from the cache. Live reads Namespaces and Secrets that the cache may not list from the API server.
	Client client.Reader
	Live   client.Reader
	// Credentials reads Secrets, and keeps issued tokens and published keys.
	Credentials *auth.Keeper
	// UnwatchedSecrets says that the operator may get single Secrets but not watch them.
	UnwatchedSecrets bool
	// Egress says where connections may go; nil for the defaults.
	Egress *egress.Policy
	// Namespaces are those that the manager works in; empty for all.
	Namespaces []string
	Slots      *slots.Pool
	// Now is the clock of the deadlines in journals; nil for time.Now.
	Now func() time.Time

	// responseMemory bounds what the large responses of all agents take.
	responseMemory agent.ResponseMemory

	mu      sync.Mutex
	clients map[types.UID]*agentClient
	// noPush maps the UID of an agent that refused push notifications to its agentView.version at that time.
	noPush sync.Map
}

type agentClient struct {
	*agent.Client
	// version names what the client was made from, and endpoint where it leads.
	version, endpoint string
}

// agentView is a RemoteAgent as one Delegation sees it.
type agentView struct {
	outbox.Agent
	id         types.UID
	generation int64
	client     *agent.Client
	limits     slots.Limits
	updates    v1alpha1.Updates
	// streams says that the agent streams the changes of tasks, and pushes that it may push them.
	streams, pushes bool
	// version names the RemoteAgent and its card.
	version string
	// recheck is how soon to check again although no change is watched; zero for never.
	recheck time.Duration
}

// view returns the agent that a Delegation names. If the agent can't be used, the view says why. An error is temporary.
func (a *Agents) view(ctx context.Context, d *v1alpha1.Delegation) (agentView, error) {
	ra, err := a.find(ctx, d)
	if err != nil {
		return agentView{}, err
	}
	if ra == nil {
		return a.explainNotFound(d), nil
	}
	v, err := a.viewOf(ctx, ra, d)
	if p := v.Problem; p != nil && d.UsesForeignAgent() { // the message may name the owner's objects
		key := d.AgentKey()
		v.Problem = &outbox.Problem{Reason: p.Reason, Transient: p.Transient, Message: fmt.Sprintf(
			"RemoteAgent %q in namespace %s can't be used now (%s): ask its owner to check its conditions",
			key.Name, key.Namespace, p.Reason)}
	}
	if v.Problem == nil {
		v.Problem = findMissingExtension(ra, d)
	}
	return v, err
}

func (a *Agents) viewOf(ctx context.Context, ra *v1alpha1.RemoteAgent, d *v1alpha1.Delegation) (agentView, error) {
	// The deletion of a RemoteAgent waits for its tasks. A reply passes, since such a task may wait for it.
	isNewWork := d.Spec.Continues == nil && !controllerutil.ContainsFinalizer(d, v1alpha1.DeliveryFinalizer)
	if ra.DeletionTimestamp != nil && isNewWork {
		message := fmt.Sprintf("RemoteAgent %q in namespace %s is being deleted", ra.Name, ra.Namespace)
		problem := &outbox.Problem{Reason: v1alpha1.ReasonAgentNotFound, Message: message}
		return agentView{Agent: outbox.Agent{Problem: problem}}, nil
	}
	v := a.readContract(ra)
	isDeleting := d.DeletionTimestamp != nil || ra.DeletionTimestamp != nil
	ready := meta.FindStatusCondition(ra.Status.Conditions, v1alpha1.ConditionReady)
	switch {
	case ready == nil || ra.Status.ObservedGeneration != ra.Generation:
		message := fmt.Sprintf("RemoteAgent %q is being examined", ra.Name)
		v.Problem = &outbox.Problem{Reason: v1alpha1.ReasonWaitingForObjects, Message: message, Transient: true}
		return v, nil
	case ready.Status != metav1.ConditionTrue && isDeleting && a.useLastClient(ra, &v):
		return v, nil
	case ready.Status != metav1.ConditionTrue || ra.Status.Endpoint == nil:
		message := fmt.Sprintf("RemoteAgent %q is not ready: %s", ra.Name, ready.Message)
		v.Problem = &outbox.Problem{Reason: v1alpha1.ReadyReason(ra.Status.Conditions), Message: message}
		return v, nil
	}
	v.Endpoint, v.Version = digestEndpoint(ra.Status.Endpoint), ra.Status.Endpoint.ProtocolVersion
	err := a.connect(ctx, ra, &v, isDeleting)
	if v.Problem = explainAuth(err); v.Problem != nil {
		v.recheck, err = a.recheck(v.Problem), nil
	}
	return v, err
}

// readContract copies what the RemoteAgent's owner promised and allows.
func (a *Agents) readContract(ra *v1alpha1.RemoteAgent) agentView {
	delivery, contract, card := ra.Spec.Delivery, ra.Spec.Contract, ra.Status.Card
	v := agentView{
		id: ra.UID, generation: ra.Generation, updates: ra.Spec.Updates,
		limits: slots.Limits{InFlight: int(delivery.MaxInFlight), PerSecond: int(delivery.RequestsPerSecond)},
		Agent: outbox.Agent{
			Lookup: contract.TaskLookup.Mode, Settle: contract.TaskLookup.Settle.Duration,
			LookupRetention: contract.TaskLookup.Retention.Duration,
			AttemptTimeout:  delivery.AttemptTimeout.Duration,
			Caller:          digestCaller(ra),
			NamesContexts:   contract.ContextID == v1alpha1.ContextIDServer,
			NeedsFourEyes:   ra.Spec.FourEyes,
			IsShared:        isShared(ra), Identity: outbox.Identity(auth.Identify(ra)),
		},
	}
	if e := ra.Status.Endpoint; e != nil && !agent.CanListTasks(*e) {
		v.Lookup = v1alpha1.LookupNone
	}
	if d := ra.Status.Deduplication; d != nil && d.Mode == v1alpha1.DeduplicationMessageID && d.Retention != nil {
		v.Deduplicates, v.Retention = true, d.Retention.Duration
	}
	mode := ra.Spec.Updates.Mode
	v.version = fmt.Sprintf("%d/", ra.Generation)
	v.streams, v.pushes = mode == v1alpha1.UpdatesSubscribe, mode == v1alpha1.UpdatesPush
	if card != nil {
		v.version += card.Version
		v.streams = v.streams || (card.Streaming && mode != v1alpha1.UpdatesPoll && mode != v1alpha1.UpdatesPush)
		v.pushes = card.PushNotifications && (mode == v1alpha1.UpdatesAuto || mode == v1alpha1.UpdatesPush)
	}
	refusedVersion, _ := a.noPush.Load(ra.UID)
	v.pushes = v.pushes && refusedVersion != v.version
	return v
}

// connect gives the view its client. An error is an *auth.Error, or temporary.
func (a *Agents) connect(ctx context.Context, ra *v1alpha1.RemoteAgent, v *agentView, isDeleting bool) (err error) {
	if v.Credentials, err = a.readCredentialVersions(ctx, ra); err != nil {
		if problem := explainAuth(err); problem != nil && isDeleting && a.useLastClient(ra, v) {
			v.recheck, err = a.recheck(problem), nil
		}
		return err
	}
	extensions := ptr.Deref(ra.Status.Card, v1alpha1.CardStatus{}).ActiveExtensions
	version := fmt.Sprintln(v.Endpoint, ra.Generation, v.Credentials, v.Deduplicates, v.Version, extensions)
	if held := a.getClient(ra.UID); held != nil && held.version == version {
		v.client = held.Client
		return nil
	}
	creds, err := a.Credentials.For(ctx, ra)
	if err != nil {
		return err
	}
	made, err := agent.New(agent.Config{
		Network: a.network(creds.TLS), Interface: *ra.Status.Endpoint, Authorize: creds.Authorize, Renew: creds.Renew,
		Deduplicates: v.Deduplicates, Namespace: ra.Namespace, Memory: &a.responseMemory, Now: a.Now, Extensions: extensions,
	})
	if err != nil {
		return &auth.Error{Reason: v1alpha1.ReasonWrongEndpoint, Message: agent.CleanLine(err.Error())}
	}
	v.client = a.storeClient(ra.UID, &agentClient{Client: made, version: version, endpoint: v.Endpoint})
	return nil
}

func (a *Agents) getClient(uid types.UID) *agentClient {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.clients[uid]
}

// storeClient returns the client that all workers use. If several make the same version concurrently, the first stays.
func (a *Agents) storeClient(uid types.UID, made *agentClient) *agent.Client {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch held := a.clients[uid]; {
	case a.clients == nil:
		a.clients = map[types.UID]*agentClient{}
	case held != nil && held.version == made.version:
		made.Close()
		return held.Client
	case held != nil:
		held.Close()
	}
	a.clients[uid] = made
	return made.Client
}

// useLastClient gives the view the client that was made while the Secret existed: a deleted namespace loses its Secrets
// first. It reports false if that client leads to another endpoint, or if the card's keys may be missing.
func (a *Agents) useLastClient(ra *v1alpha1.RemoteAgent, v *agentView) bool {
	held := a.getClient(ra.UID)
	isUnverified := ra.Spec.Verification != nil && ra.DeletionTimestamp == nil
	if held == nil || ra.Status.Endpoint == nil || isUnverified || held.endpoint != digestEndpoint(ra.Status.Endpoint) {
		return false
	}
	v.client, v.Endpoint = held.Client, held.endpoint
	return true
}

// network makes connections only where the egress policy allows them.
func (a *Agents) network(trust *tls.Config) agent.Network {
	return agent.Network{DialContext: a.Egress.DialContext, TLS: trust}
}

// readCredentialVersions joins the resourceVersions of the objects that hold the agent's credentials.
func (a *Agents) readCredentialVersions(ctx context.Context, ra *v1alpha1.RemoteAgent) (string, error) {
	var versions []string
	for _, ref := range auth.References(ra) {
		isWatched := !a.UnwatchedSecrets || ref.Kind != auth.KindSecret
		object, err := a.getMetadata(ctx, ref.Kind, types.NamespacedName{Namespace: ra.Namespace, Name: ref.Name}, isWatched)
		switch {
		case apierrors.IsNotFound(err):
			return "", a.Credentials.Explain(ra, ref, auth.ErrNotFound)
		case apierrors.IsForbidden(err) && ref.Kind == auth.KindSecret:
			return "", a.Credentials.Explain(ra, ref, auth.ErrUnreadable)
		case err != nil:
			return "", err
		}
		versions = append(versions, object.ResourceVersion)
	}
	return strings.Join(versions, "/"), nil
}

// recheck is how soon to recheck a problem with a Secret; zero if its change is watched.
func (a *Agents) recheck(p *outbox.Problem) time.Duration {
	if p == nil || !a.UnwatchedSecrets {
		return 0
	}
	return unwatchedRetry
}

// Forget drops the client of a RemoteAgent that was deleted.
func (a *Agents) Forget(uid types.UID) {
	a.Slots.Forget(uid)
	a.Credentials.Forget(uid)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.noPush.Delete(uid)
	if held := a.clients[uid]; held != nil {
		held.Close()
		delete(a.clients, uid)
	}
}

// digestEndpoint names an endpoint without its text, which may have secrets in its query.
func digestEndpoint(e *v1alpha1.AgentInterface) string {
	sum := sha256.Sum256([]byte(e.URL + "\n" + e.ProtocolBinding + "\n" + e.Tenant))
	return fmt.Sprintf("sha256:%x", sum[:16])
}

// digestCaller names the credentials by their references, so that it outlasts the rotation of a Secret.
func digestCaller(ra *v1alpha1.RemoteAgent) string {
	certificate := ptr.Deref(ra.Spec.TLS, v1alpha1.TLS{}).ClientCertSecretRef
	if ra.Spec.Authentication == nil && certificate == nil {
		return ""
	}
	text, _ := json.Marshal([]any{ra.Spec.Authentication, certificate}) // they were decoded from JSON
	sum := sha256.Sum256(text)
	return fmt.Sprintf("%x", sum[:8])
}

// leadsTo reports whether a Delegation's RemoteAgent leads to an endpoint now.
func (a *Agents) leadsTo(ctx context.Context, d *v1alpha1.Delegation, endpoint string) (bool, error) {
	ra, err := a.find(ctx, d)
	return ra != nil && ra.Status.Endpoint != nil && digestEndpoint(ra.Status.Endpoint) == endpoint, err
}

// find returns the RemoteAgent that a Delegation names; nil if there is none that its namespace may use. An accepted
// task keeps its RemoteAgent: it is polled to its end, also after the permission to create tasks was withdrawn.
func (a *Agents) find(ctx context.Context, d *v1alpha1.Delegation) (*v1alpha1.RemoteAgent, error) {
	key := d.AgentKey()
	if !a.worksIn(key.Namespace) {
		return nil, nil
	}
	ra := &v1alpha1.RemoteAgent{}
	if err := a.Client.Get(ctx, key, ra); err != nil {
		return nil, client.IgnoreNotFound(err)
	}
	if d.Status.TaskID != "" {
		return ra, nil
	}
	if isAllowed, err := a.allows(ctx, ra, d.Namespace); err != nil || !isAllowed {
		return nil, err
	}
	return ra, nil
}

// worksEverywhere reports whether the manager works in all namespaces.
func (a *Agents) worksEverywhere() bool { return len(a.Namespaces) == 0 }

func (a *Agents) worksIn(namespace string) bool {
	return a.worksEverywhere() || slices.Contains(a.Namespaces, namespace)
}

// allows reports whether the Delegations of a namespace may use a RemoteAgent.
func (a *Agents) allows(ctx context.Context, ra *v1alpha1.RemoteAgent, namespace string) (bool, error) {
	if namespace == ra.Namespace {
		return true, nil
	}
	if from := ra.Spec.AllowedNamespaces.From; from != v1alpha1.NamespacesFromSelector {
		return from == v1alpha1.NamespacesFromAll, nil
	}
	// A manager of some namespaces may not list Namespaces, as the cache would.
	ns, err := a.getMetadata(ctx, "Namespace", types.NamespacedName{Name: namespace}, a.worksEverywhere())
	if apierrors.IsNotFound(err) || apierrors.IsForbidden(err) {
		return false, nil
	}
	selector, invalid := metav1.LabelSelectorAsSelector(ra.Spec.AllowedNamespaces.Selector) // inspect reports it
	return err == nil && invalid == nil && selector.Matches(labels.Set(ns.Labels)), err
}

// getMetadata reads the metadata of a core object, from the cache if its kind is watched.
func (a *Agents) getMetadata(
	ctx context.Context, kind string, name types.NamespacedName, isWatched bool,
) (*metav1.PartialObjectMetadata, error) {
	object := &metav1.PartialObjectMetadata{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: kind}}
	if isWatched {
		return object, a.Client.Get(ctx, name, object)
	}
	return object, a.Live.Get(ctx, name, object)
}

// isShared reports whether other namespaces may use a RemoteAgent.
func isShared(ra *v1alpha1.RemoteAgent) bool {
	from := ra.Spec.AllowedNamespaces.From
	return from == v1alpha1.NamespacesFromAll || from == v1alpha1.NamespacesFromSelector
}

// explainNotFound is the view of a RemoteAgent that doesn't exist, or that the namespace may not use. The two look the
// same, so that a namespace can't find out which RemoteAgents exist.
func (a *Agents) explainNotFound(d *v1alpha1.Delegation) agentView {
	key := d.AgentKey()
	remedy := fmt.Sprintf("if the name is wrong, create the Delegation again after: kubectl delete delegation -n %s %s",
		d.Namespace, d.Name)
	v := agentView{Agent: outbox.Agent{Problem: &outbox.Problem{Reason: v1alpha1.ReasonAgentNotFound}}}
	v.Problem.Message = fmt.Sprintf(
		"spec.agentRef: RemoteAgent %q is not in namespace %s. Create it, and the message is sent; %s",
		key.Name, key.Namespace, remedy)
	if d.UsesForeignAgent() {
		v.Problem.Message = fmt.Sprintf("spec.agentRef: namespace %s has no RemoteAgent %q that namespace %s may use. "+
			"When it exists and its owner allows %s in its spec.allowedNamespaces, the message is sent; %s",
			key.Namespace, key.Name, d.Namespace, d.Namespace, remedy)
		if !a.worksEverywhere() {
			v.recheck = unwatchedRetry
		}
	}
	return v
}
