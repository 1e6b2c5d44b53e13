// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/agentpool"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/polls"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// simMaxSteps is far below the limit of the controller, so that a loop shows early.
const simMaxSteps = 20

// simReplica is one process of the operator: a cache that lags behind, a queue, and what it remembers of its calls. All of it is lost in a
// crash.
type simReplica struct {
	s *sim
	n int
	// incarnation counts the starts; name is new in each.
	incarnation int
	up          bool
	name        string
	// started is when the process started.
	started time.Duration
	// seen is the revision that the cache shows, watchAt the time up to which the watch has delivered.
	seen    int
	watchAt time.Duration
	// view is what the cache shows of the RemoteAgent.
	view  int
	desks []*simDesk
	// lastWriteFailed is true if its latest write got no response.
	lastWriteFailed bool
}

// simDesk is what a replica holds of one Delegation.
type simDesk struct {
	// own is the revision of its last write: the client reads nothing older.
	own                 int
	queued, busy, dirty bool
	timer               time.Duration
	failures            int
	// calls are those for the retry with that number.
	calls Calls
	retry int32
	// deletionSeen is when the process first saw the deletion timestamp.
	deletionSeen time.Time
	// sentBody is the body of the last attempt, and keptSince when a reconcile first ended without storing the response.
	sentBody  Body
	keptSince time.Time
	// isSending is true from before the journal write of an attempt until its response is written.
	isSending bool
	// entered is the context that it has reserved until the Delegation is read again.
	entered string
	// received is the reply's attempt whose response in this reconcile had a result, or nil if there is none.
	received *simAttempt
	poll     simPoll
	pace     simPace
}

// forgetEarlierRetry drops the results of calls if a further retry has begun.
func (r *simReplica) forgetEarlierRetry(id int, d *v1alpha1.Delegation) {
	desk := r.desk(id)
	if journal, _ := readJournal(d); journal.Retry.Number != desk.retry {
		desk.calls, desk.retry = nil, journal.Retry.Number
	}
}

func (r *simReplica) desk(id int) *simDesk {
	for len(r.desks) <= id {
		r.desks = append(r.desks, &simDesk{})
	}
	return r.desks[id]
}

// guard keeps what a process has begun from going on in the next one. Call it when the work begins, not when a response arrives.
func (r *simReplica) guard(run func()) func() {
	incarnation := r.incarnation
	return func() {
		if r.up && r.incarnation == incarnation {
			run()
		}
	}
}

func (r *simReplica) boot() {
	s := r.s
	if r.up || s.managersStopped {
		return
	}
	r.up, r.started = true, s.elapsed
	r.incarnation++
	r.name = fmt.Sprintf("r%d.%d", r.n, r.incarnation)
	r.desks = nil
	// The first list may come from an API server that is behind.
	r.seen, r.view = s.server.rev-s.IntN(min(s.server.rev-s.server.restored, 6)+1), len(s.views)-1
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
	s.at(min(s.elapsed+s.between(50*time.Millisecond, 2*time.Minute), max(s.calmAt, s.elapsed)), r.boot)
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
		for _, other := range r.conversation(id, rev) {
			r.enqueue(other)
		}
		r.wakeReleasedJob(id)
	}))
}

// wakeReleasedJob enqueues the job whose open question is claimed by a reply that has finished or is gone.
func (r *simReplica) wakeReleasedJob(id int) {
	reply := r.s.server.objects[id].last()
	if reply.Spec.Continues == nil {
		return
	}
	if current := r.read(id); current != nil && !record.Summarize(current).Lifecycle.IsFinished() {
		return
	}

	for other := range r.s.server.objects {
		job := r.read(other)
		if job == nil {
			continue
		}
		if question := job.Status.OpenQuestion(); question != nil && question.Reply != nil && question.Reply.UID == reply.UID {
			r.enqueue(other)
		}
	}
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
	desk.entered = ""
	d := r.read(id)
	if d == nil {
		desk.calls, desk.poll, desk.deletionSeen = nil, simPoll{}, time.Time{}
		return
	}
	sc := r.open(id, d)
	if sc == nil {
		r.wakeAt(id, r.watchAt)
		return
	}
	desk.busy = true
	r.s.after(r.s.queueDelay(), r.guard(func() { r.act(sc, 0) }))
}

