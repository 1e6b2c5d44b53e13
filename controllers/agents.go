// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent"
	"github.com/delegation-dev/delegation-operator/internal/auth"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
)

// unwatchedRetry is how soon to look again at something whose change isn't watched: a Secret that the operator may only get, or the labels of a
// Namespace for a manager that works in some namespaces only.
const unwatchedRetry = time.Minute

// Agents knows how to call the agents that RemoteAgents describe, and who may use them. It keeps their clients for the connections. A client is made
// again if its RemoteAgent, Secret or ConfigMap changed.
type Agents struct {
	// Client reads from the cache. Live reads Namespaces and Secrets that the cache may not list from the API server.
	Client client.Reader
	Live   client.Reader
	// Credentials reads Secrets, and keeps issued tokens and published keys.
	Credentials *auth.Keeper
	// UnwatchedSecrets says that the operator may get single Secrets but not watch them.
	UnwatchedSecrets bool
	// Egress says where connections may go; nil for the defaults.
	Egress *auth.Policy
	// Namespaces are those that the manager works in; empty for all.
	Namespaces []string
	Slots      *Slots
	// Now is the clock of the deadlines in journals; nil for time.Now.
	Now func() time.Time

	// responseMemory bounds what the large responses of all agents take.
	responseMemory agent.ResponseMemory

	mu      sync.Mutex
	clients map[types.UID]*agentClient
	// noPush has the agents that refused push notifications, with the version of the RemoteAgent and its card.
	noPush map[types.UID]string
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
	limits     Limits
	updates    v1alpha1.Updates
	// streams says that the agent streams the changes of tasks, and pushes that it may push them.
	streams, pushes bool
	// version names the RemoteAgent and its card.
	version string
	// recheck is how soon to look again although no change is watched; zero for never.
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
	if p := v.Problem; p != nil && d.UsesForeignAgent() { // the objects around a RemoteAgent, such as its Secret, are its owner's
		key := d.AgentKey()
		v.Problem = &outbox.Problem{Reason: p.Reason, Transient: p.Transient, Message: fmt.Sprintf(
			"RemoteAgent %q in namespace %s can't be used now (%s): its conditions tell its owner why", key.Name, key.Namespace, p.Reason)}
	}
	if v.Problem == nil {
		v.Problem = findMissingExtension(ra, d)
	}
	return v, err
}

func (a *Agents) viewOf(ctx context.Context, ra *v1alpha1.RemoteAgent, d *v1alpha1.Delegation) (agentView, error) {
	// The deletion of a RemoteAgent waits for its tasks. A reply is let through, since such a task may wait for nothing else.
	if ra.DeletionTimestamp != nil && d.Spec.Continues == nil && !controllerutil.ContainsFinalizer(d, v1alpha1.DeliveryFinalizer) {
		return agentView{Agent: outbox.Agent{Problem: &outbox.Problem{
			Reason: "AgentNotFound", Message: fmt.Sprintf("RemoteAgent %q in namespace %s is being deleted", ra.Name, ra.Namespace),
		}}}, nil
	}
	v := a.readContract(ra)
	isLeaving := d.DeletionTimestamp != nil || ra.DeletionTimestamp != nil
	ready := meta.FindStatusCondition(ra.Status.Conditions, v1alpha1.ConditionReady)
	switch {
	case ready == nil || ra.Status.ObservedGeneration != ra.Generation:
		v.Problem = &outbox.Problem{Reason: "AgentNotReady", Message: fmt.Sprintf("RemoteAgent %q is being examined", ra.Name), Transient: true}
		return v, nil
	case ready.Status != metav1.ConditionTrue && isLeaving && a.useLastClient(ra, &v):
		return v, nil
	case ready.Status != metav1.ConditionTrue || ra.Status.Endpoint == nil:
		v.Problem = &outbox.Problem{Reason: ready.Reason, Message: fmt.Sprintf("RemoteAgent %q is not ready: %s", ra.Name, ready.Message)}
		return v, nil
	}
	v.Endpoint, v.Version = digestEndpoint(ra.Status.Endpoint), ra.Status.Endpoint.ProtocolVersion
	return v, a.connect(ctx, ra, &v, isLeaving)
}

