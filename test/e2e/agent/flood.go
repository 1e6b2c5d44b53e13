// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"
)

// floodPause is the time between the end of a connection and the next, so that a flood leaves CPU for the servers.
const floodPause = 5 * time.Second

// startFlood keeps requests with unfinished bodies open at the parameter address, until the process ends. The target
// proxy gets 50 without credentials. The target push gets 1,000 with the tokens of earlier tasks.
func (a *agent) startFlood(w http.ResponseWriter, r *http.Request) {
	a.mu.Lock()
	defer a.mu.Unlock()

	target := r.PathValue("target")
	address := r.FormValue("address")
	switch {
	case target == "proxy":
		for range 50 {
			go a.repeatUnfinishedRequest(target, address, "POST /a2a HTTP/1.1", 12<<20)
		}
	case target == "push" && len(a.pushes) > 0:
		for i := range 1000 {
			push := a.pushes[i%len(a.pushes)]
			head := fmt.Sprintf("POST /%s HTTP/1.1\r\nA2A-Notification-Token: %s", push.ID, push.Token)
			go a.repeatUnfinishedRequest(target, address, head, 1<<20)
		}
	default:
		http.Error(w, "the target is unknown, or no task had a push token", http.StatusBadRequest)
	}
}

func (a *agent) repeatUnfinishedRequest(target, address, head string, size int) {
	for {
		a.sendUnfinishedRequest(target, address, head, size)
		time.Sleep(floodPause)
	}
}

// sendUnfinishedRequest withholds the last byte of the body, and returns when the server hangs up.
func (a *agent) sendUnfinishedRequest(target, address, head string, size int) {
	conn, err := new(net.Dialer).DialContext(context.Background(), "tcp", address)
	if err != nil {
		return
	}
	defer func() { _ = conn.Close() }()

	a.mu.Lock()
	a.ledger.FloodRequests[target]++
	a.mu.Unlock()

	// The server may hang up at any time.
	_, _ = fmt.Fprintf(conn, "%s\r\nHost: flood\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n",
		head, size)
	_, _ = conn.Write(filler[:size-1])
	_, _ = io.Copy(io.Discard, conn)
}
