// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package remoteagent

import (
	"context"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/agentpool"
	"github.com/delegation-dev/delegation-operator/internal/kube/cache"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file adds to a RemoteAgent's status what the operator has learned from the calls of Delegations.

// applyContact sets the conditions Reachable and Authenticated from the recent calls to the agent. To save writes, it
// changes lastContactTime only together with a condition, or after lastContactInterval.
func applyContact(s *v1alpha1.RemoteAgentStatus, c agentpool.Health) {
	hasChanged := false
	for _, condition := range c.Conditions {
		if !meta.IsStatusConditionPresentAndEqual(s.Conditions, condition.Type, condition.Status) {
			hasChanged = meta.SetStatusCondition(&s.Conditions, condition)
		}
	}
	if age := c.LastResponse.Sub(s.LastContactTime.Time); age >= lastContactInterval || (hasChanged && age > 0) {
		s.LastContactTime = metav1.NewTime(c.LastResponse)
	}
}

// isInContact reports whether the agent has responded to the latest call, and hasn't refused the credentials.
func isInContact(s *v1alpha1.RemoteAgentStatus) bool {
	return meta.IsStatusConditionTrue(s.Conditions, v1alpha1.ConditionReachable) &&
		!meta.IsStatusConditionFalse(s.Conditions, v1alpha1.ConditionAuthenticated)
}

// applyListingLimitation reports the limitation NoTaskListing if the agent has refused the latest lookup. listsTasks is
// nil if this process has made no lookup. The earlier status then stays valid, unless the spec or the endpoint has
// changed.
func applyListingLimitation(s, earlier *v1alpha1.RemoteAgentStatus, listsTasks *bool) {
	if s.Endpoint == nil || !agentclient.CanListTasks(*s.Endpoint) {
		return
	}
	isSame := earlier.ObservedGeneration == s.ObservedGeneration && ptr.Equal(earlier.Endpoint, s.Endpoint)
	wasRefused := isSame && earlier.HasLimitation(v1alpha1.LimitationNoTaskListing)
	s.Limitations = slices.DeleteFunc(s.Limitations,
		func(l v1alpha1.Limitation) bool { return l.Reason == v1alpha1.LimitationNoTaskListing })
	if !ptr.Deref(listsTasks, !wasRefused) {
		s.Limitations = append(s.Limitations, v1alpha1.Limitation{
			Reason: v1alpha1.LimitationNoTaskListing,
			Message: "the agent refused to list its tasks at the latest lookup: a message whose response is lost is " +
				"Unknown, unless the agent deduplicates. If it lists tasks only to known callers, set spec.authentication",
		})
	}
}

// setContractCondition sets ContractHonored for an agent that has promised to deduplicate. The condition is false if an
// existing Delegation has recorded duplicate tasks.
func (r *Reconciler) setContractCondition(
	ctx context.Context, ra *v1alpha1.RemoteAgent, s *v1alpha1.RemoteAgentStatus,
) error {
	if s.Deduplication == nil || s.Deduplication.Mode != v1alpha1.DeduplicationMessageID {
		meta.RemoveStatusCondition(&s.Conditions, v1alpha1.ConditionContractHonored)
		return nil
	}
	name := client.ObjectKeyFromObject(ra).String()
	duplicated, err := cache.ListDelegations(ctx, r.Client, metav1.NamespaceAll, cache.ByDuplicates, name)
	if err != nil {
		return err
	}
	status := metav1.ConditionTrue
	why := &record.Report{Reason: v1alpha1.ReasonAsExpected, Message: "no message became several tasks"}
	if len(duplicated) > 0 {
		d := &duplicated[0]
		status, why = metav1.ConditionFalse, &record.Report{Reason: v1alpha1.ReasonDuplicateTasks, Message: fmt.Sprintf(
			"%d messages became several tasks, such as %s of Delegation %s in namespace %s: "+
				"set spec.contract.deduplication.mode to None until the agent deduplicates",
			len(duplicated), record.Read(d).SentMessageID(), d.Name, d.Namespace)}
	}
	r.newConditionWriter(s).Set(v1alpha1.ConditionContractHonored, status, why.Reason, why.Message)
	return nil
}
