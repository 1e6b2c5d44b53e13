// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestUnknownEncodingIsNeverSent(t *testing.T) {
	const sending, reason = v1alpha1.PhaseSending, v1alpha1.ReasonEncodingUnknown
	rollBack := func(w *world, outcome Outcome) *world {
		attempt, err := ReadJournal(w.recorded(1, outcome).Delegation)
		if err != nil {
			t.Fatal(err)
		}
		attempt.Encoding = LatestEncoding + 1
		if err := WriteJournal(w.Delegation, *attempt); err != nil {
			t.Fatal(err)
		}
		return w.at(time.Hour)
	}
	notFound := func(w *world) *world { return rollBack(w, Ambiguous).result(ListTasks, Absent) }
	byOwner, byPerson := notFound(newWorld()), notFound(newWorld())
	byOwner.Delegation.Spec.OnUnknown = v1alpha1.UnknownResend
	byPerson.write()
	byPerson.Delegation.Spec.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionResend}
	held := func(name string, w *world, writes int) row {
		return row{name: name, world: w, want: Wait{}, writes: writes, phase: sending, reason: reason}
	}
	lookedUp := func(name string, w *world) row {
		return row{name: name, world: w, want: Call{Operation: ListTasks}, writes: 1, phase: sending, reason: v1alpha1.ReasonRecovering}
	}
	for _, r := range []row{
		lookedUp("an open attempt is looked up although the agent deduplicates", rollBack(newWorld().deduplicating(), Ambiguous)),
		lookedUp("an attempt in progress is looked up", rollBack(newWorld(), InProgress)),
		held("a message that isn't found waits for the newer manager", notFound(newWorld().deduplicating()), 1),
		held("a message that never arrived waits", notFound(newWorld().lookup(v1alpha1.LookupAuthoritative)), 2),
		held("a message that didn't leave waits", rollBack(newWorld(), NotSent), 1),
		held("onUnknown Resend waits", byOwner, 1),
		held("a person's Resend waits", byPerson, 2),
		{name: "a message that no manager could send again is Unknown", world: notFound(newWorld()), want: Wait{}, writes: 1,
			phase: v1alpha1.PhaseUnknown, reason: v1alpha1.ReasonOutcomeUnknown},
	} {
		t.Run(r.name, r.run)
	}
}
