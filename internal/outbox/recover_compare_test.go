// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// paying is a job whose message has an input.
func paying() *world {
	w := oldWorld()
	w.Body.Content = wire.Content{Message: "pay 900", Inputs: "invoice 2", Text: "text 900"}
	w.Delegation.Spec.Message.Parts = []v1alpha1.Part{{ValueFrom: &v1alpha1.ValueSource{}}}
	return w
}

func withParts(parts ...v1alpha1.Part) *world {
	return paying().withSpec(func(s *v1alpha1.DelegationSpec) { s.Message.Parts = parts })
}

func TestAFoundTaskIsCompared(t *testing.T) {
	same, other := paying().Body.Content, wire.Content{Message: "pay 100"}
	otherInputs, otherText := wire.Content{Message: same.Message, Inputs: "invoice 1"}, wire.Content{Text: "text 100"}
	bound := func(name string, w *world, origin string) row {
		return resting(name, w, v1alpha1.PhaseCompleted, v1alpha1.ReasonCompleted, saysDelivered(origin))
	}
	refused := func(name string, w *world, why string) row {
		return resting(name, w, v1alpha1.PhaseRejected, v1alpha1.ReasonMessageIDInUse, names(why), hasTaskID(""))
	}
	sent := func() *world { return paying().deduplicating().journalled(1) }
	open := func() *world { return paying().recorded(1, wire.Ambiguous).at(time.Minute) }
	changed := open()
	changed.Body.Digest = "sha256:other"
	adopting := func() *world {
		return open().at(time.Hour).notFound().advance().resolved(v1alpha1.ResolutionAdopt, "t-5a")
	}
	unbuilt := adopting().shown(wire.GetTask, other)
	unbuilt.Body = Body{NotBuilt: true}
	const unknown, reason = v1alpha1.PhaseUnknown, v1alpha1.ReasonOutcomeUnknown
	runRows(t,
		bound("a task with the same digests is bound", paying().shown(wire.ListTasks, same), "already had the same message"),
		refused("a task with another spec.message is refused", paying().shown(wire.ListTasks, other), "another spec.message"),
		refused("a task with other inputs is refused", paying().shown(wire.ListTasks, otherInputs), "other inputs"),
		refused("a task without digests is refused if its text differs", paying().shown(wire.ListTasks, otherText), "another text"),
		bound("a task without digests is bound if its text is the same",
			withParts(v1alpha1.Part{Text: new("900")}).shown(wire.ListTasks, wire.Content{Text: same.Text}),
			"already had the same message"),
		bound("a text doesn't show that the other parts are the same",
			paying().shown(wire.ListTasks, wire.Content{Text: same.Text}), record.UncomparedTask),
		bound("the digests don't show that a Secret is the same",
			withParts(v1alpha1.Part{ValueFrom: &v1alpha1.ValueSource{SecretKeyRef: &v1alpha1.KeyReference{}}}).
				shown(wire.ListTasks, same),
			record.UncomparedTask),
		bound("a task that can't be compared is bound, and the condition says so",
			paying().shown(wire.ListTasks, wire.Content{}), record.UncomparedTask),
		refused("the response of a deduplicating agent is compared", sent().shown(wire.SendMessage, other), "another spec.message"),
		bound("a new task is bound although the agent has rewritten the text",
			sent().shown(wire.SendMessage, otherText, withTime(time.Second)),
			"the agent has the message"),
		resting("a mismatch is Unknown if an attempt is in doubt", open().shown(wire.ListTasks, other), unknown, reason, hasTaskID("")),
		bound("inputs that have changed after the attempt aren't compared",
			changed.shown(wire.ListTasks, otherInputs, withTime(time.Second)),
			"the agent has the message"),
		calling("the inputs of a failed task aren't compared, since its retry may have read others",
			paying().shown(wire.ListTasks, otherInputs, func(t *wire.Task) { t.State = v1alpha1.TaskStateFailed }),
			wire.ListTasks, looksFor("m-71-retry-1")),
		resting("Adopt is refused if the digests differ",
			adopting().shown(wire.GetTask, other), unknown, reason, names("Decide again")),
		row{name: "Adopt builds the message to compare it", world: unbuilt, want: BuildMessage{}, phase: unknown, reason: reason},
		resting("Adopt overrules a text that differs",
			adopting().shown(wire.GetTask, otherText), v1alpha1.PhaseCompleted, v1alpha1.ReasonCompleted),
		refused("the inputs of a working task are compared",
			paying().shown(wire.ListTasks, otherInputs, func(t *wire.Task) { t.State = v1alpha1.TaskStateWorking }), "other inputs"),
		refused("the text of a failed task is compared if the message has no inputs",
			paying().withSpec(func(s *v1alpha1.DelegationSpec) { s.Message.Parts = nil }).
				shown(wire.ListTasks, otherText, func(t *wire.Task) { t.State = v1alpha1.TaskStateFailed }), "another text"),
		resting("a task with another text isn't bound if it is older than the attempt in doubt",
			open().shown(wire.ListTasks, otherText), unknown, reason),
		resting("a mismatch in the response to a replay is Unknown",
			open().journalled(2).shown(wire.SendMessage, other).attempt(2).lookup(v1alpha1.LookupNone),
			unknown, reason),
		resting("a mismatch in a late response is Unknown if a later attempt is in doubt",
			paying().journalled(2).shown(wire.SendMessage, other).lookup(v1alpha1.LookupNone), unknown, reason),
	)
}

func TestResponseNeedsAHistoryIfItMayBeAnEarlierTask(t *testing.T) {
	for name, c := range map[string]struct {
		world *world
		want  bool
	}{
		"it does at a deduplicating agent without lookups":          {oldWorld().deduplicating().lookup(v1alpha1.LookupNone), true},
		"it doesn't after a lookup that found nothing":              {oldWorld().notFound(), false},
		"it does if the agent may deduplicate what it doesn't list": {oldWorld().deduplicating().notFound(), true},
		"it doesn't for an id from the UID":                         {withGeneratedID().deduplicating(), false},
	} {
		if call, _ := Next(c.world.state()).(Call); call.Operation != wire.SendMessage || call.NeedsHistory != c.want {
			t.Errorf("%s: the next step is %+v", name, call)
		}
	}
}
