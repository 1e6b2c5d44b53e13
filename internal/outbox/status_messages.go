// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// This file is the catalog of condition messages. The first sentence of each becomes status.summary, and its opening
// phrase becomes status.cause; see conditions.Cause. A message may name a field to change, but contains no command: it
// can quote the agent, whose commands would look like the operator's. Package state derives commands.

// Phrases that several messages share.
const (
	// questionPrefix begins the message of a job that needs a reply.
	questionPrefix = "the agent asks question "

	// timeoutAdvice follows an attempt that has timed out.
	timeoutAdvice = "The agent didn't respond within spec.delivery.attemptTimeout. Raise that if it needs longer"

	// slowTimeoutAdvice replaces timeoutAdvice if a higher attemptTimeout wouldn't have helped.
	slowTimeoutAdvice = "The agent didn't respond within an hour, or before spec.deliveryDeadline"

	// checkAgentAdvice follows a call that didn't reach the agent.
	checkAgentAdvice = "Check that the agent is running and its URL is correct"

	// withNewID is the advice for a messageId whose message was different, or whose task was canceled.
	withNewID = "To send this message as new work, recreate this Delegation with a different messageId"

	// repeatWarning replaces withNewID if the messageId may have been used for the same message.
	repeatWarning = "If the message is the same, sending it again repeats the work. " +
		"A different message needs a different messageId"

	// alreadySent wraps the message of a problem that keeps a job from continuing from a receipt.
	alreadySent = "already sent by a deleted job, and waiting to continue: {problem}"

	// credentialsAdvice follows a request for credentials, since anyone who can read a Delegation can read its text.
	credentialsAdvice = "Take the credentials from a Secret, with valueFrom.secretKeyRef"

	// recordedOutcome is the message for an outcome that comes from a receipt.
	recordedOutcome = "already sent: the messageId's receipt records the outcome {phase}"

	// inOtherContext is the advice for a message whose context may never become free.
	inOtherContext = "A new Delegation can use a different context"
)

