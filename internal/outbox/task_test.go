// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestCompareQuestion(t *testing.T) {
	const input = v1alpha1.TaskStateInputRequired
	sending := func() *v1alpha1.Delegation { return newWorld().journalled(1).Delegation }
	taken := newWorld().bound(input).Delegation
	completed := sending()
	completed.Status.Phase = v1alpha1.PhaseCompleted
	successor := newWorld().bound(input).Delegation
	successor.UID = "uid-2"
	first, next := Task{Message: "Which account?"}, Task{Message: "Which month?"}
	shown := Task{Message: next.Message, History: []string{"m-71"}}
	later := start.Add(time.Second + time.Millisecond).Truncate(time.Microsecond)
	stamped := Task{Message: first.Message, Timestamp: later}
	sawTime := newWorld().bound(input).Delegation
	sawTime.Status.StateTimestamp = &metav1.MicroTime{Time: later}
	long := func(amount string) Task {
		return Task{Message: first.Message, MessageParts: []ArtifactPart{{Text: true, Content: []byte("Pay EUR " + amount + "?")}}}
	}
	for _, c := range []struct {
		name   string
		state  v1alpha1.TaskState // on record; InputRequired if empty
		task   Task
		holder *v1alpha1.Delegation
		// replied is the number of the question that the holder replies to; the last one is 2.
		replied int32
		after   time.Duration
		want    comparison
	}{
		{name: "a question after Working is another question", state: v1alpha1.TaskStateWorking, task: first, want: anotherQuestion},
		{name: "a newer timestamp and another text are another question", task: Task{Message: next.Message, Timestamp: later}, want: anotherQuestion},
		{name: "only a newer timestamp is the same question without a reply", task: stamped, want: sameQuestion},
		{name: "only a newer timestamp is unclear after an accepted reply", task: stamped, holder: taken, replied: 2, want: unclearQuestion},
		{name: "only a newer timestamp is another question if the response to the reply had it too", task: stamped, holder: sawTime, replied: 2,
			want: anotherQuestion},
		{name: "only a newer timestamp is another question minutes after an accepted reply", task: stamped, holder: taken, replied: 2, after: 6 * time.Minute,
			want: anotherQuestion},
		{name: "another amount beyond the preview is another question after an accepted reply", task: long("9999"), holder: taken, replied: 2, want: anotherQuestion},
		{name: "another text is the same question without a reply", task: next, want: sameQuestion},
		{name: "another text is another question after an accepted reply", task: next, holder: taken, replied: 2, want: anotherQuestion},
		{name: "another text is another question after a reply that completed without a task", task: next, holder: completed, replied: 2, want: anotherQuestion},
		{name: "the same text is the same question after an accepted reply", task: first, holder: taken, replied: 2, want: sameQuestion},
		{name: "another text is the same question after a reply to an earlier question", task: next, holder: taken, replied: 1, want: sameQuestion},
		{name: "another text is the same question if the reply was deleted and created again", task: next, holder: successor, replied: 2, want: sameQuestion},
		{name: "another text is unclear while the reply is being sent", task: next, holder: sending(), replied: 2, want: unclearQuestion},
		{name: "another text is another question if the history shows the reply", task: shown, holder: sending(), replied: 2, want: anotherQuestion},
		{name: "another text is the same question after the deadline of the reply's attempt", task: next, holder: sending(), replied: 2, after: timeout,
			want: sameQuestion},
		{name: "another text is the same question if the reply wasn't sent yet", task: next, holder: newWorld().Delegation, replied: 2, want: sameQuestion},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.task.State = input
			status := &v1alpha1.DelegationStatus{State: input, StateMessage: first.Message, Interruptions: 2}
			if c.state != "" {
				status.State = c.state
			}
			if !c.task.Timestamp.IsZero() {
				status.StateTimestamp = &metav1.MicroTime{Time: start}
			}
			if c.replied > 0 {
				status.AnsweredBy = &v1alpha1.Claim{Name: "reconcile", UID: "uid-1", Interruption: c.replied}
			}
			if got := compareQuestion(status, &c.task, c.holder, start.Add(c.after)); got != c.want {
				t.Errorf("it is the %s question, want the %s", got, c.want)
			}
		})
	}
}

