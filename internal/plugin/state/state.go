// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package state derives exit codes and suggested commands from a Delegation's status. It does no I/O.
package state

import (
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
)

// Code is an exit code. Scripts depend on the numbers.
type Code int

// The codes.
const (
	// Done: all is completed.
	Done Code = 0
	// Error: the command itself failed, or was not understood.
	Error Code = 1
	// Unsuccessful: a task failed, was rejected or canceled, or its message will never be sent.
	Unsuccessful Code = 2
	// Waiting: an agent waits for input or for credentials.
	Waiting Code = 3
	// Unknown: a message may have been accepted, and a person has to decide.
	Unknown Code = 4
	// Timeout: the time is over and a Delegation is still in progress.
	Timeout Code = 5
	// Blocked: a person has to correct something before the operator can continue.
	Blocked Code = 6
)

// severity orders the codes, the most severe first.
var severity = []Code{Error, Unsuccessful, Unknown, Blocked, Waiting, Timeout, Done}

// Worst returns the most severe code; Done if there is none.
func Worst(codes ...Code) Code {
	for _, c := range severity {
		for _, has := range codes {
			if has == c {
				return c
			}
		}
	}
	return Done
}

// ExitCode returns a Delegation's exit code, and whether it has settled: it is finished or waits for a person. The code
// of one in progress is Timeout.
func ExitCode(d *v1alpha1.Delegation) (code Code, isSettled bool) {
	switch phase := d.Status.Phase; {
	case phase == v1alpha1.PhaseCompleted:
		return Done, true
	case phase.Finished():
		return Unsuccessful, true
	case phase == v1alpha1.PhaseUnknown:
		if hasPendingResolution(d) {
			return Timeout, false
		}
		return Unknown, true
	case HasOpenQuestion(d):
		return Waiting, true
	case IsBlocked(d):
		return Blocked, true
	}
	return Timeout, false
}

// blockingReasons don't go away with time. An outage does, so the reasons of an unreachable agent aren't here.
var blockingReasons = []string{
	// The RemoteAgent.
	"AgentNotFound", "SelectorInvalid", "NoUsableInterface", "EndpointUnusable",
	"CardUnsigned", "CardSignatureInvalid", "CardKeyUnknown", v1alpha1.ReasonWrongEndpoint, v1alpha1.ReasonEgressDenied,
	// Its credentials.
	v1alpha1.ReasonAuthenticationFailed, "SecretNotFound", "SecretForbidden", "SecretInvalid",
	"ConfigMapNotFound", "ConfigMapForbidden", "ConfigMapInvalid",
	"ServiceAccountNotFound", "ServiceAccountTokenRefused", "ServiceAccountTokenForbidden",
	// The Delegation.
	"MessageSourceNotFound", "MessageSourceForbidden", "MessageInvalid", v1alpha1.ReasonMessageSourceChanged,
	v1alpha1.ReasonExtensionRequired, v1alpha1.ReasonTargetNotFound, v1alpha1.ReasonSuspended,
	v1alpha1.ReasonJournalUnreadable, v1alpha1.ReasonJournalForged, v1alpha1.ReasonEncodingUnknown,
}

// IsBlocked reports whether only a person's correction lets a Delegation continue. After an edit it is false until the
// operator has seen the edit.
func IsBlocked(d *v1alpha1.Delegation) bool {
	return !outbox.IsOver(&d.Status) && d.Status.ObservedGeneration == d.Generation &&
		slices.Contains(blockingReasons, ReadyReason(d))
}

// IsAsking reports whether the task waits for input or credentials.
func IsAsking(d *v1alpha1.Delegation) bool {
	return d.Status.Phase == v1alpha1.PhaseInputRequired || d.Status.Phase == v1alpha1.PhaseAuthRequired
}

// HasOpenQuestion reports whether the agent has a question that no reply has claimed.
func HasOpenQuestion(d *v1alpha1.Delegation) bool {
	by := d.Status.AnsweredBy
	return IsAsking(d) && !d.Spec.Cancel && (by == nil || by.Interruption != d.Status.Interruptions)
}

