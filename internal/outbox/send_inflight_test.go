// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"reflect"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// The manager simulation plays the ordinary stops. These are the races that it can't arrange.
func TestNextWhileSending(t *testing.T) {
	cancel := func(d *v1alpha1.Delegation) { d.Spec.Cancel = true }
	found := func(state v1alpha1.TaskState) *world {
		w := edited(newWorld().journalled(1), cancel)
		w.add(CallKey{Operation: wire.ListTasks}, wire.Result{Outcome: wire.Accepted, Task: &wire.Task{ID: "t-5a", State: state}})
		w.Calls.DropListedContent()
		return w
	}

	for _, s := range []struct {
		name  string
		world *world
		want  Step
	}{
		{"a running task ends the send", found(v1alpha1.TaskStateWorking), AbortSend{}},
		{"the response for a completed task is awaited", found(v1alpha1.TaskStateCompleted), Wait{}},
		{"the response for a completed task is overdue", found(v1alpha1.TaskStateCompleted).at(responseGrace), AbortSend{}},
		{"another process has bound the task", edited(newWorld().bound(v1alpha1.TaskStateWorking), cancel), Wait{}},
		{"another process has replayed the message", edited(newWorld().journalledBy("manager-2", 2), cancel), Wait{}},
		{"another process has reported the attempt", newWorld().recorded(1, wire.Ambiguous).at(time.Minute), Wait{}},
	} {
		t.Run(s.name, func(t *testing.T) {
			if got := NextWhileSending(s.world.state()); !reflect.DeepEqual(got, s.want) {
				t.Errorf("got %#v, want %#v", got, s.want)
			}
		})
	}
}
