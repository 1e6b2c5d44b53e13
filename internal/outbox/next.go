// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent/wire"
	"github.com/delegation-dev/delegation-operator/internal/kube/conditions"
)

const (
	// A message that the agent didn't get is sent again after firstBackoff, then twice as long each time. With
	// its spread and the rounding to seconds, the longest pause stays below 30 seconds.
	firstBackoff, maxBackoff = time.Second, 24 * time.Second
	// Rejected credentials are rarely corrected soon. A changed Secret ends the wait immediately.
	firstAuthBackoff, maxAuthBackoff = 15 * time.Second, 5 * time.Minute
	// maxRetryAfter bounds what an agent can ask for with Retry-After.
	maxRetryAfter = 15 * time.Minute
	// journalRetry is the pause after a journal write that the API server didn't confirm.
	journalRetry = 2 * time.Second
	// maxResends is how many copies onUnknown: Resend sends. Each may become a task.
	maxResends = 5

	// Lookups are frequent at first and rare later.
	minLookupInterval, maxLookupInterval = time.Second, maxBackoff
	// lookupPatience is how long a reachable agent may fail the lookup of a messageId that derives from a UID.
	lookupPatience = time.Minute
	// unknownLookupInterval is the time between lookups of an Unknown message, whose task may show up late.
	unknownLookupInterval = 10 * time.Minute
	// maxClockSkew is how far the agent's clock may be behind.
	maxClockSkew = 5 * time.Minute

	// cancelRetry is the time between two requests to cancel a task.
	cancelRetry = 5 * time.Second
	// taskLostAfter is how long an agent has to deny a task that it once named.
	taskLostAfter = time.Minute
	// deadlineGrace is how long a task may take to stop after its active deadline.
	deadlineGrace = time.Minute
	// releaseAfter is how long a deletion waits for an agent.
	releaseAfter = 5 * time.Minute
	// tieBreak is how long two Delegations of the same second and messageId wait for each other's first attempt.
	tieBreak = 2 * time.Second
)

// decision is one call of Next.
type decision struct {
	State
	spec   *v1alpha1.DelegationSpec
	status *v1alpha1.DelegationStatus
	// journal is the one on record, or what the rest of the object shows of a lost one. retry and attempt are from it.
	journal  Journal
	retry    Retry
	attempt  *Attempt
	envelope Envelope
	// sentID is the id of the message that a SendMessage result responds to.
	sentID string
	// hasForeignIDs says that the ids or the journal of a message that may have been sent lead to another namespace. No
	// call is made for it, since Agent.Problem says so too.
	hasForeignIDs bool
}

// Next returns the next step for a Delegation.
func Next(s State) Step {
	step := decide(s)
	if end := conditions.GraceEnd(s.Delegation.Status.Conditions); end.After(s.Now) {
		return until(step, end)
	}
	return step
}

func decide(s State) Step {
	c, journalErr := newDecision(s)
	if c.isJournalAhead() {
		return c.resetStatus()
	}
	if step := c.cancelDuplicates(); step != nil {
		return step
	}
	found := c.findAcceptance()
	if found != nil && found.Task != nil && c.Body.IsMissing {
		return BuildMessage{Until: c.releaseTime()} // the task is compared with the message
	}
	return c.decideByPosition(found, journalErr)
}

// decideByPosition takes the first position that applies. found is the result that shows the acceptance, if any.
func (c *decision) decideByPosition(found *Result, journalErr error) Step {
	mismatch := c.findMismatch(found)
	switch {
	case IsOver(c.Delegation):
		return c.finish()
	case c.status.Phase.Finished():
		return c.beginRetry(c.spec.RetryRequest)
	case found != nil && mismatch == nil:
		return c.bind(found)
	case c.isMarked():
		return c.completeReply(c.newDraft(), nil)
	case c.hasEnded():
		return c.restoreEnd()
	case mismatch != nil && c.isMismatchNews(found):
		return c.refuseTask(found, mismatch)
	case c.Delegation.DeletionTimestamp != nil:
		return c.settleDeletion()
	case c.status.State.Terminal():
		return c.awaitRetry()
	case c.status.TaskID != "":
		return c.followTask()
	case journalErr != nil:
		return c.noteAttempt(c.explain(textJournalBroken, "error", journalErr.Error()), Wait{})
	case c.attempt == nil:
		return c.reportQueue(c.sendFirst())
	default:
		return c.deliver()
	}
}