// Templates for messages that were never sent, or never accepted.
var (
	textCanceled = newText(v1alpha1.ReasonCanceled, v1alpha1.PhaseCanceled,
		"canceled before the agent accepted the message")

	textCanceledUnclear = newText(v1alpha1.ReasonCanceled, v1alpha1.PhaseCanceled,
		"canceled before this Delegation sent the message. "+
			"The agent may have received it from an earlier Delegation, so check the agent before you recreate this one")

	textCanceledRetry = newText(v1alpha1.ReasonCanceled, v1alpha1.PhaseCanceled,
		"canceled before the retry of its failed task")

	textDeadline = newText(v1alpha1.ReasonUndelivered, v1alpha1.PhaseUndelivered,
		"delivery timed out: the agent did not accept the message within {deadline}")

	textExpired = newText(v1alpha1.ReasonUndelivered, v1alpha1.PhaseUndelivered,
		"expired: spec.notAfter passed before the agent accepted the message")

	textUndeliveredUnasked = newText(v1alpha1.ReasonUndelivered, v1alpha1.PhaseUndelivered,
		"{why}. The agent may have received it from an earlier Delegation, so a retry looks it up first")

	textEarlierDeliveryUnknown = newText(v1alpha1.ReasonEarlierDeliveryUnknown, v1alpha1.PhaseUndelivered,
		"{why}. An earlier Delegation with this messageId may have sent it, and the agent can't confirm that")

	textRetryScheduled = newText(v1alpha1.ReasonRetrying, v1alpha1.PhasePending,
		"waiting to retry: retry {number} of {limit} begins at {time}, because {failure}")

	textRetrying = newText(v1alpha1.ReasonRetrying, v1alpha1.PhasePending,
		"retry {number} has begun, with messageId {message}")

	textFindingRetry = newText(v1alpha1.ReasonRecovering, v1alpha1.PhasePending,
		"looking for a retry of task {task}, which didn't complete",
	).waitingFor(v1alpha1.WaitsForRetry)

	textOtherMessage = newText(v1alpha1.ReasonMessageIDInUse, v1alpha1.PhaseRejected,
		"messageId in use: task {task} has messageId {message} with {difference}, so its result belongs to another "+
			"message. "+withNewID)

	textMessageIDInUse = newText(v1alpha1.ReasonMessageIDInUse, v1alpha1.PhaseRejected,
		"messageId in use: Delegation {holder} uses messageId {id}. If its message is the same too, deleting it "+
			"cancels nothing. If this Delegation replaces it, as after a rename, recreate this one with the same "+
			"messageId when the other is gone, which doesn't repeat the work. A different message needs a different "+
			"messageId")

	textHolderLeavesNoReceipt = newText(v1alpha1.ReasonMessageIDInUse, v1alpha1.PhaseRejected,
		"messageId in use: Delegation {holder} uses messageId {id}, and leaves no receipt for this agentRef. "+
			repeatWarning)

	textHandover = newText(v1alpha1.ReasonWaitingForDelegation, v1alpha1.PhasePending,
		"waiting for the deletion of Delegation {holder}, which has already sent this messageId")

	textReceiptDiffers = newText(v1alpha1.ReasonMessageIDInUse, v1alpha1.PhaseRejected,
		"messageId in use: the deleted job {holder} used messageId {id} for a different message, or for inputs with "+
			"other names. "+withNewID+", which may repeat the earlier work")

	textReceiptUnusable = newText(v1alpha1.ReasonMessageIDInUse, v1alpha1.PhaseRejected,
		"messageId in use: the deleted job {holder} used messageId {id}, and this job can't continue from its "+
			"receipt. The message is the same, so sending it again repeats the work")

	textMessageIDInUseElsewhere = newText(v1alpha1.ReasonMessageIDInUse, v1alpha1.PhaseRejected,
		"messageId in use: a Delegation in another namespace uses messageId {id} at the same endpoint. "+
			repeatWarning)

	textContextIDInUse = newText(v1alpha1.ReasonRejected, v1alpha1.PhaseRejected,
		"contextId in use: another namespace uses contextId {id}. "+
			"Recreate this Delegation without a contextId, or with a different one")

	textOtherBody = newText(v1alpha1.ReasonMessageIDInUse, v1alpha1.PhaseRejected,
		"messageId in use: the agent knows messageId {message} with different content. "+withNewID)

	textMessageIDOfOthers = newText(v1alpha1.ReasonRejected, v1alpha1.PhaseRejected,
		"reserved messageId: {id} has another namespace's prefix, and the RemoteAgent is shared. Recreate this "+
			"Delegation with a different messageId, or without one")

	textContextIDOfOthers = newText(v1alpha1.ReasonRejected, v1alpha1.PhaseRejected,
		"reserved contextId: {id} is a version 8 UUID, which is reserved for the namespace that it was derived "+
			"from. Recreate this Delegation with a different contextId, or without one")

	textSuspended = newText(v1alpha1.ReasonSuspended, v1alpha1.PhasePending,
		"suspended: spec.suspend is holding the message back")

	textNoResponse = newText(v1alpha1.ReasonAgentUnreachable, v1alpha1.PhasePending,
		"{cause}: the agent isn't responding ({error}). The message will be sent when it responds. "+
			checkAgentAdvice)

	textLoginRedirect = newText(v1alpha1.ReasonAgentUnreachable, v1alpha1.PhasePending,
		"login redirect: calls to the agent are redirected, probably to a login page. The operator keeps trying. "+
			"Check the credentials of RemoteAgent {agent}")

	textCantAsk = newText(v1alpha1.ReasonAgentUnreachable, v1alpha1.PhasePending,
		"{cause}: the agent's tasks can't be read ({error}). One of them may already have the message or hold its "+
			"context. The operator keeps trying")

	textCanNeverAsk = newText(v1alpha1.ReasonAgentError, v1alpha1.PhasePending,
		"lookups keep failing: the message's task couldn't be read for five minutes ({error}). "+
			"The operator keeps trying")

	textCanNeverList = newText(v1alpha1.ReasonAgentError, v1alpha1.PhasePending,
		"lookups keep failing: the agent has failed to list its tasks for five minutes: {error}. "+
			"The operator keeps trying. With spec.contract.taskLookup.mode: None, RemoteAgent {agent} sends messages "+
			"without a lookup, which repeats the work of any that the agent already has")

	textRateLimited = newText(v1alpha1.ReasonAgentBusy, v1alpha1.PhasePending,
		"rate limited: the agent is limiting requests ({error}). The operator will retry. "+
			"If this recurs, set spec.delivery.requestsPerMinute of RemoteAgent {agent} to the agent's limit")

	textCallLimit = newText(v1alpha1.ReasonAgentBusy, v1alpha1.PhasePending,
		"waiting for capacity. RemoteAgent {agent} is at its spec.delivery.maxInFlight or its rate limit, or this "+
			"namespace has too many or too large messages in flight",
	).waitingFor(v1alpha1.WaitsForCallSlot)

	textSendLimit = textCallLimit.waitingFor(v1alpha1.WaitsForAdmission)

	textQueuedInRestart = newText(v1alpha1.ReasonAgentBusy, v1alpha1.PhasePending,
		"agent restarting: it takes no new jobs while it finishes its tasks. The job stays queued",
	).waitingFor(v1alpha1.WaitsForAdmission)

	textQueuedInOutage = newText(v1alpha1.ReasonAgentUnreachable, v1alpha1.PhasePending,
		"agent not responding: the job is queued, and will be sent when it responds. "+checkAgentAdvice,
	).waitingFor(v1alpha1.WaitsForAdmission)

	textQueued = newText(v1alpha1.ReasonQueued, v1alpha1.PhasePending,
		"queued, because RemoteAgent {agent} has reached its spec.delivery.maxActiveTasks")

	textBreakerOpen = newText(v1alpha1.ReasonAgentFailing, v1alpha1.PhasePending,
		"the agent keeps failing, so the job is held back. The agent is returning server errors or has failed "+
			"several messages in a row. The operator tries one job every 1 to 15 minutes, and sends the rest when one "+
			"is accepted",
	).waitingFor(v1alpha1.WaitsForAdmission)

	textAgentSuspended = newText(v1alpha1.ReasonSuspended, v1alpha1.PhasePending,
		"agent suspended: spec.suspend of RemoteAgent {agent} is holding all jobs back")

	textJournalFailed = newText(v1alpha1.ReasonWriteRefused, v1alpha1.PhasePending,
		"the journal can't be written, so nothing is sent: {detail}")

	textAnnotationsFull = newText(v1alpha1.ReasonInvalidSpec, v1alpha1.PhasePending,
		"annotations too large: they leave no room for the journal, and nothing is sent without it. "+
			"Remove the annotation kubectl.kubernetes.io/last-applied-configuration, which is a copy of the "+
			"manifest. Large manifests need server-side apply, or their text in a ConfigMap")

	textWrongEndpoint = newText(v1alpha1.ReasonWrongEndpoint, v1alpha1.PhasePending,
		"wrong URL or protocol: the agent did not act on the message ({detail}). "+
			"To have it resent, correct the url or protocolVersion in the RemoteAgent's spec.interfaces")

	textWrongCrossNamespaceEndpoint = newText(v1alpha1.ReasonWrongEndpoint, v1alpha1.PhasePending,
		"wrong URL or protocol: the agent did not act on the message. "+
			"It will be resent once the owner of RemoteAgent {agent} in namespace {agentNamespace} corrects that")
)

