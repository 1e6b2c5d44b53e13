// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// simSearchLimit is how many schedules it may take to find a defect that was added on purpose.
const simSearchLimit = 20_000

// TestSimulationFinds adds one defect after the other and checks that the simulation finds it. A check that never fails proves nothing.
func TestSimulationFinds(t *testing.T) {
	for _, defect := range simDefects {
		t.Run(defect.name, func(t *testing.T) {
			hooks := defect.hooks
			hooks.checked = []string{defect.wantBroken}

			seed, violation := simSearch(defect.firstSeed, simSearchLimit, hooks)

			if violation == nil {
				t.Fatalf("%d schedules passed, want one that breaks %s", simSearchLimit, defect.wantBroken)
			}
			if violation.promise != defect.wantBroken {
				t.Errorf("seed %d breaks %q, want %q", seed, violation.promise, defect.wantBroken)
			}
			t.Logf("seed %d: %s: %s", seed, violation.promise, violation.detail)
		})
	}
}

// simDefects are defects that the hooks around Next add, each with the promise that it breaks.
var simDefects = []struct {
	name  string
	hooks simHooks
	// firstSeed is where the search begins. It is one that failed, so the search is short until the simulation changes.
	// If TestSimulationFinds takes more than a few seconds, run it with -v and copy the seeds that it logs to here.
	firstSeed  uint64
	wantBroken string
}{
	{
		name:       "the journal is written without a resourceVersion",
		hooks:      simHooks{blindJournal: true},
		firstSeed:  24,
		wantBroken: simPromiseOneInDoubt,
	},
	{
		name:       "a message is sent without a journal",
		hooks:      simHooks{sendFirst: true},
		firstSeed:  24,
		wantBroken: simPromiseOneInDoubt,
	},
	{
		name:       "the first byte is sent before the journal is written",
		hooks:      simHooks{sendFirst: true},
		firstSeed:  1,
		wantBroken: simPromiseJournalFirst,
	},
	{
		name:       "the journal is written over a newer version",
		hooks:      simHooks{blindJournal: true},
		firstSeed:  7,
		wantBroken: simPromiseSwap,
	},
	{
		name:       "each attempt has its own messageId",
		hooks:      simHooks{beforeSend: simAppendAttemptToID},
		firstSeed:  24,
		wantBroken: simPromiseOneTask,
	},
	{
		name:       "the agent's retention is taken as endless",
		hooks:      simHooks{next: simRemembersForever},
		firstSeed:  699,
		wantBroken: simPromiseOneTask,
	},
	{
		name:       "a lost response counts as NotSent",
		hooks:      simHooks{next: simLostIsNotSent},
		firstSeed:  63,
		wantBroken: simPromiseOneInDoubt,
	},
	{
		name:       "a lookup before the consistency delay counts as proof",
		hooks:      simHooks{next: simIgnoresConsistencyDelay},
		firstSeed:  171,
		wantBroken: simPromiseOneInDoubt,
	},
	{
		name:       "an attempt of another process counts as the manager's own",
		hooks:      simHooks{next: simTakesOthersForOwn},
		firstSeed:  158,
		wantBroken: simPromiseTruth,
	},
	{
		name:       "NotSent counts for earlier attempts too",
		hooks:      simHooks{next: simForgetsEarlierAttempts},
		firstSeed:  45,
		wantBroken: simPromiseTruth,
	},
	{
		name:       "a message is sent again with another body",
		hooks:      simHooks{next: simSendsAnyBody},
		firstSeed:  2168,
		wantBroken: simPromiseOneBody,
	},
	{
		name:       "a poll with an older timestamp is written",
		hooks:      simHooks{next: simWritesAnySnapshot},
		firstSeed:  37,
		wantBroken: simPromiseForward,
	},
	{
		name:       "every poll is written",
		hooks:      simHooks{next: simWritesEveryPoll},
		firstSeed:  6,
		wantBroken: simPromiseQuiet,
	},
	{
		name:       "a claim is written without a resourceVersion",
		hooks:      simHooks{blindJobUpdate: true},
		firstSeed:  2736,
		wantBroken: simPromiseOneReply,
	},
	{
		name:       "a reply is sent without a claim",
		hooks:      simHooks{next: simClaimsNothing},
		firstSeed:  2011,
		wantBroken: simPromiseOneReply,
	},
	{
		name:       "a deleted Delegation loses its finalizer with an attempt in doubt",
		hooks:      simHooks{next: simRemovesFinalizerImmediately},
		firstSeed:  88,
		wantBroken: simPromiseFinalizer,
	},
	{
		name:       "a deleted Delegation loses its finalizer without a request to cancel",
		hooks:      simHooks{next: simRemovesFinalizerImmediately},
		firstSeed:  58,
		wantBroken: simPromiseCanceled,
	},
	{
		name:       "a message is sent after its deliveryDeadline",
		hooks:      simHooks{next: simMisreads(simIgnoreDeadlines)},
		firstSeed:  26,
		wantBroken: simPromiseInTime,
	},
	{
		name:       "a call that failed isn't repeated",
		hooks:      simHooks{next: simGivesUp},
		firstSeed:  58,
		wantBroken: simPromiseEnds,
	},
	{
		name:       "the decision writes the status without end",
		hooks:      simHooks{next: simWritesWithoutEnd},
		firstSeed:  31,
		wantBroken: simPromiseNoLoop,
	},
	{
		name:       "a condition contains a command",
		hooks:      simHooks{next: simNamesCommand},
		firstSeed:  3,
		wantBroken: simPromiseWayOut,
	},
	{
		name:       "a reason isn't in the table",
		hooks:      simHooks{next: simRewritesCondition(v1alpha1.ConditionReady, simSetUnknownReason)},
		firstSeed:  1,
		wantBroken: simPromiseClass,
	},
	{
		name:       "unfinished work has a final reason",
		hooks:      simHooks{next: simRewritesCondition(v1alpha1.ConditionReady, simSetFinalReason)},
		firstSeed:  1,
		wantBroken: simPromiseClass,
	},
	{
		name:       "every end counts as a success",
		hooks:      simHooks{next: simRewritesCondition(v1alpha1.ConditionSucceeded, simCountEndAsSuccess)},
		firstSeed:  1,
		wantBroken: simPromiseSucceeded,
	},
	{
		name:       "a job is retried once more than its limit",
		hooks:      simHooks{next: simMisreads(simRaiseLimit)},
		firstSeed:  59,
		wantBroken: simPromiseRetries,
	},
	{
		name:       "a request about an earlier message is carried out",
		hooks:      simHooks{next: simMisreads(simRefreshRequest)},
		firstSeed:  1559,
		wantBroken: simPromiseRetries,
	},
	{
		name:       "every request counts as forced",
		hooks:      simHooks{next: simMisreads(simForceRequest)},
		firstSeed:  764,
		wantBroken: simPromiseNewID,
	},
	{
		name:       "a canceled job is retried",
		hooks:      simHooks{next: simMisreads(simIgnoreCancelAfterTask)},
		firstSeed:  1244,
		wantBroken: simPromiseStopped,
	},
	{
		name:       "an automatic retry is sent after notAfter",
		hooks:      simHooks{next: simMisreads(simIgnoreNotAfterOfRetry)},
		firstSeed:  125,
		wantBroken: simPromiseInTime,
	},
	{
		name:       "a reply goes to any task and question",
		hooks:      simHooks{next: simTakesAnyQuestion},
		firstSeed:  411,
		wantBroken: simPromiseQuestion,
	},
	{
		name:       "a job finishes while a reply is being sent",
		hooks:      simHooks{next: simFinishesDuringReply},
		firstSeed:  7648,
		wantBroken: simPromiseResult,
	},
	{
		name:       "an accepted reply polls the task",
		hooks:      simHooks{next: simPollsAfterReply},
		firstSeed:  99,
		wantBroken: simPromiseOnePoller,
	},
}

