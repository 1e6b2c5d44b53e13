// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package interop

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// column is an SDK with a protocol binding.
type column struct {
	name string
	kind Kind
	// binding is set explicitly in the RemoteAgent, except for JSON-RPC, which the operator picks from the card.
	binding string
	// proxied is true if a deduplicating proxy is in front of the agent.
	proxied bool
}

var columns = []*column{
	{name: "JS JSON-RPC", kind: JS, binding: "JSONRPC"},
	{name: "JS HTTP+JSON", kind: JS, binding: "HTTP+JSON"},
	{name: "JS 0.3 JSON-RPC", kind: JSv0, binding: "JSONRPC"},
	{name: "Go JSON-RPC", kind: Go, binding: "JSONRPC"},
	{name: "Go HTTP+JSON", kind: Go, binding: "HTTP+JSON"},
	{name: "Go gRPC", kind: Go, binding: "GRPC"},
	{name: "proxied JS JSON-RPC", kind: JS, binding: "JSONRPC", proxied: true},
	{name: "proxied JS HTTP+JSON", kind: JS, binding: "HTTP+JSON", proxied: true},
	{name: "proxied JS 0.3 JSON-RPC", kind: JSv0, binding: "JSONRPC", proxied: true},
	{name: "proxied Go JSON-RPC", kind: Go, binding: "JSONRPC", proxied: true},
	{name: "proxied Go HTTP+JSON", kind: Go, binding: "HTTP+JSON", proxied: true},
}

// id is the column's name as a part of the names of objects.
func (c *column) id() string {
	return strings.NewReplacer(" ", "-", "+", "-", ".", "-").Replace(strings.ToLower(c.name))
}

// Suffixes of each column's RemoteAgents: plain; behind a relay that loses responses; with short timeouts; and three
// that rarely poll, with streams, with pushes, and with neither.
const (
	direct   = ""
	lossy    = "-lossy"
	hasty    = "-hasty"
	streamed = "-streamed"
	pushed   = "-pushed"
	silent   = "-silent"
)

// seldom is a poll interval that is longer than any test waits.
const seldom = 10 * time.Minute

// modes are the update modes of the RemoteAgents that rarely poll.
var modes = map[string]v1alpha1.UpdateMode{
	streamed: v1alpha1.UpdatesSubscribe, pushed: v1alpha1.UpdatesPush, silent: v1alpha1.UpdatesPoll,
}

// bench is one column with its agent and its RemoteAgents.
type bench struct {
	*column
	space *harness.Space
	agent *Agent
}

// newBench starts the column's agent and describes it to the operator.
func newBench(t *testing.T, s *harness.Space, c *column) *bench {
	t.Helper()
	b := &bench{column: c, space: s.In(t), agent: Start(t, c.kind)}
	base := b.agent.URL
	if c.proxied {
		base = StartProxy(t, base)
	}
	b.create(b.described(direct, base))
	soon := b.described(hasty, base)
	soon.AttemptTimeout(6*time.Second).Lookup(v1alpha1.LookupBestEffort, time.Second)
	b.create(soon)
	for suffix, mode := range modes {
		n := b.described(suffix, base)
		n.Mode(mode).Poll(seldom, seldom)
		b.create(n)
	}
	if c.binding == "GRPC" {
		b.create(b.given(lossy, startGRPCRelay(t, b.agent.Interface(c.binding).URL, loseFirst())))
	} else {
		b.create(b.described(lossy, harness.StartRelay(t, base, nil, loseFirst()).URL))
	}
	return b
}

// described returns a RemoteAgent that reads the card at base. If the card would select another binding or bypass a
// relay, it gets an explicit interface instead.
func (b *bench) described(suffix, base string) *namedAgent {
	if b.binding == "JSONRPC" && (b.proxied || base == b.agent.URL) {
		return &namedAgent{b.space.RemoteAgent(base), b.id() + suffix}
	}
	return b.given(suffix, base)
}

// given returns a RemoteAgent with the column's interface at base. Direct gRPC keeps the port from the card.
func (b *bench) given(suffix, base string) *namedAgent {
	i := b.agent.Interface(b.binding)
	if b.binding != "GRPC" || base != b.agent.URL {
		u, err := url.Parse(i.URL)
		if err != nil {
			b.agent.t.Fatal(err)
		}
		i.URL = base + u.Path
	}
	return &namedAgent{b.space.RemoteAgent("").With(func(spec *v1alpha1.RemoteAgentSpec) {
		spec.CardURL, spec.Interfaces = "", []v1alpha1.AgentInterface{i}
	}), b.id() + suffix}
}

// namedAgent is a RemoteAgent with a name of its own.
type namedAgent struct {
	*harness.RemoteAgentBuilder
	name string
}

func (b *bench) create(n *namedAgent) {
	ra := n.Build()
	ra.Name = n.name
	switch {
	case !b.proxied:
		ra.Spec.Contract.Deduplication = &v1alpha1.Deduplication{Mode: v1alpha1.DeduplicationNone}
	case ra.Spec.CardURL == "": // the operator doesn't read the proxy's card
		n.Deduplicates()
		ra.Spec.Contract = n.Build().Spec.Contract
	}
	b.space.Create(ra)
}

// in returns the bench as a subtest uses it.
func (b *bench) in(t *testing.T) *bench {
	return &bench{column: b.column, space: b.space.In(t), agent: b.agent}
}

// name makes the name of a flow's object, which is its messageId too.
func (b *bench) name(what string) string { return b.id() + "-" + what }