// readContract copies what the RemoteAgent's owner promised and allows.
func (a *Agents) readContract(ra *v1alpha1.RemoteAgent) agentView {
	delivery, contract, card := ra.Spec.Delivery, ra.Spec.Contract, ra.Status.Card
	v := agentView{
		id: ra.UID, generation: ra.Generation, updates: ra.Spec.Updates,
		limits: Limits{InFlight: int(delivery.MaxInFlight), PerSecond: int(delivery.RequestsPerSecond)},
		Agent: outbox.Agent{
			Lookup: contract.TaskLookup.Mode, Settle: contract.TaskLookup.Settle.Duration, AttemptTimeout: delivery.AttemptTimeout.Duration,
			NamesContexts:     contract.ContextID == v1alpha1.ContextIDServer,
			TakesWhileWorking: contract.WhileWorking == v1alpha1.WhileWorkingSend,
			NeedsFourEyes:     ra.Spec.FourEyes,
			IsShared:          isOpenToOthers(ra), Identity: outbox.Identity(auth.Identify(ra)),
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
	a.mu.Lock()
	defer a.mu.Unlock()
	v.pushes = v.pushes && a.noPush[ra.UID] != v.version
	return v
}

// connect gives the view its client.
func (a *Agents) connect(ctx context.Context, ra *v1alpha1.RemoteAgent, v *agentView, isLeaving bool) error {
	credentials, problem, err := a.versionCredentials(ctx, ra)
	v.recheck = a.recheck(problem)
	if problem != nil && isLeaving && a.useLastClient(ra, v) {
		return nil
	}
	if err != nil || problem != nil {
		v.Problem = problem
		return err
	}
	v.Credentials = credentials
	version := fmt.Sprintf("%s/%d/%s/%t/%s", v.Endpoint, ra.Generation, credentials, v.Deduplicates, v.Version)
	version += fmt.Sprint(listActiveExtensions(ra))
	a.mu.Lock()
	held := a.clients[ra.UID]
	a.mu.Unlock()
	if held != nil && held.version == version {
		v.client = held.Client
		return nil
	}
	made, problem, err := a.newClient(ctx, ra, v.Deduplicates)
	v.recheck = a.recheck(problem)
	if err != nil || problem != nil {
		v.Problem = problem
		return err
	}
	v.client, err = a.share(ra.UID, held, &agentClient{Client: made, version: version, endpoint: v.Endpoint})
	return err
}

// errAgentChanged says that another worker made a client of another version of a RemoteAgent concurrently.
var errAgentChanged = errors.New("the RemoteAgent or its Secret changed while its client was made")

// share keeps a client for all workers, in place of the one that was held before, and returns the one to use. If several workers make a client
// concurrently, the first one counts: a worker with another one would use a client that is closed when the next replaces it.
func (a *Agents) share(uid types.UID, before, made *agentClient) (*agent.Client, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	held := a.clients[uid]
	if held != before && held != nil {
		made.Close()
		if held.version != made.version {
			return nil, errAgentChanged
		}
		return held.Client, nil
	}
	if a.clients == nil {
		a.clients = map[types.UID]*agentClient{}
	}
	if held != nil {
		held.Close()
	}
	a.clients[uid] = made
	return made.Client, nil
}

// useLastClient gives the view the client that was made while the Secret existed: a namespace that is deleted loses its Secrets before its tasks are
// canceled. It reports false if that client leads to another endpoint, or if the keys of the card may be what is missing.
func (a *Agents) useLastClient(ra *v1alpha1.RemoteAgent, v *agentView) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	held := a.clients[ra.UID]
	isUnverified := ra.Spec.Verification != nil && ra.DeletionTimestamp == nil
	if held == nil || ra.Status.Endpoint == nil || isUnverified || held.endpoint != digestEndpoint(ra.Status.Endpoint) {
		return false
	}
	v.client, v.Endpoint = held.Client, held.endpoint
	return true
}

func (a *Agents) newClient(ctx context.Context, ra *v1alpha1.RemoteAgent, deduplicates bool) (*agent.Client, *outbox.Problem, error) {
	creds, err := a.Credentials.For(ctx, ra)
	if problem := explainAuth(err); problem != nil {
		return nil, problem, nil
	}
	if err != nil {
		return nil, nil, err
	}
	c, err := agent.New(agent.Config{
		Network: a.network(creds.TLS), Interface: *ra.Status.Endpoint, Authorize: creds.Authorize, Renew: creds.Renew, Deduplicates: deduplicates,
		Namespace: ra.Namespace, Memory: &a.responseMemory, Now: a.Now,
		Extensions: listActiveExtensions(ra),
	})
	if err != nil {
		return nil, &outbox.Problem{Reason: "EndpointUnusable", Message: agent.CleanLine(err.Error())}, nil
	}
	return c, nil, nil
}

func listActiveExtensions(ra *v1alpha1.RemoteAgent) []string {
	if ra.Status.Card == nil {
		return nil
	}
	return ra.Status.Card.ActiveExtensions
}

// network makes connections only where the egress policy allows them.
func (a *Agents) network(trust *tls.Config) agent.Network {
	return agent.Network{DialContext: a.Egress.DialContext, TLS: trust}
}

// versionCredentials names what the agent's credentials are made from, by the resourceVersions of the objects that they are read from.
func (a *Agents) versionCredentials(ctx context.Context, ra *v1alpha1.RemoteAgent) (string, *outbox.Problem, error) {
	var versions []string
	for _, ref := range auth.References(ra) {
		object := &metav1.PartialObjectMetadata{}
		object.SetGroupVersionKind(corev1.SchemeGroupVersion.WithKind(ref.Kind))
		reader := a.Client
		if a.UnwatchedSecrets && ref.Kind == auth.KindSecret {
			reader = a.Live
		}
		err := reader.Get(ctx, types.NamespacedName{Namespace: ra.Namespace, Name: ref.Name}, object)
		switch {
		case apierrors.IsNotFound(err):
			return "", explainAuth(a.Credentials.Explain(ra, ref, auth.ErrNotFound)), nil
		case apierrors.IsForbidden(err) && ref.Kind == auth.KindSecret:
			return "", explainAuth(a.Credentials.Explain(ra, ref, auth.ErrUnreadable)), nil
		case err != nil:
			return "", nil, err
		}
		versions = append(versions, object.ResourceVersion)
	}
	return strings.Join(versions, "/"), nil, nil
}

// recheck is how soon to look again at a problem with a Secret; zero if its change is watched.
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
	delete(a.noPush, uid)
	if held := a.clients[uid]; held != nil {
		held.Close()
		delete(a.clients, uid)
	}
}

