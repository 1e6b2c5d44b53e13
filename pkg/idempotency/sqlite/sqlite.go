// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package sqlite opens an SQLite file for this library's stores. It doesn't require cgo.
package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"os"
	"strings"
	"time"

	"modernc.org/sqlite"
	codes "modernc.org/sqlite/lib"
)

const settings = "_txlock=immediate&_pragma=busy_timeout(10000)&_pragma=journal_mode(WAL)&_pragma=synchronous(FULL)"

const (
	connectTimeout = 30 * time.Second
	retryInterval  = 10 * time.Millisecond
)

// Open opens the file at path, or creates it with mode 0600. Processes on one machine can share the file, but it must
// not be on a network file system. Every write is synced to disk before it returns. In-memory databases and file: URIs
// are rejected.
//
// The pool has one connection, so that writers queue instead of polling a lock. Close rows before the next statement.
func Open(ctx context.Context, path string) (*sql.DB, error) {
	isFilePath := path != "" && path != ":memory:" && !strings.HasPrefix(path, "file:")
	if !isFilePath {
		return nil, fmt.Errorf("SQLite database %q: specify a file path, such as /var/lib/agent/state.db", path)
	}
	if err := ensureFile(path); err != nil {
		return nil, err
	}

	db, err := sql.Open("sqlite", "file:"+url.PathEscape(path)+"?"+settings)
	if err != nil {
		return nil, err
	}
	db.SetMaxOpenConns(1)

	if err := connect(ctx, db); err != nil {
		return nil, fmt.Errorf("SQLite database %q: %w", path, errors.Join(err, db.Close()))
	}
	return db, nil
}

// ensureFile creates a private file unless one exists. It never opens an existing file, because closing it again would
// release the locks that this process holds on it.
func ensureFile(path string) error {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, os.ErrExist) {
		return nil
	}
	if err != nil {
		return err
	}

	_ = file.Close()
	return nil
}

// connect retries while the database is busy. SQLite ignores the busy timeout while another process switches the
// journal mode.
func connect(ctx context.Context, db *sql.DB) error {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()

	for {
		err := db.PingContext(ctx)
		if !isBusy(err) {
			return err
		}
		time.Sleep(retryInterval)
	}
}

func isBusy(err error) bool {
	const primaryCodeMask = 0xff

	cause, ok := errors.AsType[*sqlite.Error](err)
	return ok && cause.Code()&primaryCodeMask == codes.SQLITE_BUSY
}
