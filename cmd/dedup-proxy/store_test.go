// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"database/sql"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/sqlite"
)

func TestTableOutageLosesNoOutcomeAndForwardsNothing(t *testing.T) {
	file := filepath.Join(t.TempDir(), "messages.db")
	db, err := sqlite.Open(t.Context(), file)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = db.Close() }()

	// The table disappears while the agent works on the first message.
	agent := &fakeAgent{onMessage: sync.OnceFunc(func() { renameTable(t, db, "a2a_dedup_messages", "away") })}
	proxy := startProxy(t, serve(t, agent), "--store=sqlite:"+file, "--lookup=none")
	var anonymous client
	anonymous.send(t, proxy, "m-1", "hello").wantTask(t, "t-1")

	duringOutage := anonymous.send(t, proxy, "m-2", "hello")
	if duringOutage.reason() != "PROXY_UNAVAILABLE" {
		t.Errorf("during the outage, got %+v, want PROXY_UNAVAILABLE", duringOutage)
	}

	renameTable(t, db, "away", "a2a_dedup_messages")
	var duplicate response
	err = wait.PollUntilContextTimeout(t.Context(), 10*time.Millisecond, patience, true, func(context.Context) (bool, error) {
		duplicate = anonymous.send(t, proxy, "m-1", "hello")
		return duplicate.reason() != dedup.ReasonInProgress, nil
	})
	if err != nil {
		t.Fatalf("waiting for the proxy to record the outcome: %v", err)
	}

	duplicate.wantTask(t, "t-1")
	agent.wantTasks(t, 1)
}

func renameTable(t *testing.T, db *sql.DB, from, to string) {
	t.Helper()
	if _, err := db.Exec("ALTER TABLE " + from + " RENAME TO " + to); err != nil {
		t.Errorf("renaming the table %s: %v", from, err)
	}
}
