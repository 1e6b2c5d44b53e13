// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"

	"github.com/spf13/cobra"
	"sigs.k8s.io/yaml"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent"
	"github.com/delegation-dev/delegation-operator/internal/plugin/compose"
	"github.com/delegation-dev/delegation-operator/internal/plugin/save"
	"github.com/delegation-dev/delegation-operator/internal/plugin/screen"
	"github.com/delegation-dev/delegation-operator/internal/results"
)

// artifactsCommand holds the flags and the client of the artifacts command.
type artifactsCommand struct {
	*plugin
	cluster   *cluster
	selection selection
	dir       string
	show      string
	format    string
	overwrite bool
}

func (p *plugin) artifacts() *cobra.Command {
	f := &artifactsCommand{plugin: p}
	c := &cobra.Command{
		Use:   "artifacts (NAME | -l SELECTOR)",
		Short: "List a Delegation's results, show one, or save them to files",
		Long: "List the results, and what the agent sent with its questions. With --save they are read from the\n" +
			"status and from ConfigMaps, checked against their digests, and written into a directory. Links are\n" +
			"listed and never fetched. If a result can't be saved the exit code is 1, and the others are saved.\n" +
			"With -l, results are named DELEGATION/NAME, and each Delegation is saved in its own subdirectory.",
		Example: fmt.Sprintf("  %[1]s artifacts reconcile-2026-09 --save results\n"+
			"  %[1]s artifacts reconcile-2026-09 --show report.md", p.called),
		Args: p.checkArgCount(0, 1, "NAME"),
		RunE: func(c *cobra.Command, args []string) error {
			if err := f.check(c); err != nil {
				return err
			}
			k, targets, err := p.findTargets(c, &f.selection, args)
			if err != nil {
				return err
			}
			f.cluster = k
			if len(args) == 0 {
				return f.runSelected(c.Context(), targets)
			}
			return f.run(c.Context(), &targets[0])
		},
		ValidArgsFunction: p.completeNames(delegations(func(d *v1alpha1.Delegation) bool {
			return len(d.Status.Artifacts)+len(d.Status.Questions) > 0
		}), 1),
	}
	c.Flags().StringVar(&f.dir, "save", "", "directory to save the results in; created if missing")
	c.Flags().BoolVar(&f.overwrite, "overwrite", false, "replace existing files")
	c.Flags().StringVar(&f.show, "show", "", "print the content of the result with this name, title or artifact id")
	c.Flags().StringVarP(&f.format, "output", "o", "", "json, yaml or name: the list for a program")
	f.selection.bindSelector(c)
	c.MarkFlagsMutuallyExclusive("selector", "show")
	c.MarkFlagsMutuallyExclusive("save", "show", "output")
	completeFlag(c, "output", completeValues("json", "yaml", "name"))
	return c
}

// check refuses a flag without a value. Otherwise a script with an empty variable would save nothing and succeed.
func (f *artifactsCommand) check(c *cobra.Command) error {
	for flag, value := range map[string]string{"save": f.dir, "show": f.show} {
		if c.Flags().Changed(flag) && value == "" {
			return &compose.Error{Field: "--" + flag, Problem: "it is empty",
				Remedy: "give a directory to --save, a name or id to --show"}
		}
	}
	return nil
}

func (f *artifactsCommand) run(ctx context.Context, d *v1alpha1.Delegation) error {
	reader := results.NewReader(f.cluster, d.Namespace)
	entries, err := list(ctx, reader, d)
	if err != nil {
		return explain(err)
	}
	switch {
	case f.dir != "":
		return f.save(ctx, d, reader, entries, "")
	case f.show != "":
		return f.print(ctx, d, reader, entries)
	case f.format != "":
		return f.encode(entries)
	case len(entries) == 0:
		f.note("%s has no artifacts; it is in the phase %q.", d.Name, d.Status.Phase)
	default:
		f.printf("%s", screen.Artifacts(entries))
	}
	f.explainOmissions(d)
	return nil
}

// runSelected lists or saves the results of several Delegations. An error of one doesn't stop the others.
func (f *artifactsCommand) runSelected(ctx context.Context, targets []v1alpha1.Delegation) error {
	var all []v1alpha1.ArtifactStatus
	var errs []error
	for i := range targets {
		d := &targets[i]
		reader := results.NewReader(f.cluster, d.Namespace)
		entries, err := list(ctx, reader, d)
		if err == nil && len(entries) == 0 {
			f.note("%s has no artifacts; it is in the phase %q.", d.Name, d.Status.Phase)
		}
		if len(entries) > 0 && f.dir != "" {
			err = f.save(ctx, d, reader, entries, d.Name+"/")
		} else {
			f.explainOmissions(d)
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", d.Name, explain(err)))
		}
		for _, e := range entries {
			e.Name = d.Name + "/" + e.Name
			all = append(all, e)
		}
	}
	switch {
	case f.format != "":
		errs = append(errs, f.encode(all))
	case f.dir != "" && len(all) == 0:
		errs = append(errs, errors.New("nothing was saved"))
	case f.dir == "" && len(all) > 0:
		f.printf("%s", screen.Artifacts(all))
	}
	return errors.Join(errs...)
}

