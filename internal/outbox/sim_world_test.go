// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// sim is one schedule: a model of all that is around the decision, driven by one seed. Next and the types that it speaks
// in are the product's own; how the actions are carried out repeats what the controllers do.
type sim struct {
	simClock
	simDice
	seed     uint64
	plan     simPlan
	hooks    simHooks
	server   simServer
	agents   []*simAgent
	views    []simView
	replicas []*simReplica
	facts    []*simFacts
	// deletions are the jobs that have disappeared, unless a restore has set the cluster back to an earlier time.
	deletions []simDeletion
	// calmAt is when the last fault is over.
	calmAt time.Duration
	// managersStopped is true if an administrator has stopped all managers.
	managersStopped bool
	// quiet is set while checkQuiet runs: no write and no call for a finished Delegation is allowed then.
	quiet  bool
	broken *simViolation
	// telling is true if a transcript is kept, in story.
	telling bool
	story   []string
}

// simFacts is what really happened to a Delegation, whatever its status says. A restore removes the attempts and retries that came
// after the backup. Only the agents' ledger still has them.
type simFacts struct {
	// manifest is the spec as a user wrote it, and isDeleted is true if a user has deleted the Delegation.
	manifest  v1alpha1.DelegationSpec
	isDeleted bool
	// born is when the object was last created or restored. isRestored is true if it has lost records since the first time.
	born       time.Duration
	isRestored bool
	// backedUp is the version of the last restore, with its status; nil if there was none, or if it came from Git.
	backedUp *v1alpha1.Delegation
	// hasFailedLookup is true if a lookup got no response, and hasMissedHistory if the call for a response's history got none.
	hasFailedLookup, hasMissedHistory bool
	// accepted are the messages that the agent took.
	accepted []*simAcceptance
	attempts []*simAttempt
	// retries are those that the journal has had, the first one at index 0.
	retries []simRetry
	// requests counts the retries that users asked for. carriedOut are the numbers of the requests that began one.
	requests   int
	carriedOut []int32
	// forced are the messageIds that a user gave up with force.
	forced []string
	// replaced are the messageIds that a retry has replaced after the agent had lost their outcome.
	replaced []string
	// limit is the highest that spec.retry.limit has been.
	limit int32
	// hasLostJournal is true if a user has removed the journal.
	hasLostJournal bool
	// read is the question that the author of a reply has read, and readTask is its task.
	read     *v1alpha1.Question
	readTask string
	// readNumber is the number that the question really has. It differs from read.Number only if the job can't know it.
	readNumber int32
	// source is the version of the content; 0 while there is none.
	source int
	// rejects is true if the agent never takes this message.
	rejects bool
	// resent are the messageIds of which a user accepts a second delivery.
	resent []string
	// shared is true if another Delegation has the same messageId.
	shared bool
	// canceled are the tasks that the agent was asked to cancel for it.
	canceled []string
	// calls counts what was asked of the agent for it.
	calls int
	// eager is true if a user has created the reply suspended, and resumes it when another reply is created.
	eager bool
	// paced is the minute that is counted, and asked what was in it.
	paced time.Duration
	asked int
}

// simRetry is a retry as the API server saw it begin.
type simRetry struct {
	started     time.Time
	isRequested bool
}

// mayArrive reports whether an attempt to send a message may still arrive.
func (f *simFacts) mayArrive(messageID string, but *simAttempt) bool {
	return slices.ContainsFunc(f.attempts, func(a *simAttempt) bool { return a != but && a.message.id == messageID && a.mayArrive() })
}

// findAccepted returns the first acceptance of a message, or nil if there is none.
func (f *simFacts) findAccepted(messageID string) *simAcceptance {
	for _, c := range f.accepted {
		if c.message.id == messageID {
			return c
		}
	}
	return nil
}

// maySendSameMessage reports whether the owner of a Delegation, or a user, accepts a second delivery of a message.
func (s *sim) mayRepeat(id int, messageID string) bool {
	f := s.facts[id]
	return s.server.objects[id].last().Spec.OnUnknown == v1alpha1.UnknownResend ||
		slices.Contains(f.resent, messageID) || slices.Contains(f.forced, messageID)
}

