// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// simAgent is the agent at one endpoint.
type simAgent struct {
	sim      *sim
	plan     *simAgentPlan
	endpoint int
	tasks    []*simTask
	accepted []*simAcceptance
	// unresolved has the messageIds whose outcome a deduplicating agent has lost, and since when it holds them.
	unresolved map[string]time.Duration
	// oldestCredentials is the oldest version of the credentials that it accepts.
	oldestCredentials int
}

// simMessage is a message on the wire.
type simMessage struct {
	id          string
	contextID   string
	taskID      string
	bodyDigest  string
	content     wire.Content
	credentials int
	// sentBy is the attempt that carries the message.
	sentBy *simAttempt
}

// simAcceptance records a message that an agent has accepted.
type simAcceptance struct {
	agent   *simAgent
	message simMessage
	at      time.Duration
	// busyUntil is when the agent's response is ready.
	busyUntil time.Duration
	// task is the one that the message created or continued; nil for a direct response.
	task *simTask
	// artifactID names an artifact that only the response to this message has, or is empty if there is none.
	artifactID string
	// forgotten is true if the agent neither deduplicates nor lists the message since an upgrade.
	forgotten bool
}

// isInHistory reports whether a poll of its task shows the message now.
func (a *simAcceptance) isInHistory() bool {
	return a.task != nil && !a.task.gone && a.agent.plan.showsHistory
}

// isListed reports whether the agent's list of tasks shows the message now.
func (a *simAcceptance) isListed() bool {
	if !a.isInHistory() || a.forgotten {
		return false
	}
	return a.task.isListedYet() && a.agent.sim.elapsed < a.at+a.agent.plan.lookupRetention
}

// isOvertaken reports whether the task has continued since the state that a reply's check may have seen. A2A has no
// conditional send.
func (a *simAcceptance) isOvertaken() bool {
	visibleAt := simStart.Add(a.task.current().at + a.agent.plan.lag)
	return visibleAt.After(a.message.sentBy.checkedAt)
}

// simSendFault is what goes wrong with a message.
type simSendFault int

const (
	simSendNoFault simSendFault = iota

	// These come before the agent has acted.
	simSendConnectionRefused
	simSendRateLimited
	simSendUnavailable
	simSendMayBeTooLarge

	// These come after it.
	simSendProxyCrash
	simSendConnectionReset
	simSendInternalError
	simSendSlowResponse
)

func (a *simAgent) drawFault() simSendFault {
	if !a.sim.faulty(a.plan.faultPercent) {
		return simSendNoFault
	}

	return simPick(a.sim,
		simSendConnectionRefused, simSendRateLimited, simSendUnavailable, simSendMayBeTooLarge,
		simSendProxyCrash, simSendConnectionReset, simSendInternalError, simSendSlowResponse,
	)
}

// applyTo returns what the client receives instead of the agent's response.
func (f simSendFault) applyTo(response wire.Result) wire.Result {
	switch f {
	case simSendProxyCrash, simSendConnectionReset:
		return wire.Result{Outcome: wire.Ambiguous, Code: "ConnectionReset", Detail: "EOF"}
	case simSendInternalError:
		return wire.Result{Outcome: wire.Ambiguous, Code: wire.CodeInternalError, Detail: "429 of the model", ErrorReturned: true}
	default:
		return response
	}
}

// receive handles SendMessage. It returns the response, and how long the agent takes to send it.
func (a *simAgent) receive(message simMessage) (wire.Result, time.Duration) {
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
	if hasProxy && fault == simSendProxyCrash && a.sim.chance(60) {
		a.loseOutcome(message.id)
		if a.sim.chance(50) {
			return fault.applyTo(wire.Result{}), 0
		}
	}

	var delay time.Duration
	if fault == simSendSlowResponse {
		delay = a.sim.between(time.Second, 2*a.plan.timeout)
	}

	acceptance := a.accept(message, delay)
	return fault.applyTo(a.response(acceptance)), delay
}

