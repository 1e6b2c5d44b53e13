// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package v1alpha1 defines the API group a2a.delegation.dev. A Delegation is one job for one A2A agent, or a reply to
// a job's question. A RemoteAgent says where that agent is and what it guarantees. A DelegationSchedule creates
// Delegations on a schedule.
//
// +kubebuilder:object:generate=true
// +groupName=a2a.delegation.dev
package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// GroupVersion identifies this API version.
var GroupVersion = schema.GroupVersion{Group: "a2a.delegation.dev", Version: "v1alpha1"}

// AddToScheme registers the kinds of this package in a scheme.
var AddToScheme = schemeBuilder.AddToScheme

var schemeBuilder = runtime.NewSchemeBuilder(func(s *runtime.Scheme) error {
	s.AddKnownTypes(GroupVersion, &Delegation{}, &DelegationList{}, &RemoteAgent{}, &RemoteAgentList{},
		&DelegationSchedule{}, &DelegationScheduleList{})
	metav1.AddToGroupVersion(s, GroupVersion)
	return nil
})

// Names that other programs rely on.
const (
	// AttemptAnnotation is the journal: what the operator has done, as JSON. It outlives the status. Never edit it.
	AttemptAnnotation = "a2a.delegation.dev/attempt"
	// HintAnnotation passes a push notification from a replica to the leader. Each new value causes one poll.
	HintAnnotation = "a2a.delegation.dev/hint"
	// TraceparentAnnotation is the W3C traceparent of a Delegation's spans. Its creator may set it.
	TraceparentAnnotation = "a2a.delegation.dev/traceparent"
	// DeliveryFinalizer keeps a Delegation until the operator has carried out its deletionPolicy.
	DeliveryFinalizer = "a2a.delegation.dev/delivery"
	// InUseFinalizer keeps a RemoteAgent while Delegations need it, so that their tasks can still be canceled.
	InUseFinalizer = "a2a.delegation.dev/in-use"
	// LeaseName is the name of the Lease that the leading manager holds.
	LeaseName = "delegation-operator.a2a.delegation.dev"
	// ScheduleLabel of a run is the name of the DelegationSchedule that made it.
	ScheduleLabel = "a2a.delegation.dev/schedule"
	// ScheduledTimeAnnotation of a run is the time at which it was due, in RFC 3339.
	ScheduledTimeAnnotation = "a2a.delegation.dev/scheduled-time"
	// DeduplicationExtensionURI is the card extension of agents that deduplicate by messageId.
	DeduplicationExtensionURI = "https://a2a.delegation.dev/extensions/message-deduplication/v1"
	// MessageDigestMetadataKey is the member of a message's metadata that has the SHA-256 of spec.message, and
	// InputsDigestMetadataKey the one that has the SHA-256 of its inputs except Secrets. The operator compares them when a
	// task's history shows the messageId.
	MessageDigestMetadataKey = "https://a2a.delegation.dev/message-digest"
	InputsDigestMetadataKey  = "https://a2a.delegation.dev/inputs-digest"
	// FieldManager is the field manager of the plugin, and of the commands in conditions. It doesn't begin with kubectl,
	// because Flux takes over the fields of such managers, and would then try to undo a cancel in every sync.
	FieldManager = "delegation-cli"
	// NotifiedAnnotation is the notifier's record of what it has sent about a Delegation. The manager ignores it.
	NotifiedAnnotation = "a2a.delegation.dev/notified"
)