// newDecision reads the journal. If it is missing or unreadable and anything else shows an attempt, the message may
// have been sent. The error says that the journal is unreadable.
func newDecision(s State) (*decision, error) {
	s.Calls = s.Calls.withoutOutdatedLookups(&s.Agent)
	c := &decision{State: s, spec: &s.Delegation.Spec, status: &s.Delegation.Status}
	journal, err := ReadJournal(s.Delegation)
	isLost := journal.Attempt == nil && journal.Retry.Number == 0
	if journal.Retry.Number < c.status.Delivery.Retry {
		isLost, journal = true, Journal{Retry: restoreRetry(s.Delegation, journal.Retry)}
	}
	c.envelope = address(s.Delegation, journal, s.Related, s.Agent.NamesContexts)
	hasLostTask := journal.Attempt == nil && journal.FoundAt != "" && c.status.TaskID == ""
	if hasLostTask || (isLost && (wasAttempted(s.Delegation) || err != nil)) {
		journal.Attempt = restoreAttempt(s.Delegation, c.envelope)
		journal.Attempt.Number = max(journal.Attempt.Number, journal.Retry.EarlierAttempts+1)
	}
	c.journal, c.retry, c.attempt, c.sentID = journal, journal.Retry, journal.Attempt, c.envelope.MessageID
	if c.attempt != nil && c.status.TaskID == "" {
		if p := c.checkIDs(); p != nil {
			c.distrustJournal(p)
		}
	}
	return c, err
}

// IsOver reports whether nothing more will happen, unless a person requests a retry.
func IsOver(d *v1alpha1.Delegation) bool { return d.Status.IsFinished() && !IsRetryPending(d) }

// IsSettled reports whether the Delegation is over, and no duplicate task is left to cancel.
func IsSettled(d *v1alpha1.Delegation) bool { return IsOver(d) && !hasUncanceledDuplicates(&d.Status) }

func hasUncanceledDuplicates(s *v1alpha1.DelegationStatus) bool {
	return slices.ContainsFunc(s.Delivery.Duplicates, func(t v1alpha1.DuplicateTask) bool { return t.Cancellation == "" })
}

// sendFirst makes the first attempt of the job or of a retry, unless something speaks against it. What ends the message
// for good is checked first, then what it has to wait for.
func (c *decision) sendFirst() Step {
	if p := c.checkIDs(); p != nil {
		return c.hold(p, Wait{})
	}
	if p, until := c.checkMessageID(); p != nil || !until.IsZero() {
		return c.holdOrWait(p, until)
	}
	if p := c.checkContextID(); p != nil {
		return c.hold(p, Wait{})
	}
	if c.spec.Cancel {
		return c.cancelUnsent()
	}
	if c.hasPassed(c.deliveryDeadline()) {
		return c.endUnsent()
	}
	return c.sendWhenReady()
}

// ReportWaitAfter is how long a message may wait for its turn, or for its response, without a status that says so.
// Reporting each short wait would add a write to every Delegation of a batch.
const ReportWaitAfter = 30 * time.Second

// reportQueue replaces a step that needs a slot by the first status, if the Delegation has waited long for that slot.
func (c *decision) reportQueue(step Step) Step {
	_, isCall := step.(Call)
	_, isBuild := step.(BuildMessage)
	due := c.QueuedSince.Add(ReportWaitAfter)
	switch {
	case c.QueuedSince.IsZero() || c.status.Phase != "" || (!isCall && !isBuild):
		return step
	case c.Now.Before(due):
		return until(step, due)
	}
	return c.hold(c.explain(textQueued), step)
}

// DescribeHeldResponse returns the status of a Delegation whose attempt has had no response for ReportWaitAfter, and
// whether that is news. It is the status that another manager would write of that attempt, in other words.
func DescribeHeldResponse(s State) (_ Update, hasNews bool) {
	c, _ := newDecision(s)
	isOnRecord := c.status.Delivery.State == v1alpha1.DeliveryOpen || c.status.Delivery.State == v1alpha1.DeliveryAccepted
	if c.attempt == nil || isOnRecord || c.status.IsFinished() || c.isJournalAhead() {
		return Update{}, false
	}
	p := c.explain(textHeldResponse, "time", c.attempt.Deadline.UTC().Format(time.RFC3339))
	u, hasNews := c.noteAttempt(p, nil).(Update)
	return u, hasNews
}

// sendWhenReady makes the first attempt when nothing is left to wait for. The lookup comes as early as it can.
func (c *decision) sendWhenReady() Step {
	isExpired := c.hasPassed(c.notAfter())
	if isExpired && !c.mayHaveArrivedUnseen() {
		return c.hold(c.checkExpiry(), Wait{})
	}
	if p := c.checkAgent(); p != nil && p.Transient && c.status.Phase != "" {
		// Each edit of the RemoteAgent would otherwise clear Stalled, and write to every job in its queue.
		wait := c.waitForDeadline()
		wait.IsQueued = c.status.Reason() == v1alpha1.ReasonQueued
		return wait
	}
	if p := c.checkAgent(); p != nil {
		return c.hold(p, c.waitForDeadline())
	}
	if p := c.checkSuspend(); p != nil && !isExpired {
		return c.hold(p, c.waitForDeadline())
	}
	if step := c.queueBeforeLookup(); step != nil && !isExpired {
		return step
	}
	if step := c.awaitLookups(); step != nil { // an old manifest finds its task, even if its inputs are gone
		return step
	}
	if p := firstProblem(c.checkTargets, c.checkExpiry); p != nil {
		return c.hold(p, c.waitForDeadline())
	}
	if c.Body.IsMissing {
		return c.buildMessage()
	}
	if p := firstProblem(c.checkBody, c.checkFourEyes); p != nil {
		return c.hold(p, c.waitForDeadline())
	}
	if step := cmp.Or(c.awaitAuthorPolicy(), c.claimQuestion()); step != nil {
		return step
	}
	return c.planAttempt(c.retry.EarlierAttempts+1, c.Now)
}

