// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package security

import (
	"testing"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// bank is a namespace with all policies, a manager, and an agent that asks before it pays.
type bank struct {
	*harness.Space
	t       *testing.T
	agent   *harness.ScriptedAgent
	manager *harness.Process

	// bob is an editor.
	bob client.Client
	// anna is an approver.
	anna client.Client
	// mallory has the roles that a test gives her.
	mallory client.Client
}

type bankOptions struct {
	switches     harness.Switches
	agentSpec    func(*v1alpha1.RemoteAgentSpec)
	malloryRoles []string
}

func newBank(t *testing.T, options bankOptions) *bank {
	t.Helper()

	s := cluster.Space(t)
	s.EnforceApproverPolicy()
	b := &bank{
		Space:   s,
		t:       t,
		agent:   harness.StartScriptedAgent(t, options.switches),
		manager: s.StartManager(),
		bob:     newUser(t, s, "bob", "edit"),
		anna:    newUser(t, s, "anna", "approver"),
		mallory: newUser(t, s, "mallory", options.malloryRoles...),
	}

	agent := s.RemoteAgent(b.agent.URL)
	if options.agentSpec != nil {
		agent = agent.With(options.agentSpec)
	}
	s.Create(agent.Build())

	return b
}

// payment is a job whose task asks "Pay?".
func (b *bank) payment(name, author string) *harness.DelegationBuilder {
	return b.Script(name, "now ask=Pay?").With(by(author))
}

// approval is a reply to the question that a job asks now.
func (b *bank) approval(name, job, author string) *harness.DelegationBuilder {
	return b.Reply(name, job, "Approve").With(by(author))
}

func (b *bank) create(user client.Client, builder *harness.DelegationBuilder) {
	b.t.Helper()

	d := builder.Build()
	if err := user.Create(b.t.Context(), d); err != nil {
		b.t.Fatalf("creating %s: %v", d.Name, err)
	}
}

// orphan deletes a job that asks, and leaves its task at the agent. The job has to be built with orphaning.
func (b *bank) orphan(job string) *v1alpha1.Delegation {
	b.t.Helper()

	d := b.AwaitPhase(job, v1alpha1.PhaseInputRequired)
	b.Delete(d)
	b.AwaitGone(d)
	return d
}

func orphaning(spec *v1alpha1.DelegationSpec) { spec.DeletionPolicy = v1alpha1.DeletionOrphan }

// in returns the bank for use in a subtest.
func (b *bank) in(t *testing.T) *bank {
	inner := *b
	inner.Space = b.In(t)
	inner.t = t
	return &inner
}
