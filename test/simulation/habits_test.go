// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// This file has what users do in a random schedule.

// team is some users of one namespace. The names of their objects begin with the team's name.
type team struct {
	dice
	w         *world
	agent     *agent
	namespace string
	name      string
	// hasFaults is false on an ordinary day, on which every agent responds in time.
	hasFaults bool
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
	team.reapplyChain,
	team.renameChain,
	team.stopHangingSends,
	team.stopLongJob,
	team.resendBlindly,
	team.resendBlindly,
}

func (t team) inventScript(name string) script {
	longest := pick(t.dice, time.Second, 10*time.Second, time.Minute)
	if t.agent.holdsResponse && t.chance(40) {
		longest = defaultAttemptTimeout - 10*time.Second
	}
	if t.hasFaults && t.agent.mayOutlastAnAttempt() && t.chance(10) {
		longest = 20 * time.Minute
	}

	s := script{
		Name:           t.name + name,
		Work:           t.between(time.Millisecond, longest),
		Questions:      pick(t.dice, 0, 0, 0, 1),
		Failures:       pick(t.dice, 0, 0, 0, 1),
		HasLargeResult: t.chance(30),
	}

	if d := t.w.newDice("evidence", s.Name); d.chance(40) {
		s.Evidence = pick(d, toolEvidence, nameEvidence, nameEvidence, dataEvidence, textEvidence)
		s.Pretenses = pick(d, 0, 1)
		s.ToolAsksItself = d.chance(40)
		s.ExpectsNothing = t.w.newDice("expectation", s.Name).chance(30)

		if d.chance(30) {
			s.Failures = 1
			s.FailsAfterWork = true
			s.ToolFault = pick(d, noToolFault, toolErrs, toolRaises)
		}
	}

	if s.Evidence == noEvidence && t.w.newDice("reads", s.Name).chance(20) {
		s.FailedReads = 1
	}

	s.FailsUnsent = s.Failures > 0 && t.w.newDice("unsent", s.Name).chance(50)
	s.HasLargeResult = s.HasLargeResult && t.mayUseStore(s)
	return s
}

// mayUseStore reports whether a job's result may need a store. Evidence that waits for the store is lost if the agent
// forgets its task meanwhile.
func (t team) mayUseStore(s script) bool { return s.Evidence == noEvidence || !t.agent.mayForget }

// inContextOf returns the option for the team's context. Only a single leader keeps the order within a context, so
// beside rival managers each job has a context of its own.
func (t team) inContextOf(s script) option {
	if t.w.readFaults().hasRivalManagers {
		return inContext("c-" + s.Name)
	}
	return inContext("c-" + t.name)
}

