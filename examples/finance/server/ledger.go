// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package server

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/delegation-dev/delegation-operator/examples/finance"
)

const (
	createPostings = `BEGIN EXCLUSIVE;
		CREATE TABLE IF NOT EXISTS postings (id INTEGER PRIMARY KEY, key TEXT UNIQUE, posting BLOB, received INTEGER);
		COMMIT`

	// upsertPosting returns no row if the key was used for a different posting.
	upsertPosting = `INSERT INTO postings (key, posting, received) VALUES (?, ?, 1)
		ON CONFLICT (key) DO UPDATE SET received = received + 1 WHERE posting = excluded.posting
		RETURNING 'P-' || id, received`

	selectPostings = `SELECT 'P-' || id, key, posting, received FROM postings WHERE key GLOB ? ORDER BY id`
)

// allTasks is a wildcard for the task ID in an idempotency key.
const allTasks a2a.TaskID = "*"

// ledger stands in for an accounting system that accepts idempotency keys. Like a remote system, it shares no
// transaction with the agent. Its statements ignore cancellation, which would close its only connection.
type ledger struct{ db *sql.DB }

// receipt is a posting in the ledger.
type receipt struct {
	ID       string          `json:"id"`
	Key      string          `json:"key"`
	Posting  finance.Posting `json:"posting"`
	Received int             `json:"received"` // the number of calls with this key
}

// openLedger locks the file until it is closed. That also keeps a second agent from resuming the same tasks.
func openLedger(ctx context.Context, path string) (*ledger, error) {
	db, err := sql.Open("sqlite", "file:"+url.PathEscape(path)+"?_pragma=locking_mode(EXCLUSIVE)")
	if err != nil {
		return nil, err
	}
	db.SetMaxOpenConns(1)

	if _, err := db.ExecContext(ctx, createPostings); err != nil {
		return nil, errors.Join(err, db.Close())
	}

	return &ledger{db: db}, nil
}

// post adds the posting, or returns the original receipt if the key is known.
func (l *ledger) post(ctx context.Context, key string, posting finance.Posting) (receipt, error) {
	body, err := json.Marshal(posting)
	if err != nil {
		return receipt{}, err
	}

	r := receipt{Key: key, Posting: posting}
	err = l.db.QueryRowContext(context.WithoutCancel(ctx), upsertPosting, key, body).Scan(&r.ID, &r.Received)
	if errors.Is(err, sql.ErrNoRows) {
		return receipt{}, fmt.Errorf("the key %s belongs to another posting", key)
	}

	return r, err
}

// receipts returns the postings of one task or of allTasks, oldest first.
func (l *ledger) receipts(ctx context.Context, task a2a.TaskID) ([]receipt, error) {
	keyPattern := "a2a:" + task + ":step:*"
	rows, err := l.db.QueryContext(context.WithoutCancel(ctx), selectPostings, keyPattern)
	if err != nil {
		return nil, err
	}
	defer func() { _ = rows.Close() }()

	receipts := []receipt{}
	for rows.Next() {
		var r receipt
		var body []byte
		if err := rows.Scan(&r.ID, &r.Key, &body, &r.Received); err != nil {
			return nil, err
		}
		if err := json.Unmarshal(body, &r.Posting); err != nil {
			return nil, err
		}

		receipts = append(receipts, r)
	}

	return receipts, rows.Err()
}

// ServeHTTP lists all postings.
func (l *ledger) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	receipts, err := l.receipts(r.Context(), allTasks)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}

	writeJSON(w, receipts)
}
