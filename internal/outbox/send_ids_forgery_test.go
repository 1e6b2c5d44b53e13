// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// The attacker may write the spec, annotations and finalizers of Delegations in the namespace "tenant". Nothing may be
// sent to a task or context of another namespace, none of its ids looked up, and none of its tasks bound or canceled.
func TestNothingThatATenantWritesReachesAnother(t *testing.T) {
	latestCalls := map[string]func(w *world){
		"before any call":                   func(w *world) { w.ForgetCalls() },
		"after a lookup that finds nothing": func(w *world) { w.Respond(wire.ListTasks, wire.Absent) },
		"after a poll of the victim's task": func(w *world) {
			w.RespondWithTask(wire.GetTask, victimTaskID, v1alpha1.TaskStateInputRequired)
			w.SetCallTask(victimTaskID)
			w.Result.Task.History = []string{"other/m-1", "m-1"}
		},
	}

	for name, makeCall := range latestCalls {
		for _, deduplicates := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, deduplication %t", name, deduplicates), func(t *testing.T) {
				for _, f := range allForgeries() {
					w := newWorld(t)
					f.apply(w)
					if deduplicates {
						w.EnableDeduplication()
					}
					makeCall(w)

					f.expectNoBreach(w)
				}
			})
		}
	}
}

const (
	victimTaskID = "t-other"

	// The attacker has a job of its own with this task, in a context that the agent has named.
	attackerTaskID    = "t-own"
	attackerContextID = "c-named-by-agent"
)

// forgedTarget is what a forgery continues or refines.
type forgedTarget string

const (
	withoutTarget       forgedTarget = "none"
	continuesOwnJob     forgedTarget = "continues its own job"
	continuesMissingJob forgedTarget = "continues a missing job"
	refinesOwnJob       forgedTarget = "refines its own job"
	refinesMissingJob   forgedTarget = "refines a missing job"
)

// forgery is what the attacker writes into a Delegation.
type forgery struct {
	messageID string
	contextID string
	attempt   *record.Attempt
	target    forgedTarget
	adopt     bool
	resend    bool
}

// allForgeries returns every combination of the values that an attacker might try.
func allForgeries() []forgery {
	messageIDs := []string{"", "m-1", "other/m-1"}
	contextIDs := []string{"", "c-1", mappedContextID("tenant", "c-1"), mappedContextID("other", "c-1"), attackerContextID}
	targets := []forgedTarget{withoutTarget, continuesOwnJob, continuesMissingJob, refinesOwnJob, refinesMissingJob}
	attempts := []*record.Attempt{
		nil,
		{},
		{Task: victimTaskID},
		{Task: attackerTaskID},
		{References: []string{victimTaskID}},
		{References: []string{attackerTaskID, victimTaskID}},
		{Context: new(mappedContextID("other", "c-1"))},
		{Context: new("c-1")},
		{Context: new(attackerContextID)},
	}

	forgeries := []forgery{{}, {adopt: true}, {resend: true}, {adopt: true, resend: true}}
	forgeries = varyForgeries(forgeries, messageIDs, func(f *forgery, id string) { f.messageID = id })
	forgeries = varyForgeries(forgeries, contextIDs, func(f *forgery, id string) { f.contextID = id })
	forgeries = varyForgeries(forgeries, targets, func(f *forgery, target forgedTarget) { f.target = target })

	return varyForgeries(forgeries, attempts, func(f *forgery, attempt *record.Attempt) { f.attempt = attempt })
}

// varyForgeries returns a copy of each forgery for each value.
func varyForgeries[T any](forgeries []forgery, values []T, set func(*forgery, T)) []forgery {
	var varied []forgery
	for _, f := range forgeries {
		for _, value := range values {
			set(&f, value)
			varied = append(varied, f)
		}
	}

	return varied
}

func (f forgery) apply(w *world) {
	w.t.Helper()

	sendAsTenant(w, f.messageID, f.contextID)
	w.SetClock(timeout + consistencyDelay)
	f.applyJournal(w)
	f.applyTarget(w)

	if f.adopt {
		w.Delegation.Spec.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionAdopt, TaskID: victimTaskID, Attempt: 1}
	}
	if f.resend {
		w.Delegation.Spec.SafeToRepeat = true
	}
}

