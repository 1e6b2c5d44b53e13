// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"fmt"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/testenv/defects"
)

// simRules says how to take each rule out of the decision: a statement at the beginning of one function. The seed is where
// the search for a broken promise begins.
var simRules = []struct {
	name, file, function, statement, promise string
	seed                                     uint64
}{
	{"1 no copy after a cancel", "contract.go", "isWithdrawn", "return false", promiseStopped, 8},
	{"2 the grace period begins with a call", "cancel.go", "overdueGraceEnd",
		"if dec.isOverdue() && dec.Calls[CallKey{GetTask, dec.status.TaskID}] != nil { return dec.activeDeadline().Add(deadlineGrace) }", promiseDeadline, 1228},
	{"2 a deletion waits from when it is seen", "deletion.go", "releaseTime", "dec.DeletionSeen = time.Time{}", promiseDeadline, 26},
	{"3 a message is looked up before it is sent", "lookup.go", "awaitLookups", "return nil", promiseOneTask, 44},
	{"3 a message is looked up before it is Undelivered", "send.go", "endAfterLookup", "return dec.reportNotSent(p, Wait{})", promiseFound, 106},
	{"3 the next retry is looked up", "lookup.go", "findNextRetry", "return nil", promiseFound, 978},
	{"4 Undelivered admits an earlier delivery", "checks.go", "explainUndelivered", "return p", promiseTruth, 84},
	{"5 the journal records an end", "journal.go", "planJournal", "return nil", promiseForward, 269},
	{"5 a restored attempt is not resent", "recovery.go", "resendsUnknown", "return dec.spec.OnUnknown == v1alpha1.UnknownResend", promiseOneTask, 77},
	{"6 a found task is compared", "compare.go", "findMismatch", "return nil", promiseOwnResult, 44},
	{"7 an attempt keeps its endpoint", "contract.go", "usedCurrentEndpoint", "return true", promiseOneTask, 597},
	{"7 an attempt keeps its contract", "recovery.go", "recoverOpenAttempt", "dec.attempt.Contract = dec.readContract()", promiseOneTask, 2393},
	{"7 a task at another endpoint is not lost", "task.go", "hasTaskElsewhere", "return false", promiseFound, 2},
	{"8 a question has a position", "question.go", "numberQuestion",
		"return v1alpha1.Question{Number: countQuestions(dec.status) + 1, Time: *stampTime(r.At)}", promiseQuestion, 723},
	{"9 the body is fixed once it may have arrived", "checks.go", "hasOtherBody", "return false", promiseOneBody, 77},
	{"a message waits for the tasks of its context", "context.go", "needsFreeContext", "return false", promiseContext, 211},
	{"the agent is asked for the tasks of a context", "context.go", "awaitContextAtAgent", "return nil", promiseContext, 14021},
}

// TestSimulationNeedsEachRule takes one rule after the other out of the source, and checks that the simulation fails.
func TestSimulationNeedsEachRule(t *testing.T) {
	var removals []defects.Defect
	for _, rule := range simRules {
		removals = append(removals, defects.Defect{Name: rule.name, File: rule.file, Function: rule.function, Statement: rule.statement})
	}
	binary := defects.Build(t, removals)
	for i, rule := range simRules {
		t.Run(rule.name, func(t *testing.T) {
			binary.RequireFound(t, removals[i], "-test.run=TestSimulation$", fmt.Sprint("-seed=", rule.seed), fmt.Sprint("-schedules=", simBreak), "-promise="+rule.promise)
		})
	}
}
