// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"flag"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

var (
	simSeed      = flag.Uint64("seed", 1, "the first seed of TestSimulation")
	simSchedules = flag.Int("schedules", 5_000, "how many schedules TestSimulation runs; for 1 it prints the transcript")
)

// simBreak is how many schedules it may take to find a break that was made on purpose.
const simBreak = 20_000

// TestSimulation plays many schedules of faults against the decision and checks its promises. To see one schedule:
//
//	go test ./internal/outbox -run 'TestSimulation$' -seed=123 -schedules=1 -v
func TestSimulation(t *testing.T) {
	count := *simSchedules
	if count == 1 {
		broken, story := transcript(*simSeed, simHooks{})
		t.Log("\n" + story)
		if broken != nil {
			t.Errorf("%s: %s", broken.promise, broken.what)
		}
		return
	}
	seed, found := simulate(*simSeed, count, simHooks{})
	if found == nil {
		return
	}
	broken, story := transcript(seed, simHooks{})
	if broken == nil || *broken != *found {
		t.Fatalf("seed %d gives different schedules: %v, then %v", seed, found, broken)
	}
	t.Fatalf("seed %d breaks %s: %s\nto repeat it: go test ./internal/outbox -run 'TestSimulation$' -seed=%d -schedules=1 -v\n%s",
		seed, broken.promise, broken.what, seed, story)
}

// simulate plays seeds on all cores and returns the lowest that breaks a promise.
func simulate(from uint64, count int, hooks simHooks) (uint64, *simViolation) {
	var (
		next   atomic.Uint64
		mu     sync.Mutex
		lowest uint64
		found  *simViolation
		work   sync.WaitGroup
	)
	// Each schedule leaves much garbage. Collecting it less often takes more memory and less time.
	defer debug.SetGCPercent(debug.SetGCPercent(800))
	worker := func() {
		for n := next.Add(1) - 1; n < uint64(count); n = next.Add(1) - 1 {
			broken := newSim(from+n, hooks, false).run()
			if broken == nil {
				continue
			}
			next.Store(uint64(count))
			mu.Lock()
			if found == nil || from+n < lowest {
				lowest, found = from+n, broken
			}
			mu.Unlock()
		}
	}
	for range runtime.GOMAXPROCS(0) {
		work.Go(worker)
	}
	work.Wait()
	return lowest, found
}

// simBreaks are defects that the hooks around Next add, each with the promise that it breaks.
var simBreaks = []struct {
	name    string
	promise string
	hooks   simHooks
}{
	{"the journal is written without a resourceVersion", promiseOneOpen, simHooks{blindJournal: true}},
	{"a message is sent without a journal", promiseOneOpen, simHooks{sendFirst: true}},
	{"the first byte is sent before the journal is written", promiseFence, simHooks{sendFirst: true}},
	{"the journal is written over a newer version", promiseSwap, simHooks{blindJournal: true}},
	{"each attempt has its own messageId", promiseOneTask, simHooks{wire: func(j *simJob) { j.message.id += fmt.Sprintf("-%d", j.number) }}},
	{"the agent's retention is taken as endless", promiseOneTask, simHooks{next: remembersForever}},
	{"a lost response counts as NotSent", promiseOneOpen, simHooks{next: lostIsNotSent}},
	{"a lookup before the settle time counts as proof", promiseOneOpen, simHooks{next: ignoresSettleTime}},
	{"an attempt of another process counts as the manager's own", promiseTruth, simHooks{next: takesOthersForOwn}},
	{"NotSent counts for earlier attempts too", promiseTruth, simHooks{next: forgetsEarlierAttempts}},
	{"a message is sent again with another body", promiseOneBody, simHooks{next: sendsAnyBody}},
	{"a poll with an older timestamp is written", promiseForward, simHooks{next: writesAnySnapshot}},
	{"every poll is written", promiseQuiet, simHooks{next: writesEveryPoll}},
	{"a claim is written without a resourceVersion", promiseOneReply, simHooks{blindClaim: true}},
	{"a reply is sent without a claim", promiseOneReply, simHooks{next: claimsNothing}},
	{"a deleted Delegation is released with an open attempt", promiseFinalizer, simHooks{next: releasesImmediately}},
	{"a deleted Delegation is released without a request to cancel", promiseCanceled, simHooks{next: releasesImmediately}},
	{"a message is sent after its deliveryDeadline", promiseInTime, simHooks{next: sendsAtAnyTime}},
	{"a call that failed isn't repeated", promiseEnds, simHooks{next: givesUp}},
	{"the decision writes the status without end", promiseEnds, simHooks{next: writesWithoutEnd}},
	{"a stalled Delegation names no command", promiseWayOut, simHooks{next: namesNoCommand}},
}

