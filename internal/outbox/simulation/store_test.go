// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"strconv"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// This file is an agent that loses its store, and whose card shows that.

// storeRestartTime is how long the agent accepts no message after the loss. It outlasts the calls between a read of the card and the
// replay that relies on it, because no client can notice a loss in between.
const storeRestartTime = 3 * time.Minute

func storeID(store int) string { return "store-" + strconv.Itoa(store) }

// loseStore restarts the agent without its messages and tasks. The RemoteAgent shows the new store only after its next discovery.
func (s *sim) loseStore() {
	agent := s.agents[0]
	agent.store++
	agent.restartedAt = s.now().Add(storeRestartTime)
	s.trace("agent", "", "restarts with the empty %s", storeID(agent.store))

	agent.unresolved = nil
	for _, acceptance := range agent.accepted {
		acceptance.forgotten = true
	}
	for _, task := range agent.tasks {
		task.gone = true
	}
	s.extend()
	s.wakeDormantPolls()

	s.after(s.between(time.Second, 10*time.Minute), func() {
		s.editRemoteAgent(func(remote *remoteAgentSettings) { remote.store = agent.store })
	})
}

func namesStore(agent *agentPlan) {
	deduplicates(agent)
	agent.namesStore = true
}

var storeScenarios = map[string]scenario{
	"a lost response is replayed at the same store": {
		agent: namesStore,
		play: func(s *sim) {
			s.failSends(1, sendConnectionReset)
			s.start("a")
		},
		want:      []string{"Working/Working"},
		wantTasks: 1,
		wantCalls: map[wire.Operation][2]int{wire.SendMessage: {2, 2}},
	},
	"a message isn't replayed at another store": {
		agent: namesStore,
		play: func(s *sim) {
			s.crashWhileSending()
			s.loseStore()
			s.restartAfter(storeRestartTime)
		},
		want:      []string{"Unknown/OutcomeUnknown"},
		wantTasks: 1,
		wantCalls: map[wire.Operation][2]int{wire.SendMessage: {1, 1}},
	},
	"a lookup at another store proves nothing": {
		agent: func(agent *agentPlan) {
			listsAllTasks(agent)
			agent.namesStore = true
		},
		play: func(s *sim) {
			s.crashWhileSending()
			s.loseStore()
			s.restartAfter(storeRestartTime)
		},
		want:      []string{"Unknown/OutcomeUnknown"},
		wantTasks: 1,
	},
	"a reply isn't replayed at another store": {
		agent: namesStore,
		play: func(s *sim) {
			s.start("a")
			s.moveTask(v1alpha1.TaskStateInputRequired)
			s.reply("b")
			for len(s.ledger()) == 1 && s.hasEventUntil(time.Hour) {
				s.runNextEvent()
			}
			s.stopManagers()

			s.loseStore()
			s.restartAfter(storeRestartTime)
		},
		want:      []string{"Failed/TaskNotFound", "Unknown/OutcomeUnknown"},
		wantTasks: 1,
		wantCalls: map[wire.Operation][2]int{wire.SendMessage: {2, 2}},
	},
}