// accept acts on a new message: it continues a task, starts one, or responds directly.
func (a *simAgent) accept(message simMessage, delay time.Duration) *simAcceptance {
	s := a.sim
	acceptance := &simAcceptance{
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
		if a.plan.resumes == simResumeInCall && task.current().state == v1alpha1.TaskStateCompleted {
			acceptance.artifactID = "result-of-" + task.id
		}
		return acceptance
	}

	if !s.chance(a.plan.directPercent) {
		acceptance.task = a.startTask(message)
	}
	return acceptance
}

// earlyRejection returns the response of a gateway, or one that doesn't depend on the agent's state. It is nil if the message passes.
func (a *simAgent) earlyRejection(message simMessage, fault simSendFault) *wire.Result {
	s := a.sim
	if message.credentials < a.oldestCredentials {
		return &wire.Result{Outcome: wire.Unauthorized, Code: "Unauthorized", Detail: "401"}
	}
	if s.facts[message.sentBy.id].alwaysRefused {
		return &wire.Result{Outcome: wire.Refused, Code: "InvalidParams", Detail: "no such skill"}
	}

	switch fault {
	case simSendConnectionRefused:
		return &wire.Result{Outcome: wire.NotSent, Code: "ConnectionRefused", Detail: "dial"}
	case simSendRateLimited:
		return &wire.Result{Outcome: wire.NotSent, Code: "TooManyRequests", Detail: "429", RetryAfter: s.between(time.Second, 20*time.Minute)}
	case simSendUnavailable:
		return &wire.Result{Outcome: wire.Ambiguous, Code: "HTTP503", Detail: "503", ErrorReturned: true}
	case simSendMayBeTooLarge:
		if s.chance(10) {
			return &wire.Result{Outcome: wire.Refused, Code: "HTTP413", Detail: "413"}
		}
	}
	return nil
}

// refusalByTask returns the response to a reply that its task doesn't accept now, or nil for any other message.
func (a *simAgent) refusalByTask(message simMessage) *wire.Result {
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
func (a *simAgent) remembered(messageID string) *simAcceptance {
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
func (a *simAgent) replay(original *simAcceptance, message simMessage, fault simSendFault) wire.Result {
	if a.plan.comparesBodies && original.message.bodyDigest != message.bodyDigest {
		return wire.Result{Outcome: wire.Refused, Code: wire.CodeDigestMismatch}
	}
	if a.sim.elapsed < original.busyUntil {
		return wire.Result{Outcome: wire.InProgress, Code: "Conflict", RetryAfter: a.sim.between(time.Second, 20*time.Second)}
	}
	return fault.applyTo(a.response(original))
}

func (a *simAgent) response(acceptance *simAcceptance) wire.Result {
	if acceptance.task == nil {
		return wire.Result{Outcome: wire.Accepted, DirectMessage: new("done")}
	}

	task := acceptance.task.snapshot(a.sim.elapsed)
	if a.plan.respondsWithoutHistory {
		task.History = nil
		task.UserMessages = nil
	}
	if acceptance.artifactID != "" {
		task.Artifacts = []wire.Artifact{{ID: acceptance.artifactID, Parts: []wire.ArtifactPart{{Content: []byte("done")}}}}
	}
	return wire.Result{Outcome: wire.Accepted, Task: task}
}

func (a *simAgent) loseOutcome(messageID string) {
	if a.unresolved == nil {
		a.unresolved = map[string]time.Duration{}
	}
	a.unresolved[messageID] = a.sim.elapsed
}

// isUnresolved reports whether the agent holds a messageId and can't tell its outcome.
func (a *simAgent) isUnresolved(messageID string) bool {
	since, found := a.unresolved[messageID]
	return found && a.sim.elapsed < since+a.plan.retention
}

// task returns the task with an id, also if it is gone. It is nil if the agent never had it.
func (a *simAgent) task(id string) *simTask {
	for _, task := range a.tasks {
		if task.id == id {
			return task
		}
	}
	return nil
}