// Templates for messages that depend on other Delegations.
var (
	textTargetIsReply = newText(v1alpha1.ReasonRejected, v1alpha1.PhaseRejected,
		"not a job: Delegation {target} in spec.continues is a reply, and only a job asks questions. "+
			"Recreate this Delegation with continues: {name: {job}}")

	textRefinesReply = newText(v1alpha1.ReasonRejected, v1alpha1.PhaseRejected,
		"not a job: Delegation {target} in spec.refines is a reply, and only a job has results. "+
			"Recreate this Delegation with refines: [{name: {job}}]")

	textDependencyFailed = newText(v1alpha1.ReasonDependencyFailed, v1alpha1.PhasePending,
		"dependency failed: waiting for a retry of Delegation {name}, which ended as {phase}")

	textNotFound = newText(v1alpha1.ReasonObjectNotFound, v1alpha1.PhasePending,
		"Delegation not found: {target} in spec.{field} doesn't exist, or is being deleted. Create it; the message "+
			"will be sent when it {event}")

	textNotFoundPerhapsSent = newText(v1alpha1.ReasonObjectNotFound, v1alpha1.PhasePending,
		"Delegation not found: {target} in spec.{field} doesn't exist, or is being deleted. If an earlier "+
			"Delegation had this messageId, as before a rebuild, the work may have been done. Create {target}. The "+
			"operator will then look the message up, and if it is new, send it when {target} {event}")

	textRefinesCanceled = newText(v1alpha1.ReasonRejected, v1alpha1.PhaseRejected,
		"dependency canceled: Delegation {target} in spec.refines can't be refined")

	textNoTask = newText(v1alpha1.ReasonRejected, v1alpha1.PhaseRejected,
		"dependency has no task: Delegation {target} ended without a task")

	textLostTask = newText(v1alpha1.ReasonRejected, v1alpha1.PhaseRejected,
		"dependency lost: Delegation {target} ended, and the result of its task {task} isn't known")

	textNotBound = newText(v1alpha1.ReasonWaitingForDelegation, v1alpha1.PhasePending,
		"waiting for Delegation {target} to find its task")

	textNotFinished = newText(v1alpha1.ReasonWaitingForDelegation, v1alpha1.PhasePending,
		"waiting for Delegation {target} to finish")

	textContextTaken = newText(v1alpha1.ReasonWaitingForContext, v1alpha1.PhasePending,
		"context busy: Delegation {other} is ahead in the same context. "+
			"The message will be sent when the other tasks there have finished, "+
			"because an agent could mistake it for a reply")

	textContextBusy = newText(v1alpha1.ReasonWaitingForContext, v1alpha1.PhasePending,
		"context busy: the agent has the unfinished task {task} in the same context, and could mistake the message "+
			"for a reply. The message waits until that task ends, although no Delegation is tracking it. "+
			inOtherContext)

	textContextHasQuestion = newText(v1alpha1.ReasonWaitingForContext, v1alpha1.PhasePending,
		"context busy: Delegation {other} has ended, but its question is still open at the agent, which could "+
			"mistake this message for the reply. "+inOtherContext)

	textOtherAgent = newText(v1alpha1.ReasonRejected, v1alpha1.PhaseRejected,
		"different agent: spec.agentRef differs from that of Delegation {target}. "+
			"Recreate this Delegation with agentRef: {{agentRef}}")

	textOtherContext = newText(v1alpha1.ReasonRejected, v1alpha1.PhaseRejected,
		"different context: spec.contextId is {given}, and the task of Delegation {target} is in {context}. "+
			"Recreate this Delegation without contextId")

	textTaskEnded = newText(v1alpha1.ReasonQuestionClosed, v1alpha1.PhaseRejected,
		"question closed: the task {state}, and accepts no more messages. "+
			"Create a Delegation with refines: [{name: {target}}] instead of continues")

	textOlderReply = newText(v1alpha1.ReasonWaitingForDelegation, v1alpha1.PhasePending,
		"Delegation {other} is an older reply to the same task and is sent first")

	textReplied = newText(v1alpha1.ReasonWaitingForDelegation, v1alpha1.PhasePending,
		"waiting for the outcome of reply {other}")

	textLostQuestion = newText(v1alpha1.ReasonQuestionClosed, v1alpha1.PhaseRejected,
		"already answered: Delegation {other} has replied to the question, so nothing was sent")

	textTaskGone = newText(v1alpha1.ReasonQuestionClosed, v1alpha1.PhaseRejected,
		"question closed: the task of Delegation {target} has ended, so nothing was sent")

	textReplyAccepted = newText(v1alpha1.ReasonCompleted, v1alpha1.PhaseCompleted,
		"the agent has accepted the reply. Delegation {target} shows the job's progress")

	textReplyStartedTask = newText(v1alpha1.ReasonOtherTaskStarted, v1alpha1.PhaseCompleted,
		"second task started: the agent has started another task for the reply, {task}, which the operator doesn't "+
			"track. This Delegation has the response as its result, and {target} may keep showing its question")

	textOtherQuestion = newText(v1alpha1.ReasonQuestionClosed, v1alpha1.PhaseRejected,
		"the question has changed, so nothing was sent. The agent is now asking something else: {question}")

	textJobCanceled = newText(v1alpha1.ReasonQuestionClosed, v1alpha1.PhaseRejected,
		"the job is gone: Delegation {target} was canceled or deleted, so nothing was sent")

	textReplyTooLate = newText(v1alpha1.ReasonQuestionClosed, v1alpha1.PhaseRejected,
		"the question timed out (spec.inputTimeout of Delegation {target}), so nothing was sent")

	textNoQuestion = newText(v1alpha1.ReasonQuestionClosed, v1alpha1.PhaseRejected,
		"question closed: the task {state}, and is no longer asking the question, so nothing was sent")

	textTaskNotShown = newText(v1alpha1.ReasonWaitingForDelegation, v1alpha1.PhasePending,
		"task not found: the agent can't find the task of Delegation {target}. "+
			"The reply will be sent if the task and its question reappear")

	textCantVerify = newText(v1alpha1.ReasonAgentUnreachable, v1alpha1.PhasePending,
		"{cause}: the task can't be read ({error}). The reply will be sent once the agent confirms that the "+
			"question is still open")

	textSelfApproval = newText(v1alpha1.ReasonSelfApproval, v1alpha1.PhaseRejected,
		"self-approval refused, so nothing was sent. RemoteAgent {agent} has spec.preventSelfApproval, so the reply "+
			"needs a spec.author other than {author}, who created the job")

	textJobWithoutAuthor = newText(v1alpha1.ReasonSelfApproval, v1alpha1.PhaseRejected,
		"the job has no author, so nothing was sent. RemoteAgent {agent} has spec.preventSelfApproval, and "+
			"Delegation {target} has no spec.author. Create a new job with an author, which repeats the work done so "+
			"far")

	textTaskBusy = newText(v1alpha1.ReasonAgentBusy, v1alpha1.PhasePending,
		"the task isn't accepting messages right now ({code}). The operator will resend the reply")
)

