// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/bench/lab"
)

const (
	queuedCount = 5000
	// creators write them at once; then the probes begin.
	creators = 16
	// In each turn so many probes are created one after the other, as users do, and each is timed. The pauses between them
	// are of probeEvery on average, and differ, so that they meet the other agent's answers at all times.
	probes       = 120
	probeEvery   = 150 * time.Millisecond
	turns        = 5
	calm         = 5 * time.Second
	receiptsWait = 30 * time.Second
	lookEvery    = 10 * time.Second
)

// probed is what the probes of one kind of turn met: the times from a creation to the API server's answer and to the
// agent's receipt, how many writes etcd took a second, and what the machine was busy with.
type probed struct {
	created, received []time.Duration
	writes            []int64
	spent             spending
}

// starve measures the time from the creation of a Delegation to its receipt by one agent, while 5,000 wait for another
// one. By turns that agent is at work, and keeps its answers back while somebody else writes as much as the operator
// did: a machine that is faster or slower for a while changes both, and what only the one has is the operator's.
func (b *bench) starve(ctx context.Context) (err error) {
	o, err := b.start(ctx, "--namespaces", activeNamespace)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, o.Stop()) }()
	others, err := b.newWriters(ctx)
	if err != nil {
		return err
	}
	var alone, queue, writers probed
	if err := errors.Join(lab.Pause(ctx, settleWindow), b.turn(ctx, o, "before", &alone)); err != nil {
		return err
	}
	begun := time.Now()
	if err := lab.Each(ctx, creators, 0, queuedCount, func(ctx context.Context, i int) error {
		return b.client.Create(ctx, newDelegation(activeNamespace, fmt.Sprintf("queued-%05d", i), slowAgent))
	}); err != nil {
		return err
	}
	created := time.Since(begun)
	var rss []string
	for n := range turns {
		if err := b.turn(ctx, o, fmt.Sprintf("queue-%d", n), &queue); err != nil {
			return err
		}
		turnAlone := func(ctx context.Context) error { return b.turn(ctx, o, fmt.Sprintf("alone-%d", n), &alone) }
		if err := b.instead(ctx, turnAlone); err != nil {
			return err
		}
		if err := b.instead(ctx, func(ctx context.Context) error {
			return others.during(ctx, func(ctx context.Context) error {
				return b.turn(ctx, o, fmt.Sprintf("writers-%d", n), &writers)
			})
		}); err != nil {
			return err
		}
		used, err := o.Used()
		if err != nil {
			return err
		}
		rss = append(rss, mib(used.Memory))
	}
	if err := b.finished(ctx, queuedCount+(3*turns+1)*probes); err != nil {
		return err
	}
	held, err := o.memory(ctx)
	if err != nil {
		return err
	}
	fmt.Printf("%d Delegations, created in %.0f s, at an agent that takes %s, %d at once: all finished\n",
		queuedCount, created.Seconds(), slowAnswer, b.slowInFlight)
	fmt.Printf("RSS after each of the turns: %s; at the end %s, peak %s\n\n",
		strings.Join(rss, " "), mib(held.rss), mib(held.peak))
	fmt.Println("| from the creation at the other agent | probes | median | 90 % | 99 % | longest | etcd's writes/s |")
	fmt.Println("|:--|--:|--:|--:|--:|--:|--:|")
	var shares []string
	for _, r := range []struct {
		beside string
		probed
	}{{"alone", alone}, {"beside writes of somebody else", writers}, {"beside the queue", queue}} {
		row("to the API server's answer, "+r.beside, r.created, r.writes)
		row("to the receipt, "+r.beside, r.received, r.writes)
		shares = append(shares, "| "+r.beside+r.spent.row())
	}
	fmt.Printf("\n| cores in use | %s |\n|:--|--:|--:|--:|\n%s\n",
		strings.Join(spenders, " | "), strings.Join(shares, "\n"))
	return nil
}

