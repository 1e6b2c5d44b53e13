// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

import (
	"context"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
)

// probeAuthorPolicy finds out whether the author policy is in force in a namespace, by a dry run that only this policy
// refuses. Unlike reading the policy, that needs no further rights, and it notices a binding that only warns or that
// leaves the namespace out.
func probeAuthorPolicy(ctx context.Context, c client.Writer, namespace string) (outbox.PolicyCheck, error) {
	probe := &v1alpha1.Delegation{}
	probe.Namespace, probe.GenerateName, probe.Labels = namespace, "probe-", map[string]string{v1alpha1.ProbeLabel: ""}
	probe.Spec.AgentRef.Name, probe.Spec.Message.Parts = "probe", []v1alpha1.Part{{Text: new("probe")}}
	switch err := c.Create(ctx, probe, client.DryRunAll, client.DisableReadYourWritesConsistency); {
	case err == nil:
		return outbox.PolicyCheck{Detail: "the API server accepts an object that the policy refuses"}, nil
	case strings.Contains(err.Error(), v1alpha1.ProbeRefusal):
		return outbox.PolicyCheck{IsInForce: true}, nil
	case apierrors.IsForbidden(err), apierrors.IsInvalid(err), apierrors.IsBadRequest(err):
		// The error has a generated name, and each new text in a condition would be a write.
		return outbox.PolicyCheck{Detail: "something else refuses the dry run of a Delegation with the label " +
			v1alpha1.ProbeLabel}, nil
	default:
		return outbox.PolicyCheck{}, err
	}
}
