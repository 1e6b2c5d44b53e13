// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file holds the builders that world_test.go and cases_test.go replace. Delete it once nothing uses them.

// newWorld has a job with a messageId from the manifest, which was created while this process ran.
func oldWorld() *world {
	d := &v1alpha1.Delegation{
		ObjectMeta: metav1.ObjectMeta{
			Namespace:         "books",
			Name:              "reconcile",
			UID:               "uid-1",
			Generation:        1,
			CreationTimestamp: *stampTime(start.Add(-time.Hour)),
		},
		Spec: v1alpha1.DelegationSpec{MessageID: "m-71", JobSpec: v1alpha1.JobSpec{ContextID: "c-recon-09"}},
	}
	w := &world{ownState: State{
		Now:        start,
		Self:       self,
		Started:    start.Add(-2 * time.Hour),
		Delegation: d,
		Body:       Body{Digest: digest},
		Admission:  Admitted,
		NextPoll:   start.AddDate(1, 0, 0),
		Agent: Agent{Profile: wire.Profile{
			Endpoint: "endpoint-1", Lookup: v1alpha1.LookupBestEffort, ConsistencyDelay: consistencyDelay, AttemptTimeout: timeout,
			LookupRetention: retention,
		}},
	}}
	return w.contextFree()
}

func (w *world) deduplicating() *world {
	w.Agent.Deduplicates, w.Agent.Retention = true, retention
	return w
}

func (w *world) lookup(mode v1alpha1.LookupMode) *world {
	w.Agent.Lookup = mode
	return w
}

func (w *world) at(after time.Duration) *world {
	w.Now = start.Add(after)
	return w
}

// journalled writes attempt n, which began at start, into the journal as one of this process.
func (w *world) journalled(n int32) *world { return w.journalledBy(self, n) }

func (w *world) journalledBy(holder string, n int32) *world {
	a := record.Attempt{
		Number: n, Holder: holder, First: start, Started: start, Deadline: start.Add(timeout),
		Endpoint: "endpoint-1", Body: digest, DelegationUID: w.Delegation.UID, Contract: w.promise(),
	}
	if job := w.Related.Job; job != nil {
		a.Task = job.Status.TaskID
		delete(w.Calls, CallKey{wire.GetTask, a.Task})
	}
	journal, _ := readJournal(w.Delegation)
	mustWriteJournal(w.Delegation, record.Journal{Attempt: &a, Retry: journal.Retry})
	w.Delegation.Finalizers = []string{v1alpha1.DeliveryFinalizer}
	return w
}

// promise returns what the agent promises about an attempt that begins at start.
func (w *world) promise() record.Contract {
	return (&decision{State: State{Now: start, Agent: w.Agent}}).currentContract()
}

func mustWriteJournal(d *v1alpha1.Delegation, j record.Journal) {
	if err := record.SetJournal(d, j); err != nil {
		panic(err)
	}
}

// editAttempt changes the attempt in the journal of d.
func editAttempt(d *v1alpha1.Delegation, change func(*record.Attempt)) {
	journal, err := readJournal(d)
	if err != nil {
		panic(err)
	}
	change(journal.Attempt)
	mustWriteJournal(d, journal)
}

// recorded writes the outcome of attempt n into the status, as the decision itself does.
func (w *world) recorded(n int32, outcome wire.Outcome) *world {
	w.journalled(n)
	now := w.Now
	w.result(wire.SendMessage, outcome)
	w.attempt(n)
	w.write()
	w.Calls, w.Now = nil, now
	if w.Delegation.Status.Delivery.State == v1alpha1.DeliveryNotAccepted {
		w.notFound() // the lookup before the first attempt
	}
	return w
}

// add adds a call that was made just now to the others.
func (w *world) add(key CallKey, result wire.Result) *world {
	if w.Calls == nil {
		w.Calls = Calls{}
	}
	w.Result = &CallResult{Result: result, Started: w.Now, Endpoint: w.Agent.Endpoint}
	w.Calls.Add(key, w.Result, w.Now)
	return w
}

