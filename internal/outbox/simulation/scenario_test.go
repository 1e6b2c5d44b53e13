// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// scenarioSeeds is how often each scenario is played. A seed varies only its latencies, so all must have the same outcome.
const scenarioSeeds = 20

// scenario is a scripted schedule with an exact outcome. It has one manager, and only the faults that it names.
type scenario struct {
	// agent changes the default agent, which promises nothing, shows its history, and can't be asked for its tasks.
	agent func(*agentPlan)
	play  func(*sim)
	// after is how long after the play the outcome is compared. The default is an hour.
	after time.Duration

	// want has the phase and the reason of each Delegation.
	want []string
	// wantTasks counts the tasks at all endpoints.
	wantTasks int
	// wantCalls has the lowest and the highest number of some calls.
	wantCalls map[wire.Operation][2]int
	// wantBroken is the first promise that is broken, in a scenario that is beyond the promises.
	wantBroken string
}

func allScenarios() map[string]scenario {
	all := maps.Clone(recoveryScenarios)
	maps.Copy(all, pacingScenarios)
	maps.Copy(all, storeScenarios)
	maps.Copy(all, unpromisedScenarios)
	return all
}

// TestScenarios plays each scenario. If one fails, it prints the transcript.
func TestScenarios(t *testing.T) {
	for name, scenario := range allScenarios() {
		t.Run(name, func(t *testing.T) {
			if failure := scenario.findFailure(defectHooks{}); failure != "" {
				t.Error(failure)
			}
		})
	}
}

// findFailure describes the first seed with another outcome, or returns "" if there is none.
func (sc scenario) findFailure(hooks defectHooks) string {
	for seed := uint64(1); seed <= scenarioSeeds; seed++ {
		s := newSim(seed, hooks)
		sc.run(s)

		if differences := sc.compare(s); len(differences) > 0 {
			return fmt.Sprintf("seed %d breaks the scenario: %s\n%s", seed, strings.Join(differences, "; "), strings.Join(s.transcript, "\n"))
		}
	}
	return ""
}

func (sc scenario) run(s *sim) {
	s.tracing = true
	s.plan = schedulePlan{
		replicas:    1,
		scripted:    true,
		freshCaches: true,
		agent: agentPlan{
			retention:        72 * time.Hour,
			lookup:           v1alpha1.LookupNone,
			lookupRetention:  72 * time.Hour,
			consistencyDelay: 10 * time.Second,
			timeout:          30 * time.Second,
			showsHistory:     true,
			showsTimestamps:  true,
		},
	}
	if sc.agent != nil {
		sc.agent(&s.plan.agent)
	}

	s.createServers()
	s.bootReplicas()
	s.runFor(2 * time.Second)

	sc.play(s)
	s.runFor(cmp.Or(sc.after, time.Hour))
}

// compare returns how the outcome differs from the wanted one.
func (sc scenario) compare(s *sim) []string {
	var differences []string
	differs := func(format string, args ...any) { differences = append(differences, fmt.Sprintf(format, args...)) }

	broken := cmp.Or(s.violation, &brokenPromise{})
	if broken.promise != sc.wantBroken {
		differs("the broken promise is %q (%s), want %q", broken.promise, broken.detail, sc.wantBroken)
	}

	var outcomes []string
	for _, d := range s.server.list() {
		outcomes = append(outcomes, fmt.Sprintf("%s/%s", d.Status.Phase, d.Status.Reason()))
	}
	if !slices.Equal(outcomes, sc.want) {
		differs("the Delegations are %v, want %v", outcomes, sc.want)
	}

	tasks := 0
	for _, agent := range s.agents {
		tasks += len(agent.tasks)
	}
	if tasks != sc.wantTasks {
		differs("the agents have %d tasks, want %d", tasks, sc.wantTasks)
	}

	for operation, want := range sc.wantCalls {
		if got := s.agents[0].calls[operation]; got < want[0] || got > want[1] {
			differs("the agent got %d calls of %s, want %d to %d", got, operation, want[0], want[1])
		}
	}
	return differences
}
