// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// pacingScenarios pin how soon the operator acts, and how often it calls. Random schedules check neither.
var pacingScenarios = map[string]scenario{
	"a job is sent at once": {
		agent:     listsAllTasks,
		play:      func(s *sim) { s.apply("a") },
		after:     time.Second,
		want:      []string{"Submitted/Working"},
		wantTasks: 1,
	},
	"refused connections are retried with a backoff": {
		play: func(s *sim) {
			s.failSends(1000, sendConnectionRefused)
			s.apply("a")
		},
		after:     10 * time.Minute,
		want:      []string{"Sending/AgentUnreachable"},
		wantCalls: map[wire.Operation][2]int{wire.SendMessage: {24, 40}},
	},
	"replays have a backoff": {
		agent: deduplicates,
		play: func(s *sim) {
			s.failSends(1000, sendUnavailable)
			s.apply("a")
		},
		after:     10 * time.Minute,
		want:      []string{"Sending/AgentError"},
		wantCalls: map[wire.Operation][2]int{wire.SendMessage: {24, 40}},
	},
	"failing lookups have a backoff": {
		agent: func(agent *agentPlan) {
			listsSomeTasks(agent)
			agent.listing = listFailing
		},
		play:      func(s *sim) { s.apply("a") },
		after:     10 * time.Minute,
		want:      []string{"Pending/AgentError"},
		wantCalls: map[wire.Operation][2]int{wire.ListTasks: {24, 40}},
	},
	"a lost response is Unknown after half a minute if the agent can't be asked": {
		play: func(s *sim) {
			s.failSends(1, sendConnectionReset)
			s.apply("a")
		},
		after:     31 * time.Second,
		want:      []string{"Unknown/OutcomeUnknown"},
		wantTasks: 1,
	},
	"an Unknown message is seldom looked up": {
		agent: listsSomeTasks,
		play: func(s *sim) {
			s.failSends(1, sendUnavailable)
			s.apply("a")
		},
		want:      []string{"Unknown/OutcomeUnknown"},
		wantCalls: map[wire.Operation][2]int{wire.ListTasks: {10, 25}},
	},
	"a cancellation reaches the agent at once": {
		play: func(s *sim) {
			s.start("a")
			s.server.edit(0, func(d *v1alpha1.Delegation) { d.Spec.Cancel = true })
		},
		after:     time.Second,
		want:      []string{"Canceled/Canceled"},
		wantTasks: 1,
		wantCalls: map[wire.Operation][2]int{wire.CancelTask: {1, 1}},
	},
}