// rest ends one reconcile.
func (r *simReplica) rest(id int, w Wait) {
	desk := r.desk(id)
	desk.busy, desk.failures = false, 0
	if response := desk.findResponse(); response != nil && response.StoreError != "" {
		w = r.keepResponse(id, response)
	} else {
		if desk.received != nil {
			r.s.checkResultKept(desk.received)
		}
		desk.isSending, desk.received, desk.keptSince = false, nil, time.Time{}
		desk.calls.DropPayload()
	}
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

// findResponse returns the outcome of the attempt if it isn't written yet.
func (d *simDesk) findResponse() *CallResult {
	if r := d.calls[CallKey{Operation: wire.SendMessage}]; r != nil && d.isSending && r.Code != wire.CodeJournalWriteFailed {
		return r
	}
	return nil
}

// keepResponse keeps a response that couldn't be stored for a later reconcile. That of a job may exceed the budget.
func (r *simReplica) keepResponse(id int, response *CallResult) Wait {
	s, desk := r.s, r.desk(id)
	if d := s.server.objects[id].last(); d.Spec.Continues == nil && (d.DeletionTimestamp != nil || (response.Task != nil && s.chance(30))) {
		response.DropContent(false)
		desk.received = nil
	}
	desk.calls.DropSnapshots()
	desk.keptSince = cmp.Or(desk.keptSince, s.time())
	desk.poll.next, desk.poll.dormant = s.time(), false
	return Wait{Until: s.time().Add(min(max(s.time().Sub(desk.keptSince), time.Second), 30*time.Second))}
}

// failsToStore reports whether the results of a step can't be stored, and notes that in the response. In every eighth
// schedule a webhook for ConfigMaps is down half of the time.
func (r *simReplica) failsToStore(step Step) bool {
	u, _ := step.(Update)
	if toJob, ok := step.(UpdateJob); ok {
		u = toJob.Update
	}
	s := r.s
	if u.ResultToStore == nil || s.seed%8 != 0 || s.elapsed >= s.calmAt || s.elapsed/(40*time.Second)%2 != time.Duration(s.seed/8%2) {
		return false
	}
	if u.ResultToStore.StoreError != "" {
		s.violate(promiseEnds, "%s stores a response again in the reconcile in which that has failed", r.name)
	}
	u.ResultToStore.StoreError = fmt.Sprint("the webhook is down at ", s.elapsed)
	return true
}

// act decides and carries out one step after the other, as the controller does.
func (r *simReplica) act(sc *simScope, n int) {
	s, desk := r.s, r.desk(sc.id)
	if n == simMaxSteps {
		s.violate(promiseEnds, "%s: no rest after %d steps for %s", r.name, n, sc.d.Name)
		return
	}
	state := State{
		Now:            s.time(),
		Self:           r.name,
		Delegation:     sc.d,
		Agent:          sc.agent,
		Related:        sc.related.summarize(),
		Body:           sc.body,
		Calls:          desk.calls,
		Admission:      Admitted, // the manager's simulation plays the queue
		LastTaskUpdate: desk.poll.lastNews,
		Started:        start.Add(r.started),
		DeletionSeen:   desk.deletionSeen,
	}
	state.Related.Receipt = sc.receipt.object
	if status := &sc.d.Status; status.TaskID != "" && !status.Phase.Finished() && (!status.State.Terminal() || record.IsStoring(sc.d)) {
		state.NextPoll = r.nextPoll(sc)
	}
	if replier := sc.related.Replier; replier != nil {
		state.Related.ReplySending = r.desk(s.idOf(replier.UID)).isSending
	}
	switch {
	case sc.isBuilt:
	case desk.findResponse() != nil:
		state.Body = desk.sentBody
	default:
		state.Body = Body{NotBuilt: true}
	}
	step := s.decide(state)
	if c, ok := step.(Call); ok && c.Operation == wire.SendMessage && !sc.isBuilt {
		step = BuildMessage{}
	}
	if _, ok := step.(BuildMessage); ok && !sc.isBuilt {
		sc.isBuilt = true
		r.act(sc, n)
		return
	}
	if state.Body.NotBuilt && sc.d.Status.TaskID == "" && s.seed%4 == 1 {
		s.checkBodyIsUnused(state, sc.body)
	}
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
		if r.failsToStore(step) {
			r.act(sc, n+1)
			return
		}
		r.write(sc, step, n)
	}
}

// checkBodyIsUnused checks that a decision which hasn't asked for the message doesn't depend on it.
func (s *sim) checkBodyIsUnused(state State, body Body) {
	without := Next(state)
	state.Body = body
	if with := Next(state); !reflect.DeepEqual(with, without) {
		s.violate(promiseOneBody, "without the message the step is %s, and with it %s", tellStep(without), tellStep(with))
	}
}