// contextFree adds a listing that shows no unfinished task in the context.
func (w *world) contextFree() *world {
	return w.add(CallKey{Operation: wire.ListContext}, wire.Result{Outcome: wire.Absent})
}

// pinged adds a ping to which the agent has responded.
func (w *world) pinged() *world {
	return w.add(CallKey{Operation: wire.Ping}, wire.Result{Outcome: wire.Absent})
}

// notFound adds a lookup that hasn't found the message, in a context that is free.
func (w *world) notFound() *world {
	w.contextFree()
	return w.add(CallKey{Operation: wire.ListTasks}, wire.Result{Outcome: wire.Absent})
}

// verified adds the poll that a reply makes before an attempt. It shows nothing that the job's status lacks.
func (w *world) verified() *world {
	task := &wire.Task{ID: address(w.Delegation, w.Related, false).TaskID, State: v1alpha1.TaskStateInputRequired}
	return w.add(CallKey{wire.GetTask, task.ID}, wire.Result{Outcome: wire.Accepted, Task: task})
}

// restarted is the world of a process that has just started.
func (w *world) restarted() *world {
	w.Self, w.Started, w.Calls = "manager-2", w.Now, nil
	return w
}

// bound gives the Delegation a task in a state.
func (w *world) bound(state v1alpha1.TaskState) *world {
	w.journalled(1)
	w.task(wire.SendMessage, "t-5a", state, start)
	w.write()
	w.Calls = nil
	return w
}

// write applies the Update that is the next step.
func (w *world) write() {
	update, ok := Next(w.state()).(Update)
	if !ok {
		panic("the next step is no Update")
	}
	applyUpdate(w.Delegation, update)
}

// applyUpdate writes the finalizer and the journal of an Update, and its status.
func applyUpdate(d *v1alpha1.Delegation, update Update) {
	if update.AddsFinalizer {
		d.Finalizers = append(d.Finalizers, v1alpha1.DeliveryFinalizer)
	}
	if update.Journal != nil {
		mustWriteJournal(d, *update.Journal)
		if _, err := readJournal(d); err != nil {
			panic(err)
		}
	}
	d.Status = update.Status
}

// advance carries out each write that is next: to the status, to the job's status and to the journal's retry.
func (w *world) advance() *world {
	for range 8 {
		switch step := Next(w.state()).(type) {
		case Update:
			applyUpdate(w.Delegation, step)
			if step.WritesOutcome {
				w.Calls = withoutSend(w.Calls)
			}
		case UpdateJob:
			w.Related.Job.Status = step.Update.Status
		case BeginRetry:
			mustWriteJournal(w.Delegation, step.Journal)
			w.Calls = nil
		default:
			return w
		}
	}
	panic("after 8 writes the decision still writes")
}

// result makes a call the only one that was made. CancelTask and GetTask are about task t-5a.
func (w *world) result(operation wire.Operation, outcome wire.Outcome) *world {
	r := &CallResult{Operation: operation, Started: w.Now, At: w.Now, Since: w.Now, Result: wire.Result{Outcome: outcome}}
	if outcome != wire.Accepted {
		r.Code, r.Detail = string(outcome)+"Reason", "the detail"
	}
	key := CallKey{Operation: operation}
	switch operation {
	case wire.SendMessage:
		r.Attempt = record.Attempt{Number: 1, Started: start}
	case wire.GetTask, wire.CancelTask:
		key.TaskID = "t-5a"
	}
	w.Calls = nil
	w.contextFree()
	w.Result, w.Calls[key] = r, r
	return w
}

// attempt sets which attempt the latest SendMessage made.
func (w *world) attempt(n int32) *world {
	w.Result.Attempt.Number = n
	return w
}

// about sets which task the latest call was about.
func (w *world) about(task string) *world {
	w.Calls = Calls{CallKey{w.Result.Operation, task}: w.Result}
	return w
}

func (w *world) task(operation wire.Operation, id string, state v1alpha1.TaskState, at time.Time) *world {
	w.result(operation, wire.Accepted)
	w.Result.Task = &wire.Task{ID: id, ContextID: "c-recon-09", State: state, Timestamp: at}
	if operation == wire.SendMessage && state.Interrupted() {
		w.Result.Task.Message = firstQuestion // an empty question would wait for a poll
	}
	return w
}

