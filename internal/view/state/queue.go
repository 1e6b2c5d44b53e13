// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"maps"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/admission"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file determines which jobs wait for their turn. The status alone doesn't tell, because the operator spends no
// write on a short wait or a short send.

// IsQueued reports whether a job waits for its turn at the agent. That includes a new job without a status.
func IsQueued(d *v1alpha1.Delegation) bool {
	if IsNew(d) {
		return d.Spec.Continues == nil && !d.Spec.Suspend
	}
	return d.Status.Reason() == v1alpha1.ReasonQueued && !IsSentAfterWait(d)
}

// IsNew reports whether a Delegation has neither a status nor an attempt.
func IsNew(d *v1alpha1.Delegation) bool {
	return d.Status.Phase == "" && !d.Spec.Attempted
}

// IsSentAfterWait reports whether a job is being sent, although its status still says Queued or WaitingForStart.
func IsSentAfterWait(d *v1alpha1.Delegation) bool {
	reason := d.Status.Reason()
	hasWaited := reason == v1alpha1.ReasonQueued || reason == v1alpha1.ReasonWaitingForStart
	return hasWaited && record.Read(d).Delivery == record.InDoubt
}

// BusyAgents returns the RemoteAgents at which one of the Delegations has an open send. Other jobs may be queued behind
// it, so their lack of a status doesn't mean that the manager is down.
func BusyAgents(all []*v1alpha1.Delegation, now time.Time) sets.Set[types.NamespacedName] {
	busy := sets.New[types.NamespacedName]()
	for _, d := range all {
		if !d.Spec.Attempted || record.IsFinished(d) {
			continue
		}

		rec := record.Read(d)
		if rec.Delivery == record.InDoubt && now.Before(rec.Attempt.Deadline) {
			busy.Insert(d.AgentKey())
		}
	}
	return busy
}

// taskCallTimeout is agentpool.TaskCallTimeout, the longest that the manager waits for a poll or a cancel request.
const taskCallTimeout = 30 * time.Second

// CallAllowance returns how long a slow agent can keep the manager from reporting an edit of d, such as a cancellation.
// The manager writes the status only after its call for d has ended.
func CallAllowance(d *v1alpha1.Delegation) time.Duration {
	if !d.Spec.Attempted {
		return 0
	}
	return taskCallTimeout
}

// JobsAhead returns, for each queued job, how many jobs of its namespace are ahead of it in the agent's queue. A new
// job counts only if its agent is busy.
func JobsAhead(all []*v1alpha1.Delegation, now time.Time) map[*v1alpha1.Delegation]int {
	type queue struct {
		namespace string
		agent     types.NamespacedName
	}

	busy := BusyAgents(all, now)
	jobs := map[*v1alpha1.Delegation]admission.Job{}
	for _, d := range all {
		if IsQueued(d) && (!IsNew(d) || busy.Has(d.AgentKey())) {
			jobs[d] = admission.JobOf(d)
		}
	}
	queueOrder := func(a, b *v1alpha1.Delegation) int { return jobs[a].Compare(jobs[b]) }

	ahead := map[*v1alpha1.Delegation]int{}
	lengths := map[queue]int{}

	for _, d := range slices.SortedFunc(maps.Keys(jobs), queueOrder) {
		key := queue{namespace: d.Namespace, agent: d.AgentKey()}
		ahead[d] = lengths[key]
		lengths[key]++
	}
	return ahead
}
