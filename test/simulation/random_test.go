// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"flag"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

var (
	schedulesFlag = flag.Int("schedules", 100, "how many schedules TestRandomSchedules plays; a tenth with -short")
	durationFlag  = flag.Duration("duration", 0, "how long TestRandomSchedules plays, instead of -schedules")
)

// TestRandomSchedules plays the schedules of consecutive seeds, until one breaks a promise.
func TestRandomSchedules(t *testing.T) {
	began := time.Now()
	played := 0

	for !t.Failed() && needsMoreSchedules(played, time.Since(began)) {
		seed := *seedFlag + uint64(played)
		play(t, seed, inventSchedule).failIfBroken(t, seed)
		played++
	}

	t.Logf("%d schedules, %.1f per second", played, float64(played)/time.Since(began).Seconds())
}

func needsMoreSchedules(played int, elapsed time.Duration) bool {
	switch {
	case *durationFlag != 0:
		return elapsed < *durationFlag
	case testing.Short():
		return played < max(*schedulesFlag/10, 1)
	default:
		return played < *schedulesFlag
	}
}

// stormTime is how long faults may begin, and users may start work.
const stormTime = 3 * time.Minute

// inventSchedule lets up to three teams work with up to two agents, on an ordinary day or while things go wrong.
func inventSchedule(w *world) {
	d := w.newDice("schedule")
	isOrdinaryDay := d.chance(30)
	hasStorm := !isOrdinaryDay && d.chance(60)
	maxWatchLag := pick(d, 20*time.Millisecond, 20*time.Millisecond, 2*time.Second)
	w.changeFaults(func(f *faults) { f.maxWatchLag = maxWatchLag })

	agents := []*agent{w.startAgent(platform, "shared", inventTraits(d))}
	if d.chance(25) {
		agents = append(agents, w.startAgent(travel, "own", inventTraits(d)))
	}
	for _, a := range agents {
		w.after(pick(d, 0, 0, d.between(0, time.Minute)), func() { a.register() })
		if !isOrdinaryDay {
			w.planIncidents(w.newDice("incidents", a.key), a)
			w.planDeploy(w.newDice("deploy", a.key), a)
		}
	}

	switch {
	case hasStorm:
		w.planStorm(w.newDice("storm"), agents)
	case isOrdinaryDay:
		w.planRestarts(w.newDice("restarts"))
	default: // a restart reconciles everything, and so hides a lost wake-up
		w.startManager()
	}

	w.planTeams(d, agents, hasStorm)

	time.Sleep(stormTime)
	if d.chance(25) {
		time.Sleep(10 * time.Minute) // the on-call user comes late, so a job that needs attention has time to block others
	}
}

// planTeams lets each team follow one habit. A few begin only when the managers have recovered from a storm.
func (w *world) planTeams(d dice, agents []*agent, hasStorm bool) {
	for i := range 1 + d.IntN(3) {
		t := team{
			w:         w,
			dice:      w.newDice("team", i),
			agent:     pick(d, agents...),
			namespace: pick(d, namespaces...),
			name:      string(rune('a' + i)),
		}

		delay := d.between(0, stormTime-time.Minute)
		if hasStorm && d.chance(15) {
			delay += stormTime + recoversWithin
		}

		w.after(delay, func() {
			habit := pick(t.dice, habits...)
			habit(t)
		})
	}
}

// after lets somebody act after a delay.
func (w *world) after(delay time.Duration, act func()) {
	w.users.Go(func() {
		time.Sleep(delay)
		act()
	})
}

func inventTraits(d dice) traits {
	t := traits{
		holdsResponse:         d.chance(50),
		deduplicates:          d.chance(30),
		cantCancel:            d.chance(30),
		reportsLostAsInternal: d.chance(20),
		hasSessions:           d.chance(25),
		lookup:                pick(d, v1alpha1.LookupBestEffort, v1alpha1.LookupBestEffort, v1alpha1.LookupAuthoritative, v1alpha1.LookupNone),
		limits: v1alpha1.Delivery{
			MaxActiveTasks: pick[int32](d, 0, 0, 1, 2),
			MaxInFlight:    pick[int32](d, 0, 0, 1),
		},
	}
	t.storesLate = t.holdsResponse && d.chance(40)

	// A replay, or a task that a successor finds, would let a send exceed the declared limit.
	if t.holdsResponse && !t.deduplicates && t.lookup == v1alpha1.LookupNone {
		t.concurrency = int(t.limits.MaxInFlight)
	}

	if d.chance(35) {
		t.rateLimit = rateLimit{perMinute: pick[int32](d, 30, 60), evenlySpaced: d.chance(50)}
		t.limits.RequestsPerMinute = t.rateLimit.perMinute
	}
	return t
}

