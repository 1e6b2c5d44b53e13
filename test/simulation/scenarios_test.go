// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// TestScenarios plays the situations that are written by hand. Each has to keep all promises.
//
// When a scenario returns, a user is on call, and the oracle checks all promises. So a scenario needs an expectation
// only for what the oracle can't know.
func TestScenarios(t *testing.T) {
	scenarios := maps.Clone(lifecycleScenarios)
	maps.Copy(scenarios, backfillScenarios)
	maps.Copy(scenarios, breakerScenarios)
	maps.Copy(scenarios, deadlineScenarios)
	maps.Copy(scenarios, inputTimeoutScenarios)
	maps.Copy(scenarios, questionScenarios)
	maps.Copy(scenarios, endingScenarios)
	maps.Copy(scenarios, rollbackScenarios)
	maps.Copy(scenarios, scheduleScenarios)
	maps.Copy(scenarios, sendScenarios)
	maps.Copy(scenarios, slowScenarios)
	maps.Copy(scenarios, drainScenarios)
	maps.Copy(scenarios, errorScenarios)
	maps.Copy(scenarios, fairnessScenarios)
	maps.Copy(scenarios, pollScenarios)
	maps.Copy(scenarios, queueScenarios)
	maps.Copy(scenarios, rateLimitScenarios)
	maps.Copy(scenarios, readinessScenarios)
	maps.Copy(scenarios, receiptScenarios)
	maps.Copy(scenarios, recoveryScenarios)
	maps.Copy(scenarios, removalScenarios)
	maps.Copy(scenarios, renameScenarios)
	maps.Copy(scenarios, summaryScenarios)
	for _, name := range slices.Sorted(maps.Keys(scenarios)) {
		t.Run(name, func(t *testing.T) {
			for seed := *seedFlag; seed < *seedFlag+*seedsFlag && !t.Failed(); seed++ {
				play(t, seed, scenarios[name]).failIfBroken(t, seed)
			}
		})
	}
}

func TestCrashDuringTheStartDoesNotStopTheClock(t *testing.T) {
	play(t, *seedFlag, func(w *world) {
		for age := time.Duration(0); age < 200*time.Millisecond; age += 40 * time.Millisecond {
			p := w.startManager()
			time.Sleep(age)
			p.crash()
		}
	}).failIfBroken(t, *seedFlag)
}

// failIfBroken prints the trace of this run, because a second run with the same seed may differ.
func (o outcome) failIfBroken(t *testing.T, seed uint64) {
	if len(o.violations) > 0 {
		t.Errorf("seed %d breaks %s\nto repeat it: go test ./test/simulation -run \"^%s$\" -seed=%d -schedules=1\n%s",
			seed, o.violations[0], regexp.QuoteMeta(t.Name()), seed, strings.Join(o.trace, "\n"))
	}
}

// setUp starts a manager, and an agent that all namespaces share.
func (w *world) setUp(traits traits) *agent {
	w.startManager()
	return w.startAgent(platform, "shared", traits).register()
}

func limitTo(tasks int32) v1alpha1.Delivery { return v1alpha1.Delivery{MaxActiveTasks: tasks} }

// submitBatch creates the jobs NAME-00, NAME-01 and so on.
func (a *agent) submitBatch(namespace string, count int, s script, options ...option) {
	for i := range count {
		member := s
		member.Name = fmt.Sprintf("%s-%02d", s.Name, i)
		a.submit(namespace, member, options...)
	}
}

// listStarted returns the jobs of the agent's tasks, in the order in which the tasks began.
func (a *agent) listStarted() (names []string) {
	for _, t := range a.listTasks(func(*task) bool { return true }) {
		names = append(names, t.Name)
	}
	return names
}
