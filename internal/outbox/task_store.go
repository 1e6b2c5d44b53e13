// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file handles a task whose results can't be stored. Normally the end of a task and its results are one write. If
// storing fails, status.state records the end first, so that the end isn't forgotten if the agent loses the task. The
// job stays Working until a later poll shows the results again, and they are stored.

// reportUnstoredTask writes that the content of a response couldn't be stored, and the end of the task if it shows one.
func (dec jobDecision) reportUnstoredTask(s *statusDraft, r *CallResult, ifUnchanged Step) Step {
	if r.Task.State.Terminal() {
		s.State, s.StateMessage = r.Task.State, dec.readStateMessage(r.Task)
	}
	s.report(dec.explainUnstored(r))
	return dec.planUpdate(s, ifUnchanged)
}

// planStorage polls a task that has ended until its results are stored, or until the agent has lost it.
func (dec jobDecision) planStorage() Step {
	s, wait := dec.newDraft(), Wait{Until: earliest(dec.NextPoll, dec.nextDuplicateCancel())}
	poll := dec.Calls[CallKey{wire.GetTask, s.TaskID}]
	switch update := dec.findTaskUpdate(); {
	case update != nil && update.StoreError == "":
		return dec.applyTask(s, update)
	case update != nil:
		return dec.reportUnstoredTask(s, update, wait)
	case dec.Agent.Problem != nil:
		return dec.reportAgentProblem(Wait{}) // the next poll may be overdue, and a change of the agent wakes the job
	case dec.isTaskLost(poll):
		return dec.endWithoutResults(s)
	case !dec.Now.Before(dec.NextPoll):
		return Call{Operation: wire.GetTask, TaskID: s.TaskID}
	}
	unstored := dec.explainUnstored(&CallResult{StoreError: "the agent hasn't shown them again"})
	return dec.reportTask(inPhase(cmp.Or(dec.findPollProblem(), unstored), v1alpha1.PhaseWorking), wait)
}

// endWithoutResults ends the job in the state that the status has recorded.
func (dec jobDecision) endWithoutResults(s *statusDraft) Step {
	s.OmittedArtifacts = &v1alpha1.OmittedArtifacts{
		Unlisted: 1, Message: "the results couldn't be stored when the task ended, and the agent has lost the task since",
	}
	if !dec.scheduleRetry(s) {
		s.reportOwnEnd(dec.describeEnd(s))
	}
	return dec.planUpdate(s, Wait{})
}

// explainUnstored says that the content of a response couldn't be stored, so the status doesn't show it yet.
func (dec *decision) explainUnstored(r *CallResult) *record.Report {
	return dec.keepFirstMessage(dec.explain(textUnstored, "detail", r.StoreError))
}
