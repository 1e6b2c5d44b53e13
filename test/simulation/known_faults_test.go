// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"regexp"
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// knownFault is a promise that the operator doesn't keep yet.
type knownFault struct {
	issue int
	// scenario is the entry of faultScenarios that shows the fault. If it doesn't, the fault is mended and the test fails.
	scenario string
	promise  promise
	// symptom is a regular expression for the text of the violation. Every schedule tolerates what it matches, so it has to
	// be as narrow as possible.
	symptom string
}

var knownFaults = []knownFault{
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

// faultScenarios show the known faults. When a fault is mended, its scenario moves to the others.
var faultScenarios = map[string]func(*world){
	"waiting questions delay no result of another namespace": func(w *world) {
		a := w.setUp(traits{limits: v1alpha1.Delivery{RequestsPerSecond: 1}})
		a.submitBatch(books, 20, script{Name: "approve", Work: time.Millisecond, Questions: 1})
		time.Sleep(5 * time.Minute)
		a.submit(travel, script{Name: "quick", Work: 200 * time.Millisecond})
		w.mustAwait(travel, "quick", v1alpha1.ReasonCompleted)
	},
	"maxActiveTasks holds if the response to a journal write is lost": func(w *world) {
		w.changeFaults(func(f *faults) { f.losesJournalResponses, f.maxWatchLag = 1, 5*time.Second })
		w.disturbFor(time.Minute)
		a := w.setUp(traits{limits: limitTo(1)})
		time.Sleep(30 * time.Second)
		a.submitBatch(books, 3, script{Name: "pay", Work: 30 * time.Second})
	},
}
