// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/events"
	"k8s.io/utils/clock"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent"
	"github.com/delegation-dev/delegation-operator/internal/agent/wire"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/polls"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/push"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/slots"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/results"
	"github.com/delegation-dev/delegation-operator/internal/telemetry"
)

const (
	// maxAge is how old the state may be that a message is sent on. A call or the wait for one may take long.
	maxAge = time.Second
	// maxSteps ends a pass whose steps undo each other. An ordinary one has about four, but a reply is looked up in
	// each task of its job.
	maxSteps = 150
	// conflictRetry is the pause after a write conflict. The event of the newer version normally ends it.
	conflictRetry = 2 * time.Second
	// An outcome that can't be written is tried again after minWriteRetry, then twice as long each time.
	minWriteRetry, maxWriteRetry = 200 * time.Millisecond, 5 * time.Second
	// taskCallTimeout bounds a call that sends no message, with all its pages.
	taskCallTimeout = 30 * time.Second
	// CallShutdownTimeout is how long a call may go on after the manager was told to stop.
	CallShutdownTimeout = 20 * time.Second
	// WriteShutdownTimeout is how long after that moment the call's outcome may take to be written.
	WriteShutdownTimeout = 28 * time.Second
	// deletionPatience is how long a call may go on after its Delegation was deleted.
	deletionPatience = time.Minute
)

var (
	errTooManySteps = fmt.Errorf("stopped after %d steps without a Wait: please report this as a bug", maxSteps)
	errShutdown     = errors.New("the manager stops, and the next one makes the call")
)

// DelegationReconciler delivers the messages of Delegations and follows their tasks.
type DelegationReconciler struct {
	// Client reads from the cache, and waits until the cache shows this process's own writes.
	Client client.Client
	// Live reads from the API server: Secrets and ConfigMaps aren't cached.
	Live     client.Reader
	Recorder events.EventRecorder
	Clock    clock.PassiveClock
	// Self names this process. Every start of a process has its own name.
	Self string
	// Started is when this process started, by Clock.
	Started time.Time
	Agents  *Agents
	Slots   *slots.Pool
	Polls   *polls.Planner
	// Contacts receives what each call showed of its agent.
	Contacts *ContactReconciler
	// Push is where agents push the changes of tasks; nil if nothing takes their pushes.
	Push push.Offer
	// Tracer is nil without tracing.
	Tracer *telemetry.Tracer

	mu       sync.Mutex
	memories map[types.NamespacedName]*memory
}

// memory is what this process keeps of a Delegation between passes. After a restart the journal takes its place.
type memory struct {
	uid types.UID
	// calls are those for the retry with that number.
	calls outbox.Calls
	retry int32
	// isSending is true from before the journal write of an attempt until its response is written. The pass over a
	// reply's job reads it.
	isSending atomic.Bool
	// lastNews is when this process last wrote news of the task.
	lastNews time.Time
	// deletionSeen is when this process first saw the deletion timestamp.
	deletionSeen time.Time
	// endCall ends the call that is out; nil for none.
	endCall context.CancelFunc
}

// forgetEarlierRetry drops the results of calls if a further retry has begun, since they are about another message.
func (m *memory) forgetEarlierRetry(d *v1alpha1.Delegation) {
	if journal, _ := outbox.ReadJournal(d); journal.Retry.Number != m.retry {
		m.calls, m.retry = outbox.Calls{}, journal.Retry.Number
	}
}

// pass is one Reconcile of one Delegation.
type pass struct {
	scope
	name types.NamespacedName
	// manager ends when the shutdown begins. The context of the pass outlasts it, so that outcomes are written.
	manager context.Context
	// hasTurn says that the pass has waited for the agent's rate, and has made no call since.
	hasTurn bool
	// isQueued says that the pass ends with a place in the agent's queue.
	isQueued bool
}

// Reconcile advances a Delegation until it has to wait. It doesn't end while it has a response that isn't written.
func (r *DelegationReconciler) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	p := &pass{name: req.NamespacedName, manager: ctx}
	defer r.endPass(p)
	ctx, cancel := extendContext(ctx, WriteShutdownTimeout)
	defer cancel()

	for pause := minWriteRetry; ; pause = min(2*pause, maxWriteRetry) {
		result, err := r.takeSteps(ctx, p)
		switch {
		case err == nil:
			return result, nil
		case !p.hasResponse() || errors.Is(err, errTooManySteps):
			return r.retryLater(p, err)
		case !apierrors.IsConflict(err):
			loggerOf(p.delegation).Info("the outcome of an attempt can't be written; it is tried again", "error", err.Error())
		}
		p.memory.calls.DropSnapshots()
		r.Polls.PollAt(p.delegation.UID, r.Clock.Now())
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return ctrl.Result{}, fmt.Errorf("the outcome of an attempt is recovered after the next start: %w", err)
		}
	}
}