// planRestarts starts a manager, and plans its upgrades. With leader election, a pause of the API server may then keep
// the leader from renewing its Lease.
func (w *world) planRestarts(d dice) {
	electsLeader := d.chance(25)
	w.startProcess(electsLeader)

	w.users.Go(func() {
		for range 1 + d.IntN(2) {
			time.Sleep(d.between(10*time.Second, stormTime))
			w.restartManager()
		}
		if electsLeader && d.chance(50) {
			time.Sleep(d.between(10*time.Second, time.Minute))
			w.pauseAPIServer(20 * time.Second)
		}
	})
}

// planIncidents plans the trouble that must delay no other work.
func (w *world) planIncidents(d dice, a *agent) {
	// An agent that forgets its tasks would break a contract to deduplicate or to list them all.
	mayForget := !a.deduplicates && a.lookup != v1alpha1.LookupAuthoritative
	if d.chance(25) && mayForget {
		w.after(d.between(0, stormTime), a.forgetTasks)
	}

	if d.chance(10) {
		w.after(d.between(0, stormTime), func() { a.changeGateway(func(g *gateway) { g.repeats++ }) })
	}

	if d.chance(20) && a.key.namespace == platform {
		duration := d.between(time.Minute, stormTime)
		w.after(d.between(0, time.Minute), func() { w.stopStore(duration) })
	}

	if d.chance(15) { // the on-call user resumes it
		delay := d.between(time.Minute+time.Second, stormTime)
		w.after(delay, func() { w.setSuspend("remoteagent", a.key.namespace, a.key.name, true) })
	}
}

// planDeploy may plan a deploy of an agent that deduplicates, as one behind the proxy does.
func (w *world) planDeploy(d dice, a *agent) {
	if !a.deduplicates || !d.chance(60) {
		return
	}

	drainTime := d.between(time.Second, longestDrain)
	status := pick(d, connectionRefused, http.StatusServiceUnavailable)
	downtime := d.between(time.Second, time.Minute)

	w.after(d.between(0, time.Minute), func() {
		a.drain(drainTime)
		time.Sleep(drainTime)
		a.stopGateway(status, downtime)
	})
}

// planStorm plans lost requests and responses, outages of gateways, and crashes.
func (w *world) planStorm(d dice, agents []*agent) {
	w.disturbFor(stormTime)
	hasRival := d.chance(15)
	w.changeFaults(func(f *faults) {
		f.apiPercent = pick(d, 0, 10, 20)
		f.agentPercent = pick(d, 0, 10, 20)
		f.lossyUntil = time.Now().Add(stormTime)
		f.hasRivalManagers = hasRival
	})

	for _, a := range agents {
		if d.chance(50) {
			w.planOutage(d, a)
		}
	}

	if hasRival {
		w.startManager()
	}
	w.users.Go(func() {
		for range d.IntN(3) {
			w.runManagerUntilCrash(d)
			time.Sleep(d.between(time.Second, 30*time.Second))
		}

		w.changeFaults(func(f *faults) { f.crashIn = 0 })
		w.disturbFor(0)
		w.startManager()
	})
}

func (w *world) planOutage(d dice, a *agent) {
	status := pick(d, http.StatusServiceUnavailable, http.StatusTooManyRequests)
	duration := d.between(5*time.Second, 2*time.Minute)
	refusesOnlyMessages := d.chance(50)

	w.after(d.between(0, time.Minute), func() { a.beginOutage(status, duration, refusesOnlyMessages) })
}

// runManagerUntilCrash crashes a new manager during one of its first writes, or after a minute or two if it is idle.
func (w *world) runManagerUntilCrash(d dice) {
	w.changeFaults(func(f *faults) { f.crashIn = 1 + d.IntN(15) })
	p := w.startManager()

	select {
	case <-p.alive.Done():
	case <-time.After(d.between(time.Minute, 2*time.Minute)):
		p.crash()
	}
}

