// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
)

const describeLong = `Show a job's timeline with its replies, follow-ups and artifacts, and suggest the next step.
For a schedule, show its state, its next time and its latest runs. Agents and receipts can be described too.

KIND is delegation, schedule, agent or receipt, or kubectl's name for one of them. Without KIND, they are tried in
that order.`

func (p *plugin) describe() *cobra.Command {
	c := &cobra.Command{
		Use:               "describe ([KIND/]NAME | KIND NAME)",
		Aliases:           []string{"tree"},
		Short:             "Show a job or a schedule, and what to do next",
		Long:              describeLong,
		Example:           "  kubectl delegation describe schedule/nightly",
		SuggestFor:        []string{"status"},
		RunE:              p.action(1, 2, p.runDescribe),
		ValidArgsFunction: p.completeDescribed,
	}

	p.bindReport(c)
	return c
}

func (p *plugin) completeDescribed(
	c *cobra.Command, args []string, prefix string,
) ([]string, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, noFiles
	}

	jobs, _ := p.completeDelegations(1, nil)(c, args, prefix)
	schedules, _ := p.completeSchedules()(c, args, prefix)
	return append(jobs, schedules...), noFiles
}

func (p *plugin) runDescribe(ctx context.Context, args []string) error {
	object, err := p.findObject(ctx, strings.Join(args, "/"))
	if err != nil {
		return err
	}
	if p.isForProgram() {
		return p.printObject(object)
	}

	switch object := object.(type) {
	case *v1alpha1.Delegation:
		return p.printJob(ctx, object)
	case *v1alpha1.DelegationSchedule:
		return p.printSchedule(ctx, object)
	case *v1alpha1.RemoteAgent:
		p.printAgent(ctx, object)
	case *v1alpha1.DelegationReceipt:
		p.printf("%s", screen.Receipt(object, time.Now()))
	}
	return nil
}

func (p *plugin) printJob(ctx context.Context, d *v1alpha1.Delegation) error {
	relatives, err := p.findConversation(ctx, d)
	if err != nil {
		return err
	}

	p.printf("%s", screen.Describe(p.prompt, d, relatives, terminalWidth(p.Out), time.Now()))
	p.suggestGrantForJob(ctx, d)
	return nil
}

func (p *plugin) printSchedule(ctx context.Context, s *v1alpha1.DelegationSchedule) error {
	runs, err := p.findRuns(ctx, s)
	if err != nil {
		return err
	}
	if err := p.refreshClaims(ctx, runs...); err != nil {
		return err
	}

	p.printf("%s", screen.Schedule(p.prompt, s, runs, terminalWidth(p.Out), time.Now()))
	return nil
}

// describedKind is a kind that describe can show.
type describedKind struct {
	// object is empty, and receives what is found.
	object client.Object
	// names are the singular names of the kind. The first is for messages.
	names []string
}

// describedKinds returns the kinds in the order in which a bare name is looked up.
func describedKinds() []describedKind {
	return []describedKind{
		{&v1alpha1.Delegation{}, []string{"delegation", "dlg"}},
		{&v1alpha1.DelegationSchedule{}, []string{"schedule", "delegationschedule", "dls"}},
		{&v1alpha1.RemoteAgent{}, []string{"agent", "remoteagent"}},
		{&v1alpha1.DelegationReceipt{}, []string{"receipt", "delegationreceipt"}},
	}
}

// hasName accepts what kubectl does: any case, the plural, and a suffix with the API group.
func (k describedKind) hasName(name string) bool {
	name = strings.TrimSuffix(strings.ToLower(name), "."+v1alpha1.GroupVersion.Group)
	return slices.Contains(k.names, name) || slices.Contains(k.names, strings.TrimSuffix(name, "s"))
}

// findObject reads the object [KIND/]NAME.
func (p *plugin) findObject(ctx context.Context, arg string) (client.Object, error) {
	kindName, name, hasKind := strings.Cut(arg, "/")
	if !hasKind {
		return p.findObjectOfAnyKind(ctx, arg)
	}

	for _, kind := range describedKinds() {
		if kind.hasName(kindName) {
			return kind.object, p.client.Get(ctx, client.ObjectKey{Namespace: p.namespace, Name: name}, kind.object)
		}
	}
	return nil, fmt.Errorf("can't describe the kind %q: write delegation, schedule, agent or receipt", kindName)
}

func (p *plugin) findObjectOfAnyKind(ctx context.Context, name string) (client.Object, error) {
	var searched []string
	for _, kind := range describedKinds() {
		err := p.client.Get(ctx, client.ObjectKey{Namespace: p.namespace, Name: name}, kind.object)

		switch {
		case apierrors.IsNotFound(err):
			searched = append(searched, kind.names[0]+"s")
		case apierrors.IsForbidden(err) && len(searched) > 0: // an approver may read only Delegations
		default:
			return kind.object, err
		}
	}

	return nil, fmt.Errorf("%q not found in namespace %s (searched %s): %s lists the names; -n selects another namespace",
		name, p.namespace, strings.Join(searched, ", "), p.prompt.Kubectl("get a2a", p.namespace, ""))
}