// takeSteps loads the Delegation, and then does what the decision says. Calls to agents are steps too.
func (r *DelegationReconciler) takeSteps(ctx context.Context, p *pass) (ctrl.Result, error) {
	err := r.load(ctx, p)
	for steps := 0; err == nil; steps++ {
		if steps == maxSteps {
			return ctrl.Result{}, errTooManySteps
		}
		switch step := outbox.Next(r.state(p)).(type) {
		case outbox.Call:
			if p.isQueued = !r.acquireSlot(p, step); p.isQueued {
				return r.requeueAt(step.Until), nil
			}
			err = r.call(ctx, p, step)
		case outbox.Update:
			err = r.update(ctx, p, step)
		case outbox.UpdateJob:
			err = r.updateJob(ctx, p, step)
		case outbox.BeginRetry:
			err = r.beginRetry(ctx, p, step)
		case outbox.Release:
			return ctrl.Result{}, r.release(ctx, p, step)
		case outbox.Delete:
			return ctrl.Result{}, deleteUnchanged(ctx, r.Client, p.delegation)
		case outbox.Wait:
			return r.wait(p, step), nil
		}
	}
	return ctrl.Result{}, err
}

// hasResponse reports whether the response to a message, or the outcome of the attempt, isn't written yet.
func (p *pass) hasResponse() bool {
	if p.memory == nil {
		return false
	}
	r := p.memory.calls[outbox.CallKey{Operation: outbox.SendMessage}]
	return r != nil && r.Code != wire.CodeJournalWriteFailed
}

// state returns what the next decision is made on.
func (r *DelegationReconciler) state(p *pass) outbox.State {
	nextPoll := r.trackTask(p) // before Now is read, since a poll that is wanted immediately has the present time
	p.related.IsReplySending = p.related.Replier != nil && r.isSending(p.related.Replier)
	return outbox.State{
		Now: r.Clock.Now(), Self: r.Self, Delegation: p.delegation, Agent: p.agent.Agent, Related: p.related, Body: p.body,
		Calls: p.memory.calls, NextPoll: nextPoll, LastNews: p.memory.lastNews,
		Started: r.Started, DeletionSeen: p.memory.deletionSeen,
	}
}

func hasOpenTask(d *v1alpha1.Delegation) bool {
	return d.Status.TaskID != "" && !d.Status.State.Terminal() && !d.Status.Phase.Finished()
}

// trackTask has an open task polled from now on and returns when to do it next; zero if there is none.
func (r *DelegationReconciler) trackTask(p *pass) time.Time {
	status := &p.delegation.Status
	if !hasOpenTask(p.delegation) || p.agent.client == nil || p.agent.Problem != nil {
		return time.Time{}
	}
	return r.Polls.Track(polls.Task{
		Name: p.name, UID: p.delegation.UID, ID: status.TaskID, State: status.State, Message: status.StateMessage,
		AgentID: p.agent.id, Client: p.agent.client, Limits: p.agent.limits, Updates: p.agent.updates,
		HasStream: p.agent.streams, RelayedHint: p.delegation.Annotations[v1alpha1.HintAnnotation],
	})
}

// acquireSlot reports whether the call may be made now. If not, the Delegation is woken up when it may.
func (r *DelegationReconciler) acquireSlot(p *pass, c outbox.Call) bool {
	priority := slots.ForMessage
	switch {
	case c.Operation == outbox.CancelTask:
		priority = slots.ForCancel
	case p.delegation.Status.TaskID != "":
		priority = slots.ForPoll
	}
	name := p.name // the queue must not keep the whole pass in memory
	return r.Slots.Acquire(slots.Request{
		Holder: name.String(), Namespace: name.Namespace, Agent: p.agent.id, Limits: p.agent.limits, Priority: priority,
		Wake: func() { r.Polls.Enqueue(name, 0) },
	})
}

