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
	"time"
)

// DB takes statements with the parameters $1, $2 and so on. $now is the database's time in Unix milliseconds.
type DB struct {
	db         *sql.DB
	words      *strings.Replacer
	prepared   sync.Map // *sql.Stmt by text
	isPostgres bool
	committer  chan struct{} // full while a writer commits a batch
	waiting    chan write    // unbuffered; the committer takes its batch from here
}

// New detects the kind of database, and creates or upgrades a table. The table's schema version is the number of
// migrations that have run, so append a migration to change the schema, and never edit a released one.
func New(ctx context.Context, db *sql.DB, table string, migrations ...string) (*DB, error) {
	d := &DB{db: db, committer: make(chan struct{}, 1), waiting: make(chan write)}
	d.words = strings.NewReplacer(
		"$now", "CAST(unixepoch('subsec') * 1000 AS INTEGER)", "$", "?", "BYTEA", "BLOB", "FOR UPDATE SKIP LOCKED", "")
	if _, notPostgres := db.ExecContext(ctx, "SELECT pg_backend_pid()"); notPostgres == nil {
		d.isPostgres = true
		d.words = strings.NewReplacer("$now", "(extract(epoch FROM statement_timestamp()) * 1000)::bigint")
	} else if _, err := db.ExecContext(ctx, "SELECT sqlite_version()"); err != nil {
		return nil, fmt.Errorf("need a reachable SQLite or PostgreSQL database: %w", notPostgres)
	}
	if err := d.migrate(ctx, table, migrations); err != nil {
		return nil, fmt.Errorf("prepare the table %s: %w", table, err)
	}
	return d, nil
}

// migrate runs the missing migrations in one transaction. It refuses a table that a newer program has upgraded.
func (d *DB) migrate(ctx context.Context, table string, migrations []string) error {
	tx, err := d.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	setup := "CREATE TABLE IF NOT EXISTS a2a_schema_versions (name TEXT PRIMARY KEY, version INTEGER NOT NULL)"
	if d.isPostgres { // replicas that start together must take turns; SQLite has only one writer anyway
		setup = "SELECT pg_advisory_xact_lock(6369889);" + setup
	}
	if _, err := tx.ExecContext(ctx, setup); err != nil {
		return err
	}
	var version int
	query := d.words.Replace("SELECT coalesce(max(version), 0) FROM a2a_schema_versions WHERE name = $1")
	if err := tx.QueryRowContext(ctx, query, table).Scan(&version); err != nil || version == len(migrations) {
		return err
	}
	if version > len(migrations) {
		return fmt.Errorf("the table has schema version %d, but this program supports only versions up to %d: "+
			"run the newer program that upgraded the table", version, len(migrations))
	}
	for _, migration := range migrations[version:] {
		if _, err := tx.ExecContext(ctx, d.words.Replace(migration)); err != nil {
			return err
		}
	}
	if _, err := tx.ExecContext(ctx, d.words.Replace(`INSERT INTO a2a_schema_versions (name, version) VALUES ($1, $2)
		ON CONFLICT (name) DO UPDATE SET version = excluded.version`), table, len(migrations)); err != nil {
		return err
	}
	return tx.Commit()
}

// prepare caches statements, so that the database parses each only once.
func (d *DB) prepare(ctx context.Context, statement string) (*sql.Stmt, error) {
	if cached, ok := d.prepared.Load(statement); ok {
		return cached.(*sql.Stmt), nil
	}
	stmt, err := d.db.PrepareContext(ctx, d.words.Replace(statement))
	if err == nil {
		d.prepared.Store(statement, stmt)
	}
	return stmt, err
}

// Exec runs a statement and returns the number of rows that it changed, or 0 and an error.
func (d *DB) Exec(ctx context.Context, statement string, args ...any) (int, error) {
	var n int64
	err := d.Write(ctx, statement, func(ctx context.Context, stmt *sql.Stmt) error {
		result, err := stmt.ExecContext(ctx, args...)
		if err == nil {
			n, err = result.RowsAffected()
		}
		return err
	})
	if err != nil {
		return 0, err
	}
	return int(n), nil
}

type write struct {
	stmt *sql.Stmt
	run  func(context.Context, *sql.Stmt) error
	done chan error
}

// Write calls run with the prepared statement and returns after the commit. In SQLite, writes that wait at the same
// time share one transaction, because its sync takes most of the time. They succeed or fail together.
func (d *DB) Write(ctx context.Context, statement string, run func(context.Context, *sql.Stmt) error) error {
	stmt, err := d.prepare(ctx, statement)
	if err != nil {
		return err
	}
	if d.isPostgres {
		return run(ctx, stmt)
	}
	own := write{stmt, run, make(chan error, 1)}
	select {
	case <-ctx.Done():
		return ctx.Err()
	case d.waiting <- own:
		return <-own.done
	case d.committer <- struct{}{}:
		defer func() { <-d.committer }()
	}
	batch := []write{own}
	for range 127 {
		select {
		case other := <-d.waiting:
			batch = append(batch, other)
		default:
		}
	}
	err = d.commit(batch)
	for _, w := range batch {
		w.done <- err
	}
	return err
}

func (d *DB) commit(batch []write) error {
	ctx, cancel := context.WithTimeout(context.Background(), 15*time.Second) // one caller must not cancel the others
	defer cancel()
	tx, err := d.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	for _, w := range batch {
		if err := w.run(ctx, tx.StmtContext(ctx, w.stmt)); err != nil {
			return err
		}
	}
	return tx.Commit()
}

// QueryRow runs a statement that returns at most one row.
func (d *DB) QueryRow(ctx context.Context, statement string, args ...any) *sql.Row {
	if stmt, err := d.prepare(ctx, statement); err == nil {
		return stmt.QueryRowContext(ctx, args...)
	}
	return d.db.QueryRowContext(ctx, d.words.Replace(statement), args...) // only database/sql can put an error in a Row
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
