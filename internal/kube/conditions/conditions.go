// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package conditions sets status conditions consistently for all kinds. It does no I/O.
package conditions

import (
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// MissingGrace is how long an object or a permission may be missing before Stalled is reported. Tools apply a directory
// of manifests in arbitrary order, and GitOps tools fail a sync as soon as one object is Stalled.
const MissingGrace = time.Minute

// maxMessage is the maximum length of metav1.Condition.Message.
const maxMessage = 32768

// Writer updates the conditions of one object in memory.
type Writer struct {
	// Conditions points to the object's status.conditions.
	Conditions *[]metav1.Condition
	// Generation is recorded as the observedGeneration of each condition that is set.
	Generation int64
	// Now is the current time, which is recorded for transitions.
	Now time.Time
}

// Report sets the kstatus conditions Ready, Reconciling and Stalled according to the class of the reason. It returns
// the effective reason, which is WaitingForObjects during the grace period for a missing object.
func (w Writer) Report(reason v1alpha1.Reason, message string) v1alpha1.Reason {
	previous := v1alpha1.ReadyReason(*w.Conditions)
	if isMissing(reason) && !isMissing(previous) && !w.graceExpired() {
		reason = v1alpha1.ReasonWaitingForObjects
	}

	// Reset the transition time of Reconciling, which marks the start of the grace period.
	if reason == v1alpha1.ReasonWaitingForObjects && previous != reason {
		w.Remove(v1alpha1.ConditionReconciling)
	}

	class := reason.Class()
	ready := metav1.ConditionFalse
	if class == v1alpha1.ClassReady {
		ready = metav1.ConditionTrue
	}
	reconciling := class == v1alpha1.ClassInProgress
	stalled := class == v1alpha1.ClassNeedsAttention || class.Unsuccessful()

	w.Set(v1alpha1.ConditionReady, ready, reason, message)
	w.SetIf(reconciling, v1alpha1.ConditionReconciling, reason, message)
	w.SetIf(stalled, v1alpha1.ConditionStalled, reason, message)
	return reason
}

// Set sets one condition. The message is sanitized, and the transition time is truncated to the second to match what
// the API server stores.
func (w Writer) Set(conditionType string, status metav1.ConditionStatus, reason v1alpha1.Reason, message string) {
	meta.SetStatusCondition(w.Conditions, metav1.Condition{
		Type:               conditionType,
		Status:             status,
		Reason:             string(reason),
		Message:            textutil.CleanMessage(message, maxMessage),
		ObservedGeneration: w.Generation,
		LastTransitionTime: metav1.NewTime(w.Now.Truncate(time.Second)),
	})
}

// SetIf sets a condition to True if active is true, and removes it otherwise.
func (w Writer) SetIf(active bool, conditionType string, reason v1alpha1.Reason, message string) {
	if !active {
		w.Remove(conditionType)
		return
	}
	w.Set(conditionType, metav1.ConditionTrue, reason, message)
}

// Remove removes a condition if it is present.
func (w Writer) Remove(conditionType string) {
	meta.RemoveStatusCondition(w.Conditions, conditionType)
}

// GraceEnd returns the end of the grace period for a missing object, or the zero time if none has started. The caller
// must call Report again at that time.
func GraceEnd(conditions []metav1.Condition) time.Time {
	reconciling := meta.FindStatusCondition(conditions, v1alpha1.ConditionReconciling)
	if reconciling == nil || reconciling.Reason != string(v1alpha1.ReasonWaitingForObjects) {
		return time.Time{}
	}
	return reconciling.LastTransitionTime.Add(MissingGrace)
}

func (w Writer) graceExpired() bool {
	end := GraceEnd(*w.Conditions)
	return !end.IsZero() && !w.Now.Before(end)
}

func isMissing(reason v1alpha1.Reason) bool {
	return reason == v1alpha1.ReasonObjectNotFound || reason == v1alpha1.ReasonAccessDenied
}