// write carries out a step that is a write, and decides again after it.
func (r *simReplica) write(sc *simScope, step Step, n int) {
	w := &simWrite{id: sc.id, by: r, step: step, d: sc.d, content: sc.body.Content}
	then := func(*v1alpha1.Delegation) { r.rest(sc.id, Wait{}) }
	switch a := step.(type) {
	case Update:
		if a.AddsFinalizer || a.Journal != nil {
			w.verb, w.d = verbPrepare, sc.d.DeepCopy()
			if a.AddsFinalizer {
				w.d.Finalizers = append(w.d.Finalizers, v1alpha1.DeliveryFinalizer)
			}
			if a.Journal != nil {
				mustWriteJournal(w.d, *a.Journal)
			}
			then = func(d *v1alpha1.Delegation) {
				sc.d, a.AddsFinalizer, a.Journal = d, false, nil
				r.write(sc, a, n)
			}
			break
		}
		w.verb, w.d = verbRecord, copyWithUpdate(sc.d, a)
		then = func(d *v1alpha1.Delegation) { r.updated(sc, d, a, n) }
	case UpdateJob:
		w.verb, w.d, w.blind, w.id = verbJob, copyWithUpdate(a.Job, a.Update), r.s.hooks.blindJobUpdate, r.s.idOf(a.Job.UID)
		then = func(job *v1alpha1.Delegation) {
			sc.related.Job, sc.related.Replier = job, sc.d
			r.act(sc, n+1)
		}
	case BeginRetry:
		w.verb, w.d, w.blind = verbRetry, sc.d.DeepCopy(), r.s.hooks.blindJournal
		mustWriteJournal(w.d, a.Journal)
		then = func(d *v1alpha1.Delegation) {
			sc.d = d
			r.forgetEarlierRetry(sc.id, d)
			r.act(sc, n+1)
		}
	case ResumeFromReceipt:
		w.verb = verbResume
		w.d = sc.d.DeepCopy()
		w.predecessor = &sc.receipt.job
		w.d.Spec.Attempted = true
		w.d.Finalizers = []string{v1alpha1.DeliveryFinalizer}
		mustWriteJournal(w.d, a.Journal)
		then = func(*v1alpha1.Delegation) {
			r.desk(sc.id).calls = nil
			r.reload(sc.id, n+1)
		}
	case RemoveFinalizer:
		if a.Receipt != nil {
			r.leaveReceipt(sc, a.Receipt, func() { r.write(sc, RemoveFinalizer{Event: a.Event}, n) })
			return
		}
		d := sc.d.DeepCopy()
		d.Finalizers = slices.DeleteFunc(d.Finalizers, func(f string) bool { return f == v1alpha1.DeliveryFinalizer })
		w.verb, w.d = verbRemoveFinalizer, d
	}
	r.s.server.request(w, func(d *v1alpha1.Delegation, err error) {
		r.wrote(sc, w, d, err, then)
	})
}

// copyWithUpdate returns a Delegation with the status of an update and the artifacts that the agent returned. As in package results, a
// response without artifacts removes none.
func copyWithUpdate(old *v1alpha1.Delegation, u Update) *v1alpha1.Delegation {
	d := *old
	d.Status = u.Status
	if r := u.ResultToStore; r != nil && r.Task != nil && len(r.Task.Artifacts) > 0 {
		d.Status.Artifacts = []v1alpha1.ArtifactStatus{{ArtifactID: r.Task.Artifacts[0].ID}}
	}
	return &d
}

// updated continues after a write of the Delegation's own status.
func (r *simReplica) updated(sc *simScope, d *v1alpha1.Delegation, u Update, n int) {
	old, desk := sc.d, r.desk(sc.id)
	sc.d = d
	if u.WritesOutcome {
		delete(desk.calls, CallKey{Operation: wire.SendMessage})
		desk.isSending = false
	}
	if d.Status.State != old.Status.State || d.Status.StateMessage != old.Status.StateMessage {
		desk.poll.lastNews = r.s.time()
	}
	job := sc.related.Job
	if job != nil && job.Status.TaskID != "" && !record.Summarize(job).HasTaskEnded() &&
		(u.WritesOutcome || d.Status.Phase.Finished()) {
		r.hint(r.s.idOf(job.UID))
	}
	if d.Status.Delivery.Retry != old.Status.Delivery.Retry || d.Status.TaskID != old.Status.TaskID || record.IsDone(old) {
		r.reload(sc.id, n+1)
		return
	}
	r.act(sc, n+1)
}

func (r *simReplica) wrote(sc *simScope, w *simWrite, d *v1alpha1.Delegation, err error, then func(*v1alpha1.Delegation)) {
	id := sc.id
	failures := r.desk(id).failures
	if err != nil && r.s.telling {
		r.s.tell(r.name, r.s.server.objects[w.id].name, "%s: %v", w.verb, err)
	}
	switch {
	case err == nil:
		r.ownWrite(w.id, d)
		then(d)
	case r.desk(id).findResponse() != nil:
		// The response to a message is never dropped: the object is read again, and decided on again.
		r.desk(id).failures++
		r.desk(id).calls.DropSnapshots()
		r.desk(id).poll.next, r.desk(id).poll.dormant = r.s.time(), false
		r.s.after(backoff.Writes.AfterFailures(failures+1), r.guard(func() { r.reload(id, 0) }))
	case errors.Is(err, errSimGone):
		r.rest(id, Wait{})
	case errors.Is(err, errSimConflict):
		r.rest(id, Wait{Until: r.s.time().Add(backoff.AfterConflict), Poll: sc.d.Status.TaskID != ""}) // what the poll showed is lost
	default:
		r.rest(id, Wait{Until: r.s.time().Add(backoff.Reconciles.AfterFailures(failures + 1)), Poll: sc.d.Status.TaskID != ""})
		r.desk(id).failures = failures + 1
	}
}

// reload reads a Delegation and what it depends on again, and continues the reconcile. It waits until the cache shows
// this process's writes.
func (r *simReplica) reload(id, n int) {
	if r.seen >= r.desk(id).own {
		r.desk(id).entered = ""
		d := r.read(id)
		if d == nil {
			r.rest(id, Wait{})
			return
		}
		if sc := r.open(id, d); sc != nil {
			r.act(sc, n)
			return
		}
	}
	r.s.at(max(r.watchAt, r.s.elapsed+time.Millisecond), r.guard(func() { r.reload(id, n) }))
}

