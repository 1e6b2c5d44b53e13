// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// searchLimit is how many schedules it may take to find a defect that was added on purpose.
const searchLimit = 20_000

// TestSimulationFinds adds one defect after the other and checks that the simulation finds it. A check that never fails proves nothing.
func TestSimulationFinds(t *testing.T) {
	for _, defect := range hookedDefects {
		t.Run(defect.name, func(t *testing.T) {
			if defect.scenario != "" {
				if allScenarios()[defect.scenario].findFailure(defect.hooks) == "" {
					t.Errorf("the scenario %q passes, want it to fail", defect.scenario)
				}
				return
			}

			hooks := defect.hooks
			hooks.checked = []string{defect.wantBroken}

			seed, violation := searchSeeds(defect.firstSeed, searchLimit, hooks)

			if violation == nil {
				t.Fatalf("%d schedules passed, want one that breaks %s", searchLimit, defect.wantBroken)
			}
			if violation.promise != defect.wantBroken {
				t.Errorf("seed %d breaks %q, want %q", seed, violation.promise, defect.wantBroken)
			}
			t.Logf("seed %d: %s: %s", seed, violation.promise, violation.detail)
		})
	}
}

// searchSeeds returns the lowest of some seeds that breaks a promise, or a nil violation if none does.
func searchSeeds(firstSeed uint64, count int, hooks defectHooks) (seed uint64, violation *brokenPromise) {
	playSeeds(firstSeed, count, hooks, func(s *sim) bool {
		if s.violation != nil && (violation == nil || s.seed < seed) {
			seed = s.seed
			violation = s.violation
		}
		return violation == nil
	})
	return seed, violation
}