// row prints quantiles of times.
func row(name string, times []time.Duration, writes []int64) {
	slices.Sort(times)
	fmt.Printf("| %s | %d ", name, len(times))
	for _, q := range []float64{0.5, 0.9, 0.99, 1} {
		fmt.Printf("| %d ms ", times[max(0, int(q*float64(len(times)))-1)].Round(time.Millisecond).Milliseconds())
	}
	slices.Sort(writes)
	fmt.Printf("| %d |\n", writes[len(writes)/2])
}

// instead does something while the slow agent answers nobody.
func (b *bench) instead(ctx context.Context, do func(context.Context) error) error {
	var nothing any
	if err := b.agent.Ask(ctx, holdPath, 1, &nothing); err != nil {
		return err
	}
	return errors.Join(do(ctx), b.agent.Ask(ctx, holdPath, 0, &nothing))
}

// finished waits until so many active Delegations are over. It looks now and then: a watch would be work beside the
// probes.
func (b *bench) finished(ctx context.Context, n int) error {
	for end, looked := time.Now().Add(boundWithin), false; ; looked = true {
		list, over := &v1alpha1.DelegationList{}, 0
		if err := b.client.List(ctx, list, client.InNamespace(activeNamespace)); err != nil {
			return err
		}
		for i := range list.Items {
			if list.Items[i].Status.CompletionTime != nil {
				over++
			}
		}
		switch {
		case over >= n && !looked:
			return errors.New("the queue was at its end before the last probe: the rows beside it are of less")
		case over >= n:
			return nil
		case time.Now().After(end):
			return fmt.Errorf("%d of %d are finished after %s", over, n, boundWithin)
		}
		if err := lab.Pause(ctx, lookEvery); err != nil {
			return err
		}
	}
}

// turn creates Delegations at the prompt agent, once what was before has calmed down.
func (b *bench) turn(ctx context.Context, o *operator, prefix string, p *probed) error {
	if err := errors.Join(lab.Pause(ctx, calm), b.agent.Ask(ctx, receiptsPath, 0, &receipts{})); err != nil {
		return err
	}
	before, err := b.revision(ctx)
	if err != nil {
		return err
	}
	if err := p.spent.begin(o); err != nil {
		return err
	}
	begun, created := time.Now(), map[string]time.Time{}
	for i := range probes {
		d := newDelegation(activeNamespace, fmt.Sprintf("%s-%04d", prefix, i), promptAgent)
		at := time.Now()
		created[*d.Spec.Message.Parts[0].Text] = at
		if err := b.client.Create(ctx, d); err != nil {
			return err
		}
		p.created = append(p.created, time.Since(at))
		if err := lab.Pause(ctx, probeEvery/2+rand.N(probeEvery)); err != nil {
			return err
		}
	}
	after, err := b.revision(ctx)
	if err = errors.Join(err, p.spent.end()); err != nil {
		return err
	}
	p.writes = append(p.writes, int64(float64(after-before)/time.Since(begun).Seconds()))
	received, err := b.received(ctx, o, created)
	p.received = append(p.received, received...)
	return err
}

// received waits until the agents have all messages, by their text, and returns how long each took.
func (b *bench) received(
	ctx context.Context, o *operator, created map[string]time.Time,
) (times []time.Duration, err error) {
	want, got := len(created), receipts{}
	for end := time.Now().Add(receiptsWait); len(times) < want; {
		if time.Now().After(end) {
			return nil, fmt.Errorf("%d of %d came to the agent; the manager says: %s", len(times), want, tail(o.Output.String()))
		}
		if err := errors.Join(pause(ctx), b.agent.Ask(ctx, receiptsPath, 0, &got)); err != nil {
			return nil, err
		}
		for text, at := range got {
			if begun, ours := created[text]; ours {
				times = append(times, at.Sub(begun))
				delete(created, text)
			}
		}
		clear(got)
	}
	return times, nil
}
