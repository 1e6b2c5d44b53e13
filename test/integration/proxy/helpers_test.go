// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

//go:build linux

package proxy

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/need"
	"github.com/delegation-dev/delegation-operator/test/util/postgres"
)

const (
	// lease has to survive the pauses of a busy machine. After a crash, a test waits for it and for consistencyDelay.
	lease            = 3 * time.Second
	consistencyDelay = 2 * time.Second
)

// authoritativeFlags configure a proxy whose agent lists all of its tasks.
func authoritativeFlags(store string) []string {
	return []string{"--store", store, "--lookup=authoritative", "--consistency-delay", consistencyDelay.String(), "--lease", lease.String()}
}

// sqliteStore returns the --store of an empty SQLite database.
func sqliteStore(t *testing.T) string {
	t.Helper()
	return "sqlite:" + filepath.Join(t.TempDir(), "messages.db")
}

// postgresStore returns the --store of an empty PostgreSQL database.
func postgresStore(t *testing.T) string {
	t.Helper()

	if postgresServer == nil {
		need.Installed(t, postgres.ErrMissing)
	}
	return postgresServer.Database(t)
}

// writePrincipalKey returns a file for --principal-key-file.
func writePrincipalKey(t *testing.T) string {
	t.Helper()

	file := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(file, []byte(strings.Repeat("k", 32)), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// wantOnlyTask checks that the agent created one task for a message, and that it is the one that the client got.
func wantOnlyTask(t *testing.T, agent *harness.Agent, messageID, taskID string) {
	t.Helper()

	record := agent.Record(messageID)
	if record.Accepted != 1 || !slices.Equal(record.TaskIDs, []string{taskID}) {
		t.Errorf("%s; want only task %q, which the client got", record, taskID)
	}
	if record.Bodies != 1 {
		t.Errorf("%s; want one body", record)
	}
}

// supervisedProxy is a proxy that restarts at the same address after it was killed.
type supervisedProxy struct {
	t        *testing.T
	address  string
	upstream string
	flags    []string

	// mu guards process, which a relay kills from its own goroutine.
	mu      sync.Mutex
	process *harness.DedupProxy
}

// startSupervisedProxy starts a proxy with authoritativeFlags, which the given flags override.
func startSupervisedProxy(t *testing.T, upstream, store string, flags ...string) *supervisedProxy {
	t.Helper()

	address := harness.FreeAddress(t)
	proxy := &supervisedProxy{
		t:        t,
		address:  address,
		upstream: upstream,
		flags:    slices.Concat([]string{"--listen", address}, authoritativeFlags(store), flags),
	}
	proxy.ensureRunning()
	return proxy
}

func (p *supervisedProxy) ensureRunning() {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.process == nil || !p.process.Running() {
		p.process = harness.StartDedupProxy(p.t, p.upstream, p.flags...)
	}
}

func (p *supervisedProxy) kill() {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.process.Kill()
}

// sendUntilFinal repeats a message until it gets a task or an error that isn't retryable.
func (p *supervisedProxy) sendUntilFinal(op operation, messageID string) result {
	p.t.Helper()

	var last result
	harness.Eventually(p.t, harness.Patience, "a final response to "+messageID, func(ctx context.Context) (bool, string) {
		p.ensureRunning()
		last = op.send(ctx, "http://"+p.address, reconcileMessage(messageID))
		return !last.retryable, last.String()
	})
	return last
}

// deliver repeats a message until it gets a task, and returns the task's id.
func (p *supervisedProxy) deliver(op operation, messageID string) string {
	p.t.Helper()

	got := p.sendUntilFinal(op, messageID)
	if got.taskID == "" {
		p.t.Fatalf("got %v, want a task", got)
	}
	return got.taskID
}
