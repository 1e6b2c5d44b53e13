// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package sqlite opens an SQLite file for the stores of this library. It needs no cgo.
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

// Open opens the file at path, or creates it with mode 0600. Processes on one machine can share the file, but it must
// not be on a network file system. Every write is on the disk when it returns.
//
// The pool has one connection, so that writers queue instead of polling a lock. Close rows before the next statement.
func Open(ctx context.Context, path string) (*sql.DB, error) {
	if path == "" || path == ":memory:" || strings.HasPrefix(path, "file:") {
		return nil, fmt.Errorf("SQLite database %q: give the path of a file, such as /var/lib/agent/state.db", path)
	}
	// O_EXCL, because closing an existing file would drop the locks that this process holds on it.
	if file, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL, 0o600); err == nil {
		_ = file.Close()
	} else if !errors.Is(err, os.ErrExist) {
		return nil, err
	}
	db, err := sql.Open("sqlite", "file:"+url.PathEscape(path)+
		"?_txlock=immediate&_pragma=busy_timeout(10000)&_pragma=journal_mode(WAL)&_pragma=synchronous(FULL)")
	if err != nil {
		return nil, err
	}
	db.SetMaxOpenConns(1)
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	for {
		if err = db.PingContext(ctx); err == nil {
			return db, nil
		}
		// SQLite ignores the busy timeout while another process switches the journal mode.
		if cause, ok := errors.AsType[*sqlite.Error](err); !ok || cause.Code()&0xff != codes.SQLITE_BUSY {
			return nil, fmt.Errorf("SQLite database %q: %w", path, errors.Join(err, db.Close()))
		}
		time.Sleep(10 * time.Millisecond)
	}
}
