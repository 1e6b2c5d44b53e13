// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dialect

import (
	"context"
	"database/sql"
	"fmt"
)

// migrate applies the pending migrations in one transaction. It rejects a table that a newer program has upgraded.
func (d *DB) migrate(ctx context.Context, table string, migrations []string) error {
	tx, err := d.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()

	version, err := d.lockSchemaVersion(ctx, tx, table)
	if err != nil {
		return err
	}
	if version == len(migrations) {
		return nil
	}
	if version > len(migrations) {
		return fmt.Errorf("the table has schema version %d, but this program supports only versions up to %d: "+
			"run the newer program that upgraded the table", version, len(migrations))
	}

	for _, migration := range migrations[version:] {
		if _, err := tx.ExecContext(ctx, d.translate(migration)); err != nil {
			return err
		}
	}

	const setVersion = `
		INSERT INTO a2a_schema_versions (name, version) VALUES ($1, $2)
		ON CONFLICT (name) DO UPDATE SET version = excluded.version`
	if _, err := tx.ExecContext(ctx, d.translate(setVersion), table, len(migrations)); err != nil {
		return err
	}
	return tx.Commit()
}

// lockSchemaVersion blocks other migrations until tx ends, and returns the table's schema version, or 0 if it is new.
func (d *DB) lockSchemaVersion(ctx context.Context, tx *sql.Tx, table string) (int, error) {
	setup := "CREATE TABLE IF NOT EXISTS a2a_schema_versions (name TEXT PRIMARY KEY, version INTEGER NOT NULL)"
	if d.postgres {
		// Serialize replicas that start together. SQLite allows only one writer anyway.
		setup = "SELECT pg_advisory_xact_lock(6369889);" + setup
	}
	if _, err := tx.ExecContext(ctx, setup); err != nil {
		return 0, err
	}

	var version int
	query := d.translate("SELECT coalesce(max(version), 0) FROM a2a_schema_versions WHERE name = $1")
	err := tx.QueryRowContext(ctx, query, table).Scan(&version)
	return version, err
}
