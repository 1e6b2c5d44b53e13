// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
)

var simRemovesRules = flag.Bool("remove-rules", false, "run TestSimulationNeedsEachRule, which compiles the package again")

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
	{"9 the time to live waits for dependents", "expiry.go", "ttlEnd", "dec.Related.HasDependents = false", promiseFound, 20},
	{"a message waits for the tasks of its context", "context.go", "needsFreeContext", "return false", promiseContext, 211},
	{"the agent is asked for the tasks of a context", "context.go", "awaitContextAtAgent", "return nil", promiseContext, 14021},
}

// TestSimulationNeedsEachRule takes one rule after the other out of the source, and checks that the simulation fails. Without its flag,
// which make test-rules sets, it only checks that the functions still exist.
func TestSimulationNeedsEachRule(t *testing.T) {
	overlay := writeOverlay(t)
	if !*simRemovesRules {
		return
	}
	binary := filepath.Join(t.TempDir(), "outbox.test")
	build := exec.CommandContext(t.Context(), "go", "test", "-vet=off", "-c", "-overlay", overlay, "-o", binary)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, rule := range simRules {
		t.Run(rule.name, func(t *testing.T) {
			run := exec.CommandContext(t.Context(), binary, "-test.run=TestSimulation$",
				fmt.Sprint("-seed=", rule.seed), fmt.Sprint("-schedules=", simBreak), "-promise="+rule.promise)
			run.Env = append(os.Environ(), "REMOVED_RULE="+rule.name)
			out, _ := run.CombinedOutput()
			broken := regexp.MustCompile(`seed \d+ breaks .*`).Find(out)
			if broken == nil {
				t.Fatalf("no schedule breaks %s:\n%.2000s", rule.promise, out)
			}
			t.Logf("%s", broken)
		})
	}
}

// writeOverlay returns a file for go test -overlay. In its sources the variable REMOVED_RULE of the environment takes one rule out, so one
// build serves all rules.
func writeOverlay(t *testing.T) string {
	sources := map[string][]byte{"removed_rule.go": []byte(`package outbox; import "os"; var removedRule = os.Getenv("REMOVED_RULE")`)}
	for _, rule := range simRules {
		if sources[rule.file] == nil {
			text, err := os.ReadFile(rule.file)
			if err != nil {
				t.Fatal(err)
			}
			sources[rule.file] = text
		}
		head := regexp.MustCompile(`(?m)^func \(dec \*decision\) ` + rule.function + `\([^{]*\{`)
		if !head.Match(sources[rule.file]) {
			t.Fatalf("%s has no function %s: say in simRules how to take out rule %s", rule.file, rule.function, rule.name)
		}
		sources[rule.file] = head.ReplaceAll(sources[rule.file], fmt.Appendf(nil, "$0 if removedRule == %q { %s };", rule.name, rule.statement))
	}
	dir, replace := t.TempDir(), map[string]string{}
	write := func(name string, text []byte) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	for name, text := range sources {
		replace[name] = write(name, text)
	}
	text, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		t.Fatal(err)
	}
	return write("overlay.json", text)
}