// call makes a call to the agent when its rate permits, and keeps the result for the next decision. After a long wait
// for that turn it makes no call, so that the decision is made again.
func (r *DelegationReconciler) call(ctx context.Context, p *pass, c outbox.Call) error {
	if p.manager.Err() != nil || !p.hasTurn && r.Slots.AwaitPace(p.manager, p.agent.id, p.agent.limits) != nil {
		return errShutdown
	}
	p.hasTurn = true
	switch now := r.Clock.Now(); {
	case !c.Until.IsZero() && !now.Before(c.Until):
		return nil
	case c.Operation == outbox.SendMessage && now.Sub(p.loaded) > maxAge: // the messageId may be taken by now
		return r.load(ctx, p)
	}
	if hasChanged, err := r.refreshJob(ctx, p, c); hasChanged || err != nil {
		return err
	}
	p.hasTurn = false

	ctx, cancel := extendContext(p.manager, CallShutdownTimeout)
	defer cancel()
	r.setEndCall(p.memory, cancel)
	defer r.setEndCall(p.memory, nil)
	result := &outbox.Result{Started: r.Clock.Now(), Endpoint: p.agent.Endpoint, Credentials: p.agent.Credentials}
	if c.Operation != outbox.SendMessage {
		result.Exchange = r.callAboutTask(ctx, p, c)
	} else if err := r.send(ctx, p, c, result); err != nil {
		return err
	}
	p.memory.calls.Add(c.Key(), result, r.Clock.Now())
	r.Contacts.record(p.delegation, &p.agent, result)
	logCall(p.delegation, result)
	return r.refreshReplier(ctx, p)
}

// refreshJob reads the job from the API server before a reply is sent, and reports whether it has changed. The cache
// may not show yet that the job was canceled.
func (r *DelegationReconciler) refreshJob(ctx context.Context, p *pass, c outbox.Call) (hasChanged bool, _ error) {
	read := p.related.Job
	if c.Operation != outbox.SendMessage || read == nil {
		return false, nil
	}
	job, err := findDelegation(ctx, r.Live, read.Namespace, read.Name)
	if err != nil || (job != nil && job.ResourceVersion == read.ResourceVersion) {
		return false, err
	}
	p.related.Job = job
	p.related.Replier, err = findReplier(ctx, r.Live, job)
	return true, err
}

// refreshReplier reads the reply that has claimed the job's question from the API server. The job's call may have seen
// the effect of an attempt that the cache doesn't show yet.
func (r *DelegationReconciler) refreshReplier(ctx context.Context, p *pass) (err error) {
	if p.related.Replier != nil && p.delegation.Spec.Continues == nil {
		p.related.Replier, err = findReplier(ctx, r.Live, p.delegation)
	}
	return err
}

// callAboutTask makes a call that sends no message. It may be repeated at will.
func (r *DelegationReconciler) callAboutTask(ctx context.Context, p *pass, c outbox.Call) (ex wire.Exchange) {
	ctx, cancel := context.WithTimeout(ctx, taskCallTimeout)
	defer cancel()
	ctx, end := r.Tracer.Call(ctx, p.delegation, c.Operation, 0)
	defer func() { end(ex) }()
	switch c.Operation {
	case outbox.ListTasks:
		return p.agent.client.FindTask(ctx, c.Query)
	case outbox.SearchTask:
		return p.agent.client.FindInTask(ctx, c.TaskID, c.Query.MessageID)
	}
	record, began := outbox.RecordTask(p.delegation, p.related), r.Clock.Now()
	ex = record.Check(p.agent.client.GetTask(ctx, c.TaskID))
	if c.Operation == outbox.GetTask {
		r.Polls.Polled(p.delegation.UID, began, ex)
	} else if ex.Outcome == wire.Accepted { // the agent may have given the id to another task
		ex = record.Check(p.agent.client.CancelTask(ctx, c.TaskID))
	}
	return ex
}

// send writes an attempt into the journal and then sends the message. After a write conflict it sends nothing.
func (r *DelegationReconciler) send(ctx context.Context, p *pass, c outbox.Call, result *outbox.Result) error {
	result.Attempt = c.Attempt
	result.Attempt.Started = r.Clock.Now().UTC()
	result.Attempt.Deadline = result.Attempt.Started.Add(c.Timeout)
	p.memory.isSending.Store(true)
	journal := outbox.Journal{Attempt: &result.Attempt, Retry: c.Retry, Resolution: c.Resolution}
	d, token, err := r.writeJournal(ctx, p.delegation, journal)
	switch {
	case apierrors.IsConflict(err), apierrors.IsNotFound(err):
		return err
	case err != nil: // the API server may have written it, but this process sends nothing
		detail := agent.CleanLine(err.Error())
		result.Exchange = wire.Exchange{Outcome: wire.NotSent, Code: wire.CodeJournalWriteFailed, Detail: detail}
		return nil
	}
	p.delegation = d
	traced, end := r.Tracer.Call(ctx, d, outbox.SendMessage, c.Attempt.Number)
	result.Exchange = r.sendMessage(traced, p, token)
	end(result.Exchange)
	r.verifyResponse(ctx, p, c, result)
	telemetry.CountAttempt(d.AgentKey(), result.Outcome)
	return nil
}

