// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/test/testenv/defects"
)

// plantedDefects lie in the parts of the manager that the simulation of the decision leaves out.
var plantedDefects = []defects.Defect{
	{Name: "a change of a RemoteAgent wakes no job", File: "../../controllers/delegation_watches.go", Function: "mapAgent", Statement: "return nil"},
	{Name: "the end of a job wakes no dependent", File: "../../controllers/delegation_watches.go", Function: "mapDependents", Statement: "return nil"},
	{Name: "a place isn't released", File: "../../controllers/delegation_places.go", Function: "releasePlace", Statement: "return"},
	{Name: "a running task takes no place", File: "../../controllers/delegation_places.go", Function: "observeActivity", Statement: "return"},
	{Name: "a time to live ignores dependents", File: "../../controllers/delegation_load.go", Function: "hasDependents", Statement: "return false, nil"},
	{Name: "a call's slot wakes nobody", File: "../../internal/agentpool/slots/slots.go", Function: "Acquire", Statement: "if request.Agent != `` { request.Wake = func() {} }"},
	{Name: "polls begin at the longest interval", File: "../../internal/agentpool/polls/polls.go", Function: "minInterval", Statement: "return t.Updates.MaxPollInterval.Duration"},
	{Name: "a free place is given to nobody", File: "../../internal/agentpool/places/places.go", Function: "grant", Statement: "if caller.Name == `` { return }"},
}

// TestRandomSchedulesFindEachDefect plays no scenario, so nothing tells the simulation where to look.
func TestRandomSchedulesFindEachDefect(t *testing.T) {
	binary := defects.Build(t, plantedDefects)
	for _, d := range plantedDefects {
		t.Run(d.Name, func(t *testing.T) { binary.RequireFound(t, d, "-test.run=TestRandomSchedules$", "-schedules=1000") })
	}
}
