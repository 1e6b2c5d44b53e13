// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

const (
	// These are maxSteps, conflictRetry and minWriteRetry of the controller.
	simMaxSteps   = 20
	simStaleRetry = 2 * time.Second
	simWriteRetry = 200 * time.Millisecond
)

// simReplica is one process of the operator: a cache that lags behind, a queue, and what it remembers of its calls. All of it is lost in a
// crash.
type simReplica struct {
	s *sim
	n int
	// life counts the starts; name is new in each.
	life int
	up   bool
	name string
	// seen is the revision that the cache shows, watchAt the time up to which the watch has delivered.
	seen    int
	watchAt time.Duration
	// view is what the cache shows of the RemoteAgent.
	view  int
	desks []*simDesk
}

// simDesk is what a replica holds of one Delegation.
type simDesk struct {
	// own is the revision of its last write: the client reads nothing older.
	own                 int
	queued, busy, dirty bool
	timer               time.Duration
	failures            int
	calls               Calls
	poll                simPoll
	pace                simPace
	// envelope is that of the version addressed.
	envelope  Envelope
	addressed *v1alpha1.Delegation
}

func (r *simReplica) desk(id int) *simDesk {
	for len(r.desks) <= id {
		r.desks = append(r.desks, &simDesk{})
	}
	return r.desks[id]
}

// guard keeps what a process has begun from going on in the next one.
func (r *simReplica) guard(run func()) func() {
	life := r.life
	return func() {
		if r.up && r.life == life {
			run()
		}
	}
}

func (r *simReplica) boot() {
	s := r.s
	r.up = true
	r.life++
	r.name = fmt.Sprintf("r%d.%d", r.n, r.life)
	r.desks = nil
	// The first list may come from an API server that is behind.
	r.seen, r.view = s.server.rev-s.IntN(min(s.server.rev, 6)+1), len(s.views)-1
	if s.plan.fresh {
		r.seen = s.server.rev
	}
	r.watchAt = s.elapsed
	if s.telling {
		s.tell(r.name, "", "starts, with a cache of revision %d", r.seen)
	}
	r.relist()
	rev := s.server.rev
	r.watchAt += s.watchLag()
	s.at(r.watchAt, r.guard(func() {
		r.seen = max(r.seen, rev)
		r.relist()
	}))
}

func (r *simReplica) relist() {
	for id := range r.s.server.objects {
		r.enqueue(id)
	}
}

func (r *simReplica) crash() {
	s := r.s
	r.up = false
	if s.telling {
		s.tell(r.name, "", "crashes")
	}
	s.at(min(s.elapsed+s.between(50*time.Millisecond, 2*time.Minute), max(s.plan.calm, s.elapsed)), func() {
		if !r.up {
			r.boot()
		}
	})
}

// publish sends a version to the replica's watch. Versions arrive in order, and perhaps late.
func (r *simReplica) publish(id, rev int) {
	if !r.up {
		return
	}
	s := r.s
	r.watchAt = max(r.watchAt, s.elapsed+s.watchLag())
	s.at(r.watchAt, r.guard(func() {
		r.seen = max(r.seen, rev)
		r.enqueue(id)
		for _, other := range r.conversation(id) {
			r.enqueue(other)
		}
	}))
}

func (r *simReplica) read(id int) *v1alpha1.Delegation { return r.s.server.objects[id].asOf(r.seen) }

func (r *simReplica) enqueue(id int) {
	desk := r.desk(id)
	if desk.queued {
		return
	}
	desk.queued = true
	r.s.after(r.s.queueDelay(), r.guard(func() { r.reconcile(id) }))
}

// wakeAt queues a Delegation at a time. As in a work queue, of several times the earliest counts.
func (r *simReplica) wakeAt(id int, at time.Duration) {
	desk := r.desk(id)
	at = max(at, r.s.elapsed+time.Millisecond)
	if desk.timer != 0 && desk.timer <= at {
		return
	}
	desk.timer = at
	r.s.at(at, r.guard(func() {
		if desk.timer == at {
			desk.timer = 0
			r.enqueue(id)
		}
	}))
}