// writeJournal writes the attempt and the messageId, with the resourceVersion that was decided on. It returns the
// Delegation as it is now, and the right to send the attempt.
func (r *DelegationReconciler) writeJournal(
	ctx context.Context, read *v1alpha1.Delegation, journal outbox.Journal,
) (*v1alpha1.Delegation, outbox.Token, error) {
	d := read.DeepCopy()
	d.Spec.MessageID, d.Spec.Attempted = outbox.SpecMessageID(d), true
	controllerutil.AddFinalizer(d, v1alpha1.DeliveryFinalizer)
	if err := outbox.WriteJournal(d, journal); err != nil {
		return nil, outbox.Token{}, err
	}
	root := r.Tracer.StartTrace(ctx, d)
	if err := patchWithLock(ctx, r.Client, d, read); err != nil {
		return nil, outbox.Token{}, err
	}
	root.End()
	token, err := outbox.Fence(d, read.ResourceVersion, *journal.Attempt)
	return d, token, err
}

// sendMessage sends the message of a journalled attempt, with the address for push notifications if there is one. An
// agent that refuses the address has not acted on the message, so it gets the message without, in the same attempt.
func (r *DelegationReconciler) sendMessage(ctx context.Context, p *pass, token outbox.Token) wire.Exchange {
	if offer := r.offerPush(p, p.delegation); offer != nil {
		ex := p.agent.client.SendMessage(ctx, token, withPush(p.request, offer))
		if ex.Outcome != wire.Refused || ex.Code != wire.CodePushNotSupported {
			return ex
		}
		r.Agents.noteNoPush(p)
	}
	return p.agent.client.SendMessage(ctx, token, p.request)
}

// verifyResponse adds what only another call can tell: the state of the task that refused a reply, the history of a
// task that may be an earlier Delegation's, or extra tasks of an agent that promised to deduplicate. If a crash
// prevents it, no bound task is lost.
func (r *DelegationReconciler) verifyResponse(ctx context.Context, p *pass, c outbox.Call, result *outbox.Result) {
	ctx, cancel := context.WithTimeout(ctx, taskCallTimeout)
	defer cancel()
	to := c.Envelope
	isCopy := c.Attempt.Number > c.Retry.EarlierAttempts+1
	if t := result.Task; c.NeedsHistory && t != nil && len(t.UserMessages) == 0 {
		if polled := p.agent.client.GetTask(ctx, t.ID).Task; polled != nil && polled.State == t.State {
			t.UserMessages = polled.UserMessages
		}
	}
	isAcceptedCopy := isCopy && result.Outcome == wire.Accepted && result.Task != nil
	switch {
	case result.Outcome == wire.Refused && to.TaskID != "":
		result.Task = outbox.RecordTask(p.delegation, p.related).Check(p.agent.client.GetTask(ctx, to.TaskID)).Task
	case p.agent.Deduplicates && isAcceptedCopy && to.TaskID == "" && to.ContextID != "":
		query := wire.Query{MessageID: to.MessageID, ContextID: to.ContextID}
		if found := p.agent.client.FindTask(ctx, query); found.Task != nil {
			result.Others = append(found.Others, found.Task.ID)
		}
	}
}

// beginRetry writes a retry into the journal, with the resourceVersion that was decided on.
func (r *DelegationReconciler) beginRetry(ctx context.Context, p *pass, step outbox.BeginRetry) error {
	d := p.delegation.DeepCopy()
	delete(d.Annotations, v1alpha1.HintAnnotation) // it is about the earlier task
	if err := outbox.WriteJournal(d, step.Journal); err != nil {
		return err
	}
	if err := patchWithLock(ctx, r.Client, d, p.delegation); err != nil {
		return err
	}
	p.delegation = d
	p.memory.forgetEarlierRetry(d)
	return nil
}