func (c *decision) buildMessage() Step { return BuildMessage{Until: c.waitForDeadline().Until} }

// deliver goes on with a message that was attempted and has no task.
func (c *decision) deliver() Step {
	mayNeedCopy := !c.isUnsent() && !c.isWithdrawn() && (c.Now.Before(c.lastCopyTime()) || c.isCopyInvited())
	if mayNeedCopy && c.Body.IsMissing {
		return c.buildMessage() // the way to recover depends on whether the body is still the same
	}
	if step := c.recordOutcome(); step != nil {
		return step
	}
	switch done := c.journal.Resolution; {
	case done != nil && !isSameResolution(done, c.status.Delivery.Resolution):
		return c.restoreDecision()
	case c.status.Phase == v1alpha1.PhaseUnknown:
		return c.awaitDecision()
	case c.allFailed(c.attempt.Number):
		return c.sendAfterFailure()
	case c.isResendWanted() && !c.isWithdrawn():
		return c.sendRequestedCopy()
	default:
		return c.recover()
	}
}

// sendAfterFailure sends a message again whose attempts are all on record as failed.
func (c *decision) sendAfterFailure() Step {
	switch {
	case c.spec.Cancel:
		return c.cancelUnsent()
	case c.hasPassed(c.deliveryDeadline()):
		return c.endUnsent()
	case c.hasPassed(c.notAfter()):
		return c.endAfterLookup(c.checkExpiry())
	case c.hasError(wire.CodeWrongEndpoint) && !c.isResendWanted():
		if step := c.awaitCorrection(); step != nil {
			return step
		}
	}
	if step := c.awaitLookups(); step != nil {
		return step
	}
	if step := c.claimQuestion(); step != nil { // the question may have another reply by now
		return step
	}
	return c.sendNextAttempt()
}

// recover finds out whether the agent has the message, by the best means that its contract gives.
func (c *decision) recover() Step {
	switch {
	case c.hasPassed(c.deliveryDeadline()) && !c.Now.Before(c.attempt.Deadline):
		return cmp.Or(c.lookUpOnce(c.listRecoveryCalls()), c.endRecovery())
	case c.isCopyInvited() && c.checkCopy() == nil:
		return c.sendNextAttempt()
	case c.Agent.Problem != nil:
		return c.holdAttempt(c.Agent.Problem)
	case c.canSendCopy() && c.checkCopy() == nil:
		return c.sendNextAttempt()
	case c.envelope.TaskID != "":
		return c.pollContinuedTask()
	case !c.canLookUp():
		return c.endRecoveryAfterDeadline()
	default:
		return c.lookUp()
	}
}

// isWithdrawn reports whether a person has canceled or deleted the message, or the job that it replies to. From then
// on only lookups and cancellations leave: a copy would deliver a message that has never arrived.
func (c *decision) isWithdrawn() bool {
	job := c.Related.Job
	return isStopped(c.Delegation) || (c.spec.Continues != nil && (job == nil || isStopped(job)))
}

// canSendCopy reports whether the endpoint of the open attempt still deduplicates it when a copy ends. An agent that
// refused a copy, or lost track of it, gets a lookup instead. So does a message that must not arrive any more.
func (c *decision) canSendCopy() bool {
	if c.hasError(wire.CodeCopyRefused) || c.hasError(wire.CodeCopyUnresolved) {
		return false
	}
	return c.mayRepeat() && c.Now.Before(c.lastCopyTime())
}

// isCopyInvited reports whether an agent that promised nothing has just asked for the same message again.
func (c *decision) isCopyInvited() bool {
	return c.hasError(wire.CodeInProgress) && c.mayRepeat() && c.attempt.Contract.DeduplicatedUntil.IsZero() &&
		c.Now.Before(c.attempt.Deadline.Add(maxRetryAfter+time.Minute))
}

func (c *decision) mayRepeat() bool {
	return !c.isWithdrawn() && !c.asksOtherQuestion() && c.canEncode() && c.wentToEndpoint()
}

// lastCopyTime is the latest time to begin a copy, by the contract of the attempt and by today's; zero for never.
func (c *decision) lastCopyTime() time.Time {
	then := c.attempt.Contract
	if then.DeduplicatedUntil.IsZero() || !c.Agent.Deduplicates || then.Caller != c.Agent.Caller {
		return time.Time{}
	}
	return earliest(then.DeduplicatedUntil, then.Since.Add(c.Agent.Retention)).Add(-c.Agent.AttemptTimeout)
}

