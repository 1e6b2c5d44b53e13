// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// DeduplicationSource says where the effective deduplication mode comes from.
//
// +kubebuilder:validation:Enum=Declared;AgentCard
type DeduplicationSource string

// The sources.
const (
	// DeduplicationDeclared: spec.contract.deduplication.
	DeduplicationDeclared DeduplicationSource = "Declared"
	// DeduplicationAgentCard: the agent card's extension, or its absence.
	DeduplicationAgentCard DeduplicationSource = "AgentCard"
)

// RemoteAgentStatus is what is known of an agent.
type RemoteAgentStatus struct {
	// ObservedGeneration is the generation of the spec that this status describes; -1 until the operator has seen one.
	//
	// +optional
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
	// Endpoint is the interface in use.
	//
	// +optional
	Endpoint *AgentInterface `json:"endpoint,omitempty"`
	// Card is what the agent's card says.
	//
	// +optional
	Card *CardStatus `json:"card,omitempty"`
	// Limitations are the features that the agent is known to lack at this endpoint.
	//
	// +optional
	// +listType=map
	// +listMapKey=reason
	Limitations []Limitation `json:"limitations,omitempty"`
	// Deduplication in force.
	//
	// +optional
	Deduplication *DeduplicationStatus `json:"deduplication,omitempty"`
	// LastContactTime is when the agent last responded to a call. It may be a minute behind.
	//
	// +optional
	LastContactTime metav1.Time `json:"lastContactTime,omitzero"`
	// Conditions: Ready, Reconciling and Stalled are about the configuration, and follow kstatus. Reachable and
	// Authenticated say what the latest calls showed; they are absent before the first call.
	//
	// +optional
	// +listType=map
	// +listMapKey=type
	Conditions []metav1.Condition `json:"conditions,omitempty"`
}

// CardStatus is what the agent's card says.
type CardStatus struct {
	// URL that the card was read from, without its query.
	//
	// +optional
	URL string `json:"url,omitempty"`
	// Name of the agent.
	//
	// +optional
	Name string `json:"name,omitempty"`
	// Version of the agent.
	//
	// +optional
	Version string `json:"version,omitempty"`
	// Interfaces that the card offers, in its order.
	//
	// +optional
	// +listType=atomic
	Interfaces []CardInterface `json:"interfaces,omitempty"`
	// Streaming says that the agent takes subscriptions to its tasks.
	//
	// +optional
	Streaming bool `json:"streaming,omitempty"`
	// PushNotifications says that the agent sends push notifications.
	//
	// +optional
	PushNotifications bool `json:"pushNotifications,omitempty"`
	// RequiredExtensions are URIs of protocol extensions that the agent requires and the operator doesn't implement. A
	// message is sent only if its Delegation lists them in spec.message.extensions.
	//
	// +optional
	// +listType=atomic
	RequiredExtensions []string `json:"requiredExtensions,omitempty"`
	// ActiveExtensions are URIs of the card's extensions for structured questions. The operator activates them.
	//
	// +optional
	// +listType=atomic
	ActiveExtensions []string `json:"activeExtensions,omitempty"`
	// Skills of the agent: the first 64, as far as they fit into 64 KiB.
	//
	// +optional
	// +listType=atomic
	Skills []Skill `json:"skills,omitempty"`
	// Signature that the card was verified by; absent without spec.verification.
	//
	// +optional
	Signature *CardSignature `json:"signature,omitempty"`
}

// Skill is something that the agent can do, in its own words (A2A 1.0, AgentSkill).
type Skill struct {
	// ID of the skill.
	ID string `json:"id"`
	// Name of the skill.
	//
	// +optional
	Name string `json:"name,omitempty"`
	// Description of the skill; at most 1 KiB.
	//
	// +optional
	Description string `json:"description,omitempty"`
	// Tags of the skill.
	//
	// +optional
	// +listType=atomic
	Tags []string `json:"tags,omitempty"`
	// Examples are messages that the skill is for.
	//
	// +optional
	// +listType=atomic
	Examples []string `json:"examples,omitempty"`
	// InputModes are the media types that the skill accepts: its own, or else the card's default.
	//
	// +optional
	// +listType=atomic
	InputModes []string `json:"inputModes,omitempty"`
	// OutputModes are the media types that the skill returns: its own, or else the card's default.
	//
	// +optional
	// +listType=atomic
	OutputModes []string `json:"outputModes,omitempty"`
}

// CardInterface is one interface as the card gives it, usable or not.
type CardInterface struct {
	// URL as written in the card.
	URL string `json:"url"`
	// ProtocolBinding as written in the card.
	//
	// +optional
	ProtocolBinding string `json:"protocolBinding,omitempty"`
	// ProtocolVersion as written in the card.
	//
	// +optional
	ProtocolVersion string `json:"protocolVersion,omitempty"`
}

// LimitationReason names something that can't be done with an agent.
//
// +kubebuilder:validation:Enum=ExtensionRequired;NoTaskListing;NoStreaming;NoPushNotifications;RoundedNumbers
type LimitationReason string

// The limitations.
const (
	// LimitationExtensionRequired: the agent requires a protocol extension that the operator doesn't implement.
	LimitationExtensionRequired LimitationReason = "ExtensionRequired"
	// LimitationNoTaskListing: the protocol has no ListTasks, as A2A 0.3 over JSON-RPC. A task whose first response was
	// lost can't be looked up: spec.contract.taskLookup counts as None.
	LimitationNoTaskListing LimitationReason = "NoTaskListing"
	// LimitationNoStreaming: there are no streams of the agent's tasks.
	LimitationNoStreaming LimitationReason = "NoStreaming"
	// LimitationNoPushNotifications: the agent does not call back.
	LimitationNoPushNotifications LimitationReason = "NoPushNotifications"
	// LimitationRoundedNumbers: gRPC rounds numbers in data that no 64-bit float holds.
	LimitationRoundedNumbers LimitationReason = "RoundedNumbers"
)

// Limitation is something that can't be done with an agent.
type Limitation struct {
	// Reason names it.
	Reason LimitationReason `json:"reason"`
	// Message gives the cause, the consequence and any remedy.
	Message string `json:"message"`
}

// DeduplicationStatus is the deduplication in force.
type DeduplicationStatus struct {
	// Mode in force.
	Mode DeduplicationMode `json:"mode"`
	// Retention in force.
	//
	// +optional
	Retention *metav1.Duration `json:"retention,omitempty"`
	// Source of the mode.
	Source DeduplicationSource `json:"source"`
}
