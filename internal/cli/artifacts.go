// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path"
	"slices"

	"github.com/spf13/cobra"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/results"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// artifactsCommand is kubectl delegation artifacts.
type artifactsCommand struct {
	*plugin
	dir, show            string
	overwrite, fromAgent bool
}

func (p *plugin) artifacts() *cobra.Command {
	a := &artifactsCommand{plugin: p}
	c := &cobra.Command{
		Use: "artifacts (NAME | -l SELECTOR)", Short: "List a Delegation's results, show one, or save them to files",
		Long: `List the results of the latest task, and what the agent sent with its questions. --save checks their digests
and writes them into a directory. Links are never fetched. If a result can't be saved the exit code is 1, and the
others are saved. With -l, results are named DELEGATION/NAME. Results in a bucket are read with your own AWS_*
variables or AWS profile; AWS_ENDPOINT_URL names a server other than AWS.

--from-agent saves a result that was too large for the cluster. It connects to the agent from this machine, and reads
the RemoteAgent's credentials with your permissions.`,
		Example: "  kubectl delegation artifacts reconcile-2026-09 --show report.md",
		// Without this check, a script with an empty variable would save nothing and succeed.
		PreRunE: func(c *cobra.Command, _ []string) error {
			if a.dir+a.show == "" && (c.Flags().Changed("save") || c.Flags().Changed("show")) {
				return errors.New("the value is empty; give a directory to --save, or a name to --show")
			}
			if a.show != "" && p.selector != "" {
				return errors.New("--show prints one result of one job; give its NAME, or use --save with the selector")
			}
			if a.fromAgent && (a.dir == "" || p.selector != "") {
				return errors.New("--from-agent saves the results of one job; give its NAME, and a directory to --save")
			}
			return nil
		},
		RunE: p.action(0, 1, a.run), ValidArgsFunction: p.completeDelegations(1, nil),
	}
	c.Flags().StringVar(&a.dir, "save", "", "directory to save the results in; created if missing")
	c.Flags().BoolVar(&a.overwrite, "overwrite", false, "replace existing files")
	c.Flags().BoolVar(&a.fromAgent, "from-agent", false, "read the results at the agent instead of in the cluster")
	c.Flags().BoolVarP(&p.yes, "yes", "y", false, "with --from-agent, connect without asking for confirmation")
	c.Flags().StringVar(&a.show, "show", "", "print the content of the result with this name")
	bindChoice(c, &p.format, "output", "o", "print the list for a program", "json", "yaml", "name")
	p.bindSelector(c)
	c.MarkFlagsMutuallyExclusive("save", "show", "output")
	return c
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
		if main := targets[0].Status.Result.Artifact; len(names) == 1 && len(all) > 1 && main != "" {
			a.note("The main result is %s.", main)
		}
	}
	return nil
}

// list returns the entries of the results and those of the questions, whose names begin like "question-1-". It tells
// the user what is missing.
func (a *artifactsCommand) list(d *v1alpha1.Delegation) []v1alpha1.ArtifactStatus {
	if record.IsRetryPending(d) || d.Status.Reason() == v1alpha1.ReasonRetrying && d.Status.TaskID != "" {
		a.note("%s waits for a retry; these are the results of the task that failed.", d.Name)
	}
	if phase := d.Status.Phase; phase != v1alpha1.PhaseCompleted && a.dir != "" {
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
		a.note("%s has no artifacts; it is in the phase %q.", d.Name, d.Status.Phase)
	}
	if d.Status.OmittedArtifacts != nil {
		a.note("%s: %s", d.Name, state.DescribeMissingJobResults(d))
	}
	return entries
}

// checkAllListed returns an error if a result has no entry, so that a script doesn't take the others for all.
func checkAllListed(list []*v1alpha1.Delegation) error {
	for _, d := range list {
		if omitted := d.Status.OmittedArtifacts; omitted != nil && omitted.Unlisted > 0 {
			return fmt.Errorf("%s has results that aren't listed, and so aren't saved", d.Name)
		}
	}
	return nil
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

// saveStored writes every content that the cluster or the bucket has.
func (a *artifactsCommand) saveStored(ctx context.Context, entries []v1alpha1.ArtifactStatus) error {
	bucket := results.OpenUserBucket()
	var reader *results.Reader
	return a.save(entries, func(i int) ([]byte, error) {
		if i == 0 || path.Dir(entries[i].Name) != path.Dir(entries[i-1].Name) {
			reader = results.NewReader(a.client, bucket, a.namespace) // it caches ConfigMaps, so each Delegation gets its own
		}
		return reader.Read(ctx, entries[i])
	})
}

// save writes the entries' contents. It calls read with the index of each entry, in order.
func (a *artifactsCommand) save(entries []v1alpha1.ArtifactStatus, read func(int) ([]byte, error)) error {
	if len(entries) == 0 {
		return errors.New("nothing was saved")
	}
	missing := 0
	for i, e := range entries {
		content, err := read(i)
		if err == nil {
			err = a.writeFile(e.Name, content)
		}
		switch {
		case errors.Is(err, results.ErrLink):
			a.printf("%s  not fetched: %s\n", e.Name, e.URL)
		case err != nil:
			missing++
			a.note("%s is not saved: %v", e.Name, err)
		default:
			a.printf("%s  %s\n", e.Name, screen.Count(len(content), "byte"))
		}
	}
	if missing > 0 {
		return fmt.Errorf("%d of %s not saved", missing, screen.Count(len(entries), "artifact"))
	}
	return nil
}

// writeFile writes a file atomically. os.Root refuses names and symbolic links that lead out of the directory.
func (a *artifactsCommand) writeFile(name string, content []byte) error {
	if err := os.MkdirAll(a.dir, 0o755); err != nil {
		return err
	}
	root, err := os.OpenRoot(a.dir)
	if err != nil {
		return err
	}
	defer func() { _ = root.Close() }()
	if _, err := root.Lstat(name); err == nil && !a.overwrite {
		return errors.New("the file exists; give --overwrite, or another directory")
	}
	temporary := ".part-" + rand.Text()
	defer func() { _ = root.Remove(temporary) }() // it remains only after an error
	if err := errors.Join(root.MkdirAll(path.Dir(name), 0o755), root.WriteFile(temporary, content, 0o644)); err != nil {
		return err
	}
	return root.Rename(temporary, name)
}
