// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/events"
	"k8s.io/utils/clock"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent"
	"github.com/delegation-dev/delegation-operator/internal/metrics"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/push"
	"github.com/delegation-dev/delegation-operator/internal/results"
	"github.com/delegation-dev/delegation-operator/internal/tracing"
)

const (
	// maxAge is how old the state may be that a message is sent on. A call or the wait for one may take long.
	maxAge = time.Second
	// maxSteps ends a pass whose steps undo each other. An ordinary one has about four.
	maxSteps = 20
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

// DelegationReconciler delivers the messages of Delegations and follows their tasks.
type DelegationReconciler struct {
	// Client reads from the cache, and waits until the cache shows this process's own writes.
	Client client.Client
	// Live reads from the API server: Secrets and ConfigMaps aren't cached.
	Live     client.Reader
	Recorder events.EventRecorder
	Clock    clock.PassiveClock
	// Self names this process. Every start of a process has its own name.
	Self   string
	Agents *Agents
	Slots  *Slots
	Polls  *Polls
	// Push is where agents push the changes of tasks; nil if nothing takes their pushes.
	Push push.Offer
	// Tracer is nil without tracing.
	Tracer *tracing.Tracer

	// enqueueContact has writeContact called for a RemoteAgent after a time.
	enqueueContact func(name types.NamespacedName, after time.Duration)

	mu       sync.Mutex
	memories map[types.NamespacedName]*memory
	contacts map[types.NamespacedName]*contact
}

// memory is what this process keeps of a Delegation between passes. After a restart the journal takes its place.
type memory struct {
	uid   types.UID
	calls outbox.Calls
	// lastNews is when this process last wrote news of the task.
	lastNews time.Time
	// hint is the latest annotation of another replica that was followed.
	hint string
	// endCall ends the call that is out; nil for none.
	endCall context.CancelFunc
	// waitsFor is the agent that the last call didn't reach. isWoken says that it has responded to another call since.
	waitsFor *contact
	isWoken  bool
}

// hasResponse reports whether the response to a message, or the outcome of the attempt, isn't written yet.
func (m *memory) hasResponse() bool {
	r := m.calls[outbox.CallKey{Operation: outbox.SendMessage}]
	return r != nil && r.Reason != v1alpha1.ReasonJournalWriteFailed
}

// pass is what one Reconcile knows.
type pass struct {
	// loaded is when this was read.
	loaded     time.Time
	delegation *v1alpha1.Delegation
	// isStripped says that delegation is the cache's stripped copy. It may be patched, but not updated.
	isStripped bool
	agent      agentView
	related    outbox.Related
	// body and request are the message as it would be sent now. They aren't needed for an accepted message.
	body    outbox.Body
	request *a2a.SendMessageRequest
	memory  *memory
}

func (p *pass) name() types.NamespacedName { return client.ObjectKeyFromObject(p.delegation) }

// Reconcile takes one step after the other until the Delegation has to wait. Calls to agents are steps too.
func (r *DelegationReconciler) Reconcile(ctx context.Context, req ctrl.Request) (ctrl.Result, error) {
	// After a shutdown began, no step begins a call. Calls in progress may end, and after that their outcomes are written.
	managerCtx := ctx
	callCtx, cancelCall := extendContext(managerCtx, CallShutdownTimeout)
	defer cancelCall()
	ctx, cancel := extendContext(managerCtx, WriteShutdownTimeout)
	defer cancel()
	waitsForSlot := false
	defer func() {
		if !waitsForSlot {
			r.Slots.Release(req.String())
		}
	}()

	p, err := r.load(ctx, req.NamespacedName)
	if p == nil || err != nil {
		return ctrl.Result{}, err
	}
	defer p.memory.calls.DropPayload()
	pause, hasTurn := minWriteRetry, false
	for steps := 0; steps < maxSteps; steps++ {
		switch step := outbox.Next(r.state(p)).(type) {
		case outbox.Call:
			if !r.acquireSlot(p, step) {
				waitsForSlot = true
				return r.requeueAt(step.Until), nil
			}
			if !hasTurn && r.Slots.AwaitPace(managerCtx, p.agent.id, p.agent.limits) != nil {
				return ctrl.Result{}, nil // the manager stops, and the next one makes the call
			}
			hasTurn = true
			switch now := r.Clock.Now(); {
			case !step.Until.IsZero() && !now.Before(step.Until): // it is too late for the call
			case step.Operation == outbox.SendMessage && now.Sub(p.loaded) > maxAge: // the messageId may be taken by now
				if p, err = r.load(ctx, req.NamespacedName); p == nil || err != nil {
					return ctrl.Result{}, err
				}
			default:
				err, hasTurn = r.call(callCtx, p, step), false
			}
		case outbox.Update:
			err = r.update(ctx, p, step)
		case outbox.Claim:
			err = r.claim(ctx, p, step)
		case outbox.Release:
			return r.releaseIfRecorded(ctx, p, step)
		case outbox.Delete:
			return r.deleteAfterTries(ctx, p)
		case outbox.Wait:
			return r.wait(p, step), nil
		}
		if err == nil {
			continue
		}
		if !p.memory.hasResponse() {
			return r.endPass(p, err)
		}
		// Only this pass has the agent's complete response. It reads and decides again until that is written.
		if p, err = r.reload(ctx, p, err, pause); p == nil || err != nil {
			return ctrl.Result{}, err
		}
		steps, pause = 0, min(2*pause, maxWriteRetry)
	}
	return ctrl.Result{}, fmt.Errorf("stopped after %d steps without a Wait: please report this as a bug", maxSteps)
}

// extendContext returns a context that ends a time after the given one.
func extendContext(ctx context.Context, by time.Duration) (context.Context, context.CancelFunc) {
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(by, cancel) })
	return longer, func() { stop(); cancel() }
}

