// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package agentpool holds the manager's in-memory state for each RemoteAgent: its client, its rate limiter, its health,
// and the polls, streams and push notifications of its tasks.
//
// Each reconcile of a Delegation gets an Agent from Pool.Connect, and makes all its calls through that Agent.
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
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/ratelimit"
)

// UnwatchedRecheckInterval is how often to recheck an object that the manager can't watch: a Secret that it may only
// get, or a Namespace if the manager is restricted to some namespaces.
const UnwatchedRecheckInterval = time.Minute

// maxStreamsPerNamespace bounds the buffers for stream events, and leaves streams for other namespaces.
const maxStreamsPerNamespace = 100

// Config holds the dependencies and settings of a Pool.
type Config struct {
	// Client reads from the cache.
	Client client.Reader
	// APIReader reads the Namespaces and Secrets that the cache isn't allowed to list.
	APIReader client.Reader
	// Credentials reads Secrets, and caches issued tokens and published keys.
	Credentials *auth.Provider
	// UnwatchedSecrets is true if the operator may get individual Secrets, but not watch them.
	UnwatchedSecrets bool
	// Egress opens the connections to agents. If it is nil, the default policy applies.
	Egress Egress
	// Namespaces restricts the manager to these namespaces. Empty means all.
	Namespaces []string
	// Clock must be the clock by which the deadlines in journals are set.
	Clock clock.PassiveClock
	// MaxStreams is how many streams of task updates may be open concurrently.
	MaxStreams int
}

// Egress opens the connections to agents, if their addresses are allowed. *egress.Policy implements it.
type Egress interface {
	DialContext(ctx context.Context, network, address string) (net.Conn, error)
	// Check returns an error if a connection to the URL would be denied now.
	Check(ctx context.Context, u *url.URL) error
}

// Pool holds the state of all agents. It is safe for concurrent use.
type Pool struct {
	Config
	// Polls schedules the polls of unfinished tasks.
	Polls *polls.Planner
	// Push returns the address for a task's push notifications. It is nil if they are disabled.
	Push push.Offer
	// EnqueueAgent enqueues a RemoteAgent after a delay. The RemoteAgent controller sets it.
	EnqueueAgent func(name types.NamespacedName, after time.Duration)

	mu     sync.Mutex
	agents map[types.NamespacedName]*agentState
}

// agentState is the state of one RemoteAgent that outlives a reconcile.
type agentState struct {
	name    types.NamespacedName
	uid     types.UID
	limiter *ratelimit.Limiter
	// secrets isn't part of the client, because each rotation of a Secret replaces the client.
	secrets agentclient.SecretHistory

	pings      sharedCheck
	cardChecks sharedCheck

	mu     sync.Mutex
	client *cachedClient
	// pushRefusedAt is the Agent.revision at which the agent refused push notifications.
	pushRefusedAt string
	health        Health
	pingHistory   pingHistory
	store         storeRead
}

// New returns an empty Pool.
func New(config Config) *Pool {
	if config.Egress == nil {
		config.Egress = (*egress.Policy)(nil)
	}

	return &Pool{
		Config: config,
		Polls: &polls.Planner{
			Clock:                  config.Clock,
			MaxStreams:             config.MaxStreams,
			MaxStreamsPerNamespace: maxStreamsPerNamespace,
		},
		agents: map[types.NamespacedName]*agentState{},
	}
}

// Start implements manager.Runnable, so that the streams end with the manager.
func (p *Pool) Start(ctx context.Context) error {
	return p.Polls.Start(ctx)
}

// ForgetAgent drops the state of a deleted RemoteAgent. The UID is empty if the caller doesn't know it.
func (p *Pool) ForgetAgent(name types.NamespacedName, uid types.UID) {
	p.Credentials.Forget(uid)

	p.mu.Lock()
	defer p.mu.Unlock()

	state := p.agents[name]
	if state == nil {
		return
	}

	if uid == "" || uid == state.uid {
		state.closeClient()
		delete(p.agents, name)
	}
}

// SecretHistory returns the credentials that an agent has seen recently. Its card may echo them, as its responses may.
func (p *Pool) SecretHistory(ra *v1alpha1.RemoteAgent) *agentclient.SecretHistory {
	return &p.ensureState(ra).secrets
}

// NewCaller returns a caller for the requests that belong to no Delegation, such as those for the agent's card.
func (p *Pool) NewCaller(ra *v1alpha1.RemoteAgent) *ratelimit.Caller {
	return p.ensureState(ra).limiter.NewCaller(ra.Namespace)
}

// CountForeignRequest counts a request that another manager has made against an agent's rate limit.
func (p *Pool) CountForeignRequest(name types.NamespacedName) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if state := p.agents[name]; state != nil {
		state.limiter.CountForeignRequest()
	}
}

// ensureState returns the state of a RemoteAgent with its current rate limit, and creates the state if needed.
func (p *Pool) ensureState(ra *v1alpha1.RemoteAgent) *agentState {
	p.mu.Lock()
	defer p.mu.Unlock()

	name := client.ObjectKeyFromObject(ra)
	perMinute := int(ra.Spec.Delivery.RequestsPerMinute)

	state := p.agents[name]
	if state != nil && state.uid == ra.UID {
		state.limiter.SetLimit(perMinute)
		state.limiter.SetCanReplay(deduplicates(ra))
		return state
	}
	if state != nil { // the RemoteAgent was recreated
		state.closeClient()
	}

	state = &agentState{
		name:       name,
		uid:        ra.UID,
		limiter:    ratelimit.NewLimiter(perMinute),
		pings:      newSharedCheck(),
		cardChecks: newSharedCheck(),
	}
	state.limiter.SetCanReplay(deduplicates(ra))
	p.agents[name] = state

	return state
}

func deduplicates(ra *v1alpha1.RemoteAgent) bool {
	return ra.Status.Deduplication != nil && ra.Status.Deduplication.Mode == v1alpha1.DeduplicationMessageID
}