// digestEndpoint names an endpoint without its text, which may have secrets in its query.
func digestEndpoint(e *v1alpha1.AgentInterface) string {
	sum := sha256.Sum256([]byte(e.URL + "\n" + e.ProtocolBinding + "\n" + e.Tenant))
	return "sha256:" + hex.EncodeToString(sum[:16])
}

// leadsTo reports whether a Delegation's RemoteAgent leads to an endpoint now.
func (a *Agents) leadsTo(ctx context.Context, d *v1alpha1.Delegation, endpoint string) (bool, error) {
	ra, err := a.find(ctx, d)
	return ra != nil && ra.Status.Endpoint != nil && digestEndpoint(ra.Status.Endpoint) == endpoint, err
}

// find returns the RemoteAgent that a Delegation names; nil if there is none that its namespace may use. An accepted task keeps its RemoteAgent: it is
// polled to its end, also after the permission to create tasks was withdrawn.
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
	switch ra.Spec.AllowedNamespaces.From {
	case v1alpha1.NamespacesFromAll:
		return true, nil
	case v1alpha1.NamespacesFromSelector:
		selector, err := metav1.LabelSelectorAsSelector(ra.Spec.AllowedNamespaces.Selector)
		if err != nil {
			return false, nil //nolint:nilerr // the RemoteAgent's conditions say so
		}
		set, err := a.readLabels(ctx, namespace)
		return set != nil && selector.Matches(set), err
	}
	return false, nil
}

// readLabels returns the labels of a namespace; nil if they may not be read, or if it doesn't exist.
func (a *Agents) readLabels(ctx context.Context, namespace string) (labels.Set, error) {
	reader := a.Client
	if !a.worksEverywhere() {
		reader = a.Live // a cache would have to list all Namespaces
	}
	ns := &metav1.PartialObjectMetadata{}
	ns.SetGroupVersionKind(corev1.SchemeGroupVersion.WithKind("Namespace"))
	switch err := reader.Get(ctx, types.NamespacedName{Name: namespace}, ns); {
	case apierrors.IsNotFound(err), apierrors.IsForbidden(err):
		return nil, nil
	case err != nil:
		return nil, err
	}
	if ns.Labels == nil {
		return labels.Set{}, nil
	}
	return ns.Labels, nil
}

// isOpenToOthers reports whether other namespaces may use a RemoteAgent.
func isOpenToOthers(ra *v1alpha1.RemoteAgent) bool {
	from := ra.Spec.AllowedNamespaces.From
	return from == v1alpha1.NamespacesFromAll || from == v1alpha1.NamespacesFromSelector
}

// explainNotFound is the view of a RemoteAgent that doesn't exist, or that the namespace may not use. The two look the same, so that a namespace can't find out which RemoteAgents exist.
func (a *Agents) explainNotFound(d *v1alpha1.Delegation) agentView {
	key := d.AgentKey()
	remedy := fmt.Sprintf("if the name is wrong, create the Delegation again after: kubectl delete delegation -n %s %s", d.Namespace, d.Name)
	v := agentView{Agent: outbox.Agent{Problem: &outbox.Problem{Reason: "AgentNotFound", Message: fmt.Sprintf(
		"spec.agentRef: RemoteAgent %q is not in namespace %s. Create it, and the message is sent; %s", key.Name, key.Namespace, remedy)}}}
	if d.UsesForeignAgent() {
		v.Problem.Message = fmt.Sprintf("spec.agentRef: namespace %s has no RemoteAgent %q that namespace %s may use. When it exists and its owner allows %s in its "+
			"spec.allowedNamespaces, the message is sent; %s", key.Namespace, key.Name, d.Namespace, d.Namespace, remedy)
		if !a.worksEverywhere() {
			v.recheck = unwatchedRetry
		}
	}
	return v
}