func (r *simReplica) reconcile(id int) {
	desk := r.desk(id)
	desk.queued = false
	switch {
	case desk.busy:
		desk.dirty = true
		return
	case r.seen < desk.own:
		// The client waits until the cache shows the write; its event comes.
		return
	}
	d := r.read(id)
	if d == nil {
		desk.calls, desk.poll = nil, simPoll{}
		return
	}
	sc := r.open(id, d)
	if sc == nil {
		return
	}
	desk.busy = true
	r.s.after(r.s.queueDelay(), r.guard(func() { r.act(sc, 0) }))
}

// rest ends one pass.
func (r *simReplica) rest(id int, w Wait) {
	desk := r.desk(id)
	desk.busy, desk.failures = false, 0
	desk.calls.DropPayload()
	if w.Poll {
		desk.poll.next, desk.poll.dormant = w.Until, false
	}
	if !w.Until.IsZero() {
		r.wakeAt(id, w.Until.Sub(start))
	}
	if desk.dirty {
		desk.dirty = false
		r.enqueue(id)
	}
}

// act decides and carries out one step after the other, as the controller does.
func (r *simReplica) act(sc *simScope, n int) {
	s, desk := r.s, r.desk(sc.id)
	if n == simMaxSteps {
		s.violate(promiseEnds, "%s: no rest after %d steps for %s", r.name, n, sc.d.Name)
		return
	}
	state := State{
		Now: s.time(), Self: r.name, Delegation: sc.d, Agent: sc.agent, Related: sc.related, Body: sc.body, Calls: desk.calls, LastNews: desk.poll.lastNews,
	}
	if sc.d.Status.TaskID != "" && !sc.d.Status.Phase.Finished() {
		state.NextPoll = r.nextPoll(sc)
	}
	step := s.decide(state)
	if s.telling {
		s.tell(r.name, sc.d.Name, "%s", tellStep(step))
	}
	s.checkPace(r, sc.id, step)
	switch step := step.(type) {
	case Call:
		r.call(sc, step, n)
	case Wait:
		r.rest(sc.id, step)
	default:
		r.write(sc, step, n)
	}
}

// write carries out a step that is a write, and decides again after it.
func (r *simReplica) write(sc *simScope, step Step, n int) {
	w := &simWrite{id: sc.id, by: r, step: step, d: sc.d}
	then := func(*v1alpha1.Delegation) { r.rest(sc.id, Wait{}) }
	switch a := step.(type) {
	case Update:
		if a.AddsFinalizer {
			d := sc.d.DeepCopy()
			d.Finalizers = append(d.Finalizers, v1alpha1.DeliveryFinalizer)
			w.verb, w.d = verbProtect, d
			then = func(d *v1alpha1.Delegation) {
				sc.d, a.AddsFinalizer = d, false
				r.write(sc, a, n)
			}
			break
		}
		d := *sc.d
		d.Status = a.Status
		w.verb, w.d = verbRecord, &d
		then = func(d *v1alpha1.Delegation) {
			if d.Status.State != sc.d.Status.State || d.Status.StateMessage != sc.d.Status.StateMessage {
				r.desk(sc.id).poll.lastNews = r.s.time()
			}
			sc.d = d
			if a.WritesOutcome {
				delete(r.desk(sc.id).calls, CallKey{Operation: SendMessage})
			}
			r.act(sc, n+1)
		}
	case Claim:
		root := *a.Root
		root.Status.AnsweredBy = &a.Claim
		w.verb, w.d, w.blind, w.id = verbClaim, &root, r.s.hooks.blindClaim, r.s.idOf(a.Root.UID)
		then = func(root *v1alpha1.Delegation) {
			sc.related.Root, sc.related.Replier = root, sc.d
			r.act(sc, n+1)
		}
	case Release:
		d := sc.d.DeepCopy()
		d.Finalizers = slices.DeleteFunc(d.Finalizers, func(f string) bool { return f == v1alpha1.DeliveryFinalizer })
		w.verb, w.d = verbRelease, d
	case Delete:
		w.verb = verbDelete
	}
	r.s.server.request(w, func(d *v1alpha1.Delegation, err error) {
		r.wrote(sc, w, d, err, then)
	})
}

