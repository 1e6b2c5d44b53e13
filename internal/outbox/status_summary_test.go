// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

func TestSummaryOfATask(t *testing.T) {
	for _, c := range []struct {
		name          string
		state         v1alpha1.TaskState
		store         v1alpha1.OutputStore
		message, want string
	}{
		{name: "progress", state: v1alpha1.TaskStateWorking, message: "Reading the ledger", want: "Reading the ledger"},
		{name: "nothing beyond the phase", state: v1alpha1.TaskStateWorking},
		{name: "a result", state: v1alpha1.TaskStateCompleted, message: "The total is 42"},
		{name: "a question", state: v1alpha1.TaskStateInputRequired, message: "Row 7 is odd.\nPost it?", want: "Row 7 is odd. Post it?"},
		{name: "a long question", state: v1alpha1.TaskStateInputRequired, message: strings.Repeat("row\n", 50) + "Post?", want: "… Post?"},
		{name: "a failure", state: v1alpha1.TaskStateFailed, message: "Sorry. It is locked.", want: "Sorry. It is locked."},
		{name: "a long text", state: v1alpha1.TaskStateFailed, message: strings.Repeat("ü", 99), want: strings.Repeat("ü", 58) + "…"},
		{name: "a bucket", state: v1alpha1.TaskStateFailed, store: v1alpha1.OutputBucket, message: "The total is 42"},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := oldWorld().bound(v1alpha1.TaskStateSubmitted)
			w.Delegation.Spec.Output.Store = c.store
			task := &wire.Task{ID: w.Delegation.Status.TaskID, State: c.state, Message: c.message}
			task.MessageParts = []wire.ArtifactPart{{Text: true, Content: []byte(c.message)}}

			dec := jobDecision{newDecision(w.state())}
			draft := dec.newDraft()
			dec.setTask(draft, &CallResult{Operation: wire.GetTask, At: start, Result: wire.Result{Task: task}}, "")

			if draft.Summary != c.want {
				t.Errorf("the summary is %q, want %q", draft.Summary, c.want)
			}
		})
	}
}
