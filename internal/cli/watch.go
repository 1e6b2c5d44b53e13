// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// blockedGrace is how long a watch waits before it ends because of a blocked Delegation. The missing object may be
// next in the same kubectl apply, or the operator may not have seen a correction yet.
const blockedGrace = 5 * time.Second

// watcher follows Delegations until each has finished or needs attention.
type watcher struct {
	*plugin
	// progress receives the progress lines.
	progress io.Writer
	// interactive is true if the caller prompts with each question, so the progress lines omit it.
	interactive bool
	// single is true if the user has asked for one Delegation, so that -o prints an object instead of a list.
	single bool
	// only restricts the watcher to some Delegations. If it is nil, all that match -l are selected, even new ones.
	only sets.Set[client.ObjectKey]

	// seen holds the last known state of each Delegation, including deleted ones.
	seen map[client.ObjectKey]*v1alpha1.Delegation
	// replies holds the unfinished replies that exist, whether or not they are selected, by the key of their job.
	replies map[client.ObjectKey][]*v1alpha1.Delegation
	// rows has an entry for each selected Delegation.
	rows map[client.ObjectKey]watchRow
	// newestVersion is the highest resourceVersion in seen.
	newestVersion string
	// firstListing is a list that the command has already read, if the watch can start from that.
	firstListing *listing

	// inProgress is true if a selected Delegation has neither finished nor stopped for the user.
	inProgress bool
	// blockedSince is when all had settled with at least one blocked, and zero otherwise.
	blockedSince time.Time
	// lastActivity is when a selected Delegation last changed, or its agent was seen to be busy.
	lastActivity time.Time

	// printedCounts is the last line of counts, if any.
	printedCounts   string
	warnedOfManager bool
}

type watchRow struct {
	deleted bool
	// printed is the last progress line, without its time.
	printed string
}

func (p *plugin) newWatcher(progress io.Writer) *watcher {
	return &watcher{
		plugin:   p,
		progress: progress,
		seen:     map[client.ObjectKey]*v1alpha1.Delegation{},
		replies:  map[client.ObjectKey][]*v1alpha1.Delegation{},
		rows:     map[client.ObjectKey]watchRow{},
	}
}

func (p *plugin) watch() *cobra.Command {
	c := &cobra.Command{
		Use:   "watch [NAME...]",
		Short: "Follow Delegations until each has finished or needs attention",
		Long: `Show each change of Delegations until all have finished or need attention. Then list those that
didn't complete. For more than five Delegations, show their counts by phase.

The command also waits while an agent is down, so set --timeout in scripts. See kubectl delegation exit-codes.
With -o, it prints the Delegations when it ends. Flags other than -l select the jobs that match when it begins.`,
		Example:           "  kubectl delegation watch -l batch=september",
		RunE:              p.action(0, -1, p.runWatch),
		ValidArgsFunction: p.completeDelegations(0, nil),
	}

	p.bindSelection(c)
	p.bindReport(c)
	c.Flags().DurationVar(&p.timeout, "timeout", 0, "maximum time to watch; no limit by default")

	return c
}

func (p *plugin) runWatch(ctx context.Context, names []string) error {
	ctx, cancel := p.applyTimeout(ctx)
	defer cancel()

	targets, err := p.findGroup(ctx, names, p.selection.stateSelectors())
	if hasTimedOut(ctx) {
		return p.reportTimeout()
	}
	if err != nil {
		return err
	}

	// An exit code of 0 would tell a script that its jobs have completed.
	targets = slices.DeleteFunc(targets, func(d *v1alpha1.Delegation) bool { return !p.selection.matchesStateAndAge(d) })
	if len(targets) == 0 {
		return p.noDelegationsError()
	}

	w := p.newWatcher(p.Out)
	w.single = len(names) == 1
	if len(names) > 0 || p.selection.hasFilter() {
		w.restrictTo(targets...)
	} else {
		w.firstListing = new(p.listings[selectionKey])
	}

	return w.conclude(ctx, w.follow(ctx, targets...))
}