// TestSimulationFinds adds one defect after the other and checks that the simulation finds it. A check that never fails proves nothing.
func TestSimulationFinds(t *testing.T) {
	for _, b := range simBreaks {
		t.Run(b.name, func(t *testing.T) {
			b.hooks.checked = []string{b.promise}
			seed, broken := simulate(1, simBreak, b.hooks)
			if broken == nil {
				t.Fatalf("%d schedules passed, want one that breaks %s", simBreak, b.promise)
			}
			t.Logf("seed %d: %s: %s", seed, broken.promise, broken.what)
		})
	}
}

func remembersForever(s State) Step {
	s.Agent.Retention = 1000 * time.Hour
	return Next(s)
}

// change returns the state with another result of one operation.
func change(s State, operation Operation, change func(*Result)) State {
	calls := Calls{}
	for key, r := range s.Calls {
		if key.Operation == operation {
			other := *r
			change(&other)
			r = &other
		}
		calls[key] = r
	}
	s.Calls = calls
	return s
}

func lostIsNotSent(s State) Step {
	return Next(change(s, SendMessage, func(r *Result) {
		if r.Outcome == Ambiguous {
			r.Outcome = NotSent
		}
	}))
}

func ignoresSettleTime(s State) Step {
	return Next(change(s, ListTasks, func(r *Result) { r.Started = s.Now.Add(time.Hour) }))
}

func takesOthersForOwn(s State) Step {
	if a, err := ReadJournal(s.Delegation); err == nil && a != nil {
		s.Self = a.Holder
		s = change(s, SendMessage, func(r *Result) { r.Attempt.Started = a.Started })
	}
	return Next(s)
}

func forgetsEarlierAttempts(s State) Step {
	step := Next(s)
	update, ok := step.(Update)
	if r := s.Calls[CallKey{Operation: SendMessage}]; ok && r != nil && r.Outcome == NotSent {
		update.Status.Delivery = v1alpha1.DeliveryFailed
		meta.SetStatusCondition(&update.Status.Conditions, metav1.Condition{Type: v1alpha1.ConditionDelivered, Status: metav1.ConditionFalse, Reason: v1alpha1.ReasonNotSent})
		return update
	}
	return step
}

func sendsAnyBody(s State) Step {
	if a, err := ReadJournal(s.Delegation); err == nil && a != nil && s.Body.Problem == nil {
		s.Body.Digest = a.Body
	}
	return Next(s)
}

func writesAnySnapshot(s State) Step {
	d, r := s.Delegation, s.Calls[CallKey{GetTask, s.Delegation.Status.TaskID}]
	if r == nil || r.Task == nil || d.Status.TaskID != r.Task.ID || d.Status.State == r.Task.State {
		return Next(s)
	}
	status := *d.Status.DeepCopy()
	status.State, status.Phase = r.Task.State, phaseOf(r.Task.State)
	status.StateTimestamp = &metav1.MicroTime{Time: r.Task.Timestamp}
	return Update{Status: status}
}

func writesEveryPoll(s State) Step {
	step := Next(s)
	r := s.Calls[CallKey{GetTask, s.Delegation.Status.TaskID}]
	if _, waits := step.(Wait); !waits || r == nil || r.Task == nil || s.Delegation.Status.LastError == "seen at "+r.At.String() {
		return step
	}
	status := *s.Delegation.Status.DeepCopy()
	status.LastError = "seen at " + r.At.String()
	return Update{Status: status}
}

func claimsNothing(s State) Step {
	step := Next(s)
	claim, ok := step.(Claim)
	if !ok {
		return step
	}
	root := claim.Root.DeepCopy()
	root.Status.AnsweredBy = &claim.Claim
	s.Related.Root = root
	return Next(s)
}

func releasesImmediately(s State) Step {
	d := s.Delegation
	if d.DeletionTimestamp != nil && slices.Contains(d.Finalizers, v1alpha1.DeliveryFinalizer) {
		return Release{}
	}
	return Next(s)
}

func sendsAtAnyTime(s State) Step {
	s.Delegation = s.Delegation.DeepCopy()
	s.Delegation.Spec.NotAfter, s.Delegation.Spec.DeliveryDeadline.Duration = nil, 0
	return Next(s)
}