// simHooks are where a test breaks the product on purpose. The zero value breaks nothing.
type simHooks struct {
	// next decides instead of Next.
	next func(State) Step
	// blindJournal and blindJobUpdate leave out the resourceVersion, sendFirst the journal write.
	blindJournal, blindJobUpdate, sendFirst bool
	// wire changes a message that is about to leave.
	wire func(*simAttempt)
	// checked are the promises that are checked; nil means all.
	checked []string
}

func (h *simHooks) tamper(a *simAttempt) {
	if h.wire != nil {
		h.wire(a)
	}
}

func newSim(seed uint64, hooks simHooks, telling bool) *sim {
	return &sim{seed: seed, simDice: newSimDice(seed), hooks: hooks, telling: telling}
}

// decide makes the decision that is under test.
func (s *sim) decide(state State) Step {
	if s.hooks.next != nil {
		return s.hooks.next(state)
	}
	return Next(state)
}

// simMaxEvents bounds a schedule. With one replica, more events mean a loop. Concurrent replicas may contradict each other in the status
// for as long as both run, so their schedule just ends there.
const simMaxEvents = 100_000

// run plays the schedule to its end and returns what broke.
func (s *sim) run() *simViolation {
	s.stage()
	for s.broken == nil && s.step(s.plan.end) {
		if s.events < simMaxEvents {
			continue
		}
		if s.plan.replicas > 1 {
			return nil
		}
		s.violate(promiseEnds, "no rest after %d events", s.events)
	}
	if s.broken == nil {
		s.elapsed = s.plan.end
		s.checkEnd()
	}
	return s.broken
}

// view returns the RemoteAgent as it is now.
func (s *sim) view() simView { return s.views[len(s.views)-1] }

// editView changes the RemoteAgent. Each replica learns of it in its own time.
func (s *sim) editView(edit func(*simView)) {
	v := s.view()
	edit(&v)
	s.views = append(s.views, v)
	s.extend()
	n := len(s.views) - 1
	if s.telling {
		s.tell("user", "", "changes the RemoteAgent: %s", tellView(v))
	}
	for _, r := range s.replicas {
		s.after(s.watchLag(), func() {
			if r.view = max(r.view, n); r.up {
				s.stir()
				r.relist()
			}
		})
	}
}

// simPlan is what kind of schedule a seed is: who takes part, and what goes wrong how often.
type simPlan struct {
	replicas int
	agent    simAgentPlan
	// calm is how long the faults last, and end is when the schedule is over.
	calm, end time.Duration
	// apiErrors, callErrors, crashes, pauses, lag and queues are how many of a hundred API writes, questions, crash points,
	// sends, watch events and calls are hit.
	apiErrors, callErrors, crashes, pauses, lags, queues int
	// fresh is true if the first list of a process is of the latest revision.
	fresh bool
	// questions is how often each task asks.
	questions int
	// meddling is how many Delegations a user changes before they finish, of a hundred.
	meddling int
	// failures is how many tasks in a hundred fail, in addition to the rare ones of every schedule.
	failures int
	// readers is how many questions in a hundred a user reads and replies to.
	readers int
	// renames is how many successors of a deleted job in a hundred get another name.
	renames int
}

func (s *sim) drawPlan() simPlan {
	p := simPlan{replicas: pick(s.simDice, 1, 1, 2, 2, 3), agent: s.drawAgent(), calm: s.between(5*time.Second, 20*time.Minute)}
	p.end = p.calm + 50*time.Minute
	if s.chance(1) && p.agent.listing != listFailing {
		p.replicas, p.end = 1, p.calm+80*time.Hour
	}
	p.questions = pick(s.simDice, 0, 0, 1, 1, 2, 3)
	p.meddling = pick(s.simDice, 0, 20, 60)
	p.failures = pick(s.simDice, 0, 0, 50, 80)
	// Few schedules have all kinds of faults, since one kind may hide the effect of another.
	weather := func(percent int) int {
		if s.chance(40) {
			return percent
		}
		return 0
	}
	p.apiErrors, p.callErrors = weather(15), weather(20)
	p.crashes, p.pauses = weather(4), weather(20)
	p.lags, p.queues = weather(30), weather(20)
	return p
}

