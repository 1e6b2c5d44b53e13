// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package storetest

import (
	"crypto/rand"
	"fmt"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/steps"
)

// Steps tests a [steps.Store].
func Steps(t *testing.T, store steps.Store) {
	s := stepsSuite{store: store}

	t.Run("the first name, input and result win", s.testFirstWriteWins)
	t.Run("a step is identified by its task and number", s.testIdentity)
	t.Run("Delete affects only the given task", s.testDelete)
}

type stepsSuite struct{ store steps.Store }

func (s stepsSuite) testFirstWriteWins(t *testing.T) {
	const task = "contended"

	begun := callConcurrently(t, func() (steps.Step, error) {
		return s.store.Record(t.Context(), task, newStep(10))
	})
	wantEqual(t, "unfinished step has a result", begun.Result != nil, false)

	finished := callConcurrently(t, func() (steps.Step, error) {
		return s.store.Record(t.Context(), task, newFinishedStep())
	})
	wantEqual(t, "finished step has a result", finished.Result != nil, true)

	want := begun
	want.Result = finished.Result
	wantEqual(t, "replayed step", s.record(t, task, begun), want)
}

func (s stepsSuite) testIdentity(t *testing.T) {
	s.record(t, "task", newFinishedStep())

	sameNumber := newStep(10)
	wantEqual(t, "step of another task", s.record(t, "other", sameNumber), sameNumber)

	otherNumber := newStep(9)
	wantEqual(t, "step with another number", s.record(t, "task", otherNumber).Name, otherNumber.Name)
}

func (s stepsSuite) testDelete(t *testing.T) {
	kept := s.record(t, "kept", newFinishedStep())
	s.record(t, "deleted", newFinishedStep())

	wantError(t, "Delete", s.store.Delete(t.Context(), "deleted"), nil)

	fresh := newStep(10)
	wantEqual(t, "step of the deleted task", s.record(t, "deleted", fresh), fresh)
	wantEqual(t, "step of another task", s.record(t, "kept", fresh), kept)
}

// record returns the step that concurrent calls of Record agree on.
func (s stepsSuite) record(t *testing.T, task a2a.TaskID, step steps.Step) steps.Step {
	t.Helper()
	return callConcurrently(t, func() (steps.Step, error) { return s.store.Record(t.Context(), task, step) })
}

// newStep returns an unfinished step with a random name and input.
func newStep(number int) steps.Step {
	return steps.Step{Number: number, Name: rand.Text(), Input: randomJSON()}
}

func newFinishedStep() steps.Step {
	step := newStep(10)
	step.Result = randomJSON()
	return step
}

func randomJSON() []byte { return fmt.Appendf(nil, "%q", rand.Text()) }
