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
func (r *run) verify(ref *reference, crashes []crash) row {
	out := row{}
	complain := func(format string, args ...any) {
		r.t.Errorf("%s: %s", r.describe(crashes), fmt.Sprintf(format, args...))
	}
	for _, step := range r.history.stepsBack() {
		complain("%s", step)
	}
	end := r.end()
	for _, name := range slices.Sorted(slices.Values(r.flow.objects)) {
		switch phase := end[name]; {
		case phase == ref.phases[name]: // as it should be
		case ref.phases[name] == v1alpha1.PhaseUnknown && phase == v1alpha1.PhaseCompleted && name == r.flow.cut:
			// The crash came in place of the lost response, and the manager was still fast enough to record it.
		case phase == v1alpha1.PhaseUnknown && name == r.flow.cut && r.contract.canStayUnknown:
			out.unknown++
		case phase == v1alpha1.PhaseInputRequired && name != r.flow.cut && end[r.flow.cut] == v1alpha1.PhaseUnknown:
		default:
			out.lost++
			complain("%s ends %q; without faults it ends %q", name, phase, ref.phases[name])
		}
	}
	r.verifyLedger(&out, complain)
	if r.task != "" {
		if state := r.agent.TaskState(r.task); state != string(v1alpha1.TaskStateCanceled) {
			out.lost++
			complain("the task ends in state %s", state)
		}
	}
	out.extraWrites = max(0, r.script.mutations()-r.started-len(ref.sites))
	if allowed := r.allowed + writesPerCrash*len(crashes); out.extraWrites > allowed {
		complain("%d mutating calls more than without faults; %d are allowed: %s",
			out.extraWrites, allowed, strings.Join(r.script.record(), ", "))
	}
	return out
}

// verifyLedger is P2, P3 and P4 as the agent sees them.
func (r *run) verifyLedger(out *row, complain func(string, ...any)) {
	ledger := r.agent.Ledger()
	ids := []string{r.message("d"), r.message("a"), r.message("r")}
	for n := range r.flow.retries {
		ids = append(ids, fmt.Sprintf("%s-retry-%d", r.message("d"), n+1))
	}
	for id, record := range ledger {
		if !strings.HasPrefix(id, r.message("")) {
			continue
		}
		out.tasks += record.Accepted
		switch {
		case !slices.Contains(ids, id):
			out.duplicates += record.Accepted
			complain("the flow has no such message: %s", record)
		case record.Accepted > 1:
			out.duplicates += record.Accepted - 1
			complain("%s", record)
		case record.Bodies > 1:
			complain("%s", record)
		case !r.contract.deduplicates && record.Received > 1 && r.contract.canStayUnknown:
			complain("an agent that does not deduplicate got a message again: %s", record)
		}
	}
	if r.flow.cut == "" {
		return
	}
	switch d := r.find(r.flow.cut); {
	case d.Spec.Continues == nil:
		r.verifyTasks(d, ledger, complain)
	case d.Status.Phase == v1alpha1.PhaseCompleted:
		r.verifyReply(d, complain)
	}
}

// verifyTasks checks that a job names the task that the agent made of each of its messages.
func (r *run) verifyTasks(job *v1alpha1.Delegation, ledger map[string]harness.Record, complain func(string, ...any)) {
	s := &job.Status
	lost := int(r.flow.retries) - len(s.RetryHistory) // only the status has the records of earlier retries
	if s.Delivery.Retry != r.flow.retries || lost < 0 || (lost > 0 && !r.isRestored) {
		complain("%d retries with the history %v; want %d", s.Delivery.Retry, s.RetryHistory, r.flow.retries)
	}
	for n, named := range append(s.RetryHistory, v1alpha1.RetryRecord{MessageID: s.Delivery.MessageID, TaskID: s.TaskID}) {
		id := job.Spec.MessageID
		if n += lost; n > 0 {
			id += fmt.Sprintf("-retry-%d", n)
		}
		if named.MessageID != id || (named.TaskID != "" && !slices.Contains(ledger[id].TaskIDs, named.TaskID)) {
			complain("the status names task %q of message %q, but the agent has: %s", named.TaskID, named.MessageID, ledger[id])
		}
	}
}

// verifyReply checks that the job's task has a completed reply once, and that the job's only question names it.
// A restored job may never see that question, or the reply to it.
func (r *run) verifyReply(reply *v1alpha1.Delegation, complain func(string, ...any)) {
	job := r.find(reply.Spec.Continues.Name)
	want := []string{job.Spec.MessageID, reply.Spec.MessageID}
	if got := r.agent.TaskMessages(job.Status.TaskID); !slices.Equal(got, want) {
		complain("the task has the messages %q; want %q", got, want)
	}
	if r.isRestored {
		return
	}
	if q := job.Status.Questions; len(q) != 1 || !q[0].IsReplied() || q[0].Reply.UID != reply.UID {
		complain("the job has the questions %+v; want a single question, marked as replied by %s", q, reply.Name)
	}
}

func (r *run) describe(crashes []crash) string {
	text := r.flow.name + "/" + r.contract.name
	for _, c := range crashes {
		text += "/" + c.String()
	}
	for _, name := range r.flow.objects {
		if d := r.find(name); d != nil {
			text += "\n\t" + harness.Describe(d)
		}
	}
	return text + "\n\tcalls: " + strings.Join(r.script.record(), ", ") + "\n\t"
}
