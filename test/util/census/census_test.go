// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package census

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestSummaryListsEveryFailureAndCountsAnExcuseOncePerSchedule(t *testing.T) {
	forced := Excuse{Promise: "P2", Reason: "a user has forced it"}
	restored := Excuse{Promise: "P3", Reason: "the cluster was restored"}

	var outcomes Census
	outcomes.Add(Outcome{Seed: 1, Broken: "P4", Command: "play 1"})
	outcomes.Add(Outcome{Seed: 2, Excuses: []Excuse{forced, restored, forced}})
	outcomes.Add(Outcome{Seed: 3, Broken: "P5", Command: "play 3", Excuses: []Excuse{forced}})

	assert.Equal(t, "the summary", outcomes.Summary(), `Of 3 schedules, 2 broke a promise.
      2 excused from "P2", because a user has forced it
      1 excused from "P3", because the cluster was restored
seed 1 breaks P4
  to repeat it: play 1
seed 3 breaks P5
  to repeat it: play 3
`)
}
