// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// fakeAgent is the agent at one endpoint.
type fakeAgent struct {
	sim      *sim
	plan     *agentPlan
	endpoint int
	tasks    []*fakeTask
	accepted []*acceptedMessage
	// unresolved has the messageIds whose outcome a deduplicating agent has lost, and since when it holds them.
	unresolved map[string]time.Duration
	// everUnresolved has those messageIds for the checks, even after the agent has lost its store.
	everUnresolved []string
	// oldestCredentials is the oldest version of the credentials that it accepts.
	oldestCredentials int
	// store counts the stores that it has lost.
	store int
	// restartedAt is when it came back with its current store. It is zero for the first store.
	restartedAt time.Time
	// calls counts the requests that have reached it.
	calls map[wire.Operation]int

	// nextFaults are what a scenario lets go wrong with the next messages.
	nextFaults []sendFault
}

func (s *sim) addAgent() {
	s.agents = append(s.agents, &fakeAgent{sim: s, plan: &s.plan.agent, endpoint: len(s.agents), calls: map[wire.Operation]int{}})
}

// wireMessage is a message on the wire.
type wireMessage struct {
	id          string
	contextID   string
	taskID      string
	bodyDigest  string
	content     wire.Content
	credentials int
	// sentBy is the attempt that carries the message.
	sentBy *sendAttempt
}

// acceptedMessage records a message that an agent has accepted.
type acceptedMessage struct {
	agent   *fakeAgent
	message wireMessage
	at      time.Duration
	// busyUntil is when the agent's response is ready.
	busyUntil time.Duration
	// task is the one that the message created or continued; nil for a direct response.
	task *fakeTask
	// directAnswer is the text of a direct response, and otherwise empty.
	directAnswer string
	// artifactID names an artifact that only the response to this message has, or is empty if there is none.
	artifactID string
	// forgotten is true if the agent neither deduplicates nor lists the message since an upgrade, or the loss of its store.
	forgotten bool
}

// isInHistory reports whether a poll of its task shows the message now.
func (a *acceptedMessage) isInHistory() bool {
	return a.task != nil && !a.task.gone && a.agent.plan.showsHistory
}

// isListed reports whether the agent's list of tasks shows the message now.
func (a *acceptedMessage) isListed() bool {
	if !a.isInHistory() || a.forgotten {
		return false
	}
	return a.task.isListedYet() && a.agent.sim.elapsed < a.at+a.agent.plan.lookupRetention
}

// sendFault is what goes wrong with a message.
type sendFault int

const (
	sendNoFault sendFault = iota

	// These come before the agent has acted.
	sendConnectionRefused
	sendRateLimited
	sendUnavailable
	sendMayBeTooLarge

	// These come after it.
	sendProxyCrash
	sendConnectionReset
	sendInternalError
	sendSlowResponse
	// sendLateRateLimit is only for scenarios, because the work is repeated unless a lookup finds it.
	sendLateRateLimit
)

func (a *fakeAgent) drawFault() sendFault {
	if len(a.nextFaults) > 0 {
		return shift(&a.nextFaults)
	}
	if !a.sim.faulty(a.plan.faultPercent) {
		return sendNoFault
	}

	return pick(a.sim,
		sendConnectionRefused, sendRateLimited, sendUnavailable, sendMayBeTooLarge,
		sendProxyCrash, sendConnectionReset, sendInternalError, sendSlowResponse,
	)
}

// applyTo returns what the client receives instead of the agent's response.
func (f sendFault) applyTo(response wire.Result) wire.Result {
	switch f {
	case sendProxyCrash, sendConnectionReset:
		return wire.Result{Outcome: wire.Ambiguous, Code: "ConnectionReset", Detail: "EOF"}
	case sendLateRateLimit:
		return wire.Result{Outcome: wire.NotSent, Code: wire.CodeTooManyRequests, Detail: "429", RetryAfter: time.Minute}
	case sendInternalError:
		return wire.Result{Outcome: wire.Ambiguous, Code: wire.CodeInternalError, Detail: "429 of the model", ErrorReturned: true}
	default:
		return response
	}
}

