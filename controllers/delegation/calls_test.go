// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"errors"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/fixtures"
)

func TestErrorsMayQuoteAnyMessageOfTheTask(t *testing.T) {
	cases := map[string]struct {
		delegation *v1alpha1.Delegation
		// job is the Delegation that a reply continues.
		job  *v1alpha1.Delegation
		want bool
	}{
		"a plain job has no valueFrom to quote": {
			delegation: &v1alpha1.Delegation{},
		},
		"a job may quote its own valueFrom": {
			delegation: jobWithValueFrom(),
			want:       true,
		},
		"a job may quote its reply": {
			delegation: jobWithReply("first"),
			want:       true,
		},
		"the first reply to a plain job has no valueFrom to quote": {
			delegation: replyWithUID("first"),
			job:        jobWithReply("first"),
		},
		"a later reply may quote an earlier one": {
			delegation: replyWithUID("second"),
			job:        jobWithReply("first"),
			want:       true,
		},
		"a reply may quote the valueFrom of its job": {
			delegation: replyWithUID("first"),
			job:        jobWithValueFrom(),
			want:       true,
		},
		"a refinement may quote the job that it refines": {
			delegation: refiningJob(),
			want:       true,
		},
		"a reply to a refinement may quote the refined job": {
			delegation: replyWithUID("first"),
			job:        refiningJob(),
			want:       true,
		},
		"a reply may quote a job that was deleted": {
			delegation: replyWithUID("first"),
			want:       true,
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			if got := mayQuoteValueFrom(tc.delegation, record.Summarize(tc.job)); got != tc.want {
				t.Errorf("mayQuoteValueFrom() = %t, want %t", got, tc.want)
			}
		})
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

// The cache may not show yet that the job was canceled or deleted.
func TestReplyReadsItsJobFromTheAPIServerBeforeItsAttempt(t *testing.T) {
	c := newCluster(t)
	job := fixtures.Delegation(c.NewNamespace(), "")
	c.Create(job)
	c.NewAgent(job.Namespace, unusedURL, nil)
	agent, err := c.Agents.Connect(t.Context(), job)
	c.Must(err)

	reply := &reconciliation{managerCtx: t.Context(), permits: permits{budgets: c.Budgets}}
	reply.state = &delegationState{}
	reply.agent = agent
	reply.delegation = fixtures.Delegation(job.Namespace, "")
	reply.related.Job = record.Summarize(job.DeepCopy())

	if err := c.confirmJob(t.Context(), reply); err != nil {
		t.Fatalf("an unchanged job holds the reply back: %v", err)
	}

	job.Spec.Cancel = true
	c.Must(c.Admin.Update(t.Context(), job))
	c.expectNewDecisionInsteadOfSend(reply)
	if !reply.related.Job.Stopped {
		t.Error("the next decision doesn't see the cancellation")
	}

	c.Must(c.Admin.Delete(t.Context(), job))
	c.expectNewDecisionInsteadOfSend(reply)
	if reply.related.Job != nil {
		t.Error("the next decision doesn't see the deletion")
	}
}

// expectNewDecisionInsteadOfSend tries to send a message, and expects the reconciler to back out before it writes the journal.
func (c *cluster) expectNewDecisionInsteadOfSend(rc *reconciliation) {
	c.Helper()

	c.beforeWrite = func() error {
		c.Fatal("the attempt is written to the journal")
		return nil
	}
	rc.loadedAt = time.Now()

	err := c.performCall(c.Context(), rc, outbox.Call{Operation: wire.SendMessage})
	if !errors.Is(err, errDecideAgain) {
		c.Fatalf("got the error %v, want %v", err, errDecideAgain)
	}
}

func jobWithValueFrom() *v1alpha1.Delegation {
	d := &v1alpha1.Delegation{}
	d.Spec.Message.Parts = []v1alpha1.Part{{ValueFrom: &v1alpha1.ValueSource{}}}
	return d
}

func jobWithReply(uid types.UID) *v1alpha1.Delegation {
	d := &v1alpha1.Delegation{}
	d.Status.Questions = []v1alpha1.Question{{Reply: &v1alpha1.Reply{UID: uid}}}
	return d
}

func refiningJob() *v1alpha1.Delegation {
	d := &v1alpha1.Delegation{}
	d.Spec.Refines = []v1alpha1.DelegationReference{{Name: "first"}}
	return d
}

func replyWithUID(uid types.UID) *v1alpha1.Delegation {
	d := &v1alpha1.Delegation{}
	d.UID = uid
	d.Spec.Continues = &v1alpha1.QuestionReference{Name: "job"}
	return d
}