// provesAbsence reports whether a lookup that didn't find the message proves that no attempt has arrived, by the
// contract of the attempt and by today's.
func (c *decision) provesAbsence(r *Result) bool {
	then := c.attempt.Contract
	return c.Agent.Lookup == v1alpha1.LookupAuthoritative && r.Code != wire.CodeHistoryMissing && c.wentToEndpoint() &&
		r.At.Before(then.ListedUntil) && r.At.Before(then.Since.Add(c.Agent.LookupRetention)) &&
		then.Caller == c.Agent.Caller && c.journal.End == nil
}

// sendNextAttempt sends the message of the earlier attempts once more, when it is time.
func (c *decision) sendNextAttempt() Step {
	if c.hasPassed(c.deliveryDeadline()) && !c.isResendWanted() {
		return c.endRecoveryAfterDeadline()
	}
	if p := firstProblem(c.checkEncoding, c.checkAgent); p != nil {
		return c.holdAttempt(p)
	}
	due := c.nextAttempt()
	switch {
	case c.Now.Before(due) && c.isUnsent():
		return Wait{Until: c.capAtDeadline(due)}
	case c.Body.IsMissing:
		return c.buildMessage()
	}
	switch p := firstProblem(c.checkCopy, c.checkFourEyes); {
	case p != nil:
		return c.holdAttempt(p)
	case c.Now.Before(due) && c.hasError(wire.CodeInProgress):
		return Wait{Until: c.capAtDeadline(due)}
	case c.Now.Before(due):
		return c.noteRecovery(Wait{Until: c.capAtDeadline(due)})
	}
	if job := c.Related.Job; job != nil && !c.allFailed(c.attempt.Number) && job.Status.OpenQuestion() != nil &&
		c.checkClaim() != nil {
		return c.withholdCopy() // a reply that was created with a journal has never claimed its question
	}
	if step := cmp.Or(c.awaitAuthorPolicy(), c.verifyQuestion()); step != nil {
		return step
	}
	return c.planAttempt(c.attempt.Number+1, c.attempt.First)
}

// nextAttempt is when the message may be sent again. An attempt of another process, or of one that crashed, is given as
// long as the backoff says, so that replicas don't respond to each other's attempts with more of them.
func (c *decision) nextAttempt() time.Time {
	hasRecord := c.status.Attempts >= c.attempt.Number
	isCorrected := c.Agent.Credentials != c.attempt.Credentials || (!c.wentTo(&c.Agent) && c.allFailed(c.attempt.Number))
	if hasRecord && isCorrected {
		return c.Now
	}
	if !hasRecord || c.status.Delivery.NextAttemptTime == nil {
		return earliest(c.attempt.Started.Add(c.backoff(2*firstBackoff, maxBackoff)), c.attempt.Deadline)
	}
	return c.status.Delivery.NextAttemptTime.Time
}

// planAttempt returns the call for attempt n.
func (c *decision) planAttempt(n int32, first time.Time) Step {
	r := c.Calls[CallKey{Operation: SendMessage}]
	if r != nil && r.Attempt.Number == n && r.Code == wire.CodeJournalWriteFailed {
		if retry := r.At.Add(journalRetry); c.Now.Before(retry) {
			p, isFirst := c.explain(textJournalFailed, "detail", r.Detail), r.Since.Equal(r.At)
			if r.AreAnnotationsFull {
				p = c.explain(textAnnotationsFull)
			}
			switch {
			case isFirst: // the API server may have written the attempt, so a write of the status would conflict
				return Wait{Until: retry}
			case c.attempt == nil:
				return c.hold(p, Wait{Until: retry})
			}
			return until(c.holdAttempt(p), retry)
		}
	}
	if step := c.awaitContext(); step != nil {
		return step
	}
	if step := c.awaitPlace(); step != nil {
		return step
	}
	return c.describeAttempt(n, first)
}

func (c *decision) describeAttempt(n int32, first time.Time) Call {
	a := Attempt{
		Number: n, Holder: c.Self, Object: c.Delegation.UID, First: first, Contract: c.readContract(),
		Body: c.Body.Digest, Inputs: c.Body.Inputs, Encoding: c.envelope.Encoding,
		Endpoint: c.Agent.Endpoint, Version: c.Agent.Version, Credentials: c.Agent.Credentials,
		Context: &c.envelope.ContextID, Task: c.envelope.TaskID, References: c.envelope.References,
		Session: c.sessionToRecord(),
	}
	switch job, last := c.Related.Job, c.attempt; {
	case last != nil:
		a.Object, a.Before, a.Question, a.After = last.Object, last.Before, last.Question, last.After
		if !c.isUnsent() {
			a.Contract, a.Elsewhere = last.Contract, !c.wentToEndpoint() || c.hasError(wire.CodeForeignTask)
			if !maps.Equal(a.Inputs, last.Inputs) {
				a.Inputs = nil
			}
		}
	case job != nil:
		asked := job.Status.OpenQuestion().Fingerprint
		a.Question, a.After = asked.Message, asked.LastUserMessageID
		// If the agent counts in seconds, the next question could have the same time.
		if at := job.Status.StateTime; at != nil && (at.Nanosecond() != 0 || c.Now.Sub(at.Time) > maxClockSkew) {
			a.Before = &at.Time
		}
	}
	return Call{
		Operation: SendMessage, Attempt: a, Retry: c.retry, Resolution: c.status.Delivery.Resolution,
		Envelope: c.envelope, NeedsHistory: c.mayGetEarlierTask(), NeedsFreeContext: c.needsFreeContext(),
		Timeout: c.Agent.AttemptTimeout, Until: c.sendUntil(),
	}
}