// load reads all that decisions about a Delegation need. It returns nil if the Delegation doesn't exist.
func (r *DelegationReconciler) load(ctx context.Context, name types.NamespacedName) (*pass, error) {
	d, loaded := &v1alpha1.Delegation{}, r.Clock.Now()
	if err := r.Client.Get(ctx, name, d); err != nil {
		if apierrors.IsNotFound(err) {
			r.forget(name)
		}
		return nil, client.IgnoreNotFound(err)
	}
	p := &pass{loaded: loaded, delegation: d, memory: r.remember(name, d.UID)}
	if p.isStripped = needsNoAgent(d); p.isStripped {
		return p, nil
	}
	var err error
	if p.agent, err = r.Agents.view(ctx, d); err != nil {
		return nil, err
	}
	if p.related, err = r.relate(ctx, d, p.agent.Endpoint); err != nil {
		return nil, err
	}
	if d.Status.TaskID == "" {
		err = r.buildMessage(ctx, p)
	}
	return p, err
}

// reload loads a Delegation again after a failed write and a pause.
func (r *DelegationReconciler) reload(ctx context.Context, p *pass, cause error, pause time.Duration) (*pass, error) {
	if !apierrors.IsConflict(cause) && !errors.Is(cause, results.ErrWait) {
		loggerOf(p.delegation).Info("the outcome of an attempt can't be written; it is tried again", "error", cause.Error())
	}
	for {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return nil, fmt.Errorf("the outcome of an attempt was not written, and is recovered after the next start: %w", cause)
		}
		next, err := r.load(ctx, p.name())
		if err == nil {
			return next, nil
		}
		cause, pause = err, min(2*pause, maxWriteRetry)
	}
}

// state returns what the next decision is made on.
func (r *DelegationReconciler) state(p *pass) outbox.State {
	nextPoll := r.trackTask(p) // before Now is read, since a poll that is wanted immediately has the present time
	return outbox.State{
		Now: r.Clock.Now(), Self: r.Self, Delegation: p.delegation, Agent: p.agent.Agent, Related: p.related, Body: p.body,
		Calls: p.memory.calls, NextPoll: nextPoll, LastNews: p.memory.lastNews, IsAgentBack: r.isWoken(p.memory),
	}
}

// trackTask has an open task polled from now on and returns when to do it next; zero if there is none.
func (r *DelegationReconciler) trackTask(p *pass) time.Time {
	status := &p.delegation.Status
	if status.TaskID == "" || outbox.IsOver(status) || p.agent.client == nil {
		return time.Time{}
	}
	task := TaskToPoll{
		Name: p.name(), UID: p.delegation.UID, ID: status.TaskID, State: status.State, AgentID: p.agent.id,
		Client: p.agent.client, Limits: p.agent.limits, Updates: p.agent.updates, HasStream: p.agent.streams,
	}
	if status.StateTimestamp != nil {
		task.Timestamp = status.StateTimestamp.Time
	}
	if hint := p.delegation.Annotations[v1alpha1.HintAnnotation]; hint != "" && hint != p.memory.hint {
		p.memory.hint = hint
		r.Polls.Hint(p.delegation.UID)
	}
	return r.Polls.Track(task)
}

