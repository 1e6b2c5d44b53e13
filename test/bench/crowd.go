// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

var (
	fastAgent = v1alpha1.RemoteAgentSpec{Delivery: v1alpha1.Delivery{MaxInFlight: 64, RequestsPerSecond: 10_000}}
	// slowAgent has the default limits, and attempts that outlast the run.
	slowAgent = v1alpha1.RemoteAgentSpec{Delivery: v1alpha1.Delivery{AttemptTimeout: metav1.Duration{Duration: time.Hour}}}
)

// crowd is a manager with two tenants. One creates load, and the other measures how long its messages take.
type crowd struct {
	*lab
	noisy, quiet *tenant
	manager      *process
	starts       int
}

// measureCrowd measures each load with a new manager. The RemoteAgents of earlier loads stay, but not the Delegations.
func (l *lab) measureCrowd(ctx context.Context) error {
	if err := l.startControlPlane(withoutFsync); err != nil {
		return err
	}
	noisy, noisyErr := l.newTenant(ctx, "noisy", slowAgent, large, endless)
	quiet, err := l.newTenant(ctx, "quiet", fastAgent, instant)
	if err := errors.Join(noisyErr, err, quiet.startWatch(ctx)); err != nil {
		return err
	}
	c := &crowd{lab: l, noisy: noisy, quiet: quiet}
	for _, measure := range []func(context.Context) error{
		c.measureReplyChain, c.measureSilentCards, c.measureLargeResponses, c.measureSilentAgents, c.measureOpenTasks,
	} {
		if _, err := l.etcd.Delete(ctx, noisy.etcdKey(""), clientv3.WithPrefix()); err != nil {
			return err
		}
		if _, err := c.start(ctx); err != nil {
			return err
		}
		if err := measure(ctx); err != nil {
			return err
		}
		c.manager.stop()
	}
	return nil
}

// start starts a manager and returns how long it took to deliver its first message.
func (c *crowd) start(ctx context.Context) (_ time.Duration, err error) {
	if c.manager, err = c.startManager(ctx, c.binary("manager")); err != nil {
		return 0, err
	}
	c.starts++
	name := fmt.Sprint("first-", c.starts)
	err = c.quiet.delegate(ctx, instant, received, name)
	return c.quiet.getTimes(received)[name].Sub(c.manager.started), err
}

func (c *crowd) measureReplyChain(ctx context.Context) error {
	n := c.scale(1000)
	return c.probe(ctx, fmt.Sprint(n, " replies in a chain"), func() error {
		return c.createAll(ctx, n, func(i int) client.Object {
			d := c.noisy.newDelegation(fmt.Sprint("reply-", i+1), large)
			d.Spec.Continues = &v1alpha1.QuestionReference{Name: fmt.Sprint("reply-", i)}
			return d
		})
	})
}

func (c *crowd) measureSilentCards(ctx context.Context) error {
	n, spec := c.scale(40), v1alpha1.RemoteAgentSpec{CardURL: c.noisy.agentURL + string(silent)}
	return c.probe(ctx, fmt.Sprint(n, " cards that never arrive"), func() error {
		return c.createAll(ctx, n, func(i int) client.Object {
			return c.noisy.newAgent(fmt.Sprint("card-", i), silent, spec)
		})
	})
}

func (c *crowd) measureLargeResponses(ctx context.Context) error {
	ctx, stopWatch := context.WithCancel(ctx)
	defer stopWatch()
	if err := c.noisy.startWatch(ctx); err != nil {
		return err
	}
	n := c.scale(16)
	return c.probe(ctx, fmt.Sprint(n, " responses of 15 MiB"), func() error {
		return c.noisy.delegate(ctx, large, completed, makeNames("large", n)...)
	})
}

func (c *crowd) measureSilentAgents(ctx context.Context) error {
	agents := makeNames("silent", c.scale(20))
	n := c.scale(1000)
	err := errors.Join(
		c.createAll(ctx, len(agents), func(i int) client.Object { return c.noisy.newAgent(agents[i], silent, slowAgent) }),
		c.createAll(ctx, n, func(i int) client.Object {
			d := c.noisy.newDelegation(fmt.Sprint("stuck-", i), silent)
			d.Spec.AgentRef.Name = agents[i%len(agents)]
			return d
		}))
	if err != nil {
		return err
	}
	// Without a hanging call there would be nothing to measure.
	if err := await(ctx, "a silent agent has a message", func(context.Context) (bool, error) {
		_, last := c.noisy.getSpan(received)
		return last.After(c.manager.started), nil
	}); err != nil {
		return err
	}
	if _, err := c.noisy.awaitLastWrite(ctx); err != nil {
		return err
	}
	return c.probe(ctx, fmt.Sprintf("%d messages to %d agents that never respond", n, len(agents)), nil)
}

func (c *crowd) measureOpenTasks(ctx context.Context) error {
	template, err := c.noisy.createTemplate(ctx, endless, v1alpha1.PhaseWorking)
	if err != nil {
		return err
	}
	n := c.scale(10_000)
	if err := c.noisy.clone(ctx, template, makeNames("open", n)); err != nil {
		return err
	}
	// A watch keeps the order, so the manager has seen all copies when it sends this message.
	if err := c.quiet.delegate(ctx, instant, received, "after-copies"); err != nil {
		return err
	}
	if err := c.probe(ctx, fmt.Sprint(n, " open tasks"), nil); err != nil {
		return err
	}
	c.manager.stop()
	took, err := c.start(ctx)
	if err != nil {
		return err
	}
	return c.probe(ctx, fmt.Sprintf("%d open tasks, right after a restart that took %.1f s", n, took.Seconds()), nil)
}

func (c *crowd) createAll(ctx context.Context, n int, build func(i int) client.Object) error {
	return forEach(ctx, 16, n, func(i int) error { return c.client.Create(ctx, build(i)) })
}

// probe adds a row with the latencies of the quiet tenant's messages. A slow message doesn't delay the next one, which
// would hide a stall. If load isn't nil, it runs concurrently.
func (c *crowd) probe(ctx context.Context, row string, load func() error) error {
	group, running := errgroup.WithContext(ctx)
	if load != nil {
		group.Go(load)
	}
	names := makeNames(fmt.Sprint("probe-", c.starts), c.scale(60))
	for _, name := range names {
		if running.Err() == nil {
			group.Go(func() error { return c.quiet.delegate(ctx, instant, completed, name) })
			time.Sleep(150 * time.Millisecond)
		}
	}
	if err := group.Wait(); err != nil {
		return err
	}
	used, err := readUsage(ctx, c.manager)
	if err != nil {
		return err
	}
	latencies := c.quiet.getLatencies(received, names)
	c.results.add(row, "new message received after, median, ms", quantile(latencies, 0.5))
	c.results.add(row, "longest, ms", slices.Max(latencies))
	c.results.add(row, "peak memory, MiB", used.peakMiB)
	return nil
}