// readContract returns what the agent promises about an attempt that begins now.
func (c *decision) readContract() Contract {
	contract := Contract{Since: c.Now.UTC(), Caller: c.Agent.Caller}
	if c.Agent.Deduplicates {
		contract.DeduplicatedUntil = contract.Since.Add(c.Agent.Retention)
	}
	if c.Agent.Lookup == v1alpha1.LookupAuthoritative {
		contract.ListedUntil = contract.Since.Add(c.Agent.LookupRetention)
	}
	return contract
}

// sendUntil is when the right to make the next attempt ends; zero for never, as after a person's decision.
func (c *decision) sendUntil() time.Time {
	end := c.deliveryDeadline()
	switch {
	case c.hasPassed(end):
		return time.Time{}
	case c.isUnsent() || !c.canSendCopy():
		return earliest(end, c.notAfter())
	}
	return earliest(end, c.lastCopyTime())
}

// lookUp looks for the message among the agent's tasks.
func (c *decision) lookUp() Step {
	call := c.lookupCall()
	r := c.Calls[call.Key()]
	settled := c.attempt.Deadline.Add(c.Agent.Settle)
	switch {
	case r == nil:
		return c.beginLookup(call)
	case r.Outcome == wire.Refused: // the agent doesn't list tasks, and another lookup can't help
		return c.endRecoveryAfterDeadline()
	case r.Outcome == wire.Absent && !r.Started.Before(settled):
		if c.provesAbsence(r) {
			return c.recordNotFound("the agent's tasks don't show the message, and its owner promised that they would")
		}
		return c.endRecovery()
	}
	return c.lookUpAgain(r, settled, call)
}

// pollContinuedTask looks for a reply in the history of its task, which tells more than a lookup.
func (c *decision) pollContinuedTask() Step {
	call := Call{Operation: GetTask, TaskID: c.envelope.TaskID, Until: c.capAtDeadline(time.Time{})}
	r := c.Calls[call.Key()]
	settled := c.attempt.Deadline.Add(c.Agent.Settle)
	switch {
	case r == nil:
		return c.beginLookup(call)
	case r.isConclusive() && !r.Started.Before(settled):
		if r.Task == nil && r.Outcome == wire.Accepted {
			return call // the task is kept for one pass only
		}
		if r.Task != nil && c.provesAbsence(r) && !c.hasError(wire.CodeForeignTask) && c.lacksMessage(r.Task) {
			return c.recordNotFound(
				"the task still asks the question that it asked before the attempt, and its history doesn't have the message")
		}
		return c.endRecovery()
	}
	return c.lookUpAgain(r, settled, call)
}

// beginLookup returns the first lookup of this process. If another process has found that only a person can make calls
// succeed, the status says so until the lookup shows otherwise. So a restart doesn't clear Stalled for a moment.
func (c *decision) beginLookup(call Call) Step {
	reason := c.status.Reason()
	isDenied := reason == v1alpha1.ReasonAuthenticationFailed || reason == v1alpha1.ReasonEgressDenied
	if isDenied && c.status.Attempts >= c.attempt.Number {
		return call
	}
	return c.noteRecovery(call)
}

// lacksMessage reports whether a task shows no sign of the message. That is proof only by contract, since an agent may
// work on a reply for long before it changes the task.
func (c *decision) lacksMessage(t *wire.Task) bool {
	isSameQuestion := c.attempt.Before != nil && t.Timestamp.Truncate(time.Microsecond).Equal(*c.attempt.Before)
	return t.State.Interrupted() && isSameQuestion && len(t.History) > 0 &&
		!slices.Contains(t.History, c.envelope.MessageID) && !slices.Contains(t.Cited, c.envelope.MessageID)
}

// lookUpAgain repeats a lookup: often at first, rarely later, and once more when the outcome has settled.
func (c *decision) lookUpAgain(r *Result, settled time.Time, call Call) Step {
	next := r.At.Add(lookupInterval(r.At.Sub(c.attempt.Started)))
	if r.isConclusive() && next.After(settled) {
		next = settled
	}
	if !c.Now.Before(next) {
		return call
	}
	wait := Wait{Until: c.capAtDeadline(next)}
	switch {
	case r.isOld && c.status.Attempts >= c.attempt.Number:
		return wait
	case r.isConclusive():
		return c.noteRecovery(wait)
	}
	attempt := fmt.Sprint(c.attempt.Number)
	p := c.explain(textLookupFailed, "attempt", attempt, "how", c.describeRecovery(), "code", r.Code)
	return c.noteAttempt(c.explainFailedCall(r, p), wait)
}