// questionRows are polls of a task that asked without a timestamp, after a reply to its question was sent.
func questionRows() []row {
	const input = v1alpha1.TaskStateInputRequired
	asks := func(holder *v1alpha1.Delegation) *world {
		w := newWorld().journalled(1).task(SendMessage, "t-5a", input, time.Time{})
		w.Result.Task.Message = "Which account?"
		w.write()
		holder.UID = "uid-reply"
		w.Delegation.Status.AnsweredBy = &v1alpha1.Claim{Name: "reply", UID: holder.UID, Interruption: 1}
		w.Related.Replier = holder
		w.task(GetTask, "t-5a", input, time.Time{})
		w.Result.Task.Message = "Which month?"
		return w
	}
	interruptions := func(want int32, question string) func(*testing.T, Step, *v1alpha1.DelegationStatus) {
		return func(t *testing.T, _ Step, s *v1alpha1.DelegationStatus) {
			if s.Interruptions != want || s.Question != question {
				t.Errorf("question %d is %q, want %d, %q", s.Interruptions, s.Question, want, question)
			}
		}
	}
	asked := func(parts, artifacts string) *Task {
		return &Task{
			ID: "t-5a", State: input, Timestamp: start, Message: "Please check […]", MessageParts: []ArtifactPart{{Text: true, Content: []byte(parts)}},
			Artifacts: []Artifact{{Parts: []ArtifactPart{{Text: true, Content: []byte(artifacts)}}}},
		}
	}
	// reads is a second poll of a task without a reply.
	reads := func(second *Task) *world {
		w := newWorld().journalled(1).result(SendMessage, Accepted)
		w.Result.Task = asked("EUR 0010", "draft")
		w.write()
		w.result(GetTask, Accepted).Result.Task = second
		return w
	}
	restamped := asked("EUR 0010", "draft")
	restamped.Timestamp = start.Add(time.Second)
	withoutArtifacts := asked("EUR 0010", "")
	withoutArtifacts.Artifacts = nil
	canceled := asks(newWorld().journalled(1).Delegation)
	canceled.at(cancelRetry).Delegation.Spec.Cancel = true
	const preview = "Please check […]"
	return []row{
		{name: "a question that changes beyond the preview is written", world: reads(asked("EUR 9999", "draft")), want: Wait{}, writes: 1,
			phase: v1alpha1.PhaseInputRequired, reason: "InputRequired", check: interruptions(1, preview)},
		{name: "artifacts that come after the question are written", world: reads(asked("EUR 0010", "draft 2")), want: Wait{}, writes: 1,
			phase: v1alpha1.PhaseInputRequired, reason: "InputRequired", check: interruptions(1, preview)},
		{name: "a poll that lacks the question's artifacts isn't written", world: reads(withoutArtifacts), want: Wait{},
			phase: v1alpha1.PhaseInputRequired, reason: "InputRequired", check: interruptions(1, preview)},
		{name: "a poll with only a newer timestamp of the question isn't written", world: reads(restamped), want: Wait{},
			phase: v1alpha1.PhaseInputRequired, reason: "InputRequired", check: interruptions(1, preview)},
		{name: "another text after an accepted reply is written as another question", world: asks(newWorld().bound(input).Delegation),
			want: Wait{}, writes: 1, phase: v1alpha1.PhaseInputRequired, reason: "InputRequired",
			check: interruptions(2, "Which month?")},
		{name: "another text while the reply is being sent isn't written", world: asks(newWorld().journalled(1).Delegation),
			want: Wait{}, phase: v1alpha1.PhaseInputRequired, reason: "InputRequired", check: interruptions(1, "Which account?")},
		{name: "a reply that is being sent doesn't delay a request to cancel", world: canceled, want: Call{},
			phase: v1alpha1.PhaseInputRequired, reason: "InputRequired", check: asksFor(CancelTask)},
	}
}

