// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

var (
	fastAgent = v1alpha1.RemoteAgentSpec{Delivery: v1alpha1.Delivery{MaxInFlight: 64, RequestsPerMinute: 600_000}}
	// slowAgent has the default limits, and attempts that outlast the run.
	slowAgent = v1alpha1.RemoteAgentSpec{Delivery: v1alpha1.Delivery{AttemptTimeout: metav1.Duration{Duration: time.Hour}}}
	// sharedAgent has the default settings, and serves all namespaces.
	sharedAgent = v1alpha1.RemoteAgentSpec{
		AllowedNamespaces: v1alpha1.AllowedNamespaces{From: v1alpha1.NamespacesFromAll},
	}
)

// probeInterval is the time between two jobs of the quiet tenant.
const probeInterval = 150 * time.Millisecond

// crowd is a manager with two tenants. One creates load, and the other measures how long its messages take.
type crowd struct {
	*lab
	noisy, quiet *tenant
	starts       int
}

// measureCrowd measures each load with a new manager. The RemoteAgents of earlier loads stay, but not the Delegations.
func (l *lab) measureCrowd() {
	l.startControlPlane(withoutFsync)
	c := &crowd{lab: l}
	c.noisy = l.newTenant("noisy", slowAgent, large, endless)
	l.must(l.client.Create(l.ctx, c.noisy.newAgent(string(mixed), mixed, sharedAgent)))
	c.quiet = l.newTenant("quiet", fastAgent, instant)
	c.quiet.startWatch()
	for _, measure := range []func(){
		c.measureReplyChain, c.measureSilentCards, c.measureLargeResponses, c.measureSilentAgents, c.measureOpenTasks,
		c.measureQuestions,
	} {
		_, err := l.etcd.Delete(l.ctx, c.noisy.etcdKey(""), clientv3.WithPrefix())
		l.must(err)
		l.await("the API server's cache has dropped the last load", c.isNoisyCacheEmpty)
		c.start()
		measure()
		l.stopManager()
	}

	for _, b := range l.prepareBuilds(withoutFsync) {
		b.lab.measurePolls(b.path, b.column)
	}
}

// isNoisyCacheEmpty reads what a manager's first list would get.
func (c *crowd) isNoisyCacheEmpty() bool {
	list, cached := &v1alpha1.DelegationList{}, &client.ListOptions{Raw: &metav1.ListOptions{ResourceVersion: "0"}}
	c.must(c.client.List(c.ctx, list, cached, client.InNamespace(c.noisy.namespace)))
	return len(list.Items) == 0
}

// start starts a manager and returns how long it took to deliver its first message.
func (c *crowd) start() time.Duration {
	c.startManager(testenv.Binary(c.t, "manager"))
	c.starts++
	name := fmt.Sprint("first-", c.starts)
	c.quiet.delegate(instant, received, name)
	return c.quiet.getTimes(received)[name].Sub(c.manager.started)
}

func (c *crowd) measureReplyChain() {
	n := c.scale(1000)
	c.probe(fmt.Sprint(n, " replies in a chain"), func() {
		c.createAll(n, func(i int) client.Object {
			d := c.noisy.newDelegation(fmt.Sprint("reply-", i+1), large)
			d.Spec.Continues = &v1alpha1.QuestionReference{Name: fmt.Sprint("reply-", i), Digest: fmt.Sprintf("%016x", i)}
			return d
		})
	})
}

func (c *crowd) measureSilentCards() {
	n, spec := c.scale(40), v1alpha1.RemoteAgentSpec{CardURL: c.noisy.agentURL + string(silent)}
	c.probe(fmt.Sprint(n, " cards that never arrive"), func() {
		c.createAll(n, func(i int) client.Object { return c.noisy.newAgent(fmt.Sprint("card-", i), silent, spec) })
	})
}

func (c *crowd) measureLargeResponses() {
	stopWatch := c.noisy.startWatch()
	defer stopWatch()
	n := c.scale(16)
	c.probe(fmt.Sprint(n, " responses of 15 MiB"), func() { c.noisy.delegate(large, completed, makeNames("large", n)...) })
}