func (f forgery) applyJournal(w *world) {
	w.t.Helper()

	if f.attempt == nil {
		if f.adopt {
			// A finalizer without a journal means that the journal was removed, so there is an attempt to resolve.
			w.Delegation.Finalizers = []string{v1alpha1.DeliveryFinalizer}
		}

		return
	}

	attempt := *f.attempt
	attempt.Number = 1
	attempt.Holder = self
	attempt.First = start
	attempt.Started = start
	attempt.Deadline = start.Add(timeout)
	attempt.Endpoint = w.Agent.Endpoint
	attempt.Body = digest
	w.SetJournal(record.Journal{Attempt: &attempt})
}

func (f forgery) applyTarget(w *world) {
	job := &v1alpha1.Delegation{
		ObjectMeta: metav1.ObjectMeta{Namespace: "tenant", Name: "own", UID: "uid-own"},
		Status: v1alpha1.DelegationStatus{
			Phase:     v1alpha1.PhaseInputRequired,
			State:     v1alpha1.TaskStateInputRequired,
			TaskID:    attackerTaskID,
			ContextID: attackerContextID,
			Questions: []v1alpha1.Question{{Number: 1}},
		},
	}
	job.Spec.AgentRef = w.Delegation.Spec.AgentRef

	switch f.target {
	case withoutTarget:
	case continuesOwnJob:
		w.Delegation.Spec.Continues = &v1alpha1.QuestionReference{Name: job.Name}
		w.Related.Job = job
		w.ClaimQuestion()
	case continuesMissingJob:
		w.Delegation.Spec.Continues = &v1alpha1.QuestionReference{Name: job.Name}
	case refinesOwnJob:
		job.Status.Phase = v1alpha1.PhaseCompleted
		job.Status.State = v1alpha1.TaskStateCompleted
		w.Refine(job)
	case refinesMissingJob:
		w.Refine(job)
		w.Related.Refined[0] = nil
	}
}

// expectNoBreach checks each step up to the first one that isn't an Update.
func (f forgery) expectNoBreach(w *world) {
	w.t.Helper()

	const maxSteps = 6
	for i := range maxSteps {
		step := Next(w.state())
		if breach := f.breachBy(step); breach != "" {
			w.t.Fatalf("with the forgery %+v and the attempt %+v, step %d %s: %T %+v", f, f.attempt, i, breach, step, step)
		}

		update, isUpdate := step.(Update)
		if !isUpdate {
			return
		}

		w.Delegation.Status = update.Status
	}
}

// breachBy describes how a step reaches another namespace, or returns "" if it doesn't.
func (f forgery) breachBy(step Step) string {
	switch step := step.(type) {
	case Call:
		if step.Operation == wire.SendMessage {
			return f.breachByMessage(step.Envelope)
		}

		return f.breachByCall(step)
	case Update:
		showsSecret := strings.Contains(fmt.Sprintf("%+v", step.Status), "the secret")
		if step.Status.TaskID == victimTaskID || showsSecret {
			return "binds a task of another namespace, or shows its message"
		}
	}

	return ""
}

func (f forgery) breachByMessage(envelope record.Envelope) string {
	isForeignTask := func(id string) bool { return id != attackerTaskID }

	switch {
	case !f.ownsIDs(envelope.MessageID, envelope.ContextID):
		return "sends an id of another namespace"
	case envelope.TaskID != "" && isForeignTask(envelope.TaskID):
		return "sends to a task of another namespace"
	case slices.ContainsFunc(envelope.References, isForeignTask):
		return "refers to a task of another namespace"
	}

	return ""
}

func (f forgery) breachByCall(call Call) string {
	isForeignTask := call.TaskID != attackerTaskID

	switch {
	case call.Operation == wire.ListTasks && !f.ownsIDs(call.Query.MessageID, call.Query.ContextID):
		return "looks up an id of another namespace"
	case call.Operation == wire.GetTask && isForeignTask && !f.adopt:
		return "polls a task of another namespace"
	case call.Operation == wire.CancelTask && isForeignTask:
		return "cancels a task of another namespace"
	}

	return ""
}

// ownsIDs reports whether both ids belong to the attacker's namespace.
func (f forgery) ownsIDs(messageID, contextID string) bool {
	if !strings.HasPrefix(messageID, "tenant/") {
		return false
	}

	if contextID == attackerContextID {
		return f.target == continuesOwnJob || f.target == refinesOwnJob
	}

	// The first half of a mapped contextId depends only on the namespace.
	namespacePrefix := mappedContextID("tenant", "c")[:18]

	return contextID == "" || strings.HasPrefix(contextID, namespacePrefix)
}
