// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package conditions writes the conditions of all kinds by the same rules. It does no I/O.
package conditions

import (
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// MissingGrace is how long an object or a permission may be missing before that needs a person. Tools apply a folder
// of manifests in any order, and GitOps tools fail a sync as soon as one object is Stalled.
const MissingGrace = time.Minute

// maxMessage is the API server's limit for the message of a condition.
const maxMessage = 32768

// Writer changes the conditions of one object.
type Writer struct {
	Conditions *[]metav1.Condition
	// Generation is the object's, and Now the time of a transition.
	Generation int64
	Now        time.Time
}

// Report sets Ready, Reconciling and Stalled as the class of the reason says (kstatus). It returns the reason that it
// has written, which is WaitingForObjects during the grace period of a missing object.
func (w Writer) Report(reason v1alpha1.Reason, message string) v1alpha1.Reason {
	previous := v1alpha1.ReadyReason(*w.Conditions)
	if isMissing(reason) && !isMissing(previous) {
		if end := GraceEnd(*w.Conditions); end.IsZero() || w.Now.Before(end) {
			reason = v1alpha1.ReasonWaitingForObjects
		}
	}
	if reason == v1alpha1.ReasonWaitingForObjects && previous != reason {
		w.Remove(v1alpha1.ConditionReconciling) // its new transition time starts the grace period
	}
	class, ready := reason.Class(), metav1.ConditionFalse
	if class == v1alpha1.ClassReady {
		ready = metav1.ConditionTrue
	}
	w.Set(v1alpha1.ConditionReady, ready, reason, message)
	w.SetIf(class == v1alpha1.ClassInProgress, v1alpha1.ConditionReconciling, reason, message)
	isStalled := class == v1alpha1.ClassNeedsPerson || class == v1alpha1.ClassFailed
	w.SetIf(isStalled, v1alpha1.ConditionStalled, reason, message)
	return reason
}

func isMissing(reason v1alpha1.Reason) bool {
	return reason == v1alpha1.ReasonObjectNotFound || reason == v1alpha1.ReasonAccessDenied
}

// GraceEnd returns when the grace period of a missing object ends; zero if the conditions show none. The caller has to
// call Report again at that time.
func GraceEnd(conditions []metav1.Condition) time.Time {
	c := meta.FindStatusCondition(conditions, v1alpha1.ConditionReconciling)
	if c == nil || c.Reason != string(v1alpha1.ReasonWaitingForObjects) {
		return time.Time{}
	}
	return c.LastTransitionTime.Add(MissingGrace)
}

// Set sets one condition. Its time is cut to seconds, as the API server does. Its message passes CleanMessage.
func (w Writer) Set(kind string, status metav1.ConditionStatus, reason v1alpha1.Reason, message string) {
	message = textutil.CleanMessage(message, maxMessage)
	meta.SetStatusCondition(w.Conditions, metav1.Condition{
		Type: kind, Status: status, Reason: string(reason), Message: message,
		ObservedGeneration: w.Generation, LastTransitionTime: metav1.NewTime(w.Now.Truncate(time.Second)),
	})
}

// SetIf sets a condition to True, or removes it.
func (w Writer) SetIf(isTrue bool, kind string, reason v1alpha1.Reason, message string) {
	if !isTrue {
		w.Remove(kind)
		return
	}
	w.Set(kind, metav1.ConditionTrue, reason, message)
}

// Remove removes a condition.
func (w Writer) Remove(kind string) { meta.RemoveStatusCondition(w.Conditions, kind) }