// acquireSlot reports whether the call may be made now. If not, the Delegation is woken up when it may.
func (r *DelegationReconciler) acquireSlot(p *pass, c outbox.Call) bool {
	name, priority := p.name(), SlotForMessage
	switch {
	case c.Operation == outbox.CancelTask:
		priority = SlotForCancel
	case p.delegation.Status.TaskID != "":
		priority = SlotForPoll
	}
	return r.Slots.Acquire(SlotRequest{
		Holder: name.String(), Namespace: name.Namespace, Agent: p.agent.id, Limits: p.agent.limits, Priority: priority,
		Wake: func() { r.Polls.Enqueue(name, 0) },
	})
}

// call makes a call to the agent and keeps its result for the next decision.
func (r *DelegationReconciler) call(ctx context.Context, p *pass, c outbox.Call) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r.setEndCall(p.memory, cancel)
	defer r.setEndCall(p.memory, nil)
	result := &outbox.Result{Started: r.Clock.Now(), Credentials: p.agent.Credentials}
	if c.Operation == outbox.SendMessage {
		if err := r.send(ctx, p, c, result); err != nil {
			return err
		}
	} else {
		r.callAboutTask(ctx, p, c, result)
	}
	p.memory.calls.Add(c.Key(), result, r.Clock.Now())
	r.recordContact(p, result)
	logCall(p.delegation, result)
	return nil
}

// callAboutTask makes a call that sends no message. It may be repeated at will.
func (r *DelegationReconciler) callAboutTask(ctx context.Context, p *pass, c outbox.Call, result *outbox.Result) {
	ctx, cancel := context.WithTimeout(ctx, taskCallTimeout)
	defer cancel()
	ctx, end := r.Tracer.Call(ctx, p.delegation, c.Operation, 0)
	defer func() { end(result.Exchange) }()
	record := outbox.RecordTask(p.delegation, p.related)
	switch c.Operation {
	case outbox.ListTasks:
		result.Exchange = p.agent.client.FindTask(ctx, c.Query)
	case outbox.CancelTask:
		// The agent may have given the id to another task, so a poll has to show the right one first.
		if result.Exchange = record.Check(p.agent.client.GetTask(ctx, c.TaskID)); result.Outcome == outbox.Accepted {
			result.Exchange = record.Check(p.agent.client.CancelTask(ctx, c.TaskID))
		}
	default:
		result.Exchange = record.Check(p.agent.client.GetTask(ctx, c.TaskID))
		r.Polls.Polled(p.delegation.UID, result.Started, result.Exchange)
	}
}

// send writes an attempt into the journal and then sends the message. After a write conflict it sends nothing.
func (r *DelegationReconciler) send(ctx context.Context, p *pass, c outbox.Call, result *outbox.Result) error {
	result.Attempt = c.Attempt
	result.Attempt.Started = r.Clock.Now().UTC()
	result.Attempt.Deadline = result.Attempt.Started.Add(c.Timeout)
	d, token, err := r.writeJournal(ctx, p.delegation, c.Envelope, result.Attempt)
	switch {
	case apierrors.IsConflict(err), apierrors.IsNotFound(err):
		return err
	case err != nil: // the API server may have written it, but this process sends nothing
		detail := agent.CleanLine(err.Error())
		result.Exchange = outbox.Exchange{Outcome: outbox.NotSent, Reason: v1alpha1.ReasonJournalWriteFailed, Detail: detail}
		return nil
	}
	p.delegation = d
	traced, end := r.Tracer.Call(ctx, d, outbox.SendMessage, c.Attempt.Number)
	result.Exchange = r.sendMessage(traced, p, token)
	end(result.Exchange)
	r.verifyResponse(ctx, p, c, result)
	metrics.CountAttempt(d.AgentKey(), result.Outcome)
	return nil
}

// writeJournal writes the attempt and the message's ids, with the resourceVersion that was decided on. It returns the
// Delegation as it is now, and the right to send the attempt.
func (r *DelegationReconciler) writeJournal(
	ctx context.Context, read *v1alpha1.Delegation, to outbox.Envelope, attempt outbox.Attempt,
) (*v1alpha1.Delegation, outbox.Token, error) {
	d := read.DeepCopy()
	d.Spec.MessageID, d.Spec.ContextID, d.Spec.Attempted = to.MessageID, to.ContextID, true
	controllerutil.AddFinalizer(d, v1alpha1.DeliveryFinalizer)
	if err := outbox.WriteJournal(d, attempt); err != nil {
		return nil, outbox.Token{}, err
	}
	root := r.Tracer.StartTrace(ctx, d)
	if err := patchWithLock(ctx, r.Client, d, read); err != nil {
		return nil, outbox.Token{}, err
	}
	root.End()
	token, err := outbox.Fence(d, read.ResourceVersion, attempt)
	return d, token, err
}

