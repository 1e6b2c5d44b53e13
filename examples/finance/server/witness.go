// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package server

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"net/http"
	"sync"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv/taskstore"
)

// Record is what happened to one messageId since the process started. GET /admin/ledger lists the records.
type Record struct {
	MessageID string       `json:"messageId"`
	Received  int          `json:"received"`  // authenticated requests that carried it, including refused ones
	Bodies    int          `json:"bodies"`    // distinct message bodies in those requests
	Accepted  int          `json:"accepted"`  // tasks that it created; more than one is a duplicate
	TaskIDs   []a2a.TaskID `json:"taskIds"`   // the IDs of those tasks
	Continued int          `json:"continued"` // questions that it replied to
	Replied   int          `json:"replied"`   // direct responses that the agent produced for it
}

// witness is the test oracle for deduplication, so it must share no code with package dedup. It counts requests
// as they arrive over HTTP, and tasks as the SDK writes them to the store that it wraps.
type witness struct {
	taskstore.Store

	mu      sync.Mutex
	records []Record
	index   map[string]int // maps a messageId to its position in records
	bodies  map[[sha256.Size]byte]bool
}

func newWitness(tasks taskstore.Store) *witness {
	return &witness{
		Store:  tasks,
		index:  map[string]int{},
		bodies: map[[sha256.Size]byte]bool{},
	}
}

func (w *witness) updateRecord(messageID string, update func(*Record)) {
	w.mu.Lock()
	defer w.mu.Unlock()

	if _, ok := w.index[messageID]; !ok {
		w.index[messageID] = len(w.records)
		w.records = append(w.records, Record{MessageID: messageID, TaskIDs: []a2a.TaskID{}})
	}

	update(&w.records[w.index[messageID]])
}

// countReceived counts the message in a call's parameters, if there is one.
func (w *witness) countReceived(params []byte) {
	var call struct{ Message map[string]any }
	_ = json.Unmarshal(params, &call) // the transport refuses invalid JSON

	id, _ := call.Message["messageId"].(string)
	if id == "" {
		return
	}

	body, _ := json.Marshal(call.Message) // sorts the keys
	digest := sha256.Sum256(body)

	w.updateRecord(id, func(r *Record) {
		r.Received++
		if !w.bodies[digest] {
			w.bodies[digest] = true
			r.Bodies++
		}
	})
}

// Create implements [taskstore.Store].
func (w *witness) Create(ctx context.Context, task *a2a.Task) (taskstore.TaskVersion, error) {
	version, err := w.Store.Create(ctx, task)
	if err != nil {
		return version, err
	}

	w.updateRecord(task.History[0].ID, func(r *Record) {
		r.Accepted++
		r.TaskIDs = append(r.TaskIDs, task.ID)
	})

	return version, nil
}

// Update implements [taskstore.Store].
func (w *witness) Update(ctx context.Context, req *taskstore.UpdateRequest) (taskstore.TaskVersion, error) {
	version, err := w.Store.Update(ctx, req)
	if err != nil {
		return version, err
	}

	wasWaiting := req.PrevTask.Status.State == a2a.TaskStateInputRequired
	if wasWaiting && req.Task.Status.State == a2a.TaskStateWorking {
		w.updateRecord(lastUserMessage(req.Task).ID, func(r *Record) { r.Continued++ })
	}

	return version, nil
}

// ServeHTTP lists the records, oldest first.
func (w *witness) ServeHTTP(out http.ResponseWriter, _ *http.Request) {
	w.mu.Lock()
	records := append([]Record{}, w.records...)
	w.mu.Unlock()

	writeJSON(out, records)
}
