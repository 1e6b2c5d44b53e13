// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"reflect"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// The manager simulation plays the ordinary stops. These are the races that it can't arrange.
func TestNextWhileSending(t *testing.T) {
	cancel := func(d *v1alpha1.Delegation) { d.Spec.Cancel = true }
	found := func(state v1alpha1.TaskState) *world {
		w := edited(oldWorld().journalled(1), cancel)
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
		{"another process has bound the task", edited(oldWorld().bound(v1alpha1.TaskStateWorking), cancel), Wait{}},
		{"another process has replayed the message", edited(oldWorld().journalledBy("manager-2", 2), cancel), Wait{}},
		{"another process has reported the attempt", oldWorld().recorded(1, wire.Ambiguous).at(time.Minute), Wait{}},
	} {
		t.Run(s.name, func(t *testing.T) {
			if got := NextWhileSending(s.world.state()); !reflect.DeepEqual(got, s.want) {
				t.Errorf("got %#v, want %#v", got, s.want)
			}
		})
	}
}

func TestSlowSendExtendsItsDeadline(t *testing.T) {
	tests := map[string]struct {
		given func(*world)
		// written is false if the message isn't complete, or the agent's settings allow no longer wait.
		written bool
		// wantDeadline counts from the attempt's start. It is zero for no extension.
		wantDeadline time.Duration
	}{
		"a minute before it passes, to five minutes from then": {
			given:        func(w *world) { w.journalled(1).at(4 * time.Minute) },
			written:      true,
			wantDeadline: 9 * time.Minute,
		},
		"not earlier": {
			given:   func(w *world) { w.journalled(1).at(3 * time.Minute) },
			written: true,
		},
		"not beyond the end of the wait": {
			given:        func(w *world) { w.journalled(1).at(58 * time.Minute) },
			written:      true,
			wantDeadline: time.Hour,
		},
		"not for a message that is still being written": {
			given: func(w *world) { w.journalled(1).at(4 * time.Minute) },
		},
		"not for the attempt of another process": {
			given:   func(w *world) { w.journalledBy("manager-2", 2).at(4 * time.Minute) },
			written: true,
		},
		"not after another process has bound the task": {
			given:   func(w *world) { w.bound(v1alpha1.TaskStateWorking).at(4 * time.Minute) },
			written: true,
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := oldWorld()
			test.given(w)
			editAttempt(w.Delegation, func(a *record.Attempt) { a.Deadline = start.Add(5 * time.Minute) })
			state := w.state()
			if test.written {
				state.ResponseDeadline = start.Add(time.Hour)
			}

			var got time.Duration
			if step, ok := NextWhileSending(state).(ExtendDeadline); ok {
				got = step.Journal.Attempt.Deadline.Sub(start)
			}

			if got != test.wantDeadline {
				t.Errorf("the new deadline is start+%s, want start+%s", got, test.wantDeadline)
			}
		})
	}
}

func TestDeletedJobReportsWhenItStopsWaitingForItsResponse(t *testing.T) {
	w := oldWorld().journalled(1).at(time.Minute)
	editAttempt(w.Delegation, func(a *record.Attempt) { a.Deadline = start.Add(5 * time.Minute) })
	w.Delegation.DeletionTimestamp = &metav1.Time{Time: w.Now}
	w.Delegation.Spec.DeletionPolicy = v1alpha1.DeletionOrphan
	state := w.state()
	state.ResponseDeadline = start.Add(time.Hour)

	update, _ := NextWhileSending(state).(Update)

	want := w.Now.Add(deletionTimeout).UTC().Format(time.RFC3339)
	if got := update.Status.Message(); !strings.Contains(got, want) {
		t.Errorf("the message is %q, want one that names %s", got, want)
	}
}

// dedup-proxy responds to a replay with InProgress immediately, so no send is open when the deadline passes.
func TestActiveDeadlineBetweenReplays(t *testing.T) {
	inProgress := func(after time.Duration) *world {
		w := oldWorld().deduplicating().recorded(1, wire.InProgress).at(after)
		w.Calls = Calls{}
		return edited(w, func(d *v1alpha1.Delegation) { d.Spec.ActiveDeadlineSeconds = new(int64(20)) })
	}

	runRows(t,
		calling("a job is replayed before its deadline", inProgress(10*time.Second), wire.SendMessage),
		calling("an overdue job looks its task up", inProgress(time.Minute), wire.ListTasks),
		calling("it is replayed if the task isn't listed", inProgress(time.Minute).notFound(), wire.SendMessage),
	)
}