// update writes the status of the pass's Delegation.
func (r *DelegationReconciler) update(ctx context.Context, p *pass, u outbox.Update) error {
	if p.isStripped {
		full, err := getUncached(ctx, r.Live, p.delegation)
		if err == nil {
			p.delegation, p.isStripped = full, false
		}
		return err // the next step is decided on the full object
	}
	old := p.delegation
	d, err := r.applyUpdate(ctx, p, old, u)
	if err != nil {
		return err
	}
	p.delegation = d
	if u.WritesOutcome {
		delete(p.memory.calls, outbox.CallKey{Operation: outbox.SendMessage})
		p.memory.isSending.Store(false)
	}
	if d.Status.State != old.Status.State || d.Status.StateMessage != old.Status.StateMessage {
		p.memory.lastNews = r.Clock.Now()
	}
	// The job may have held news back during the reply's attempt, or the reply has seen another question.
	if job := p.related.Job; job != nil && hasOpenTask(job) && (u.WritesOutcome || d.Status.Phase.Finished()) {
		r.Polls.Hint(job.UID)
	}
	switch {
	case d.Status.Delivery.Retry != old.Status.Delivery.Retry:
		return r.load(ctx, p) // a retry reads its inputs again
	case needsNoAgent(old) || old.Status.TaskID != d.Status.TaskID: // a task was found: the first one, or a duplicate
		return r.loadSurroundings(ctx, p)
	}
	return nil
}

// updateJob writes a reply's claim, or the agent's response to the reply, into the status of its job.
func (r *DelegationReconciler) updateJob(ctx context.Context, p *pass, step outbox.UpdateJob) error {
	job, err := r.applyUpdate(ctx, p, step.Job, step.Update)
	if err == nil {
		p.related.Job, p.related.Replier = job, p.delegation
	}
	return err
}

// applyUpdate stores results, writes the status once, and then emits events and metrics. It returns the new version.
func (r *DelegationReconciler) applyUpdate(
	ctx context.Context, p *pass, old *v1alpha1.Delegation, u outbox.Update,
) (_ *v1alpha1.Delegation, err error) {
	r.Slots.Release(p.name.String()) // a write needs no slot at the agent
	d := old.DeepCopy()
	if u.AddsFinalizer {
		controllerutil.AddFinalizer(d, v1alpha1.DeliveryFinalizer)
	}
	if u.Journal != nil {
		if err := outbox.WriteJournal(d, *u.Journal); err != nil {
			return nil, err
		}
	}
	if u.AddsFinalizer || u.Journal != nil {
		if err := patchWithLock(ctx, r.Client, d, old); err != nil {
			return nil, err
		}
	}
	d.Status = u.Status
	var stored []string
	if u.Returned != nil {
		if stored, err = r.storeResults(ctx, p, d, u.Returned); err != nil {
			return nil, err
		}
	}
	if err := r.writeStatus(ctx, d); err != nil {
		return nil, err
	}
	if u.Returned != nil || d.Status.Delivery.Retry != old.Status.Delivery.Retry {
		r.results().Prune(ctx, d, &old.Status, stored)
	}
	r.announce(p, old, d, u.Event)
	r.configurePush(ctx, p, old, d)
	return d, nil
}

// writeStatus leaves the results out if the API server refuses the status for good: ids, phase and reason matter most.
func (r *DelegationReconciler) writeStatus(ctx context.Context, d *v1alpha1.Delegation) error {
	err := r.Client.Status().Update(ctx, d)
	if !apierrors.IsInvalid(err) && !apierrors.IsRequestEntityTooLargeError(err) {
		return err
	}
	loggerOf(d).Error(err, "the API server refuses the status; it is written without results")
	why := "the API server refused the status: " + truncate(err.Error(), maxLogged)
	d.Status.Results = v1alpha1.Results{OmittedArtifacts: &v1alpha1.OmittedArtifacts{Message: why}}
	d.Status.TaskMetadata, d.Status.Result = nil, v1alpha1.Result{}
	for i := range d.Status.Questions {
		d.Status.Questions[i].Results = d.Status.Results
	}
	return r.Client.Status().Update(ctx, d)
}

// storeResults stores what the agent returned and describes it in d.Status. It returns the ConfigMaps in use.
func (r *DelegationReconciler) storeResults(
	ctx context.Context, p *pass, d *v1alpha1.Delegation, from *outbox.Result,
) ([]string, error) {
	returned := results.Returned{Exchange: &from.Exchange}
	if p.agent.client != nil && from.Task != nil && !d.UsesForeignAgent() { // only its owner may see the URL
		returned.Fetch = p.agent.client.DescribeGetTask(from.Task.ID)
	}
	return r.results().Save(ctx, d, returned)
}

func (r *DelegationReconciler) results() *results.Store {
	return &results.Store{Client: r.Client, Live: r.Live}
}

