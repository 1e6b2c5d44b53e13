// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

import (
	"context"
	"crypto/rand"
	"fmt"

	"github.com/a2aproject/a2a-go/v2/a2a"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/retry"
	"k8s.io/utils/ptr"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent/wire"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/polls"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/push"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
)

// This file asks agents for push notifications, and receives them. Nothing depends on either: tasks are polled anyway.

// offerPush returns where the agent may push the changes of a Delegation's task; nil if it isn't asked to.
// A reply asks for none, since only its job follows the task.
func (r *DelegationReconciler) offerPush(p *pass, d *v1alpha1.Delegation) *a2a.PushConfig {
	if r.Push == nil || !p.agent.pushes || p.agent.client == nil || d.Spec.Continues != nil {
		return nil
	}
	return r.Push(d.UID)
}

// withPush returns a copy of a message that asks for push notifications. The digest doesn't cover that.
func withPush(request *a2a.SendMessageRequest, offer *a2a.PushConfig) *a2a.SendMessageRequest {
	out, config := *request, ptr.Deref(request.Config, a2a.SendMessageConfig{})
	config.PushConfig, out.Config = offer, &config
	return &out
}

// noteNoPush remembers that an agent refuses push notifications, until its RemoteAgent or its card changes.
func (a *Agents) noteNoPush(p *pass) {
	a.noPush.Store(p.agent.id, p.agent.version)
	p.agent.pushes = false
	name := p.delegation.AgentKey()
	ctrl.Log.Info("the agent refuses push notifications; it is asked again when its RemoteAgent or its card changes",
		"namespace", name.Namespace, "remoteAgent", name.Name)
}

// configurePush asks for push notifications of a task that was found by a lookup, and cancels those of a task that
// has ended.
func (r *DelegationReconciler) configurePush(ctx context.Context, p *pass, old, d *v1alpha1.Delegation) {
	was, is := &old.Status, &d.Status
	switch {
	case was.Phase.Finished(), was.State.Terminal():
	case is.Phase.Finished(), is.State.Terminal():
		r.deletePushConfig(ctx, p, d)
	case was.TaskID == "" && is.RecoveredBy == v1alpha1.RecoveredByLookup:
		r.callAboutPush(ctx, p, d, func(ctx context.Context, offer *a2a.PushConfig) {
			if ex := p.agent.client.CreatePushConfig(ctx, is.TaskID, offer); ex.Code == wire.CodePushNotSupported {
				r.Agents.noteNoPush(p)
			}
		})
	}
}

func (r *DelegationReconciler) deletePushConfig(ctx context.Context, p *pass, d *v1alpha1.Delegation) {
	r.callAboutPush(ctx, p, d, func(ctx context.Context, offer *a2a.PushConfig) {
		_ = p.agent.client.DeletePushConfig(ctx, d.Status.TaskID, offer.ID) // further pushes do no harm
	})
}

// callAboutPush makes a call if there is a task, an offer and a free slot.
func (r *DelegationReconciler) callAboutPush(
	ctx context.Context, p *pass, d *v1alpha1.Delegation, call func(context.Context, *a2a.PushConfig),
) {
	offer := r.offerPush(p, d)
	if offer == nil || d.Status.TaskID == "" || !r.acquireSlot(p, outbox.Call{}) {
		return
	}
	defer r.Slots.Release(p.name.String())
	ctx, cancel := context.WithTimeout(ctx, taskCallTimeout)
	defer cancel()
	if r.Slots.AwaitPace(ctx, p.agent.id, p.agent.limits) == nil {
		call(ctx, offer)
	}
}

// Pushes turns push notifications into polls. Every replica receives pushes, but only the leader polls.
type Pushes struct {
	// Client reads from the cache; Live reads from the API server.
	Client client.Client
	Live   client.Reader
	Polls  *polls.Planner
	// Elected is closed when this process leads.
	Elected <-chan struct{}
	// AllowRelay limits the writes that pass pushes on to the leader.
	AllowRelay push.Limiter
}

// Trigger implements push.Trigger.
func (p *Pushes) Trigger(ctx context.Context, uid types.UID, e push.Event) error {
	d, err := p.findByUID(ctx, uid)
	if err != nil || needsNoAgent(d) {
		return err
	}
	select {
	case <-p.Elected:
		p.Polls.Hint(uid)
		return nil
	default:
		return p.relay(ctx, d, e)
	}
}

func (p *Pushes) findByUID(ctx context.Context, uid types.UID) (*v1alpha1.Delegation, error) {
	for _, field := range []string{byUID, byMessageID} { // each Delegation has its UID in one of them
		listed, err := listCached(ctx, p.Client, metav1.NamespaceAll, field, string(uid))
		if err != nil {
			return nil, err
		}
		for i := range listed {
			if listed[i].UID == uid {
				return &listed[i], nil
			}
		}
	}
	return nil, push.ErrUnknown
}

// relay passes an event with news on to the leader, through an annotation.
func (p *Pushes) relay(ctx context.Context, cached *v1alpha1.Delegation, e push.Event) error {
	if e.Mark(cached) == "" {
		return nil
	}
	if !p.AllowRelay(cached.UID) {
		return push.ErrLimited
	}
	// The cache may be behind, and two replicas may get the same push. Then one of the two writes conflicts.
	err := retry.RetryOnConflict(retry.DefaultBackoff, func() error {
		d := &v1alpha1.Delegation{}
		if err := p.Live.Get(ctx, client.ObjectKeyFromObject(cached), d); err != nil {
			return err
		}
		mark := e.Mark(d)
		if d.UID != cached.UID || mark == "" {
			return nil
		}
		hinted := d.DeepCopy()
		metav1.SetMetaDataAnnotation(&hinted.ObjectMeta, v1alpha1.HintAnnotation, mark)
		return patchWithLock(ctx, p.Client, hinted, d)
	})
	if apierrors.IsNotFound(err) {
		return push.ErrUnknown
	}
	return err
}

// PushKeySecret names the Secret with the key of the push tokens. The manager's Role names it too.
const PushKeySecret = "delegation-operator-push-key"

// PushKey reads the key of the push tokens, and creates its Secret if it is missing. The Secret is never updated. So
// replicas that start concurrently get the same key, and tokens stay valid across restarts.
func PushKey(ctx context.Context, c client.Client, namespace string) ([]byte, error) {
	secret := &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: PushKeySecret}}
	name := client.ObjectKeyFromObject(secret)
	err := c.Get(ctx, name, secret)
	if apierrors.IsNotFound(err) {
		key := make([]byte, push.KeyBytes)
		_, _ = rand.Read(key) // it never fails
		err = c.Create(ctx, &corev1.Secret{ObjectMeta: secret.ObjectMeta, Data: map[string][]byte{"key": key}})
		if client.IgnoreAlreadyExists(err) == nil {
			err = c.Get(ctx, name, secret)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("can't read or create Secret %s; allow it, or set --push-key-file: %w", name, err)
	}
	if len(secret.Data["key"]) < push.KeyBytes {
		return nil, fmt.Errorf(`entry "key" of Secret %s: %w: delete the Secret and restart`, name, push.ErrKey)
	}
	return secret.Data["key"], nil
}
