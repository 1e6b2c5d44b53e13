// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// Code is an exit code of the plugin. Scripts depend on the numbers.
type Code int

// The exit codes.
const (
	Done          Code = 0   // everything completed
	Error         Code = 1   // the command itself failed
	Unsuccessful  Code = 2   // a task failed, was rejected or was canceled, or its message will never be sent
	Waiting       Code = 3   // an agent is waiting for input or credentials
	Unknown       Code = 4   // a message may have been accepted, and the user has to resolve it
	Timeout       Code = 5   // still in progress
	Blocked       Code = 6   // the user has to fix something before the operator can continue
	ResultMissing Code = 7   // the job completed, but a result is missing or can't be printed
	Interrupted   Code = 130 // the conventional code after SIGINT
)

// ExitCode returns the code of a Delegation, regardless of its dependencies.
func ExitCode(d *v1alpha1.Delegation) Code {
	phase := d.Status.Phase

	switch {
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
	default:
		return Timeout
	}
}

// EffectiveExitCode is like ExitCode, but a waiting job inherits the code of any dependency or pending reply that
// needs the user.
func EffectiveExitCode(d *v1alpha1.Delegation, find Finder) Code {
	return effectiveExitCode(d, find, sets.New[string]())
}

// HasOwnExitCode reports whether no other Delegation can affect the exit code of a job while it is in this state.
func HasOwnExitCode(job *v1alpha1.Delegation) bool {
	return !IsAsking(job) && job.Status.Reason() != v1alpha1.ReasonWaitingForDelegation
}

func effectiveExitCode(d *v1alpha1.Delegation, find Finder, visited sets.Set[string]) Code {
	if visited.Has(d.Name) { // dependencies can form a cycle
		return Timeout
	}
	visited.Insert(d.Name)

	code := ExitCode(d)
	if HasPendingReply(d) {
		return Worst(code, pendingReplyCode(d, find))
	}
	if d.Status.Reason() != v1alpha1.ReasonWaitingForDelegation || d.Spec.Continues != nil {
		return code
	}

	for _, name := range dependencies(d) {
		dependency := find(d.Namespace, name)
		if dependency != nil && !record.IsFinished(dependency) {
			code = Worst(code, effectiveExitCode(dependency, find, visited))
		}
	}
	return code
}

func pendingReplyCode(job *v1alpha1.Delegation, find Finder) Code {
	claim := Claim(job)
	reply := find(job.Namespace, claim.Name)
	if !HasClaim(reply, claim) || record.IsFinished(reply) {
		return Timeout
	}
	return ExitCode(reply)
}

// Worst returns the most severe of the codes, or Done if there are none.
func Worst(codes ...Code) Code {
	for _, code := range []Code{Error, Unsuccessful, Unknown, Blocked, Waiting, Timeout, ResultMissing} {
		if slices.Contains(codes, code) {
			return code
		}
	}
	return Done
}