func (w *world) deleted(after time.Duration) *world {
	w.Delegation.DeletionTimestamp = &metav1.Time{Time: start.Add(after)}
	return w
}

// takeSteps takes steps until one isn't an Update. Each status goes through JSON, as in the API server. It returns that
// step, the status and the number of writes.
func takeSteps(t *testing.T, s State) (Step, v1alpha1.DelegationStatus, int) {
	t.Helper()
	s.Delegation = s.Delegation.DeepCopy()
	for writes := 0; writes < 4; writes++ {
		update, ok := Next(s).(Update)
		if !ok {
			return Next(s), s.Delegation.Status, writes
		}
		update.Status = roundTrip(t, update.Status)
		applyUpdate(s.Delegation, update)
		if update.WritesOutcome {
			s.Calls = withoutSend(s.Calls)
		}
	}
	t.Fatalf("after 4 writes the decision still writes: %+v", s.Delegation.Status)
	return nil, v1alpha1.DelegationStatus{}, 0
}

func edited(w *world, change func(*v1alpha1.Delegation)) *world {
	change(w.Delegation)
	return w
}

// expiring has its deliveryDeadline a time after start.
func expiring(w *world, after time.Duration) *world {
	return edited(w, func(d *v1alpha1.Delegation) {
		d.CreationTimestamp, d.Spec.DeliveryDeadline.Duration = metav1.Time{Time: start}, after
	})
}

func (w *world) code(code wire.Code) *world {
	w.Result.Code = code
	return w
}

// withAgentProblem has a RemoteAgent that must not be called.
func (w *world) withAgentProblem() *world {
	w.Agent.Problem = &record.Report{Reason: v1alpha1.ReasonAgentUnreachable, Message: "correct it"}
	return w
}

// begunAt sets when the latest call began.
func (w *world) begunAt(after time.Duration) *world {
	w.Result.Started = start.Add(after)
	return w
}

// retryingJob is a job that may be retried so many times. Its agent has no lookup, so a message is sent without another
// call.
func retryingJob(limit int32) *world {
	w := expiring(oldWorld(), time.Hour).lookup(v1alpha1.LookupNone)
	w.Delegation.Spec.Retry = &v1alpha1.RetryPolicy{Limit: limit, Backoff: metav1.Duration{Duration: 30 * time.Second}}
	return w
}

// sendNext writes the journal of the attempt that is the next step. The attempt has the outcome.
func (w *world) sendNext(outcome wire.Outcome) *world {
	call := Next(w.advance().state()).(Call)
	switch call.Operation {
	case wire.GetTask:
		call = Next(w.verified().advance().state()).(Call)
	case wire.Ping:
		call = Next(w.pinged().state()).(Call)
	}
	call.Attempt.Started, call.Attempt.Deadline = w.Now, w.Now.Add(call.Timeout)
	mustWriteJournal(w.Delegation, record.Journal{Attempt: &call.Attempt, Retry: call.Retry, Resolution: call.Resolution})
	w.Delegation.Finalizers, w.Delegation.Spec.Attempted = []string{v1alpha1.DeliveryFinalizer}, true
	w.result(wire.SendMessage, outcome).Result.Attempt = call.Attempt
	return w
}

// runTask makes the next attempt, and writes the task with which the agent responds.
func (w *world) runTask(id string, state v1alpha1.TaskState) *world {
	w.sendNext(wire.Accepted).Result.Task = &wire.Task{ID: id, State: state}
	if state.Interrupted() {
		w.Result.Task.Message = firstQuestion // an empty question would wait for a poll
	}
	return w.advance()
}

// requestRetry requests the next retry as a client does.
func (w *world) requestRetry(changes ...func(*v1alpha1.RetryRequest)) *world {
	request := record.Read(w.Delegation).NextRetryRequest()
	for _, change := range changes {
		change(&request)
	}
	w.Delegation.Spec.RetryRequest = &request
	w.Delegation.Generation++
	return w
}

func withForce(r *v1alpha1.RetryRequest) { r.Force = true }

