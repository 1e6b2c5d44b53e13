// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/fields"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// maxLines is the most Delegations that get their own progress lines. A larger set gets one line of counts.
const maxLines = 5

// printChanges prints a line for each Delegation that has changed, or the counts if there are many Delegations.
func (w *watcher) printChanges() {
	if w.isForProgram() {
		return
	}

	now := time.Now()
	if len(w.rows) > maxLines {
		w.printCounts(screen.CountPhases(slices.DeleteFunc(w.selected(), w.isDeleted)), now)
		return
	}

	for _, d := range w.oldestFirst() {
		w.printLine(d, now)
	}
}

func (w *watcher) printLine(d *v1alpha1.Delegation, now time.Time) {
	key := client.ObjectKeyFromObject(d)
	row := w.rows[key]

	line := screen.Progress(d, w.allNamespaces) + screen.ProgressGrounds(d)
	if row.deleted {
		line = d.Name + "  deleted"
	}
	if line == row.printed || w.shouldAsk(d) {
		return
	}

	at := now
	finishedBeforeWatch := row.printed == "" && !row.deleted && record.IsFinished(d)
	if finishedBeforeWatch && d.Status.CompletionTime != nil {
		at = d.Status.CompletionTime.Time
	}

	row.printed = line
	w.rows[key] = row
	_, _ = fmt.Fprintf(w.progress, "%s  %s\n", screen.Time(at, now), screen.Reveal(line))
}

// printCounts rewrites the line on a terminal, and appends a line elsewhere.
func (w *watcher) printCounts(counts string, now time.Time) {
	if counts == w.printedCounts {
		return
	}

	w.printedCounts = counts
	line := screen.Time(now, now) + "  " + counts
	if columns := terminalWidth(w.progress); columns > 0 {
		_, _ = fmt.Fprint(w.progress, "\r\x1b[K"+screen.Cut(line, columns-1))
	} else {
		_, _ = fmt.Fprintln(w.progress, line)
	}
}

// endCountsLine moves a terminal's cursor below the counts, so that the next output begins its own line.
func (w *watcher) endCountsLine() {
	if w.printedCounts != "" && terminalWidth(w.progress) > 0 {
		_, _ = fmt.Fprintln(w.progress)
		w.printedCounts = ""
	}
}

// warnOfSilentManager warns once if the operator has left a new or edited Delegation unprocessed for too long.
func (w *watcher) warnOfSilentManager(ctx context.Context) {
	if w.warnedOfManager || time.Since(w.lastActivity) < screen.SilentManagerGrace {
		return
	}

	isOverdue := func(d *v1alpha1.Delegation) bool {
		unprocessed := d.Status.ObservedGeneration != d.Generation && !record.IsFinished(d) && !w.isDeleted(d)
		return unprocessed && time.Since(w.lastActivity) >= screen.ManagerGrace(d)
	}

	list := w.selected()
	overdue := filter(list, isOverdue)
	if len(overdue) == 0 {
		return
	}

	oldest := slices.MinFunc(overdue, state.CompareAge)
	sending := query{fields: []fields.Selector{keepingAgentBusy(oldest)}, notOlderThan: w.newestVersion}
	others, _ := w.listDelegations(ctx, sending) // if that fails, the watched Delegations have to do
	if state.BusyAgents(slices.Concat(list, others.items), time.Now()).Has(oldest.AgentKey()) {
		w.lastActivity = time.Now()
		return
	}

	w.warnedOfManager = true
	w.endCountsLine()
	w.note("warning: no manager has responded for %s. The work is stored, and continues when a manager runs. "+
		"To find the cause: %s", screen.ManagerGrace(oldest), w.suggestCheck())
}

// printSummary prints what didn't complete, and the commands to run next. It also does so with -o, since nothing else
// explains the exit code then.
func (w *watcher) printSummary(list []*v1alpha1.Delegation) {
	single := len(list) == 1
	if !single || w.isForProgram() { // a single Delegation's last progress line is its summary
		_, _ = fmt.Fprint(w.ErrOut, screen.Summary(list, w.allNamespaces))
	}

	for _, d := range list {
		w.printWarnings(d)
		if w.isDeleted(d) {
			w.note("%s was deleted", d.Name)
			continue
		}

		// A completed job needs no hint in a batch, or if --wait is about to print its result.
		needsHint := d.Status.Phase != v1alpha1.PhaseCompleted || (single && !w.wait)
		next := state.SuggestCommand(w.prompt, d)
		if state.HasPendingReply(d) { // describe shows what holds the reply up
			next = w.prompt.Command("describe", d)
		}
		if needsHint && next != "" && !w.isForProgram() {
			w.note("%s: %s", d.Name, next)
		}
	}
}