func (r *simReplica) wrote(sc *simScope, w *simWrite, d *v1alpha1.Delegation, err error, then func(*v1alpha1.Delegation)) {
	id := sc.id
	failures := r.desk(id).failures
	if err != nil && r.s.telling {
		r.s.tell(r.name, r.s.server.objects[w.id].name, "%s: %v", w.verb, err)
	}
	outcome := r.desk(id).calls[CallKey{Operation: SendMessage}]
	switch {
	case err == nil:
		r.ownWrite(w.id, d)
		then(d)
	case outcome != nil && outcome.Reason != v1alpha1.ReasonJournalWriteFailed:
		// The response to a message is never dropped: the object is read again, and decided on again.
		r.s.after(simWriteRetry, r.guard(func() { r.reload(sc) }))
	case errors.Is(err, errSimGone):
		r.rest(id, Wait{})
	case errors.Is(err, errSimConflict):
		r.rest(id, Wait{Until: r.s.time().Add(simStaleRetry), Poll: sc.d.Status.TaskID != ""}) // what the poll showed is lost
	default:
		r.rest(id, Wait{Until: r.s.time().Add(5 * time.Millisecond << min(failures, 17)), Poll: sc.d.Status.TaskID != ""})
		r.desk(id).failures = failures + 1
	}
}

// reload reads the object from the API server and goes on.
func (r *simReplica) reload(sc *simScope) {
	now := r.s.server.now(sc.id)
	if now == nil {
		r.rest(sc.id, Wait{})
		return
	}
	sc.d = now
	r.act(sc, 0)
}

// ownWrite notes the revision of a write: nothing older is read from now on.
func (r *simReplica) ownWrite(id int, d *v1alpha1.Delegation) {
	if rev, err := strconv.Atoi(d.ResourceVersion); err == nil {
		r.desk(id).own = max(r.desk(id).own, rev)
	}
}

// simScope is what one pass knows, as in the controller.
type simScope struct {
	id       int
	d        *v1alpha1.Delegation
	agent    Agent
	endpoint int
	related  Related
	body     Body
	envelope Envelope
	// read is when the replica read all this.
	read time.Duration
}

// simView is the RemoteAgent from a time on.
type simView struct {
	problem     *Problem
	endpoint    int
	credentials int
}

// open reads what a decision needs; nil while the cache doesn't show a write of this process.
func (r *simReplica) open(id int, d *v1alpha1.Delegation) *simScope {
	sc := &simScope{id: id, d: d, read: r.s.elapsed}
	open := func(t v1alpha1.DuplicateTask) bool { return !t.Canceled }
	if d.Status.Phase.Finished() && !slices.ContainsFunc(d.Status.Duplicates, open) {
		return sc
	}
	view := r.s.views[r.view]
	sc.endpoint = view.endpoint
	sc.agent = r.s.plan.agent.contract()
	sc.agent.Problem = view.problem
	sc.agent.Endpoint = fmt.Sprintf("endpoint-%d", view.endpoint)
	sc.agent.Credentials = fmt.Sprintf("secret-%d", view.credentials)
	if d.Status.TaskID != "" && (d.DeletionTimestamp == nil || d.Spec.Continues == nil) {
		if held := d.Status.AnsweredBy; held != nil {
			if holder, _ := r.named(held.Name); holder >= 0 && r.read(holder).UID == held.UID {
				sc.related.Replier = r.read(holder)
			}
		}
		return sc
	}
	if !r.relate(sc) {
		return nil
	}
	sc.envelope = r.address(sc)
	sc.body = r.s.body(id, sc.envelope)
	return sc
}

// address asks for the envelope. Once there is a journal it depends on nothing but the object, and is asked for once.
func (r *simReplica) address(sc *simScope) Envelope {
	desk := r.desk(sc.id)
	if desk.addressed != sc.d {
		desk.envelope, desk.addressed = Address(sc.d, sc.related, sc.agent.NamesContexts), nil
		if sc.d.Annotations[v1alpha1.AttemptAnnotation] != "" {
			desk.addressed = sc.d
		}
	}
	return desk.envelope
}