// planBeginRetry writes the retry that is the next step into the journal, and leaves the status as it is.
func (w *world) planBeginRetry() *world {
	mustWriteJournal(w.Delegation, Next(w.state()).(BeginRetry).Journal)
	w.Calls = nil
	return w
}

func (w *world) withSpec(change func(*v1alpha1.DelegationSpec)) *world {
	change(&w.Delegation.Spec)
	return w
}

func (w *world) withCancel() *world {
	return w.withSpec(func(s *v1alpha1.DelegationSpec) { s.Cancel = true })
}

func (w *world) withNotAfter(after time.Duration) *world {
	return w.withSpec(func(s *v1alpha1.DelegationSpec) { s.NotAfter = &metav1.Time{Time: start.Add(after)} })
}

// failedJob has one failed task, and no retry is left.
func failedJob() *world { return retryingJob(0).runTask("t-5a", v1alpha1.TaskStateFailed) }

// jobBeforeRetry has one failed task, and waits for its retry.
func jobBeforeRetry() *world { return retryingJob(2).runTask("t-5a", v1alpha1.TaskStateFailed) }

// jobWithLostTask has failed because the agent denies its task.
func jobWithLostTask() *world {
	w := retryingJob(2).runTask("t-5a", v1alpha1.TaskStateWorking).at(time.Minute).result(wire.GetTask, wire.Absent)
	w.Result.Since = start
	return w.advance()
}

// undeliveredJob has made one attempt, which didn't reach the agent. The agent has no lookup, so a retry needs force.
func undeliveredJob() *world {
	return retryingJob(2).sendNext(wire.NotSent).advance().at(time.Hour).advance()
}

func isUnfinished(t *testing.T, _ Step, s *v1alpha1.DelegationStatus) {
	if s.CompletionTime != nil ||
		!meta.IsStatusConditionPresentAndEqual(s.Conditions, v1alpha1.ConditionSucceeded, metav1.ConditionUnknown) ||
		!meta.IsStatusConditionTrue(s.Conditions, v1alpha1.ConditionReconciling) {
		t.Errorf("the job doesn't look unfinished: completed at %v, with conditions %+v", s.CompletionTime, s.Conditions)
	}
}

func runRows(t *testing.T, rows ...row) {
	t.Helper()
	for _, r := range rows {
		t.Run(r.name, r.run)
	}
}

// jobIn is a job whose task is in a state.
func jobIn(state v1alpha1.TaskState) *v1alpha1.Delegation {
	w := oldWorld()
	w.Delegation.Name, w.Delegation.UID = "job", "uid-job"
	w.bound(state)
	return w.Delegation
}

// replyTo is a Delegation that continues a task in a state. It has no messageId, so it isn't looked up first, and it
// has polled the task.
func replyTo(state v1alpha1.TaskState) *world {
	w := withGeneratedID()
	w.Delegation.Spec.ContextID = ""
	w.Related.Job = jobIn(state)
	w.Delegation.Spec.Continues = nameLatestQuestion(w.Related.Job)
	return w.verified()
}

// readAgain makes the reply one to the job's latest question.
func (w *world) readAgain() *world {
	w.Delegation.Spec.Continues = nameLatestQuestion(w.Related.Job)
	return w
}

// claimedBy gives the job's latest question to a reply.
func (w *world) claimedBy(reply *v1alpha1.Delegation) *world {
	w.Related.Job.Status.LatestQuestion().Reply = &v1alpha1.Reply{Name: reply.Name, UID: reply.UID}
	w.Related.Replier = reply
	return w
}

func (w *world) claimed() *world { return w.claimedBy(w.Delegation) }

// askedAgain adds a further question to the job.
func (w *world) askedAgain() *world {
	s := &w.Related.Job.Status
	next := v1alpha1.Question{Number: questionCount(s) + 1}
	next.Digest = digestQuestion(s.TaskID, &next)
	s.Questions = append(s.Questions, next)
	return w
}

func (w *world) besideReply(other *v1alpha1.Delegation) *world {
	w.Related.Replies = append(w.Related.Replies, other)
	return w
}

