// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"flag"
	"net/http"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

var (
	schedulesFlag = flag.Int("schedules", 100, "how many schedules TestRandomSchedules plays; 3 with -short")
	durationFlag  = flag.Duration("duration", 0, "how long TestRandomSchedules plays, instead of -schedules")
)

// TestRandomSchedules plays the schedules of consecutive seeds. It continues after a failure, unless -failfast is set.
func TestRandomSchedules(t *testing.T) {
	began := time.Now()
	played := 0

	for !shouldStop() && needsMoreSchedules(played, time.Since(began)) {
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
		return played < min(*schedulesFlag, 3)
	default:
		return played < *schedulesFlag
	}
}

const (
	// stormTime is how long faults may begin, and users may start work.
	stormTime = 3 * time.Minute
	// recoversWithin is how long the backoffs of a manager may outlast a fault.
	recoversWithin = 2 * time.Minute
)

// inventSchedule lets up to three teams work with up to three agents. It draws only what the operator promises to
// survive. An ordinary day has upgrades of the operator, but no fault.
func inventSchedule(w *world) {
	d := w.newDice("schedule")
	isOrdinaryDay := d.chance(30)
	hasStorm := !isOrdinaryDay && d.chance(60)
	if !isOrdinaryDay {
		w.disturbFor(0)
	}

	maxWatchLag := pick(d, 20*time.Millisecond, 20*time.Millisecond, 2*time.Second)
	w.changeFaults(func(f *faults) { f.maxWatchLag = maxWatchLag })

	shared := mayPromiseInCard(w.newDice("card"), inventTraits(d, isOrdinaryDay))
	shared = mayNameStore(w.newDice("store id"), shared, isOrdinaryDay)
	shared.asksWithForm = w.newDice("form").chance(35)
	shared.asksUntyped = shared.asksWithForm && w.newDice("untyped").chance(30)
	shared.isLocal = w.newDice("local").chance(50)
	shared.hasLongHistory = w.newDice("long history").chance(10)

	agents := []*agent{w.startAgent(platform, "shared", shared)}
	if d.chance(25) {
		agents = append(agents, w.startAgent(travel, "own", inventTraits(d, isOrdinaryDay)))
	}
	if w.newDice("sibling").chance(25) {
		agents = append(agents, agents[0].startSibling())
	}
	for _, a := range agents {
		w.after(pick(d, 0, 0, d.between(0, time.Minute)), func() { a.register() })
		if !isOrdinaryDay {
			a.mayEnforceUndeclaredLimit(w.newDice("limit", a.key))
			w.planLoginPage(w.newDice("login", a.key), a)
			w.planIncidents(w.newDice("incidents", a.key), a)
			w.planDeploy(w.newDice("deploy", a.key), a)
			a.mayLoseReplies(w.newDice("replies", a.key))
		}
	}

	switch {
	case hasStorm:
		w.planStorm(w.newDice("storm"), agents)
	case isOrdinaryDay || d.chance(35):
		w.planRestarts(w.newDice("restarts"), isOrdinaryDay)
	default: // a restart reconciles everything, and so hides a lost wake-up
		w.startManager()
	}

	w.planTeams(d, agents, isOrdinaryDay, hasStorm)

	time.Sleep(stormTime)
	if d.chance(25) {
		time.Sleep(10 * time.Minute) // the on-call user comes late, so a job that needs attention has time to block others
	}
}

