// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package controllers has the reconcilers. The one for Delegations loads the state, asks internal/outbox for the next
// step, performs it, and repeats. Start reading at delegation.go.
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
