// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"cmp"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file has what the lists of the terminal and of the page have in common.

// tellingReasons say more than the phase that they come with.
var tellingReasons = []v1alpha1.Reason{
	v1alpha1.ReasonQueued, v1alpha1.ReasonSuspended, v1alpha1.ReasonCanceling, v1alpha1.ReasonOverdue,
	v1alpha1.ReasonDeadlineExceeded, v1alpha1.ReasonAbandoned, v1alpha1.ReasonResultMissing,
}

// Labels returns the words that Label has besides the phases.
func Labels() []string {
	labels := []string{v1alpha1.ConditionStalled}
	for _, reason := range tellingReasons {
		labels = append(labels, string(reason))
	}
	return labels
}

// Label returns one word for the state of a Delegation. It is the phase, unless that would hide a problem or a wait.
func Label(d *v1alpha1.Delegation) string {
	switch reason := d.Status.Reason(); {
	case record.IsRetryPending(d):
	case slices.Contains(tellingReasons, reason):
		return string(reason)
	case NeedsCorrection(d):
		return v1alpha1.ConditionStalled
	}
	return Phase(d)
}

// IsResultMissing reports whether a job has completed, but the operator couldn't store all that the agent returned.
func IsResultMissing(d *v1alpha1.Delegation) bool {
	return d.Status.Reason() == v1alpha1.ReasonResultMissing
}

// Urgency is the key by which lists are sorted, the lowest first: what waits for a person, what has failed, what is in
// progress, and what has ended as it should.
func Urgency(d *v1alpha1.Delegation) int {
	switch code := ExitCode(d); {
	case code == Waiting, code == Unknown, NeedsCorrection(d):
		return 0
	case code == Done, code == Unsuccessful && d.Status.Reason() == v1alpha1.ReasonCanceled:
		return 3
	case code == Unsuccessful, code == ResultMissing:
		return 1
	}
	return 2
}

// IsRoutineReply reports whether a Delegation is a reply that its job shows well enough: the agent has accepted it, or
// is about to.
func IsRoutineReply(d *v1alpha1.Delegation) bool {
	return d.Spec.Continues != nil && Urgency(d) >= 2 && !HasStartedTask(d)
}

// HasStartedTask reports whether the agent has responded to a reply with another task than the job's.
func HasStartedTask(reply *v1alpha1.Delegation) bool {
	return reply.Status.Reason() == v1alpha1.ReasonOtherTaskStarted
}

// JobsAhead returns for each queued job how many queued jobs of its namespace go to the same agent before it.
func JobsAhead(all []*v1alpha1.Delegation) map[*v1alpha1.Delegation]int {
	type queue struct {
		namespace string
		agent     types.NamespacedName
	}
	ahead, lengths := map[*v1alpha1.Delegation]int{}, map[queue]int{}
	for _, d := range slices.SortedFunc(slices.Values(all), compareCreation) {
		if d.Status.Reason() == v1alpha1.ReasonQueued {
			q := queue{d.Namespace, d.AgentKey()}
			ahead[d] = lengths[q]
			lengths[q]++
		}
	}
	return ahead
}

// compareCreation is the order of the operator's queue.
func compareCreation(a, b *v1alpha1.Delegation) int {
	return cmp.Or(a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.Name, b.Name))
}

// Duration returns the time from a Delegation's creation to its end, or to now if it hasn't ended.
func Duration(d *v1alpha1.Delegation, now time.Time) time.Duration {
	if end := d.Status.CompletionTime; end != nil && record.IsFinished(d) {
		now = end.Time
	}
	return max(0, now.Sub(d.CreationTimestamp.Time))
}

// Health says whether a RemoteAgent takes work now.
type Health struct {
	// Label is one word, such as Ready or Unreachable.
	Label string
	// Detail has the cause and the remedy; empty if the agent is well.
	Detail  string
	Healthy bool
}

// unwellLabels name the conditions of a RemoteAgent if they are false, the most basic first.
var unwellLabels = []struct{ condition, label string }{
	{v1alpha1.ConditionReady, "NotReady"}, {v1alpha1.ConditionReachable, "Unreachable"},
	{v1alpha1.ConditionAuthenticated, "Unauthorized"}, {v1alpha1.ConditionContractHonored, "DuplicateTasks"},
}

// AgentHealth sums up a RemoteAgent's conditions. The condition Ready alone only says that it is configured.
func AgentHealth(ra *v1alpha1.RemoteAgent) Health {
	find := func(kind string) *metav1.Condition { return meta.FindStatusCondition(ra.Status.Conditions, kind) }
	switch {
	case ra.DeletionTimestamp != nil:
		return Health{Label: "Deleting", Detail: ptr.Deref(find(v1alpha1.ConditionReconciling), metav1.Condition{}).Message}
	case ra.Status.ObservedGeneration != ra.Generation:
		return Health{Label: "Pending", Detail: "the operator hasn't checked this version yet"}
	}
	for _, unwell := range unwellLabels {
		if c := find(unwell.condition); c != nil && c.Status == metav1.ConditionFalse {
			return Health{Label: unwell.label, Detail: c.Message}
		}
	}
	if ra.Spec.Suspend {
		return Health{Label: "Suspended", Detail: "no new task starts until the agent is resumed"}
	}
	return Health{Label: "Ready", Healthy: true}
}