// otherReply is an older reply to the same question.
func otherReply(phase v1alpha1.Phase) *v1alpha1.Delegation {
	return &v1alpha1.Delegation{
		ObjectMeta: metav1.ObjectMeta{Namespace: "books", Name: "other", UID: "uid-0"},
		Spec:       v1alpha1.DelegationSpec{Continues: nameLatestQuestion(jobIn(v1alpha1.TaskStateInputRequired))},
		Status:     v1alpha1.DelegationStatus{Phase: phase},
	}
}

func names(parts ...string) func(*testing.T, Step, *v1alpha1.DelegationStatus) {
	return func(t *testing.T, _ Step, s *v1alpha1.DelegationStatus) {
		ready := meta.FindStatusCondition(s.Conditions, v1alpha1.ConditionReady)
		for _, part := range parts {
			if ready == nil || !strings.Contains(ready.Message, part) {
				t.Errorf("the Ready condition doesn't contain %q: %+v", part, ready)
			}
		}
	}
}

// suggests checks the plugin command that describe derives from the status of the job reconcile.
func suggests(want string) func(*testing.T, Step, *v1alpha1.DelegationStatus) {
	return func(t *testing.T, _ Step, s *v1alpha1.DelegationStatus) {
		d := oldWorld().Delegation
		d.Status = *s

		if got := nextCommand(d); got != want {
			t.Errorf("describe suggests %q, want %q", got, want)
		}
	}
}

// all combines checks.
func all(checks ...func(*testing.T, Step, *v1alpha1.DelegationStatus)) func(*testing.T, Step, *v1alpha1.DelegationStatus) {
	return func(t *testing.T, step Step, s *v1alpha1.DelegationStatus) {
		for _, check := range checks {
			check(t, step, s)
		}
	}
}

func namesNot(part string) func(*testing.T, Step, *v1alpha1.DelegationStatus) {
	return func(t *testing.T, _ Step, s *v1alpha1.DelegationStatus) {
		if ready := meta.FindStatusCondition(s.Conditions, v1alpha1.ConditionReady); ready == nil ||
			strings.Contains(ready.Message, part) {
			t.Errorf("the Ready condition contains %q: %+v", part, ready)
		}
	}
}

// rival is a Delegation whose messageId another one has too. The other one was created so much later.
func rival(after time.Duration, change func(*v1alpha1.Delegation)) *world {
	w := oldWorld().result(wire.ListTasks, wire.Absent)
	w.Delegation.CreationTimestamp = metav1.Time{Time: start}
	other := w.Delegation.DeepCopy()
	other.UID, other.Name, other.CreationTimestamp = "uid-0", "other", metav1.Time{Time: start.Add(after)}
	if change != nil {
		change(other)
	}
	w.Related.SameMessage = []*v1alpha1.Delegation{other}
	return w
}

func sent(d *v1alpha1.Delegation) { d.Status.Attempts = 1 }

func stalled(want bool) func(*testing.T, Step, *v1alpha1.DelegationStatus) {
	return func(t *testing.T, _ Step, s *v1alpha1.DelegationStatus) {
		if got := meta.IsStatusConditionTrue(s.Conditions, v1alpha1.ConditionStalled); got != want {
			t.Errorf("Stalled is %t, want %t", got, want)
		}
	}
}

// deletedWith is a deleted Delegation whose journal was replaced before. The status shows that already.
func deletedWith(journal string, lookup v1alpha1.LookupMode) *world {
	return withJournal(oldWorld().lookup(lookup).journalled(1), journal)
}

// row is one line of the state machine's table.
type row struct {
	name  string
	world *world
	// want is the first step that isn't an Update. Only its type and a Call's operation are compared.
	want Step
	// writes is the number of Updates before that step.
	writes int
	phase  v1alpha1.Phase
	reason v1alpha1.Reason
	// ignoresStatus is true if phase and reason aren't compared.
	ignoresStatus bool
	// message is a part of the message of Ready. It tells situations with the same reason apart.
	message string
	// check tests what the other fields don't cover.
	check func(*testing.T, Step, *v1alpha1.DelegationStatus)
}