func givesUp(s State) Step {
	step := Next(s)
	call, ok := step.(Call)
	if r := s.Calls[call.Key()]; ok && r != nil && r.Outcome == Ambiguous && call.Operation != SendMessage {
		return Wait{}
	}
	return step
}

func writesWithoutEnd(s State) Step {
	if s.Delegation.Status.Phase != v1alpha1.PhaseUnknown {
		return Next(s)
	}
	status := *s.Delegation.Status.DeepCopy()
	status.LastError += "."
	return Update{Status: status}
}

func namesNoCommand(s State) Step {
	step := Next(s)
	if update, ok := step.(Update); ok {
		for i := range update.Status.Conditions {
			update.Status.Conditions[i].Message = "it is stalled"
		}
	}
	return step
}

// TestFoundBySimulation has the defects that the simulation found. Each row broke a promise once.
func TestFoundBySimulation(t *testing.T) {
	for _, rows := range [][]row{foundOutcomes(), foundDeadlines(), foundReplies(), foundTasks(), foundJournals(), foundStale()} {
		for _, r := range rows {
			t.Run(r.name, r.run)
		}
	}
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

func (w *world) reason(text string) *world {
	w.Result.Reason = text
	return w
}

func foundOutcomes() []row {
	lost := newWorld().journalledBy("other", 1).result(SendMessage, NotSent)
	deleted := newWorld().journalledBy("other", 1).result(SendMessage, NotSent).deleted(0)
	// Another replica recorded the attempt as open before the response came.
	noted := newWorld().recorded(1, Ambiguous).result(SendMessage, Refused)
	held := newWorld().journalledBy("other", 1)
	held.Delegation.Status = v1alpha1.DelegationStatus{Phase: v1alpha1.PhasePending, Conditions: []metav1.Condition{{Type: v1alpha1.ConditionDelivered, Status: metav1.ConditionFalse, Reason: "AgentNotFound"}}}
	held.Agent.Problem = &Problem{Reason: "AgentNotFound", Message: "create it"}
	changed := newWorld().deduplicating().recorded(1, NotSent).journalledBy("other", 2)
	changed.Body.Digest = "sha256:other"
	refused := newWorld().deduplicating().recorded(1, Ambiguous).journalled(2).result(SendMessage, Refused).reason(v1alpha1.ReasonDigestMismatch).attempt(2)
	refused.write()
	named := func(t *testing.T, a Step, _ *v1alpha1.DelegationStatus) {
		if r, ok := a.(Release); ok && r.Event == nil {
			t.Error("no Event names what may still run at the agent")
		}
	}
	return []row{
		{name: "a failed journal write proves nothing about the attempt of another process", world: lost, want: Call{}, writes: 1, phase: v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering, check: delivered(metav1.ConditionUnknown)},
		{name: "a failed journal write doesn't release a deleted Delegation with an attempt of another process", world: deleted, want: Call{}, writes: 1,
			phase: v1alpha1.PhaseSending, reason: v1alpha1.ReasonRecovering},
		{name: "an outcome is written even if another replica wrote that the attempt is open", world: noted, want: Wait{}, writes: 1, phase: v1alpha1.PhaseRejected,
			reason: "RefusedReason"},
		{name: "an open attempt isn't shown as undelivered if its RemoteAgent doesn't exist", world: held, want: Wait{}, writes: 1, phase: v1alpha1.PhaseSending,
			reason: "AgentNotFound", check: delivered(metav1.ConditionUnknown)},
		{name: "an open attempt isn't shown as undelivered if its source changed", world: changed, want: Wait{}, writes: 1, phase: v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonMessageSourceChanged, check: delivered(metav1.ConditionUnknown)},
		{name: "a deleted Delegation whose copy was refused is released with an Event if an earlier attempt is open", world: refused.deleted(0), want: Release{},
			phase: v1alpha1.PhaseRejected, reason: v1alpha1.ReasonDigestMismatch, check: named},
		{name: "a lookup that fails in another way isn't written again", world: unreachable().result(ListTasks, Ambiguous).reason("HTTP502"), want: Wait{},
			phase: v1alpha1.PhaseSending, reason: v1alpha1.ReasonAgentUnreachable},
		{name: "a lookup that works doesn't overwrite the failed lookup of another replica", world: unreachable().result(ListTasks, Absent), want: Wait{},
			phase: v1alpha1.PhaseSending, reason: v1alpha1.ReasonAgentUnreachable},
	}
}

// unreachable has a failed lookup in its status.
func unreachable() *world {
	w := newWorld().recorded(1, Ambiguous).result(ListTasks, NotSent)
	w.write()
	return w
}

func foundDeadlines() []row {
	resent := expiring(unknownFor(time.Second), time.Minute)
	resent.Delegation.Spec.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionResend}
	source := expiring(newWorld().recorded(1, NotSent), time.Hour).at(time.Minute)
	source.Body.Digest = "sha256:other"
	queued := edited(expiring(minted(), time.Hour), func(d *v1alpha1.Delegation) { d.Spec.NotAfter = &metav1.Time{Time: start.Add(time.Minute)} })
	forgotten := expiring(newWorld().deduplicating().recorded(1, Ambiguous), time.Hour).at(3 * time.Second)
	forgotten.Agent.Retention = 10 * time.Minute
	progress := newWorld().deduplicating().recorded(1, InProgress).at(time.Hour)
	progress.Agent.Retention = 10 * time.Minute
	begins := func(by time.Duration) func(*testing.T, Step, *v1alpha1.DelegationStatus) {
		return func(t *testing.T, a Step, _ *v1alpha1.DelegationStatus) {
			if s, ok := a.(Call); ok && !s.Until.Equal(start.Add(by)) {
				t.Errorf("the call may begin until start+%s, want start+%s", s.Until.Sub(start), by)
			}
		}
	}
	return []row{
		{name: "a person's Resend is sent even after the deliveryDeadline", world: resent, want: Call{Operation: SendMessage}, writes: 1,
			phase: v1alpha1.PhaseSending, reason: "Resending", check: sends(2)},
		{name: "an identical message isn't sent again after the deliveryDeadline",
			world: expiring(newWorld().deduplicating().recorded(1, Ambiguous), 5*time.Second).at(10 * time.Second), want: Wait{}, phase: v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering, check: waits(timeout)},
		{name: "a lookup past the deliveryDeadline waits for its interval",
			world: expiring(newWorld().recorded(1, Ambiguous), 5*time.Second).at(6*time.Second).result(ListTasks, Absent), want: Wait{}, phase: v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering, check: waits(9 * time.Second)},
		{name: "a message whose source changed waits until the deliveryDeadline", world: source, want: Wait{}, writes: 1, phase: v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonMessageSourceChanged, check: waits(time.Hour)},
		{name: "a first attempt that waits for a slot has to begin before notAfter", world: queued, want: Call{Operation: SendMessage}, check: begins(time.Minute)},
		{name: "an identical message that waits for a slot has to begin within the agent's retention", world: forgotten, want: Call{Operation: SendMessage},
			phase: v1alpha1.PhaseSending, reason: v1alpha1.ReasonRecovering, check: begins(10*time.Minute - timeout)},
		{name: "InProgress isn't sent again after the agent's retention", world: progress, want: Call{}, writes: 1, phase: v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering},
	}
}

