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

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

var (
	simSeed      = flag.Uint64("seed", 1, "the first seed of TestSimulation")
	simSchedules = flag.Int("schedules", 5_000, "how many schedules TestSimulation runs; for 1 it prints the transcript")
	simPromise   = flag.String("promise", "", "the only promise that TestSimulation checks")
)

// simBreak is how many schedules it may take to find a break that was made on purpose.
const simBreak = 20_000

// TestSimulation plays many schedules of faults against the decision and checks its promises. To see one schedule:
//
//	go test ./internal/outbox -run 'TestSimulation$' -seed=123 -schedules=1 -v
func TestSimulation(t *testing.T) {
	count, hooks := *simSchedules, simHooks{}
	if testing.Short() {
		count = min(count, 1_000)
	}
	if *simPromise != "" {
		hooks.checked = []string{*simPromise}
	}
	if count == 1 {
		broken, story := transcript(*simSeed, hooks)
		t.Log("\n" + story)
		if broken != nil {
			t.Errorf("%s: %s", broken.promise, broken.what)
		}
		return
	}
	seed, found := simulate(*simSeed, count, hooks)
	if found == nil {
		return
	}
	broken, story := transcript(seed, hooks)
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
	// seed is where the search begins. It is one that failed, so the search is short until the simulation changes.
	// If TestSimulationFinds takes more than a few seconds, run it with -v and copy the seeds that it logs to here.
	seed  uint64
	hooks simHooks
}{
	{"the journal is written without a resourceVersion", promiseOneInDoubt, 24, simHooks{blindJournal: true}},
	{"a message is sent without a journal", promiseOneInDoubt, 24, simHooks{sendFirst: true}},
	{"the first byte is sent before the journal is written", promiseJournalFirst, 1, simHooks{sendFirst: true}},
	{"the journal is written over a newer version", promiseSwap, 7, simHooks{blindJournal: true}},
	{
		"each attempt has its own messageId",
		promiseOneTask,
		24,
		simHooks{wire: func(a *simAttempt) { a.message.id += fmt.Sprintf("-%d", a.Number) }},
	},
	{"the agent's retention is taken as endless", promiseOneTask, 699, simHooks{next: remembersForever}},
	{"a lost response counts as NotSent", promiseOneInDoubt, 63, simHooks{next: lostIsNotSent}},
	{"a lookup before the consistency delay counts as proof", promiseOneInDoubt, 171, simHooks{next: ignoresConsistencyDelay}},
	{"an attempt of another process counts as the manager's own", promiseTruth, 158, simHooks{next: takesOthersForOwn}},
	{"NotSent counts for earlier attempts too", promiseTruth, 45, simHooks{next: forgetsEarlierAttempts}},
	{"a message is sent again with another body", promiseOneBody, 1294, simHooks{next: sendsAnyBody}},
	{"a poll with an older timestamp is written", promiseForward, 37, simHooks{next: writesAnySnapshot}},
	{"every poll is written", promiseQuiet, 6, simHooks{next: writesEveryPoll}},
	{"a claim is written without a resourceVersion", promiseOneReply, 2736, simHooks{blindJobUpdate: true}},
	{"a reply is sent without a claim", promiseOneReply, 1886, simHooks{next: claimsNothing}},
	{"a deleted Delegation loses its finalizer with an attempt in doubt", promiseFinalizer, 88, simHooks{next: removesFinalizerImmediately}},
	{"a deleted Delegation loses its finalizer without a request to cancel", promiseCanceled, 58, simHooks{next: removesFinalizerImmediately}},
	{"a message is sent after its deliveryDeadline", promiseInTime, 3, simHooks{next: misreads(ignoreDeadlines)}},
	{"a call that failed isn't repeated", promiseEnds, 52, simHooks{next: givesUp}},
	{"the decision writes the status without end", promiseEnds, 31, simHooks{next: writesWithoutEnd}},
	{"a condition contains a command", promiseWayOut, 3, simHooks{next: namesCommand}},
	{
		"a reason isn't in the table",
		promiseClass,
		1,
		simHooks{next: rewritesCondition(v1alpha1.ConditionReady, func(c *metav1.Condition) { c.Reason = wire.CodeTimeout })},
	},
	{
		"unfinished work has a final reason",
		promiseClass,
		1,
		simHooks{next: rewritesCondition(v1alpha1.ConditionReady, func(c *metav1.Condition) { c.Reason = "Failed" })},
	},
	{"every end counts as a success", promiseSucceeded, 1, simHooks{next: rewritesCondition(v1alpha1.ConditionSucceeded, countEndAsSuccess)}},
	{"a job is retried once more than its limit", promiseRetries, 59, simHooks{next: misreads(raiseLimit)}},
	{"a request about an earlier message is carried out", promiseRetries, 1559, simHooks{next: misreads(refreshRequest)}},
	{"every request counts as forced", promiseNewID, 764, simHooks{next: misreads(forceRequest)}},
	{"a canceled job is retried", promiseStopped, 1244, simHooks{next: misreads(ignoreCancelAfterTask)}},
	{"an automatic retry is sent after notAfter", promiseInTime, 125, simHooks{next: misreads(ignoreNotAfterOfRetry)}},
	{"a reply goes to any task and question", promiseQuestion, 411, simHooks{next: takesAnyQuestion}},
	{"a job finishes while a reply is being sent", promiseResult, 7648, simHooks{next: finishesDuringReply}},
	{"an accepted reply polls the task", promiseOnePoller, 99, simHooks{next: pollsAfterReply}},
}

