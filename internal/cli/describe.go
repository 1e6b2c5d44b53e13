// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/delegation-dev/delegation-operator/internal/view/screen"
)

func (p *plugin) describe() *cobra.Command {
	return &cobra.Command{
		Use:               "describe NAME",
		Aliases:           []string{"tree"},
		Short:             "Show a job's history, and what to do next",
		Long:              "Show a job's timeline with its replies, follow-ups and artifacts, and suggest the next step.",
		SuggestFor:        []string{"logs", "status"},
		RunE:              p.action(1, 1, p.runDescribe),
		ValidArgsFunction: p.completeDelegations(1, nil),
	}
}

func (p *plugin) runDescribe(ctx context.Context, names []string) error {
	d, err := p.getDelegation(ctx, names[0])
	if err != nil {
		return err
	}

	all, _, err := p.listDelegations(ctx, "")
	if err != nil {
		return err
	}

	p.printf("%s", screen.Describe(p.prompt, d, all, terminalWidth(p.Out), time.Now()))
	return nil
}