// team is some users of one namespace. The names of their objects begin with the team's name.
type team struct {
	dice
	w         *world
	agent     *agent
	namespace string
	name      string
}

// habits are the ways in which teams use the operator. One that is listed twice is twice as likely.
var habits = []func(team){
	team.runJobs,
	team.runJobs,
	team.converse,
	team.converse,
	team.runBatch,
	team.stopBatch,
	team.shareContext,
	team.chainJobs,
	team.runSchedule,
	team.leaveQuestions,
	team.reapplyJob,
	team.reapplyJob,
	team.replyAtTheLastMoment,
}

func (t team) inventScript(name string) script {
	longest := pick(t.dice, time.Second, 10*time.Second, time.Minute)
	if t.agent.holdsResponse && t.chance(40) {
		longest = defaultAttemptTimeout - 10*time.Second
	}
	if t.agent.mayOutlastAnAttempt() && t.chance(10) {
		longest = 20 * time.Minute
	}

	return script{
		Name:           t.name + name,
		Work:           t.between(time.Millisecond, longest),
		Questions:      pick(t.dice, 0, 0, 0, 1),
		Failures:       pick(t.dice, 0, 0, 0, 1),
		HasLargeResult: t.chance(30),
	}
}

// mayOutlastAnAttempt reports whether the agent may block beyond an attempt's deadline, and still keep its contract.
// Authoritative promises that the task is listed soon after that deadline.
func (t traits) mayOutlastAnAttempt() bool {
	listsTooLate := t.storesLate && t.lookup == v1alpha1.LookupAuthoritative
	return t.holdsResponse && !t.deduplicates && !listsTooLate
}

// submit creates a job with random settings in addition to the options.
func (t team) submit(s script, options ...option) {
	extras := []struct {
		percent int
		option  option
	}{
		{percent: 40, option: withMessageID("m-" + s.Name)},
		{percent: 30, option: withRetries(1)},
		{percent: 10, option: withActiveDeadline(30)},
		{percent: 5, option: suspended},
		{percent: 15, option: withTTL(t.Int32N(60))},
		{percent: 15, option: withResultsTimeToLive(t.Int32N(60))},
		{percent: 10, option: withInputTimeout(20 * time.Second)},
	}
	for _, extra := range extras {
		if t.chance(extra.percent) {
			options = append(options, extra.option)
		}
	}

	t.agent.submit(t.namespace, s, options...)
}

// mayInterfere perhaps cancels, deletes, abandons or suspends a job a little later.
func (t team) mayInterfere(name string) {
	command := pick(t.dice,
		"kubectl delegation cancel -n %s %s",
		"kubectl delete delegation -n %s %s",
		"kubectl delegation resolve -n %s %s --abandon",
		`kubectl patch delegation -n %s %s -p '{"spec":{"suspend":true}}'`,
	)
	delay := t.between(0, pick(t.dice, 3*time.Second, time.Minute))

	if t.chance(45) {
		t.w.after(delay, func() { t.w.run(command, t.namespace, name) })
	}
}

func (t team) runJobs() {
	for i := range 1 + t.IntN(3) {
		s := t.inventScript(fmt.Sprint(i))
		if t.chance(30) {
			t.submit(s, inBucket)
		} else {
			t.submit(s)
		}
		t.mayInterfere(s.Name)
		time.Sleep(t.between(0, 20*time.Second))
	}
}

// converse replies to the questions of a job. Sometimes two users reply, and one of them late.
func (t team) converse() {
	s := t.inventScript("")
	s.Questions = 1 + t.IntN(2)
	t.submit(s)
	t.mayInterfere(s.Name)

	for range s.Questions {
		hasPaused := t.w.await(t.namespace, s.Name, v1alpha1.ReasonInputRequired, v1alpha1.ReasonCanceled, v1alpha1.ReasonOutcomeUnknown)
		if !hasPaused {
			return
		}

		if question := t.w.get(t.namespace, s.Name).Status.OpenQuestion(); question != nil {
			t.planReplies(s.Name, question)
		}
		time.Sleep(30 * time.Second)
	}
}