// calling returns a row that applies all pending writes to the Delegation, and then expects a Call. It expects no
// particular phase or reason.
func calling(
	name string,
	w *world,
	operation wire.Operation,
	checks ...func(*testing.T, Step, *v1alpha1.DelegationStatus),
) row {
	return row{name: name, world: w.advance(), want: Call{Operation: operation}, ignoresStatus: true, check: all(checks...)}
}

// resting returns a row that applies all pending writes to the Delegation, and then expects a Wait.
func resting(
	name string,
	w *world,
	phase v1alpha1.Phase,
	reason v1alpha1.Reason,
	checks ...func(*testing.T, Step, *v1alpha1.DelegationStatus),
) row {
	return row{name: name, world: w.advance(), want: Wait{}, phase: phase, reason: reason, check: all(checks...)}
}

func (r row) run(t *testing.T) {
	step, status, writes := takeSteps(t, r.world.state())
	if got, want := describeStep(step), describeStep(r.want); got != want {
		t.Errorf("the next step is %s %.300s, want %s", got, fmt.Sprintf("%+v", step), want)
	}
	if call, ok := step.(Call); ok && !call.Until.IsZero() && !call.Until.After(r.world.Now) {
		t.Errorf("the call may only begin until %s, so it is never made", call.Until)
	}
	if writes != r.writes {
		t.Errorf("%d status writes, want %d", writes, r.writes)
	}
	if !r.ignoresStatus && status.Phase != r.phase {
		t.Errorf("phase %q, want %q", status.Phase, r.phase)
	}
	if !r.ignoresStatus && status.Reason() != r.reason {
		t.Errorf("reason %q, want %q", status.Reason(), r.reason)
	}
	if r.message != "" {
		names(r.message)(t, step, &status)
	}
	if r.check != nil {
		r.check(t, step, &status)
	}
}

func sends(n int32) func(*testing.T, Step, *v1alpha1.DelegationStatus) {
	return func(t *testing.T, a Step, _ *v1alpha1.DelegationStatus) {
		if s, ok := a.(Call); ok && s.Attempt.Number != n {
			t.Errorf("attempt %d, want %d", s.Attempt.Number, n)
		}
	}
}

func waits(d time.Duration) func(*testing.T, Step, *v1alpha1.DelegationStatus) {
	return func(t *testing.T, a Step, _ *v1alpha1.DelegationStatus) {
		if w, ok := a.(Wait); ok && !w.Until.Equal(start.Add(d)) {
			t.Errorf("waits until start+%s, want start+%s", w.Until.Sub(start), d)
		}
	}
}

func delivered(want metav1.ConditionStatus) func(*testing.T, Step, *v1alpha1.DelegationStatus) {
	return func(t *testing.T, _ Step, s *v1alpha1.DelegationStatus) {
		if c := meta.FindStatusCondition(s.Conditions, v1alpha1.ConditionDelivered); c == nil || c.Status != want {
			t.Errorf("Delivered is %+v, want %s", c, want)
		}
	}
}

func recovered(by v1alpha1.Recovery) func(*testing.T, Step, *v1alpha1.DelegationStatus) {
	return func(t *testing.T, _ Step, s *v1alpha1.DelegationStatus) {
		if s.RecoveredBy != by {
			t.Errorf("recoveredBy %q, want %q", s.RecoveredBy, by)
		}
	}
}

func withGeneratedID() *world {
	w := oldWorld()
	w.Delegation.Spec.MessageID = ""
	return w
}

func spoiled(w *world) *world {
	w.Delegation.Annotations = map[string]string{v1alpha1.JournalAnnotation: "{"}
	return w
}

func unknownFor(d time.Duration) *world {
	w := oldWorld().recorded(1, wire.Ambiguous).at(timeout+consistencyDelay).result(wire.ListTasks, wire.Absent)
	w.write()
	w.Calls = nil
	return w.at(timeout + consistencyDelay + d)
}

// withMismatchedTask has an agent that has shown another task under the Delegation's taskId for some time.
func withMismatchedTask(w *world, call wire.Operation, since time.Duration) *world {
	w.result(call, wire.Absent).code(wire.CodeTaskMismatch)
	w.Result.Detail, w.Result.Since = "the agent returned another task", w.Now.Add(-since)
	return w
}

