// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agent

import (
	"compress/gzip"
	"context"
	"io"
	"net"
	"net/http"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/internal/agent/wire"
)

// endlessReader repeats a text.
type endlessReader string

func (e endlessReader) Read(b []byte) (int, error) { return copy(b, e), nil }

// Whatever an agent sends, a call ends and takes no more than its share of memory.
func TestEndlessResponses(t *testing.T) {
	for _, c := range []struct {
		name  string
		agent *testAgent
		code  string
	}{
		{"a body without an end", serve(t, func(w http.ResponseWriter, _ received) {
			_, _ = io.Copy(w,
				endlessReader(strings.Repeat(" ", 4096)))
		}), "ResponseTooLarge"},
		{"a compressed body that unpacks to too much", serve(t, func(w http.ResponseWriter, _ received) {
			w.Header().Set("Content-Encoding", "gzip")
			packed := gzip.NewWriter(w)
			_, _ = io.Copy(packed, io.LimitReader(endlessReader(strings.Repeat("x", 4096)), 1<<30))
			_ = packed.Close()
		}), "ResponseTooLarge"},
		{"headers without an end", serveRaw(t, func(conn *net.TCPConn, _ received) {
			_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\nX-Long: ")
			_, _ = io.Copy(conn, endlessReader("x"))
		}), "ResponseLost"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			expect(t, send(t, connect(t, c.agent)), wire.Ambiguous, c.code)
			runtime.ReadMemStats(&after)
			if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 10*maxResponseBytes {
				t.Errorf("%d MiB were allocated", allocated>>20)
			}
		})
	}
}

// A response that comes byte by byte is bounded by the call's context, in each of its stages.
func TestSlowResponses(t *testing.T) {
	for name, text := range map[string]string{
		"the headers": "HTTP/1.1 200 OK\r\nX-Slow: ", "the body": "HTTP/1.1 200 OK\r\nContent-Length: 1000000\r\n\r\n",
	} {
		t.Run(name, func(t *testing.T) {
			a := serveRaw(t, func(conn *net.TCPConn, _ received) {
				_, err := io.WriteString(conn, text)
				for err == nil {
					time.Sleep(time.Millisecond)
					_, err = io.WriteString(conn, "x")
				}
			})
			ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
			defer cancel()
			expect(t, connect(t, a).GetTask(ctx, "t-1"), wire.Ambiguous, "Timeout")
		})
	}
}
