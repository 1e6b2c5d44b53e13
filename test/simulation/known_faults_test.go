// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"regexp"
	"slices"
)

// knownFault is a promise that the operator doesn't keep yet.
type knownFault struct {
	issue int
	// scenario is the entry of scenarios that shows the fault. If it doesn't, the fault is mended and the test fails.
	scenario string
	promise  promise
	// symptom is a regular expression for the text of the violation. Every schedule tolerates what it matches, so it has to
	// be as narrow as possible.
	symptom string
}

var knownFaults = []knownFault{
	{54, "canceled job that asks ends at an agent that can't cancel", promiseEnds, `still InputRequired/CancelRefused, canceled`},
	{54, "Replace schedule goes on after a question at an agent that can't cancel", promiseEnds, `still InputRequired/CancelRefused, canceled`},
	{54, "person can end a job whose task the agent has lost", promiseEnds, `still \w+/(AgentError|Overdue)`},
	{54, "job holds no place while its results can't be stored", promiseBusy, `Working/ResultsNotStored`},
	{54, "end that was seen survives an outage of the store and a restart of the agent", promiseTruth, `Failed/TaskNotFound.*has seen task \S+ complete`},
	{54, "canceling a batch starts none of it", promiseStop, `was queued, and is sent .* during "kubectl delegation cancel`},
	{54, "deleting a batch starts none of it", promiseStop, `was queued, and is sent .* during "kubectl delete`},
	{54, "canceling a draft doesn't send its refinement", promiseStop, `refines a canceled job`},
	{54, "suspended job gets no further attempt", promiseStop, `gets attempt ([2-9]|\d\d+) .* suspended$`},
	{54, "suspended RemoteAgent gets no copy", promiseStop, `gets attempt ([2-9]|\d\d+) .* RemoteAgent is suspended$`},
	{54, "short outage of a gateway needs no person", promiseUnknown, `has responded with 503`},
	{54, "job reports the second task of a repeated message", promiseTruth, `doesn't report the second task`},
	{54, "job that waits for its retry keeps its turn in the context", promiseScenario, `the tasks began in the order`},
	{54, "refused reply makes way for its correction", promiseScenario, `after the corrected reply`},
	{54, "job that has run into its deadline can be retried", promiseScenario, `after the retry request`},
	{54, "jobs wait while their failed source is replaced", promiseScenario, `after its source was replaced`},
	{55, "waiting questions delay no result of another namespace", promisePrompt, `other namespaces use up`},
	{55, "maxActiveTasks holds if the response to a journal write is lost", promiseLimit, `after the response to a journal write was lost`},
}

func (f knownFault) explains(v violation) bool {
	return v.promise == f.promise && regexp.MustCompile(f.symptom).MatchString(v.text)
}

// dropKnown returns the violations that no known fault explains.
func dropKnown(violations []violation) []violation {
	return slices.DeleteFunc(slices.Clone(violations), func(v violation) bool {
		return slices.ContainsFunc(knownFaults, func(f knownFault) bool { return f.explains(v) })
	})
}