func lookupInterval(since time.Duration) time.Duration {
	return min(max(since/2, minLookupInterval), maxLookupInterval)
}

// endRecoveryAfterDeadline ends the recovery when no process can be sending the attempt any more.
func (c *decision) endRecoveryAfterDeadline() Step {
	if end := c.attemptEnd(); c.Now.Before(end) {
		return c.noteRecovery(Wait{Until: end})
	}
	return c.endRecovery()
}

// attemptEnd is when the latest attempt can't be on its way any more. This process decides only after its own call has
// ended, so then a long attemptTimeout is no reason to wait.
func (c *decision) attemptEnd() time.Time {
	if c.attempt.Holder == c.Self {
		return earliest(c.attempt.Deadline, c.attempt.Started.Add(ReportWaitAfter))
	}
	return c.attempt.Deadline
}

// endRecovery makes a message Unknown: the agent may have it, and nothing more can be found out now. With onUnknown:
// Resend the owner of the Delegation accepts a second task instead.
func (c *decision) endRecovery() Step {
	isWanted := !c.isWithdrawn() && !c.hasPassed(c.deliveryDeadline())
	// A copy is still safe when a newer manager runs, or when the inputs are as they were.
	p := firstProblem(c.checkEncoding, c.checkCopy)
	if p != nil && isWanted && c.wentToEndpoint() && c.Now.Before(c.lastCopyTime()) {
		return until(c.holdAttempt(p), c.lastCopyTime())
	}
	if c.journal.End != nil {
		return c.restoreEnd()
	}
	if isWanted && c.resendsUnknown() && c.countAttempts() <= maxResends {
		if due := c.attempt.Started.Add(c.backoff(2*firstBackoff, maxBackoff)); c.Now.Before(due) {
			return c.noteRecovery(Wait{Until: c.capAtDeadline(due)})
		}
		return c.sendRequestedCopy()
	}
	return c.recordUnknown(textUnknown)
}

// resendsUnknown reports whether onUnknown: Resend applies. A backup doesn't show what happened after it, so a restored
// attempt has most likely arrived. A message whose task was once found certainly has.
func (c *decision) resendsUnknown() bool {
	return c.spec.OnUnknown == v1alpha1.UnknownResend && !c.attempt.isRestoredIn(c.Delegation) && c.journal.FoundAt == ""
}

func (c *decision) recordUnknown(t text) Step {
	s := c.newDraft()
	c.copyJournal(s)
	s.Delivery.State = v1alpha1.DeliveryOpen
	s.report(c.explain(t, "message", c.envelope.MessageID, "evidence", c.describeEvidence()+c.describeLastError()))
	return c.update(s, Wait{})
}

// describeLastError returns a further sentence about the end of the latest attempt, if that is on record. Some agents
// report a failure of their model only in that way.
func (c *decision) describeLastError() string {
	switch last := c.status.Delivery.LastError; {
	case last.Code == wire.CodeTimeout:
		return c.fill(". The agent didn't respond within spec.delivery.attemptTimeout. " +
			"If it responds only when its work is done, raise that for later messages: " + editAgentCommand)
	case last.Message != "":
		return ". The last attempt ended with: " + strings.TrimSuffix(last.Message, ".")
	}
	return ""
}

// describeEvidence says what the search for a message saw.
func (c *decision) describeEvidence() string {
	r := cmp.Or(c.lookupResult(), c.Calls[CallKey{GetTask, c.envelope.TaskID}])
	switch {
	case differs(c.attempt.Endpoint, c.Agent.Endpoint):
		return "the attempt went to another endpoint than the RemoteAgent names now"
	case r == nil && !c.canLookUp():
		return "its contract has no task lookup"
	case r == nil:
		return "its tasks weren't searched"
	case r.Code == wire.CodeLookupUnsupported:
		return "it refuses to list its tasks (if it lists them only to known callers, " +
			"set spec.authentication of the RemoteAgent; otherwise dedup-proxy prevents this for later messages)"
	case r.Operation == ListTasks && r.Outcome == wire.Absent:
		return r.Detail
	case r.Outcome == wire.Accepted:
		return "the task's history doesn't show the message"
	}
	return "the last search failed with " + r.Code
}

// endUnsent ends a message at its deadline.
func (c *decision) endUnsent() Step {
	p := c.explain(textDeadline, "deadline", c.spec.DeliveryDeadline.Duration.String())
	return c.endAfterLookup(c.explainUndelivered(p))
}

// cancelUnsent ends a message that was canceled before the agent accepted it.
func (c *decision) cancelUnsent() Step {
	if c.attempt == nil && c.mayExistAlready() {
		return c.endAfterLookup(c.explain(textCanceledUnclear))
	}
	return c.endAfterLookup(c.explain(textCanceled))
}

// endAfterLookup ends a message that the agent doesn't have, as far as the records show. If the agent can be asked now,
// it is asked first.
func (c *decision) endAfterLookup(p *Problem) Step {
	return cmp.Or(c.lookUpOnce(c.listLookups()), c.hold(p, Wait{}))
}