// body is the message as it would be sent now.
func (s *sim) body(id int, to Envelope) Body {
	source := s.facts[id].source
	if source == 0 {
		return Body{Problem: &Problem{Reason: "MessageSourceNotFound", Message: "create it"}}
	}
	return Body{Digest: fmt.Sprintf("sha256:%s.%d/%s/%s/%s",
		s.server.objects[id].name, source, to.ContextID, to.TaskID, strings.Join(to.References, ","))}
}

// named finds a Delegation in the cache; -1 without one. It reports false while a write to it doesn't show.
func (r *simReplica) named(name string) (int, bool) {
	for id, o := range r.s.server.objects {
		if o.name == name && o.asOf(r.seen) != nil {
			return id, r.seen >= r.desk(id).own
		}
	}
	return -1, true
}

// relate reads the Delegations that an unbound one depends on.
func (r *simReplica) relate(sc *simScope) bool {
	d := sc.d
	if d.Spec.Continues != nil && !r.relateRoot(sc) {
		return false
	}
	for _, ref := range d.Spec.Refines {
		id, fresh := r.named(ref.Name)
		if !fresh {
			return false
		}
		var target *v1alpha1.Delegation
		if id >= 0 {
			target = r.read(id)
		}
		sc.related.Refined = append(sc.related.Refined, target)
	}
	if d.Spec.MessageID == "" {
		return true
	}
	for id := range r.s.server.objects {
		if other := r.read(id); other != nil && id != sc.id && other.Spec.MessageID == d.Spec.MessageID {
			sc.related.SameMessage = append(sc.related.SameMessage, other)
		}
	}
	return true
}

func (r *simReplica) relateRoot(sc *simScope) bool {
	id, fresh := r.root(sc.id)
	if id < 0 || !fresh {
		return fresh
	}
	root := r.read(id)
	sc.related.Root = root
	if held := root.Status.AnsweredBy; held != nil {
		holder, fresh := r.named(held.Name)
		if !fresh {
			return false
		}
		if holder >= 0 && r.read(holder).UID == held.UID {
			sc.related.Replier = r.read(holder)
		}
	}
	for _, member := range r.members(root.Name) {
		sc.related.Replies = append(sc.related.Replies, r.read(member))
	}
	return true
}

// root returns the Delegation that made the task, by way of spec.continues; -1 if one is missing.
func (r *simReplica) root(id int) (int, bool) {
	for id >= 0 {
		// What it continues never changes, and the event of a deletion brings it too.
		continues := r.s.server.objects[id].last().Spec.Continues
		if continues == nil {
			break
		}
		var fresh bool
		if id, fresh = r.named(continues.Name); !fresh {
			return -1, false
		}
	}
	return id, true
}

// members lists the continuations of root's task, as the cache shows them.
func (r *simReplica) members(root string) []int {
	var out []int
	names := []string{root}
	for i := 0; i < len(names); i++ {
		for id := range r.s.server.objects {
			if d := r.read(id); d != nil && d.Spec.Continues != nil && d.Spec.Continues.Name == names[i] {
				out = append(out, id)
				names = append(names, d.Name)
			}
		}
	}
	return out
}

// conversation lists the Delegations that wait for a change of one: what refines it, and what continues the same task.
func (r *simReplica) conversation(id int) []int {
	if len(r.s.server.objects) == 1 {
		return nil
	}
	name := r.s.server.objects[id].name
	var out []int
	for other := range r.s.server.objects {
		d := r.read(other)
		if d != nil && slices.ContainsFunc(d.Spec.Refines, func(ref v1alpha1.DelegationReference) bool { return ref.Name == name }) {
			out = append(out, other)
		}
	}
	members := r.members(name)
	if root, _ := r.root(id); root >= 0 {
		members = append(members, r.members(r.s.server.objects[root].name)...)
	}
	for _, other := range members {
		if other != id && !r.read(other).Status.Phase.Finished() {
			out = append(out, other)
		}
	}
	return out
}