// hookedDefects are defects that the hooks around Next add, each with the promise or the scenario that it breaks.
var hookedDefects = []struct {
	name  string
	hooks defectHooks
	// firstSeed is where the search begins. It is one that failed, so the search is short until the simulation changes.
	// If TestSimulationFinds takes more than a few seconds, run it with -v and copy the seeds that it logs to here.
	firstSeed  uint64
	wantBroken string
	// scenario names the scenario that finds the defect, instead of a seed and a promise.
	scenario string
}{
	{
		name:       "the journal is written without a resourceVersion",
		hooks:      defectHooks{blindJournal: true},
		firstSeed:  22,
		wantBroken: promiseOneInDoubt,
	},
	{
		name:       "a message is sent without a journal",
		hooks:      defectHooks{sendFirst: true},
		firstSeed:  7,
		wantBroken: promiseOneInDoubt,
	},
	{
		name:       "the first byte is sent before the journal is written",
		hooks:      defectHooks{sendFirst: true},
		firstSeed:  2,
		wantBroken: promiseJournalFirst,
	},
	{
		name:       "the journal is written over a newer version",
		hooks:      defectHooks{blindJournal: true},
		firstSeed:  8,
		wantBroken: promiseSwap,
	},
	{
		name:       "each attempt has its own messageId",
		hooks:      defectHooks{beforeSend: appendAttemptToID},
		firstSeed:  3,
		wantBroken: promiseOneTask,
	},
	{
		name:     "the agent's retention is taken as endless",
		hooks:    defectHooks{next: remembersForever},
		scenario: "a message isn't replayed after the agent's retention",
	},
	{
		name:       "one Resend makes a third task",
		hooks:      defectHooks{next: misreads(renewResend)},
		firstSeed:  860,
		wantBroken: promiseOneTask,
	},
	{
		name:       "a lost response counts as NotSent",
		hooks:      defectHooks{next: lostIsNotSent},
		firstSeed:  7,
		wantBroken: promiseOneInDoubt,
	},
	{
		name:       "a lookup before the consistency delay counts as proof",
		hooks:      defectHooks{next: ignoresConsistencyDelay},
		firstSeed:  34,
		wantBroken: promiseOneInDoubt,
	},
	{
		name:       "an attempt of another process counts as the manager's own",
		hooks:      defectHooks{next: takesOthersForOwn},
		firstSeed:  95,
		wantBroken: promiseTruth,
	},
	{
		name:       "NotSent counts for earlier attempts too",
		hooks:      defectHooks{next: forgetsEarlierAttempts},
		firstSeed:  31,
		wantBroken: promiseTruth,
	},
	{
		name:     "a message is sent again with another body",
		hooks:    defectHooks{next: sendsAnyBody},
		scenario: "a message isn't replayed with another input",
	},
	{
		name:       "a poll with an older timestamp is written",
		hooks:      defectHooks{next: writesAnySnapshot},
		firstSeed:  10,
		wantBroken: promiseForward,
	},
	{
		name:       "every poll is written",
		hooks:      defectHooks{next: writesEveryPoll},
		firstSeed:  5,
		wantBroken: promiseQuiet,
	},
	{
		name:       "a claim is written without a resourceVersion",
		hooks:      defectHooks{blindJobUpdate: true},
		firstSeed:  352,
		wantBroken: promiseOneReply,
	},
	{
		name:       "a reply is sent without a claim",
		hooks:      defectHooks{next: claimsNothing},
		firstSeed:  352,
		wantBroken: promiseOneReply,
	},
	{
		name:       "a deleted Delegation loses its finalizer with an attempt in doubt",
		hooks:      defectHooks{next: removesFinalizerImmediately},
		firstSeed:  5,
		wantBroken: promiseFinalizer,
	},
	{
		name:       "a deleted Delegation loses its finalizer without a request to cancel",
		hooks:      defectHooks{next: removesFinalizerImmediately},
		firstSeed:  5,
		wantBroken: promiseCanceled,
	},
	{
		name:       "a message is sent after its deliveryDeadline",
		hooks:      defectHooks{next: misreads(ignoreDeadlines)},
		firstSeed:  8,
		wantBroken: promiseInTime,
	},
	{
		name:       "a call that failed isn't repeated",
		hooks:      defectHooks{next: givesUp},
		firstSeed:  4,
		wantBroken: promiseEnds,
	},
	{
		name:       "the decision writes the status without end",
		hooks:      defectHooks{next: writesWithoutEnd},
		firstSeed:  5,
		wantBroken: promiseNoLoop,
	},
	{
		name:       "a condition contains a command",
		hooks:      defectHooks{next: namesCommand},
		firstSeed:  1,
		wantBroken: promiseWayOut,
	},
	{
		name:       "a reason isn't in the table",
		hooks:      defectHooks{next: rewritesCondition(v1alpha1.ConditionReady, setUnknownReason)},
		firstSeed:  1,
		wantBroken: promiseClass,
	},
	{
		name:       "unfinished work has a final reason",
		hooks:      defectHooks{next: rewritesCondition(v1alpha1.ConditionReady, setFinalReason)},
		firstSeed:  1,
		wantBroken: promiseClass,
	},
	{
		name:       "every end counts as a success",
		hooks:      defectHooks{next: rewritesCondition(v1alpha1.ConditionSucceeded, countEndAsSuccess)},
		firstSeed:  1,
		wantBroken: promiseSucceeded,
	},
	{
		name:       "a job is retried once more than its limit",
		hooks:      defectHooks{next: misreads(raiseLimit)},
		firstSeed:  41,
		wantBroken: promiseRetries,
	},
	{
		name:       "a request about an earlier message is carried out",
		hooks:      defectHooks{next: misreads(refreshRequest)},
		firstSeed:  375,
		wantBroken: promiseRetries,
	},
	{
		name:       "every request counts as forced",
		hooks:      defectHooks{next: misreads(forceRequest)},
		firstSeed:  195,
		wantBroken: promiseNewID,
	},
	{
		name:       "a canceled job is retried",
		hooks:      defectHooks{next: misreads(ignoreCancelAfterTask)},
		firstSeed:  248,
		wantBroken: promiseStopped,
	},
	{
		name:       "an automatic retry is sent after notAfter",
		hooks:      defectHooks{next: misreads(ignoreNotAfterOfRetry)},
		firstSeed:  862,
		wantBroken: promiseInTime,
	},
	{
		name:       "a refused message is sent after notAfter",
		hooks:      defectHooks{next: misreads(ignoreNotAfterOfRefusal)},
		firstSeed:  63,
		wantBroken: promiseInTime,
	},
	{
		name:       "a job is sent before notBefore",
		hooks:      defectHooks{next: misreads(func(d *v1alpha1.Delegation) { d.Spec.NotBefore = nil })},
		firstSeed:  10,
		wantBroken: promiseNotEarly,
	},
	{
		name:       "a reply goes to any task and question",
		hooks:      defectHooks{next: takesAnyQuestion},
		firstSeed:  73,
		wantBroken: promiseQuestion,
	},
	{
		name:     "a job finishes while a reply is being sent",
		hooks:    defectHooks{next: finishesDuringReply},
		scenario: "a job waits for the result in the response to a reply",
	},
	{
		name:       "an accepted reply polls the task",
		hooks:      defectHooks{next: pollsAfterReply},
		firstSeed:  10,
		wantBroken: promiseOnePoller,
	},
	{
		name:       "the agent's word meets an expectation",
		hooks:      defectHooks{next: misreads(ignoreExpectation)},
		firstSeed:  22,
		wantBroken: promiseEvidence,
	},
	{
		name:       "an unmet expectation is retried without force",
		hooks:      defectHooks{next: misreads(forceRequest)},
		firstSeed:  97,
		wantBroken: promiseNoRerun,
	},
	{
		name:       "a failure after the work is retried without force",
		hooks:      defectHooks{next: misreads(forceRequest)},
		firstSeed:  28,
		wantBroken: promiseWorkOnce,
	},
}

