// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// recoveryScenarios pin what the operator makes of a fault. A random schedule would also accept a safe outcome that needs a user.
var recoveryScenarios = map[string]scenario{
	"a lost response is replayed at an agent that deduplicates": {
		agent: deduplicates,
		play: func(s *sim) {
			s.failSends(1, sendConnectionReset)
			s.start("a")
		},
		want:      []string{"Working/Working"},
		wantTasks: 1,
		wantCalls: map[wire.Operation][2]int{wire.SendMessage: {2, 2}},
	},
	"a lost response is looked up at an agent that lists its tasks": {
		agent: listsSomeTasks,
		play: func(s *sim) {
			s.failSends(1, sendConnectionReset)
			s.start("a")
		},
		want:      []string{"Working/Working"},
		wantTasks: 1,
		wantCalls: map[wire.Operation][2]int{wire.SendMessage: {1, 1}},
	},
	"a 429 after the work is looked up at an agent that lists its tasks": {
		agent: listsSomeTasks,
		play: func(s *sim) {
			s.failSends(1, sendLateRateLimit)
			s.start("a")
		},
		wantBroken: promiseTruth, // until the lookup, the status has the message as refused
		want:       []string{"Working/Working"},
		wantTasks:  1,
		wantCalls:  map[wire.Operation][2]int{wire.SendMessage: {1, 1}},
	},
	"a task without a history is found by its context": {
		agent: func(agent *agentPlan) {
			listsSomeTasks(agent)
			agent.showsHistory = false
		},
		play: func(s *sim) {
			s.failSends(1, sendConnectionReset)
			s.start("a")
		},
		want:      []string{"Working/Working"},
		wantTasks: 1,
	},
	"an Unknown job finds a task that is listed late": {
		agent: listsSomeTasks,
		play: func(s *sim) {
			s.crashWhileSending()
			s.latestTask().listedAt = 20 * time.Minute
			s.restartAfter(time.Second)
		},
		want:      []string{"Working/Working"},
		wantTasks: 1,
	},
	"journal writes without a response leave no doubt": {
		play: func(s *sim) {
			s.server.nextFaults = append([]writeFault{writeAppliedLate}, slices.Repeat([]writeFault{writeRequestLost}, 8)...)
			s.start("a")
		},
		want:      []string{"Working/Working"},
		wantTasks: 1,
	},
	"a message isn't replayed after the agent's retention": {
		agent: func(agent *agentPlan) {
			deduplicates(agent)
			agent.retention = 2 * time.Minute
		},
		play: func(s *sim) {
			s.crashWhileSending()
			s.restartAfter(10 * time.Minute)
		},
		want:      []string{"Unknown/OutcomeUnknown"},
		wantTasks: 1,
	},
	"a promise doesn't cover an earlier attempt": {
		agent: deduplicates,
		play: func(s *sim) {
			s.withdrawPromises()
			s.runFor(time.Second)
			s.crashWhileSending()
			s.upgradeAgent()
			s.restartAfter(time.Second)
		},
		want:      []string{"Unknown/OutcomeUnknown"},
		wantTasks: 1,
	},
	"a message isn't replayed with another input": {
		agent: deduplicates,
		play: func(s *sim) {
			s.crashWhileSending(withInput)
			s.setInput(0, 2)
			s.restartAfter(time.Second)
		},
		want:      []string{"Unknown/OutcomeUnknown"},
		wantTasks: 1,
		wantCalls: map[wire.Operation][2]int{wire.SendMessage: {1, 1}},
	},
	"one Resend makes one more task": {
		play: func(s *sim) {
			s.failSends(3, sendConnectionReset)
			s.start("a")
			s.requestResend()
		},
		want:      []string{"Unknown/OutcomeUnknown"},
		wantTasks: 2,
	},
	"safeToRepeat makes five more tasks": {
		play: func(s *sim) {
			s.failSends(10, sendConnectionReset)
			s.start("a", safeToRepeat)
		},
		want:      []string{"Unknown/OutcomeUnknown"},
		wantTasks: 1 + maxResends,
	},
	"spec.retry makes as many more tasks as its limit": {
		play: func(s *sim) {
			s.start("a", withTwoRetries)
			for range 4 {
				s.moveTask(v1alpha1.TaskStateFailed)
			}
		},
		want:      []string{"Failed/Failed"},
		wantTasks: 3,
	},
	"spec.retry alone doesn't repeat a lost task": {
		play: func(s *sim) {
			s.start("a", withTwoRetries)
			s.moveTask(taskVanishes)
		},
		want:      []string{"Failed/TaskNotFound"},
		wantTasks: 1,
	},
	"a job waits for an orphaned task in its context": {
		agent: listsSomeTasks,
		play: func(s *sim) {
			s.start("a", inSharedContext, orphansTask)
			s.delete(0)
			s.runFor(5 * time.Minute)
			s.start("b", inSharedContext)
		},
		after:     time.Minute,
		want:      []string{"Pending/WaitingForContext"},
		wantTasks: 1,
	},
	"a job waits for the result in the response to a reply": {
		agent: func(agent *agentPlan) { agent.resumes = resumeInCall },
		play: func(s *sim) {
			s.start("a")
			s.moveTask(v1alpha1.TaskStateInputRequired)
			s.latestTask().script = []v1alpha1.TaskState{v1alpha1.TaskStateCompleted}

			s.failSends(1, sendSlowResponse)
			s.reply("b")
		},
		want:      []string{"Completed/Completed", "Completed/Completed"},
		wantTasks: 1,
	},
	"a forced retry doesn't take the canceled task of another message": {
		agent: func(agent *agentPlan) {
			listsAllTasks(agent)
			agent.dropsMetadata = true
		},
		play: func(s *sim) {
			s.start("a", inSharedContext)
			s.delete(0)
			s.runFor(time.Minute)

			s.start("b", inSharedContext, withMessageIDOfA, withInput)
			s.forceRetry(1)
		},
		want:      []string{"Rejected/MessageIDInUse"},
		wantTasks: 1,
	},
	"a rebuilt job that has expired finds its task": {
		agent: listsSomeTasks,
		play: func(s *sim) {
			s.start("a", expiresInAMinute)
			s.moveTask(v1alpha1.TaskStateCompleted)
			s.duringOutage(s.rebuild)
		},
		want:      []string{"Completed/Completed"},
		wantTasks: 1,
	},
	"a rebuilt job that has missed its deliveryDeadline finds its task": {
		agent: listsSomeTasks,
		play: func(s *sim) {
			s.start("a")
			s.moveTask(v1alpha1.TaskStateCompleted)

			s.stopManagers()
			s.rebuild()
			s.restartAfter(time.Hour)
		},
		want:      []string{"Completed/Completed"},
		wantTasks: 1,
	},
	"a rebuilt job follows the retry that a user has requested": {
		agent: listsSomeTasks,
		play: func(s *sim) {
			s.start("a")
			s.moveTask(v1alpha1.TaskStateFailed)
			s.forceRetry(0)
			s.runFor(5 * time.Minute)
			s.duringOutage(s.rebuild)
		},
		want:      []string{"Working/Working"},
		wantTasks: 2,
	},
}