// planTeams lets each team follow one habit. A few begin only when the managers have recovered from a storm.
func (w *world) planTeams(d dice, agents []*agent, isOrdinaryDay, hasStorm bool) {
	for i := range 1 + d.IntN(3) {
		t := team{
			w:         w,
			dice:      w.newDice("team", i),
			agent:     pick(d, agents...),
			namespace: pick(d, namespaces...),
			name:      string(rune('a' + i)),
			hasFaults: !isOrdinaryDay,
		}

		delay := d.between(0, stormTime-time.Minute)
		if hasStorm && d.chance(15) {
			delay += stormTime + recoversWithin
		}

		w.after(delay, func() {
			habit := pick(t.dice, habits...)
			if w.newDice("batch", i).chance(8) {
				habit = team.summarizeBatch
			}
			if t.agent.mayForget && w.newDice("crash", i).chance(15) {
				habit = team.surviveCrashes
			}
			if d := w.newDice("sibling", i); t.agent.sibling != nil && d.chance(50) {
				habit = pick(d, team.sendEventToSiblings, team.shareContextWithSibling)
			}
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

func inventTraits(d dice, isOrdinaryDay bool) traits {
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

	// An agent that forgets its tasks would break a contract to deduplicate, or to list them all.
	t.mayForget = !isOrdinaryDay && !t.deduplicates && t.lookup != v1alpha1.LookupAuthoritative

	if d.chance(35) {
		t.rateLimit = rateLimit{perMinute: pick[int32](d, 30, 60), evenlySpaced: d.chance(50)}
		t.limits.RequestsPerMinute = t.rateLimit.perMinute
	}
	return t
}

// mayPromiseInCard moves half of the promises to deduplicate into the card, and gives a few ordinary agents a stale one.
func mayPromiseInCard(d dice, t traits) traits {
	percent := 15
	if t.deduplicates {
		percent = 50
	}

	t.promisesInCard = d.chance(percent)
	return t
}

// mayNameStore lets most cards that keep their promise name a store. Such an agent may forget, whatever its contract is.
func mayNameStore(d dice, t traits, isOrdinaryDay bool) traits {
	if !t.deduplicates || !t.promisesInCard || !d.chance(80) {
		return t
	}

	t.namesStore = true
	t.declaresContract = d.chance(30)
	t.mayForget = !isOrdinaryDay
	return t
}

// mayEnforceUndeclaredLimit may give an agent a rate limit, if its RemoteAgent declares none.
func (a *agent) mayEnforceUndeclaredLimit(d dice) {
	if a.limits.RequestsPerMinute == 0 && d.chance(20) {
		a.setLimit(pick(d, evenly(60), evenly(30), rateLimit{perMinute: 30}, rateLimit{perMinute: 60, burst: 5}))
	}
}

// mayLoseReplies may put the first replies to a form in doubt. A storm rarely does, because most replies come after it.
func (a *agent) mayLoseReplies(d dice) {
	if a.asksWithForm && d.chance(70) {
		losses := []loss{pick(d, requestLost, responseLost), pick(d, requestLost, responseLost)}
		a.changeGateway(func(g *gateway) { g.replyLosses = losses })
	}
}

// planRestarts starts a manager, and plans its upgrades. With leader election, a pause of the API server may then keep
// the leader from renewing its Lease.
func (w *world) planRestarts(d dice, isOrdinaryDay bool) {
	electsLeader := d.chance(40)
	w.startProcess(electsLeader)

	w.users.Go(func() {
		for range 1 + d.IntN(2) {
			time.Sleep(d.between(10*time.Second, stormTime))
			w.restartManager()
		}
		if electsLeader && !isOrdinaryDay {
			time.Sleep(d.between(10*time.Second, time.Minute))
			w.pauseAPIServer(20 * time.Second)
		}
	})
}

// planIncidents may plan a restart of an agent, an outage of the store, and a suspension.
func (w *world) planIncidents(d dice, a *agent) {
	if d.chance(25) && a.mayForget {
		w.after(d.between(0, stormTime), a.forgetTasks)
	}

	if a.namesStore && a.mayForget {
		w.after(0, a.loseFirstResponseAndStore)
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

// planLoginPage may let a login proxy refuse the operator's token for a while.
func (w *world) planLoginPage(d dice, a *agent) {
	if !d.chance(15) {
		return
	}

	status := pick(d, http.StatusOK, http.StatusFound)
	duration := d.between(5*time.Second, 2*time.Minute)
	w.after(d.between(0, time.Minute), func() { a.requireLogin(status, duration) })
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
		w.planRaise(a)
	}

	if hasRival {
		w.startRival()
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

// startRival starts a second manager without leader election. That is a fault which has to end. Managers that see an
// agent differently keep overwriting each other's status, and at a rate limit, the one whose read is refused keeps
// postponing the attempt that the other has just prepared.
func (w *world) startRival() {
	const rivalryTime = stormTime + recoversWithin

	rival := w.startManager()
	w.disturbFor(rivalryTime)
	w.after(rivalryTime, rival.terminate)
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
