// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"strings"

	"github.com/delegation-dev/delegation-operator/internal/textutil"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/postgres"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/sqlite"
)

// openStore opens the store behind the deduplication table. Errors omit its location, which may contain a password.
func (o *options) openStore(ctx context.Context) (store dedup.Store, closeStore func(), err error) {
	location, err := o.readStoreLocation()
	if err != nil {
		return nil, nil, err
	}
	if location == "memory" {
		slog.Warn("With --store=memory a restart forgets all messages")
		return dedup.NewMemory(), func() {}, nil
	}

	db, err := openDatabase(ctx, location)
	if err != nil {
		return nil, nil, err
	}
	closeStore = func() { _ = db.Close() } // every write is already committed

	store, err = dedup.NewSQL(ctx, db)
	if err != nil {
		closeStore()
		return nil, nil, err
	}

	return store, closeStore, nil
}

func (o *options) readStoreLocation() (string, error) {
	if o.storeFile == "" {
		return o.store, nil
	}

	data, err := textutil.ReadFile(o.storeFile)
	if err != nil {
		return "", err
	}
	return strings.TrimSpace(string(data)), nil
}

func openDatabase(ctx context.Context, location string) (*sql.DB, error) {
	scheme, path, _ := strings.Cut(location, ":")

	switch {
	case scheme == "sqlite" && path != "":
		return sqlite.Open(ctx, strings.TrimPrefix(path, "//"))
	case scheme == "postgres", scheme == "postgresql":
		return postgres.Open(location)
	default:
		return nil, errors.New("the value must be sqlite:PATH, postgres://… or memory")
	}
}
