// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

func TestTaskRecordCheck(t *testing.T) {
	record := TaskIdentity{ContextID: "c-books", MessageIDs: []string{"m-reply", "m-71"}}
	for _, c := range []struct {
		name    string
		record  TaskIdentity
		task    wire.Task
		another bool
	}{
		{
			"a task with another contextId and only other messages is another task",
			record,
			wire.Task{ContextID: "c-payroll", History: []string{"m-9"}},
			true,
		},
		{
			"a task with another contextId is the right one if its history has the message",
			record,
			wire.Task{ContextID: "c-payroll", History: []string{"m-9", "m-71"}},
			false,
		},
		{
			"a task with another contextId is the right one if its history has the reply",
			record,
			wire.Task{ContextID: "c-payroll", History: []string{"m-reply"}},
			false,
		},
		{
			"a task with another contextId is the right one if it cites the message from another task",
			record,
			wire.Task{ContextID: "c-payroll", OtherTasksHistory: []string{"m-71"}},
			false,
		},
		{
			"a task with the same contextId is the right one if its history has only other messages",
			record,
			wire.Task{ContextID: "c-books", History: []string{"m-9"}},
			false,
		},
		{
			"a task with another contextId is the right one if it has no history",
			record,
			wire.Task{ContextID: "c-payroll"},
			false,
		},
		{"a task without a contextId is the right one", record, wire.Task{History: []string{"m-9"}}, false},
		{
			"a task is the right one if no contextId is on record",
			TaskIdentity{MessageIDs: []string{"m"}},
			wire.Task{ContextID: "c-payroll", History: []string{"m-9"}},
			false,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.task.ID, c.task.Message = "1", "salaries"
			got := c.record.Check(wire.Result{Outcome: wire.Accepted, Task: &c.task})
			if !c.another {
				if got.Outcome != wire.Accepted || got.Task != &c.task {
					t.Errorf("the result is %+v, want it unchanged", got)
				}
				return
			}
			absent := got.Outcome == wire.Absent && got.Code == wire.CodeTaskMismatch
			if !absent || got.Task != nil || strings.Contains(got.Detail, "payroll") {
				t.Errorf("the result is %+v, want Absent without data of the other task", got)
			}
		})
	}
	if failed := (wire.Result{Outcome: wire.Ambiguous, Code: wire.CodeTimeout}); record.Check(failed).Code != failed.Code {
		t.Error("a response without a task was changed")
	}
}

// TestRecordTask checks which contextId is on record. Agents may replace the one that was sent.
func TestRecordTask(t *testing.T) {
	unnamed := oldWorld().journalled(1).task(wire.SendMessage, "1", v1alpha1.TaskStateWorking, start)
	unnamed.Result.Task.ContextID = ""
	unnamed.write()
	reply := replyTo(v1alpha1.TaskStateInputRequired)
	for _, c := range []struct {
		name, context string
		world         *world
		messages      string
	}{
		{
			"the contextId that the agent returned is on record",
			"c-recon-09",
			oldWorld().bound(v1alpha1.TaskStateWorking),
			"m-71",
		},
		{"the contextId that was sent is on record if the agent returned none", "c-recon-09", unnamed, "m-71"},
		{"a reply has the contextId of its task on record", "c-recon-09", reply, "uid-1 m-71"},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := NewTaskIdentity(c.world.Delegation, c.world.Related.summarize())
			if got.ContextID != c.context || strings.Join(got.MessageIDs, " ") != c.messages {
				t.Errorf("the record is %+v, want context %q, messages %q", got, c.context, c.messages)
			}
		})
	}
	if to := address(continuationOf(unnamed.Delegation), relatedObjects{Job: unnamed.Delegation}, false); to.ContextID != "c-recon-09" {
		t.Errorf("a reply is sent with context %q, want the context of the first message", to.ContextID)
	}
}

func TestDuplicateTaskIsReportedWithItsState(t *testing.T) {
	const accepted, refused = v1alpha1.CancellationAccepted, v1alpha1.CancellationRefused
	for name, c := range map[string]struct {
		outcome wire.Outcome
		want    v1alpha1.DuplicateTask
	}{
		"a duplicate that was canceled": {
			wire.Accepted,
			v1alpha1.DuplicateTask{Cancellation: accepted, State: v1alpha1.TaskStateCanceled},
		},
		"a duplicate that hasn't stopped yet": {
			wire.Accepted,
			v1alpha1.DuplicateTask{Cancellation: accepted, State: v1alpha1.TaskStateWorking},
		},
		"a duplicate that has completed": {
			wire.Refused,
			v1alpha1.DuplicateTask{Cancellation: refused, State: v1alpha1.TaskStateCompleted},
		},
		"a completed duplicate in a response without any errors": {
			wire.Accepted,
			v1alpha1.DuplicateTask{Cancellation: refused, State: v1alpha1.TaskStateCompleted},
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := oldWorld().bound(v1alpha1.TaskStateCompleted)
			c.want.TaskID, w.Delegation.Status.Delivery.Duplicates = "t-5b", []v1alpha1.DuplicateTask{{TaskID: "t-5b"}}
			w.add(CallKey{wire.CancelTask, "t-5b"}, wire.Result{
				Outcome: c.outcome,
				Task:    &wire.Task{ID: "t-5b", State: c.want.State},
			}).advance()
			if got := w.Delegation.Status.Delivery.Duplicates[0]; got != c.want {
				t.Errorf("the duplicate is %+v, want %+v", got, c.want)
			}
		})
	}
}