// TestSimulationFinds adds one defect after the other and checks that the simulation finds it. A check that never fails proves nothing.
func TestSimulationFinds(t *testing.T) {
	for _, b := range simBreaks {
		t.Run(b.name, func(t *testing.T) {
			b.hooks.checked = []string{b.promise}
			seed, broken := simulate(b.seed, simBreak, b.hooks)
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
func change(s State, operation wire.Operation, change func(*CallResult)) State {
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
	return Next(change(s, wire.SendMessage, func(r *CallResult) {
		if r.Outcome == wire.Ambiguous {
			r.Outcome = wire.NotSent
		}
	}))
}

func ignoresConsistencyDelay(s State) Step {
	return Next(change(s, wire.ListTasks, func(r *CallResult) { r.Started = s.Now.Add(time.Hour) }))
}

func takesOthersForOwn(s State) Step {
	if journal, _ := readJournal(s.Delegation); journal.Attempt != nil {
		a := journal.Attempt
		s.Self = a.Holder
		s = change(s, wire.SendMessage, func(r *CallResult) { r.Attempt.Started = a.Started })
	}
	return Next(s)
}

func forgetsEarlierAttempts(s State) Step {
	step := Next(s)
	update, ok := step.(Update)
	if r := s.Calls[CallKey{Operation: wire.SendMessage}]; ok && r != nil && r.Outcome == wire.NotSent {
		update.Status.Delivery.State = v1alpha1.DeliveryNotAccepted
		meta.SetStatusCondition(&update.Status.Conditions, metav1.Condition{
			Type:   v1alpha1.ConditionDelivered,
			Status: metav1.ConditionFalse,
			Reason: "AgentUnreachable",
		})
		return update
	}
	return step
}

func sendsAnyBody(s State) Step {
	if journal, _ := readJournal(s.Delegation); journal.Attempt != nil && s.Body.Problem == nil {
		s.Body.Digest = journal.Attempt.Body
	}
	return Next(s)
}

func writesAnySnapshot(s State) Step {
	d, r := s.Delegation, s.Calls[CallKey{wire.GetTask, s.Delegation.Status.TaskID}]
	if r == nil || r.Task == nil || d.Status.TaskID != r.Task.ID || d.Status.State == r.Task.State {
		return Next(s)
	}
	status := *d.Status.DeepCopy()
	status.State, status.Phase = r.Task.State, classifyState(r.Task.State).Phase
	status.StateTime = &metav1.MicroTime{Time: r.Task.Timestamp}
	return Update{Status: status}
}

func writesEveryPoll(s State) Step {
	step := Next(s)
	r := s.Calls[CallKey{wire.GetTask, s.Delegation.Status.TaskID}]
	_, waits := step.(Wait)
	if !waits || r == nil || r.Task == nil || s.Delegation.Status.Delivery.LastError.Message == "seen at "+r.At.String() {
		return step
	}
	status := *s.Delegation.Status.DeepCopy()
	status.Delivery.LastError.Message = "seen at " + r.At.String()
	return Update{Status: status}
}

func claimsNothing(s State) Step {
	step := Next(s)
	claim, ok := step.(UpdateJob)
	if !ok {
		return step
	}
	s.Related.Job = record.Summarize(copyWithUpdate(claim.Job, claim.Update))
	return Next(s)
}

// misreads returns a decision that sees another Delegation than there is.
func misreads(change func(*v1alpha1.Delegation)) func(State) Step {
	return func(s State) Step {
		s.Delegation = s.Delegation.DeepCopy()
		change(s.Delegation)
		return Next(s)
	}
}

func ignoreDeadlines(d *v1alpha1.Delegation) {
	d.Spec.NotAfter, d.Spec.DeliveryDeadline.Duration = nil, 0
}

func ignoreNotAfterOfRetry(d *v1alpha1.Delegation) {
	if d.Status.Delivery.Retry > 0 {
		d.Spec.NotAfter = nil
	}
}

func ignoreCancelAfterTask(d *v1alpha1.Delegation) {
	d.Spec.Cancel = d.Spec.Cancel && !d.Status.State.Terminal()
}

func raiseLimit(d *v1alpha1.Delegation) {
	if d.Spec.Retry != nil {
		d.Spec.Retry.Limit++
	}
}

func forceRequest(d *v1alpha1.Delegation) {
	if d.Spec.RetryRequest != nil {
		d.Spec.RetryRequest.Force = true
	}
}

func refreshRequest(d *v1alpha1.Delegation) {
	if d.Spec.RetryRequest != nil {
		d.Spec.RetryRequest.MessageID = record.Read(d).SentMessageID()
	}
}

func takesAnyQuestion(s State) Step {
	if job := s.Related.Job; job != nil && job.Record != nil {
		s.Delegation = s.Delegation.DeepCopy()
		s.Delegation.Spec.Continues = nameLatestQuestion(job.Record.Delegation)
	}
	return Next(s)
}

func finishesDuringReply(s State) Step {
	if s.Delegation.Spec.Continues == nil {
		s.Related.ClaimingReply, s.Related.ReplySending = nil, false
	}
	return Next(s)
}

func pollsAfterReply(s State) Step {
	poll := Call{Operation: wire.GetTask, TaskID: s.Delegation.Status.TaskID}
	if s.Delegation.Spec.Continues != nil && poll.TaskID != "" && s.Calls[poll.Key()] == nil {
		return poll
	}
	return Next(s)
}

func removesFinalizerImmediately(s State) Step {
	d := s.Delegation
	if d.DeletionTimestamp != nil && slices.Contains(d.Finalizers, v1alpha1.DeliveryFinalizer) {
		return RemoveFinalizer{}
	}
	return Next(s)
}

func givesUp(s State) Step {
	step := Next(s)
	call, ok := step.(Call)
	if r := s.Calls[call.Key()]; ok && r != nil && r.Outcome == wire.Ambiguous && call.Operation != wire.SendMessage {
		return Wait{}
	}
	return step
}

func writesWithoutEnd(s State) Step {
	if s.Delegation.Status.Phase != v1alpha1.PhaseUnknown {
		return Next(s)
	}
	status := *s.Delegation.Status.DeepCopy()
	status.Delivery.LastError.Message += "."
	return Update{Status: status}
}

func namesCommand(s State) Step {
	step := Next(s)
	if update, ok := step.(Update); ok {
		for i := range update.Status.Conditions {
			update.Status.Conditions[i].Message = "run kubectl delete"
		}
	}
	return step
}

// rewritesCondition returns a decision that changes one condition of each status that it writes.
func rewritesCondition(kind string, change func(*metav1.Condition)) func(State) Step {
	return func(s State) Step {
		step := Next(s)
		if update, ok := step.(Update); ok {
			change(meta.FindStatusCondition(update.Status.Conditions, kind))
		}
		return step
	}
}

func countEndAsSuccess(c *metav1.Condition) {
	if c.Status == metav1.ConditionFalse {
		c.Status = metav1.ConditionTrue
	}
}