// idOf is the number of the object with a UID.
func (s *sim) idOf(uid types.UID) int {
	return slices.IndexFunc(s.server.objects, func(o *simObject) bool { return o.last().UID == uid })
}

// simAskTimeout bounds a call that changes nothing.
const simAskTimeout = 30 * time.Second

// simMaxAge is how old the state may be that a message is sent on.
const simMaxAge = time.Second

// decideAgain reads a Delegation and what it depends on again, and goes on with the pass.
func (r *simReplica) decideAgain(sc *simScope, n int) {
	if r.seen >= r.desk(sc.id).own {
		if d := r.read(sc.id); d != nil {
			if now := r.open(sc.id, d); now != nil {
				r.act(now, n+1)
				return
			}
		}
	}
	r.rest(sc.id, Wait{Until: r.s.time().Add(simStaleRetry)})
}

// call makes a call within a pass, if the agent has a slot. Otherwise the pass ends, and the next one decides again.
func (r *simReplica) call(sc *simScope, c Call, n int) {
	s := r.s
	if s.faulty(s.plan.queues) {
		r.rest(sc.id, Wait{Until: earliest(c.Until, s.time().Add(s.between(10*time.Millisecond, 5*time.Minute)))})
		return
	}
	started := s.time()
	done := func(result *Result) {
		if result == nil { // nothing was journalled: another process wrote the object
			r.rest(sc.id, Wait{Until: s.time().Add(simStaleRetry)})
			return
		}
		result.Started, result.Credentials = started, sc.agent.Credentials
		desk := r.desk(sc.id)
		if desk.calls == nil {
			desk.calls = Calls{}
		}
		desk.calls.Add(c.Key(), result, s.time())
		if s.telling {
			s.tell(r.name, sc.d.Name, "learns %s", tellResult(result))
		}
		if c.Operation == GetTask {
			r.planPoll(sc, result)
		}
		r.act(sc, n+1)
	}
	if c.Operation == SendMessage {
		if s.elapsed-sc.read > simMaxAge {
			r.decideAgain(sc, n)
			return
		}
		r.send(sc, c, done)
		return
	}
	s.checkCall(r, sc.id, c.Operation)
	agent := s.agents[sc.endpoint]
	s.exchange(r, func() Exchange {
		switch c.Operation {
		case ListTasks:
			return agent.find(c.Query)
		case CancelTask:
			s.noteCancel(sc.id, c.TaskID)
			return agent.cancel(c.TaskID)
		default:
			return agent.get(c.TaskID)
		}
	}, func(ex Exchange) { done(&Result{Exchange: ex}) })
}

// simJob is one attempt on its way.
type simJob struct {
	r       *simReplica
	life    int
	id      int
	number  int32
	attempt Attempt
	journal string
	message simMessage
	// promised says that the agent is said to deduplicate.
	promised bool
	endpoint int
	state    simJobState
	// left says that bytes of it were on the wire.
	left bool
	done func(*Result)
}

type simJobState int

const (
	// jobQueued: nothing is in the journal.
	jobQueued simJobState = iota
	// jobFenced: the journal has it, and the process may send.
	jobFenced
	// jobWritten: bytes are on the wire.
	jobWritten
	// jobOver: the agent has acted on it, or it will never leave.
	jobOver
)

// open reports whether the message may still arrive.
func (j *simJob) open() bool {
	return j.state == jobWritten || (j.state == jobFenced && j.r.up && j.r.life == j.life && j.r.s.time().Before(j.attempt.Deadline))
}

