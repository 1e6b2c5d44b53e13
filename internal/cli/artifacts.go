// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"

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
others still are, and the exit code is 1. For several jobs, results are named DELEGATION/NAME.

A file keeps the agent's name for it, without directories and unsafe characters. -o prints its stored name, which is
ASCII. --show and --from-artifact take either name.

Results in a bucket are read with your own AWS_* variables or AWS profile, from the server that the manager used.
AWS_ENDPOINT_URL overrides that server.

--from-agent saves a result that was too large for the cluster. It connects to the agent from this machine, and reads
the RemoteAgent's credentials with your permissions.`

func (p *plugin) artifacts() *cobra.Command {
	a := &artifactsCommand{plugin: p}
	c := &cobra.Command{
		Use:               "artifacts [NAME...]",
		Short:             "List or save all files that a job returned",
		Long:              artifactsLong,
		Example:           "  kubectl delegation artifacts reconcile-2026-09 --save results",
		RunE:              p.action(0, -1, a.run),
		ValidArgsFunction: p.completeDelegations(0, nil),
	}

	c.Flags().StringVar(&a.dir, "save", "", "directory to save the results in; created if missing")
	c.Flags().BoolVar(&a.overwrite, "overwrite", false, "replace existing files")
	c.Flags().BoolVar(&a.fromAgent, "from-agent", false, "fetch the results from the agent instead of the cluster")
	c.Flags().BoolVarP(&p.yes, "yes", "y", false, "with --from-agent, connect without asking for confirmation")
	c.Flags().StringVar(&a.show, "show", "", "print the content of the result with this name")
	p.bindSelection(c)
	p.bindReport(c)

	c.MarkFlagsMutuallyExclusive("save", "show", "output")
	markFlagRequires(c, "overwrite", "save")
	markFlagRequires(c, "from-agent", "save")
	markFlagRequires(c, "yes", "from-agent")

	return c
}

func (a *artifactsCommand) run(ctx context.Context, names []string) error {
	single := len(names) == 1
	if a.show != "" && !single {
		return errors.New("--show prints one result of one job; specify its NAME, or use --save for several jobs")
	}
	if a.fromAgent && !single {
		return errors.New("--from-agent saves the results of one job; specify its NAME")
	}
	if a.dir != "" && a.allNamespaces {
		return errors.New("--save can't tell the jobs of different namespaces apart; use -n NAMESPACE instead of -A")
	}

	targets, err := a.selectTargets(ctx, names)
	if err != nil || (len(targets) == 0 && !a.isForProgram()) {
		return err
	}

	if a.fromAgent {
		return a.saveFromAgent(ctx, targets[0])
	}

	all := a.listAll(targets, single)
	switch {
	case a.dir != "":
		return cmp.Or(a.saveStored(ctx, withFileNames(all)), checkAllListed(targets))
	case a.show != "":
		return a.printOne(ctx, targets[0], all)
	case a.isForProgram():
		return printList(a.plugin, withStoredNames(all), func(e v1alpha1.ArtifactStatus) string { return e.Name })
	case len(all) > 0:
		a.printTable(screen.Artifacts(withFileNames(all)))
		if single {
			a.suggestCommands(targets[0], all)
		}
	}

	return nil
}

func (a *artifactsCommand) suggestCommands(job *v1alpha1.Delegation, all []artifact) {
	if !isCompletedJob(job) {
		return
	}

	if main, ok := findArtifact(all, job.Status.Result.Artifact); ok {
		a.note("To print the main result, %s: %s", main.fileName, a.prompt.Command("result", job))
	}
}

// listAll returns the results of jobs. Unless the user has named a single job, their names begin with their job's.
func (a *artifactsCommand) listAll(jobs []*v1alpha1.Delegation, single bool) (all []artifact) {
	for _, d := range jobs {
		prefix := ""
		if !single {
			prefix = d.Name + "/"
		}
		if a.allNamespaces {
			prefix = d.Namespace + "/" + prefix
		}

		for _, e := range a.list(d) {
			all = append(all, e.withPrefix(prefix))
		}
	}

	return all
}

// list is like listArtifacts, and warns about anything that is missing.
func (a *artifactsCommand) list(d *v1alpha1.Delegation) []artifact {
	inBackoff := d.Status.Reason() == v1alpha1.ReasonRetrying && d.Status.TaskID != ""
	if inBackoff || record.IsRetryPending(d) {
		a.note("%s is waiting for a retry; these are the results of the task that failed.", d.Name)
	}

	if d.Status.Phase != v1alpha1.PhaseCompleted && a.dir != "" {
		a.note("warning: %s is %s, so these aren't the results of completed work.", d.Name, state.Phase(d))
	}

	entries := listArtifacts(d)
	if len(entries) == 0 {
		a.note("%s has no artifacts; its phase is %s.", d.Name, state.Phase(d))
	}

	if d.Status.OmittedArtifacts != nil {
		a.note("%s: %s", d.Name, state.DescribeMissingJobResults(a.prompt, d))
	}

	return entries
}

// printOne prints the entry that --show names.
func (a *artifactsCommand) printOne(ctx context.Context, d *v1alpha1.Delegation, all []artifact) error {
	found, ok := findArtifact(all, a.show)
	if !ok {
		return fmt.Errorf("--show: %s has no %q; %s lists the names", d.Name, a.show, a.prompt.Command("artifacts", d))
	}

	content, err := results.NewReader(a.client, a.openBucket(), a.namespace).Read(ctx, found.ArtifactStatus)
	if err != nil {
		return fmt.Errorf("%s can't be opened: %w", found.fileName, err)
	}

	return a.printContent(string(content), "")
}
