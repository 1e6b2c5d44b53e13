// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package controllers has the operator's five controllers. Only the controller of a kind writes that kind's status.
//
//   - DelegationReconciler (delegation*.go) loads the state of a Delegation, asks internal/outbox for the next step,
//     performs that step, and repeats. Start reading at delegation.go.
//   - RemoteAgentReconciler (remoteagent*.go) checks an agent's credentials and card, and selects its endpoint.
//   - ScheduleReconciler (schedule.go) creates the runs of a DelegationSchedule.
//   - RunOwnerReconciler (runowner.go) makes a run the owner of its replies.
//   - ResultOwnerReconciler (resultowner.go) makes a Delegation the owner of its restored results.
//
// A job is a Delegation that starts a task, and a reply is a Delegation that answers a question of a job's task. The
// journal is an annotation in which the operator records each attempt to send a message before it makes the attempt.
//
// The cache drops most fields of finished Delegations, and large messages; see cache_trim.go. So read other
// Delegations with findSummary or listSummaries, which return only what is always there.
package controllers

// +kubebuilder:rbac:groups=a2a.delegation.dev,resources=delegations,verbs=get;list;watch;create;patch;delete
// +kubebuilder:rbac:groups=a2a.delegation.dev,resources=delegations/status,verbs=update;patch
// +kubebuilder:rbac:groups=a2a.delegation.dev,resources=delegations/finalizers,verbs=update
// +kubebuilder:rbac:groups=a2a.delegation.dev,resources=remoteagents,verbs=get;list;watch;patch
// +kubebuilder:rbac:groups=a2a.delegation.dev,resources=remoteagents/finalizers,verbs=update
// +kubebuilder:rbac:groups=a2a.delegation.dev,resources=remoteagents/status,verbs=update;patch
// +kubebuilder:rbac:groups=a2a.delegation.dev,resources=delegationschedules,verbs=get;list;watch
// +kubebuilder:rbac:groups=a2a.delegation.dev,resources=delegationschedules/finalizers,verbs=update
// +kubebuilder:rbac:groups=a2a.delegation.dev,resources=delegationschedules/status,verbs=update;patch
// +kubebuilder:rbac:groups="",resources=namespaces,verbs=get;list;watch
// +kubebuilder:rbac:groups="",resources=configmaps,verbs=get;list;watch;create;update;delete
// +kubebuilder:rbac:groups=events.k8s.io,resources=events,verbs=create;patch