// release removes the finalizer, after which the API server deletes the object.
func (r *DelegationReconciler) release(ctx context.Context, p *pass, step outbox.Release) error {
	d := p.delegation.DeepCopy()
	if !controllerutil.RemoveFinalizer(d, v1alpha1.DeliveryFinalizer) {
		return nil
	}
	if err := patchWithLock(ctx, r.Client, d, p.delegation); err != nil {
		return err
	}
	if hasOpenTask(d) {
		r.deletePushConfig(ctx, p, d)
	}
	r.emit(d, step.Event)
	return nil
}

// wait ends the pass until a time or an event.
func (r *DelegationReconciler) wait(p *pass, w outbox.Wait) ctrl.Result {
	d := p.delegation
	if isUnusable := p.agent.Problem != nil && !p.agent.Problem.Transient; isUnusable || outbox.IsOver(d) ||
		d.Status.State.Terminal() {
		r.Polls.Forget(d.UID)
	}
	if needsNoPass(d) {
		r.forget(p.name)
	}
	if w.Poll {
		r.Polls.PollAt(d.UID, w.Until)
	}
	result := r.requeueAt(w.Until)
	if recheck := p.agent.recheck; recheck > 0 && (result.RequeueAfter == 0 || result.RequeueAfter > recheck) {
		result.RequeueAfter = recheck
	}
	return result
}

// retryLater ends a pass after an error. A failed write loses what a poll showed, so the task is polled again.
func (r *DelegationReconciler) retryLater(p *pass, err error) (ctrl.Result, error) {
	if p.delegation == nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	r.Polls.PollAt(p.delegation.UID, r.Clock.Now())
	if errors.Is(err, errShutdown) {
		return ctrl.Result{}, nil
	}
	return requeueIfStale(err)
}

// endPass returns the slot in every case, and frees the memory of what the agent returned.
func (r *DelegationReconciler) endPass(p *pass) {
	if !p.isQueued {
		r.Slots.Release(p.name.String())
	}
	if p.memory != nil {
		p.memory.calls.DropPayload()
		p.memory.isSending.Store(false)
	}
}

// requeueAt plans the next pass; none for the zero time. The queue would otherwise keep the low priority of the first
// pass after a start.
func (r *DelegationReconciler) requeueAt(t time.Time) ctrl.Result {
	if t.IsZero() {
		return ctrl.Result{}
	}
	return ctrl.Result{RequeueAfter: max(t.Sub(r.Clock.Now()), time.Millisecond), Priority: new(0)}
}

// remember returns the memory of a Delegation. An object with the same name and another UID gets a new one.
func (r *DelegationReconciler) remember(name types.NamespacedName, uid types.UID) *memory {
	r.mu.Lock()
	defer r.mu.Unlock()
	m := r.memories[name]
	if m != nil && m.uid == uid {
		return m
	}
	if m != nil {
		r.Polls.Forget(m.uid)
	}
	if r.memories == nil {
		r.memories = map[types.NamespacedName]*memory{}
	}
	m = &memory{uid: uid, calls: outbox.Calls{}}
	r.memories[name] = m
	return m
}

func (r *DelegationReconciler) forget(name types.NamespacedName) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if m := r.memories[name]; m != nil {
		r.Polls.Forget(m.uid)
		delete(r.memories, name)
	}
}

// isSending reports whether this process is sending the message of a Delegation, or has yet to write the response.
func (r *DelegationReconciler) isSending(d *v1alpha1.Delegation) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	m := r.memories[client.ObjectKeyFromObject(d)]
	return m != nil && m.uid == d.UID && m.isSending.Load()
}

func (r *DelegationReconciler) setEndCall(m *memory, end context.CancelFunc) {
	r.mu.Lock()
	defer r.mu.Unlock()
	m.endCall = end
}

// endCallAfterDeletion bounds the running call of a deleted Delegation, since no second pass can start meanwhile.
func (r *DelegationReconciler) endCallAfterDeletion(d *v1alpha1.Delegation) {
	if d.DeletionTimestamp == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if m := r.memories[client.ObjectKeyFromObject(d)]; m != nil && m.uid == d.UID && m.endCall != nil {
		time.AfterFunc(deletionPatience, m.endCall)
	}
}

// extendContext returns a context that ends a time after the given one.
func extendContext(ctx context.Context, by time.Duration) (context.Context, context.CancelFunc) {
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(by, cancel) })
	return longer, func() { stop(); cancel() }
}
