// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"fmt"
	"slices"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// maxSites limits the search for the last call of a run.
const maxSites = 40

// TestCrash kills the manager at each of its mutating calls, in three ways. Some plans also kill its successor.
// testdata/*.golden lists the calls of a run without faults, so a new call fails the test.
func TestCrash(t *testing.T) {
	agents := newAgents(t)

	t.Run("plans", func(t *testing.T) {
		for _, f := range flows {
			for _, c := range contracts {
				if !*full && !slices.Contains(quickPlans, f.plan(c)) {
					continue
				}

				t.Run(f.plan(c), func(t *testing.T) {
					t.Parallel()
					f.crashEverywhere(t, agents.of(&f, c), c)
				})
			}
		}
	})
}

// quickPlans run without -full.
var quickPlans = []string{"send/MessageID", "send/BestEffort", "send/None", "reply/None", "retry/Authoritative"}

// crashesTwice reports whether a plan also kills the second manager.
func (f *flow) crashesTwice(c contract) bool {
	alwaysRecovers := f.name == "recover" && !c.canStayUnknown
	return *full && (f.name == "send" || alwaysRecovers)
}

// crashEverywhere starts a subtest for each mutating call and each mode.
func (f *flow) crashEverywhere(t *testing.T, agent *harness.Agent, c contract) {
	t.Helper()
	ref := f.reference(t, agent, c)
	requireSites(t, f.plan(c), ref.sites)

	for i, site := range ref.sites {
		for _, m := range []mode{before, lost, after} {
			first := crash{call: i + 1, mode: m}
			t.Run(fmt.Sprintf("%d %s/%s", first.call, site, m), func(t *testing.T) {
				t.Parallel()
				f.playCrashes(t, agent, c, ref, first)

				// A crash after one call is almost the same as a crash before the next, so it gets no second crash.
				if f.crashesTwice(c) && m != after {
					f.crashSuccessor(t, agent, c, ref, first)
				}
			})
		}
	}
}

// crashSuccessor repeats a crash, and kills the next manager at each of its mutating calls.
func (f *flow) crashSuccessor(t *testing.T, agent *harness.Agent, c contract, ref *reference, first crash) {
	t.Helper()
	for call := 1; call <= maxSites; call++ {
		reached := f.playCrashes(t, agent, c, ref, first, crash{call: call, mode: before})
		if !reached {
			return
		}

		f.playCrashes(t, agent, c, ref, first, crash{call: call, mode: lost})
	}
}

// playCrashes plays and verifies a flow with crashes, and reports whether all of them took place.
func (f *flow) playCrashes(t *testing.T, agent *harness.Agent, c contract, ref *reference, crashes ...crash) bool {
	t.Helper()
	plan := f.plan(c)
	if len(crashes) > 1 {
		plan += ", twice"
	}

	r := f.play(t, agent, c, crashes)

	results.add(plan, r.verify(ref))
	reached := r.script.pending() == 0
	if !reached && len(crashes) == 1 {
		r.errorf("the run has fewer calls than without faults")
	}

	return reached
}
