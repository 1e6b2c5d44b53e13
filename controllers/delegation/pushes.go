// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/polls"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/push"
	"github.com/delegation-dev/delegation-operator/internal/kube/cache"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file handles the push notifications of agents. They only speed things up: the operator polls tasks anyway.

// relayTimeout limits the patch that forwards a push notification to the leader.
const relayTimeout = 10 * time.Second

// Pushes turns push notifications into polls. Every replica receives pushes, but only the leader polls.
type Pushes struct {
	// Client reads from the cache.
	Client client.Client
	Polls  *polls.Planner
	// Elected is closed when this process becomes the leader.
	Elected <-chan struct{}

	relays push.Throttle
}

// Trigger implements push.Trigger.
func (p *Pushes) Trigger(ctx context.Context, uid types.UID) error {
	d, err := p.findByUID(ctx, uid)
	if err != nil || record.IsDone(d) {
		return err
	}
	select {
	case <-p.Elected:
		p.Polls.Hint(uid)
	default:
		log := ctrl.LoggerFrom(ctx).WithValues("namespace", d.Namespace, "delegation", d.Name)
		p.relays.Plan(d.Namespace, uid, func() { //nolint:contextcheck // the write outlives the request
			if err := p.relay(uid); client.IgnoreNotFound(err) != nil && !errors.Is(err, push.ErrUnknown) {
				log.Info("can't pass a push notification on to the leader; the next poll replaces it", "error", err.Error())
			}
		})
	}
	return nil
}

func (p *Pushes) findByUID(ctx context.Context, uid types.UID) (*v1alpha1.Delegation, error) {
	for _, field := range []string{cache.ByUID, cache.ByMessageID} { // each Delegation has its UID in one of them
		listed, err := cache.ListDelegations(ctx, p.Client, metav1.NamespaceAll, field, string(uid))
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

// relay forwards a push notification to the leader, by changing an annotation of the Delegation.
func (p *Pushes) relay(uid types.UID) error {
	ctx, cancel := context.WithTimeout(context.Background(), relayTimeout)
	defer cancel()
	d, err := p.findByUID(ctx, uid)
	if err != nil || record.IsDone(d) {
		return err
	}
	// The API server refuses another UID, so the patch can't reach a new Delegation with the same name.
	patch := fmt.Appendf(nil, `{"metadata":{"uid":%q,"annotations":{%q:%q}}}`,
		uid, v1alpha1.HintAnnotation, time.Now().UTC().Format(time.RFC3339Nano))
	target := &v1alpha1.Delegation{ObjectMeta: metav1.ObjectMeta{Namespace: d.Namespace, Name: d.Name}}
	return p.Client.Patch(ctx, target, client.RawPatch(types.MergePatchType, patch))
}

// PushKeySecret names the Secret with the key of the push tokens. The manager's Role names it too.
const PushKeySecret = "delegation-operator-push-key"

// EnsurePushKey returns the key that signs push tokens, and creates its Secret if that is missing. The Secret is never
// updated, so replicas that start concurrently get the same key, and tokens stay valid across restarts.
func EnsurePushKey(ctx context.Context, c client.Client, namespace string) ([]byte, error) {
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