// inRequestedRetry makes the job's latest retry one that a request has begun, and that has no attempt yet.
func (w *world) inRequestedRetry(request v1alpha1.RetryRequest) {
	w.Delegation.Spec.RetryRequest = &request
	w.Delegation.Status.Delivery.Retry = 1
	mustWriteJournal(w.Delegation, record.Journal{Retry: record.Retry{Number: 1, Started: w.Now, Requested: true, Request: 1}})
}

// shown makes a call the only one that was made. It shows a task that has completed a day ago, with the message.
func (w *world) shown(operation wire.Operation, content wire.Content, changes ...func(*wire.Task)) *world {
	task := w.task(operation, "t-5a", v1alpha1.TaskStateCompleted, start.AddDate(0, 0, -1)).Result.Task
	task.History, task.UserMessages = []string{"m-71"}, []wire.UserMessage{{ID: "m-71", Content: content}}
	for _, change := range changes {
		change(task)
	}
	return w
}

func saysDelivered(part string) func(*testing.T, Step, *v1alpha1.DelegationStatus) {
	return func(t *testing.T, _ Step, s *v1alpha1.DelegationStatus) {
		if c := meta.FindStatusCondition(s.Conditions, v1alpha1.ConditionDelivered); c == nil || !strings.Contains(c.Message, part) {
			t.Errorf("Delivered is %+v, want a message with %q", c, part)
		}
	}
}

// attempted journals attempt n with the default attemptTimeout.
func (w *world) attempted(n int32) *world {
	editAttempt(w.journalled(n).Delegation, func(a *record.Attempt) { a.Deadline = start.Add(defaultAttemptTimeout) })
	return w
}

// replyToJob is a new reply to a job. Both share the job's Delegation, so the reply sees what becomes of it.
func replyToJob(job *world) *world {
	w := withGeneratedID()
	w.Now, w.Delegation.Name, w.Related.Job = job.Now, "reply", job.Delegation
	w.Delegation.Spec.ContextID, w.Delegation.Spec.Continues = "", nameLatestQuestion(job.Delegation)
	return w.verified()
}

// respondedWith makes the next attempt, to which the agent responds with the task.
func (w *world) respondedWith(t *wire.Task) *world {
	w.sendNext(wire.Accepted).Result.Task = t
	return w
}

// restored is the Delegation after a restore that drops the status and gives the object a new UID.
func (w *world) restored() *world {
	d := w.Delegation
	d.UID, d.CreationTimestamp, d.Status = "uid-restored", *stampTime(w.Now), v1alpha1.DelegationStatus{}
	return w.restarted()
}

func (w *world) resolved(action v1alpha1.ResolutionAction, task string) *world {
	w.Delegation.Spec.Resolution = &v1alpha1.Resolution{
		Action:  action,
		TaskID:  task,
		Attempt: record.Read(w.Delegation).LatestAttempt(),
	}
	return w
}

// inOwnContext leaves the context to the operator.
func (w *world) inOwnContext() *world {
	return w.withSpec(func(s *v1alpha1.DelegationSpec) { s.ContextID = "" })
}

func looksFor(messageID string) func(*testing.T, Step, *v1alpha1.DelegationStatus) {
	return func(t *testing.T, step Step, _ *v1alpha1.DelegationStatus) {
		if call, _ := step.(Call); call.Query.MessageID != messageID {
			t.Errorf("the lookup is for message %q, want %s", call.Query.MessageID, messageID)
		}
	}
}

// hasTaskID checks the task in the status; empty for none.
func hasTaskID(task string) func(*testing.T, Step, *v1alpha1.DelegationStatus) {
	return func(t *testing.T, _ Step, s *v1alpha1.DelegationStatus) {
		if s.TaskID != task {
			t.Errorf("the status has task %q, want %q", s.TaskID, task)
		}
	}
}

// askingJob is a job with retries whose task asks the first question.
func askingJob(changes ...func(*wire.Task)) *world {
	w := retryingJob(2)
	w.Delegation.Name, w.Delegation.UID = "job", "uid-job"
	w.sendNext(wire.Accepted).Result.Task = askingTask(firstQuestion, changes...)
	return w.advance()
}

