// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// writesPerCrash is the number of extra mutating calls that one crash may cost: the interrupted call, the status
// "recovering", the status "not accepted", another attempt with its journal, and an intermediate state.
const writesPerCrash = 5

// reference is the end of a flow without faults.
type reference struct {
	once   sync.Once
	phases map[string]v1alpha1.Phase
	sites  []string
}

// end returns the phase of each object, or "" if it is deleted.
func (r *run) end() map[string]v1alpha1.Phase {
	phases := map[string]v1alpha1.Phase{}
	for _, name := range r.flow.objects {
		phases[name] = ""
		if d := r.find(name); d != nil {
			phases[name] = d.Status.Phase
		}
	}
	return phases
}

// verify compares the end of a run with the reference and the agent's ledger.
func (r *run) verify(ref *reference) row {
	r.t.Helper()
	for _, step := range r.history.stepsBack() {
		r.errorf("%s", step)
	}

	var result row
	r.verifyPhases(ref, &result)
	r.verifyLedger(&result)

	if r.taskToCancel != "" {
		state := r.agent.TaskState(r.taskToCancel)
		if state != string(v1alpha1.TaskStateCanceled) {
			result.lost++
			r.errorf("the task ends in state %s; want it canceled", state)
		}
	}

	result.extraWrites = max(0, r.script.mutations()-r.preparationWrites-len(ref.sites))
	allowed := r.allowedExtraWrites + writesPerCrash*len(r.crashes)
	if result.extraWrites > allowed {
		r.errorf("%d mutating calls more than without faults; want at most %d", result.extraWrites, allowed)
	}

	return result
}

// verifyPhases checks that each object ends as it does without faults, or as the contract allows.
func (r *run) verifyPhases(ref *reference, result *row) {
	r.t.Helper()
	phases := r.end()
	for _, name := range slices.Sorted(slices.Values(r.flow.objects)) {
		got := phases[name]
		want := ref.phases[name]
		isCut := name == r.flow.cut

		switch {
		case got == want:
		case isCut && got == v1alpha1.PhaseCompleted && want == v1alpha1.PhaseUnknown:
			// The crash came in place of the lost response, and the manager was still fast enough to record it.
		case isCut && got == v1alpha1.PhaseUnknown && r.contract.canStayUnknown:
			result.unknown++
		case !isCut && got == v1alpha1.PhaseInputRequired && phases[r.flow.cut] == v1alpha1.PhaseUnknown:
			// The job keeps asking, because its reply may not have arrived.
		default:
			result.lost++
			r.errorf("%s ends %q; without faults it ends %q", name, got, want)
		}
	}
}

// verifyLedger checks the promises P2, P3 and P4 as the agent sees them.
func (r *run) verifyLedger(result *row) {
	r.t.Helper()
	ledger := r.agent.Ledger()
	for id, record := range ledger {
		if strings.HasPrefix(id, r.message("")) {
			r.verifyMessage(id, record, result)
		}
	}

	if r.flow.cut == "" {
		return
	}

	d := r.find(r.flow.cut)
	if d.Spec.Continues == nil {
		r.verifyTasks(d, ledger)
	} else if d.Status.Phase == v1alpha1.PhaseCompleted {
		r.verifyReply(d)
	}
}

// verifyMessage checks that a message belongs to the flow, and that it was neither repeated nor changed.
func (r *run) verifyMessage(id string, record harness.Record, result *row) {
	r.t.Helper()
	ids := []string{r.message("d"), r.message("a"), r.message("r")}
	for n := range r.flow.retries {
		ids = append(ids, fmt.Sprintf("%s-retry-%d", r.message("d"), n+1))
	}
	mustSendOnce := !r.contract.deduplicates && r.contract.canStayUnknown

	result.tasks += record.Accepted
	switch {
	case !slices.Contains(ids, id):
		result.duplicates += record.Accepted
		r.errorf("the flow has no such message: %s", record)
	case record.Accepted > 1:
		result.duplicates += record.Accepted - 1
		r.errorf("%s; want at most one task", record)
	case record.Bodies > 1:
		r.errorf("%s; want one body", record)
	case mustSendOnce && record.Received > 1:
		r.errorf("an agent that does not deduplicate got a message again: %s", record)
	}
}

// verifyTasks checks that a job names the task that the agent made of each of its messages.
func (r *run) verifyTasks(job *v1alpha1.Delegation, ledger map[string]harness.Record) {
	r.t.Helper()
	if job.Status.Delivery.Retry != r.flow.retries {
		r.errorf("%d retries; want %d", job.Status.Delivery.Retry, r.flow.retries)
	}

	// Only the status has the records of earlier retries, so a restore may lose them.
	earlier := job.Status.RetryHistory
	missing := int(r.flow.retries) - len(earlier)
	isLostInRestore := missing > 0 && r.isRestored
	if missing != 0 && !isLostInRestore {
		r.errorf("the retry history is %v; want %d records", earlier, r.flow.retries)
	}

	current := v1alpha1.RetryRecord{MessageID: job.Status.Delivery.MessageID, TaskID: job.Status.TaskID}
	for i, record := range append(earlier, current) {
		id := job.Spec.MessageID
		if retry := missing + i; retry > 0 {
			id += fmt.Sprintf("-retry-%d", retry)
		}

		if record.MessageID != id {
			r.errorf("the status names message %q; want %q", record.MessageID, id)
		}
		if record.TaskID != "" && !slices.Contains(ledger[id].TaskIDs, record.TaskID) {
			r.errorf("the status names task %q, but the agent has: %s", record.TaskID, ledger[id])
		}
	}
}

// verifyReply checks that the job's task has a completed reply once, and that the job's only question names it.
// A restored job may never see that question, or the reply to it.
func (r *run) verifyReply(reply *v1alpha1.Delegation) {
	r.t.Helper()
	job := r.find(reply.Spec.Continues.Name)
	want := []string{job.Spec.MessageID, reply.Spec.MessageID}
	if got := r.agent.TaskMessages(job.Status.TaskID); !slices.Equal(got, want) {
		r.errorf("the task has the messages %q; want %q", got, want)
	}

	if r.isRestored {
		return
	}

	questions := job.Status.Questions
	if len(questions) != 1 {
		r.errorf("the job has the questions %+v; want one", questions)
		return
	}
	if !questions[0].IsReplied() || questions[0].Reply.UID != reply.UID {
		r.errorf("the job's question is %+v; want it marked as replied by %s", questions[0], reply.Name)
	}
}

// errorf fails the test with a description of the run.
func (r *run) errorf(format string, args ...any) {
	r.t.Helper()
	r.t.Errorf("%s\n%s", fmt.Sprintf(format, args...), r.describe())
}

// describe returns the run's plan, its objects and its mutating calls.
func (r *run) describe() string {
	plan := r.flow.plan(r.contract)
	for _, c := range r.crashes {
		plan += "/" + c.String()
	}

	lines := []string{plan}
	for _, name := range r.flow.objects {
		if d := r.find(name); d != nil {
			lines = append(lines, harness.Describe(d))
		}
	}
	lines = append(lines, "calls: "+strings.Join(r.script.record(), ", "))

	return strings.Join(lines, "\n\t")
}
