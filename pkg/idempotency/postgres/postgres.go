// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package postgres opens a PostgreSQL database for the stores of this library.
package postgres

import (
	"context"
	"database/sql"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
)

// Open returns a pool of 16 connections to postgres://user:password@host/database. It connects on first use.
//
// It overrides two defaults that the stores can't work with: isolation above READ COMMITTED, and
// synchronous_commit=off. A failover to an asynchronous replica still loses the latest rows.
func Open(url string) (*sql.DB, error) {
	config, err := pgx.ParseConfig(url)
	if err != nil {
		return nil, err
	}
	db := stdlib.OpenDB(*config, stdlib.OptionAfterConnect(func(ctx context.Context, conn *pgx.Conn) error {
		return conn.PgConn().Exec(ctx, `SET default_transaction_isolation = 'read committed';
			SELECT set_config('synchronous_commit', 'on', false) WHERE current_setting('synchronous_commit') = 'off'`).Close()
	}))
	db.SetMaxOpenConns(16)
	db.SetMaxIdleConns(16)
	db.SetConnMaxLifetime(30 * time.Minute)
	return db, nil
}