// sendMessage sends the message of a journalled attempt, with the address for push notifications if there is one. An
// agent that refuses the address has not acted on the message, so it gets the message without, in the same attempt.
func (r *DelegationReconciler) sendMessage(ctx context.Context, p *pass, token outbox.Token) outbox.Exchange {
	if offer := r.offerPush(p); offer != nil {
		ex := p.agent.client.SendMessage(ctx, token, withPush(p.request, offer))
		if ex.Outcome != outbox.Refused || ex.Reason != v1alpha1.ReasonPushNotSupported {
			return ex
		}
		r.Agents.noteNoPush(p)
	}
	return p.agent.client.SendMessage(ctx, token, p.request)
}

// verifyResponse adds what only another call can tell: the state of the task that refused a reply, or extra tasks of an
// agent that promised to deduplicate. If a crash prevents it, no bound task is lost.
func (r *DelegationReconciler) verifyResponse(ctx context.Context, p *pass, c outbox.Call, result *outbox.Result) {
	ctx, cancel := context.WithTimeout(ctx, taskCallTimeout)
	defer cancel()
	to := c.Envelope
	isAcceptedCopy := c.Attempt.Number > 1 && result.Outcome == outbox.Accepted && result.Task != nil
	switch {
	case result.Outcome == outbox.Refused && to.TaskID != "":
		result.Task = outbox.RecordTask(p.delegation, p.related).Check(p.agent.client.GetTask(ctx, to.TaskID)).Task
	case p.agent.Deduplicates && isAcceptedCopy && to.TaskID == "" && to.ContextID != "":
		query := outbox.Query{MessageID: to.MessageID, ContextID: to.ContextID}
		if found := p.agent.client.FindTask(ctx, query); found.Task != nil {
			result.Others = append(found.Others, found.Task.ID)
		}
	}
}

// update stores results, writes the status once, and then emits events and metrics.
func (r *DelegationReconciler) update(ctx context.Context, p *pass, u outbox.Update) error {
	r.Slots.Release(p.name().String()) // a write needs no slot at the agent
	if p.isStripped {
		full, err := r.getUncached(ctx, p.delegation)
		if err == nil {
			p.delegation, p.isStripped = full, false
		}
		return err // the next step is decided on the full object
	}
	old, d := p.delegation, p.delegation.DeepCopy()
	if u.AddsFinalizer {
		controllerutil.AddFinalizer(d, v1alpha1.DeliveryFinalizer)
		if err := patchWithLock(ctx, r.Client, d, old); err != nil {
			return err
		}
	}
	d.Status = u.Status
	var stored []string
	if u.Returned != nil {
		var err error
		if stored, err = r.storeResults(ctx, p, d, u.Returned); err != nil {
			return err
		}
	}
	if err := r.writeStatus(ctx, d); err != nil {
		return err
	}
	if u.Returned != nil {
		r.results().Prune(ctx, d, stored)
	}
	p.delegation = d
	if u.WritesOutcome {
		delete(p.memory.calls, outbox.CallKey{Operation: outbox.SendMessage})
	}
	if d.Status.State != old.Status.State || d.Status.StateMessage != old.Status.StateMessage {
		p.memory.lastNews = r.Clock.Now()
	}
	if root := p.related.Root; root != nil && d.Status.Phase.Finished() && !outbox.IsOver(&root.Status) {
		r.Polls.Hint(root.UID) // the reply may have ended the task, or found another question
	}
	r.announce(p, old, u.Event)
	r.configurePush(ctx, p, old)
	needsAgent := needsNoAgent(old) && !needsNoAgent(d) // another task of the message was found, and has to be canceled
	isBound := old.Status.TaskID == "" && d.Status.TaskID != ""
	var err error
	if needsAgent {
		if p.agent, err = r.Agents.view(ctx, d); err != nil {
			return err
		}
	}
	if needsAgent || isBound {
		p.related, err = r.relate(ctx, d, p.agent.Endpoint)
	}
	return err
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
	d.Status.Questions, d.Status.TaskMetadata = nil, nil
	return r.Client.Status().Update(ctx, d)
}