// ownWrite notes the revision of a write: nothing older is read from now on.
func (r *simReplica) ownWrite(id int, d *v1alpha1.Delegation) {
	if rev, err := strconv.Atoi(d.ResourceVersion); err == nil {
		r.desk(id).own = max(r.desk(id).own, rev)
	}
}

// simScope is what one reconcile knows, as in the controller.
type simScope struct {
	id       int
	d        *v1alpha1.Delegation
	agent    Agent
	endpoint int
	related  relatedObjects
	receipt  simReceipt
	// body is the message as it would be sent now. The decision gets it when it has asked for it.
	body    Body
	isBuilt bool
	// read is when the replica read all this.
	read time.Duration
}

// simView is the RemoteAgent from a time on.
type simView struct {
	problem     *record.Report
	endpoint    int
	credentials int
	// promisesNothing leaves deduplication and an authoritative lookup out of the contract.
	promisesNothing bool
}

// open reads what a decision needs; nil while the cache doesn't show a write of this process.
func (r *simReplica) open(id int, d *v1alpha1.Delegation) *simScope {
	sc := &simScope{id: id, d: d, read: r.s.elapsed}
	r.forgetEarlierRetry(id, d)
	if desk := r.desk(id); d.DeletionTimestamp != nil && desk.deletionSeen.IsZero() {
		desk.deletionSeen = r.s.time()
	}
	if record.IsDone(d) {
		return sc
	}
	view := r.s.views[r.view]
	sc.endpoint, sc.agent = view.endpoint, r.s.plan.agent.contract(view)
	if !r.relate(sc) {
		return nil
	}
	if d.Status.TaskID == "" {
		sc.body = r.s.body(id, address(d, sc.related, sc.agent.ChoosesContextIDs))
	}
	return sc
}

// body is the message as it would be sent now. Its second part, if it has one, comes from a ConfigMap.
func (s *sim) body(id int, to record.Envelope) Body {
	d := s.server.objects[id].last()
	content := wire.Content{Message: *d.Spec.Message.Parts[0].Text}
	switch version := s.facts[id].source; {
	case len(d.Spec.Message.Parts) == 1:
	case version == 0:
		return Body{Problem: &record.Report{Reason: v1alpha1.ReasonObjectNotFound, Message: "create it"}, Content: content}
	default:
		content.Inputs = "v" + strconv.Itoa(version)
	}
	content.Text = content.Message + " " + content.Inputs

	body := Body{Digest: strings.Join(append([]string{content.Text, to.ContextID, to.TaskID}, to.References...), "/"), Content: content}
	if content.Inputs != "" {
		body.Inputs = map[int]string{1: content.Inputs}
	}
	return body
}

// named finds a Delegation in the cache; nil without one. It reports false while a write to it doesn't show.
func (r *simReplica) named(name string) (*v1alpha1.Delegation, bool) {
	for id, o := range r.s.server.objects {
		if d := r.read(id); o.name == name && d != nil {
			return d, r.seen >= r.desk(id).own
		}
	}
	return nil, true
}

// relate reads the Delegations that a decision depends on. It reports false while a write to one of them doesn't show.
func (r *simReplica) relate(sc *simScope) bool {
	d, isFresh := sc.d, true
	find := func(name string) *v1alpha1.Delegation {
		found, ok := r.named(name)
		isFresh = isFresh && ok
		return found
	}
	job := d
	if d.Spec.Continues != nil {
		job = find(d.Spec.Continues.Name)
		sc.related.Job = job
		for _, id := range r.listReplies(d.Spec.Continues.Name) {
			sc.related.Replies = append(sc.related.Replies, r.read(id))
		}
	}
	sc.related.Replier = findReplier(job, find)
	if d.Status.TaskID != "" {
		return isFresh
	}
	for _, ref := range d.Spec.Refines {
		sc.related.Refined = append(sc.related.Refined, find(ref.Name))
	}
	for id := range r.s.server.objects {
		if other := r.read(id); other != nil && id != sc.id && record.MessageID(other) == record.MessageID(d) {
			sc.related.SameMessage = append(sc.related.SameMessage, other)
			if IsRename(d, other) {
				sc.related.RenamedTo = other.Name
			}
		}
	}
	r.readReceipt(sc)
	if to := address(d, sc.related, sc.agent.ChoosesContextIDs); d.Spec.Continues == nil && to.ContextID != "" {
		sc.related.InContext = r.listInContext(d, to.ContextID)
	}
	return isFresh
}

// listInContext lists the other jobs that share a key with d, or that have one of the further keys.
func (r *simReplica) listInContext(d *v1alpha1.Delegation, keys ...string) []*v1alpha1.Delegation {
	var out []*v1alpha1.Delegation
	for id := range r.s.server.objects {
		if other := r.read(id); other != nil && other.UID != d.UID && other.Spec.Continues == nil {
			own := ContextKeys(record.Summarize(d))
			for _, key := range keys {
				own = append(own, wire.NormalizeContextID(key))
			}
			if slices.ContainsFunc(ContextKeys(record.Summarize(other)), func(key string) bool { return slices.Contains(own, key) }) {
				out = append(out, other)
			}
		}
	}
	return out
}