// send writes the journal, and then sends what it permits.
func (r *simReplica) send(sc *simScope, c Call, done func(*Result)) {
	s := r.s
	j := &simJob{
		r: r, life: r.life, id: sc.id, number: c.Attempt.Number, promised: sc.agent.Deduplicates, endpoint: sc.endpoint, done: done,
		message: simMessage{
			id: c.Envelope.MessageID, context: c.Envelope.ContextID, task: c.Envelope.TaskID, body: sc.body.Digest, object: sc.id, attempt: c.Attempt.Number,
			credentials: s.views[r.view].credentials,
		},
	}
	d := sc.d.DeepCopy()
	attempt := c.Attempt
	attempt.Started = s.time().UTC()
	attempt.Deadline = attempt.Started.Add(c.Timeout)
	j.attempt = attempt
	d.Spec.MessageID, d.Spec.ContextID = c.Envelope.MessageID, c.Envelope.ContextID
	if len(d.Finalizers) == 0 {
		d.Finalizers = []string{v1alpha1.DeliveryFinalizer}
	}
	if err := WriteJournal(d, attempt); err != nil {
		panic(err)
	}
	j.journal = d.Annotations[v1alpha1.AttemptAnnotation]
	s.facts[j.id].jobs = append(s.facts[j.id].jobs, j)
	s.hooks.tamper(j)
	w := &simWrite{verb: verbJournal, id: j.id, by: r, d: d, step: c, blind: s.hooks.blindJournal, applied: func() { j.state = jobFenced }}
	if s.hooks.sendFirst {
		j.state = jobFenced
		r.transmit(j)
		return
	}
	s.server.request(w, func(written *v1alpha1.Delegation, err error) {
		if err == nil {
			sc.d = written
		}
		r.journalled(j, written, err)
	})
}

// journalled goes on with a send once the API server has responded to the journal write.
func (r *simReplica) journalled(j *simJob, written *v1alpha1.Delegation, err error) {
	if err == nil {
		r.ownWrite(j.id, written)
		_, err = Fence(written, "", j.attempt)
	}
	switch {
	case errors.Is(err, errSimConflict), errors.Is(err, errSimGone):
		if r.s.telling {
			r.s.tell(r.name, r.s.server.objects[j.id].name, "attempt %d is not journalled: %v", j.number, err)
		}
		j.end(nil)
	case err != nil:
		j.end(&Exchange{Outcome: NotSent, Reason: v1alpha1.ReasonJournalWriteFailed, Detail: err.Error()})
	default:
		r.s.after(r.s.pause(), r.guard(func() { r.transmit(j) }))
	}
}

// end ends the job with what it proved; nil for nothing at all.
func (j *simJob) end(ex *Exchange) {
	if j.state != jobWritten {
		j.state = jobOver
	}
	if j.done == nil {
		return
	}
	done := j.done
	j.done = nil
	if ex == nil {
		done(nil)
		return
	}
	done(&Result{Attempt: j.attempt, Exchange: *ex})
}

// transmit writes the message to the wire, unless the attempt's deadline is over. Nothing comes between this check and the write.
func (r *simReplica) transmit(j *simJob) {
	s := r.s
	left := j.attempt.Deadline.Sub(s.time())
	if left <= 0 {
		j.end(&Exchange{Outcome: NotSent, Reason: "AttemptExpired", Detail: "the deadline is over"})
		return
	}
	s.checkSend(j)
	j.state, j.left = jobWritten, true
	s.mayCrash(r)
	agent := s.agents[j.endpoint]
	s.after(min(s.wireDelay(), left-1), func() {
		ex, late := agent.receive(j.message)
		j.state = jobOver
		if s.telling {
			s.tell("agent", s.server.objects[j.id].name, "gets %s, attempt %d: %s", j.message.id, j.number, tellExchange(ex))
		}
		s.after(late+s.wireDelay(), r.guard(func() { r.handleResponse(j, agent, ex) }))
	})
	s.after(left, r.guard(func() { j.end(&Exchange{Outcome: Ambiguous, Reason: "Timeout", Detail: "no response"}) }))
}

