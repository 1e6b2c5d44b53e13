// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package agentpool owns all that the manager keeps for agents: clients, slots, polls, streams, push offers and the
// last contact. It also owns the budgets that keep one namespace or one agent from stopping the others; see budgets.go.
//
// Each reconcile of a Delegation gets its Agent from Pool.Connect, and makes all its calls through that Agent.
package agentpool

import (
	"context"
	"net"
	"net/url"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/clock"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/polls"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/push"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/admission"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/fair"
)

// UnwatchedRetry is how soon to recheck something whose change isn't watched: a Secret that the operator may only
// get, or the labels of a Namespace for a manager that works in some namespaces only.
const UnwatchedRetry = time.Minute

// Config is what a Pool works with.
type Config struct {
	// Client reads from the cache. Live reads Namespaces and Secrets that the cache may not list from the API server.
	Client    client.Reader
	APIReader client.Reader
	// Credentials reads Secrets, and keeps issued tokens and published keys.
	Credentials *auth.Provider
	// UnwatchedSecrets says that the operator may get single Secrets but not watch them.
	UnwatchedSecrets bool
	// Egress is nil for the default policy.
	Egress Egress
	// Namespaces are those that the manager works in; empty for all.
	Namespaces []string
	// Clock is the clock of the deadlines in journals.
	Clock clock.PassiveClock
	// MaxStreams is how many streams of task updates may be open concurrently.
	MaxStreams int
}

// Egress opens the connections to agents, if their addresses are allowed. *egress.Policy implements it.
type Egress interface {
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
	// Check returns the denial that a connection to a URL would get now.
	Check(ctx context.Context, u *url.URL) error
}

// Pool owns all that the manager keeps for agents. It is safe for concurrent use.
type Pool struct {
	Config
	// Polls plans when each open task is polled.
	Polls *polls.Planner
	// Places enforces each agent's spec.delivery.maxActiveTasks.
	Places admission.Pool
	// Push returns the address to which an agent may push the changes of a task. It is nil if push notifications are
	// off.
	Push push.Offer
	// EnqueueAgent enqueues a RemoteAgent after a delay. The RemoteAgent controller sets it.
	EnqueueAgent func(name types.NamespacedName, after time.Duration)

	responses                agentclient.ResponseMemory
	slots, writes, unwritten fair.Queue[types.NamespacedName]

	mu     sync.Mutex
	agents map[types.NamespacedName]*agentState
}

// New returns a Pool that knows no agent yet.
func New(c Config) *Pool {
	if c.Egress == nil {
		c.Egress = (*egress.Policy)(nil)
	}
	return &Pool{
		Config: c, agents: map[types.NamespacedName]*agentState{},
		Polls: &polls.Planner{Clock: c.Clock, MaxStreams: c.MaxStreams, MaxStreamsPerNamespace: maxStreamsPerNamespace},
	}
}

// Start implements manager.Runnable. The streams end with the manager.
func (p *Pool) Start(ctx context.Context) error { return p.Polls.Start(ctx) }

// ForgetDelegation drops all that the pool has for a Delegation that is finished or gone.
func (p *Pool) ForgetDelegation(name types.NamespacedName, uid types.UID) {
	p.Polls.Forget(uid)
	p.ReleaseSlot(name)
	p.ReleaseUnwritten(name)
}

// ForgetAgent drops all that the pool has for a deleted RemoteAgent. The UID is empty if the caller doesn't know it.
func (p *Pool) ForgetAgent(name types.NamespacedName, uid types.UID) {
	p.Credentials.Forget(uid)
	p.mu.Lock()
	defer p.mu.Unlock()
	if s := p.agents[name]; s != nil && (s.uid == uid || uid == "") {
		s.closeClient()
		delete(p.agents, name)
	}
}

// SecretHistory returns the credentials that an agent has seen lately. Its card may quote them, like its responses.
func (p *Pool) SecretHistory(ra *v1alpha1.RemoteAgent) *agentclient.SecretHistory {
	return &p.ensureState(ra).secrets
}

// ensureState returns the state of a RemoteAgent, and creates it if needed. It replaces the state of a deleted
// RemoteAgent that had the same name.
func (p *Pool) ensureState(ra *v1alpha1.RemoteAgent) *agentState {
	p.mu.Lock()
	defer p.mu.Unlock()
	name := client.ObjectKeyFromObject(ra)
	s := p.agents[name]
	if s != nil && s.uid == ra.UID {
		return s
	}
	if s != nil {
		s.closeClient()
	}
	s = &agentState{name: name, uid: ra.UID, pings: make(chan sharedPing, 1)}
	s.rate = fair.NewRate(int(ra.Spec.Delivery.RequestsPerSecond))
	s.pings <- sharedPing{}
	p.agents[name] = s
	return s
}

// agentState is what the manager keeps of one RemoteAgent between reconciles.
type agentState struct {
	name types.NamespacedName
	uid  types.UID
	rate *fair.Rate
	// secrets is kept here and not in the client, because each rotation of a Secret replaces the client.
	secrets agentclient.SecretHistory
	// pings holds the latest ping. Whoever has taken it out may make the next one.
	pings chan sharedPing

	mu     sync.Mutex
	client *agentClient
	// noPushVersion is the Agent.version at which the agent has refused push notifications.
	noPushVersion string
	contact       Health
}

// agentClient is kept for its connections. It is made again if its RemoteAgent, Secret or ConfigMap has changed.
type agentClient struct {
	*agentclient.Client
	// version identifies the inputs that the client was made from, and endpoint is the digest of its endpoint.
	version, endpoint string
}

func (s *agentState) getClient() *agentClient {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.client
}

// keepClient returns the client that all workers use. If several make the same version concurrently, the first stays.
func (s *agentState) keepClient(made *agentClient) *agentclient.Client {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch held := s.client; {
	case held != nil && held.version == made.version:
		made.Close()
		return held.Client
	case held != nil:
		held.Close()
	}
	s.client = made
	return made.Client
}

func (s *agentState) closeClient() {
	if held := s.getClient(); held != nil {
		held.Close()
	}
}
