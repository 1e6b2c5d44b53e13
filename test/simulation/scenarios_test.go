// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// TestScenarios plays the situations that are written by hand. Each has to keep all promises.
//
// When a scenario returns, a user is on call, and the oracle checks all promises. So a scenario needs an expectation
// only for what the oracle leaves open: which outcome it is, delays, pacing, order and capacity.
func TestScenarios(t *testing.T) {
	scenarios := allScenarios()
	if testing.Short() {
		scenarios = shortScenarios()
	}

	for _, name := range slices.Sorted(maps.Keys(scenarios)) {
		t.Run(name, func(t *testing.T) {
			for i := range *seedsFlag {
				seed := *seedFlag + i
				play(t, seed, scenarios[name]).failIfBroken(t, seed)
				if shouldStop() {
					return
				}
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

// shortScenarios are those of make test. They cover the delivery of a message, and take a few seconds.
func shortScenarios() map[string]func(*world) {
	return mergeScenarios(
		crashScenarios,
		questionScenarios,
		receiptScenarios,
		recoveryScenarios,
		sendScenarios,
	)
}

func allScenarios() map[string]func(*world) {
	return mergeScenarios(
		shortScenarios(),
		authorScenarios,
		backfillScenarios,
		batchScenarios,
		batchWaitScenarios,
		breakerScenarios,
		capacityScenarios,
		cardScenarios,
		storeIDScenarios,
		completionScenarios,
		confidentialScenarios,
		deadlineScenarios,
		deployScenarios,
		drainScenarios,
		eagerScenarios,
		endingScenarios,
		errorScenarios,
		fairnessScenarios,
		formScenarios,
		groundsScenarios(),
		hugeHistoryScenarios,
		inputTimeoutScenarios,
		lifecycleScenarios,
		longHistoryScenarios,
		migrationScenarios,
		readScenarios,
		unsentScenarios,
		remedyScenarios,
		newestCallScenarios,
		pollScenarios,
		pushScenarios,
		queueScenarios,
		rateLimitScenarios,
		readinessScenarios,
		removalScenarios,
		renameScenarios,
		replicaScenarios,
		restoreScenarios,
		rollbackScenarios,
		scheduleScenarios,
		siblingScenarios,
		slowScenarios,
		summaryScenarios,
		unpromisedScenarios,
		windowScenarios,
		raiseScenarios(),
		toolScenarios(),
		contradictionScenarios(),
		untypedScenarios,
		verdictScenarios(),
		wordsInDoubtScenarios(),
	)
}

func mergeScenarios(groups ...map[string]func(*world)) map[string]func(*world) {
	scenarios := map[string]func(*world){}
	for _, group := range groups {
		maps.Copy(scenarios, group)
	}
	return scenarios
}

// setUp starts a manager, and an agent that all namespaces share unless it is private.
func (w *world) setUp(traits traits) *agent {
	w.startManager()
	if traits.private {
		return w.startAgent(books, "own", traits).register()
	}
	return w.startSharedAgent(traits)
}

// startSharedAgent starts and registers an agent that all namespaces share.
func (w *world) startSharedAgent(traits traits) *agent {
	return w.startAgent(platform, "shared", traits).register()
}

// limitTo sets the maxActiveTasks of a RemoteAgent.
func limitTo(tasks int32) v1alpha1.Delivery { return v1alpha1.Delivery{MaxActiveTasks: tasks} }