func simAppendAttemptToID(attempt *simAttempt) {
	attempt.message.id += fmt.Sprintf("-%d", attempt.Number)
}

func simRemembersForever(state State) Step {
	state.Agent.Retention = 1000 * time.Hour
	return Next(state)
}

// simEditResults returns a copy of the calls in which the results of one operation are edited.
func simEditResults(calls Calls, operation wire.Operation, edit func(*CallResult)) Calls {
	edited := Calls{}
	for key, result := range calls {
		if key.Operation == operation {
			result = new(*result)
			edit(result)
		}
		edited[key] = result
	}
	return edited
}

func simLostIsNotSent(state State) Step {
	state.Calls = simEditResults(state.Calls, wire.SendMessage, func(result *CallResult) {
		if result.Outcome == wire.Ambiguous {
			result.Outcome = wire.NotSent
		}
	})
	return Next(state)
}

func simIgnoresConsistencyDelay(state State) Step {
	state.Calls = simEditResults(state.Calls, wire.ListTasks, func(result *CallResult) {
		result.Started = state.Now.Add(time.Hour)
	})
	return Next(state)
}

func simTakesOthersForOwn(state State) Step {
	attempt := simJournaledAttempt(state.Delegation)
	if attempt == nil {
		return Next(state)
	}

	state.Self = attempt.Holder
	state.Calls = simEditResults(state.Calls, wire.SendMessage, func(result *CallResult) {
		result.Attempt.Started = attempt.Started
	})
	return Next(state)
}