// finish is the step for a finished Delegation. Only its times to live and its deletion are left.
func (c *decision) finish() Step {
	if c.Delegation.DeletionTimestamp != nil {
		switch {
		case !slices.Contains(c.Delegation.Finalizers, v1alpha1.DeliveryFinalizer):
			return Wait{}
		case c.status.Delivery.State == v1alpha1.DeliveryOpen:
			return c.releaseAsOrphan("its outcome isn't known")
		}
		return c.release()
	}
	deletion := c.expiry(c.spec.TTLSecondsAfterFinished)
	if c.hasPassed(deletion) {
		return Delete{}
	}
	if step := c.expireResults(); step != nil {
		return step
	}
	if c.status.ObservedGeneration == c.Delegation.Generation {
		return Wait{Until: earliest(deletion, c.resultsExpiry())}
	}
	s := c.newDraft()
	s.ObservedGeneration = c.Delegation.Generation
	for i := range s.Conditions { // kubectl wait ignores a condition of an earlier generation
		s.Conditions[i].ObservedGeneration = s.ObservedGeneration
	}
	return Update{Status: s.DelegationStatus, Event: c.describeRefusedRequest()}
}

// settleDeletion ends what may have been started at the agent and releases the Delegation, within releaseAfter.
func (c *decision) settleDeletion() Step {
	limit := c.releaseTime()
	isLate := !c.Now.Before(limit)
	if step := c.recordOutcome(); step != nil {
		return step
	}
	switch {
	case !slices.Contains(c.Delegation.Finalizers, v1alpha1.DeliveryFinalizer):
		return Wait{}
	case c.status.State.Terminal(), c.status.TaskID == "" && c.isUnsent():
		return c.release()
	case c.spec.Continues != nil:
		return c.withdrawReply(limit)
	case c.spec.DeletionPolicy == v1alpha1.DeletionOrphan:
		// A successor with the same messageId and another body must not overtake an attempt.
		if c.status.TaskID == "" && c.Now.Before(c.attempt.Deadline) && !isLate {
			return Wait{Until: earliest(c.attempt.Deadline, limit)}
		}
		return c.releaseAsOrphan("spec.deletionPolicy is Orphan")
	case c.hasTaskOfOther():
		return c.release()
	case isLate:
		return c.releaseAsOrphan(fmt.Sprintf("the agent couldn't be asked to cancel it within %s", releaseAfter))
	case c.status.TaskID != "":
		return c.cancelDeleted(limit)
	case c.status.Phase == v1alpha1.PhaseUnknown:
		return c.releaseAsOrphan("its outcome isn't known")
	}
	return until(c.recover(), limit)
}

// releaseTime is when a deletion stops waiting for the agent; zero without a deletion. Time during which no manager has
// called the agent doesn't count.
func (c *decision) releaseTime() time.Time {
	if c.Delegation.DeletionTimestamp == nil {
		return time.Time{}
	}
	return latest(c.Delegation.DeletionTimestamp.Time, c.DeletionSeen).Add(releaseAfter)
}

// withdrawReply keeps a deleted reply until its outcome is known. Its claim lasts as long as it exists, and without the
// claim another reply could go to the same question. It cancels nothing, since the task belongs to the job.
func (c *decision) withdrawReply(limit time.Time) Step {
	switch {
	case !c.Now.Before(limit):
		return c.releaseAsOrphan(fmt.Sprintf("its outcome wasn't found out within %s", releaseAfter))
	case c.status.Phase == v1alpha1.PhaseUnknown:
		return c.releaseAsOrphan("its outcome isn't known")
	}
	return until(c.recover(), limit)
}

// hasTaskOfOther reports whether another Delegation, which was sent first, has the same task: some agents take a
// message into the task that is in progress in its context. That Delegation cancels the task when it is deleted.
func (c *decision) hasTaskOfOther() bool {
	return slices.ContainsFunc(c.Related.SameTask, func(other *v1alpha1.Delegation) bool {
		isOtherOlder := !firstSent(c.Delegation).Before(firstSent(other))
		return isOtherOlder && other.DeletionTimestamp == nil && !IsOver(other)
	})
}

// firstSent is when the first attempt was journalled. Without a journal the message is as old as its Delegation.
func firstSent(d *v1alpha1.Delegation) time.Time {
	if journal, _ := ReadJournal(d); journal.Attempt != nil {
		return journal.Attempt.First
	}
	return d.CreationTimestamp.Time
}

