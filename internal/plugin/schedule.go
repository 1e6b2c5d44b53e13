// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/plugin/compose"
	"github.com/delegation-dev/delegation-operator/internal/schedule"
)

// bindSchedule adds --from-schedule, and rejects the flags that would have no effect with it.
func (d *draft) bindSchedule(c *cobra.Command) {
	c.Flags().StringVar(&d.schedule, "from-schedule", "", "DelegationSchedule to run now, with its agent and message")
	allowed := []string{"from-schedule", "message-id", "wait", "timeout", "dry-run", "output", "template",
		"allow-missing-template-keys", "show-managed-fields"}
	c.PreRunE = func(c *cobra.Command, _ []string) (err error) {
		c.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if d.schedule != "" && f.Changed && !slices.Contains(allowed, f.Name) {
				err = fmt.Errorf("--%s can't be combined with --from-schedule: leave it out, "+
					"or edit the output of --dry-run=client -o yaml", f.Name)
			}
		})
		return err
	}
}

// buildDelegation builds the Delegation from the flags, or from a schedule's template.
func (p *plugin) buildDelegation(ctx context.Context, d *draft) (*v1alpha1.Delegation, error) {
	if d.schedule == "" {
		message, err := d.message.Template(p.readFile)
		if err != nil {
			return nil, err
		}
		return compose.Delegation(d.Options, message, time.Now(), uuid.NewString)
	}
	k, err := p.connect()
	if err != nil {
		return nil, err
	}
	s := &v1alpha1.DelegationSchedule{}
	if err := k.Get(ctx, client.ObjectKey{Namespace: k.namespace, Name: d.schedule}, s); err != nil {
		return nil, fmt.Errorf("--from-schedule: %w; see kubectl get delegationschedules -n %s", err, k.namespace)
	}
	// At a shared agent, ids must begin with the namespace.
	return schedule.NewManualRun(s, d.Name, cmp.Or(d.MessageID, s.Namespace+"/"+uuid.NewString()), time.Now())
}
