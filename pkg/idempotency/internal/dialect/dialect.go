// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package dialect runs the same statements on SQLite and PostgreSQL.
package dialect

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
)

// DB takes statements with the parameters $1, $2 and so on. $now is the database's time in Unix milliseconds.
type DB struct {
	db    *sql.DB
	words *strings.Replacer
}

// New detects the kind of database and runs schema, which must be safe to repeat.
func New(ctx context.Context, db *sql.DB, schema string) (*DB, error) {
	words := strings.NewReplacer(
		"$now", "CAST(unixepoch('subsec') * 1000 AS INTEGER)", "$", "?", "BYTEA", "BLOB", "FOR UPDATE SKIP LOCKED", "")
	if _, notPostgres := db.ExecContext(ctx, "SELECT pg_backend_pid()"); notPostgres == nil {
		words = strings.NewReplacer("$now", "(extract(epoch FROM statement_timestamp()) * 1000)::bigint")
		// Concurrent CREATE TABLE IF NOT EXISTS statements conflict. The whole text runs as one transaction.
		schema = "SELECT pg_advisory_xact_lock(6369889);" + schema
	} else if _, err := db.ExecContext(ctx, "SELECT sqlite_version()"); err != nil {
		return nil, fmt.Errorf("need a reachable SQLite or PostgreSQL database: %w", notPostgres)
	}
	if _, err := db.ExecContext(ctx, words.Replace(schema)); err != nil {
		return nil, fmt.Errorf("create tables: %w", err)
	}
	return &DB{db, words}, nil
}

// Exec runs a statement and returns the number of rows that it changed.
func (d *DB) Exec(ctx context.Context, statement string, args ...any) (int, error) {
	result, err := d.db.ExecContext(ctx, d.words.Replace(statement), args...)
	if err != nil {
		return 0, err
	}
	n, err := result.RowsAffected()
	return int(n), err
}

// QueryRow runs a statement that returns at most one row.
func (d *DB) QueryRow(ctx context.Context, statement string, args ...any) *sql.Row {
	return d.db.QueryRowContext(ctx, d.words.Replace(statement), args...)
}

// Query calls scan for each row. scan must not use the database, which may have only one connection.
func (d *DB) Query(ctx context.Context, scan func(*sql.Rows) error, statement string, args ...any) error {
	rows, err := d.db.QueryContext(ctx, d.words.Replace(statement), args...)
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

// DeleteExpired deletes at most limit expired rows from a table with the columns id and expiry.
// The lock spares a row that another connection is replacing.
func (d *DB) DeleteExpired(ctx context.Context, table string, limit int) (int, error) {
	return d.Exec(ctx, `
		WITH expired AS MATERIALIZED (SELECT id FROM `+table+` WHERE expiry <= $now LIMIT $1 FOR UPDATE SKIP LOCKED)
		DELETE FROM `+table+` WHERE id IN (SELECT id FROM expired)`, limit)
}