func foundReplies() []row {
	const input = v1alpha1.TaskStateInputRequired
	refused := func(state v1alpha1.TaskState, n int32) *world {
		w := replyTo(input).claimed().recorded(1, NotSent).journalled(n).result(SendMessage, Refused).attempt(n)
		w.Delegation.Status.Attempts = n - 1
		w.Result.Task = &Task{ID: "t-5a", State: state}
		return w
	}
	open := replyTo(input).claimed().deduplicating().recorded(1, Ambiguous).journalled(2).result(SendMessage, Refused).attempt(2)
	open.Result.Task = &Task{ID: "t-5a", State: v1alpha1.TaskStateWorking}
	bound := replyTo(input).bound(v1alpha1.TaskStateWorking).deleted(0)
	bound.claimed()
	seen := replyTo(v1alpha1.TaskStateWorking).bound(v1alpha1.TaskStateWorking).deleted(0)
	seen.claimed()
	open.Agent.Retention = time.Hour
	under := replyTo(input).claimed().journalledBy("other", 1).deleted(0)
	orphan := edited(replyTo(input).claimed().journalledBy("other", 1).deleted(0), func(d *v1alpha1.Delegation) { d.Spec.DeletionPolicy = v1alpha1.DeletionOrphan })
	again := replyTo(input).claimed().lookup(v1alpha1.LookupNone).recorded(1, Ambiguous)
	again.Delegation.Status.Resolution = &v1alpha1.ResolutionStatus{Action: v1alpha1.ResolutionResend, Attempt: 1}
	again.Related.Root.Status.Interruptions = 2
	return []row{
		{name: "a reply that a working task refuses isn't shown as unsent if an earlier attempt is open", world: open, want: Wait{}, writes: 2,
			phase: v1alpha1.PhaseSending, reason: v1alpha1.ReasonRecovering, check: delivered(metav1.ConditionUnknown)},
		{name: "a reply that an asking task refuses 9 times waits for the next attempt", world: refused(input, 9), want: Wait{}, writes: 1,
			phase: v1alpha1.PhasePending, reason: v1alpha1.ReasonTaskBusy},
		{name: "a reply that an asking task refuses 10 times is rejected", world: refused(input, 10), want: Wait{}, writes: 1, phase: v1alpha1.PhaseRejected,
			reason: "RefusedReason"},
		{name: "a deleted reply with an open attempt is recovered before it is released", world: under, want: Call{}, writes: 1, phase: v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering},
		{name: "a deleted reply with an open attempt is recovered even with policy Orphan", world: orphan, want: Call{}, writes: 1, phase: v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering},
		{name: "a deleted reply that was accepted keeps its claim while the question is shown", world: bound, want: Wait{}, phase: v1alpha1.PhaseWorking,
			reason: "Working", check: waits(releaseAfter)},
		{name: "a deleted reply that was accepted is released when the question is gone", world: seen, want: Release{}, phase: v1alpha1.PhaseWorking,
			reason: "Working"},
		{name: "a reply is not sent again to a later question", world: again, want: Wait{}, phase: v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering},
	}
}

