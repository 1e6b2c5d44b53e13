// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	watchtools "k8s.io/client-go/tools/watch"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/plugin/screen"
	"github.com/delegation-dev/delegation-operator/internal/plugin/state"
)

const (
	// repaint is how often a terminal's elapsed times are updated.
	repaint = time.Second
	// relist is the pause between the end of a watch and the next list.
	relist = time.Second
	// blockedGrace is how long a watch waits before it ends because of a blocked Delegation. The missing object may be
	// next in the same kubectl apply, or the operator may not have seen a correction yet.
	blockedGrace = 5 * time.Second
)

// errSettled ends a watch when all Delegations have settled.
var errSettled = errors.New("all have settled")

// watchCommand follows Delegations until each is finished or waits for a person.
type watchCommand struct {
	*plugin
	cluster   *cluster
	names     []string
	selection selection
	timeout   time.Duration
	quiet     bool
	forever   bool
	progress  progress
	// blockedSince is when all had settled and one was blocked; zero otherwise.
	blockedSince time.Time
}

func (p *plugin) watch() *cobra.Command {
	w := &watchCommand{plugin: p}
	c := &cobra.Command{
		Use: "watch [NAME...]", Short: "Follow Delegations until each has finished or needs a person",
		Long: "Show the progress of Delegations until each has finished or needs a person.\n" +
			"Then list those that didn't complete. For the exit codes, see " + p.called + " --help.",
		Args: p.checkArgCount(0, -1, "NAME"),
		RunE: func(c *cobra.Command, args []string) error {
			w.names = parseNames(args)
			w.selection.names = w.names
			if err := w.selection.check(); err != nil {
				return err
			}
			var err error
			if w.cluster, err = p.connect(); err != nil {
				return err
			}
			return w.run(c.Context())
		},
		ValidArgsFunction: p.completeNames(delegations(nil), 0),
	}
	w.selection.bind(c)
	c.Flags().DurationVar(&w.timeout, "timeout", 0, "how long to watch at most; no limit by default")
	c.Flags().BoolVar(&w.forever, "forever", false,
		"keep watching after all have finished, and wait for new Delegations")
	return c
}

func (w *watchCommand) run(ctx context.Context) error {
	bounded := ctx
	if w.timeout > 0 {
		var cancel context.CancelFunc
		bounded, cancel = context.WithTimeout(ctx, w.timeout)
		defer cancel()
	}
	w.progress = w.newProgress()
	err := w.follow(bounded)
	w.progress.finish()
	list, codes := w.progress.listOutcomes()
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case errors.Is(err, errSettled), bounded.Err() != nil && !w.blockedSince.IsZero():
		w.printSummary(list)
		return exitWith(state.Worst(codes...))
	case bounded.Err() != nil:
		w.printSummary(list)
		return &exitError{code: state.Timeout, err: fmt.Errorf("timed out after %s; nothing was canceled", w.timeout)}
	}
	return err
}

// printSummary prints what didn't complete, and the commands to run next. It also does so with -o, since nothing else
// explains the exit code then.
func (w *watchCommand) printSummary(list []*v1alpha1.Delegation) {
	_, _, isLive := w.terminal.Size()
	// In a pipe, the last line about a single Delegation has said it all, unless a remedy is missing.
	if len(list) != 1 || w.quiet || isLive || state.IsBlocked(list[0]) {
		_, _ = fmt.Fprint(w.ErrOut, screen.Summary(list, w.selection.all))
	}
	for _, d := range list {
		next := state.SuggestCommand(w.cluster.prompt, d)
		switch {
		case w.progress.deleted[d]:
			w.note("%s was deleted", d.Name)
		case next != "" && !w.quiet && (len(list) == 1 || d.Status.Phase != v1alpha1.PhaseCompleted):
			w.note("%s: %s", d.Name, next)
		}
	}
}

// follow lists and watches. When a watch ends it lists again, so that no change is missed.
func (w *watchCommand) follow(ctx context.Context) error {
	options, err := w.selection.options(w.cluster.namespace)
	if err != nil {
		return err
	}
	for first := true; ; first = false {
		list := &v1alpha1.DelegationList{}
		err := w.cluster.List(ctx, list, options...)
		if err == nil {
			list.Items, err = w.cluster.dropVoidClaims(ctx, list.Items)
		}
		switch {
		case err != nil && first:
			return explain(err)
		case err == nil:
			if err := w.applyList(list, first); err != nil {
				return err
			}
			if err := w.stream(ctx, list.ResourceVersion, options); err != nil {
				return err
			}
		}
		if err := w.pause(ctx); err != nil {
			return err
		}
	}
}

func (w *watchCommand) pause(ctx context.Context) error {
	t := time.NewTimer(relist)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-t.C:
		return nil
	}
}

// applyList applies the result of a list request.
func (w *watchCommand) applyList(list *v1alpha1.DelegationList, first bool) error {
	for _, name := range w.names {
		found := false
		for i := range list.Items {
			found = found || list.Items[i].Name == name
		}
		if !found && first {
			return fmt.Errorf("there is no Delegation %q in namespace %s%s", name, w.cluster.namespace,
				suggestNames(list.Items, name))
		}
	}
	w.progress.replace(list.Items)
	if len(w.progress.all()) == 0 && first && !w.forever {
		return errors.New("no Delegations found: --forever waits for new ones")
	}
	return w.endIfSettled()
}

func (w *watchCommand) endIfSettled() error {
	switch _, codes := w.progress.listOutcomes(); {
	case w.forever, slices.Contains(codes, state.Timeout):
		w.blockedSince = time.Time{}
	case !slices.Contains(codes, state.Blocked):
		return errSettled
	case w.blockedSince.IsZero():
		w.blockedSince = time.Now()
	case time.Since(w.blockedSince) >= blockedGrace:
		return errSettled
	}
	return nil
}

// stream applies changes until all Delegations have settled. It returns nil if the watch ends first.
func (w *watchCommand) stream(ctx context.Context, from string, options []client.ListOption) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	start := func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
		return w.cluster.Watch(ctx, &v1alpha1.DelegationList{}, append(slices.Clip(options), &client.ListOptions{Raw: &o})...)
	}
	stream, err := watchtools.NewRetryWatcherWithContext(ctx, from, watchFunc(start))
	if err != nil {
		return err
	}
	tick := time.NewTicker(repaint)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
			w.progress.tick()
		case event, open := <-stream.ResultChan():
			if !open {
				return nil
			}
			if err := w.applyEvent(event); err != nil {
				return err
			}
		}
		if err := w.endIfSettled(); err != nil {
			return err
		}
	}
}

type watchFunc func(context.Context, metav1.ListOptions) (watch.Interface, error)

// WatchWithContext implements cache.WatcherWithContext.
func (f watchFunc) WatchWithContext(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
	return f(ctx, o)
}

func (w *watchCommand) applyEvent(event watch.Event) error {
	switch event.Type {
	case watch.Error:
		if err := apierrors.FromObject(event.Object); !apierrors.IsResourceExpired(err) && !apierrors.IsGone(err) {
			return explain(err)
		}
	case watch.Added, watch.Modified:
		if d, ok := event.Object.(*v1alpha1.Delegation); ok {
			w.progress.set(d)
		}
	case watch.Deleted:
		if d, ok := event.Object.(*v1alpha1.Delegation); ok {
			w.progress.remove(d)
		}
	}
	return nil
}
