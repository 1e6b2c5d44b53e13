// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package state derives exit codes and suggested commands from a Delegation's status. It does no I/O.
package state

import (
	"cmp"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/retry"
)

// Code is an exit code. Scripts depend on the numbers.
type Code int

// The exit codes.
const (
	Done         Code = 0   // all completed
	Error        Code = 1   // the command itself failed
	Unsuccessful Code = 2   // a task failed, was rejected or canceled, or its message will never be sent
	Waiting      Code = 3   // an agent waits for input or for credentials
	Unknown      Code = 4   // a message may have been accepted, and a person has to decide
	Timeout      Code = 5   // still in progress
	Blocked      Code = 6   // a person has to correct something before the operator can continue
	Interrupted  Code = 130 // by convention, after SIGINT
)

// Worst returns the most severe code; Done if there is none.
func Worst(codes ...Code) Code {
	for _, code := range []Code{Error, Unsuccessful, Unknown, Blocked, Waiting, Timeout} {
		if slices.Contains(codes, code) {
			return code
		}
	}
	return Done
}

// ExitCode returns the code of a single Delegation.
func ExitCode(d *v1alpha1.Delegation) Code {
	switch phase := d.Status.Phase; {
	case phase == v1alpha1.PhaseCompleted:
		return Done
	case phase.Finished():
		return Unsuccessful
	case phase == v1alpha1.PhaseUnknown && !hasPendingResolution(d):
		return Unknown
	case HasOpenQuestion(d):
		return Waiting
	case IsBlocked(d):
		return Blocked
	}
	return Timeout
}

// Finder returns a Delegation; nil if it doesn't exist.
type Finder func(namespace, name string) *v1alpha1.Delegation

// FindOutcome returns the latest try of a Delegation, and its code. That is Timeout if another try follows. If the try
// waits for a source that needs a person, it is the source's code.
func FindOutcome(d *v1alpha1.Delegation, find Finder) (*v1alpha1.Delegation, Code) {
	return findOutcome(d, find, map[string]bool{})
}

func findOutcome(d *v1alpha1.Delegation, find Finder, isSeen map[string]bool) (*v1alpha1.Delegation, Code) {
	latest := d
	if d.Status.Retries > 0 {
		latest = find(d.Namespace, retry.NameTry(d.Name, d.Status.Retries))
	}
	try := cmp.Or(latest, d)
	if retry.IsSuspended(d, latest) {
		return try, Blocked
	}
	if retry.IsPending(d, latest) || isSeen[d.Name] { // sources may form a circle
		return try, Timeout
	}
	isSeen[d.Name] = true
	codes := []Code{ExitCode(try)}
	if reason := Ready(try).Reason; reason == v1alpha1.ReasonInputNotReady || reason == v1alpha1.ReasonTargetNotFinished {
		for _, name := range slices.Concat(ListSources(try), ListTargets(try)) {
			if source := find(d.Namespace, name); source != nil {
				if source, code := findOutcome(source, find, isSeen); !outbox.IsOver(&source.Status) {
					codes = append(codes, code)
				}
			}
		}
	}
	return try, Worst(codes...)
}

// ListSources returns the names of the Delegations whose results the message contains.
func ListSources(d *v1alpha1.Delegation) (names []string) {
	for _, part := range d.Spec.Message.Parts {
		if from := part.ValueFrom; from != nil && from.ArtifactRef != nil {
			names = append(names, from.ArtifactRef.Delegation)
		}
	}
	return names
}

// ListTargets returns the names that a Delegation continues or refines; none for nil.
func ListTargets(d *v1alpha1.Delegation) (names []string) {
	if d == nil {
		return nil
	}
	if d.Spec.Continues != nil {
		return []string{d.Spec.Continues.Name}
	}
	for _, r := range d.Spec.Refines {
		names = append(names, r.Name)
	}
	return names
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
		slices.Contains(blockingReasons, Ready(d).Reason)
}

// HasEarlierTask reports whether the agent had the messageId before this Delegation sent anything. The operator can't
// compare the two messages then.
func HasEarlierTask(d *v1alpha1.Delegation) bool {
	return d.Status.RecoveredBy == v1alpha1.RecoveredByLookup && d.Status.Attempts == 0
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

// NeedsDecision reports whether an Unknown outcome waits for a person.
func NeedsDecision(d *v1alpha1.Delegation) bool { return ExitCode(d) == Unknown && !IsAbandoned(d) }

// Prompt describes the user's shell, for suggested commands.
type Prompt struct {
	// Namespace is that of a command without -n.
	Namespace string
}

// Command returns a command about an object, with -n only if it is needed.
func (p Prompt) Command(verb string, o metav1.Object) string {
	if o.GetNamespace() != p.Namespace {
		verb += " -n " + o.GetNamespace()
	}
	return "kubectl delegation " + verb + " " + o.GetName()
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
	case NeedsDecision(d):
		return p.Command("resolve", d) + " --as adopt|resend|abandon"
	case d.Status.LatestTry != nil:
		return p.Command("get", &metav1.ObjectMeta{Namespace: d.Namespace, Name: d.Status.LatestTry.Name})
	case d.Status.State == v1alpha1.TaskStateFailed && d.Spec.Continues == nil && d.Spec.Retry == nil &&
		retry.NameOriginal(d) == d.Name:
		return p.Command("retry", d)
	case len(d.Status.Artifacts) > 0:
		return p.Command("artifacts", d)
	}
	return ""
}

// Ready returns the condition Ready, which is empty at first. Its message has the command that ends a stop.
func Ready(d *v1alpha1.Delegation) metav1.Condition {
	return ptr.Deref(meta.FindStatusCondition(d.Status.Conditions, v1alpha1.ConditionReady), metav1.Condition{})
}

// Phase returns the phase; Pending if the operator hasn't set one yet.
func Phase(d *v1alpha1.Delegation) string {
	return string(cmp.Or(d.Status.Phase, v1alpha1.PhasePending))
}

// CompareAge sorts Delegations, the oldest first.
func CompareAge(a, b *v1alpha1.Delegation) int {
	return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.Namespace, b.Namespace),
		cmp.Compare(a.Name, b.Name))
}

// MapByName indexes the Delegations of one namespace.
func MapByName(all []*v1alpha1.Delegation) map[string]*v1alpha1.Delegation {
	byName := make(map[string]*v1alpha1.Delegation, len(all))
	for _, d := range all {
		byName[d.Name] = d
	}
	return byName
}
