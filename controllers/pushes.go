// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

import (
	"context"
	"crypto/rand"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/util/retry"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/polls"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/push"
)

// This file receives push notifications. Nothing depends on them: tasks are polled anyway.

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