func appendAttemptToID(attempt *sendAttempt) {
	attempt.message.id += fmt.Sprintf("-%d", attempt.Number)
}

func remembersForever(state outbox.State) outbox.Step {
	state.Agent.Retention = 1000 * time.Hour
	return outbox.Next(state)
}

// editResults returns a copy of the calls in which the results of one operation are edited.
func editResults(calls outbox.Calls, operation wire.Operation, edit func(*outbox.CallResult)) outbox.Calls {
	edited := outbox.Calls{}
	for key, result := range calls {
		if key.Operation == operation {
			result = new(*result)
			edit(result)
		}
		edited[key] = result
	}
	return edited
}

func lostIsNotSent(state outbox.State) outbox.Step {
	state.Calls = editResults(state.Calls, wire.SendMessage, func(result *outbox.CallResult) {
		if result.Outcome == wire.Ambiguous {
			result.Outcome = wire.NotSent
		}
	})
	return outbox.Next(state)
}

func ignoresConsistencyDelay(state outbox.State) outbox.Step {
	state.Calls = editResults(state.Calls, wire.ListTasks, func(result *outbox.CallResult) {
		result.Started = state.Now.Add(time.Hour)
	})
	return outbox.Next(state)
}

func takesOthersForOwn(state outbox.State) outbox.Step {
	attempt := journaledAttempt(state.Delegation)
	if attempt == nil {
		return outbox.Next(state)
	}

	state.Self = attempt.Holder
	state.Calls = editResults(state.Calls, wire.SendMessage, func(result *outbox.CallResult) {
		result.Attempt.Started = attempt.Started
	})
	return outbox.Next(state)
}

func forgetsEarlierAttempts(state outbox.State) outbox.Step {
	step := outbox.Next(state)
	update, isUpdate := step.(outbox.Update)
	send := state.Calls[outbox.CallKey{Operation: wire.SendMessage}]
	wasNotSent := send != nil && send.Outcome == wire.NotSent
	if !isUpdate || !wasNotSent {
		return step
	}

	update.Status.Delivery.State = v1alpha1.DeliveryNotAccepted
	meta.SetStatusCondition(&update.Status.Conditions, metav1.Condition{
		Type:   v1alpha1.ConditionDelivered,
		Status: metav1.ConditionFalse,
		Reason: "AgentUnreachable",
	})
	return update
}

func sendsAnyBody(state outbox.State) outbox.Step {
	attempt := journaledAttempt(state.Delegation)
	if attempt != nil && state.Body.Problem == nil {
		state.Body.Digest = attempt.Body
	}
	return outbox.Next(state)
}

// successfulPoll returns the latest poll of the Delegation's task, or nil unless it has shown a task.
func successfulPoll(state outbox.State) *outbox.CallResult {
	poll := state.Calls[outbox.CallKey{Operation: wire.GetTask, TaskID: state.Delegation.Status.TaskID}]
	if poll == nil || poll.Task == nil {
		return nil
	}
	return poll
}

func writesAnySnapshot(state outbox.State) outbox.Step {
	poll := successfulPoll(state)
	current := &state.Delegation.Status
	showsOtherState := poll != nil && poll.Task.ID == current.TaskID && poll.Task.State != current.State
	if !showsOtherState {
		return outbox.Next(state)
	}

	status := *current.DeepCopy()
	status.State = poll.Task.State
	status.Phase, _ = usualStatus(poll.Task.State)
	status.StateTime = &metav1.MicroTime{Time: poll.Task.Timestamp}
	return outbox.Update{Status: status}
}

func writesEveryPoll(state outbox.State) outbox.Step {
	step := outbox.Next(state)
	_, waits := step.(outbox.Wait)
	poll := successfulPoll(state)
	if !waits || poll == nil {
		return step
	}

	message := "seen at " + poll.At.String()
	if state.Delegation.Status.Delivery.LastError.Message == message {
		return step
	}

	status := *state.Delegation.Status.DeepCopy()
	status.Delivery.LastError.Message = message
	return outbox.Update{Status: status}
}

func claimsNothing(state outbox.State) outbox.Step {
	step := outbox.Next(state)
	claim, isClaim := step.(outbox.UpdateJob)
	if !isClaim {
		return step
	}

	state.Related.Job = record.Summarize(withUpdate(claim.Job, claim.Update))
	return outbox.Next(state)
}