// Templates for messages that are being sent, or that the agent may have.
var (
	textNotReached = newText(v1alpha1.ReasonAgentUnreachable, v1alpha1.PhaseSending,
		"{cause}: the message did not reach the agent ({error}). The operator will resend it")

	textNotReachedURL = newText(v1alpha1.ReasonAgentUnreachable, v1alpha1.PhaseSending,
		"{cause}: the message did not reach the agent ({error}). The operator will resend it. "+checkAgentAdvice)

	textWrongSecret = newText(v1alpha1.ReasonAuthenticationFailed, v1alpha1.PhasePending,
		"credentials refused: the agent responds with {code}. "+
			"Correct Secret {secret}, which the RemoteAgent references")

	textWrongToken = newText(v1alpha1.ReasonAuthenticationFailed, v1alpha1.PhasePending,
		"credentials refused: the agent responds with {code}. Configure it to accept tokens of ServiceAccount "+
			"{account} for audience {audience}, or specify a different ServiceAccount or audience")

	textWrongAccessToken = newText(v1alpha1.ReasonAuthenticationFailed, v1alpha1.PhasePending,
		"credentials refused: the agent responds with {code}. It doesn't accept the token from the token endpoint, "+
			"or needs more in spec.headers. Give the client access to the agent, or correct the scopes and "+
			"parameters of spec.authentication.oauth2")

	textNoCredentials = newText(v1alpha1.ReasonAuthenticationFailed, v1alpha1.PhasePending,
		"credentials missing: the agent requires them ({code}), and the RemoteAgent specifies none. "+
			"Set spec.authentication")

	textCrossNamespaceCredentials = newText(v1alpha1.ReasonAuthenticationFailed, v1alpha1.PhasePending,
		"credentials refused: the agent responds with {code}. The owner of RemoteAgent {agent} in namespace "+
			"{agentNamespace} has to correct them")

	textTokenRefused = newText(v1alpha1.ReasonAuthenticationFailed, v1alpha1.PhasePending,
		"credentials refused: the token endpoint doesn't accept the operator's client. Correct "+
			"spec.authentication.oauth2 or its Secret")

	textEgressDenied = newText(v1alpha1.ReasonEgressDenied, v1alpha1.PhasePending,
		"egress denied: the manager's egress policy forbids the connection to the agent. "+
			"The condition of RemoteAgent {agent} explains how to allow it")

	textRefused = newText(v1alpha1.ReasonRejected, v1alpha1.PhaseRejected,
		"the agent refused it: {detail}. If the message is wrong, create a new Delegation")

	textReplyRefused = newText(v1alpha1.ReasonRejected, v1alpha1.PhaseRejected,
		"the agent refused it: {detail}")

	textRefusedInContext = newText(v1alpha1.ReasonRejected, v1alpha1.PhaseRejected,
		"the agent refused it: {detail}. If the message is wrong, create a new Delegation. "+
			"If the agent accepts only its own contextIds, set spec.contract.contextId: Server in RemoteAgent {agent}")

	textInProgress = newText(v1alpha1.ReasonAgentBusy, v1alpha1.PhaseSending,
		"the agent is still processing an earlier attempt. The operator will resend the message")

	textHeldResponse = newText(v1alpha1.ReasonAgentBusy, v1alpha1.PhaseSending,
		"awaiting the response; some agents respond only when the work is done. "+
			"The operator waits until {time}, as set by spec.delivery.attemptTimeout of RemoteAgent {agent}",
	).waitingFor(v1alpha1.WaitsForResponse)

	textSlowResponse = newText(v1alpha1.ReasonAgentBusy, v1alpha1.PhaseSending,
		"awaiting the response; some agents respond only when the work is done. "+
			"The operator waits until {time} at the latest",
	).waitingFor(v1alpha1.WaitsForResponse)

	textStopAwaitsLookup = newText(v1alpha1.ReasonCanceling, v1alpha1.PhaseSending,
		"the task can't be canceled yet, because the agent hasn't responded with its id. "+
			"The operator looks for it among the agent's tasks",
	).waitingFor(v1alpha1.WaitsForResponse)

	textStopAwaitsResponse = newText(v1alpha1.ReasonCanceling, v1alpha1.PhaseSending,
		"the task can't be canceled yet, because the agent hasn't responded with its id and its tasks can't be listed. "+
			"The operator waits for the response until {time}. To stop the work sooner, stop it at the agent",
	).waitingFor(v1alpha1.WaitsForResponse)

	textCancelBlocked = newText(v1alpha1.ReasonCancelBlocked, v1alpha1.PhaseSending,
		"no response: the task can't be canceled without its id. "+
			"It may be running, so the job counts against the agent's limits while it waits, until {time} at the latest",
	).waitingFor(v1alpha1.WaitsForResponse)

	textRecovering = newText(v1alpha1.ReasonRecovering, v1alpha1.PhaseSending,
		"{cause}, so the outcome of attempt {attempt} isn't known: {how}")

	textSendErrors = newText(v1alpha1.ReasonAgentError, v1alpha1.PhaseSending,
		"{cause}: every attempt to send the message has failed for five minutes ({error}), and the agent may have "+
			"acted on it",
	).waitingFor(v1alpha1.WaitsForAcceptance)

	textReplayLost = newText(v1alpha1.ReasonRecovering, v1alpha1.PhaseSending,
		"the agent received the message, but doesn't know its outcome. "+
			"The operator will look it up if possible, and won't resend it")

	textReplayRefused = newText(v1alpha1.ReasonRecovering, v1alpha1.PhaseSending,
		"replay refused: the agent refused the resent message ({error}), but may have accepted an earlier attempt. "+
			"The operator will look it up if possible")

	textNeverArrived = newText(v1alpha1.ReasonRecovering, v1alpha1.PhaseSending,
		"the agent never accepted the message. The operator will resend it")

	textLookupFailed = newText(v1alpha1.ReasonAgentUnreachable, v1alpha1.PhaseSending,
		"lookup failed, so the outcome of attempt {attempt} isn't known: {how}. The error: {error}")

	textSourceChange = newText(v1alpha1.ReasonInputChanged, v1alpha1.PhaseSending,
		"input changed: the content of a part changed after an attempt that may have arrived. "+
			"Restore the content with digest {digest}. A recreated Secret always counts as changed")

	textNewerEncoding = newText(v1alpha1.ReasonJournalInvalid, v1alpha1.PhaseSending,
		"a newer manager made the first attempt, with encoding {encoding}, so this one can't replay it. "+
			"Upgrade the manager again")

	textReplayUnresolved = newText(v1alpha1.ReasonUndelivered, v1alpha1.PhaseUndelivered,
		"the agent never accepted message {message}, and refuses that messageId from now on")

	textUnknown = newText(v1alpha1.ReasonOutcomeUnknown, v1alpha1.PhaseUnknown,
		"{cause}: the agent may have the message. The operator can't find out what became of {message}: {evidence}")

	textUnknownReply = newText(v1alpha1.ReasonOutcomeUnknown, v1alpha1.PhaseUnknown,
		"{cause}: the agent may have the reply. The question is closed, so {message} won't be resent. "+
			"No other reply is sent to the task until you decide")

	textRefusedResolution = newText(v1alpha1.ReasonOutcomeUnknown, v1alpha1.PhaseUnknown,
		"{why}. Decide again")

	textResending = newText(v1alpha1.ReasonRecovering, v1alpha1.PhaseSending,
		"resending the message, as {author} requested")

	textDone = newText(v1alpha1.ReasonCompleted, v1alpha1.PhaseCompleted, "marked as done by {author}")

	textAbandoned = newText(v1alpha1.ReasonAbandoned, v1alpha1.PhaseFailed, "abandoned by {author}")

	textJournalBroken = newText(v1alpha1.ReasonJournalInvalid, v1alpha1.PhaseSending,
		"{error}. Restore it, or remove it to have the message looked up")

	textJournalForged = newText(v1alpha1.ReasonJournalInvalid, v1alpha1.PhaseSending,
		"the journal names task {task}, which doesn't belong to the Delegation that spec.continues leads to. "+
			"The operator never writes this, and makes no further calls for this message")

	textJournalCrossNamespace = newText(v1alpha1.ReasonJournalInvalid, v1alpha1.PhaseSending,
		"the message may have been sent with a messageId or contextId that belongs to another namespace. "+
			"The operator makes no further calls for this message")

	textJournalUnconfirmed = newText(v1alpha1.ReasonJournalInvalid, v1alpha1.PhaseSending,
		"the journal names a task of a Delegation that no longer exists. Other namespaces use the agent, "+
			"so the operator doesn't ask it about such a task")
)