// drawAgent draws one of the kinds of contract, and an agent that keeps it or does not.
func (s *sim) drawAgent() simAgentPlan {
	p := simAgentPlan{
		timeout: pick(s.simDice, 5*time.Second, 30*time.Second), consistencyDelay: pick(s.simDice, 10*time.Second, time.Minute),
		retention: pick(s.simDice, 2*time.Minute, 10*time.Minute, 72*time.Hour),
		history:   !s.chance(15), stamps: !s.chance(10), namesContexts: s.chance(10),
		takesAnything: s.chance(30), stampsResponses: s.chance(20), namesQuestions: s.chance(50), repeats: pick(s.simDice, 0, 0, 50),
		resumes:         pick(s.simDice, resumeImmediately, resumeImmediately, resumeSlowly, resumeInCall),
		cancels:         pick(s.simDice, cancelImmediately, cancelImmediately, cancelSlowly, cancelIgnored, cancelRefused),
		listing:         pick(s.simDice, listComplete, listComplete, listLagging, listLagging, listFailing, listUnsupported),
		lookup:          pick(s.simDice, v1alpha1.LookupBestEffort, v1alpha1.LookupBestEffort, v1alpha1.LookupNone),
		faults:          pick(s.simDice, 0, 30, 60, 90),
		lookupRetention: pick(s.simDice, 10*time.Minute, 72*time.Hour, 72*time.Hour),
		dropsMetadata:   s.chance(25), respondsWithoutHistory: s.chance(40), comparesBodies: s.chance(30),
	}
	if s.chance(20) {
		p.directs = 30
	}
	// What is not in the list was never taken: so there are no direct responses, and no task is lost.
	authority := func(lag time.Duration) {
		p.lookup, p.history, p.lag, p.directs, p.keeps = v1alpha1.LookupAuthoritative, true, lag, 0, true
		p.listing = pick(s.simDice, listComplete, listLagging)
	}
	p.lag = s.between(time.Millisecond, p.consistencyDelay)
	switch kind := s.IntN(100); {
	case kind < 40:
		p.promisesDeduplication, p.deduplicates = true, true
		if s.chance(30) {
			authority(p.lag)
		}
	case kind < 60:
		authority(p.lag)
	case kind < 85:
	case kind < 90:
		// It deduplicates without declaring it.
		p.deduplicates, p.retention = true, 72*time.Hour
	case kind < 95:
		p.promisesDeduplication, p.liar = true, true
	default:
		p.liar = true
		authority(4 * p.consistencyDelay)
		p.listing = listLagging
	}
	return p
}

// simRestTime is how long after the last change at the agent, or the last retry, everything has to be at rest.
const simRestTime = 20 * time.Minute

// extend postpones the end of the schedule, since each retry and each reply starts further work.
func (s *sim) extend() {
	if !s.quiet {
		s.plan.end = max(s.plan.end, s.elapsed+simRestTime)
	}
}

// faulty reports whether one of percent faults hits now.
func (s *sim) faulty(percent int) bool { return s.elapsed < s.calmAt && s.chance(percent) }

func (s *sim) apiLatency() time.Duration { return s.between(time.Millisecond, 8*time.Millisecond) }

func (s *sim) queueDelay() time.Duration { return s.between(time.Microsecond, 4*time.Millisecond) }

// watchLag is how far a cache is behind: a moment, now and then seconds, and seldom a minute.
func (s *sim) watchLag() time.Duration {
	if s.faulty(s.plan.lags) {
		return s.between(10*time.Millisecond, time.Minute)
	}
	return s.between(100*time.Microsecond, 10*time.Millisecond)
}

// pause is how long a process stands still between the journal and the wire.
func (s *sim) pause() time.Duration {
	if s.faulty(s.plan.pauses) {
		return s.between(10*time.Millisecond, 2*s.plan.agent.timeout)
	}
	return s.between(time.Microsecond, 100*time.Microsecond)
}

// wireDelay is how long a message takes to the agent or back. With pauses it takes long now and then.
func (s *sim) wireDelay() time.Duration {
	if s.faulty(s.plan.pauses) {
		return s.between(10*time.Millisecond, s.plan.agent.timeout)
	}
	return s.between(time.Millisecond, 50*time.Millisecond)
}

// mayCrash is called between any two effects of a replica.
func (s *sim) mayCrash(r *simReplica) {
	if r.up && s.faulty(s.plan.crashes) {
		r.crash()
	}
}