// storeResults stores what the agent returned and describes it in d.Status. It returns the ConfigMaps in use.
func (r *DelegationReconciler) storeResults(
	ctx context.Context, p *pass, d *v1alpha1.Delegation, from *outbox.Result,
) ([]string, error) {
	returned := results.Returned{Exchange: &from.Exchange, At: from.At, Now: r.Clock.Now()}
	if p.agent.client != nil && from.Task != nil && !d.UsesForeignAgent() { // only its owner may see the URL
		returned.Fetch = p.agent.client.DescribeGetTask(from.Task.ID)
	}
	if d.Spec.Continues != nil && from.Task != nil {
		returned.Maker = p.related.Root
	}
	stored, err := r.results().Save(ctx, d, returned)
	if errors.Is(err, results.ErrWait) {
		r.Polls.Hint(returned.Maker.UID)
	}
	return stored, err
}

func (r *DelegationReconciler) results() *results.Store {
	return &results.Store{Client: r.Client, Live: r.Live}
}

// claim writes a reply's claim into the status of the Delegation that asks. Of two concurrent claims one conflicts.
func (r *DelegationReconciler) claim(ctx context.Context, p *pass, c outbox.Claim) error {
	root, err := r.getUncached(ctx, c.Root)
	if err != nil {
		return err
	}
	root.Status.AnsweredBy = &c.Claim
	if n := len(root.Status.Questions); n > 0 {
		root.Status.Questions[n-1].AnsweredBy = &c.Claim
	}
	if err := r.Client.Status().Update(ctx, root); err != nil {
		return err
	}
	p.related.Root, p.related.Replier = root, p.delegation
	return nil
}

// getUncached returns a Delegation that may be written. The cache holds a stripped copy of a finished one, and updating
// from it would erase fields. The error is a conflict if the Delegation has changed since it was cached.
func (r *DelegationReconciler) getUncached(
	ctx context.Context, cached *v1alpha1.Delegation,
) (*v1alpha1.Delegation, error) {
	if !needsNoAgent(cached) {
		return cached.DeepCopy(), nil
	}
	d := &v1alpha1.Delegation{}
	if err := r.Live.Get(ctx, client.ObjectKeyFromObject(cached), d); err != nil {
		return nil, err
	}
	if d.UID != cached.UID || d.ResourceVersion != cached.ResourceVersion {
		resource := v1alpha1.GroupVersion.WithResource("delegations").GroupResource()
		return nil, apierrors.NewConflict(resource, d.Name, errors.New("the object has changed"))
	}
	return d, nil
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
	if !d.Status.Phase.Finished() {
		r.deletePushConfig(ctx, p)
	}
	r.emit(d, step.Event)
	return nil
}

// delete deletes a Delegation whose time to live is over, unless it was edited since.
func (r *DelegationReconciler) delete(ctx context.Context, p *pass) error {
	d := p.delegation
	return r.Client.Delete(ctx, d, client.Preconditions{UID: &d.UID, ResourceVersion: &d.ResourceVersion})
}

// patchWithLock writes the differences between an object and the version that was read, except the status. It conflicts
// if somebody else has written the object since.
//
// An Update would write every field in this program's spelling, such as 24h0m0s for a user's 24h, and take the fields
// from the manager that applied the manifest.
func patchWithLock(ctx context.Context, c client.Client, object, read client.Object) error {
	return c.Patch(ctx, object, client.MergeFromWithOptions(read, client.MergeFromWithOptimisticLock{}))
}

// wait ends the pass until a time or an event.
func (r *DelegationReconciler) wait(p *pass, w outbox.Wait) ctrl.Result {
	d := p.delegation
	if isUnusable := p.agent.Problem != nil && !p.agent.Problem.Transient; isUnusable || outbox.IsOver(&d.Status) {
		r.Polls.Forget(d.UID)
	}
	if needsNoPass(d) {
		r.forget(p.name())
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

// endPass ends a pass after a write. A failed write loses what a poll showed, so the task is polled again.
func (r *DelegationReconciler) endPass(p *pass, err error) (ctrl.Result, error) {
	if err != nil {
		r.Polls.PollAt(p.delegation.UID, r.Clock.Now())
	}
	switch {
	case apierrors.IsNotFound(err):
		return ctrl.Result{}, nil
	case apierrors.IsConflict(err):
		return ctrl.Result{RequeueAfter: conflictRetry, Priority: new(0)}, nil
	case errors.Is(err, results.ErrWait):
		return ctrl.Result{RequeueAfter: time.Second, Priority: new(0)}, nil
	}
	return ctrl.Result{}, err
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
		r.memories, r.contacts = map[types.NamespacedName]*memory{}, map[types.NamespacedName]*contact{}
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