// handleResponse takes the agent's response. As in the product, a second call may add the task's state or duplicate tasks.
func (r *simReplica) handleResponse(j *simJob, agent *simAgent, ex Exchange) {
	r.s.mayCrash(r)
	if j.done == nil || !r.up {
		return
	}
	switch {
	case ex.Outcome == Refused && j.message.task != "":
		ex.Task = agent.get(j.message.task).Task
	case j.promised && ex.Outcome == Accepted && ex.Task != nil && j.number > 1 && j.message.task == "" && j.message.context != "":
		if found := agent.find(Query{MessageID: j.message.id, ContextID: j.message.context}); found.Task != nil {
			ex.Others = append(found.Others, found.Task.ID)
		}
	}
	j.end(&ex)
}

// exchange makes a call to the agent. The call or its response may get lost.
func (s *sim) exchange(r *simReplica, ask func() Exchange, done func(Exchange)) {
	there, back := s.wireDelay(), s.wireDelay()
	switch {
	case s.faulty(s.plan.callErrors):
		ex := pick(s.simDice,
			Exchange{Outcome: NotSent, Reason: "ConnectionRefused"}, Exchange{Outcome: NotSent, Reason: "TooManyRequests", RetryAfter: s.between(time.Second, time.Minute)},
			Exchange{Outcome: Ambiguous, Reason: "HTTP502"}, Exchange{Outcome: Unauthorized, Reason: "Unauthorized"})
		s.after(there, r.guard(func() { done(ex) }))
	case s.faulty(s.plan.callErrors):
		// The agent acts, and its response is lost.
		s.after(there, func() { ask() })
		s.after(simAskTimeout, r.guard(func() { done(Exchange{Outcome: Ambiguous, Reason: "Timeout"}) }))
	default:
		s.after(there, func() {
			ex := ask()
			s.after(back, r.guard(func() {
				if s.mayCrash(r); r.up {
					done(ex)
				}
			}))
		})
	}
}

const (
	simFirstPoll = 2 * time.Second
	simPollMax   = time.Minute
)

// simPoll is when a replica polls a task. A dormant task isn't polled, since it doesn't change any more. Otherwise a schedule would
// end with nothing but polls.
type simPoll struct {
	next, lastNews time.Time
	interval       time.Duration
	seen           simSeen
	dormant        bool
}

// simSeen is what has to differ for a poll to bring news.
type simSeen struct {
	state, message string
	at             time.Time
}

// nextPoll returns when the task of a Delegation is polled next.
func (r *simReplica) nextPoll(sc *simScope) time.Time {
	p, status := &r.desk(sc.id).poll, &sc.d.Status
	isOutdated := status.Cancellation == "" && ReadyReason(status) != string(status.Phase) // the next poll corrects it
	if p.next.IsZero() || (p.dormant && isOutdated) {
		p.interval, p.dormant = simFirstPoll, false
		p.next = r.s.time().Add(r.s.spread(p.interval))
	}
	return p.next
}

func (s *sim) spread(d time.Duration) time.Duration {
	return d*9/10 + time.Duration(s.Int64N(int64(d)/5+1))
}

// planPoll plans the next poll. The interval grows while there is no news.
func (r *simReplica) planPoll(sc *simScope, result *Result) {
	s, p := r.s, &r.desk(sc.id).poll
	p.interval = min(p.interval*3/2, simPollMax)
	if t := result.Task; t != nil {
		now := simSeen{state: string(t.State), message: t.Message, at: t.Timestamp}
		if now != p.seen {
			p.interval = simFirstPoll
		}
		agent := s.agents[sc.endpoint]
		task := agent.task(t.ID)
		p.dormant = now == p.seen && s.elapsed > s.plan.calm && task != nil && !task.gone && start.Add(task.now().at+agent.p.lag).Before(result.Started)
		p.seen = now
	}
	p.next = s.time().Add(max(s.spread(max(p.interval, simFirstPoll)), result.RetryAfter))
	if p.dormant {
		p.next = s.time().AddDate(1, 0, 0)
	}
}

// stir has the replicas poll a task that changed.
func (s *sim) stir() {
	for _, r := range s.replicas {
		for id, desk := range r.desks {
			if desk.poll.dormant {
				desk.poll.dormant, desk.poll.next = false, s.time().Add(s.spread(simFirstPoll))
				r.wakeAt(id, desk.poll.next.Sub(start))
			}
		}
	}
}
