// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package flowcontrol

import (
	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/admission"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/fair"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// FreeMessageBytes is the size of the largest message that counts against no memory budget. Such a message never waits
// for the large messages of other namespaces.
const FreeMessageBytes = 32 << 10

// MaxShortCalls limits an agent's concurrent polls and lookups, its cancellations, and its streams, each separately.
const MaxShortCalls = 16

const (
	// maxCallsPerNamespace keeps unresponsive agents from occupying all workers. It covers all classes.
	maxCallsPerNamespace = 200

	// These bound the messages that are being built or sent. Encoding takes several times the size of a message.
	maxMessageBytesPerNamespace = 12 << 20
	maxMessageBytesPerAgent     = 16 << 20
	maxMessageBytes             = 32 << 20

	// maxSendBytesPerNamespace also covers the inline content of waiting sends, in each class. It has room for one of
	// them next to the largest message.
	maxSendBytesPerNamespace = 13 << 20
)

// SlotClass separates the calls that must not queue behind each other. Many agents respond to a message only when the
// work is done, so a send may occupy its slot for minutes.
type SlotClass int

const (
	// ShortCall is the class of polls and lookups.
	ShortCall SlotClass = iota
	// Cancellation is the class of the calls that stop a task. Polls keep their slots while they wait for the rate limit.
	Cancellation
	// JobSend is the class of the messages that start a task.
	JobSend
	// ReplySend is the class of the messages that answer a question.
	ReplySend
)

// sendLimits bounds the open sends, each of which occupies a worker. Together they leave a fifth of
// maxCallsPerNamespace, and a fifth of the Delegation controller's workers, to short calls.
var sendLimits = map[SlotClass]struct{ perNamespace, total int }{
	JobSend:   {perNamespace: admission.MaxSendsPerNamespace, total: 600},
	ReplySend: {perNamespace: 40, total: 200},
}

// classScope identifies the slots of one class at an agent, in a namespace, at both, or everywhere if it names neither.
type classScope struct {
	class     SlotClass
	agent     types.UID
	namespace string
}

// Slot describes the permit for one concurrent call to an agent.
type Slot struct {
	// Agent is the UID of the RemoteAgent.
	Agent types.UID
	// Limits are the agent's limits. Replies and replays each get as many slots as it has places for sends.
	Limits admission.Limits
	// Admitted is true if the admission queue has already given the job a place for its send.
	Admitted bool
	// Urgent is true for a reply whose question is about to time out. It may exceed the default of maxInFlight.
	Urgent   bool
	Class    SlotClass
	Priority fair.Priority
	// MessageBytes is the memory to reserve for a message, or zero for a call without one.
	MessageBytes int
}

// TryAcquireSlot reports whether the Delegation may call the agent now. If not, the Delegation is queued, and is woken
// when it has the slot.
//
// A Delegation that holds a send slot uses it for its short calls too. Otherwise it would have to queue again between
// the checks that precede a message and the message itself.
func (b *Budgets) TryAcquireSlot(name types.NamespacedName, slot Slot) bool {
	bytes := chargedBytes(slot.MessageBytes)

	if class, held := b.heldSendSlot(name); held {
		if bytes == 0 {
			return true
		}
		slot.Class = class
	}

	return b.slots.TryAcquire(request{
		Holder:    name,
		Namespace: name.Namespace,
		Priority:  slot.Priority,
		Bytes:     bytes,
		Limits:    slot.limits(name.Namespace),
		Wake:      func() { b.Wake(name) },
	})
}

// SlotLimit returns the limit because of which TryAcquireSlot has just queued the Delegation.
func (b *Budgets) SlotLimit(name types.NamespacedName) record.Limit {
	scope, lacksPermit := b.slots.BlockedBy(name)
	if !lacksPermit {
		return record.LimitMessageMemory
	}

	slots, isOfClass := scope.(classScope)
	_, isSend := sendLimits[slots.class]

	switch {
	case !isOfClass:
		return record.LimitNamespaceCalls
	case !isSend:
		return record.LimitAgentCalls
	case slots.agent != "":
		return record.LimitMaxInFlight
	case slots.namespace != "":
		return record.LimitNamespaceSends
	default:
		return record.LimitManagerSends
	}
}

func (b *Budgets) heldSendSlot(name types.NamespacedName) (class SlotClass, held bool) {
	for class := range sendLimits {
		if b.slots.Holds(name, classScope{class: class}) {
			return class, true
		}
	}

	return ShortCall, false
}

func (s Slot) limits(namespace string) []fair.Limit {
	limits := []fair.Limit{
		{Scope: s.Agent, Permits: fair.Unlimited, Bytes: maxMessageBytesPerAgent},
		{Scope: namespace, Permits: maxCallsPerNamespace, Bytes: maxMessageBytesPerNamespace},
		{Permits: fair.Unlimited, Bytes: maxMessageBytes},
	}

	sends, isSend := sendLimits[s.Class]
	if !isSend {
		atAgent := classScope{class: s.Class, agent: s.Agent}
		return append(limits, fair.Limit{Scope: atAgent, Permits: MaxShortCalls, Bytes: fair.Unlimited})
	}

	inNamespace := classScope{class: s.Class, namespace: namespace}
	limits = append(limits,
		fair.Limit{Scope: inNamespace, Permits: sends.perNamespace, Bytes: maxSendBytesPerNamespace},
		fair.Limit{Scope: classScope{class: s.Class}, Permits: sends.total, Bytes: fair.Unlimited},
	)
	if s.Admitted || (s.Urgent && s.Limits.DefaultSends) {
		return limits
	}

	return append(limits, s.maxInFlight(namespace)...)
}

// maxInFlight returns the agent's limit for the sends that bypass the admission queue.
func (s Slot) maxInFlight(namespace string) []fair.Limit {
	atAgent := fair.Limit{
		Scope:   classScope{class: s.Class, agent: s.Agent},
		Permits: s.Limits.Sends,
		Bytes:   fair.Unlimited,
	}
	ofNamespace := fair.Limit{
		Scope:   classScope{class: s.Class, agent: s.Agent, namespace: namespace},
		Permits: fair.Unlimited,
		Bytes:   fair.Unlimited,
	}
	if s.Limits.DefaultSends {
		atAgent.UnlessUnused = ofNamespace.Scope
	}

	return []fair.Limit{atAgent, ofNamespace}
}

// ShrinkSlot reduces the memory that is reserved with a Delegation's slot.
func (b *Budgets) ShrinkSlot(name types.NamespacedName, messageBytes int) {
	b.slots.Shrink(name, chargedBytes(messageBytes))
}

// ReleaseMessage frees the memory of a message that has been written to the connection. The inline content stays in
// memory with the Delegation. It keeps counting against the namespace's sends of the same class, so that waiting sends
// can't use up workers.MaxBytesPerNamespace.
func (b *Budgets) ReleaseMessage(name types.NamespacedName, inlineBytes int) {
	b.ShrinkSlot(name, inlineBytes)
	b.slots.Narrow(name, func(scope any) bool {
		_, ofClass := scope.(classScope)
		return ofClass
	})
}

// ReleaseSlot frees a Delegation's slot, or removes the Delegation from the queue.
func (b *Budgets) ReleaseSlot(name types.NamespacedName) {
	b.slots.Release(name)
}

// QueuedCalls returns how many calls to an agent are waiting for admission or for a slot.
func (b *Budgets) QueuedCalls(name types.NamespacedName, uid types.UID) int {
	_, waiting := b.slots.Count(uid)
	return waiting + b.Admission.QueuedSends(name)
}

// chargedBytes returns how much of a message counts against the budgets. The largest message must fit into an unused
// share, or it would wait forever.
func chargedBytes(messageBytes int) int {
	if messageBytes <= FreeMessageBytes {
		return 0
	}

	return min(messageBytes, maxMessageBytesPerNamespace)
}
