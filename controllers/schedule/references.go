// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package schedule

import (
	"context"
	"errors"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/types"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/event"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/schedule"
)

// This file reads and watches what a schedule's template refers to: its RemoteAgent and its ConfigMaps.

const (
	// byReference indexes schedules by the kind/namespace/name of those objects.
	byReference = "spec.template.references"
	agentKind   = "RemoteAgent"
)

// observeAgent sets what the input says about the schedule's RemoteAgent.
func (r *Reconciler) observeAgent(ctx context.Context, input *schedule.Input) error {
	sched := input.Schedule
	input.AgentMissing = true

	usable, err := r.Agents.CanUse(ctx, sched.AgentKey(), sched.Namespace)
	if err != nil || !usable {
		return err
	}

	agent := &v1alpha1.RemoteAgent{}
	if err := r.Client.Get(ctx, sched.AgentKey(), agent); err != nil {
		return client.IgnoreNotFound(err)
	}

	input.AgentMissing = false
	input.AgentNeedsAuthor = agent.Spec.PreventSelfApproval
	input.AgentProblem = agentProblem(agent)
	return nil
}

// agentProblem returns why an agent can't take a job, or "" if it can or hasn't been checked yet.
func agentProblem(agent *v1alpha1.RemoteAgent) v1alpha1.Reason {
	switch {
	case agent.Spec.Suspend:
		return v1alpha1.ReasonSuspended
	case meta.IsStatusConditionFalse(agent.Status.Conditions, v1alpha1.ConditionReady):
		return v1alpha1.ReadyReason(agent.Status.Conditions)
	default:
		return ""
	}
}

// findMissingInput returns the first key of a ConfigMap that the schedule's message needs in vain, or nil.
func (r *Reconciler) findMissingInput(
	ctx context.Context, sched *v1alpha1.DelegationSchedule,
) (*schedule.MissingInput, error) {
	read := map[string]auth.Object{}

	for _, ref := range configMapRefs(sched) {
		configMap, isRead := read[ref.Name]
		if !isRead {
			var err error
			configMap, err = r.Agents.Credentials.ReadAll(ctx, sched.Namespace, auth.KindConfigMap, ref.Name)
			if errors.Is(err, auth.ErrNotFound) {
				return &schedule.MissingInput{KeyReference: ref}, nil
			}
			if err != nil {
				return nil, err
			}
			read[ref.Name] = configMap
		}

		if _, hasKey := configMap.Values[ref.Key]; !hasKey {
			return &schedule.MissingInput{KeyReference: ref, LacksKey: true}, nil
		}
	}

	return nil, nil
}

func configMapRefs(sched *v1alpha1.DelegationSchedule) []v1alpha1.KeyReference {
	var refs []v1alpha1.KeyReference
	for _, part := range sched.Spec.Template.Spec.Message.Parts {
		if part.ValueFrom != nil && part.ValueFrom.ConfigMapKeyRef != nil {
			refs = append(refs, *part.ValueFrom.ConfigMapKeyRef)
		}
	}
	return refs
}

func referenceKeys(o client.Object) []string {
	sched := o.(*v1alpha1.DelegationSchedule)

	keys := []string{referenceKey(agentKind, sched.AgentKey())}
	for _, ref := range configMapRefs(sched) {
		name := types.NamespacedName{Namespace: sched.Namespace, Name: ref.Name}
		keys = append(keys, referenceKey(auth.KindConfigMap, name))
	}
	return keys
}

func referenceKey(kind string, name types.NamespacedName) string {
	return kind + "/" + name.String()
}

// enqueueReferrers returns a handler that enqueues the schedules, in all namespaces, that refer to an object of a kind.
func (r *Reconciler) enqueueReferrers(kind string) handler.EventHandler {
	return handler.EnqueueRequestsFromMapFunc(func(ctx context.Context, o client.Object) []reconcile.Request {
		list := &v1alpha1.DelegationScheduleList{}
		err := r.Client.List(ctx, list,
			client.MatchingFields{byReference: referenceKey(kind, client.ObjectKeyFromObject(o))},
			client.UnsafeDisableDeepCopy,
			client.DisableReadYourWritesConsistency,
		)
		if err != nil {
			ctrl.LoggerFrom(ctx).Error(err, "Can't list DelegationSchedules")
		}

		requests := make([]reconcile.Request, len(list.Items))
		for i := range list.Items {
			requests[i].NamespacedName = client.ObjectKeyFromObject(&list.Items[i])
		}
		return requests
	})
}

// hasAgentChanged filters out the status updates that don't change whether an agent can take a job.
func hasAgentChanged(e event.UpdateEvent) bool {
	before := e.ObjectOld.(*v1alpha1.RemoteAgent)
	after := e.ObjectNew.(*v1alpha1.RemoteAgent)

	return before.Generation != after.Generation || agentProblem(before) != agentProblem(after)
}
