// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"fmt"
	"slices"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/schedule"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
)

// This file has what the commands share that start a run of a schedule.

// getRunnableSchedule returns a schedule, unless a run from its template can't be started.
func (p *plugin) getRunnableSchedule(ctx context.Context, name string) (*v1alpha1.DelegationSchedule, error) {
	source := &v1alpha1.DelegationSchedule{}
	if err := p.client.Get(ctx, client.ObjectKey{Namespace: p.namespace, Name: name}, source); err != nil {
		return nil, err
	}
	if source.DecodeError != "" {
		return nil, fmt.Errorf("%s; correct it with %s", source.DecodeError,
			p.prompt.Kubectl("edit delegationschedule", source.Namespace, source.Name))
	}

	if warning := record.DescribeUnknownPlaceholder(schedule.UnknownPlaceholder(source)); warning != "" {
		p.note("warning: %s", screen.Line(warning, 400))
	}
	return source, p.checkTemplateAuthor(ctx, source)
}

// checkTemplateAuthor refuses a schedule whose own runs would stall for lack of an author. The new run has its creator
// as its author, so its success would hide that.
func (p *plugin) checkTemplateAuthor(ctx context.Context, source *v1alpha1.DelegationSchedule) error {
	if source.Spec.Template.Spec.Author != "" {
		return nil
	}

	agent := &v1alpha1.RemoteAgent{}
	isReadable := p.client.Get(ctx, source.AgentKey(), agent) == nil // users of a shared agent may not read it
	if !isReadable || !agent.Spec.PreventSelfApproval {
		return nil
	}

	return fmt.Errorf("RemoteAgent %s has preventSelfApproval, so the runs of %s need an author; "+
		"set spec.template.spec.author with %s", agent.Name, source.Name,
		p.prompt.Kubectl("edit delegationschedule", source.Namespace, source.Name))
}

// warnOfOverlap warns if a new run would start beside another, although its schedule doesn't allow that.
func (p *plugin) warnOfOverlap(source *v1alpha1.DelegationSchedule, runName string) {
	policy := source.Spec.ConcurrencyPolicy
	other := slices.IndexFunc(source.Status.Active, func(run v1alpha1.ActiveRun) bool { return run.Name != runName })
	if policy == v1alpha1.ConcurrencyAllow || other < 0 {
		return
	}

	p.note("warning: this run overlaps with the unfinished run %s. concurrencyPolicy: %s holds back only scheduled runs",
		source.Status.Active[other].Name, policy)
}
