// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package remoteagent

import (
	"context"
	"fmt"
	"slices"
	"time"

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

// lastContactInterval is how stale status.lastContactTime must be to justify a status update of its own.
const lastContactInterval = time.Minute

// setHealth sets the Reachable and Authenticated conditions from recent calls to the agent. To save writes, it changes
// lastContactTime only together with a condition, or after lastContactInterval.
func setHealth(status *v1alpha1.RemoteAgentStatus, health agentpool.Health, canPing bool) {
	// A single failure decides the result of the first ping, and nothing else.
	connecting := canPing && !meta.IsStatusConditionTrue(status.Conditions, v1alpha1.ConditionReachable)
	ignoresFailure := health.Failures == 1 && !connecting

	changed := false
	for _, condition := range health.Conditions {
		if ignoresFailure && condition.Type == v1alpha1.ConditionReachable {
			continue
		}

		changed = meta.SetStatusCondition(&status.Conditions, condition) || changed
	}

	lag := health.LastResponse.Sub(status.LastContactTime.Time)
	if lag <= 0 {
		return
	}
	if changed || lag >= lastContactInterval {
		status.LastContactTime = metav1.NewTime(health.LastResponse)
	}
}

func isConfigured(status *v1alpha1.RemoteAgentStatus) bool {
	return meta.IsStatusConditionTrue(status.Conditions, v1alpha1.ConditionConfigured)
}

// summarize returns the reason and the message of the Ready condition of a configured agent.
func summarize(agent *v1alpha1.RemoteAgent, status *v1alpha1.RemoteAgentStatus) (v1alpha1.Reason, string) {
	for _, conditionType := range []string{v1alpha1.ConditionReachable, v1alpha1.ConditionAuthenticated} {
		condition := meta.FindStatusCondition(status.Conditions, conditionType)
		if condition != nil && condition.Status == metav1.ConditionFalse {
			return v1alpha1.ConditionReason(status.Conditions, conditionType), condition.Message
		}
	}

	if agentpool.CanPing(agent) && !meta.IsStatusConditionTrue(status.Conditions, v1alpha1.ConditionReachable) {
		return v1alpha1.ReasonConnecting, "waiting for the agent's first response"
	}

	message := meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionConfigured).Message
	if agent.Spec.Suspend {
		message = "suspended; " + message
	}
	return v1alpha1.ReasonAsExpected, message
}

// setObservedLimitations reports the limitations that only calls to the agent reveal.
func setObservedLimitations(status, old *v1alpha1.RemoteAgentStatus, health agentpool.Health) {
	if status.Endpoint == nil {
		return
	}

	setLimitation(status, old, health.SpeaksProtocol, v1alpha1.Limitation{
		Reason: v1alpha1.LimitationProtocolMismatch,
		Message: "the agent doesn't know the call that polls a task in A2A " + status.Endpoint.ProtocolVersion +
			", so jobs will probably fail. Correct the version and the URL in its card, or set them in spec.interfaces. " +
			"If both are right, have its gateway forward the A2A-Version header",
	})

	setLimitation(status, old, health.PassesPings, v1alpha1.Limitation{
		Reason: v1alpha1.LimitationPingFailed,
		Message: "the agent responded with a server error when asked for a task that doesn't exist, so jobs may fail. " +
			"Some healthy agents do that too; probe the agent to find out",
	})

	if agentclient.CanListTasks(*status.Endpoint) {
		setLimitation(status, old, health.ListsTasks, v1alpha1.Limitation{
			Reason: v1alpha1.LimitationNoTaskListing,
			Message: "the agent refused to list its tasks at the latest lookup: a message whose response is lost is " +
				"Unknown, unless the agent deduplicates. If it lists tasks only to known callers, set spec.authentication",
		})
	}
}

// setLimitation adds or removes a limitation. supported is nil if this process hasn't made the call that would tell.
// The old status then remains valid, unless the spec or the endpoint has changed.
func setLimitation(status, old *v1alpha1.RemoteAgentStatus, supported *bool, limitation v1alpha1.Limitation) {
	unchanged := old.ObservedGeneration == status.ObservedGeneration && ptr.Equal(old.Endpoint, status.Endpoint)
	applies := unchanged && old.HasLimitation(limitation.Reason)
	if supported != nil {
		applies = !*supported
	}

	status.Limitations = slices.DeleteFunc(status.Limitations, func(existing v1alpha1.Limitation) bool {
		return existing.Reason == limitation.Reason
	})
	if applies {
		status.Limitations = append(status.Limitations, limitation)
	}
}

// setContractCondition sets ContractHonored for an agent that has promised to deduplicate. The condition is false if an
// existing Delegation has recorded duplicate tasks.
func (r *Reconciler) setContractCondition(
	ctx context.Context, agent *v1alpha1.RemoteAgent, status *v1alpha1.RemoteAgentStatus,
) error {
	if status.Deduplication == nil || status.Deduplication.Mode != v1alpha1.DeduplicationMessageID {
		meta.RemoveStatusCondition(&status.Conditions, v1alpha1.ConditionContractHonored)
		return nil
	}

	key := client.ObjectKeyFromObject(agent).String()
	duplicated, err := cache.ListDelegations(ctx, r.Client, metav1.NamespaceAll, cache.ByDuplicates, key)
	if err != nil {
		return err
	}
	if len(duplicated) > 0 {
		r.conditionWriter(status).Set(v1alpha1.ConditionContractHonored, metav1.ConditionFalse,
			v1alpha1.ReasonDuplicateTasks, duplicatesMessage(duplicated))
		return nil
	}

	r.conditionWriter(status).Set(v1alpha1.ConditionContractHonored, metav1.ConditionTrue,
		v1alpha1.ReasonAsExpected, "no duplicate tasks have been observed")
	return nil
}

func duplicatesMessage(duplicated []v1alpha1.Delegation) string {
	d := &duplicated[0]
	return fmt.Sprintf("%d messages created duplicate tasks, such as %s of Delegation %s in namespace %s: "+
		"set spec.contract.deduplication.mode to None until the agent deduplicates",
		len(duplicated), record.Read(d).SentMessageID(), d.Name, d.Namespace)
}