func simForgetsEarlierAttempts(state State) Step {
	step := Next(state)
	update, isUpdate := step.(Update)
	send := state.Calls[CallKey{Operation: wire.SendMessage}]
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

func simSendsAnyBody(state State) Step {
	attempt := simJournaledAttempt(state.Delegation)
	if attempt != nil && state.Body.Problem == nil {
		state.Body.Digest = attempt.Body
	}
	return Next(state)
}

// simSuccessfulPoll returns the latest poll of the Delegation's task, or nil unless it has shown a task.
func simSuccessfulPoll(state State) *CallResult {
	poll := state.Calls[CallKey{Operation: wire.GetTask, TaskID: state.Delegation.Status.TaskID}]
	if poll == nil || poll.Task == nil {
		return nil
	}
	return poll
}

func simWritesAnySnapshot(state State) Step {
	poll := simSuccessfulPoll(state)
	current := &state.Delegation.Status
	showsOtherState := poll != nil && poll.Task.ID == current.TaskID && poll.Task.State != current.State
	if !showsOtherState {
		return Next(state)
	}

	status := *current.DeepCopy()
	status.State = poll.Task.State
	status.Phase = classifyState(poll.Task.State).Phase
	status.StateTime = &metav1.MicroTime{Time: poll.Task.Timestamp}
	return Update{Status: status}
}

func simWritesEveryPoll(state State) Step {
	step := Next(state)
	_, waits := step.(Wait)
	poll := simSuccessfulPoll(state)
	if !waits || poll == nil {
		return step
	}

	message := "seen at " + poll.At.String()
	if state.Delegation.Status.Delivery.LastError.Message == message {
		return step
	}

	status := *state.Delegation.Status.DeepCopy()
	status.Delivery.LastError.Message = message
	return Update{Status: status}
}

func simClaimsNothing(state State) Step {
	step := Next(state)
	claim, isClaim := step.(UpdateJob)
	if !isClaim {
		return step
	}

	state.Related.Job = record.Summarize(simWithUpdate(claim.Job, claim.Update))
	return Next(state)
}

// simMisreads returns a decision that sees an edited copy of the Delegation.
func simMisreads(edit func(*v1alpha1.Delegation)) func(State) Step {
	return func(state State) Step {
		state.Delegation = state.Delegation.DeepCopy()
		edit(state.Delegation)
		return Next(state)
	}
}

func simIgnoreDeadlines(d *v1alpha1.Delegation) {
	d.Spec.NotAfter = nil
	d.Spec.DeliveryDeadline.Duration = 0
}

func simIgnoreNotAfterOfRetry(d *v1alpha1.Delegation) {
	if d.Status.Delivery.Retry > 0 {
		d.Spec.NotAfter = nil
	}
}

func simIgnoreCancelAfterTask(d *v1alpha1.Delegation) {
	if d.Status.State.Terminal() {
		d.Spec.Cancel = false
	}
}

func simRaiseLimit(d *v1alpha1.Delegation) {
	if d.Spec.Retry != nil {
		d.Spec.Retry.Limit++
	}
}

func simForceRequest(d *v1alpha1.Delegation) {
	if d.Spec.RetryRequest != nil {
		d.Spec.RetryRequest.Force = true
	}
}

func simRefreshRequest(d *v1alpha1.Delegation) {
	if d.Spec.RetryRequest != nil {
		d.Spec.RetryRequest.MessageID = record.Read(d).SentMessageID()
	}
}

func simTakesAnyQuestion(state State) Step {
	job := state.Related.Job
	if job == nil || job.Record == nil {
		return Next(state)
	}

	reference := &v1alpha1.QuestionReference{Name: job.Record.Name, Digest: "cccccccccccccccc"}
	if question := job.Record.Status.LatestQuestion(); question != nil {
		reference.Digest = question.Digest
	}

	state.Delegation = state.Delegation.DeepCopy()
	state.Delegation.Spec.Continues = reference
	return Next(state)
}

func simFinishesDuringReply(state State) Step {
	if !simIsReply(state.Delegation) {
		state.Related.ClaimingReply = nil
		state.Related.ReplySending = false
	}
	return Next(state)
}

func simPollsAfterReply(state State) Step {
	poll := Call{Operation: wire.GetTask, TaskID: state.Delegation.Status.TaskID}
	isAcceptedReply := simIsReply(state.Delegation) && poll.TaskID != ""
	if isAcceptedReply && state.Calls[poll.Key()] == nil {
		return poll
	}
	return Next(state)
}

func simRemovesFinalizerImmediately(state State) Step {
	d := state.Delegation
	if d.DeletionTimestamp != nil && slices.Contains(d.Finalizers, v1alpha1.DeliveryFinalizer) {
		return RemoveFinalizer{}
	}
	return Next(state)
}

func simGivesUp(state State) Step {
	step := Next(state)
	call, isCall := step.(Call)
	if !isCall || call.Operation == wire.SendMessage {
		return step
	}

	previous := state.Calls[call.Key()]
	if previous != nil && previous.Outcome == wire.Ambiguous {
		return Wait{}
	}
	return step
}

func simWritesWithoutEnd(state State) Step {
	if state.Delegation.Status.Phase != v1alpha1.PhaseUnknown {
		return Next(state)
	}

	status := *state.Delegation.Status.DeepCopy()
	status.Delivery.LastError.Message += "."
	return Update{Status: status}
}

func simNamesCommand(state State) Step {
	step := Next(state)
	if update, isUpdate := step.(Update); isUpdate {
		for i := range update.Status.Conditions {
			update.Status.Conditions[i].Message = "run kubectl delete"
		}
	}
	return step
}

// simRewritesCondition returns a decision that edits one condition of each status that it writes.
func simRewritesCondition(conditionType string, edit func(*metav1.Condition)) func(State) Step {
	return func(state State) Step {
		step := Next(state)
		if update, isUpdate := step.(Update); isUpdate {
			edit(meta.FindStatusCondition(update.Status.Conditions, conditionType))
		}
		return step
	}
}

func simSetUnknownReason(condition *metav1.Condition) {
	condition.Reason = wire.CodeTimeout
}

func simSetFinalReason(condition *metav1.Condition) {
	condition.Reason = "Failed"
}

func simCountEndAsSuccess(condition *metav1.Condition) {
	if condition.Status == metav1.ConditionFalse {
		condition.Status = metav1.ConditionTrue
	}
}