func foundTasks() []row {
	cancel := func(w *world) *world { return edited(w, func(d *v1alpha1.Delegation) { d.Spec.Cancel = true }) }
	other := cancel(newWorld().bound(v1alpha1.TaskStateWorking)).result(CancelTask, Accepted)
	other.about("t-5b")
	gone := newWorld().bound(v1alpha1.TaskStateWorking).deleted(0).result(CancelTask, Accepted)
	gone.about("t-5b")
	lost := cancel(newWorld().bound(v1alpha1.TaskStateWorking)).result(CancelTask, Refused)
	lost.write()
	lost.at(time.Hour).result(GetTask, Absent)
	lost.Result.Since = lost.Now.Add(-time.Minute)
	back := newWorld().bound(v1alpha1.TaskStateWorking).at(time.Hour)
	back.Agent.Problem = &Problem{Reason: "AgentNotFound", Message: "create it"}
	back.write()
	back.Agent.Problem = nil
	back.result(GetTask, Accepted)
	failing := newWorld().bound(v1alpha1.TaskStateWorking).at(time.Hour).result(GetTask, NotSent)
	failing.Result.Since = failing.Now.Add(-time.Minute)
	failing.write()
	failing.Result.Reason = "HTTP502"
	return []row{
		{name: "a canceled duplicate doesn't count as a request to cancel the first task", world: other, want: Call{}, phase: v1alpha1.PhaseWorking,
			reason: "Working", check: asksFor(CancelTask)},
		{name: "a canceled duplicate doesn't release a deleted Delegation with a working task", world: gone, want: Call{}, phase: v1alpha1.PhaseWorking,
			reason: "Working"},
		{name: "a task that can't be canceled fails as TaskNotFound if the agent denies it for a minute", world: lost, want: Wait{}, writes: 1,
			phase: v1alpha1.PhaseFailed, reason: v1alpha1.ReasonTaskNotFound},
		{name: "a working Delegation no longer shows AgentNotFound when its RemoteAgent exists again", world: back, want: Wait{}, writes: 1,
			phase: v1alpha1.PhaseWorking, reason: "Working"},
		{name: "a poll that fails in another way isn't written again", world: failing, want: Wait{}, phase: v1alpha1.PhaseWorking,
			reason: v1alpha1.ReasonAgentUnreachable},
	}
}

