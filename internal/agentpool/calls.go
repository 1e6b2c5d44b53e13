// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentpool

import (
	"context"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/polls"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/ratelimit"
)

// TaskCallTimeout bounds any call that sends no message, including all pages of a listing.
const TaskCallTimeout = 30 * time.Second

// NewCaller returns a caller whose requests count against the agent's requestsPerMinute.
func (a *Agent) NewCaller(namespace string) *ratelimit.Caller {
	return a.state.limiter.NewCaller(namespace)
}

// TrackTask schedules the polls of a Delegation's task, and opens a stream for it if the limits allow. jobsQueued
// shortens the interval, because other jobs wait for the task to end. replySending lengthens it, because the reply's
// response will show the task. TrackTask returns the time of the next poll, or zero if the agent can't be called.
func (a *Agent) TrackTask(d *v1alpha1.Delegation, jobsQueued, replySending bool) time.Time {
	if a.Client == nil || a.Problem != nil {
		return time.Time{}
	}

	return a.pool.Polls.Track(polls.Task{
		Name:         client.ObjectKeyFromObject(d),
		UID:          d.UID,
		ID:           d.Status.TaskID,
		State:        d.Status.State,
		Message:      d.Status.StateMessage,
		Session:      d.Status.Delivery.Session,
		RelayedHint:  d.Annotations[v1alpha1.HintAnnotation],
		AgentID:      a.UID,
		Client:       a.Client,
		Limiter:      a.state.limiter,
		MaxStreams:   flowcontrol.MaxShortCalls,
		Updates:      a.updates,
		HasStream:    a.canStream,
		JobsQueued:   jobsQueued,
		ReplySending: replySending,

		RequestsPerMinute: a.declaredRate,
		MayPollEagerly:    a.allowsEagerPolls,
	})
}

// OffersPush reports whether the agent is asked for push notifications about a Delegation's task. A reply asks for
// none, because its job follows the task.
func (a *Agent) OffersPush(d *v1alpha1.Delegation) bool {
	available := a.canPush && a.Client != nil && a.pool.Push != nil
	return available && d.Spec.Continues == nil
}

// CreatePushConfig asks for push notifications about an existing task. It requires OffersPush. A failure is ignored,
// because the task is polled anyway.
//
// A2A also lets a message carry the offer. But agents should screen its URL (A2A 1.0, section 13.2), and that refusal
// has no error of its own. Such a message would either fail its job, or have to be repeated without proof.
func (a *Agent) CreatePushConfig(ctx context.Context, d *v1alpha1.Delegation, rateLimit *ratelimit.Caller) {
	caller := a.Client.With(agentclient.CallOptions{Session: d.Status.Delivery.Session, RateLimit: rateLimit})

	result := caller.CreatePushConfig(ctx, d.Status.TaskID, a.pool.Push(d.UID))
	if isPushRefusal(result) {
		a.recordRefusedPush(ctx, result.Code)
	}

	// The agent pushes nothing about what has happened so far.
	a.pool.Polls.Hint(d.UID)
}

// isPushRefusal reports whether the agent would refuse the offer for any other task too. The Python SDK 1.4.1 returns
// InvalidParams for a URL that fails its screening.
func isPushRefusal(result wire.Result) bool {
	return result.Code == wire.CodePushNotSupported || result.Code == wire.CodeInvalidParams
}

// DeletePushConfig stops the push notifications about a task. It requires OffersPush. A failure is ignored, because
// further notifications do no harm.
func (a *Agent) DeletePushConfig(ctx context.Context, d *v1alpha1.Delegation, rateLimit *ratelimit.Caller) {
	caller := a.Client.With(agentclient.CallOptions{Session: d.Status.Delivery.Session, RateLimit: rateLimit})
	caller.DeletePushConfig(ctx, d.Status.TaskID, a.pool.Push(d.UID).ID)
}

// recordRefusedPush remembers that the agent refuses push notifications, until its RemoteAgent or its card changes.
func (a *Agent) recordRefusedPush(ctx context.Context, code wire.Code) {
	log.FromContext(ctx).Info(
		"the agent refuses push notifications; it is asked again when its RemoteAgent or its card changes",
		"agent", a.state.name.String(), "code", code)

	a.state.mu.Lock()
	defer a.state.mu.Unlock()

	a.canPush = false
	a.state.pushRefusedAt = a.revision
}

func (s *agentState) hasRefusedPush(revision string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	return s.pushRefusedAt == revision
}