func (c *crowd) measureSilentAgents() {
	n, agents := c.scale(1000), makeNames("silent", c.scale(20))
	c.createAll(len(agents), func(i int) client.Object { return c.noisy.newAgent(agents[i], silent, slowAgent) })
	c.createAll(n, func(i int) client.Object {
		d := c.noisy.newDelegation(fmt.Sprint("stuck-", i), silent)
		d.Spec.AgentRef.Name = agents[i%len(agents)]
		return d
	})
	// Without a hanging call there would be nothing to measure.
	c.await("a silent agent has a message", func() bool {
		_, last := c.noisy.getSpan(received)
		return last.After(c.manager.started)
	})
	c.noisy.awaitLastWrite()
	c.probe(fmt.Sprintf("%d messages to %d agents that never respond", n, len(agents)), nil)
}

func (c *crowd) measureOpenTasks() {
	n := c.scale(10_000)
	c.noisy.clone(c.noisy.createTemplate("bench-template", endless, v1alpha1.PhaseWorking), makeNames("open", n))
	// A watch keeps the order, so the manager has seen all copies when it sends this message.
	c.quiet.delegate(instant, received, "after-copies")
	c.probe(fmt.Sprint(n, " open tasks"), nil)
	c.stopManager()
	took := c.start()
	c.probe(fmt.Sprintf("%d open tasks, right after a restart that took %.1f s", n, took.Seconds()), nil)
}

// measureQuestions times the results of an agent, first without and then with the questions of another namespace.
func (c *crowd) measureQuestions() {
	n := c.scale(10_000)
	c.probeResults("an idle manager", "idle")
	c.noisy.clone(c.noisy.createTemplate("ask-template", mixed, v1alpha1.PhaseInputRequired), makeNames("ask", n))
	c.quiet.delegate(instant, received, "after-questions")
	time.Sleep(c.scaleTime(10 * time.Second)) // the first poll of each question is due by then
	c.probeResults(fmt.Sprint(n, " waiting questions at the same agent"), "crowded")
}

// probeResults adds a row with the times from the end of the quiet tenant's tasks to their results in the status.
func (c *crowd) probeResults(row, prefix string) {
	names := makeNames(prefix, c.scale(60))
	for _, name := range names {
		d := c.quiet.newDelegation(name, mixed)
		d.Spec.AgentRef.Namespace = c.noisy.namespace
		c.must(c.client.Create(c.ctx, d))
		time.Sleep(probeInterval)
	}
	c.quiet.awaitEvent(completed, names)
	began, shown := c.noisy.getTimes(received), c.quiet.getTimes(completed)
	var delays []float64
	for _, name := range names {
		delays = append(delays, toMillis(shown[name].Sub(began[name])-mixedWork))
	}
	c.results.add(row, "result shown after its task's end, median, ms", quantile(delays, 0.5))
	c.results.add(row, "longest, ms", slices.Max(delays))
	c.results.add(row, "peak memory, MiB", c.readUsage().peakMiB)
}

func (c *crowd) createAll(n int, build func(i int) client.Object) {
	c.must(c.forEach(16, n, func(i int) error { return c.client.Create(c.ctx, build(i)) }))
}

// probe adds a row with the latencies of the quiet tenant's messages. A slow message doesn't delay the next one, which
// would hide a stall. If load isn't nil, it runs concurrently.
func (c *crowd) probe(row string, load func()) {
	var probes errgroup.Group
	names := makeNames(fmt.Sprint("probe-", c.starts), c.scale(60))
	for i, name := range names {
		probes.Go(func() error {
			time.Sleep(time.Duration(i) * probeInterval)
			return c.quiet.create(instant, name)
		})
	}
	if load != nil {
		load()
	}
	c.must(probes.Wait())
	c.quiet.awaitEvent(completed, names)
	latencies := c.quiet.getLatencies(received, names)
	c.results.add(row, "new message received after, median, ms", quantile(latencies, 0.5))
	c.results.add(row, "longest, ms", slices.Max(latencies))
	c.results.add(row, "peak memory, MiB", c.readUsage().peakMiB)
}