// findReplier returns the reply that has the latest claim on a question of the job, unless the agent has accepted it.
func findReplier(job *v1alpha1.Delegation, find func(name string) *v1alpha1.Delegation) *v1alpha1.Delegation {
	if job == nil {
		return nil
	}
	if claim := record.Summarize(job).LatestClaim(); claim != nil && claim.Time == nil {
		if replier := find(claim.Name); replier != nil && replier.UID == claim.UID {
			return replier
		}
	}
	return nil
}

// listReplies lists the unfinished replies to a job, as the cache shows them.
func (r *simReplica) listReplies(job string) []int {
	var out []int
	for id := range r.s.server.objects {
		if d := r.read(id); d != nil && d.Spec.Continues != nil && d.Spec.Continues.Name == job && !record.IsDone(d) {
			out = append(out, id)
		}
	}
	return out
}

// conversation lists the Delegations that wait for a change of one: those that refine it or reply to it, the next ones in its context,
// and for a reply the other replies to its job.
func (r *simReplica) conversation(id, rev int) []int {
	o := r.s.server.objects[id]
	out := r.listReplies(o.name)
	for other := range r.s.server.objects {
		d := r.read(other)
		if d != nil && slices.Contains(d.Spec.Refines, v1alpha1.DelegationReference{Name: o.name}) {
			out = append(out, other)
		}
	}
	for _, version := range []*v1alpha1.Delegation{o.asOf(rev - 1), o.asOf(rev)} {
		if version != nil && version.Spec.Continues == nil {
			for _, next := range NextInContext(record.Summarize(version), summarize(r.listInContext(version)...)) {
				out = append(out, r.s.idOf(next.UID))
			}
		}
	}
	continues := o.last().Spec.Continues
	old, now := o.asOf(rev-1), r.read(id)
	if continues == nil || (now != nil && record.Read(now).IsWaiting() && (old == nil || record.Read(old).IsWaiting())) {
		return out
	}
	return append(out, r.listReplies(continues.Name)...)
}

// idOf is the number of the object with a UID.
func (s *sim) idOf(uid types.UID) int {
	return slices.IndexFunc(s.server.objects, func(o *simObject) bool { return o.last().UID == uid })
}

// call makes a call within a reconcile, if the agent has a slot. Otherwise the reconcile ends, and the next one decides again.
func (r *simReplica) call(sc *simScope, c Call, n int) {
	s := r.s
	if s.faulty(s.plan.queues) {
		r.rest(sc.id, Wait{Until: earliest(c.Until, s.time().Add(s.between(10*time.Millisecond, 5*time.Minute)))})
		return
	}
	started := s.time()
	done := func(result *CallResult) {
		if result == nil { // nothing was journalled: another process wrote the object
			r.rest(sc.id, Wait{Until: s.time().Add(backoff.AfterConflict)})
			return
		}
		result.Started, result.Endpoint, result.Credentials = started, sc.agent.Endpoint, sc.agent.Credentials
		desk := r.desk(sc.id)
		if desk.calls == nil {
			desk.calls = Calls{}
		}
		desk.calls.Add(c.Key(), result, s.time())
		if s.telling {
			s.tell(r.name, sc.d.Name, "learns %s", tellResult(result))
		}
		if c.Operation == wire.GetTask {
			r.planPoll(sc, result)
		}
		if sc.related.Replier == nil || sc.d.Spec.Continues != nil {
			r.act(sc, n+1)
			return
		}
		// The job's call may have seen the effect of an attempt that the cache doesn't show yet.
		s.after(s.apiLatency(), r.guard(func() {
			sc.related.Replier = findReplier(sc.d, s.byName)
			r.act(sc, n+1)
		}))
	}
	if c.Operation == wire.SendMessage {
		if s.elapsed-sc.read > MaxStateAge {
			r.reload(sc.id, n+1)
			return
		}
		r.refreshJob(sc, n, func() {
			if c.NeedsFreeContext && !r.canEnterContext(sc, c) {
				done(nil)
				return
			}
			r.send(sc, c, done)
		})
		return
	}
	s.checkCall(r, sc.id, sc.d, c.Operation)
	s.checkCaller(sc.d, c)
	agent := s.agents[sc.endpoint]
	s.roundTrip(r, func() wire.Result {
		switch c.Operation {
		case wire.Ping:
			return wire.Result{Outcome: wire.Absent}
		case wire.ListTasks:
			return agent.find(c.Query)
		case wire.ListContext:
			return agent.findOpen(c.Query)
		case wire.SearchTask:
			return agent.search(c.TaskID, c.Query)
		case wire.CancelTask:
			s.noteCancel(sc.id, c.TaskID)
			return agent.cancel(c.TaskID)
		default:
			return agent.get(c.TaskID)
		}
	}, func(result wire.Result) {
		isLookup := c.Operation == wire.ListTasks || c.Operation == wire.SearchTask
		if isLookup && result.Outcome != wire.Accepted && result.Outcome != wire.Absent {
			s.facts[sc.id].hasFailedLookup = true
		}
		done(&CallResult{Result: result})
	})
}

