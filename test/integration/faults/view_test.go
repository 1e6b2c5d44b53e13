// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"bytes"
	"context"
	"maps"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// TestAPIServerFaults plays the flows with a distorted view of the API server.
func TestAPIServerFaults(t *testing.T) {
	agents := newAgents(t)

	t.Run("faults", func(t *testing.T) {
		for _, view := range views {
			for _, f := range flows {
				isQuick := view.quick && f.name == "recover"
				if !*full && !isQuick {
					continue
				}

				for _, c := range contracts {
					t.Run(view.name+"/"+f.plan(c), func(t *testing.T) {
						t.Parallel()
						agent := agents.of(&f, c)
						ref := f.reference(t, agent, c)

						r := f.playWithFault(t, agent, c, nil, view)

						r.allowedExtraWrites = view.extraWrites
						results.add("view: "+view.name, r.verify(ref))
					})
				}
			}
		}
	})
}

// views are the faults between a manager and the API server.
var views = []fault{
	{
		name:        "the watch is 2 s behind",
		view:        func(*run) harness.Around { return late(2 * time.Second) },
		extraWrites: 2,
		quick:       true,
	},
	{
		name:        "the first list is old and the watch 1 s behind",
		view:        func(*run) harness.Around { return outdated(late(time.Second)) },
		extraWrites: 4,
	},
	{
		name:        "the watch skips intermediate states",
		view:        func(*run) harness.Around { return skipping(700 * time.Millisecond) },
		extraWrites: 2,
	},
	{
		name:        "the watch expires after each change",
		view:        func(*run) harness.Around { return expiring(1) },
		extraWrites: 2,
		quick:       true,
	},
	{name: "each write conflicts at first", during: causeConflicts, extraWrites: 60},
	{name: "every third response to a write is truncated", view: truncating(3), extraWrites: 40},
	{name: "the API server is down for 30 s", view: unreachable, extraWrites: 6},
	{
		// Each manager repeats the other's writes until its watch catches up. Conflicts count as calls.
		name:        "two managers, both behind",
		managers:    2,
		view:        func(*run) harness.Around { return late(500 * time.Millisecond) },
		extraWrites: 24,
		quick:       true,
	},
}

// outdated responds to every list with the first, empty list. It refuses streaming lists, so that managers list.
func outdated(watch harness.Around) harness.Around {
	var mu sync.Mutex
	var first *httptest.ResponseRecorder
	return func(next http.Handler) http.Handler {
		late := watch(next)
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case watches(r) && r.URL.Query().Get("sendInitialEvents") == "true":
				w.Header().Set("Content-Type", "application/json")
				w.WriteHeader(http.StatusUnprocessableEntity)
				_, _ = w.Write([]byte(`{"kind":"Status","apiVersion":"v1","status":"Failure","reason":"Invalid",` +
					`"message":"sendInitialEvents is forbidden","code":422}`))
			case lists(r):
				mu.Lock()
				defer mu.Unlock()
				if first == nil {
					first = httptest.NewRecorder()
					next.ServeHTTP(first, r)
				}

				maps.Copy(w.Header(), first.Header())
				w.WriteHeader(first.Code)
				_, _ = w.Write(first.Body.Bytes())
			default:
				late.ServeHTTP(w, r)
			}
		})
	}
}

// causeConflicts changes the Delegations all the time, so that writes conflict.
func causeConflicts(r *run) {
	ctx, cancel := context.WithTimeout(r.t.Context(), 5*time.Second)
	defer cancel()

	for n := 0; ctx.Err() == nil && !r.over(); n++ {
		for _, name := range r.flow.objects {
			d := r.find(name)
			if d == nil {
				continue
			}

			if d.Annotations == nil {
				d.Annotations = map[string]string{}
			}
			d.Annotations["storm"] = strconv.Itoa(n)

			err := r.space.Client.Update(ctx, d)
			isExpected := apierrors.IsConflict(err) || apierrors.IsNotFound(err) || ctx.Err() != nil
			if err != nil && !isExpected {
				r.t.Error(err)
			}
		}
	}
}

// truncating cuts the response to every n-th write in half. The write itself succeeds.
func truncating(n int32) func(*run) harness.Around {
	return func(r *run) harness.Around {
		var writes atomic.Int32
		return func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
				_, isWrite := apiCall(req)
				isNthWrite := isWrite && r.begun.Load() && writes.Add(1)%n == 0
				if !isNthWrite {
					next.ServeHTTP(w, req)
					return
				}

				original := httptest.NewRecorder()
				next.ServeHTTP(original, req)

				w.Header().Set("Content-Type", original.Header().Get("Content-Type"))
				w.Header().Set("Content-Length", strconv.Itoa(original.Body.Len()))
				w.WriteHeader(original.Code)
				_, _ = w.Write(bytes.Clone(original.Body.Bytes()[:original.Body.Len()/2]))
				panic(http.ErrAbortHandler)
			})
		}
	}
}

// unreachable makes the API server unreachable for 30 s, starting with the first message to the agent.
func unreachable(r *run) harness.Around {
	const outage = 30 * time.Second
	var since atomic.Int64
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			if r.begun.Load() && r.relay.Calls()[harness.SendMessage] > 0 {
				isFirst := since.CompareAndSwap(0, time.Now().UnixNano())
				if isFirst {
					go r.proxy.Cut()
				}
			}

			if began := since.Load(); began != 0 && time.Since(time.Unix(0, began)) < outage {
				panic(http.ErrAbortHandler)
			}
			next.ServeHTTP(w, req)
		})
	}
}
