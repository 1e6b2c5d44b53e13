// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/defects"
)

// TestSimulationNeedsEachRule takes one rule after the other out of the source, and checks that the simulation fails.
func TestSimulationNeedsEachRule(t *testing.T) {
	var removals []defects.Defect
	for _, rule := range removedRules {
		removals = append(removals, rule.removal)
	}
	binary := defects.Build(t, removals)

	for _, rule := range removedRules {
		t.Run(rule.removal.Name, func(t *testing.T) {
			if rule.scenario != "" {
				subtest := regexp.QuoteMeta(strings.ReplaceAll(rule.scenario, " ", "_"))
				binary.RequireFound(t, rule.removal, "-test.run=TestScenarios/^"+subtest+"$")
				return
			}

			binary.RequireFound(t, rule.removal,
				"-test.run=TestSimulation$",
				"-test.failfast",
				fmt.Sprint("-seed=", rule.firstSeed),
				fmt.Sprint("-schedules=", searchLimit),
				"-promise="+rule.wantBroken,
			)
		})
	}
}

// removedRules are rules of the decision, each with the promise or the scenario that depends on it.
var removedRules = []struct {
	// removal takes the rule out with a statement at the beginning of one function.
	removal defects.Defect
	// firstSeed is where the search for a broken promise begins.
	firstSeed  uint64
	wantBroken string
	// scenario names the scenario that needs the rule, instead of a seed and a promise.
	scenario string
}{
	{
		removal: defects.Defect{
			Name:      "no replay after a cancel",
			File:      "../task_bind.go",
			Function:  "isWithdrawn",
			Statement: "return false",
		},
		firstSeed:  90,
		wantBroken: promiseStopped,
	},
	{
		removal: defects.Defect{
			Name:      "no work starts after a job's window",
			File:      "../facts_window.go",
			Function:  "windowEnd",
			Statement: "return time.Time{}",
		},
		firstSeed:  3,
		wantBroken: promiseInTime,
	},
	{
		removal: defects.Defect{
			Name:      "Done wins over a retry that hasn't begun",
			File:      "../../record/resolve.go",
			Function:  "HasPendingDone",
			Statement: "return false",
		},
		firstSeed:  2,
		wantBroken: promiseNoRerun,
	},
	{
		removal: defects.Defect{
			Name:      "a message that got a 429 is looked up",
			File:      "../send_ratelimit.go",
			Function:  "requireAbsentSinceRateLimit",
			Statement: "return nil",
		},
		scenario: "a 429 after the work is looked up at an agent that lists its tasks",
	},
	{
		removal: defects.Defect{
			Name:      "a deletion waits from when it is seen",
			File:      "../facts_deadline.go",
			Function:  "deletionDeadline",
			Statement: "dec.DeletionSeen = time.Time{}",
		},
		firstSeed:  53,
		wantBroken: promiseDeadline,
	},
	{
		removal: defects.Defect{
			Name:      "a message is looked up before it is sent",
			File:      "../send_lookup.go",
			Function:  "requireAbsentAtAgent",
			Statement: "return nil",
		},
		firstSeed:  1005,
		wantBroken: promiseOneTask,
	},
	{
		removal: defects.Defect{
			Name:      "a message is looked up before it is Undelivered",
			File:      "../status_hold.go",
			Function:  "planEndAfterLookup",
			Statement: "return dec.planNotSent(report, Wait{})",
		},
		scenario: "a rebuilt job that has missed its deliveryDeadline finds its task",
	},
	{
		removal: defects.Defect{
			Name:      "the next retry is looked up",
			File:      "../task_retry.go",
			Function:  "planRetryLookup",
			Statement: "return nil",
		},
		scenario: "a rebuilt job follows the retry that a user has requested",
	},
	{
		removal: defects.Defect{
			Name:      "Undelivered admits an earlier delivery",
			File:      "../send_end.go",
			Function:  "explainUndelivered",
			Statement: "return report",
		},
		scenario: "a rebuilt job that has expired admits an earlier delivery",
	},
	{
		removal: defects.Defect{
			Name:      "the journal records an end",
			File:      "../status_journal.go",
			Function:  "journalFor",
			Statement: "return nil",
		},
		firstSeed:  1187,
		wantBroken: promiseForward,
	},
	{
		removal: defects.Defect{
			Name:      "a restored attempt is not resent",
			File:      "../facts_resend.go",
			Function:  "mayRepeatWork",
			Statement: "return dec.spec.SafeToRepeat",
		},
		scenario: "safeToRepeat doesn't resend a restored attempt",
	},
	{
		removal: defects.Defect{
			Name:      "a found task is compared",
			File:      "../facts_compare.go",
			Function:  "checkSameMessage",
			Statement: "return nil",
		},
		firstSeed:  959,
		wantBroken: promiseOwnResult,
	},
	{
		removal: defects.Defect{
			Name:      "an attempt keeps its endpoint",
			File:      "../facts_contract.go",
			Function:  "usedCurrentEndpoint",
			Statement: "return true",
		},
		scenario: "a message isn't replayed at another endpoint",
	},
	{
		removal: defects.Defect{
			Name:      "an attempt keeps its store",
			File:      "../facts_contract.go",
			Function:  "isStoreReplaced",
			Statement: "return false",
		},
		firstSeed:  1526,
		wantBroken: promiseOneTask,
	},
	{
		removal: defects.Defect{
			Name:      "a proof of absence needs the same store",
			File:      "../send_promise.go",
			Function:  "requireSameStore",
			Statement: "return nil",
		},
		scenario: "a lookup at another store proves nothing",
	},
	{
		removal: defects.Defect{
			Name:      "an attempt keeps its contract",
			File:      "../recover.go",
			Function:  "planRecovery",
			Statement: "dec.attempt.Contract = dec.currentContract()",
		},
		scenario: "a promise doesn't cover an earlier attempt",
	},
	{
		removal: defects.Defect{
			Name:      "a task at another endpoint is not lost",
			File:      "../task_health.go",
			Function:  "hasTaskElsewhere",
			Statement: "return false",
		},
		scenario: "a job waits for the endpoint that has its task",
	},
	{
		removal: defects.Defect{
			Name:      "a lost task is retried only if the job may run twice",
			File:      "../task_retry.go",
			Function:  "canRetryLostTask",
			Statement: "return dec.canRetryAutomatically(dec.Now)",
		},
		scenario: "spec.retry alone doesn't repeat a lost task",
	},
	{
		removal: defects.Defect{
			Name:      "a failure after the work is retried only if the job may run twice",
			File:      "../status_failure.go",
			Function:  "hasRetryableFailure",
			Statement: "return draft.State == v1alpha1.TaskStateFailed",
		},
		firstSeed:  28,
		wantBroken: promiseWorkOnce,
	},
	{
		removal: defects.Defect{
			Name:      "a completed task is retried only if nothing but reads has succeeded",
			File:      "../status_failure.go",
			Function:  "hasRetryableCall",
			Statement: "draft.evidence.FailsBeforeWork = true",
		},
		firstSeed:  2,
		wantBroken: promiseNoRerun,
	},
	{
		removal: defects.Defect{
			Name:      "a call counts without a result",
			File:      "../task_verdict.go",
			Function:  "judgeFailure",
			Statement: "if len(draft.Tools) > 0 && draft.Tools[0].InDoubt > 0 { draft.Tools, evidence.HasCalls = nil, false }",
		},
		firstSeed:  209,
		wantBroken: promiseWorkOnce,
	},
	{
		removal: defects.Defect{
			Name:      "the status says whether a retry needs force",
			File:      "../status.go",
			Function:  "setRetryNeedsForce",
			Statement: "return",
		},
		firstSeed:  3,
		wantBroken: promiseTruth,
	},
	{
		removal: defects.Defect{
			Name:      "a missing history proves nothing",
			File:      "../task_verdict.go",
			Function:  "judgeFailure",
			Statement: "evidence.ShowsAllCalls = true",
		},
		firstSeed:  1458,
		wantBroken: promiseWorkOnce,
	},
	{
		removal: defects.Defect{
			Name:      "a history without calls proves nothing unless the agent declares it",
			File:      "../task_verdict.go",
			Function:  "judgeFailure",
			Statement: "dec.Agent.ReportsAllWork = true",
		},
		firstSeed:  122,
		wantBroken: promiseWorkOnce,
	},
	{
		removal: defects.Defect{
			Name:      "a rejection contradicts the agent's word",
			File:      "../task_verdict_default.go",
			Function:  "applyDefaultVerdict",
			Statement: "return",
		},
		firstSeed:  25,
		wantBroken: promiseEvidence,
	},
	{
		removal: defects.Defect{
			Name:      "a tool's name is no evidence after a rejection",
			File:      "../task_verdict.go",
			Function:  "checkEvidenceAfter",
			Statement: "return \"\"",
		},
		firstSeed:  2412,
		wantBroken: promiseEvidence,
	},
	{
		removal: defects.Defect{
			Name:      "an unreliable completion needs a further poll",
			File:      "../caller/completion.go",
			Function:  "NeedsConfirmation",
			Statement: "return false",
		},
		firstSeed:  55,
		wantBroken: promiseEvidence,
	},
	{
		removal: defects.Defect{
			Name:      "an unreliable completion needs a reply to its question",
			File:      "../task_replies.go",
			Function:  "hasSkippedQuestion",
			Statement: "return false",
		},
		firstSeed:  361,
		wantBroken: promiseEvidence,
	},
	{
		removal: defects.Defect{
			Name:      "a question has a position",
			File:      "../task_question.go",
			Function:  "numberQuestion",
			Statement: "return v1alpha1.Question{Number: questionCount(dec.status) + 1, Time: *stampTime(result.At)}",
		},
		firstSeed:  498,
		wantBroken: promiseQuestion,
	},
	{
		removal: defects.Defect{
			Name:      "the body is fixed once it may have arrived",
			File:      "../facts_body.go",
			Function:  "hasOtherBody",
			Statement: "return false",
		},
		scenario: "a message isn't replayed with another input",
	},
	{
		removal: defects.Defect{
			Name:      "a quick error permits no automatic resend",
			File:      "../facts_wait.go",
			Function:  "maySendAgainAutomatically",
			Statement: "return false",
		},
		firstSeed:  2540,
		wantBroken: promiseTruth,
	},
	{
		removal: defects.Defect{
			Name:      "a messageId stays used after its job is gone",
			File:      "../send_receipt.go",
			Function:  "requireNoReceipt",
			Statement: "return nil",
		},
		firstSeed:  84,
		wantBroken: promiseOneTask,
	},
	{
		removal: defects.Defect{
			Name:      "a forced retry is compared with its receipt",
			File:      "../send_receipt.go",
			Function:  "requireSameWork",
			Statement: "if dec.isForced() { return nil }",
		},
		scenario: "a forced retry doesn't take the canceled task of another message",
	},
	{
		removal: defects.Defect{
			Name:      "a job that was unsent in its backup is in doubt",
			File:      "../send_restore.go",
			Function:  "requireUnsentSinceBackup",
			Statement: "return nil",
		},
		firstSeed:  204,
		wantBroken: promiseOneTask,
	},
	{
		removal: defects.Defect{
			Name:      "an unresolved messageId is replaced",
			File:      "../task_retry.go",
			Function:  "requireUsableID",
			Statement: "return nil",
		},
		firstSeed:  411,
		wantBroken: promiseWayOut,
	},
	{
		removal: defects.Defect{
			Name:      "the only task in a job's own context is bound",
			File:      "../facts_lookup.go",
			Function:  "ownsEveryTaskInContext",
			Statement: "return false",
		},
		scenario: "a task without a history is found by its context",
	},
	{
		removal: defects.Defect{
			Name:      "a process knows that its unconfirmed attempts weren't sent",
			File:      "../facts_attempt.go",
			Function:  "isForJournaledAttempt",
			Statement: "result.unconfirmedSince = result.Attempt.Started",
		},
		scenario: "journal writes without a response leave no doubt",
	},
	{
		removal: defects.Defect{
			Name:      "a message waits for the tasks of its context",
			File:      "../facts_ids.go",
			Function:  "needsFreeContext",
			Statement: "return false",
		},
		firstSeed:  41,
		wantBroken: promiseContext,
	},
	{
		removal: defects.Defect{
			Name:      "the agent is asked for the tasks of a context",
			File:      "../send_context.go",
			Function:  "requireNoOpenTaskInContext",
			Statement: "return nil",
		},
		scenario: "a job waits for an orphaned task in its context",
	},
}