// restrictTo replaces the selected Delegations.
func (w *watcher) restrictTo(targets ...*v1alpha1.Delegation) {
	w.only = keysOf(targets)
	maps.DeleteFunc(w.rows, func(key client.ObjectKey, _ watchRow) bool { return !w.only.Has(key) })
}

// applyTimeout returns a context that ends after --timeout.
func (p *plugin) applyTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	if p.timeout <= 0 {
		return context.WithCancel(ctx)
	}

	return context.WithTimeout(ctx, p.timeout)
}

func hasTimedOut(ctx context.Context) bool { return errors.Is(ctx.Err(), context.DeadlineExceeded) }

func isInterrupted(ctx context.Context) bool { return errors.Is(ctx.Err(), context.Canceled) }

// conclude prints the summary and returns the exit code. err is what follow returned.
func (w *watcher) conclude(ctx context.Context, err error) error {
	if err != nil && isInterrupted(ctx) {
		return w.reportInterrupt(w.oldestFirst()...)
	}
	if err != nil && !hasTimedOut(ctx) {
		return err
	}

	list, codes := w.outcomes(w.oldestFirst())
	w.printSummary(list)
	if err := w.printLastStates(); err != nil {
		return err
	}

	if err != nil && w.blockedSince.IsZero() {
		return w.reportTimeout()
	}

	return exitError(state.Worst(codes...))
}

// printLastStates prints the selected Delegations if the user has chosen a format with -o.
func (w *watcher) printLastStates() error {
	if !w.isForProgram() {
		return nil
	}

	// Programs get the stored objects, without the claims that find adds.
	var stored []*v1alpha1.Delegation
	for _, d := range w.oldestFirst() {
		stored = append(stored, w.seen[client.ObjectKeyFromObject(d)])
	}
	return w.printDelegations(stored, w.single)
}

func (p *plugin) reportTimeout() error {
	p.note("error: timed out after %s; only the wait has stopped", p.timeout)
	return exitError(state.Timeout)
}

// reportInterrupt tells the user that Ctrl+C has undone nothing, because repeating the command could repeat the work.
func (p *plugin) reportInterrupt(awaited ...*v1alpha1.Delegation) error {
	outcome := "the jobs continue"
	if len(awaited) == 1 {
		outcome = "the job continues"
	}
	canCancel := slices.ContainsFunc(awaited, func(d *v1alpha1.Delegation) bool { return !d.Spec.Cancel })
	if !canCancel {
		outcome = "the cancellation continues"
	}

	p.note("\nOnly the wait has stopped; %s.\nTo follow: %s", outcome, p.suggestWatch(awaited))
	if canCancel && len(awaited) == 1 {
		p.note("To stop it: %s", p.prompt.Command("cancel", jobOrSelf(awaited[0])))
	} else if canCancel {
		p.note("To stop one: %s", p.prompt.Kubectl("delegation cancel", p.namespace, "NAME"))
	}
	return exitError(state.Interrupted)
}

// jobOrSelf names the job of a reply, or else the Delegation itself.
func jobOrSelf(d *v1alpha1.Delegation) *metav1.ObjectMeta {
	if to := d.Spec.Continues; to != nil {
		return &metav1.ObjectMeta{Namespace: d.Namespace, Name: to.Name}
	}
	return &d.ObjectMeta
}

// suggestWatch returns a command that follows at least the given jobs, or the job of a reply.
func (p *plugin) suggestWatch(awaited []*v1alpha1.Delegation) string {
	if len(awaited) == 1 {
		return p.prompt.Command("watch", jobOrSelf(awaited[0]))
	}

	command := p.prompt.Command("watch", &metav1.ObjectMeta{Namespace: p.namespace})
	if p.allNamespaces {
		command = p.prompt.Kubectl("delegation watch", metav1.NamespaceAll, "-A")
	}
	if p.selection.labels != "" {
		command += " -l " + state.QuoteForShell(p.selection.labels)
	}

	return command
}