func TestTaskRecordCheck(t *testing.T) {
	record := TaskRecord{ContextID: "c-books", MessageIDs: []string{"m-reply", "m-71"}}
	for _, c := range []struct {
		name    string
		record  TaskRecord
		task    Task
		another bool
	}{
		{"a task with another contextId and only other messages is another task", record, Task{ContextID: "c-payroll", History: []string{"m-9"}}, true},
		{"a task with another contextId is the right one if its history has the message", record, Task{ContextID: "c-payroll", History: []string{"m-9", "m-71"}},
			false},
		{"a task with another contextId is the right one if its history has the reply", record, Task{ContextID: "c-payroll", History: []string{"m-reply"}}, false},
		{"a task with another contextId is the right one if it cites the message from another task", record, Task{ContextID: "c-payroll", Cited: []string{"m-71"}},
			false},
		{"a task with the same contextId is the right one if its history has only other messages", record, Task{ContextID: "c-books", History: []string{"m-9"}},
			false},
		{"a task with another contextId is the right one if it has no history", record, Task{ContextID: "c-payroll"}, false},
		{"a task without a contextId is the right one", record, Task{History: []string{"m-9"}}, false},
		{"a task is the right one if no contextId is on record", TaskRecord{MessageIDs: []string{"m"}}, Task{ContextID: "c-payroll", History: []string{"m-9"}},
			false},
	} {
		t.Run(c.name, func(t *testing.T) {
			c.task.ID, c.task.Message = "1", "salaries"
			got := c.record.Check(Exchange{Outcome: Accepted, Task: &c.task})
			if !c.another {
				if got.Outcome != Accepted || got.Task != &c.task {
					t.Errorf("the exchange is %+v, want it unchanged", got)
				}
				return
			}
			absent := got.Outcome == Absent && got.Reason == v1alpha1.ReasonForeignTask
			if !absent || got.Task != nil || strings.Contains(got.Detail, "payroll") {
				t.Errorf("the exchange is %+v, want Absent without data of the other task", got)
			}
		})
	}
	if failed := (Exchange{Outcome: Ambiguous, Reason: v1alpha1.ReasonTimeout}); record.Check(failed).Reason != failed.Reason {
		t.Error("a response without a task was changed")
	}
}

// TestRecordTask checks that only a contextId that the agent returned is on record. Agents may replace the one that was sent.
func TestRecordTask(t *testing.T) {
	unnamed := newWorld().journalled(1).task(SendMessage, "1", v1alpha1.TaskStateWorking, start)
	unnamed.Result.Task.ContextID = ""
	unnamed.write()
	reply := replyTo(v1alpha1.TaskStateInputRequired)
	for _, c := range []struct {
		name, context string
		world         *world
		messages      string
	}{
		{"the contextId that the agent returned is on record", "c-recon-09", newWorld().bound(v1alpha1.TaskStateWorking), "m-71"},
		{"no contextId is on record if the agent returned none", "", unnamed, "m-71"},
		{"a reply has the contextId of its task on record", "c-recon-09", reply, "uid-1 m-71"},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := RecordTask(c.world.Delegation, c.world.Related)
			if got.ContextID != c.context || strings.Join(got.MessageIDs, " ") != c.messages {
				t.Errorf("the record is %+v, want context %q, messages %q", got, c.context, c.messages)
			}
		})
	}
	if to := Address(continuationOf(unnamed.Delegation), Related{Root: unnamed.Delegation}, false); to.ContextID != "c-recon-09" {
		t.Errorf("a reply is sent with context %q, want the context of the first message", to.ContextID)
	}
}

func continuationOf(d *v1alpha1.Delegation) *v1alpha1.Delegation {
	out := minted().Delegation
	out.Spec.ContextID, out.Spec.Continues = "", &v1alpha1.QuestionReference{Name: d.Name}
	return out
}
