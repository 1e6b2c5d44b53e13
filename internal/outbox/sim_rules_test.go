// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"fmt"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/defects"
)

// simRules says how to take each rule out of the decision: a statement at the beginning of one function. The seed is where
// the search for a broken promise begins.
var simRules = []struct {
	name, file, function, statement, promise string
	seed                                     uint64
}{
	{"1 no replay after a cancel", "job.go", "isWithdrawn", "return false", promiseStopped, 368},
	{
		"2 a deletion waits from when it is seen", "lifecycle_deletion.go", "deletionDeadline",
		"dec.DeletionSeen = time.Time{}", promiseDeadline, 184,
	},
	{"3 a message is looked up before it is sent", "send_lookup.go", "requireLookups", "return nil", promiseOneTask, 3059},
	{
		"3 a message is looked up before it is Undelivered", "send.go", "planEndAfterLookup",
		"return dec.planNotSent(report, Wait{})", promiseFound, 2268,
	},
	{"3 the next retry is looked up", "lifecycle_retry.go", "planRetryLookup", "return nil", promiseFound, 1880},
	{"4 Undelivered admits an earlier delivery", "send.go", "explainUndelivered", "return report", promiseTruth, 2426},
	{"5 the journal records an end", "status_journal.go", "journalFor", "return nil", promiseForward, 679},
	{
		"5 a restored attempt is not resent", "recover.go", "resendsUnknown",
		"return dec.spec.OnUnknown == v1alpha1.UnknownResend", promiseOneTask, 628,
	},
	{"6 a found task is compared", "recover_compare.go", "checkSameMessage", "return nil", promiseOwnResult, 81},
	{"7 an attempt keeps its endpoint", "recover_contract.go", "usedCurrentEndpoint", "return true", promiseOneTask, 875},
	{"7 an attempt keeps its contract", "recover.go", "planRecovery", "dec.attempt.Contract = dec.currentContract()", promiseOneTask, 4831},
	{"7 a task at another endpoint is not lost", "task_health.go", "hasTaskElsewhere", "return false", promiseFound, 44},
	{"8 a question has a position", "task_question.go", "numberQuestion",
		"return v1alpha1.Question{Number: questionCount(dec.status) + 1, Time: *stampTime(result.At)}", promiseQuestion, 2581},
	{"9 the body is fixed once it may have arrived", "send.go", "hasOtherBody", "return false", promiseOneBody, 1294},
	{"a quick error permits no automatic resend", "recover_wait.go", "maySendAgainAutomatically", "return false", promiseTruth, 590},
	{"a messageId stays used after its job is gone", "receipt.go", "requireNoReceipt", "return nil", promiseOneTask, 8},
	{"an unresolved messageId is replaced", "lifecycle_retry.go", "requireUsableID", "return nil", promiseWayOut, 597},
	{"the only task in a job's own context is bound", "send_lookup.go", "ownsEveryTaskInContext", "return false", promiseEnds, 2170},
	{
		"a process knows that its unconfirmed attempts weren't sent", "send_outcome.go", "isForJournaledAttempt",
		"result.unconfirmedSince = result.Attempt.Started", promiseRealDoubt, 720,
	},
	{"a message waits for the tasks of its context", "send_context.go", "needsFreeContext", "return false", promiseContext, 284},
	{"the agent is asked for the tasks of a context", "send_context.go", "requireFreeContextAtAgent", "return nil", promiseContext, 1393},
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
			binary.RequireFound(t, removals[i], "-test.run=TestSimulation$",
				fmt.Sprint("-seed=", rule.seed), fmt.Sprint("-schedules=", simBreak), "-promise="+rule.promise)
		})
	}
}
