// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package harness

import (
	"net/http"
	"sync/atomic"

	"k8s.io/client-go/rest"
)

// StartRace returns a --server for commands that are to race. It holds their first writes of a kind until all have
// arrived, so that each command has read the state from before any of them.
func (s *Space) StartRace(kind Write, commands int32) string {
	transport, err := rest.TransportFor(s.config)
	must(s.t, err)
	proxy := newReverseProxy(s.t, s.config.Host)
	proxy.Transport = transport

	var arrived atomic.Int32
	start := make(chan struct{})
	server := newServer(s.t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if write, _ := WriteOf(r); write == kind {
			if arrived.Add(1) == commands {
				close(start)
			}

			select {
			case <-start:
			case <-s.t.Context().Done():
			}
		}
		proxy.ServeHTTP(w, r)
	}), nil)
	server.Start()

	s.t.Cleanup(func() {
		if got := arrived.Load(); got < commands {
			s.t.Errorf("%d writes have raced; want %d", got, commands)
		}
	})
	return server.URL
}
