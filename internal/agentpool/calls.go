// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentpool

import (
	"context"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/polls"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/fair"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// TaskCallTimeout bounds a call that sends no message, with all its pages.
const TaskCallTimeout = 30 * time.Second

// TrackTask schedules polls of a Delegation's open task, and opens a stream for the task if the limits allow it. It
// returns the time of the next poll, or zero if the agent can't be called.
func (a *Agent) TrackTask(d *v1alpha1.Delegation) time.Time {
	if a.Client == nil || a.Problem != nil {
		return time.Time{}
	}
	return a.pool.Polls.Track(polls.Task{
		Name: a.delegation, UID: d.UID, ID: d.Status.TaskID, State: d.Status.State, Message: d.Status.StateMessage,
		AgentID: a.UID, Client: a.Client, Rate: a.state.rate, MaxStreams: a.maxInFlight, Updates: a.updates,
		HasStream: a.canStream, RelayedHint: d.Annotations[v1alpha1.HintAnnotation],
		Session: d.Status.Delivery.Session, IsAwaited: a.pool.Places.IsAwaited(d.AgentKey()),
	})
}

// sharedPing is a ping that all Delegations share which were waiting for one when it began.
type sharedPing struct {
	wire.Result
	client *agentclient.Client
	began  time.Time
}

// Ping returns the result of a ping that begins after this call. An agent gets one ping at a time.
func (a *Agent) Ping(ctx context.Context, options agentclient.CallOptions) wire.Result {
	asked := a.pool.Clock.Now()
	select {
	case <-ctx.Done():
		return wire.Result{Outcome: wire.NotSent, Code: wire.CodeTimeout}
	case ping := <-a.state.pings:
		if ping.client != a.Client || !ping.began.After(asked) {
			ping.client, ping.began = a.Client, a.pool.Clock.Now()
			ping.Result = a.Client.With(options).Ping(ctx)
		}
		a.state.pings <- ping
		return ping.Result
	}
}

// SendMessage sends the message of a journalled attempt, with the address for push notifications if there is one. An
// agent that refuses the address has not acted on the message, so it gets the message without, in the same attempt.
// With sendOptions.OnWritten the message isn't kept for that, and the outcome is NotSent.
func (a *Agent) SendMessage(
	ctx context.Context, d *v1alpha1.Delegation, token record.Token, request *a2a.SendMessageRequest,
	callOptions agentclient.CallOptions, sendOptions agentclient.SendOptions,
) wire.Result {
	client := a.Client.With(callOptions)
	offer := a.findPushOffer(d)
	if offer == nil {
		return client.SendMessage(ctx, token, request, sendOptions)
	}

	if sendOptions.OnWritten != nil {
		// This needs a call of its own. The one below keeps request in memory until the agent responds.
		result := client.SendMessage(ctx, token, withPush(request, offer), sendOptions)
		if isPushRefusal(result) {
			a.recordRefusedPush(ctx)
			result.Outcome = wire.NotSent // the next attempt builds the message again
		}
		return result
	}

	result := client.SendMessage(ctx, token, withPush(request, offer), sendOptions)
	if !isPushRefusal(result) {
		return result
	}

	a.recordRefusedPush(ctx)
	return client.SendMessage(ctx, token, request, sendOptions)
}

func isPushRefusal(result wire.Result) bool {
	return result.Outcome == wire.Refused && result.Code == wire.CodePushNotSupported
}

// CreatePushConfig asks for push notifications of a task that was found by a lookup. Nothing depends on the outcome.
func (a *Agent) CreatePushConfig(ctx context.Context, d *v1alpha1.Delegation) {
	a.callAboutPush(ctx, d, func(ctx context.Context, client *agentclient.Client, offer *a2a.PushConfig) {
		if ex := client.CreatePushConfig(ctx, d.Status.TaskID, offer); ex.Code == wire.CodePushNotSupported {
			a.recordRefusedPush(ctx)
		}
	})
}

// DeletePushConfig cancels the push notifications of a task that the operator no longer follows.
func (a *Agent) DeletePushConfig(ctx context.Context, d *v1alpha1.Delegation) {
	a.callAboutPush(ctx, d, func(ctx context.Context, client *agentclient.Client, offer *a2a.PushConfig) {
		_ = client.DeletePushConfig(ctx, d.Status.TaskID, offer.ID) // further pushes do no harm
	})
}

// callAboutPush makes a call if there is a task, an offer and a free slot.
func (a *Agent) callAboutPush(
	ctx context.Context, d *v1alpha1.Delegation, call func(context.Context, *agentclient.Client, *a2a.PushConfig),
) {
	offer := a.findPushOffer(d)
	if offer == nil || d.Status.TaskID == "" {
		return
	}
	defer a.pool.ReleaseSlot(a.delegation)
	ctx, cancel := context.WithTimeout(ctx, TaskCallTimeout)
	defer cancel()
	if a.AcquireSlot(fair.ForPoll, 0) && a.AwaitRate(ctx, fair.ForPoll) == nil {
		call(ctx, a.Client.With(agentclient.CallOptions{Session: d.Status.Delivery.Session}), offer)
	}
}

// findPushOffer returns where the agent may push the changes of a Delegation's task; nil if it isn't asked to.
// A reply asks for none, since only its job follows the task.
func (a *Agent) findPushOffer(d *v1alpha1.Delegation) *a2a.PushConfig {
	if !a.canPush || a.Client == nil || a.pool.Push == nil || d.Spec.Continues != nil {
		return nil
	}
	return a.pool.Push(d.UID)
}

// withPush returns a copy of a message that asks for push notifications. The digest doesn't cover that.
func withPush(request *a2a.SendMessageRequest, offer *a2a.PushConfig) *a2a.SendMessageRequest {
	out, config := *request, ptr.Deref(request.Config, a2a.SendMessageConfig{})
	config.PushConfig, out.Config = offer, &config
	return &out
}

// recordRefusedPush remembers that the agent refuses push notifications, until its RemoteAgent or its card changes.
func (a *Agent) recordRefusedPush(ctx context.Context) {
	a.canPush = false
	a.state.mu.Lock()
	defer a.state.mu.Unlock()
	a.state.noPushVersion = a.version
	log.FromContext(ctx).Info(
		"the agent refuses push notifications; it is asked again when its RemoteAgent or its card changes",
		"agent", a.state.name.String())
}

func (s *agentState) hasRefusedPush(version string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.noPushVersion == version
}
