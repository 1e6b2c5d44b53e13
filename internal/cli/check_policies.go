// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	admissionregistrationv1 "k8s.io/api/admissionregistration/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// policyNames are the names of the admission policies of every installation, and of their bindings.
var policyNames = []string{
	"delegation-operator-author", "delegation-operator-configmaps", "delegation-operator-credentials",
	"delegation-operator-gitops", "delegation-operator-limits", "delegation-operator-sources",
	"delegation-operator-status",
}

const approverPolicyName = "approvers.delegations.a2a.delegation.dev"

func (k *checkCommand) checkPolicies(ctx context.Context) finding {
	var missing []string
	for _, name := range policyNames {
		key := client.ObjectKey{Name: name}
		policy := &admissionregistrationv1.ValidatingAdmissionPolicy{}
		binding := &admissionregistrationv1.ValidatingAdmissionPolicyBinding{}

		err := errors.Join(k.client.Get(ctx, key, policy), k.client.Get(ctx, key, binding))
		if client.IgnoreNotFound(err) != nil {
			return k.probeAuthorPolicy(ctx)
		}
		if err != nil || !denies(binding) {
			missing = append(missing, name)
		}
	}

	if len(missing) > 0 {
		return finding{no, fmt.Sprintf("missing or not enforced: %s; %s", strings.Join(missing, ", "), installAdvice)}
	}
	return finding{yes, fmt.Sprintf("all %d are installed and enforced", len(policyNames))}
}

// checkApproverPolicy checks the optional approver policy. The finding has no reason if the user can't list policies.
func (k *checkCommand) checkApproverPolicy(ctx context.Context) finding {
	policies := &admissionregistrationv1.ValidatingAdmissionPolicyList{}
	bindings := &admissionregistrationv1.ValidatingAdmissionPolicyBindingList{}

	err := errors.Join(k.client.List(ctx, policies), k.client.List(ctx, bindings))
	if err != nil {
		return finding{answer: unclear}
	}

	return assessApproverPolicy(policies.Items, bindings.Items)
}

// assessApproverPolicy accepts an approver policy that is either enforced or absent. Its name may have a prefix.
func assessApproverPolicy(
	policies []admissionregistrationv1.ValidatingAdmissionPolicy,
	bindings []admissionregistrationv1.ValidatingAdmissionPolicyBinding,
) finding {
	installed := sets.New[string]()
	for _, policy := range policies {
		if strings.HasSuffix(policy.Name, approverPolicyName) {
			installed.Insert(policy.Name)
		}
	}

	for _, binding := range bindings {
		if installed.Has(binding.Spec.PolicyName) && denies(&binding) {
			return finding{yes, "The approver policy is enforced: only users with the approve verb may reply to questions."}
		}
	}

	const consequence = "everybody who may create a Delegation may also approve.\n"
	if installed.Len() > 0 {
		return finding{no, "The approver policy isn't enforced: " + consequence +
			"It needs a ValidatingAdmissionPolicyBinding with Deny in spec.validationActions."}
	}
	return finding{yes, "The optional approver policy isn't installed: " + consequence +
		"To install it, set the chart's approverPolicy.enabled value."}
}

// denies reports whether a binding rejects violations. With only Warn or Audit, they are admitted.
func denies(binding *admissionregistrationv1.ValidatingAdmissionPolicyBinding) bool {
	return slices.Contains(binding.Spec.ValidationActions, admissionregistrationv1.Deny)
}

// probeAuthorPolicy is the check for users who may not read policies. It makes a dry run in another user's name, which
// the policy refuses unless the user is trusted.
func (k *checkCommand) probeAuthorPolicy(ctx context.Context) finding {
	s := k.newIdleSchedule()
	s.Spec.Template.Spec.Author = "system:another-user"

	err := k.client.Create(ctx, s, client.DryRunAll)
	if err == nil && !k.isTrusted(ctx) {
		return finding{no, "the author policy isn't enforced; " + installAdvice}
	}
	if err != nil && strings.Contains(err.Error(), "delegation-operator-author") {
		return finding{yes, "the author policy is enforced; only an administrator can check the others"}
	}
	return finding{unclear, "you can neither read the policies nor test them with a DelegationSchedule"}
}

// isTrusted reports whether the admission policies exempt the user.
func (k *checkCommand) isTrusted(ctx context.Context) bool {
	review := &authorizationv1.SelfSubjectAccessReview{}
	review.Spec.ResourceAttributes = &authorizationv1.ResourceAttributes{
		Verb:     "trust",
		Group:    v1alpha1.GroupVersion.Group,
		Resource: "delegations",
	}

	err := k.client.Create(ctx, review)
	return err == nil && review.Status.Allowed
}
