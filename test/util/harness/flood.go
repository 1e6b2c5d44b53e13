// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package harness

import (
	"io"
	"net"
	"strings"
	"sync"
	"testing"
	"time"
)

// floodTime is how long Flood lets a server read. A server that protects itself never reads everything.
const floodTime = 2 * time.Second

// Flood opens count connections, writes the pieces of a request to each, and gives the server time to read them.
// It reads no response. The connections stay open until disconnect is called or the test ends.
// Connections above the server's limit must fit into the kernel's accept queue (net.core.somaxconn).
func Flood(t testing.TB, address string, count int, request func(i int) []string) (disconnect func()) {
	t.Helper()
	var conns []net.Conn
	disconnect = func() {
		for _, conn := range conns {
			_ = conn.Close()
		}
	}
	t.Cleanup(disconnect)

	var writers sync.WaitGroup
	for i := range count {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", address)
		must(t, err)
		conns = append(conns, conn)
		must(t, conn.(*net.TCPConn).SetLinger(0)) // Close discards unsent data
		must(t, conn.SetWriteDeadline(time.Now().Add(floodTime)))
		writers.Go(func() {
			for _, piece := range request(i) {
				// Hiding WriteTo makes Copy use a small buffer, instead of a copy of the piece for each connection.
				_, _ = io.Copy(conn, io.LimitReader(strings.NewReader(piece), int64(len(piece))))
			}
		})
	}

	time.Sleep(floodTime) // a completed write may still be in the kernel's buffers
	writers.Wait()
	return disconnect
}
