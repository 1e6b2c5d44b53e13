// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// unpromisedScenarios pin what happens after an event that no random schedule draws, because no client can survive it in every case.
var unpromisedScenarios = map[string]scenario{
	// The agent breaks its contract.
	"an agent that wrongly declares deduplication gets a second task": {
		agent: func(agent *agentPlan) { agent.promisesDeduplication = true },
		play: func(s *sim) {
			s.failSends(1, sendConnectionReset)
			s.start("a")
		},
		want:       []string{"Working/Working"},
		wantTasks:  2,
		wantBroken: promiseOneInDoubt,
	},
	"the second task is canceled if that agent lists it": {
		agent: func(agent *agentPlan) {
			listsSomeTasks(agent)
			agent.promisesDeduplication = true
		},
		play: func(s *sim) {
			s.failSends(1, sendConnectionReset)
			s.start("a")
		},
		want:       []string{"Working/Working"},
		wantTasks:  2,
		wantCalls:  map[wire.Operation][2]int{wire.CancelTask: {1, 1}},
		wantBroken: promiseOneInDoubt,
	},
	"an agent that lists a task later than it declares gets a second task": {
		agent: listsAllTasks,
		play: func(s *sim) {
			s.crashWhileSending()
			s.latestTask().listedAt = forever
			s.restartAfter(time.Second)
		},
		want:       []string{"Working/Working"},
		wantTasks:  2,
		wantBroken: promiseTruth,
	},

	// A user gives up a message that is still on its way.
	"an abandoned message that arrives late joins the next job's task in its context": {
		play: func(s *sim) {
			s.failSends(1, sendUnavailable)
			s.start("a", inSharedContext)
			s.writeResolution(0, record.Read(s.server.current(0)).NextResolution(v1alpha1.ResolutionAbandon))
			s.start("b", inSharedContext)
			s.agents[0].accept(s.facts[0].attempts[0].message, 0)
		},
		want:       []string{"Failed/Abandoned", "Working/Working"},
		wantTasks:  2,
		wantBroken: promiseContext,
	},

	// A user removes the journal.
	"a message in doubt isn't replayed without its journal": {
		agent: deduplicates,
		play: func(s *sim) {
			s.crashWhileSending()
			s.removeJournal()
			s.restartAfter(time.Minute)
		},
		want:      []string{"Unknown/OutcomeUnknown"},
		wantTasks: 1,
	},
	"an Unknown message stays Unknown without its journal": {
		play: func(s *sim) {
			s.failSends(1, sendConnectionReset)
			s.start("a")
			s.removeJournal()
		},
		want:      []string{"Unknown/OutcomeUnknown"},
		wantTasks: 1,
	},
	"a job follows its task without its journal": {
		play: func(s *sim) {
			s.start("a")
			s.removeJournal()
			s.moveTask(v1alpha1.TaskStateCompleted)
		},
		want:      []string{"Completed/Completed"},
		wantTasks: 1,
	},
	"a task at another endpoint is lost without the journal": {
		play: func(s *sim) {
			s.start("a")
			s.removeJournal()
			s.moveAgent()
		},
		want:       []string{"Failed/TaskNotFound"},
		wantTasks:  1,
		wantBroken: promiseTaskKept,
	},

	// The RemoteAgent names another endpoint.
	"a message isn't replayed at another endpoint": {
		agent: deduplicates,
		play: func(s *sim) {
			s.crashWhileSending()
			s.moveAgent()
			s.restartAfter(time.Second)
		},
		want:      []string{"Unknown/OutcomeUnknown"},
		wantTasks: 1,
	},
	"a job waits for the endpoint that has its task": {
		play: func(s *sim) {
			s.start("a")
			s.moveAgent()
		},
		want:      []string{"Working/WrongEndpoint"},
		wantTasks: 1,
	},
	"a job continues when its endpoint returns": {
		play: func(s *sim) {
			s.start("a")
			s.moveAgent()
			s.moveTask(v1alpha1.TaskStateCompleted)
			s.editRemoteAgent(func(remote *remoteAgentSettings) { remote.endpoint = 0 })
		},
		want:      []string{"Completed/Completed"},
		wantTasks: 1,
	},
	"a rebuild with another endpoint repeats the work": {
		agent: listsAllTasks,
		play: func(s *sim) {
			s.start("a")
			s.duringOutage(func() {
				s.rebuild()
				s.moveAgent()
			})
		},
		want:       []string{"Working/Working"},
		wantTasks:  2,
		wantBroken: promiseOneTask,
	},

	// The cluster loses its records, and the agent can't tell what it has got.
	"a rebuild repeats the work at an agent that can't be asked": {
		play: func(s *sim) {
			s.start("a")
			s.duringOutage(s.rebuild)
		},
		want:       []string{"Working/Working"},
		wantTasks:  2,
		wantBroken: promiseOneTask,
	},
	"a store that is replaced right after the read of the card gets the replay": {
		agent: namesStore,
		play: func(s *sim) {
			agent := s.agents[0]
			s.crashWhileSending()
			earlierReads := agent.calls[wire.CheckCard]
			s.restartAfter(time.Second)
			for agent.calls[wire.CheckCard] == earlierReads && s.hasEventUntil(time.Hour) {
				s.runNextEvent()
			}

			s.loseStore()
			agent.restartedAt = time.Time{} // another pod takes over without a gap
		},
		want:       []string{"Working/Working"},
		wantTasks:  2,
		wantBroken: promiseOneTask,
	},
	"a rebuild repeats a task that the agent has forgotten": {
		agent: listsSomeTasks,
		play: func(s *sim) {
			s.start("a")
			s.moveTask(taskVanishes)
			s.duringOutage(s.rebuild)
		},
		want:       []string{"Working/Working"},
		wantTasks:  2,
		wantBroken: promiseOneTask,
	},
	"a rebuild repeats a job without a messageId": {
		agent: deduplicates,
		play: func(s *sim) {
			s.start("a", withoutMessageID)
			s.duringOutage(s.rebuild)
		},
		want:       []string{"Working/Working"},
		wantTasks:  2,
		wantBroken: promiseOneTask,
	},
	"a rebuilt job that has expired admits an earlier delivery": {
		play: func(s *sim) {
			s.start("a", expiresInAMinute)
			s.duringOutage(s.rebuild)
		},
		want:      []string{"Undelivered/EarlierDeliveryUnknown"},
		wantTasks: 1,
	},
	"an etcd snapshot repeats a job that was unsent in it": {
		play: func(s *sim) {
			s.apply("a")
			backup := s.takeBackup()
			s.runFor(time.Minute)
			s.duringOutage(func() { s.restoreSnapshot(backup) })
		},
		want:       []string{"Working/Working"},
		wantTasks:  2,
		wantBroken: promiseOneTask,
	},
	"a job that was unsent in Velero's backup is Unknown": {
		play: func(s *sim) {
			s.apply("a")
			backup := s.takeBackup()
			s.runFor(time.Minute)
			s.duringOutage(func() { s.restoreObjects(backup, restoreOptions{marksObjects: true}) })
		},
		want:      []string{"Unknown/OutcomeUnknown"},
		wantTasks: 1,
	},
	"safeToRepeat doesn't resend a restored attempt": {
		play: func(s *sim) {
			s.start("a", safeToRepeat)
			backup := s.takeBackup()
			s.duringOutage(func() { s.restoreObjects(backup, restoreOptions{}) })
		},
		want:      []string{"Unknown/OutcomeUnknown"},
		wantTasks: 1,
	},

	// The agent shows too little to tell two questions apart.
	"after an abandoned reply, a question with the same text gets the next one at an agent without a history": {
		agent: func(agent *agentPlan) {
			agent.showsHistory = false
			agent.repeatPercent = 100
			agent.resumes = resumeInCall
		},
		play: func(s *sim) {
			s.start("a")
			s.moveTask(v1alpha1.TaskStateInputRequired)
			s.latestTask().script = []v1alpha1.TaskState{v1alpha1.TaskStateInputRequired}

			s.failSends(1, sendConnectionReset)
			lost := s.reply("b")
			s.runFor(5 * time.Minute)
			s.writeResolution(lost, record.Read(s.server.current(lost)).NextResolution(v1alpha1.ResolutionAbandon))
			s.runFor(time.Minute)
			s.reply("c")
		},
		want:       []string{"Working/Working", "Failed/Abandoned", "Completed/Completed"},
		wantTasks:  1,
		wantBroken: promiseQuestion,
	},
}
