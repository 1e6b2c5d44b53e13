// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestAJobWithAStartTime(t *testing.T) {
	t.Parallel()
	const (
		start  = "2130-01-07T02:00:00Z"
		create = "create x --agent finance --text Hello --not-before "
	)
	s := cluster.Space(t)
	s.StartManager()
	s.Create(s.RemoteAgent(harness.StartInstantAgent(t, harness.AnswerMessage)).Build())
	requireOutput(t, s, create+start, exitSuccess, "x created", "x starts on")
	s.AwaitReason("x", v1alpha1.ReasonWaitingForStart)

	t.Run("get and describe say when it starts", func(t *testing.T) {
		expectOutput(t, s.In(t), "get", exitSuccess, "WaitingForStart", "starts at "+start)
		expectOutput(t, s.In(t), "describe x", exitSuccess, "WaitingForStart", "starts at "+start, "starts by itself")
	})

	t.Run("a repetition says that it doesn't move the start", func(t *testing.T) {
		expectOutput(t, s.In(t), create+"1h", exitSuccess, "x unchanged", "keeps its start time")
	})

	t.Run("a copy keeps the start", func(t *testing.T) {
		s := s.In(t)

		expectOutput(t, s, "create copy --from x", exitSuccess, "copy starts on")

		assert.Equal(t, "notBefore", s.Get("copy").Spec.NotBefore, s.Get("x").Spec.NotBefore)
	})

	t.Run("--wait outlasts the grace period of a blocked job", func(t *testing.T) {
		expectOutput(t, s.In(t), "create soon --agent finance --text Hello --not-before 8s --wait", exitSuccess, "Completed")
	})
}
