// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"github.com/go-logr/logr"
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

const (
	// PushKeySecret is the name of the Secret whose key signs push tokens. The manager's Role refers to it too.
	PushKeySecret = "delegation-operator-push-key"
	// pushKeyEntry is the entry of that Secret that holds the key.
	pushKeyEntry = "key"

	// relayTimeout limits the patch that forwards a push notification to the leader.
	relayTimeout = 10 * time.Second
)

// Pushes turns the agents' push notifications into polls. Every replica receives notifications, but only the leader
// polls. They only reduce latency, since the operator polls tasks anyway.
type Pushes struct {
	// Client reads from the cache.
	Client client.Client
	// Polls schedules the leader's polls.
	Polls *polls.Planner
	// Elected is closed when this process becomes the leader.
	Elected <-chan struct{}

	// relays limits the rate at which a standby replica forwards notifications.
	relays push.Throttle
}

// Trigger implements push.Trigger. It returns push.ErrUnknown if no Delegation has the UID.
func (p *Pushes) Trigger(ctx context.Context, uid types.UID) error {
	d, err := p.findByUID(ctx, uid)
	if err != nil {
		return err
	}
	if record.IsDone(d) {
		return nil
	}

	select {
	case <-p.Elected:
		p.Polls.Hint(uid)
	default:
		log := ctrl.LoggerFrom(ctx).WithValues("namespace", d.Namespace, "delegation", d.Name)
		p.scheduleRelay(log, d.Namespace, uid)
	}
	return nil
}

func (p *Pushes) findByUID(ctx context.Context, uid types.UID) (*v1alpha1.Delegation, error) {
	// Each Delegation has its UID as a key in one of these indexes.
	for _, index := range []string{cache.ByUID, cache.ByMessageID} {
		candidates, err := cache.ListDelegations(ctx, p.Client, metav1.NamespaceAll, index, string(uid))
		if err != nil {
			return nil, err
		}

		for i := range candidates {
			if candidates[i].UID == uid {
				return &candidates[i], nil
			}
		}
	}

	return nil, push.ErrUnknown
}

// scheduleRelay calls relay when the throttle allows it, which may be after the agent's request has ended.
func (p *Pushes) scheduleRelay(log logr.Logger, namespace string, uid types.UID) {
	p.relays.Plan(namespace, uid, func() {
		err := p.relay(uid)
		if client.IgnoreNotFound(err) != nil && !errors.Is(err, push.ErrUnknown) {
			log.Info("can't pass a push notification on to the leader; the next poll replaces it", "error", err.Error())
		}
	})
}

// relay forwards a push notification to the leader by changing an annotation on the Delegation.
func (p *Pushes) relay(uid types.UID) error {
	ctx, cancel := context.WithTimeout(context.Background(), relayTimeout)
	defer cancel()

	d, err := p.findByUID(ctx, uid)
	if err != nil {
		return err
	}
	if record.IsDone(d) {
		return nil
	}

	// The API server rejects a different UID, so the patch can't reach a new Delegation with the same name.
	patch := fmt.Appendf(nil, `{"metadata":{"uid":%q,"annotations":{%q:%q}}}`,
		uid, v1alpha1.HintAnnotation, time.Now().UTC().Format(time.RFC3339Nano))
	target := &v1alpha1.Delegation{ObjectMeta: metav1.ObjectMeta{Namespace: d.Namespace, Name: d.Name}}
	return p.Client.Patch(ctx, target, client.RawPatch(types.MergePatchType, patch))
}

// EnsurePushKey returns the key that signs push tokens, and creates its Secret if that is missing. The Secret is never
// updated, so replicas that start concurrently get the same key, and tokens stay valid across restarts.
func EnsurePushKey(ctx context.Context, c client.Client, namespace string) ([]byte, error) {
	name := client.ObjectKey{Namespace: namespace, Name: PushKeySecret}
	secret := &corev1.Secret{}
	err := c.Get(ctx, name, secret)
	if apierrors.IsNotFound(err) {
		secret, err = createPushKeySecret(ctx, c, name)
	}
	if err != nil {
		return nil, fmt.Errorf("can't read or create Secret %s; allow it, or set --push-key-file: %w", name, err)
	}

	key := secret.Data[pushKeyEntry]
	if len(key) < push.KeyBytes {
		return nil, fmt.Errorf("entry %q of Secret %s: %w: delete the Secret and restart", pushKeyEntry, name, push.ErrKey)
	}
	return key, nil
}

// createPushKeySecret creates the Secret with a random key and reads it back, in case another replica was faster.
func createPushKeySecret(ctx context.Context, c client.Client, name client.ObjectKey) (*corev1.Secret, error) {
	key := make([]byte, push.KeyBytes)
	_, _ = rand.Read(key) // Read never returns an error.

	err := c.Create(ctx, &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: name.Namespace, Name: name.Name},
		Data:       map[string][]byte{pushKeyEntry: key},
	})
	if client.IgnoreAlreadyExists(err) != nil {
		return nil, err
	}

	stored := &corev1.Secret{}
	if err := c.Get(ctx, name, stored); err != nil {
		return nil, err
	}
	return stored, nil
}
