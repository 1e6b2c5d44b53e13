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
	"os"
	"path/filepath"
	"sync"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv/taskstore"

	"github.com/delegation-dev/delegation-operator/examples/finance"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/sqlite"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/sqltasks"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/steps"
)

// storage is the agent's state.
type storage struct {
	tasks    taskstore.Store
	messages dedup.Store
	steps    steps.Store
	ledger   *ledger
	// interrupted are the tasks that the previous process was working on.
	interrupted []*taskstore.StoredTask
	db          *sql.DB
}

// open uses the files in dir, or memory if dir is empty. Call close even after an error.
func (s *storage) open(ctx context.Context, dir string) (err error) {
	if dir == "" {
		s.tasks = taskstore.NewInMemory(&taskstore.InMemoryStoreConfig{Authenticator: principal})
		s.messages, s.steps = dedup.NewMemory(), steps.NewMemory()
		s.ledger, err = openLedger(ctx, ":memory:")
		return err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	if s.ledger, err = openLedger(ctx, filepath.Join(dir, "ledger.db")); err != nil {
		return fmt.Errorf("data directory %s: %w; stop any other agent that uses it", dir, err)
	}
	if s.db, err = sqlite.Open(ctx, filepath.Join(dir, "agent.db")); err != nil {
		return err
	}
	if s.messages, err = dedup.NewSQL(ctx, s.db); err != nil {
		return err
	}
	if s.steps, err = steps.NewSQL(ctx, s.db); err != nil {
		return err
	}
	tasks, err := sqltasks.New(ctx, s.db, principal)
	if err != nil {
		return err
	}
	s.tasks = tasks
	s.interrupted, err = tasks.All(ctx, a2a.TaskStateSubmitted, a2a.TaskStateWorking)
	return err
}

// close closes the tasks first, so that a running task stays resumable instead of failing on the closed ledger.
func (s *storage) close() (err error) {
	if s.db != nil {
		err = s.db.Close()
	}
	if s.ledger != nil {
		err = errors.Join(err, s.ledger.db.Close())
	}
	return err
}

// watchedTasks is a task store that signals its writes.
type watchedTasks struct {
	taskstore.Store
	watched sync.Map // task id to the channel of nextWrite
}

// nextWrite returns a channel that closes after the task's next write.
func (w *watchedTasks) nextWrite(id a2a.TaskID) <-chan struct{} {
	written, _ := w.watched.LoadOrStore(id, make(chan struct{}))
	return written.(chan struct{})
}

func (w *watchedTasks) signalWrite(id a2a.TaskID) {
	if written, ok := w.watched.LoadAndDelete(id); ok {
		close(written.(chan struct{}))
	}
}

// Create implements [taskstore.Store].
func (w *watchedTasks) Create(ctx context.Context, task *a2a.Task) (taskstore.TaskVersion, error) {
	version, err := w.Store.Create(ctx, task)
	if err == nil {
		w.signalWrite(task.ID)
	}
	return version, err
}

// Update implements [taskstore.Store].
func (w *watchedTasks) Update(ctx context.Context, req *taskstore.UpdateRequest) (taskstore.TaskVersion, error) {
	version, err := w.Store.Update(ctx, req)
	if err == nil {
		w.signalWrite(req.Task.ID)
	}
	return version, err
}

// ledger stands in for an accounting system that accepts idempotency keys. Like a remote system, it shares no
// transaction with the agent. Its statements ignore cancellation, which would close its only connection.
type ledger struct{ db *sql.DB }

// receipt is a posting in the ledger.
type receipt struct {
	ID       string          `json:"id"`
	Key      string          `json:"key"`
	Posting  finance.Posting `json:"posting"`
	Received int             `json:"received"` // calls with this key
}

// openLedger locks the file until it is closed. That also keeps a second agent from resuming the same tasks.
func openLedger(ctx context.Context, path string) (*ledger, error) {
	db, err := sql.Open("sqlite", "file:"+url.PathEscape(path)+"?_pragma=locking_mode(EXCLUSIVE)")
	if err != nil {
		return nil, err
	}
	db.SetMaxOpenConns(1)
	_, err = db.ExecContext(ctx, `BEGIN EXCLUSIVE;
		CREATE TABLE IF NOT EXISTS postings (id INTEGER PRIMARY KEY, key TEXT UNIQUE, posting BLOB, received INTEGER);
		COMMIT`)
	return &ledger{db}, err
}

// post adds the posting, or returns the first receipt if the key is known.
func (l *ledger) post(ctx context.Context, key string, posting finance.Posting) (receipt, error) {
	body, err := json.Marshal(posting)
	if err != nil {
		return receipt{}, err
	}
	r := receipt{Key: key, Posting: posting}
	err = l.db.QueryRowContext(context.WithoutCancel(ctx), `INSERT INTO postings (key, posting, received) VALUES (?, ?, 1)
		ON CONFLICT (key) DO UPDATE SET received = received + 1 WHERE posting = excluded.posting
		RETURNING 'P-' || id, received`, key, body).Scan(&r.ID, &r.Received)
	if errors.Is(err, sql.ErrNoRows) {
		err = fmt.Errorf("the key %s belongs to another posting", key)
	}
	return r, err
}

// listReceipts returns a task's postings, oldest first. The id "*" means all tasks.
func (l *ledger) listReceipts(ctx context.Context, task a2a.TaskID) ([]receipt, error) {
	rows, err := l.db.QueryContext(context.WithoutCancel(ctx),
		`SELECT 'P-' || id, key, posting, received FROM postings WHERE key GLOB ? ORDER BY id`, "a2a:"+task+":step:*")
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
	receipts, err := l.listReceipts(r.Context(), "*")
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	writeJSON(w, receipts)
}