// simClock is virtual time. It jumps from one event to the next; nothing sleeps.
type simClock struct {
	elapsed time.Duration
	events  uint64
	queue   []simEvent
}

// simEvent runs at a time; of two at the same time the one that was planned first.
type simEvent struct {
	at  time.Duration
	seq uint64
	run func()
}

func (e *simEvent) before(o *simEvent) bool {
	return e.at < o.at || (e.at == o.at && e.seq < o.seq)
}

// time is the virtual time of day.
func (c *simClock) time() time.Time { return start.Add(c.elapsed) }

// at plans an event. One in the past runs now.
func (c *simClock) at(at time.Duration, run func()) {
	c.events++
	c.queue = append(c.queue, simEvent{at: max(at, c.elapsed), seq: c.events, run: run})
	for i := len(c.queue) - 1; i > 0; {
		parent := (i - 1) / 2
		if !c.queue[i].before(&c.queue[parent]) {
			return
		}
		c.queue[i], c.queue[parent] = c.queue[parent], c.queue[i]
		i = parent
	}
}

func (c *simClock) after(d time.Duration, run func()) { c.at(c.elapsed+d, run) }

// step runs the next event up to an end, and reports whether there was one.
func (c *simClock) step(end time.Duration) bool {
	if len(c.queue) == 0 || c.queue[0].at > end {
		return false
	}
	next := c.pop()
	c.elapsed = next.at
	next.run()
	return true
}

func (c *simClock) pop() simEvent {
	q := c.queue
	top, last := q[0], len(q)-1
	q[0], q[last] = q[last], simEvent{}
	q = q[:last]
	for i := 0; ; {
		least := i
		for _, child := range [2]int{2*i + 1, 2*i + 2} {
			if child < last && q[child].before(&q[least]) {
				least = child
			}
		}
		if least == i {
			break
		}
		q[i], q[least] = q[least], q[i]
		i = least
	}
	c.queue = q
	return top
}

// simDice is the only source of chance. Everything it draws is whole numbers, so that a seed is the same schedule on every
// machine.
type simDice struct{ *rand.Rand }

func newSimDice(seed uint64) simDice { return simDice{rand.New(rand.NewPCG(seed, 0xa2a))} }

func (d simDice) chance(percent int) bool { return percent > 0 && d.IntN(100) < percent }

// between draws a duration of an order of magnitude that is as likely as any other: narrow windows are met as often as
// wide ones.
func (d simDice) between(lo, hi time.Duration) time.Duration {
	if hi <= lo {
		return lo
	}
	octaves := 1
	for lo<<octaves < hi {
		octaves++
	}
	base := lo << d.IntN(octaves)
	return min(base+time.Duration(d.Int64N(int64(base))), hi)
}

// pick draws one of several.
func pick[T any](d simDice, of ...T) T { return of[d.IntN(len(of))] }

// tell adds a line to the transcript: when, who, about which Delegation, and what.
func (s *sim) tell(who, object, format string, args ...any) {
	if s.telling {
		s.story = append(s.story, fmt.Sprintf("%14.6fs  %-7s %-6s %s", s.elapsed.Seconds(), who, object, fmt.Sprintf(format, args...)))
	}
}

// transcript replays a seed and returns what happened.
func transcript(seed uint64, hooks simHooks) (*simViolation, string) {
	s := newSim(seed, hooks, true)
	broken := s.run()
	return broken, strings.Join(s.story, "\n")
}

func tellStep(step Step) string {
	switch a := step.(type) {
	case Call:
		if a.Operation == wire.SendMessage {
			return fmt.Sprintf("SendMessage %s, attempt %d, task %q", a.Envelope.MessageID, a.Attempt.Number, a.Envelope.TaskID)
		}
		return fmt.Sprintf("%s %s%s", a.Operation, a.TaskID, a.Query.MessageID)
	case Update:
		text := "Update " + tellStatus(&v1alpha1.Delegation{Status: a.Status})
		if a.Journal != nil {
			text += ", writes the journal"
		}
		if a.WritesOutcome {
			text += ", writes the outcome"
		}
		return text
	case UpdateJob:
		return fmt.Sprintf("UpdateJob %s: %s", a.Job.Name, tellStatus(&v1alpha1.Delegation{Status: a.Update.Status}))
	case BeginRetry:
		return fmt.Sprintf("BeginRetry %d after %d tasks, request %d",
			a.Journal.Retry.Number, a.Journal.Retry.EarlierTasks, a.Journal.Retry.Request)
	case Wait:
		return "Wait" + tellUntil(a.Until.Sub(start).Seconds(), a.Until.IsZero())
	case RemoveFinalizer:
		if a.Event != nil {
			return "RemoveFinalizer: " + a.Event.Message
		}
	}
	return strings.TrimPrefix(fmt.Sprintf("%T", step), "outbox.")
}

