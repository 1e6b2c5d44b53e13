// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/results"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// artifactsCommand implements kubectl delegation artifacts.
type artifactsCommand struct {
	*plugin
	dir       string
	show      string
	overwrite bool
	fromAgent bool
}

const artifactsLong = `List the results of the latest task, and the attachments of the agent's questions.
To print only the main result, use kubectl delegation result.

--save verifies their digests and writes them to a directory. Links are never fetched. If a result can't be saved, the
others still are, and the exit code is 1. With -l, results are named DELEGATION/NAME. Results in a bucket are read with
your own AWS_* variables or AWS profile; AWS_ENDPOINT_URL selects a server other than AWS.

--from-agent saves a result that was too large for the cluster. It connects to the agent from this machine, and reads
the RemoteAgent's credentials with your permissions.`

func (p *plugin) artifacts() *cobra.Command {
	a := &artifactsCommand{plugin: p}
	c := &cobra.Command{
		Use:               "artifacts (NAME | -l SELECTOR)",
		Short:             "List or save all files that a job returned",
		Long:              artifactsLong,
		Example:           "  kubectl delegation artifacts reconcile-2026-09 --save results",
		PreRunE:           a.validateFlags,
		RunE:              p.action(0, 1, a.run),
		ValidArgsFunction: p.completeDelegations(1, nil),
	}

	c.Flags().StringVar(&a.dir, "save", "", "directory to save the results in; created if missing")
	c.Flags().BoolVar(&a.overwrite, "overwrite", false, "replace existing files")
	c.Flags().BoolVar(&a.fromAgent, "from-agent", false, "fetch the results from the agent instead of the cluster")
	c.Flags().BoolVarP(&p.yes, "yes", "y", false, "with --from-agent, connect without asking for confirmation")
	c.Flags().StringVar(&a.show, "show", "", "print the content of the result with this name")
	bindChoice(c, &p.format, "output", "o", "print the list in a machine-readable format", "json", "yaml", "name")
	p.bindSelector(c)
	c.MarkFlagsMutuallyExclusive("save", "show", "output")

	return c
}

func (a *artifactsCommand) validateFlags(c *cobra.Command, _ []string) error {
	// Without this check, a script with an empty variable would save nothing and succeed.
	needsValue := c.Flags().Changed("save") || c.Flags().Changed("show")
	if needsValue && a.dir == "" && a.show == "" {
		return errors.New("the value is empty; --save needs a directory, and --show needs a name")
	}

	if a.show != "" && a.selector != "" {
		return errors.New("--show prints one result of one job; specify its NAME, or use --save with the selector")
	}
	if a.fromAgent && (a.dir == "" || a.selector != "") {
		return errors.New("--from-agent saves the results of one job; specify its NAME, and a directory with --save")
	}

	return nil
}

func (a *artifactsCommand) run(ctx context.Context, names []string) error {
	targets, err := a.findTargets(ctx, names)
	if err != nil {
		return err
	}

	if a.fromAgent {
		return a.saveFromAgent(ctx, targets[0])
	}

	all := []v1alpha1.ArtifactStatus{}
	for _, d := range targets {
		for _, e := range a.list(d) {
			if len(names) == 0 {
				e.Name = d.Name + "/" + e.Name
			}
			all = append(all, e)
		}
	}

	switch {
	case a.dir != "":
		return cmp.Or(a.saveStored(ctx, all), checkAllListed(targets))
	case a.show != "":
		return a.printOne(ctx, targets[0], all)
	case a.format == "name":
		for _, e := range all {
			a.printf("%s\n", e.Name)
		}
	case a.format != "":
		return a.printValue(all)
	case len(all) > 0:
		a.printf("%s", screen.Artifacts(all))
		job := targets[0]
		if main := job.Status.Result.Artifact; len(names) == 1 && main != "" && isCompletedJob(job) {
			a.note("To print the main result, %s: %s", main, a.prompt.Command("result", job))
		}
	}

	return nil
}

// list returns a job's results, and its questions' attachments with a prefix such as "question-1-". It warns about
// anything that is missing.
func (a *artifactsCommand) list(d *v1alpha1.Delegation) []v1alpha1.ArtifactStatus {
	inBackoff := d.Status.Reason() == v1alpha1.ReasonRetrying && d.Status.TaskID != ""
	if inBackoff || record.IsRetryPending(d) {
		a.note("%s is waiting for a retry; these are the results of the task that failed.", d.Name)
	}

	if d.Status.Phase != v1alpha1.PhaseCompleted && a.dir != "" {
		a.note("warning: %s is %s, so these aren't the results of completed work.", d.Name, state.Phase(d))
	}

	entries := results.List(d.Status.Results)
	for _, q := range d.Status.Questions {
		for _, e := range results.List(q.Results) {
			e.Name = fmt.Sprintf("question-%d-%s", q.Number, e.Name)
			entries = append(entries, e)
		}
	}

	if len(entries) == 0 {
		a.note("%s has no artifacts; its phase is %s.", d.Name, state.Phase(d))
	}

	if d.Status.OmittedArtifacts != nil {
		a.note("%s: %s", d.Name, state.DescribeMissingJobResults(d))
	}

	return entries
}

// printOne prints the entry that --show names.
func (a *artifactsCommand) printOne(ctx context.Context, d *v1alpha1.Delegation, all []v1alpha1.ArtifactStatus) error {
	at := slices.IndexFunc(all, func(e v1alpha1.ArtifactStatus) bool { return e.Name == a.show })
	if at < 0 {
		return fmt.Errorf("--show: %s has no %q; %s lists the names", d.Name, a.show, a.prompt.Command("artifacts", d))
	}

	content, err := results.NewReader(a.client, results.OpenUserBucket(), a.namespace).Read(ctx, all[at])
	if err != nil {
		return err
	}

	return a.printContent(string(content), "")
}
