// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/kube/inherit"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
)

func (p *plugin) refine() *cobra.Command {
	d := &draft{plugin: p}
	c := &cobra.Command{
		Use:               "refine NAME [TEXT]",
		Short:             "Ask for a revision of a result",
		Long:              "Create a job that follows up NAME in the same context, once NAME has finished.",
		Example:           "  kubectl delegation refine reconcile-2026-09 'Leave out bank fees' --name revise-2026-09",
		RunE:              p.action(1, 2, d.submitRefinement),
		ValidArgsFunction: p.completeDelegations(1, nil),
	}

	c.Flags().StringVar(&d.Name, "name", "", "name of the new Delegation; NAME-refine-N by default")
	d.bind(c)
	d.bindLimits(c)
	d.bindExpectation(c)
	return c
}

func (d *draft) submitRefinement(ctx context.Context, args []string) error {
	target, err := d.getDelegation(ctx, args[0])
	if err != nil {
		return err
	}

	compose.Refine(&d.Delegation, target)
	d.Labels = inherit.Labels(target.Labels, d.Labels)
	if d.Name == "" {
		d.namesake = target
		d.Name, _, err = compose.FindRefinementName(ctx, d.client, target, "")
		if err != nil {
			return err
		}
	}

	if len(args) > 1 {
		part, err := d.readText(ctx, args[1])
		if err != nil {
			return fmt.Errorf("TEXT: %w", err)
		}
		d.Spec.Message.Parts = slices.Insert(d.Spec.Message.Parts, 0, part)
	}

	if !record.IsFinished(target) {
		d.note("%s is not done; this is sent once it is.", target.Name)
	}
	return d.submit(ctx)
}

// submitUnderNextName continues after another command has taken a refinement's default name.
func (d *draft) submitUnderNextName(ctx context.Context, object *v1alpha1.Delegation) error {
	name, exists, err := compose.FindRefinementName(ctx, d.client, d.namesake, d.Spec.MessageID)
	if err != nil {
		return err
	}
	if exists {
		object.Name = name
		return d.followExisting(ctx, object)
	}

	d.Name = name
	return d.submit(ctx)
}