// canEnterContext reads a context again right before an attempt. Another attempt into it reserves it until the cache shows its journal.
func (r *simReplica) canEnterContext(sc *simScope, c Call) bool {
	for id, desk := range r.desks {
		if id != sc.id && desk.entered == c.Envelope.ContextID {
			return false
		}
	}
	r.desk(sc.id).entered = c.Envelope.ContextID
	return ContextBlocker(record.Read(sc.d), c.Envelope, summarize(r.listInContext(sc.d, c.Envelope.ContextID)...)) == nil
}

// refreshJob reads the job of a reply from the API server. If the job has changed, the replica decides again instead of sending.
func (r *simReplica) refreshJob(sc *simScope, n int, send func()) {
	s, read := r.s, sc.related.Job
	if read == nil {
		send()
		return
	}
	s.after(s.apiLatency(), r.guard(func() {
		job := s.byName(read.Name)
		if job != nil && job.ResourceVersion == read.ResourceVersion {
			send()
			return
		}
		sc.related.Job, sc.related.Replier = job, findReplier(job, s.byName)
		r.act(sc, n+1)
	}))
}

// simAttempt is one attempt on its way.
type simAttempt struct {
	r           *simReplica
	incarnation int
	id          int
	record.Attempt
	earlierFailed bool
	// retry is the one that the attempt belongs to, and decidedOn is the Delegation as the decision saw it.
	retry     record.Retry
	decidedOn *v1alpha1.Delegation
	// job is the job of a reply, as the API server had it when the attempt was about to be written.
	job *v1alpha1.Delegation
	// journal is the annotation with the attempt, and rev is the revision that got it; 0 if none did.
	journal      string
	rev          int
	needsHistory bool
	message      simMessage
	// promised is true if the agent is said to deduplicate.
	promised bool
	endpoint int
	state    simAttemptState
	// unconfirmed is true if its journal write got no response.
	unconfirmed bool
	// left is true if bytes of it were on the wire.
	left bool
	// result is the id of the artifact in its response, or empty if there is none.
	result string
	done   func(*CallResult)
}

type simAttemptState int

const (
	// attemptQueued: nothing is in the journal.
	attemptQueued simAttemptState = iota
	// attemptConfirmed: the journal has it, and the process may send.
	attemptConfirmed
	// attemptWritten: bytes are on the wire.
	attemptWritten
	// attemptOver: the agent has acted on it, or it will never leave.
	attemptOver
)

// mayArrive reports whether the message may still arrive.
func (a *simAttempt) mayArrive() bool {
	return a.state == attemptWritten ||
		(a.state == attemptConfirmed && a.r.up && a.r.incarnation == a.incarnation && a.r.s.time().Before(a.Deadline))
}

// send writes the journal, and then sends what it permits.
func (r *simReplica) send(sc *simScope, c Call, done func(*CallResult)) {
	s := r.s
	a := &simAttempt{
		r:            r,
		incarnation:  r.incarnation,
		id:           sc.id,
		retry:        c.Retry,
		decidedOn:    sc.d,
		promised:     sc.agent.Deduplicates,
		endpoint:     sc.endpoint,
		done:         done,
		job:          s.jobOf(sc.d),
		needsHistory: c.NeedsHistory,
		message: simMessage{
			id:           c.Envelope.MessageID,
			context:      c.Envelope.ContextID,
			task:         c.Envelope.TaskID,
			body:         sc.body.Digest,
			object:       sc.id,
			attempt:      c.Attempt.Number,
			earlierTasks: c.Retry.EarlierTasks,
			credentials:  s.views[r.view].credentials,
			content:      sc.body.Content,
		},
	}
	a.message.sentBy = a
	d := sc.d.DeepCopy()
	attempt := c.Attempt
	attempt.Started = s.time().UTC()
	attempt.Deadline = attempt.Started.Add(c.Timeout)
	a.Attempt = attempt
	a.earlierFailed = c.EarlierFailed
	r.desk(sc.id).isSending, r.desk(sc.id).sentBody = true, sc.body
	d.Spec.MessageID, d.Spec.Attempted = record.MessageID(d), true
	if len(d.Finalizers) == 0 {
		d.Finalizers = []string{v1alpha1.DeliveryFinalizer}
	}
	mustWriteJournal(d, record.Journal{Attempt: &attempt, Retry: c.Retry, Resolution: c.Resolution})
	a.journal = d.Annotations[v1alpha1.JournalAnnotation]
	s.facts[a.id].attempts = append(s.facts[a.id].attempts, a)
	s.hooks.tamper(a)
	w := &simWrite{
		verb:    verbJournal,
		id:      a.id,
		by:      r,
		d:       d,
		step:    c,
		attempt: a,
		blind:   s.hooks.blindJournal,
		applied: func() { a.state = attemptConfirmed },
	}
	if s.hooks.sendFirst {
		a.state = attemptConfirmed
		r.transmit(a)
		return
	}
	s.server.request(w, func(written *v1alpha1.Delegation, err error) {
		if err == nil {
			sc.d = written
			s.after(c.Timeout/2, r.guard(func() { r.reportHeldResponse(sc, a) }))
		}
		r.journalled(a, written, err)
	})
}

