// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/watch"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// blockedGrace is how long a watch waits before it ends because of a blocked Delegation. The missing object may be
// next in the same kubectl apply, or the operator may not have seen a correction yet.
const blockedGrace = 5 * time.Second

// maxLines is the number of Delegations up to which each gets its own progress lines. More get one line with counts.
const maxLines = 5

// watcher follows Delegations until each is finished or waits for a person.
type watcher struct {
	*plugin
	// progress receives the progress lines.
	progress io.Writer
	// asksQuestions says that the caller shows each question, so that the progress lines leave it out.
	asksQuestions bool
	// names selects Delegations; all if empty.
	names []string
	// seen has the last state of each Delegation, also after a deletion. rows has the selected ones.
	seen map[client.ObjectKey]*v1alpha1.Delegation
	rows map[client.ObjectKey]watchRow
	// printedCounts is the last line with counts; empty if there was none.
	printedCounts string
	// blockedSince is when all had settled and one was blocked; zero otherwise.
	blockedSince time.Time
	// changedAt is when a selected Delegation last changed.
	changedAt          time.Time
	hasWarnedOfManager bool
}

type watchRow struct {
	isDeleted bool
	// printed is the last progress line, without its time.
	printed string
}

func (p *plugin) newWatcher(progress io.Writer) *watcher {
	return &watcher{plugin: p, progress: progress,
		seen: map[client.ObjectKey]*v1alpha1.Delegation{}, rows: map[client.ObjectKey]watchRow{}}
}

func (p *plugin) watch() *cobra.Command {
	c := &cobra.Command{
		Use: "watch [NAME...]", Short: "Follow Delegations until each has finished or needs a person",
		Long: `Show each change of Delegations until all have finished or need a person. Then list those that
didn't complete. For more than five Delegations, show their counts by phase.

The command also waits while an agent is down, so set --timeout in scripts. See kubectl delegation exit-codes.`,
		Example: "  kubectl delegation watch -l batch=september",
		RunE: p.action(0, -1, func(ctx context.Context, names []string) error {
			return p.newWatcher(p.Out).run(ctx, names)
		}),
		ValidArgsFunction: p.completeDelegations(0, nil),
	}
	p.bindSelector(c)
	p.bindAllNamespaces(c)
	c.Flags().DurationVar(&p.timeout, "timeout", 0, "how long to watch at most; no limit by default")
	return c
}

func (w *watcher) run(ctx context.Context, names []string) error {
	ctx, cancel := w.applyTimeout(ctx)
	defer cancel()
	targets, err := w.findDelegations(ctx, names)
	switch {
	case err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded):
		return w.reportTimeout()
	case err != nil:
		return err
	case len(targets) == 0:
		return errNoDelegations
	}
	for _, name := range names {
		w.names = append(w.names, trimKind(name))
	}
	return w.conclude(ctx, w.follow(ctx, targets...))
}

// applyTimeout returns a context that ends after --timeout.
func (p *plugin) applyTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if p.timeout <= 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, p.timeout)
}

// conclude prints the summary and returns the exit code. err is what follow returned.
func (w *watcher) conclude(ctx context.Context, err error) error {
	if err != nil && !errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return err
	}
	list, codes := w.listOutcomes()
	w.printSummary(list)
	if err != nil && w.blockedSince.IsZero() {
		return w.reportTimeout()
	}
	return exitError(state.Worst(codes...))
}

func (w *watcher) reportTimeout() error {
	w.note("error: timed out after %s; nothing was canceled", w.timeout)
	return exitError(state.Timeout)
}

// follow shows the progress of the selected Delegations until all have settled.
func (w *watcher) follow(ctx context.Context, targets ...*v1alpha1.Delegation) error {
	w.changedAt = time.Now()
	maps.DeleteFunc(w.rows, func(key client.ObjectKey, _ watchRow) bool { return !slices.Contains(w.names, key.Name) })
	defer w.endCountsLine()
	for _, d := range targets {
		w.record(d, false)
	}
	return wait.PollUntilContextCancel(ctx, time.Second, true, w.listAndWatch)
}

