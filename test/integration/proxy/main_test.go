// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

//go:build linux

// Package proxy tests the deduplicating proxy as it runs in production: as processes, in front of an agent that does not
// deduplicate, on tables that survive. The agent's ledger says how often a message was executed.
package proxy

import (
	"context"
	"errors"
	"fmt"
	"os"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/need"
	"github.com/delegation-dev/delegation-operator/test/util/postgres"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

// server is nil where PostgreSQL is not installed.
var server *postgres.Server

func TestMain(m *testing.M) {
	testenv.RaiseParallelism(8)
	os.Exit(runAll(m))
}

func runAll(m *testing.M) int {
	var err error
	server, err = postgres.New(context.Background())
	if err != nil && !errors.Is(err, postgres.ErrMissing) { // the tests that need it are skipped
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	code := m.Run()
	if server != nil {
		if err := server.Close(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return max(code, 1)
		}
	}
	return code
}

// database returns the URL of an empty database.
func database(t *testing.T) string {
	t.Helper()
	if server == nil {
		need.Installed(t, postgres.ErrMissing)
	}
	return server.Database(t)
}
