// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package controllers registers the operator's controllers with a manager, and declares their RBAC rules. Each kind has
// a package, whose Reconciler is the only writer of that kind's status:
//
//   - delegation loads the state of a Delegation, asks internal/outbox for the next step, performs that step, and
//     repeats. Start reading there. The package also restores the owner references of results, and prunes receipts.
//   - remoteagent checks an agent's credentials and card, selects its endpoint, and reports its health.
//   - schedule creates the runs of a DelegationSchedule.
//
// A job is a Delegation that starts a task, and a reply is a Delegation that answers a question from a job's task. The
// journal is an annotation in which the operator records each attempt to send a message before it makes the attempt.
//
// The controllers read trimmed objects; see internal/kube/cache.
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
// +kubebuilder:rbac:groups=a2a.delegation.dev,resources=delegationreceipts,verbs=get;list;watch;create;update;delete
// +kubebuilder:rbac:groups="",resources=namespaces,verbs=get;list;watch
// +kubebuilder:rbac:groups="",resources=configmaps,verbs=get;list;watch;create;update;delete
// +kubebuilder:rbac:groups=events.k8s.io,resources=events,verbs=create;patch
