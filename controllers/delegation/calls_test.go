// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

func TestErrorsMayQuoteAnyMessageOfTheTask(t *testing.T) {
	var plain, secret, replied, reply, refinement v1alpha1.Delegation
	refinement.Spec.Refines = []v1alpha1.DelegationReference{{Name: "first"}}
	secret.Spec.Message.Parts = []v1alpha1.Part{{ValueFrom: &v1alpha1.ValueSource{}}}
	reply.UID = "first"
	reply.Spec.Continues = &v1alpha1.QuestionReference{Name: "job"}
	replied.Status.Questions = []v1alpha1.Question{{Reply: &v1alpha1.Reply{UID: reply.UID}}}
	second := reply.DeepCopy()
	second.UID = "second"

	for _, c := range []struct {
		name   string
		d, job *v1alpha1.Delegation
		want   bool
	}{
		{"a plain job", &plain, nil, false},
		{"a job with valueFrom", &secret, nil, true},
		{"a job with a reply", &replied, nil, true},
		{"the first reply to a plain job", &reply, &replied, false},
		{"a later reply", second, &replied, true},
		{"a reply to a job with valueFrom", &reply, &secret, true},
		{"a refinement", &refinement, nil, true},
		{"a reply to a refinement", &reply, &refinement, true},
		{"a reply to a deleted job", &reply, nil, true},
	} {
		if got := mayQuoteValueFrom(c.d, record.Summarize(c.job)); got != c.want {
			t.Errorf("%s: got %t, want %t", c.name, got, c.want)
		}
	}
}

func TestErrorsAreConfidentialIfATenantCanReadThem(t *testing.T) {
	for name, c := range map[string]struct {
		agentNamespace string
		shared         bool
		want           bool
	}{
		"the owner of a private agent sees the whole error": {agentNamespace: "books"},
		"a tenant doesn't":                          {agentNamespace: "platform", shared: true, want: true},
		"a tenant whose access was revoked doesn't": {agentNamespace: "platform", want: true},
		"the owner of a shared agent doesn't":       {agentNamespace: "books", shared: true, want: true},
	} {
		t.Run(name, func(t *testing.T) {
			rc := &reconciliation{snapshot: snapshot{delegation: &v1alpha1.Delegation{}}}
			rc.delegation.Namespace = "books"
			rc.delegation.Spec.AgentRef.Namespace = c.agentNamespace
			rc.agent.Shared = c.shared

			for _, operation := range []wire.Operation{wire.Ping, wire.SendMessage} {
				if got := rc.hasConfidentialErrors(operation); got != c.want {
					t.Errorf("%s: got %t, want %t", operation, got, c.want)
				}
			}
		})
	}
}