// listAndWatch returns true when all have settled, and false if the caller should try again.
func (w *watcher) listAndWatch(ctx context.Context) (bool, error) {
	list, options, err := w.listDelegations(ctx, w.selector)
	if err := cmp.Or(err, w.dropVoidClaims(ctx, list...)); err != nil {
		return false, ignoreOutage(err)
	}
	for key := range w.rows {
		w.record(w.seen[key], true) // unless the list has it
	}
	for _, d := range list {
		w.record(d, false)
	}
	if w.printChanges(); w.hasSettled() {
		return true, nil
	}
	stream, err := w.client.Watch(ctx, &v1alpha1.DelegationList{}, options)
	if err != nil {
		return false, ignoreOutage(err)
	}
	defer stream.Stop()
	for ; !w.hasSettled(); w.printChanges() {
		select {
		case <-time.After(time.Second): // for the grace periods
		case event := <-stream.ResultChan():
			d, ok := event.Object.(*v1alpha1.Delegation)
			if !ok { // the watch has ended or expired
				return false, nil
			}
			w.record(d, event.Type == watch.Deleted)
		}
	}
	return true, nil
}

// ignoreOutage returns only the errors that don't go away with time.
func ignoreOutage(err error) error {
	if apierrors.IsForbidden(err) || apierrors.IsUnauthorized(err) {
		return err
	}
	return nil
}

func (w *watcher) record(d *v1alpha1.Delegation, isDeleted bool) {
	key := client.ObjectKeyFromObject(d)
	if len(w.names) == 0 || slices.Contains(w.names, d.Name) {
		if before := w.seen[key]; before == nil || before.ResourceVersion != d.ResourceVersion {
			w.changedAt = time.Now()
		}
		w.rows[key] = watchRow{isDeleted, w.rows[key].printed}
	}
	w.seen[key] = d
}

func (w *watcher) find(namespace, name string) *v1alpha1.Delegation {
	return w.seen[client.ObjectKey{Namespace: namespace, Name: name}]
}

func (w *watcher) isDeleted(d *v1alpha1.Delegation) bool {
	return w.rows[client.ObjectKeyFromObject(d)].isDeleted
}

func (w *watcher) listOldestFirst() (list []*v1alpha1.Delegation) {
	for key := range w.rows {
		list = append(list, w.seen[key])
	}
	slices.SortFunc(list, state.CompareAge)
	return list
}

// listOutcomes returns the selected Delegations and their exit codes.
func (w *watcher) listOutcomes() (list []*v1alpha1.Delegation, codes []state.Code) {
	for _, d := range w.dropFinishedReplies(w.listOldestFirst()) {
		code := state.EffectiveExitCode(d, w.find)
		if w.isDeleted(d) {
			if code = state.ExitCode(d); code == state.Timeout || code == state.Blocked {
				code = state.Error
			}
		}
		list, codes = append(list, d), append(codes, code)
	}
	return list, codes
}

func (w *watcher) hasSettled() bool {
	switch _, codes := w.listOutcomes(); {
	case slices.Contains(codes, state.Timeout):
		w.blockedSince = time.Time{}
		return false
	case !slices.Contains(codes, state.Blocked):
		return true
	}
	w.blockedSince = cmp.Or(w.blockedSince, time.Now())
	return time.Since(w.blockedSince) >= blockedGrace
}

// printChanges prints a line for each Delegation that has changed, or the counts if there are many Delegations.
func (w *watcher) printChanges() {
	list, now := w.listOldestFirst(), time.Now()
	w.warnOfSilentManager(list)
	switch {
	case w.isForProgram():
	case len(list) > maxLines:
		w.printCounts(screen.CountPhases(slices.DeleteFunc(list, w.isDeleted)), now)
	default:
		for _, d := range list {
			w.printLine(d, now)
		}
	}
}