// planReplies lets one or two users reply to a question.
func (t team) planReplies(name string, question *v1alpha1.Question) {
	for i := 0; i < pick(t.dice, 1, 1, 2); i++ {
		delay := t.between(0, pick(t.dice, time.Second, 30*time.Second))
		t.w.after(delay, func() { t.reply(name, question) })
	}
}

func (t team) reply(name string, question *v1alpha1.Question) {
	t.w.run("kubectl delegation reply -n %s %s '%s' --digest %s", t.namespace, name, replyTo(question.Preview), question.Digest)
}

// replyAtTheLastMoment lets a reply race with the job's inputTimeout.
func (t team) replyAtTheLastMoment() {
	const timeout = 30 * time.Second
	s := t.inventScript("")
	s.Questions = 1
	t.agent.submit(t.namespace, s, withInputTimeout(timeout))
	t.w.await(t.namespace, s.Name, v1alpha1.ReasonInputRequired, v1alpha1.ReasonOutcomeUnknown)

	question := t.w.get(t.namespace, s.Name).Status.OpenQuestion()
	if question == nil {
		return
	}

	lead := t.between(-100*time.Millisecond, pick(t.dice, 500*time.Millisecond, 5*time.Second))
	time.Sleep(time.Until(question.Time.Add(timeout - lead)))
	t.reply(s.Name, question)
}

// runBatch runs several jobs, and retries those that have failed.
func (t team) runBatch() {
	count := 3 + t.IntN(3)
	s := t.inventScript("")
	options := pick(t.dice, nil, []option{inBucket})
	t.agent.submitBatch(t.namespace, count, s, options...)

	time.Sleep(t.between(10*time.Second, time.Minute))
	t.w.run("kubectl delegation retry -n %s -l batch=%s --failed", t.namespace, t.name)
}

func (t team) stopBatch() {
	count := 4 + t.IntN(4)
	t.agent.submitBatch(t.namespace, count, script{Name: t.name, Work: t.between(30*time.Second, time.Minute)})

	time.Sleep(t.between(time.Second, 20*time.Second))
	command := pick(t.dice, "kubectl delegation cancel -n %s -l batch=%s", "kubectl delete delegation -n %s -l batch=%s")
	t.w.run(command, t.namespace, t.name)
}

func (t team) shareContext() {
	for i := range 2 + t.IntN(2) {
		s := t.inventScript(fmt.Sprint(i))
		t.submit(s, inContext("c-"+t.name))
		t.mayInterfere(s.Name)
	}
}

// chainJobs creates a job, and another one that refines it or takes its result. Sometimes the second job is
// held back for longer than the first one's TTL.
func (t team) chainJobs() {
	first := t.inventScript("0")

	var firstOptions, secondOptions []option
	if t.chance(40) {
		firstOptions = []option{withTTL(5)}
		secondOptions = []option{suspended}
	}

	second := t.inventScript("1")
	dependingOn := pick(t.dice, refining, withResultOf)
	secondOptions = append(secondOptions, dependingOn(first.Name))

	t.submit(second, secondOptions...)
	t.submit(first, firstOptions...)
	t.mayInterfere(first.Name)
}

func (t team) runSchedule() {
	s := t.inventScript("")
	t.agent.schedule(t.namespace, s, pick(t.dice, v1alpha1.ConcurrencyAllow, v1alpha1.ConcurrencyForbid, v1alpha1.ConcurrencyReplace))
}

// leaveQuestions creates many jobs whose questions wait for the on-call user.
func (t team) leaveQuestions() {
	t.agent.submitBatch(t.namespace, 5+t.IntN(8), script{Name: t.name, Work: time.Millisecond, Questions: 1})
}

// reapplyJob deletes a job with a messageId at any point of its life, and applies the same manifest again.
func (t team) reapplyJob() {
	s := t.inventScript("")
	options := []option{withMessageID("m-" + s.Name)}
	if t.chance(50) {
		options = append(options, orphaning)
	}
	if t.chance(30) {
		options = append(options, withRetries(1))
	}

	t.agent.submit(t.namespace, s, options...)
	for range 1 + t.IntN(2) {
		time.Sleep(t.between(0, pick(t.dice, time.Second, 2*s.Work+time.Second)))
		isGone := t.w.deleteAndWait(t.namespace, s.Name)
		if !isGone {
			return
		}

		t.agent.submit(t.namespace, s, options...)
	}
}