// polled makes a poll that shows the task the only call that was made.
func (w *world) polled(t *wire.Task) *world {
	w.result(wire.GetTask, wire.Accepted).about(t.ID).Result.Task = t
	return w
}

// repliedJob is an askingJob whose reply the agent has accepted at start. The response showed the same question.
func repliedJob(changes ...func(*wire.Task)) *world {
	job := askingJob(changes...)
	replyToJob(job).respondedWith(askingTask(firstQuestion, changes...)).advance()
	return job
}

// repeatingJob is a repliedJob whose task has still asked the same 30 seconds later.
func repeatingJob() *world {
	return repliedJob().at(repeatAfter).polled(askingTask(firstQuestion)).advance()
}

// showsQuestion checks the number of the latest question, and the preview of the open one.
func showsQuestion(number int32, preview string, isRepeated bool) func(*testing.T, Step, *v1alpha1.DelegationStatus) {
	return func(t *testing.T, _ Step, s *v1alpha1.DelegationStatus) {
		if q := s.LatestQuestion(); q.Number != number || s.Question != preview || q.Repeated != isRepeated {
			t.Errorf("question %d is %q, repeated: %t; want %d, %q, %t",
				q.Number, s.Question, q.Repeated, number, preview, isRepeated)
		}
		ready := meta.FindStatusCondition(s.Conditions, v1alpha1.ConditionReady)
		if hasWarning := strings.Contains(ready.Message, "may repeat the work"); hasWarning != isRepeated {
			t.Errorf("the condition says %q; want a warning only for a repeated question", ready.Message)
		}
	}
}

// jobRow is a job that waits after so many writes, and whose reason is its phase.
func jobRow(
	name string,
	w *world,
	writes int,
	phase v1alpha1.Phase,
	check func(*testing.T, Step, *v1alpha1.DelegationStatus),
) row {
	return row{name: name, world: w, want: Wait{}, writes: writes, phase: phase, reason: reasonOfPhase(phase), check: check}
}

// rebuiltJob has found a task that asks, and hasn't seen it begin.
func rebuiltJob(changes ...func(*wire.Task)) *world {
	w := oldWorld()
	w.Delegation.Name, w.Delegation.UID = "job", "uid-job"
	return w.add(CallKey{Operation: wire.ListTasks}, wire.Result{
		Outcome: wire.Accepted,
		Task:    askingTask(firstQuestion, changes...),
	}).advance()
}

func continuationOf(d *v1alpha1.Delegation) *v1alpha1.Delegation {
	out := withGeneratedID().Delegation
	out.Spec.ContextID, out.Spec.Continues = "", &v1alpha1.QuestionReference{Name: d.Name}
	return out
}

func (w *world) requireReason(t *testing.T, reason v1alpha1.Reason, texts ...string) {
	t.Helper()
	ready := meta.FindStatusCondition(w.Delegation.Status.Conditions, v1alpha1.ConditionReady)
	if ready.Reason != string(reason) {
		t.Fatalf("%s after the start the reason is %s (%s); want %s", w.Now.Sub(start), ready.Reason, ready.Message, reason)
	}
	for _, text := range texts {
		if !strings.Contains(ready.Message, text) {
			t.Errorf("the message lacks %q: %s", text, ready.Message)
		}
	}
}

// deletedReply is a deleted reply to a question, with an unreadable journal.
func deletedReply() *world {
	return withJournal(replyTo(v1alpha1.TaskStateInputRequired).claimed().journalled(1), "x")
}

func withJournal(w *world, journal string) *world {
	w.Delegation.Annotations[v1alpha1.JournalAnnotation] = journal
	w.write()
	return w.deleted(0)
}

// reasonOfPhase returns the reason of a task that has no problem in a phase.
func reasonOfPhase(phase v1alpha1.Phase) v1alpha1.Reason {
	switch phase {
	case v1alpha1.PhaseSubmitted:
		return v1alpha1.ReasonWorking
	case v1alpha1.PhaseAuthRequired:
		return v1alpha1.ReasonInputRequired
	}
	return v1alpha1.Reason(phase)
}
