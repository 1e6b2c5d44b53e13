// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"encoding/json"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// start is when the first attempt of every case begins. It has nanoseconds on purpose: the API server drops them, and
// the tests must notice code that relies on them.
var start = time.Date(2026, 9, 30, 12, 0, 0, 123456789, time.UTC)

const (
	self             = "manager-1"
	timeout          = 30 * time.Second
	consistencyDelay = time.Minute
	retention        = 72 * time.Hour
	digest           = "sha256:body"
)

// world builds the state of one decision.
type world struct {
	ownState
	Related relatedObjects
	// Result is the latest call.
	Result *CallResult
}

// ownState is a State whose field Related isn't set.
type ownState = State

// state returns the input of Next.
func (w *world) state() State {
	s := w.ownState
	s.Related = w.Related.summarize()
	return s
}

// relatedObjects is Related with whole Delegations, which a test can edit.
type relatedObjects struct {
	RenamedTo string

	Job, Replier                                                    *v1alpha1.Delegation
	Refined, Replies, SameMessage, SameContext, InContext, SameTask []*v1alpha1.Delegation
	ReplySending, HasDependents                                     bool
}

func (o relatedObjects) summarize() Related {
	return Related{
		Targets:       record.Targets{Job: record.Summarize(o.Job), Refined: summarize(o.Refined...)},
		ClaimingReply: record.Summarize(o.Replier), Replies: summarize(o.Replies...), ReplySending: o.ReplySending,
		RenamedTo: o.RenamedTo, SameMessage: summarize(o.SameMessage...), SameContext: summarize(o.SameContext...),
		InContext: summarize(o.InContext...), SameTask: summarize(o.SameTask...), HasDependents: o.HasDependents,
	}
}

func summarize(delegations ...*v1alpha1.Delegation) (summaries []*record.Summary) {
	for _, d := range delegations {
		summaries = append(summaries, record.Summarize(d))
	}
	return summaries
}

func address(d *v1alpha1.Delegation, related relatedObjects, agentChoosesContextIDs bool) record.Envelope {
	return record.Read(d).Envelope(related.summarize().Targets, agentChoosesContextIDs)
}

// readJournal returns the journal without an attempt that the record has rebuilt.
func readJournal(d *v1alpha1.Delegation) (record.Journal, error) {
	r := record.Read(d)
	if r.JournalInferred {
		r.Attempt = nil
	}
	return r.Journal, r.JournalError
}

// newWorld has a job with a messageId from the manifest, which was created while this process ran.
func newWorld() *world {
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

func withoutSend(c Calls) Calls {
	kept := Calls{}
	for key, r := range c {
		if key.Operation != wire.SendMessage {
			kept[key] = r
		}
	}
	return kept
}

func roundTrip(t *testing.T, s v1alpha1.DelegationStatus) v1alpha1.DelegationStatus {
	t.Helper()
	text, err := json.Marshal(s)
	if err != nil {
		t.Fatal(err)
	}
	var out v1alpha1.DelegationStatus
	if err := json.Unmarshal(text, &out); err != nil {
		t.Fatal(err)
	}
	return out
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