// reportHeldResponse writes that the agent hasn't responded yet. The outcome of the attempt waits for that write.
func (r *simReplica) reportHeldResponse(sc *simScope, a *simAttempt) {
	if a.done == nil {
		return
	}
	dec := newDecision(State{
		Now:        r.s.time(),
		Self:       a.Holder,
		Delegation: sc.d,
		Agent:      sc.agent,
		Related:    sc.related.summarize(),
	})
	u, hasNews := dec.planAwaitedResponse(textHeldResponse, nil).(Update)
	if !hasNews || !dec.hasOwnAttemptInDoubt() {
		return
	}
	done, resume := a.done, func() {}
	a.done = func(result *CallResult) { resume = func() { done(result) } }
	w := &simWrite{verb: verbRecord, id: sc.id, by: r, step: u, d: copyWithUpdate(sc.d, u), content: sc.body.Content}
	r.s.server.request(w, func(d *v1alpha1.Delegation, err error) {
		if err == nil {
			r.ownWrite(sc.id, d)
			sc.d = d
		}
		if a.done != nil {
			a.done = done
		}
		resume()
	})
}

// journalled continues a send once the API server has responded to the journal write.
func (r *simReplica) journalled(a *simAttempt, written *v1alpha1.Delegation, err error) {
	if err == nil {
		r.ownWrite(a.id, written)
		_, err = record.ConfirmWrite(written, "", a.Attempt)
	}
	switch {
	case errors.Is(err, errSimConflict), errors.Is(err, errSimGone):
		if r.s.telling {
			r.s.tell(r.name, r.s.server.objects[a.id].name, "attempt %d is not journalled: %v", a.Number, err)
		}
		a.end(nil)
	case err != nil:
		a.unconfirmed = true
		a.end(&wire.Result{Outcome: wire.NotSent, Code: wire.CodeJournalWriteFailed, Detail: err.Error()})
	default:
		r.s.after(r.s.pause(), r.guard(func() { r.transmit(a) }))
	}
}

// end ends the attempt with what it proved; nil for nothing at all.
func (a *simAttempt) end(result *wire.Result) {
	if a.state != attemptWritten {
		a.state = attemptOver
	}
	if a.done == nil {
		return
	}
	done := a.done
	a.done = nil
	if result == nil {
		done(nil)
		return
	}
	done(&CallResult{Attempt: a.Attempt, EarlierFailed: a.earlierFailed, Result: *result})
}

// transmit writes the message to the wire, unless the attempt's deadline is over. Nothing comes between this check and the write.
func (r *simReplica) transmit(a *simAttempt) {
	s := r.s
	left := a.Deadline.Sub(s.time())
	if left <= 0 {
		a.end(&wire.Result{Outcome: wire.NotSent, Code: "AttemptExpired", Detail: "the deadline is over"})
		return
	}
	s.checkSend(a)
	a.state, a.left = attemptWritten, true
	s.mayCrash(r)
	agent := s.agents[a.endpoint]
	var result wire.Result
	receive := r.guard(func() { r.handleResponse(a, agent, result) })
	transit := min(s.wireDelay(), left-1)
	if s.seed%5 == 0 && left > time.Second && s.faulty(s.plan.agent.faults/3) {
		// In every fifth schedule, a gateway gives up on some messages after a second, and delivers them anyway. It may do
		// so as late as the attempt's deadline allows, which can be after the consistency delay has passed.
		transit = pick(s.simDice, s.between(time.Second, left-1), left-1)
		s.after(time.Second, r.guard(func() { a.end(&wire.Result{Outcome: wire.Ambiguous, Code: "GatewayTimeout", ErrorReturned: true}) }))
	}
	s.after(transit, func() {
		var late time.Duration
		result, late = agent.receive(a.message)
		a.state = attemptOver
		if s.telling {
			s.tell("agent", s.server.objects[a.id].name, "gets %s, attempt %d: %s", a.message.id, a.Number, tellOutcome(result))
		}
		s.after(late+s.wireDelay(), receive)
	})
	s.after(left, r.guard(func() { a.end(&wire.Result{Outcome: wire.Ambiguous, Code: "Timeout", Detail: "no response"}) }))
}

// handleResponse takes the agent's response. As in the product, a second call may add the task's history, its state or duplicate tasks.
func (r *simReplica) handleResponse(a *simAttempt, agent *simAgent, result wire.Result) {
	r.s.mayCrash(r)
	if a.done == nil || !r.up {
		return
	}
	if result.Task != nil && knownToDiffer(result.Task.ID, a.message.task) { // as package agent decodes it
		result = wire.Result{Outcome: wire.Ambiguous, Code: wire.CodeTaskMismatch}
	}
	if t := result.Task; a.needsHistory && t != nil && len(t.UserMessages) == 0 {
		if polled := agent.get(t.ID).Task; polled != nil && polled.State == t.State && !r.s.faulty(r.s.plan.callErrors) {
			t.UserMessages = polled.UserMessages
		} else {
			r.s.facts[a.id].hasMissedHistory = true
		}
	}
	switch {
	case result.Task != nil && len(result.Task.Artifacts) > 0:
		a.result, r.desk(a.id).received = result.Task.Artifacts[0].ID, a
	case result.Outcome == wire.Refused && a.message.task != "":
		result.Task = agent.get(a.message.task).Task
	case a.promised && result.Outcome == wire.Accepted && result.Task != nil &&
		a.Number > a.retry.EarlierAttempts+1 && a.message.task == "" && a.message.context != "":
		if found := agent.find(wire.Query{MessageID: a.message.id, ContextID: a.message.context}); found.Task != nil {
			result.OtherTaskIDs = append(found.OtherTaskIDs, found.Task.ID)
		}
	}
	a.end(&result)
}

