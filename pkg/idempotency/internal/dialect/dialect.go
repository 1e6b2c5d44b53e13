// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package dialect runs the same statements on SQLite and PostgreSQL.
package dialect

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"sync"
)

var (
	postgresSyntax = strings.NewReplacer(
		"$now", "(extract(epoch FROM statement_timestamp()) * 1000)::bigint",
	)
	sqliteSyntax = strings.NewReplacer(
		"$now", "CAST(unixepoch('subsec') * 1000 AS INTEGER)",
		"$", "?",
		"BYTEA", "BLOB",
		"FOR UPDATE SKIP LOCKED", "",
	)
)

// DB runs statements that use the placeholders $1, $2 and so on. $now is the database time in Unix milliseconds.
type DB struct {
	db        *sql.DB
	postgres  bool
	prepared  sync.Map        // *sql.Stmt by statement text
	committer *groupCommitter // used only for SQLite
}

// New detects the database engine, and creates or upgrades a table. The table's schema version is the number of
// applied migrations, so append a migration to change the schema, and never edit a released one.
func New(ctx context.Context, db *sql.DB, table string, migrations ...string) (*DB, error) {
	postgres, err := detectPostgres(ctx, db)
	if err != nil {
		return nil, err
	}

	d := &DB{db: db, postgres: postgres, committer: newGroupCommitter(db)}
	if err := d.migrate(ctx, table, migrations); err != nil {
		return nil, fmt.Errorf("migrate table %s: %w", table, err)
	}
	return d, nil
}

// detectPostgres returns true for PostgreSQL, false for SQLite, and an error for anything else.
func detectPostgres(ctx context.Context, db *sql.DB) (bool, error) {
	_, postgresErr := db.ExecContext(ctx, "SELECT pg_backend_pid()")
	if postgresErr == nil {
		return true, nil
	}

	_, sqliteErr := db.ExecContext(ctx, "SELECT sqlite_version()")
	if sqliteErr == nil {
		return false, nil
	}

	return false, fmt.Errorf("a reachable SQLite or PostgreSQL database is required: %w", postgresErr)
}

// Exec runs a statement and returns the number of affected rows, or 0 and an error.
func (d *DB) Exec(ctx context.Context, statement string, args ...any) (int, error) {
	var affected int64
	err := d.Write(ctx, statement, func(ctx context.Context, stmt *sql.Stmt) error {
		result, err := stmt.ExecContext(ctx, args...)
		if err != nil {
			return err
		}

		affected, err = result.RowsAffected()
		return err
	})
	if err != nil {
		return 0, err
	}
	return int(affected), nil
}

// Write calls run with the prepared statement and returns after the commit. In SQLite, concurrent writes may share a
// transaction, and then succeed or fail together.
func (d *DB) Write(ctx context.Context, statement string, run func(context.Context, *sql.Stmt) error) error {
	stmt, err := d.prepare(ctx, statement)
	if err != nil {
		return err
	}

	if d.postgres {
		return run(ctx, stmt)
	}
	return d.committer.submit(ctx, stmt, run)
}

// QueryRow runs a statement that returns at most one row.
func (d *DB) QueryRow(ctx context.Context, statement string, args ...any) *sql.Row {
	stmt, err := d.prepare(ctx, statement)
	if err != nil {
		// Only database/sql can construct a Row that carries an error.
		return d.db.QueryRowContext(ctx, d.translate(statement), args...)
	}
	return stmt.QueryRowContext(ctx, args...)
}

// Query calls scan for each row. scan must not use the database, which may have only one connection.
func (d *DB) Query(ctx context.Context, scan func(*sql.Rows) error, statement string, args ...any) error {
	rows, err := d.db.QueryContext(ctx, d.translate(statement), args...)
	if err != nil {
		return err
	}
	defer func() { _ = rows.Close() }()

	for rows.Next() {
		if err := scan(rows); err != nil {
			return err
		}
	}
	return rows.Err()
}

// DeleteExpired deletes up to limit expired rows from a table that has id and expiry columns.
// It skips locked rows, which another connection may be replacing.
func (d *DB) DeleteExpired(ctx context.Context, table string, limit int) (int, error) {
	return d.Exec(ctx, `
		WITH expired AS MATERIALIZED (SELECT id FROM `+table+` WHERE expiry <= $now LIMIT $1 FOR UPDATE SKIP LOCKED)
		DELETE FROM `+table+` WHERE id IN (SELECT id FROM expired)`, limit)
}

// prepare caches statements, so that the database parses each only once.
func (d *DB) prepare(ctx context.Context, statement string) (*sql.Stmt, error) {
	if cached, ok := d.prepared.Load(statement); ok {
		return cached.(*sql.Stmt), nil
	}

	stmt, err := d.db.PrepareContext(ctx, d.translate(statement))
	if err != nil {
		return nil, err
	}

	d.prepared.Store(statement, stmt)
	return stmt, nil
}

func (d *DB) translate(statement string) string {
	if d.postgres {
		return postgresSyntax.Replace(statement)
	}
	return sqliteSyntax.Replace(statement)
}