// misreads returns a decision that sees an edited copy of the Delegation.
func misreads(edit func(*v1alpha1.Delegation)) func(outbox.State) outbox.Step {
	return func(state outbox.State) outbox.Step {
		state.Delegation = state.Delegation.DeepCopy()
		edit(state.Delegation)
		return outbox.Next(state)
	}
}

func ignoreDeadlines(d *v1alpha1.Delegation) {
	d.Spec.NotAfter = nil
	d.Spec.DeliveryDeadline.Duration = 0
}

func ignoreNotAfterOfRetry(d *v1alpha1.Delegation) {
	if d.Status.Delivery.Retry > 0 {
		d.Spec.NotAfter = nil
	}
}

func ignoreNotAfterOfRefusal(d *v1alpha1.Delegation) {
	if d.Status.Delivery.Retry == 0 && d.Status.Attempts > 0 {
		d.Spec.NotAfter = nil
	}
}

func ignoreCancelAfterTask(d *v1alpha1.Delegation) {
	if d.Status.State.Terminal() {
		d.Spec.Cancel = false
	}
}

func ignoreExpectation(d *v1alpha1.Delegation) {
	d.Spec.Expect = nil
}

// renewResend takes a Resend that was carried out for a decision about the attempt that it has caused.
func renewResend(d *v1alpha1.Delegation) {
	resolution := d.Spec.Resolution
	if resolution != nil && resolution.Action == v1alpha1.ResolutionResend && d.Status.Attempts == resolution.Attempt+1 {
		resolution.Attempt++
	}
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

func takesAnyQuestion(state outbox.State) outbox.Step {
	job := state.Related.Job
	if job == nil || job.Record == nil {
		return outbox.Next(state)
	}

	reference := &v1alpha1.QuestionReference{Name: job.Record.Name, Digest: "cccccccccccccccc"}
	if question := job.Record.Status.LatestQuestion(); question != nil {
		reference.Digest = question.Digest
	}

	state.Delegation = state.Delegation.DeepCopy()
	state.Delegation.Spec.Continues = reference
	return outbox.Next(state)
}

func finishesDuringReply(state outbox.State) outbox.Step {
	if !isReply(state.Delegation) {
		state.Related.ClaimingReply = nil
		state.Related.ReplySending = false
	}
	return outbox.Next(state)
}

func pollsAfterReply(state outbox.State) outbox.Step {
	poll := outbox.Call{Operation: wire.GetTask, TaskID: state.Delegation.Status.TaskID}
	isAcceptedReply := isReply(state.Delegation) && poll.TaskID != ""
	if isAcceptedReply && state.Calls[poll.Key()] == nil {
		return poll
	}
	return outbox.Next(state)
}

func removesFinalizerImmediately(state outbox.State) outbox.Step {
	d := state.Delegation
	if d.DeletionTimestamp != nil && slices.Contains(d.Finalizers, v1alpha1.DeliveryFinalizer) {
		return outbox.RemoveFinalizer{}
	}
	return outbox.Next(state)
}

func givesUp(state outbox.State) outbox.Step {
	step := outbox.Next(state)
	call, isCall := step.(outbox.Call)
	if !isCall || call.Operation == wire.SendMessage {
		return step
	}

	previous := state.Calls[call.Key()]
	if previous != nil && previous.Outcome == wire.Ambiguous {
		return outbox.Wait{}
	}
	return step
}

func writesWithoutEnd(state outbox.State) outbox.Step {
	if state.Delegation.Status.Phase != v1alpha1.PhaseUnknown {
		return outbox.Next(state)
	}

	status := *state.Delegation.Status.DeepCopy()
	status.Delivery.LastError.Message += "."
	return outbox.Update{Status: status}
}

func namesCommand(state outbox.State) outbox.Step {
	step := outbox.Next(state)
	if update, isUpdate := step.(outbox.Update); isUpdate {
		for i := range update.Status.Conditions {
			update.Status.Conditions[i].Message = "run kubectl delete"
		}
	}
	return step
}

// rewritesCondition returns a decision that edits one condition of each status that it writes.
func rewritesCondition(conditionType string, edit func(*metav1.Condition)) func(outbox.State) outbox.Step {
	return func(state outbox.State) outbox.Step {
		step := outbox.Next(state)
		if update, isUpdate := step.(outbox.Update); isUpdate {
			edit(meta.FindStatusCondition(update.Status.Conditions, conditionType))
		}
		return step
	}
}

func setUnknownReason(condition *metav1.Condition) {
	condition.Reason = wire.CodeTimeout
}

func setFinalReason(condition *metav1.Condition) {
	condition.Reason = "Failed"
}

func countEndAsSuccess(condition *metav1.Condition) {
	if condition.Status == metav1.ConditionFalse {
		condition.Status = metav1.ConditionTrue
	}
}
