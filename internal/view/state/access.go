// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// This file has the commands that grant access. They are for an administrator, so they omit the user's flags: those
// would deny the commands too, and kubectl create rolebinding would take --user for a subject.

// GrantName returns the name of the Role and the RoleBinding that let the manager read a Secret.
func GrantName(secretName string) string {
	return "delegation-operator-read-" + secretName
}

// GrantCommands returns the commands that let the manager read the Secret that a RemoteAgent is waiting for, or nil.
// They come from status.missingAccess, which never quotes the agent.
func GrantCommands(p Prompt, ra *v1alpha1.RemoteAgent) []string {
	access := ra.Status.MissingAccess

	// The RemoteAgent's author chooses the name, and an administrator pastes it into a shell.
	isValidName := len(validation.IsDNS1123Subdomain(access.SecretName)) == 0
	if !isValidName || ra.Status.ObservedGeneration != ra.Generation {
		return nil
	}

	admin := p.ForAdministrator()
	name := GrantName(access.SecretName)

	return []string{
		admin.Kubectl("create role "+name, ra.Namespace, "--verb get --resource secrets --resource-name "+access.SecretName),
		admin.Kubectl("create rolebinding "+name, ra.Namespace, "--role "+name+" --user "+QuoteForShell(access.User)),
	}
}

// SharingSteps returns the bindings that the teams of some namespaces may need once an agent is shared with them.
func SharingSteps(p Prompt, ra *v1alpha1.RemoteAgent, namespaces []string) []Step {
	if len(namespaces) == 0 {
		return nil
	}

	bind := func(name, namespace, role string) string {
		return p.ForAdministrator().Kubectl("create rolebinding "+name, namespace, "--clusterrole "+role+" --user USER")
	}

	steps := []Step{{
		Advice:  "To let the teams' users view the agents of namespace " + ra.Namespace,
		Command: bind(ra.Name+"-viewers", ra.Namespace, "delegation-operator-agent-viewer"),
	}}
	for _, namespace := range namespaces {
		steps = append(steps, Step{
			Advice:  "If the approver policy is enabled, to let a lead approve in namespace " + namespace,
			Command: bind("approvers", namespace, "delegation-operator-approver"),
		})
	}
	return steps
}