// Templates for accepted messages. The phase follows from the task's state.
var (
	textRespondedWithoutTask = newText(v1alpha1.ReasonCompleted, v1alpha1.PhaseCompleted,
		"the agent responded without a task")

	textOtherResponse = newText(v1alpha1.ReasonWorking, v1alpha1.PhaseWorking,
		"awaiting the result: the task has completed without one, but another manager may still receive it. "+
			"The operator waits until {time} at the latest",
	).waitingFor(v1alpha1.WaitsForResponse)

	textNoResult = newText(v1alpha1.ReasonCompleted, v1alpha1.PhaseCompleted,
		"no result: the agent reports success, but returned no result. "+
			"Check that the work was done: some agents end a task in this way when a tool needs an approval")

	textTaskLost = newText(v1alpha1.ReasonTaskNotFound, v1alpha1.PhaseFailed,
		"task lost: the agent no longer has task {task}{detail}. "+
			"It may have restarted without a persistent task store. If the agent's platform routes calls by session, "+
			"the RemoteAgent needs spec.sessionHeader; if its replicas share no tasks, "+
			"spec.delivery.returnImmediately: false")

	textCantPoll = newText(v1alpha1.ReasonAgentUnreachable, "", "{cause}: the task can't be polled ({error})")

	textPollErrors = newText(v1alpha1.ReasonAgentError, "",
		"polls have returned errors for five minutes: {error}. "+
			"The operator keeps polling. Ask the agent's owner what happened to task {task}")

	textNoProgress = newText(v1alpha1.ReasonNoProgress, "",
		"no progress: the agent has shown no change for an hour, and {state}")

	textQueueBlocked = newText(v1alpha1.ReasonQueueBlocked, "",
		"no progress: the task has shown no change for an hour, and other jobs are queued behind it")

	textCancelFailed = newText(v1alpha1.ReasonCancelRefused, "",
		"cancellation failed (task {task}): {error}. The task may still be running, and the operator will retry")

	textCanceling = newText(v1alpha1.ReasonCanceling, "",
		"cancellation pending: the agent hasn't responded to it. The operator will retry until it does")

	textCancelAccepted = newText(v1alpha1.ReasonCanceling, "", "the agent was asked to cancel the task")

	textCancelRefused = newText(v1alpha1.ReasonCancelRefused, "", "the agent will not cancel the task")

	textQuestionLeftOpen = newText(v1alpha1.ReasonCanceled, v1alpha1.PhaseCanceled,
		"canceled while the task waited for a reply. The agent didn't cancel it, so its question stays open there")

	textCanceledEarlier = newText(v1alpha1.ReasonCanceled, v1alpha1.PhaseCanceled,
		"canceled earlier: task {task} was canceled before this Delegation found it. "+withNewID)

	textCanceledByDeletion = newText(v1alpha1.ReasonCanceledByDeletion, v1alpha1.PhaseCanceled,
		"the task was canceled when its job was deleted. "+withNewID)

	textCancellationInherited = newText(v1alpha1.ReasonCancellationInherited, v1alpha1.PhaseCanceled,
		"canceled earlier: a deleted job with this messageId was canceled, which is final. "+withNewID)

	textCanceledAtDeadline = newText(v1alpha1.ReasonDeadlineExceeded, v1alpha1.PhaseFailed,
		"{cause}, and {state}")

	textTooLong = newText(v1alpha1.ReasonDeadlineExceeded, v1alpha1.PhaseFailed,
		"{cause}, and its task didn't stop")

	textOverdue = newText(v1alpha1.ReasonOverdue, "",
		"{cause}, and the agent can't be reached to cancel its task. "+
			"The task may still be running, and the operator will retry")

	textTaskElsewhere = newText(v1alpha1.ReasonWrongEndpoint, "",
		"the endpoint has changed: RemoteAgent {agent} now points to another endpoint, which doesn't know task "+
			"{task}. Restore the earlier endpoint")

	textCantCancel = newText(v1alpha1.ReasonAgentUnreachable, "",
		"cancellation failed (task {task}): {error}. The operator will retry until {until}, and then leave "+
			"the task running")

	textUnstored = newText(v1alpha1.ReasonResultsNotStored, v1alpha1.PhaseWorking,
		"the results can't be stored: {detail}. The Delegation will continue once that is fixed")

	textQuestion = newText(v1alpha1.ReasonInputRequired, v1alpha1.PhaseInputRequired,
		questionPrefix+"{number}. To reply, create a Delegation with continues: {name: {name}, digest: {digest}}")

	textReplyPending = newText(v1alpha1.ReasonInputRequired, v1alpha1.PhaseInputRequired,
		"waiting for the outcome of reply {reply}")

	textRepeatedQuestion = newText(v1alpha1.ReasonInputRequired, v1alpha1.PhaseInputRequired,
		"question repeated: the agent still shows a question to which it has accepted a reply. "+
			"It may be slow, or have started another task, so another reply may repeat the work")
)