// mayOutlastAnAttempt reports whether the agent may block beyond an attempt's deadline, and still keep its contract.
// Authoritative promises that the task is listed soon after that deadline.
func (t traits) mayOutlastAnAttempt() bool {
	listsTooLate := t.storesLate && t.lookup == v1alpha1.LookupAuthoritative
	return t.holdsResponse && !t.seemsToDeduplicate() && !listsTooLate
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
		{percent: 10, option: safeToRepeat},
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

	t.agent.submit(t.namespace, s, append(options, t.inventWindow(s.Name))...)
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
		if t.mayUseStore(s) && t.chance(30) {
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
	t.submit(s, forCustomer(t.name))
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

// reply answers a form with a manifest, whose words may not fit, and any other question with the plugin.
func (t team) reply(name string, question *v1alpha1.Question) {
	if job := t.w.get(t.namespace, name); t.w.asksWithForm(job) {
		t.w.replyWithAnyOf(job, question, "approve", "Approve", "reject", "REJECT", "do not approve")
		return
	}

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

	var options []option
	if t.mayUseStore(s) && t.chance(50) {
		options = append(options, inBucket)
	}
	t.agent.submitBatch(t.namespace, count, s, options...)

	time.Sleep(t.between(10*time.Second, time.Minute))
	t.w.run("kubectl delegation retry -n %s -l batch=%s --failed --yes", t.namespace, t.name)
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
		t.submit(s, t.inContextOf(s))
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

	if d := t.w.newDice("starting deadline", s.Name); d.chance(40) {
		t.w.setStartingDeadline(t.namespace, s.Name, pick(d, 5, 30, 90))
	}
}

// leaveQuestions creates many jobs whose questions wait for the on-call user.
func (t team) leaveQuestions() {
	t.agent.submitBatch(t.namespace, 5+t.IntN(8), script{Name: t.name, Work: time.Millisecond, Questions: 1})
}

// reapplyJob deletes a job with a messageId at any point of its life, and applies the same manifest again.
func (t team) reapplyJob() {
	s := t.inventScript("")
	options := []option{withMessageID("m-" + s.Name), t.inventWindow(s.Name)}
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

// chain is the manifests of two jobs with messageIds, of which the second depends on the first.
type chain struct {
	team
	first       script
	second      script
	dependingOn func(name string) option
	options     []option
}

// startChain applies a chain, and returns at any point of its life. The agent may have lost its tasks by then.
func (t team) startChain() chain {
	c := chain{
		team:        t,
		first:       t.inventScript("0"),
		second:      t.inventScript("1"),
		dependingOn: pick(t.dice, refining, withResultOf, withResultOf),
		options:     pick(t.dice, nil, []option{orphaning}),
	}
	c.first.Questions = 0 // or the second job would rarely be sent

	c.apply()
	time.Sleep(t.between(0, min(2*(c.first.Work+c.second.Work)+30*time.Second, stormTime)))

	if t.agent.mayForget && t.chance(40) {
		t.agent.forgetTasks()
	}
	return c
}

func (c chain) apply() {
	c.applyJob(c.second.Name, c.second, c.dependingOn(c.first.Name))
	c.applyJob(c.first.Name, c.first)
}

func (c chain) applyJob(name string, s script, options ...option) {
	options = append(options, withMessageID("m-"+s.Name))
	c.agent.submitAs(c.namespace, name, s, slices.Concat(c.options, options)...)
}

// reapplyChain deletes a chain, and applies the same manifests again.
func (t team) reapplyChain() {
	c := t.startChain()

	isGone := t.w.deleteAndWait(t.namespace, c.second.Name) && t.w.deleteAndWait(t.namespace, c.first.Name)
	if !isGone {
		return
	}

	c.apply()
	t.mayInterfere(c.second.Name)
}

// renameChain renames the second job of a chain, or both. A GitOps tool may prune before or after it applies.
func (t team) renameChain() {
	const suffix = "-renamed"
	c := t.startChain()
	renamesBoth := t.chance(40)

	t.w.after(t.between(0, pick(t.dice, 5*time.Second, 40*time.Second)), func() {
		t.w.run("kubectl delete delegation -n %s %s", t.namespace, c.second.Name)
		if renamesBoth {
			t.w.run("kubectl delete delegation -n %s %s", t.namespace, c.first.Name)
		}
	})
	time.Sleep(t.between(0, 5*time.Second))

	source := c.first.Name
	if renamesBoth {
		source += suffix
		c.applyJob(source, c.first)
	}
	c.applyJob(c.second.Name+suffix, c.second, c.dependingOn(source))
	t.mayInterfere(c.second.Name + suffix)
}

// stopHangingSends gives up on jobs whose sends hang, by a cancellation or a deadline. Another job waits behind them.
func (t team) stopHangingSends() {
	capacity := min(t.agent.maxInFlight(), cmp.Or(t.agent.limits.MaxActiveTasks, defaultMaxInFlight))
	count := int(min(capacity, pick[int32](t.dice, 1, defaultMaxInFlight)))
	s := script{Name: t.name, Work: t.between(time.Second, time.Minute)}

	// A rival shows the open send as Recovering, so the job would wait for an hour without asking for a user.
	s.Hangs = t.hasFaults && !t.w.readFaults().hasRivalManagers

	if t.chance(50) {
		t.agent.submitBatch(t.namespace, count, s, withActiveDeadline(30))
	} else {
		t.agent.submitBatch(t.namespace, count, s)
		time.Sleep(t.between(time.Second, time.Minute))
		t.w.run("kubectl delegation cancel -n %s -l batch=%s", t.namespace, t.name)
	}

	t.submit(t.inventScript("next"))
}

// stopLongJob stops a job whose task outlasts a cancellation that starves.
func (t team) stopLongJob() {
	t.agent.submit(t.namespace, script{Name: t.name, Work: defaultAttemptTimeout - 10*time.Second})

	time.Sleep(t.between(time.Second, 30*time.Second))
	t.w.run(pick(t.dice, "kubectl delegation cancel -n %s %s", "kubectl delete delegation -n %s %s"), t.namespace, t.name)
}

// resendBlindly loses the responses to a job, and has it sent again without asking the agent's owner. Each of these
// requests permits one more task.
func (t team) resendBlindly() {
	s := t.inventScript("")
	if t.hasFaults {
		losses := 1 + t.IntN(3)
		t.agent.changeGateway(func(g *gateway) { g.losesResponses = losses })
	}
	t.submit(s)

	for range 1 + t.IntN(2) {
		if !t.w.await(t.namespace, s.Name, v1alpha1.ReasonOutcomeUnknown) {
			return
		}

		if t.chance(50) {
			t.w.run("kubectl delegation resolve -n %s %s --resend", t.namespace, s.Name)
		} else {
			t.w.run("kubectl delegation resolve -n %s %s --abandon", t.namespace, s.Name)
			time.Sleep(10 * time.Second)
			t.w.run("kubectl delegation retry -n %s %s --force", t.namespace, s.Name)
		}
		time.Sleep(t.between(10*time.Second, 2*time.Minute))
	}
}

// surviveCrashes runs jobs that may run twice, while the agent keeps forgetting its tasks. It isn't among the habits,
// because only some agents may forget.
func (t team) surviveCrashes() {
	for i := range 1 + t.IntN(3) {
		s := t.inventScript(fmt.Sprint(i))
		s.Work = max(s.Work, t.between(10*time.Second, time.Minute))
		t.submit(s, withRetries(2), safeToRepeat)
		t.mayInterfere(s.Name)
	}

	time.Sleep(t.between(time.Second, 30*time.Second))
	t.agent.forgetTasks()

	if t.chance(40) {
		time.Sleep(t.between(time.Minute, 2*time.Minute))
		t.agent.forgetTasks()
	}
}
