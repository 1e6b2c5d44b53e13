// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package interop

import (
	"fmt"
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

// The suffixes of each column's RemoteAgents.
const (
	direct    = ""
	lossy     = "-lossy"     // behind a relay that loses responses
	impatient = "-impatient" // with short timeouts
	streamed  = "-streamed"  // polls rarely, and subscribes to tasks
	pushed    = "-pushed"    // polls rarely, and receives push notifications
	silent    = "-silent"    // polls rarely, and gets no hints
)

// rarePoll is a poll interval that is longer than any test waits.
const rarePoll = 10 * time.Minute

// modes are the update modes of the RemoteAgents that rarely poll.
var modes = map[string]v1alpha1.UpdateMode{
	streamed: v1alpha1.UpdatesSubscribe,
	pushed:   v1alpha1.UpdatesPush,
	silent:   v1alpha1.UpdatesPoll,
}

// bench is one column with its agent and its RemoteAgents.
type bench struct {
	*column
	space *harness.Space
	agent *Agent
}

// newBench starts the column's agent and creates its RemoteAgents.
func newBench(t *testing.T, s *harness.Space, c *column) *bench {
	t.Helper()

	b := &bench{column: c, space: s.In(t), agent: Start(t, c.kind)}
	base := b.agent.URL
	if c.proxied {
		base = StartProxy(t, base)
	}

	b.createAgent(direct, b.agentAt(base))
	b.createAgent(impatient, b.agentAt(base).AttemptTimeout(6*time.Second).Lookup(v1alpha1.LookupBestEffort, time.Second))
	for suffix, mode := range modes {
		b.createAgent(suffix, b.agentAt(base).Mode(mode).Poll(rarePoll, rarePoll))
	}

	if c.binding == "GRPC" {
		b.createAgent(lossy, b.agentWithInterface(startGRPCRelay(t, b.agent.Interface(c.binding).URL, loseFirst())))
	} else {
		b.createAgent(lossy, b.agentAt(loseResponses(t, base)))
	}
	return b
}

// agentAt returns a RemoteAgent that reads the card at base. If the card would select another binding or bypass a
// relay, it gets an explicit interface instead.
func (b *bench) agentAt(base string) *harness.RemoteAgentBuilder {
	cardLeadsToBase := b.proxied || base == b.agent.URL
	if b.binding == "JSONRPC" && cardLeadsToBase {
		return b.space.RemoteAgent(base)
	}
	return b.agentWithInterface(base)
}

// agentWithInterface returns a RemoteAgent with the column's interface at base. Direct gRPC keeps the port from the card.
func (b *bench) agentWithInterface(base string) *harness.RemoteAgentBuilder {
	endpoint := b.agent.Interface(b.binding)
	isDirectGRPC := b.binding == "GRPC" && base == b.agent.URL
	if !isDirectGRPC {
		cardURL, err := url.Parse(endpoint.URL)
		must(b.agent.t, err)
		endpoint.URL = base + cardURL.Path
	}

	return b.space.RemoteAgent("").With(func(spec *v1alpha1.RemoteAgentSpec) {
		spec.CardURL = ""
		spec.Interfaces = []v1alpha1.AgentInterface{endpoint}
	})
}

// createAgent creates one of the column's RemoteAgents. Only a proxied one deduplicates.
func (b *bench) createAgent(suffix string, builder *harness.RemoteAgentBuilder) {
	agent := builder.Build()
	agent.Spec.Contract.ReportsAllWork = nil // only its card may declare that
	agent.Name = b.id() + suffix

	switch {
	case !b.proxied:
		agent.Spec.Contract.Deduplication = &v1alpha1.Deduplication{Mode: v1alpha1.DeduplicationNone}
	case agent.Spec.CardURL == "": // the operator doesn't read the proxy's card
		agent.Spec.Contract = builder.Deduplicates().Build().Spec.Contract
	}

	b.space.Create(agent)
}

// in returns the bench as a subtest uses it.
func (b *bench) in(t *testing.T) *bench {
	return &bench{column: b.column, space: b.space.In(t), agent: b.agent}
}

// name returns the name of a flow's Delegation, which is also its messageId.
func (b *bench) name(what string) string { return b.id() + "-" + what }

// message returns a Delegation to one of the column's RemoteAgents.
func (b *bench) message(what, suffix, text string) *harness.DelegationBuilder {
	return b.address(b.space.Message(b.name(what), text), what, suffix)
}

// address sets a Delegation's RemoteAgent and messageId.
func (b *bench) address(d *harness.DelegationBuilder, what, suffix string) *harness.DelegationBuilder {
	return d.Agent(b.id() + suffix).MessageID(b.name(what))
}

// awaitEnd waits until a Delegation is finished or Unknown.
func (b *bench) awaitEnd(what string) *v1alpha1.Delegation {
	return b.space.Await(b.name(what), "to end", hasEnded)
}

// outcome describes how a message ended, and notes if the agent didn't receive and execute it exactly once.
func (b *bench) outcome(d *v1alpha1.Delegation) string {
	text := string(d.Status.Phase)
	if d.Status.RecoveredBy != "" {
		text += " by " + string(d.Status.RecoveredBy)
	}

	record := b.agent.Record(d.Spec.MessageID)
	exactlyOnce := record.Received == 1 && record.Executed == 1 && record.Bodies == 1
	if !exactlyOnce {
		text += fmt.Sprintf(", received %d times, executed %d times, %d bodies", record.Received, record.Executed, record.Bodies)
	}
	return text
}