func foundJournals() []row {
	dropped := func(w *world) *world {
		delete(w.Delegation.Annotations, v1alpha1.AttemptAnnotation)
		return w
	}
	old := newWorld().deduplicating().recorded(1, Ambiguous)
	old.Delegation.Status.FirstAttemptTime = &metav1.Time{Time: start.Add(-time.Hour)}
	old.Agent.Retention = 30 * time.Minute
	moved := newWorld().lookup(v1alpha1.LookupAuthoritative).recorded(1, Ambiguous)
	a, _ := ReadJournal(moved.Delegation)
	a.Number, a.Elsewhere = 2, true
	if err := WriteJournal(moved.Delegation, *a); err != nil {
		panic(err)
	}
	again := newWorld().lookup(v1alpha1.LookupNone).recorded(1, Ambiguous).at(timeout)
	again.Delegation.Spec.OnUnknown = v1alpha1.UnknownResend
	again.Agent.Endpoint = "endpoint-2"
	elsewhere := func(t *testing.T, a Step, _ *v1alpha1.DelegationStatus) {
		if s, ok := a.(Call); ok && !s.Attempt.Elsewhere {
			t.Error("the journal doesn't show that the first copy went to another endpoint")
		}
	}
	anywhere := func(t *testing.T, a Step, _ *v1alpha1.DelegationStatus) {
		if ask, ok := a.(Call); !ok || ask.Query.ContextID != "" || ask.Query.After.IsZero() {
			t.Errorf("the next call is %+v, want ListTasks in all contexts", a)
		}
	}
	named := newWorld().lookup(v1alpha1.LookupBestEffort).journalledBy("other", 1)
	named.Agent.NamesContexts = true
	late := newWorld().lookup(v1alpha1.LookupBestEffort).journalledBy("other", 1)
	left, _ := ReadJournal(late.Delegation)
	left.Context = ptr.To("")
	if err := WriteJournal(late.Delegation, *left); err != nil {
		panic(err)
	}
	replaced := newWorld().at(time.Hour)
	replaced.Delegation.Spec.Attempted = true
	return []row{
		{name: "a lookup searches all contexts if the agent names them", world: named, want: Call{}, writes: 1, phase: v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering, check: anywhere},
		{name: "a lookup searches all contexts if the contextId was set after the attempt", world: late, want: Call{}, writes: 1, phase: v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering, check: anywhere},
		{name: "a message with spec.attempted and without a journal is looked up", world: replaced, want: Call{}, writes: 1, phase: v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering},
		{name: "a message whose journal was removed after NotSent is looked up, since there may have been another attempt",
			world: dropped(newWorld().recorded(1, NotSent)).at(time.Hour), want: Call{}, writes: 1, phase: v1alpha1.PhaseSending, reason: v1alpha1.ReasonRecovering,
			check: delivered(metav1.ConditionUnknown)},
		{name: "the agent's retention counts from the first attempt if the journal was removed", world: dropped(old).at(time.Minute), want: Call{}, writes: 1,
			phase: v1alpha1.PhaseSending, reason: v1alpha1.ReasonRecovering},
		{name: "a copy to another endpoint than the open attempt's is marked in the journal", world: again, want: Call{Operation: SendMessage},
			phase: v1alpha1.PhaseSending, reason: v1alpha1.ReasonRecovering, check: elsewhere},
		{name: "an Authoritative lookup proves nothing if an earlier copy went to another endpoint", world: moved.at(timeout+settle).result(ListTasks, Absent),
			want: Wait{}, writes: 1, phase: v1alpha1.PhaseUnknown, reason: v1alpha1.ReasonOutcomeUnknown},
	}
}

// foundStale are decisions on an object that doesn't show this process's own writes. In docs/model that is STALE_OWN.
func foundStale() []row {
	replaced := newWorld().lookup(v1alpha1.LookupNone).journalled(1).result(SendMessage, NotSent).reason(v1alpha1.ReasonJournalWriteFailed)
	replaced.Result.Attempt.Started = start.Add(time.Second)
	own := newWorld().journalled(1).result(SendMessage, NotSent).reason(v1alpha1.ReasonJournalWriteFailed)
	foreign := newWorld().deduplicating().journalledBy("other", 1)
	return []row{
		{name: "a failed journal write proves nothing about another attempt with the same number", world: replaced, want: Wait{}, writes: 1,
			phase: v1alpha1.PhaseSending, reason: v1alpha1.ReasonRecovering, check: delivered(metav1.ConditionUnknown)},
		{name: "an attempt counts as not sent if its journal write returned an error, even if the journal has it", world: own, want: Wait{}, writes: 1,
			phase: v1alpha1.PhaseSending, reason: v1alpha1.ReasonJournalWriteFailed, check: delivered(metav1.ConditionFalse)},
		{name: "an attempt of another process gets time before a copy is sent", world: foreign, want: Wait{}, writes: 1, phase: v1alpha1.PhaseSending,
			reason: v1alpha1.ReasonRecovering},
	}
}