// replace records a complete list. Selected Delegations that it lacks are marked as deleted.
func (w *watcher) replace(list []*v1alpha1.Delegation) {
	clear(w.replies)
	for key := range w.rows {
		w.record(w.seen[key], true)
	}

	w.newestVersion = cachedVersion // the list is the latest state, even if a restore has lowered its versions
	for _, d := range list {
		w.record(d, false)
	}
}

func (w *watcher) record(d *v1alpha1.Delegation, deleted bool) {
	key := client.ObjectKeyFromObject(d)
	previous := w.seen[key]
	w.seen[key] = d
	w.recordReply(d, deleted)

	if !isOlder(d.ResourceVersion, w.newestVersion) {
		w.newestVersion = d.ResourceVersion
	}

	selected := w.only == nil || w.only.Has(key)
	if !selected {
		return
	}

	w.rows[key] = watchRow{deleted: deleted, printed: w.rows[key].printed}
	if previous == nil || previous.ResourceVersion != d.ResourceVersion {
		w.lastActivity = time.Now()
	}
}

func (w *watcher) recordReply(d *v1alpha1.Delegation, deleted bool) {
	if d.Spec.Continues == nil {
		return
	}

	job := jobKey(d)
	w.replies[job] = slices.DeleteFunc(w.replies[job], func(reply *v1alpha1.Delegation) bool {
		return reply.Name == d.Name
	})
	if state.IsUnfinishedReply(d) && !deleted {
		w.replies[job] = append(w.replies[job], d)
	}
}

// find returns the last known state of a Delegation, including its pending reply, or nil.
func (w *watcher) find(namespace, name string) *v1alpha1.Delegation {
	key := client.ObjectKey{Namespace: namespace, Name: name}
	if w.seen[key] == nil {
		return nil
	}
	return state.WithPendingReply(w.seen[key], w.replies[key])
}

func (w *watcher) isDeleted(d *v1alpha1.Delegation) bool {
	return w.rows[client.ObjectKeyFromObject(d)].deleted
}

// selected returns the selected Delegations in no particular order.
func (w *watcher) selected() []*v1alpha1.Delegation {
	list := make([]*v1alpha1.Delegation, 0, len(w.rows))
	for key := range w.rows {
		list = append(list, w.find(key.Namespace, key.Name))
	}
	return list
}

func (w *watcher) oldestFirst() []*v1alpha1.Delegation {
	list := w.selected()
	slices.SortFunc(list, state.CompareAge)
	return list
}

// outcomes returns those of the Delegations that count, and their exit codes.
func (w *watcher) outcomes(selected []*v1alpha1.Delegation) (list []*v1alpha1.Delegation, codes []state.Code) {
	list = w.dropFinishedReplies(selected)
	for _, d := range list {
		codes = append(codes, w.exitCode(d))
	}

	return list, codes
}

func (w *watcher) exitCode(d *v1alpha1.Delegation) state.Code {
	if !w.isDeleted(d) {
		return state.EffectiveExitCode(d, w.find)
	}

	code := state.ExitCode(d)
	if code == state.Timeout || code == state.Blocked { // it will never continue
		return state.Error
	}

	return code
}

// assess determines whether a selected Delegation is in progress or blocked.
func (w *watcher) assess() {
	_, codes := w.outcomes(w.selected())
	w.inProgress = slices.Contains(codes, state.Timeout)
	if w.inProgress || !slices.Contains(codes, state.Blocked) {
		w.blockedSince = time.Time{}
		return
	}

	w.blockedSince = cmp.Or(w.blockedSince, time.Now())
}

// hasSettled reports whether nothing was in progress at the last assessment, and the grace period of blocked
// Delegations has ended.
func (w *watcher) hasSettled() bool {
	if !w.blockedSince.IsZero() {
		return time.Since(w.blockedSince) >= blockedGrace
	}

	return !w.inProgress
}
