// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

import (
	"context"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/labels"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/kube/inherit"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
)

// probeAuthorPolicy finds out whether the admission policy for spec.author is enforced in d's namespace. It creates, as
// a dry run, a Delegation that only this policy refuses. Unlike reading the policy, that needs no further permissions,
// and it detects a binding that only warns or that excludes the namespace. The probe has d's labels, so that another
// policy that requires labels doesn't refuse it first.
func (r *DelegationReconciler) probeAuthorPolicy(
	ctx context.Context, d *v1alpha1.Delegation,
) (outbox.PolicyCheck, error) {
	inherited, err := inherit.ReadLabels(ctx, r.Live, d)
	if client.IgnoreNotFound(err) != nil {
		return outbox.PolicyCheck{}, err
	}
	probe := v1alpha1.NewPolicyProbe(d.Namespace)
	probe.Labels = labels.Merge(inherited, probe.Labels)
	switch err := r.Client.Create(ctx, probe, client.DryRunAll, client.DisableReadYourWritesConsistency); {
	case err == nil:
		return outbox.PolicyCheck{Detail: "the API server accepts an object that the policy refuses"}, nil
	case strings.Contains(err.Error(), v1alpha1.ProbeRefusal):
		return outbox.PolicyCheck{IsInForce: true}, nil
	case apierrors.IsForbidden(err), apierrors.IsInvalid(err), apierrors.IsBadRequest(err):
		// The error's text is left out. It contains a generated name, so each probe would change the condition.
		return outbox.PolicyCheck{Detail: "something else refuses the dry run of a Delegation with the label " +
			v1alpha1.ProbeLabel}, nil
	default:
		return outbox.PolicyCheck{}, err
	}
}
