// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package postgres opens a PostgreSQL database for this library's stores.
package postgres

import (
	"context"
	"database/sql"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
)

const (
	poolSize        = 16
	maxConnLifetime = 30 * time.Minute
)

// Open returns a pool of up to 16 connections to a URL such as postgres://user:password@host/database.
// It connects on first use, so it returns an error only if the URL can't be parsed.
//
// It overrides two server settings that the stores can't work with: an isolation level above READ COMMITTED, and
// synchronous_commit=off. A failover to an asynchronous replica can still lose the latest rows.
func Open(url string) (*sql.DB, error) {
	config, err := pgx.ParseConfig(url)
	if err != nil {
		return nil, err
	}

	db := stdlib.OpenDB(*config, stdlib.OptionAfterConnect(configureSession))
	db.SetMaxOpenConns(poolSize)
	db.SetMaxIdleConns(poolSize)
	db.SetConnMaxLifetime(maxConnLifetime)
	return db, nil
}

func configureSession(ctx context.Context, conn *pgx.Conn) error {
	const settings = `
		SET default_transaction_isolation = 'read committed';
		SELECT set_config('synchronous_commit', 'on', false) WHERE current_setting('synchronous_commit') = 'off'`

	return conn.PgConn().Exec(ctx, settings).Close()
}
