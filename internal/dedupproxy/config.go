// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy

import (
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

// Lookup specifies what it proves when a search of the agent's tasks doesn't find a message.
type Lookup string

// The lookup modes.
const (
	LookupNone          Lookup = "none"          // the proxy doesn't search
	LookupBestEffort    Lookup = "best-effort"   // a missing task proves nothing
	LookupAuthoritative Lookup = "authoritative" // a task that is missing after Config.ConsistencyDelay doesn't exist
)

// Config configures a Proxy. The flags of cmd/dedup-proxy supply the defaults. URLs must not end with a slash.
type Config struct {
	// Transport makes the requests to the agent. Messages use a clone of it without keep-alive.
	Transport *http.Transport
	// Table stores the outcome of each message.
	Table *dedup.Table
	// Registry receives the proxy's metrics.
	Registry prometheus.Registerer
	// Principal returns the authenticated name of a request's sender.
	Principal func(*http.Request) (string, error)

	// Upstream is the agent's base URL.
	Upstream *url.URL
	// AgentURLs are additional base URLs that the agent uses in its card and redirects.
	AgentURLs []*url.URL
	// PublicURL is the proxy's base URL. If nil, it is derived from each request.
	PublicURL *url.URL
	// RESTPaths are the paths of the HTTP+JSON interfaces under Upstream. If nil, they are read from the agent card.
	RESTPaths []string

	// Lookup specifies how to recover a message that is in doubt.
	Lookup Lookup
	// ConsistencyDelay is the maximum time from sending a message until the agent lists its task.
	ConsistencyDelay time.Duration
	// SendTimeout limits the wait for a message's response or first event, and how long a stream outlives its client.
	SendTimeout time.Duration
	// DrainTasks limits Proxy.Drain, and how long a task delays it while nobody polls the task or answers its question.
	// If it is 0, the proxy tracks no tasks.
	DrainTasks time.Duration

	// MaxRequest is the maximum size of a request body, in bytes.
	MaxRequest int64
	// MaxResponse is the maximum size of a buffered response, in bytes.
	MaxResponse int64

	// Namespaces are those for whose RemoteAgents the operator may call. If there are none, it may call for any.
	Namespaces []string

	// TrustedProxies are the peers that may set X-Forwarded-* and PrincipalHeader.
	TrustedProxies []netip.Prefix
	// PrincipalHeader is the header in which a trusted proxy identifies the sender, if any.
	PrincipalHeader string
}

// IsTrusted reports whether a request comes from one of the TrustedProxies.
func (c *Config) IsTrusted(r *http.Request) bool {
	peer, _ := netip.ParseAddrPort(r.RemoteAddr) // no prefix contains an invalid address
	return slices.ContainsFunc(c.TrustedProxies, func(p netip.Prefix) bool { return p.Contains(peer.Addr().Unmap()) })
}

// servesNamespace reports whether a request is made for one of the Namespaces. A request that names none isn't the
// operator's. Its client could name any, so only a NetworkPolicy or credentials can keep that client out.
func (c *Config) servesNamespace(r *http.Request) bool {
	digest := r.Header.Get(egress.NamespaceHeader)
	if digest == "" || len(c.Namespaces) == 0 {
		return true
	}

	return slices.ContainsFunc(c.Namespaces, func(name string) bool { return egress.NamespaceDigest(name) == digest })
}