// list returns the entries of the results and those of the questions, whose names begin with "question-1-".
func list(ctx context.Context, reader *results.Reader, d *v1alpha1.Delegation) ([]v1alpha1.ArtifactStatus, error) {
	entries, err := reader.List(ctx, d.Status.Results)
	if err != nil {
		return nil, err
	}
	for _, q := range d.Status.Questions {
		asked, err := reader.List(ctx, q.Results)
		if err != nil {
			return nil, err
		}
		for _, e := range asked {
			e.Name = fmt.Sprintf("question-%d-%s", q.Number, e.Name)
			entries = append(entries, e)
		}
	}
	return entries, nil
}

// explainOmissions says why something is missing, and how to get it.
func (f *artifactsCommand) explainOmissions(d *v1alpha1.Delegation) {
	omitted := d.Status.OmittedArtifacts
	if omitted == nil {
		return
	}
	f.note("%s: %d of the results are incomplete and %d aren't listed: %s", d.Name, omitted.Truncated, omitted.Unlisted,
		agent.CleanText(omitted.Message))
	if omitted.Fetch != "" {
		f.note("To fetch the complete task from the agent: %s", agent.CleanText(omitted.Fetch))
	}
}

func (f *artifactsCommand) encode(entries []v1alpha1.ArtifactStatus) error {
	if entries == nil {
		entries = []v1alpha1.ArtifactStatus{}
	}
	switch f.format {
	case "name":
		for _, e := range entries {
			f.printf("%s\n", e.Name)
		}
		return nil
	case "yaml":
		text, err := yaml.Marshal(entries)
		f.printf("%s", f.cleanForTerminal(string(text)))
		return err
	case "json":
		text, err := json.MarshalIndent(entries, "", "    ")
		f.printf("%s\n", escapeControls(string(text)))
		return err
	}
	return &compose.Error{Field: "--output", Problem: fmt.Sprintf("there is no %q", f.format),
		Remedy: "give json, yaml or name"}
}

// find returns the entry with a name, or else the only one with this title or artifact id.
func (f *artifactsCommand) find(
	d *v1alpha1.Delegation, entries []v1alpha1.ArtifactStatus,
) (v1alpha1.ArtifactStatus, error) {
	var found []v1alpha1.ArtifactStatus
	for _, e := range entries {
		if e.Name == f.show {
			return e, nil
		}
		if e.Title == f.show || e.ArtifactID == f.show {
			found = append(found, e)
		}
	}
	if len(found) != 1 {
		return v1alpha1.ArtifactStatus{},
			&compose.Error{Field: "--show", Remedy: f.cluster.prompt.Command("artifacts", d) + " lists their names",
				Problem: fmt.Sprintf("%s has %s %q", d.Name, screen.Count(len(found), "artifact", "artifacts"), f.show)}
	}
	return found[0], nil
}

// print shows the content of one entry. A terminal gets it without control characters, a pipe gets it unchanged.
func (f *artifactsCommand) print(
	ctx context.Context, d *v1alpha1.Delegation, reader *results.Reader, entries []v1alpha1.ArtifactStatus,
) error {
	e, err := f.find(d, entries)
	if err != nil {
		return err
	}
	content, err := reader.Read(ctx, e)
	if err != nil {
		f.explainOmissions(d)
		return explain(err)
	}
	if f.terminal.Is {
		content = []byte(agent.CleanText(string(content)))
	}
	_, err = f.Out.Write(content)
	return err
}

// save writes every content that the cluster has. subdir is empty or ends with a slash.
func (f *artifactsCommand) save(
	ctx context.Context, d *v1alpha1.Delegation, reader *results.Reader, entries []v1alpha1.ArtifactStatus, subdir string,
) (err error) {
	dir, err := save.Open(filepath.Join(f.dir, subdir))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dir.Close()) }()
	dir.Overwrite = f.overwrite
	missing := 0
	for _, e := range entries {
		content, err := reader.Read(ctx, e)
		if errors.Is(err, results.ErrLink) {
			f.printf("%s  not fetched: %s\n", subdir+e.Name, agent.CleanText(e.URL))
			continue
		}
		if err == nil {
			err = dir.Write(e.Name, content)
		}
		if err != nil {
			missing++
			f.note("%s is not saved: %s", subdir+e.Name, agent.CleanText(err.Error()))
			continue
		}
		f.printf("%s  %s\n", subdir+e.Name, screen.Count(len(content), "byte", "bytes"))
	}
	f.explainOmissions(d)
	switch {
	case len(entries) == 0:
		return fmt.Errorf("%s has no artifacts; it is in the phase %q", d.Name, d.Status.Phase)
	case missing > 0:
		return fmt.Errorf("%d of %s not saved", missing, screen.Count(len(entries), "artifact", "artifacts"))
	}
	return nil
}
