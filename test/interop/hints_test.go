// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package interop

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/push"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

const (
	// pause lets polls that are in progress finish before the task is released.
	pause = time.Second
	// unnoticed is how long the end of a task must stay unnoticed without streams and pushes.
	unnoticed = 3 * time.Second
)

// pushFlags returns the flags of a manager that receives push notifications.
func pushFlags(t *testing.T) []string {
	t.Helper()

	key := filepath.Join(t.TempDir(), "key")
	must(t, os.WriteFile(key, bytes.Repeat([]byte("k"), push.KeyBytes), 0o600))

	address := harness.FreeAddress(t)
	return []string{"--push-bind-address=" + address, "--push-url=http://" + address + "/a2a", "--push-key-file=" + key}
}

// byStream expects exactly one stream to report the end of a task.
func byStream(t *testing.T, b *bench) string {
	d := b.releaseAndAwaitEnd(t, streamed, 1)
	requireAnswer(t, d, "42")
	return b.outcome(d)
}

// byPush expects a push to report the end of a task.
func byPush(t *testing.T, b *bench) string {
	d := b.releaseAndAwaitEnd(t, pushed, 0)
	requireAnswer(t, d, "42")
	return b.outcome(d)
}

// releaseAndAwaitEnd releases a task and waits until its Delegation ends. No poll is due, so only a hint can cause that.
func (b *bench) releaseAndAwaitEnd(t *testing.T, suffix string, streams int) *v1alpha1.Delegation {
	t.Helper()

	b.release(t, suffix, streams)

	d := b.awaitEnd("wait" + suffix)
	if n := b.agent.Record(d.Spec.MessageID).Subscribed; n != streams {
		t.Errorf("the agent served %d streams; want %d", n, streams)
	}
	return d
}

// withoutHints is the control for byStream and byPush: without hints the end stays unnoticed.
func withoutHints(t *testing.T, b *bench) string {
	name := b.release(t, silent, 0)
	b.space.Remains(name, unnoticed, "not to be finished", isUnfinished)
	return "not seen"
}

// release sends a message whose task waits, and releases it. It returns the Delegation's name.
func (b *bench) release(t *testing.T, suffix string, streams int) string {
	t.Helper()

	what := "wait" + suffix
	name := b.name(what)
	b.space.Create(b.message(what, suffix, "wait").Build())

	d := b.space.Await(name, "to be bound", hasTask)
	harness.Eventually(t, harness.Patience, "the agent to be asked for a stream", func(context.Context) (bool, string) {
		n := b.agent.Record(d.Spec.MessageID).Subscribed
		return n >= streams, fmt.Sprint(n)
	})

	b.space.Remains(name, pause, "not to be finished", isUnfinished)
	b.agent.Release(d.Status.TaskID)
	return name
}

func isUnfinished(d *v1alpha1.Delegation) bool {
	return !d.Status.Phase.Finished()
}
