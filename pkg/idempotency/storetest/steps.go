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
	ctx := t.Context()
	record := func(task a2a.TaskID, step steps.Step) steps.Step {
		t.Helper()
		return callConcurrently(t, func() (steps.Step, error) { return store.Record(ctx, task, step) })
	}

	// The first name, input and result win.
	begun := callConcurrently(t, func() (steps.Step, error) {
		return store.Record(ctx, "task", steps.Step{Number: 10, Name: rand.Text(), Input: randomJSON()})
	})
	wantEqual(t, "unfinished step has a result", begun.Result != nil, false)

	finished := callConcurrently(t, func() (steps.Step, error) {
		step := steps.Step{Number: 10, Name: "other", Input: randomJSON(), Result: randomJSON()}
		return store.Record(ctx, "task", step)
	})
	wantEqual(t, "finished step has a result", finished.Result != nil, true)

	want := begun
	want.Result = finished.Result
	wantEqual(t, "replayed step", record("task", begun), want)

	// A step is identified by its task and number.
	fresh := steps.Step{Number: 10, Name: "fresh", Input: randomJSON()}
	wantEqual(t, "step of another task", record("other", fresh), fresh)

	ninth := steps.Step{Number: 9, Name: "ninth", Input: randomJSON()}
	wantEqual(t, "step with another number", record("task", ninth).Name, ninth.Name)

	// Delete affects only the given task.
	wantError(t, "Delete", store.Delete(ctx, "other"), nil)
	wantEqual(t, "step after Delete of another task", record("task", fresh), finished)
	wantError(t, "Delete", store.Delete(ctx, "task"), nil)
	wantEqual(t, "step after Delete", record("task", fresh), fresh)
}

func randomJSON() []byte { return fmt.Appendf(nil, "%q", rand.Text()) }
