// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package state derives exit codes and suggested commands from a Delegation's status. It does no I/O.
package state

import (
	"cmp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// Code is an exit code. Scripts depend on the numbers.
type Code int

// The exit codes.
const (
	Done          Code = 0   // all completed
	Error         Code = 1   // the command itself failed
	Unsuccessful  Code = 2   // a task failed, was rejected or canceled, or its message will never be sent
	Waiting       Code = 3   // an agent waits for input or for credentials
	Unknown       Code = 4   // a message may have been accepted, and a person has to decide
	Timeout       Code = 5   // still in progress
	Blocked       Code = 6   // a person has to correct something before the operator can continue
	ResultMissing Code = 7   // the job completed, but a result is missing or can't be printed
	Interrupted   Code = 130 // by convention, after SIGINT
)

// Worst returns the most severe code; Done if there is none.
func Worst(codes ...Code) Code {
	for _, code := range []Code{Error, Unsuccessful, Unknown, Blocked, Waiting, Timeout, ResultMissing} {
		if slices.Contains(codes, code) {
			return code
		}
	}
	return Done
}

// ExitCode returns the code of a single Delegation.
func ExitCode(d *v1alpha1.Delegation) Code {
	switch phase := d.Status.Phase; {
	case record.IsRetryPending(d):
		return Timeout
	case IsResultMissing(d):
		return ResultMissing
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

// EffectiveExitCode returns the code of a Delegation. If it waits for a source that needs a person, it is the source's code.
func EffectiveExitCode(d *v1alpha1.Delegation, find Finder) Code {
	return findExitCode(d, find, map[string]bool{})
}

func findExitCode(d *v1alpha1.Delegation, find Finder, isSeen map[string]bool) Code {
	if isSeen[d.Name] { // sources may form a circle
		return Timeout
	}
	isSeen[d.Name] = true
	code := ExitCode(d)
	if d.Status.Reason() == v1alpha1.ReasonWaitingForDelegation && d.Spec.Continues == nil {
		for _, name := range dependencies(d) {
			if source := find(d.Namespace, name); source != nil && !record.IsFinished(source) {
				code = Worst(code, findExitCode(source, find, isSeen))
			}
		}
	}
	return code
}

// dependencies returns the names of the Delegations whose results the message contains.
func dependencies(d *v1alpha1.Delegation) (names []string) {
	for _, part := range d.Spec.Message.Parts {
		if from := part.ValueFrom; from != nil && from.ArtifactRef != nil {
			names = append(names, from.ArtifactRef.Delegation)
		}
	}
	return append(names, Targets(d)...)
}

// Targets returns the names that a Delegation continues or refines; none for nil.
func Targets(d *v1alpha1.Delegation) (names []string) {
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

// IsForOtherJob reports whether a reply is for a task that a job never had. The job has then taken the name of a
// deleted one, and must not be shown as approved.
func IsForOtherJob(reply, job *v1alpha1.Delegation) bool {
	task := cmp.Or(reply.Status.TaskID, reply.Status.Delivery.RepliesTo.TaskID)
	return job != nil && reply.Spec.Continues != nil && task != "" && !slices.Contains(record.TaskIDs(job), task)
}

// IsBlocked reports whether a Delegation continues only after a correction, or after a person has resumed it.
func IsBlocked(d *v1alpha1.Delegation) bool {
	return NeedsCorrection(d) || (findClass(d) == v1alpha1.ClassPaused && !IsAsking(d))
}

// NeedsCorrection reports whether a Delegation needs a person for something other than a decision or a reply.
func NeedsCorrection(d *v1alpha1.Delegation) bool {
	return findClass(d) == v1alpha1.ClassNeedsPerson && d.Status.Phase != v1alpha1.PhaseUnknown && !HasOpenQuestion(d)
}

// findClass returns the class of a Delegation's reason; empty after an edit that the operator hasn't seen yet.
func findClass(d *v1alpha1.Delegation) v1alpha1.Class {
	if d.Status.ObservedGeneration != d.Generation {
		return ""
	}
	return d.Status.Reason().Class()
}

// HasUncomparedTask reports whether the task is from an earlier Delegation, and may have been made of another message.
func HasUncomparedTask(d *v1alpha1.Delegation) bool {
	delivered := meta.FindStatusCondition(d.Status.Conditions, v1alpha1.ConditionDelivered)
	return delivered != nil && delivered.Message == record.UncomparedTask
}

// IsAsking reports whether the task waits for input or credentials.
func IsAsking(d *v1alpha1.Delegation) bool {
	return d.Status.Phase == v1alpha1.PhaseInputRequired || d.Status.Phase == v1alpha1.PhaseAuthRequired
}

// HasOpenQuestion reports whether the agent has a question that no reply has claimed.
func HasOpenQuestion(d *v1alpha1.Delegation) bool {
	return IsAsking(d) && !d.Spec.Cancel && Claim(d) == nil
}

// HasRepeatedQuestion reports whether a task still shows a question after it has accepted the reply.
func HasRepeatedQuestion(d *v1alpha1.Delegation) bool {
	q := d.Status.LatestQuestion()
	return q != nil && q.Repeated && HasOpenQuestion(d)
}

// RepeatedQuestionWarning is shown with a repeated question.
const RepeatedQuestionWarning = "the agent has accepted a reply to this question, and may be slow or have started " +
	"another task. A further reply may do the work twice"

// Claim returns the reply that has claimed the question that a job asks now; nil if there is none.
func Claim(job *v1alpha1.Delegation) *v1alpha1.Reply {
	if q := job.Status.LatestQuestion(); q != nil && IsAsking(job) {
		return q.Reply
	}
	return nil
}

// HasClaim reports whether a claim still counts. holder is the Delegation of the claim's name, or nil if there is none.
func HasClaim(holder *v1alpha1.Delegation, claim *v1alpha1.Reply) bool {
	return holder != nil && holder.UID == claim.UID && !HasEndedUnaccepted(holder)
}

// HasEndedUnaccepted reports whether a reply has ended, and the agent isn't known to have accepted it.
func HasEndedUnaccepted(reply *v1alpha1.Delegation) bool {
	return record.IsFinished(reply) && reply.Status.Phase != v1alpha1.PhaseCompleted
}

// IsReplyTo reports whether d is a reply to the latest question of a job, and hasn't failed.
func IsReplyTo(d, job *v1alpha1.Delegation) bool {
	to, q := d.Spec.Continues, job.Status.LatestQuestion()
	return to != nil && q != nil && to.Name == job.Name && to.Digest == q.Digest && !HasEndedUnaccepted(d)
}

// Ready returns the condition Ready, which is empty at first. Its message has the command that ends a stop.
func Ready(d *v1alpha1.Delegation) metav1.Condition {
	return ptr.Deref(meta.FindStatusCondition(d.Status.Conditions, v1alpha1.ConditionReady), metav1.Condition{})
}

// Phase returns the phase; Pending if the operator hasn't set one yet, or has yet to begin a requested retry.
func Phase(d *v1alpha1.Delegation) string {
	if record.IsRetryPending(d) {
		return string(v1alpha1.PhasePending)
	}
	return string(cmp.Or(d.Status.Phase, v1alpha1.PhasePending))
}

// CompareAge sorts Delegations, the oldest first. Creation times have only seconds. Within a second, the names decide,
// and a number at their end counts by value, so x-reply-9 comes before x-reply-10.
func CompareAge(a, b *v1alpha1.Delegation) int {
	stemA, stemB := strings.TrimRight(a.Name, "0123456789"), strings.TrimRight(b.Name, "0123456789")
	return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.Namespace, b.Namespace),
		cmp.Compare(stemA, stemB), cmp.Compare(len(a.Name), len(b.Name)), cmp.Compare(a.Name, b.Name))
}

// MapByName indexes the Delegations of one namespace.
func MapByName(all []*v1alpha1.Delegation) map[string]*v1alpha1.Delegation {
	byName := make(map[string]*v1alpha1.Delegation, len(all))
	for _, d := range all {
		byName[d.Name] = d
	}
	return byName
}