func (w *watcher) printLine(d *v1alpha1.Delegation, now time.Time) {
	key, line, at := client.ObjectKeyFromObject(d), screen.Progress(d, w.allNamespaces), now
	switch end := d.Status.CompletionTime; {
	case w.isDeleted(d):
		line = d.Name + "  deleted"
	case w.asksQuestions && isWaitingForInput(d):
		return
	case end != nil && record.IsFinished(d) && w.rows[key].printed == "":
		at = end.Time // it had finished before the watch began
	}
	if line != w.rows[key].printed {
		w.rows[key] = watchRow{w.isDeleted(d), line}
		_, _ = fmt.Fprintf(w.progress, "%s  %s\n", screen.Time(at, now), screen.Reveal(line))
	}
}

// printCounts rewrites the line on a terminal, and appends a line elsewhere.
func (w *watcher) printCounts(counts string, now time.Time) {
	if counts == w.printedCounts {
		return
	}
	w.printedCounts = counts
	line := screen.Time(now, now) + "  " + counts
	if columns := measureColumns(w.progress); columns > 0 {
		_, _ = fmt.Fprint(w.progress, "\r\x1b[K"+screen.Cut(line, columns-1))
	} else {
		_, _ = fmt.Fprintln(w.progress, line)
	}
}

// endCountsLine moves a terminal's cursor below the counts, so that the next output begins its own line.
func (w *watcher) endCountsLine() {
	if w.printedCounts != "" && measureColumns(w.progress) > 0 {
		_, _ = fmt.Fprintln(w.progress)
		w.printedCounts = ""
	}
}

// warnOfSilentManager warns once if the operator has left a new or edited Delegation unprocessed for too long.
func (w *watcher) warnOfSilentManager(list []*v1alpha1.Delegation) {
	isUnprocessed := func(d *v1alpha1.Delegation) bool {
		return d.Status.ObservedGeneration != d.Generation && !record.IsFinished(d) && !w.isDeleted(d)
	}
	isRecent := time.Since(w.changedAt) < screen.SilentManagerGrace
	if w.hasWarnedOfManager || isRecent || !slices.ContainsFunc(list, isUnprocessed) {
		return
	}
	w.hasWarnedOfManager = true
	w.endCountsLine()
	w.note("warning: no manager has responded for %s. The work is stored, and continues when a manager runs. "+
		"To find the cause: %s", screen.SilentManagerGrace, w.suggestCheck())
}

// printSummary prints what didn't complete, and the commands to run next. It also does so with -o, since nothing else
// explains the exit code then.
func (w *watcher) printSummary(list []*v1alpha1.Delegation) {
	if len(list) != 1 || w.isForProgram() { // the last line about a single Delegation has said it all
		_, _ = fmt.Fprint(w.ErrOut, screen.Summary(list, w.allNamespaces))
	}
	for _, d := range list {
		w.printWarnings(d)
		next := state.SuggestCommand(w.prompt, d)
		switch {
		case w.isDeleted(d):
			w.note("%s was deleted", d.Name)
		case next == "", w.isForProgram():
		case d.Status.Phase != v1alpha1.PhaseCompleted, len(list) == 1 && (!w.wait || len(d.Status.Artifacts) > 1):
			w.note("%s: %s", d.Name, next)
		}
	}
}

// printWarnings prints what the exit code doesn't show.
func (w *watcher) printWarnings(d *v1alpha1.Delegation) {
	if state.HasUncomparedTask(d) {
		w.note("warning: %s has the task that the agent already had for messageId %s, and the messages can't be "+
			"compared. A changed message needs a new messageId", d.Name, d.Status.Delivery.MessageID)
	}
	if missing := state.DescribeMissingJobResults(d); missing != "" && record.IsFinished(d) {
		w.note("warning: %s: %s", d.Name, missing)
	}
}