// cancelDeleted asks the agent to cancel the task of a deleted Delegation until it responds.
func (c *decision) cancelDeleted(limit time.Time) Step {
	call := Call{Operation: CancelTask, TaskID: c.status.TaskID, Until: limit}
	r, p := c.Calls[call.Key()], c.Agent.Problem
	switch {
	case p != nil && p.Transient:
		return Wait{Until: limit}
	case p != nil:
		p = &Problem{Reason: p.Reason, Message: "the task can't be canceled: " + p.Message}
		return c.reportTask(p, Wait{Until: limit})
	case r == nil:
		return call
	case r.Outcome == wire.Absent && c.hasTaskElsewhere():
		return c.releaseAsOrphan("the RemoteAgent names another endpoint now")
	case r.isResponse():
		return c.release()
	case !c.Now.Before(nextCancelTime(r)):
		return call
	case r.IsErrorResponse():
		return c.reportTask(c.explainFailedCancel(r), Wait{Until: earliest(nextCancelTime(r), limit)})
	}
	p = c.explain(textCantCancel, "task", c.status.TaskID, "code", r.Code, "until", limit.UTC().Format(time.RFC3339))
	return c.reportTask(c.explainFailedCall(r, p), Wait{Until: earliest(nextCancelTime(r), limit)})
}

// release lets a Delegation go, but not before the agent was asked to cancel its duplicate tasks.
func (c *decision) release() Step {
	if c.nextDuplicateCancel().IsZero() {
		return Release{}
	}
	return Wait{Until: earliest(c.nextDuplicateCancel(), c.releaseTime())}
}

// releaseAsOrphan lets a Delegation go whose message or task may live on at the agent, and names it in an event.
func (c *decision) releaseAsOrphan(why string) Step {
	what := "message " + c.envelope.MessageID
	if c.status.TaskID != "" {
		what = fmt.Sprintf("task %s of message %s", c.status.TaskID, c.envelope.MessageID)
	}
	return Release{Event: &Event{IsWarning: true, Reason: "Orphaned", Message: what + " may live on at the agent: " + why}}
}

// until makes a wait end at a limit.
func until(s Step, limit time.Time) Step {
	switch step := s.(type) {
	case Wait:
		step.Until = earliest(step.Until, limit)
		return step
	case Call:
		step.Until = earliest(step.Until, limit)
		return step
	case BuildMessage:
		step.Until = earliest(step.Until, limit)
		return step
	}
	return s
}

// earliest returns the earliest of the times that aren't zero.
func earliest(times ...time.Time) time.Time {
	var first time.Time
	for _, t := range times {
		if !t.IsZero() && (first.IsZero() || t.Before(first)) {
			first = t
		}
	}
	return first
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

// countAttempts returns how many attempts the latest retry has made.
func (c *decision) countAttempts() int32 { return c.attempt.Number - c.retry.EarlierAttempts }

// backoff returns first·2^(n-1) for attempt n, at most limit, spread by ±20 % so that messages that failed together
// aren't repeated together. The spread is made of the message and the attempt, which keeps the decision repeatable.
func (c *decision) backoff(first, limit time.Duration) time.Duration {
	d := first
	for i := int32(1); i < c.countAttempts() && d < limit; i++ {
		d *= 2
	}
	d = min(d, limit)
	h := fnv.New32a()
	_, _ = fmt.Fprintf(h, "%s/%d", c.envelope.MessageID, c.attempt.Number)
	return d*4/5 + d*2/5*time.Duration(h.Sum32()%1024)/1024
}

// deliveryDeadline is when the operator stops trying to deliver the message; zero for never.
func (c *decision) deliveryDeadline() time.Time {
	if c.spec.DeliveryDeadline.Duration <= 0 {
		return time.Time{}
	}
	return c.journal.deliveryStart(c.Delegation).Add(c.spec.DeliveryDeadline.Duration)
}

// DeliveryStart returns when the delivery of d's latest message began: at the creation, or with the latest retry. A
// restored Delegation is younger than its attempts, and then they count.
func DeliveryStart(d *v1alpha1.Delegation) time.Time {
	journal, _ := ReadJournal(d)
	journal.Retry = restoreRetry(d, journal.Retry)
	return journal.deliveryStart(d)
}

func (j Journal) deliveryStart(d *v1alpha1.Delegation) time.Time {
	start := cmp.Or(j.Retry.Started, d.CreationTimestamp.Time)
	if j.Attempt != nil {
		return earliest(start, j.Attempt.First)
	}
	return start
}

// hasPassed reports whether a time is now or earlier. The zero time never passes.
func (c *decision) hasPassed(t time.Time) bool { return !t.IsZero() && !c.Now.Before(t) }

// capAtDeadline returns the earlier of a time and the delivery deadline, unless that has passed.
func (c *decision) capAtDeadline(t time.Time) time.Time {
	if end := c.deliveryDeadline(); !c.hasPassed(end) {
		return earliest(t, end)
	}
	return t
}

// waitForDeadline waits until a message that is held back can't be sent any more.
func (c *decision) waitForDeadline() Wait {
	end := c.capAtDeadline(time.Time{})
	if notAfter := c.notAfter(); notAfter.After(c.Now) {
		end = earliest(end, notAfter)
	}
	return Wait{Until: end}
}

// stampTime cuts t to seconds, as the API server does. With a finer time each pass would see a change and write.
func stampTime(t time.Time) *metav1.Time {
	if t.IsZero() {
		return nil
	}
	return &metav1.Time{Time: t.Truncate(time.Second)}
}