// roundTrip makes a call to the agent. The call or its response may get lost.
func (s *sim) roundTrip(r *simReplica, ask func() wire.Result, done func(wire.Result)) {
	there, back := s.wireDelay(), s.wireDelay()
	switch {
	case s.faulty(s.plan.callErrors):
		result := pick(s.simDice,
			wire.Result{Outcome: wire.NotSent, Code: "ConnectionRefused"}, wire.Result{
				Outcome:    wire.NotSent,
				Code:       "TooManyRequests",
				RetryAfter: s.between(time.Second, time.Minute),
			},
			wire.Result{Outcome: wire.Ambiguous, Code: "BadGateway"}, wire.Result{Outcome: wire.Unauthorized, Code: "Unauthorized"})
		s.after(there, r.guard(func() { done(result) }))
	case s.faulty(s.plan.callErrors):
		// The agent acts, and its response is lost.
		s.after(there, func() { ask() })
		s.after(agentpool.TaskCallTimeout, r.guard(func() { done(wire.Result{Outcome: wire.Ambiguous, Code: "Timeout"}) }))
	default:
		var result wire.Result
		receive := r.guard(func() {
			if s.mayCrash(r); r.up {
				done(result)
			}
		})
		s.after(there, func() {
			result = ask()
			s.after(back, receive)
		})
	}
}

// These are the pollInterval and maxPollInterval of the simulated RemoteAgent.
const (
	simFirstPoll = 2 * time.Second
	simPollMax   = time.Minute
)

// simPoll is when a replica polls a task. A dormant task isn't polled, since it doesn't change any more. Otherwise a schedule would
// end with nothing but polls.
type simPoll struct {
	// task is the id of the polled task.
	task                   string
	next, lastNews, hinted time.Time
	interval               time.Duration
	seen                   simSeen
	dormant                bool
}

// simSeen is what has to differ for a poll to bring news.
type simSeen struct {
	state   v1alpha1.TaskState
	message string
}

// nextPoll returns when the task of a Delegation is polled next.
func (r *simReplica) nextPoll(sc *simScope) time.Time {
	p, status := &r.desk(sc.id).poll, &sc.d.Status
	if p.task != status.TaskID {
		*p = simPoll{task: status.TaskID, lastNews: p.lastNews}
	}
	// In these cases a later poll changes the status, although the task doesn't change.
	isOutdated := (status.Delivery.Cancellation == "" && status.Reason() != classifyState(status.State).Reason) ||
		status.Phase != classifyState(status.State).Phase ||
		p.seen != simSeen{status.State, status.StateMessage + status.Question}
	if p.next.IsZero() || (p.dormant && isOutdated) {
		p.interval, p.dormant = max(p.interval, simFirstPoll), false
		p.next = r.s.time().Add(r.s.spread(p.interval))
	}
	return p.next
}

func (s *sim) spread(d time.Duration) time.Duration {
	return d*9/10 + time.Duration(s.Int64N(int64(d)/5+1))
}

// planPoll plans the next poll. The interval grows while there is no news.
func (r *simReplica) planPoll(sc *simScope, result *CallResult) {
	s, p := r.s, &r.desk(sc.id).poll
	p.interval = min(p.interval*3/2, simPollMax)
	if t := result.Task; t != nil {
		now := simSeen{t.State, t.Message}
		if now != p.seen {
			p.interval = simFirstPoll
		}
		agent := s.agents[sc.endpoint]
		task := agent.task(t.ID)
		p.dormant = now == p.seen && s.elapsed > s.calmAt && sc.endpoint == s.view().endpoint &&
			task != nil && !task.gone && start.Add(task.now().at+agent.p.lag).Before(result.Started)
		p.seen = now
	}
	p.next = s.time().Add(max(s.spread(max(p.interval, simFirstPoll)), result.RetryAfter))
	switch {
	case !p.hinted.Before(result.Started): // the response may be from before the change
		p.next, p.dormant = s.time().Add(max(polls.HintInterval, result.RetryAfter)), false
	case p.dormant:
		p.next = s.time().AddDate(1, 0, 0)
	}
}

// hint polls the task of a job soon.
func (r *simReplica) hint(id int) {
	p := &r.desk(id).poll
	p.hinted, p.dormant = r.s.time(), false
	p.next = earliest(p.next, p.hinted.Add(r.s.between(time.Millisecond, polls.HintInterval)))
	r.wakeAt(id, p.next.Sub(start))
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
