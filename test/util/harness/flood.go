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

// Flood opens count connections, and writes the pieces of a request to each. It reads no response, and keeps the
// connections open until the test ends. It returns when the server has read or refused the requests, or stops reading.
func Flood(t testing.TB, address string, count int, request func(i int) []string) {
	t.Helper()
	var writers sync.WaitGroup
	for i := range count {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", address)
		must(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		must(t, conn.SetWriteDeadline(time.Now().Add(floodTime)))
		writers.Go(func() {
			for _, piece := range request(i) {
				// Hiding WriteTo makes Copy use a small buffer, instead of a copy of the piece for each connection.
				_, _ = io.Copy(conn, io.LimitReader(strings.NewReader(piece), int64(len(piece))))
			}
		})
	}
	writers.Wait()
}