// Templates for a true Delivered condition.
var (
	textDelivered = newText(v1alpha1.ReasonAccepted, "", "the agent has the message")

	textSameTask = newText(v1alpha1.ReasonAccepted, "",
		"the agent already had the same message, so this Delegation follows the existing task")

	textSameReceipt = newText(v1alpha1.ReasonAccepted, "", "a deleted job had already sent the same message")

	textPerhapsEarlierTask = newText(v1alpha1.ReasonAccepted, "",
		"the agent has the message. It may also have an earlier task with this messageId: {detail}")

	textUncompared = newText(v1alpha1.ReasonUncompared, "",
		"the task is from an earlier Delegation with this messageId. "+
			"The operator couldn't compare all of that message, so it may have had different content")
)

// stateWords has a phrase for each known task state.
var stateWords = map[v1alpha1.TaskState]string{
	"":                              "is at the agent",
	v1alpha1.TaskStateSubmitted:     "hasn't begun",
	v1alpha1.TaskStateWorking:       "is running",
	v1alpha1.TaskStateInputRequired: "is waiting for a reply",
	v1alpha1.TaskStateAuthRequired:  "is waiting for credentials",
	v1alpha1.TaskStateCompleted:     "has completed",
	v1alpha1.TaskStateCanceled:      "was canceled",
	v1alpha1.TaskStateFailed:        "has failed",
	v1alpha1.TaskStateRejected:      "was rejected",
}

// statePhrase returns the phrase that completes the sentence "the task ..." for a state.
func statePhrase(state v1alpha1.TaskState) string {
	return cmp.Or(stateWords[state], "is in the unknown state "+string(state))
}