// HasClaim reports whether a claim still counts. holder is the Delegation of the claim's name, or nil if there is none.
func HasClaim(holder *v1alpha1.Delegation, claim *v1alpha1.Claim) bool {
	return holder != nil && holder.UID == claim.UID && !HasEndedUnaccepted(holder)
}

// HasEndedUnaccepted reports whether a Delegation has ended, and the agent isn't known to have accepted its message.
func HasEndedUnaccepted(d *v1alpha1.Delegation) bool {
	return outbox.IsOver(&d.Status) && d.Status.TaskID == "" && d.Status.Phase != v1alpha1.PhaseCompleted
}

// hasPendingResolution reports whether the operator has yet to process spec.resolution.
func hasPendingResolution(d *v1alpha1.Delegation) bool {
	want, done := d.Spec.Resolution, d.Status.Resolution
	if want == nil || d.Status.ObservedGeneration == d.Generation ||
		meta.IsStatusConditionTrue(d.Status.Conditions, v1alpha1.ConditionFinished) {
		return false
	}
	return done == nil || done.Action != want.Action || done.TaskID != want.TaskID ||
		want.Attempt != 0 && want.Attempt != done.Attempt
}

// IsAbandoned reports whether a person decided to leave an Unknown message as it is.
func IsAbandoned(d *v1alpha1.Delegation) bool {
	return d.Status.Phase == v1alpha1.PhaseUnknown &&
		meta.IsStatusConditionTrue(d.Status.Conditions, v1alpha1.ConditionFinished)
}

// LatestAttempt returns the number of the latest attempt, from the journal or else from the status.
func LatestAttempt(d *v1alpha1.Delegation) int32 {
	if a, err := outbox.ReadJournal(d); err == nil && a != nil {
		return a.Number
	}
	return d.Status.Attempts
}

// Prompt describes the user's shell, for suggested commands.
type Prompt struct {
	// Called is the program's name, such as "kubectl delegation".
	Called string
	// Namespace is that of a command without -n.
	Namespace string
}

// Command returns a command about an object, with -n only if it is needed.
func (p Prompt) Command(verb string, o metav1.Object) string {
	if o.GetNamespace() != p.Namespace {
		verb += " -n " + o.GetNamespace()
	}
	return p.Called + " " + verb + " " + o.GetName()
}

// SuggestCommand returns the command to run next; empty if there is none.
func SuggestCommand(p Prompt, d *v1alpha1.Delegation) string {
	question := ""
	if d.Spec.Continues == nil && d.Status.Interruptions > 0 { // only the Delegation that made the task counts them all
		question = fmt.Sprintf(" --question %d", d.Status.Interruptions)
	}
	switch {
	case HasOpenQuestion(d) && d.Status.Phase == v1alpha1.PhaseAuthRequired:
		return p.Command("reply", d) + " --from-secret SECRET/KEY" + question
	case HasOpenQuestion(d):
		return p.Command("reply", d) + " TEXT" + question
	case d.Status.Phase == v1alpha1.PhaseUnknown && !IsAbandoned(d) && !hasPendingResolution(d):
		return p.Command("resolve", d) + " --as adopt|resend|abandon"
	case len(d.Status.Artifacts) > 0:
		return p.Command("artifacts", d)
	}
	return ""
}

// ReadyReason is the reason of the condition Ready.
func ReadyReason(d *v1alpha1.Delegation) string {
	if c := meta.FindStatusCondition(d.Status.Conditions, v1alpha1.ConditionReady); c != nil {
		return c.Reason
	}
	return ""
}

// ReadyMessage is the message of the condition Ready, with the command that ends a stop.
func ReadyMessage(d *v1alpha1.Delegation) string {
	if c := meta.FindStatusCondition(d.Status.Conditions, v1alpha1.ConditionReady); c != nil {
		return c.Message
	}
	return ""
}
