// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
)

// handle responds to any call other than SendMessage.
func (a *fakeAgent) handle(call outbox.Call) wire.Result {
	switch call.Operation {
	case wire.Ping:
		return wire.Result{Outcome: wire.Absent}
	case wire.CheckCard:
		return wire.Result{Outcome: wire.Accepted, StoreID: storeID(a.store)}
	case wire.ListTasks:
		return a.listTasks(call.Query)
	case wire.ListContext:
		return a.listContext(call.Query)
	case wire.SearchTask:
		return a.searchTask(call.TaskID, call.Query)
	case wire.CancelTask:
		return a.cancelTask(call.TaskID)
	default:
		return a.getTask(call.TaskID)
	}
}

// listingError returns the response of an agent that can't list its tasks, or nil if it can.
func (a *fakeAgent) listingError() *wire.Result {
	switch a.plan.listing {
	case listUnsupported:
		return &wire.Result{Outcome: wire.Refused, Code: "LookupUnsupported"}
	case listFailing:
		return &wire.Result{Outcome: wire.Ambiguous, Code: "HTTP500"}
	default:
		return nil
	}
}

// listTasks looks a message up in the list of tasks.
func (a *fakeAgent) listTasks(query wire.Query) wire.Result {
	if failure := a.listingError(); failure != nil {
		return *failure
	}

	code := wire.CodeMessageNotFound
	for _, acceptance := range a.accepted {
		if acceptance.task == nil || !acceptance.task.matches(query) {
			continue
		}
		if acceptance.message.id == query.MessageID && acceptance.isListed() {
			return wire.Result{Outcome: wire.Accepted, Task: acceptance.task.snapshot(a.sim.elapsed)}
		}
		if !a.plan.showsHistory {
			code = wire.CodeHistoryMissing
		}
	}

	// Like agentclient, suspect any task in the message's own context.
	if query.OwnsContext && len(a.listedIn(query.ContextID)) > 0 {
		code = wire.CodeHistoryMissing
	}

	onlyTask := a.onlyTaskIn(query.ContextID)
	if onlyTask != nil && query.AcceptsOnlyTask && !a.plan.showsHistory {
		return wire.Result{Outcome: wire.Accepted, Task: onlyTask.snapshot(a.sim.elapsed)}
	}
	return wire.Result{Outcome: wire.Absent, Code: code}
}

// listDuplicates returns the listed tasks of a message, apart from the one in its response.
func (a *fakeAgent) listDuplicates(message *wireMessage, respondedID string) []string {
	if a.listingError() != nil {
		return nil
	}

	var taskIDs []string
	for _, acceptance := range a.accepted {
		isSameMessage := acceptance.message.id == message.id && acceptance.message.contextID == message.contextID
		if isSameMessage && acceptance.isListed() && acceptance.task.id != respondedID {
			taskIDs = append(taskIDs, acceptance.task.id)
		}
	}
	return taskIDs
}

// listedIn returns the tasks that the agent lists in a context.
func (a *fakeAgent) listedIn(contextID string) []*fakeTask {
	var listed []*fakeTask
	for _, task := range a.tasks {
		if task.contextID == contextID && !task.gone && task.isListedYet() {
			listed = append(listed, task)
		}
	}
	return listed
}

// onlyTaskIn returns the task that the agent lists in a context, or nil if it lists none or several.
func (a *fakeAgent) onlyTaskIn(contextID string) *fakeTask {
	listed := a.listedIn(contextID)
	if len(listed) != 1 {
		return nil
	}
	return listed[0]
}

// listContext searches a context for an unfinished task of another message.
func (a *fakeAgent) listContext(query wire.Query) wire.Result {
	if failure := a.listingError(); failure != nil {
		return *failure
	}

	result := wire.Result{Outcome: wire.Absent}
	for _, task := range a.listedIn(query.ContextID) {
		if !task.isUnfinished() {
			continue
		}
		if a.plan.showsHistory && task.firstMessage.id != query.MessageID {
			return wire.Result{Outcome: wire.Accepted, OtherTaskIDs: []string{task.id}}
		}
		result = wire.Result{Outcome: wire.Accepted, Code: wire.CodeHistoryMissing, OtherTaskIDs: []string{task.id}}
	}
	return result
}

// searchTask looks a message up in the history of one task.
func (a *fakeAgent) searchTask(taskID string, query wire.Query) wire.Result {
	result := a.getTask(taskID)
	if result.Task == nil || slices.Contains(result.Task.History, query.MessageID) {
		return result
	}

	absent := wire.Result{Outcome: wire.Absent, Code: wire.CodeMessageNotFound}
	if !a.plan.showsHistory {
		absent.Code = wire.CodeHistoryMissing
	}
	if result.Task.State.Interrupted() {
		absent.Searched = result.Task
	}
	return absent
}

// getTask shows a task, perhaps as it was a moment ago: snapshots come late and out of order.
func (a *fakeAgent) getTask(id string) wire.Result {
	task := a.task(id)
	if task == nil || task.gone {
		return wire.Result{Outcome: wire.Absent, Code: "TaskNotFound"}
	}

	asOf := a.sim.elapsed
	mayBeStale := a.plan.lag > 0 && a.plan.showsTimestamps
	if mayBeStale && a.sim.chance(30) {
		asOf -= a.sim.between(time.Millisecond, a.plan.lag)
	}
	return wire.Result{Outcome: wire.Accepted, Task: task.snapshot(asOf)}
}

func (a *fakeAgent) cancelTask(id string) wire.Result {
	s := a.sim
	task := a.task(id)
	if task == nil || task.gone {
		return wire.Result{Outcome: wire.Absent, Code: "TaskNotFound"}
	}
	if task.current().state.Terminal() || a.plan.cancels == cancelRefused {
		return wire.Result{Outcome: wire.Refused, Code: "TaskNotCancelable"}
	}

	switch a.plan.cancels {
	case cancelImmediately:
		task.moveTo(v1alpha1.TaskStateCanceled)
	case cancelSlowly:
		s.after(s.between(time.Second, 30*time.Second), func() { task.moveTo(v1alpha1.TaskStateCanceled) })
	}
	return wire.Result{Outcome: wire.Accepted, Task: task.snapshot(s.elapsed)}
}
