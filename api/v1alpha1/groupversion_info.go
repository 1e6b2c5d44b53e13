// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package v1alpha1 defines the API group a2a.delegation.dev. A Delegation is one job for one A2A agent, or a reply to
// a job's question. A RemoteAgent specifies where that agent is and what it guarantees. A DelegationSchedule creates
// Delegations on a schedule. A DelegationReceipt keeps the messageId of a deleted job used.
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
	s.AddKnownTypes(GroupVersion,
		&Delegation{}, &DelegationList{},
		&RemoteAgent{}, &RemoteAgentList{},
		&DelegationSchedule{}, &DelegationScheduleList{},
		&DelegationReceipt{}, &DelegationReceiptList{},
	)
	metav1.AddToGroupVersion(s, GroupVersion)
	return nil
})

// Names that other programs rely on.
const (
	// JournalAnnotation holds the journal, a JSON record of the operator's actions that survives the loss of the
	// status. It must not be edited, and its format may change in any release.
	JournalAnnotation = "a2a.delegation.dev/journal"
	// HintAnnotation relays a push notification from a replica to the leader. Each new value triggers one poll.
	HintAnnotation = "a2a.delegation.dev/hint"
	// TraceparentAnnotation is the W3C traceparent of a Delegation's spans. Its creator may set it.
	TraceparentAnnotation = "a2a.delegation.dev/traceparent"
	// DeliveryFinalizer blocks the deletion of a Delegation until the operator has applied its deletionPolicy.
	DeliveryFinalizer = "a2a.delegation.dev/delivery"
	// InUseFinalizer keeps a RemoteAgent while Delegations need it, so that their tasks can still be canceled.
	InUseFinalizer = "a2a.delegation.dev/in-use"
	// LeaseName is the name of the manager's leader election Lease.
	LeaseName = "delegation-operator.a2a.delegation.dev"
	// ScheduleLabel is set on a run to the name of the DelegationSchedule that created it.
	ScheduleLabel = "a2a.delegation.dev/schedule"
	// ScheduledTimeAnnotation is set on a run to the time at which it was due, in RFC 3339 format.
	ScheduledTimeAnnotation = "a2a.delegation.dev/scheduled-time"
	// StoppedScheduleAnnotation is set on the run whose failure has stopped its schedule, to that time in RFC 3339 format.
	StoppedScheduleAnnotation = "a2a.delegation.dev/stopped-schedule"
	// ReceiptFormatLabel is set on a DelegationReceipt to the storage format that has derived its name.
	ReceiptFormatLabel = "a2a.delegation.dev/receipt-format"
	// DeduplicationExtensionURI is the card extension of agents that deduplicate by messageId.
	DeduplicationExtensionURI = "https://a2a.delegation.dev/extensions/message-deduplication/v1"
	// ReportedWorkExtensionURI is the card extension of agents that do all of their work in reported calls of tools.
	ReportedWorkExtensionURI = "https://a2a.delegation.dev/extensions/reported-work/v1"
	// MessageDigestMetadataKey is the message metadata key for the SHA-256 of spec.message and spec.requestMetadata.
	// The operator compares the digest when it finds the messageId in a task's history.
	MessageDigestMetadataKey = "https://a2a.delegation.dev/message-digest"
	// InputsDigestMetadataKey is the corresponding key for the SHA-256 of the message's inputs, excluding Secrets.
	InputsDigestMetadataKey = "https://a2a.delegation.dev/inputs-digest"
	// FieldManager is the field manager used by the plugin and by the commands that describe suggests. It must not
	// start with "kubectl", because Flux takes over the fields of such managers and would try to revert a cancellation
	// on every sync.
	FieldManager = "delegation-cli"
	// NotifiedAnnotation is the notifier's record of what it has sent about a Delegation. The manager ignores it.
	NotifiedAnnotation = "a2a.delegation.dev/notified"
)