func tellUntil(seconds float64, never bool) string {
	if never {
		return ""
	}
	return fmt.Sprintf(" until %.6fs", seconds)
}

func tellStatus(d *v1alpha1.Delegation) string {
	s := &d.Status
	text := fmt.Sprintf("%s/%s attempts=%d", s.Phase, d.Status.Reason(), s.Attempts)
	if c := meta.FindStatusCondition(s.Conditions, v1alpha1.ConditionDelivered); c != nil {
		text += " delivered=" + string(c.Status)
	}
	if s.Delivery.Retry > 0 {
		text += fmt.Sprintf(" retries=%d", s.Delivery.Retry)
	}
	if s.TaskID != "" {
		text += fmt.Sprintf(" task=%s %s", s.TaskID, s.State)
	}
	for _, q := range s.Questions {
		text += fmt.Sprintf(" %d:%q", q.Number, q.Preview)
		if q.Repeated {
			text += "/repeated"
		}
		switch {
		case q.IsReplied():
			text += "/replied:" + q.Reply.Name
		case q.Reply != nil:
			text += "/claimed:" + q.Reply.Name
		}
	}
	if s.Delivery.RepliesTo.Number > 0 {
		text += fmt.Sprintf(" repliesTo=%s/%d", s.Delivery.RepliesTo.TaskID, s.Delivery.RepliesTo.Number)
	}
	for _, artifact := range s.Artifacts {
		text += " " + artifact.ArtifactID
	}
	if d.DeletionTimestamp != nil {
		text += " deleted"
	}
	return text
}

func tellResult(r *CallResult) string {
	text := fmt.Sprintf("%s %s", r.Operation, tellOutcome(r.Result))
	if r.Operation == wire.SendMessage {
		text += fmt.Sprintf(" for attempt %d", r.Attempt.Number)
	}
	return text
}

func tellOutcome(result wire.Result) string {
	text := strings.TrimSpace(string(result.Outcome) + " " + result.Code)
	if result.Task != nil {
		text += fmt.Sprintf(" (task %s %s %q, %d artifacts)", result.Task.ID, result.Task.State, result.Task.Message, len(result.Task.Artifacts))
	}
	return text
}

func tellView(v simView) string {
	text := fmt.Sprintf("endpoint-%d secret-%d", v.endpoint, v.credentials)
	if v.promisesNothing {
		text += " without promises"
	}
	if v.problem != nil {
		text += " " + string(v.problem.Reason)
	}
	return text
}

func tellSpec(s *v1alpha1.DelegationSpec) string {
	text := fmt.Sprintf("messageId=%q contextId=%q deadline=%s deletion=%s onUnknown=%s",
		s.MessageID, s.ContextID, s.DeliveryDeadline.Duration, s.DeletionPolicy, s.OnUnknown)
	text += fmt.Sprintf(" text=%q parts=%d", *s.Message.Parts[0].Text, len(s.Message.Parts))
	if s.Continues != nil {
		text += fmt.Sprintf(" continues=%s/%s", s.Continues.Name, s.Continues.Digest)
	}
	if s.Retry != nil {
		text += fmt.Sprintf(" retry=%d/%s", s.Retry.Limit, s.Retry.Backoff.Duration)
	}
	if len(s.Refines) > 0 {
		text += fmt.Sprintf(" refines=%v", s.Refines)
	}
	if s.ActiveDeadlineSeconds != nil {
		text += fmt.Sprintf(" active=%ds", *s.ActiveDeadlineSeconds)
	}
	if s.NotAfter != nil {
		text += fmt.Sprintf(" notAfter=%.0fs", s.NotAfter.Sub(start).Seconds())
	}
	return text
}