// receive handles SendMessage. It returns the response, and how long the agent takes to send it.
func (a *fakeAgent) receive(message wireMessage) (wire.Result, time.Duration) {
	a.calls[wire.SendMessage]++
	fault := a.drawFault()

	if rejection := a.earlyRejection(message, fault); rejection != nil {
		return *rejection, 0
	}
	if a.isUnresolved(message.id) {
		return fault.applyTo(wire.Result{Outcome: wire.Unresolved, Code: wire.CodeReplayUnresolved}), 0
	}
	if original := a.remembered(message.id); original != nil {
		return a.replay(original, message, fault), 0
	}
	if refusal := a.refusalByTask(message); refusal != nil {
		return *refusal, 0
	}

	// The proxy in front of the agent crashes, before or after it has forwarded the message.
	hasProxy := a.plan.promisesDeduplication && a.plan.deduplicates
	if hasProxy && fault == sendProxyCrash && a.sim.chance(60) {
		a.loseOutcome(message.id)
		if a.sim.chance(50) {
			return fault.applyTo(wire.Result{}), 0
		}
	}

	var delay time.Duration
	if fault == sendSlowResponse {
		delay = a.sim.between(time.Second, 2*a.plan.timeout)
	}

	acceptance := a.accept(message, delay)
	if a.plan.namesStore && a.sim.faulty(25) { // the loss matters most while a message is in doubt
		a.sim.after(a.sim.between(time.Millisecond, time.Second), a.sim.loseStore)
	}
	return fault.applyTo(a.response(acceptance)), delay
}

// accept acts on a new message: it continues a task, starts one, or responds directly.
func (a *fakeAgent) accept(message wireMessage, delay time.Duration) *acceptedMessage {
	s := a.sim
	acceptance := &acceptedMessage{
		agent:     a,
		message:   message,
		at:        s.elapsed,
		busyUntil: s.elapsed + delay,
		task:      a.task(message.taskID),
	}
	a.accepted = append(a.accepted, acceptance)
	s.checkAccepted(acceptance)

	if task := acceptance.task; task != nil {
		task.receiveReply(message)

		// A second manager may see the task's end first, and doesn't wait for the result in the response.
		hasCompletedInCall := a.plan.resumes == resumeInCall && task.current().state == v1alpha1.TaskStateCompleted
		if hasCompletedInCall && s.plan.replicas == 1 {
			acceptance.artifactID = "result-of-" + task.id
		}
		return acceptance
	}

	if s.chance(a.plan.directPercent) {
		acceptance.directAnswer = s.drawAnswer()
	} else {
		acceptance.task = a.startTask(message)
	}
	return acceptance
}

// earlyRejection returns the response of a gateway, or one that doesn't depend on the agent's state. It is nil if the message passes.
func (a *fakeAgent) earlyRejection(message wireMessage, fault sendFault) *wire.Result {
	s := a.sim
	if message.sentBy.decidedAt.Before(a.restartedAt) {
		return &wire.Result{Outcome: wire.NotSent, Code: "ConnectionRefused", Detail: "dial"}
	}
	if message.credentials < a.oldestCredentials {
		return &wire.Result{Outcome: wire.Unauthorized, Code: "Unauthorized", Detail: "401"}
	}
	if s.facts[message.sentBy.id].alwaysRefused {
		return &wire.Result{Outcome: wire.Refused, Code: "InvalidParams", Detail: "no such skill"}
	}

	switch fault {
	case sendConnectionRefused:
		return &wire.Result{Outcome: wire.NotSent, Code: "ConnectionRefused", Detail: "dial"}
	case sendRateLimited:
		return &wire.Result{Outcome: wire.NotSent, Code: "TooManyRequests", Detail: "429", RetryAfter: s.between(time.Second, 20*time.Minute)}
	case sendUnavailable:
		return &wire.Result{Outcome: wire.Ambiguous, Code: "HTTP503", Detail: "503", ErrorReturned: true}
	case sendMayBeTooLarge:
		if s.chance(10) {
			return &wire.Result{Outcome: wire.Refused, Code: "HTTP413", Detail: "413"}
		}
	}
	return nil
}

