// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"maps"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

func TestJournalNamesInputsOnlyIfEveryAttemptInDoubtHadThem(t *testing.T) {
	current, other := map[int]string{1: "sha256:current"}, map[int]string{1: "sha256:other"}
	for name, c := range map[string]struct {
		outcome       wire.Outcome
		earlier, want map[int]string
	}{
		"the earlier attempt certainly failed":            {wire.NotSent, other, current},
		"the attempt in doubt had the same inputs":        {wire.Ambiguous, current, current},
		"the inputs of the attempt in doubt aren't known": {wire.Ambiguous, nil, nil},
	} {
		w := oldWorld().deduplicating().recorded(1, c.outcome).at(time.Hour)
		editAttempt(w.Delegation, func(a *record.Attempt) { a.Inputs = c.earlier })
		w.Body.Inputs = current
		step, _, _ := takeSteps(t, w.state())
		if call, _ := step.(Call); call.Operation != wire.SendMessage || !maps.Equal(call.Attempt.Inputs, c.want) {
			t.Errorf("%s: %+v, want an attempt with the inputs %v", name, step, c.want)
		}
	}
}
