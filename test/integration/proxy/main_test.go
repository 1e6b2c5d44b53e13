// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

//go:build linux

// Package proxy tests the deduplicating proxy as it runs in production: as separate processes with durable tables, in
// front of an agent that doesn't deduplicate. The agent's ledger records how often each message was executed.
package proxy

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/postgres"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

// postgresServer is nil if PostgreSQL is not installed. The tests that need it are then skipped.
var postgresServer *postgres.Server

func TestMain(m *testing.M) {
	testenv.RaiseParallelism(8)
	os.Exit(runWithPostgres(m))
}

func runWithPostgres(m *testing.M) int {
	server, err := postgres.New(context.Background())
	if errors.Is(err, postgres.ErrMissing) {
		return m.Run()
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}

	postgresServer = server
	code := m.Run()

	if err := server.Close(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return max(code, 1)
	}
	return code
}
