// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

// A job is deleted with deletionPolicy Orphan while a reply is on its way. That reply completes. The task asks again,
// but no further reply is sent, since only the job knows the questions.
func TestTaskIsOrphanedDuringAReply(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	relay := harness.StartRelay(t, agent.URL, nil)
	s.StartManager()
	s.Create(s.RemoteAgent(relay.URL).Build(), orphan(s.Question("q")).Build())
	q := s.AwaitPhase("q", v1alpha1.PhaseInputRequired)
	held := relay.Hold()
	s.Create(s.Reply("first", "q", "perhaps").MessageID("m-1").Build())
	harness.AwaitClosed(t, held.Arrived, "the first reply to be on its way")
	s.Delete(q)
	s.AwaitGone(q)
	held.Forward(t)
	if d := s.AwaitReason("first", v1alpha1.ReasonCompleted); d.Status.TaskID != q.Status.TaskID {
		t.Errorf("%s; want task %s", harness.Describe(d), q.Status.TaskID)
	}
	s.Create(s.ReplyTo("second", "q", harness.AnyDigest, "approve").MessageID("m-2").Build())
	s.AwaitReason("second", v1alpha1.ReasonWaitingForObjects, "spec.continues")
	agent.Require("m-1", 1, 0)
	agent.Require("m-2", 0, 0)
}

func orphan(b *harness.DelegationBuilder) *harness.DelegationBuilder {
	return b.With(func(spec *v1alpha1.DelegationSpec) { spec.DeletionPolicy = v1alpha1.DeletionOrphan })
}