func TestCancelsAndPollsOfABoundTask(t *testing.T) {
	cancel := func(w *world) *world { return edited(w, func(d *v1alpha1.Delegation) { d.Spec.Cancel = true }) }
	other := cancel(oldWorld().bound(v1alpha1.TaskStateWorking)).result(wire.CancelTask, wire.Accepted)
	other.about("t-5b")
	gone := oldWorld().bound(v1alpha1.TaskStateWorking).deleted(0).result(wire.CancelTask, wire.Accepted)
	gone.about("t-5b")
	lost := cancel(oldWorld().bound(v1alpha1.TaskStateWorking)).result(wire.CancelTask, wire.Refused)
	lost.write()
	lost.at(time.Hour).result(wire.GetTask, wire.Absent)
	lost.Result.Since = lost.Now.Add(-time.Minute)
	back := oldWorld().bound(v1alpha1.TaskStateWorking).at(time.Hour)
	back.Agent.Problem = &record.Report{Reason: v1alpha1.ReasonObjectNotFound, Message: "create it"}
	back.write()
	back.Agent.Problem = nil
	back.result(wire.GetTask, wire.Accepted)
	failing := oldWorld().bound(v1alpha1.TaskStateWorking).at(time.Hour).result(wire.GetTask, wire.NotSent)
	failing.Result.Since = failing.Now.Add(-time.Minute)
	failing.write()
	failing.Result.Code = "HTTP502"
	listedTwice := oldWorld().task(wire.ListTasks, "t-5a", v1alpha1.TaskStateWorking, start)
	listedTwice.Result.OtherTaskIDs = []string{"t-5a"}
	found := jobBeforeRetry().at(retryDue).advance().task(wire.ListTasks, "t-5b", v1alpha1.TaskStateWorking, start).advance()
	runRows(t,
		row{
			name:   "a canceled duplicate doesn't count as a request to cancel the first task",
			world:  other,
			want:   Call{Operation: wire.CancelTask},
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
		},
		row{
			name:   "a canceled duplicate doesn't remove the finalizer of a deleted Delegation with a working task",
			world:  gone,
			want:   Call{Operation: wire.CancelTask},
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
		},
		row{
			name:   "a task that can't be canceled fails as TaskNotFound if the agent denies it for a minute",
			world:  lost,
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseFailed,
			reason: v1alpha1.ReasonTaskNotFound,
		},
		row{
			name:   "a working Delegation no longer shows ObjectNotFound when its RemoteAgent exists again",
			world:  back,
			want:   Wait{},
			writes: 1,
			phase:  v1alpha1.PhaseWorking,
			reason: "Working",
		},
		row{
			name:   "a poll that fails in another way isn't written again",
			world:  failing,
			want:   Wait{},
			phase:  v1alpha1.PhaseWorking,
			reason: v1alpha1.ReasonAgentUnreachable,
		},
		resting("a task that a lookup lists twice isn't canceled as its own duplicate",
			listedTwice, v1alpha1.PhaseWorking, v1alpha1.ReasonWorking),
		calling("a deletion cancels the task of a retry that a lookup has found", found.deleted(retryDue), wire.CancelTask),
	)
}

func TestUnstoredResultsWaitForAnUnusableAgentWithoutATimer(t *testing.T) {
	w := oldWorld().bound(v1alpha1.TaskStateWorking).task(wire.GetTask, "t-5a", v1alpha1.TaskStateCompleted, start)
	w.Result.StoreError = "the bucket is down"
	w.advance().restarted().withAgentProblem().at(time.Minute).NextPoll = start
	if step, _, _ := takeSteps(t, w.state()); step != (Wait{}) {
		t.Errorf("the next step is %+v; a poll that is overdue would wake the job again and again", step)
	}
}

func TestALateResponseForTheBoundTaskBringsItsDuplicates(t *testing.T) {
	w := oldWorld().bound(v1alpha1.TaskStateWorking).task(wire.SendMessage, "t-5a", v1alpha1.TaskStateCompleted, start)
	w.Result.OtherTaskIDs = []string{"t-5b"}
	w.Delegation.Status.RecoveredBy = v1alpha1.RecoveredByLookup

	runRows(t, calling("the duplicate is canceled", w, wire.CancelTask))
}