// refusalByTask returns the response to a reply that its task doesn't accept now, or nil for any other message.
func (a *fakeAgent) refusalByTask(message wireMessage) *wire.Result {
	if message.taskID == "" {
		return nil
	}

	task := a.task(message.taskID)
	switch {
	case task == nil || task.gone:
		return &wire.Result{Outcome: wire.Refused, Code: "TaskNotFound", Detail: "no such task"}
	case task.current().state.Terminal():
		return &wire.Result{Outcome: wire.Refused, Code: "UnsupportedOperation", Detail: "the task has ended"}
	case !task.current().state.Interrupted() && !a.plan.acceptsWhileWorking:
		return &wire.Result{Outcome: wire.Refused, Code: "InternalError", Detail: "the task is busy"}
	default:
		return nil
	}
}

// remembered returns the acceptance of a message that a deduplicating agent still knows, or nil.
func (a *fakeAgent) remembered(messageID string) *acceptedMessage {
	if !a.plan.deduplicates {
		return nil
	}

	for _, acceptance := range a.accepted {
		isRetained := !acceptance.forgotten && a.sim.elapsed < acceptance.at+a.plan.retention
		if acceptance.message.id == messageID && isRetained {
			return acceptance
		}
	}
	return nil
}

// replay returns the response to a message that the agent remembers.
func (a *fakeAgent) replay(original *acceptedMessage, message wireMessage, fault sendFault) wire.Result {
	if a.plan.comparesBodies && original.message.bodyDigest != message.bodyDigest {
		return wire.Result{Outcome: wire.Refused, Code: wire.CodeDigestMismatch}
	}
	if a.sim.elapsed < original.busyUntil {
		return wire.Result{Outcome: wire.InProgress, Code: "Conflict", RetryAfter: a.sim.between(time.Second, 20*time.Second)}
	}
	return fault.applyTo(a.response(original))
}

func (a *fakeAgent) response(acceptance *acceptedMessage) wire.Result {
	if acceptance.task == nil {
		answer := acceptance.directAnswer
		return wire.Result{Outcome: wire.Accepted, DirectMessage: &answer, DirectMessageParts: answerParts(answer, false)}
	}

	task := acceptance.task.snapshot(a.sim.elapsed)
	if a.plan.respondsWithoutHistory {
		task.History = nil
		task.UserMessages = nil
		task.LastWords = ""
		task.ToolReports = nil
	}
	if acceptance.artifactID != "" {
		task.Artifacts = []wire.Artifact{{ID: acceptance.artifactID, Parts: answerParts(acceptance.task.answer, true)}}
	}
	return wire.Result{Outcome: wire.Accepted, Task: task}
}

func (a *fakeAgent) loseOutcome(messageID string) {
	if a.unresolved == nil {
		a.unresolved = map[string]time.Duration{}
	}
	a.unresolved[messageID] = a.sim.elapsed
	a.everUnresolved = append(a.everUnresolved, messageID)
}

// isUnresolved reports whether the agent holds a messageId and can't tell its outcome.
func (a *fakeAgent) isUnresolved(messageID string) bool {
	since, found := a.unresolved[messageID]
	return found && a.sim.elapsed < since+a.plan.retention
}

// task returns the task with an id, also if it is gone. It is nil if the agent never had it.
func (a *fakeAgent) task(id string) *fakeTask {
	for _, task := range a.tasks {
		if task.id == id {
			return task
		}
	}
	return nil
}
