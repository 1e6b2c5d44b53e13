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
	"github.com/delegation-dev/delegation-operator/internal/plugin/state"
)

const (
	// repaint is how often a terminal's elapsed times are updated.
	repaint = time.Second
	// relist is the pause between the end of a watch and the next list.
	relist = time.Second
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
}

func (p *plugin) watch() *cobra.Command {
	w := &watchCommand{plugin: p}
	c := &cobra.Command{
		Use: "watch [NAME...]", Short: "Follow Delegations until nothing moves any more",
		Long: "Show a line for each Delegation as it moves: rewritten in place on a terminal, one after the other\n" +
			"in a pipe. It ends when all of them are finished, waiting for an answer, or Unknown. The exit code\n" +
			"says which, see " + p.called + " --help.",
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
	c.Flags().DurationVar(&w.timeout, "timeout", 0, "how long to watch at most; for ever by default")
	c.Flags().BoolVar(&w.forever, "forever", false,
		"go on when all have settled, also for Delegations that are yet to be created")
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
	switch {
	case errors.Is(err, errSettled):
		w.printHints()
		return exitWith(w.progress.code())
	case ctx.Err() != nil:
		return ctx.Err()
	case bounded.Err() != nil:
		return &exitError{code: state.Timeout, err: fmt.Errorf("not at rest within %s", w.timeout)}
	}
	return err
}

// printHints prints the commands that a person can run next.
func (w *watchCommand) printHints() {
	if w.quiet {
		return
	}
	for _, d := range w.progress.all() {
		if next := state.SuggestCommand(w.cluster.prompt, d); next != "" {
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
		return errors.New("there are no such Delegations: --forever waits for some")
	}
	return w.endIfSettled()
}

func (w *watchCommand) endIfSettled() error {
	if !w.forever && w.progress.isSettled() {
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
			if err := w.endIfSettled(); err != nil {
				return err
			}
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
