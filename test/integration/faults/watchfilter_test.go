// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// event is one line of a watch.
type event struct {
	line []byte
	at   time.Time
}

// key returns the object's name for a MODIFIED event. Other events have no key and are never dropped.
func (e event) key() string {
	var change struct {
		Type   string
		Object struct{ Metadata struct{ Name string } }
	}
	if json.Unmarshal(e.line, &change) != nil || change.Type != "MODIFIED" {
		return ""
	}
	return change.Object.Metadata.Name
}

// watchFilter splits a watch response into events, so that a test can delay or drop them.
type watchFilter struct {
	http.ResponseWriter
	rest   []byte
	events chan event
	// failed is set for an error response, which passes unchanged.
	failed bool
}

// WriteHeader implements http.ResponseWriter.
func (l *watchFilter) WriteHeader(code int) {
	l.failed = code != http.StatusOK
	l.ResponseWriter.WriteHeader(code)
	_ = http.NewResponseController(l.ResponseWriter).Flush() // the manager may be gone
}

// Write implements http.ResponseWriter.
func (l *watchFilter) Write(p []byte) (int, error) {
	if l.failed {
		return l.ResponseWriter.Write(p)
	}

	l.rest = append(l.rest, p...)
	for {
		i := bytes.IndexByte(l.rest, '\n')
		if i < 0 {
			return len(p), nil
		}
		l.events <- event{line: bytes.Clone(l.rest[:i+1]), at: time.Now()}
		l.rest = l.rest[i+1:]
	}
}

// Flush implements http.Flusher. It does nothing, because send flushes each event.
func (*watchFilter) Flush() {}

// through intercepts watches of Delegations. show forwards events with send, and may end the watch.
func through(show func(events <-chan event, send func([]byte), end func())) harness.Around {
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if !watches(r) {
				next.ServeHTTP(w, r)
				return
			}

			ctx, end := context.WithCancel(r.Context())
			defer end()
			l := &watchFilter{ResponseWriter: w, events: make(chan event, 4096)}

			shown := make(chan struct{})
			control := http.NewResponseController(w)
			go func() {
				defer close(shown)
				show(l.events, func(line []byte) {
					_, _ = w.Write(line) // the manager may be gone
					_ = control.Flush()
				}, end)
				for range l.events {
					// Discard the events after the end.
					continue
				}
			}()
			defer func() {
				close(l.events)
				<-shown
			}()

			r = r.Clone(ctx)
			r.Header.Del("Accept-Encoding") // the filter needs uncompressed lines
			next.ServeHTTP(l, r)
		})
	}
}

func watches(r *http.Request) bool {
	return r.Method == http.MethodGet && r.URL.Query().Has("watch") && strings.HasSuffix(r.URL.Path, "/delegations")
}

func lists(r *http.Request) bool {
	return r.Method == http.MethodGet && !r.URL.Query().Has("watch") && strings.HasSuffix(r.URL.Path, "/delegations")
}

// late delays each event.
func late(lag time.Duration) harness.Around {
	return through(func(events <-chan event, send func([]byte), _ func()) {
		for e := range events {
			time.Sleep(time.Until(e.at.Add(lag)))
			send(e.line)
		}
	})
}

// skipping forwards only the last change of each object in each window.
func skipping(window time.Duration) harness.Around {
	return through(func(events <-chan event, send func([]byte), _ func()) {
		for first := range events {
			collected := append([]event{first}, collect(events, window)...)

			last := map[string]int{}
			for i, e := range collected {
				last[e.key()] = i
			}

			for i, e := range collected {
				if key := e.key(); key == "" || last[key] == i {
					send(e.line)
				}
			}
		}
	})
}

// collect returns the events that arrive within a window.
func collect(events <-chan event, window time.Duration) []event {
	var collected []event
	end := time.After(window)
	for {
		select {
		case e, ok := <-events:
			if !ok {
				return collected
			}
			collected = append(collected, e)
		case <-end:
			return collected
		}
	}
}

// expiring ends each watch with 410 after n changes, as a compaction does. The manager has to list again.
func expiring(n int) harness.Around {
	gone := []byte(`{"type":"ERROR","object":{"kind":"Status","apiVersion":"v1","metadata":{},"status":"Failure",` +
		`"message":"too old resource version","reason":"Expired","code":410}}` + "\n")
	return through(func(events <-chan event, send func([]byte), end func()) {
		changes := 0
		for e := range events {
			if e.key() != "" {
				changes++
			}

			if changes > n {
				send(gone)
				end()
				return
			}
			send(e.line)
		}
	})
}
