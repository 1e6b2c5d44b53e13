// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/pipe"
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
			ctx, cancel := context.WithCancelCause(t.Context())
			defer cancel(nil)
			a := serveRaw(t, func(conn *net.TCPConn, _ received) {
				time.AfterFunc(200*time.Millisecond, func() { cancel(context.DeadlineExceeded) }) // not before it has the call
				_, err := io.WriteString(conn, text)
				for err == nil {
					time.Sleep(time.Millisecond)
					_, err = io.WriteString(conn, "x")
				}
			})
			expect(t, connect(t, a).GetTask(ctx, "t-1"), wire.Ambiguous, "Timeout")
		})
	}
}

// 30 KB of gzip can hold millions of values, and each decoded value takes far more memory than its text.
func TestResponsesWithMillionsOfValues(t *testing.T) {
	const task = `"result":{"task":{"id":"t-1","status":{"state":"completed"`
	for _, c := range []struct {
		name, head, value, tail string
		outcome                 wire.Outcome
	}{
		{"details of an error", `"error":{"code":-32602,"message":"no","data":[`, `0`, `]}`, wire.Refused},
		{"metadata", task + `},"metadata":{"a":[`, `{}`, `]}}}`, wire.Accepted},
		{"words of a name", task + `},"artifacts":[{"parts":["x"],"name":"`, `a a `, `"}]}}`, wire.Accepted},
		{"parts", task + `,"message":{"parts":[`, `""`, `]}}}}`, wire.Accepted},
	} {
		t.Run(c.name, func(t *testing.T) {
			body := []byte(`{"jsonrpc":"2.0",` + c.head + strings.Repeat(c.value+",", 3*maxResponseValues) + c.value + c.tail + `}`)
			a := serve(t, func(w http.ResponseWriter, _ received) { _, _ = w.Write(body) })
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			ex := send(t, connect(t, a))
			runtime.ReadMemStats(&after)
			if ex.Outcome != c.outcome || ex.Size() > 4096 {
				t.Errorf("%s with %d bytes, want %s with few", ex.Outcome, ex.Size(), c.outcome)
			}
			if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 4*maxResponseBytes {
				t.Errorf("%d MiB were allocated", allocated>>20)
			}
		})
	}
}

func TestValuesAreCountedWithoutParsing(t *testing.T) {
	for text, want := range map[string]int{
		`{"a":[1,2,{}]}`:            5,
		`["a,b,[c]"]`:               1,
		`["a\",b",1]`:               2,
		`["a\\",1]`:                 2,
		": \"\ndata: [\"a,b\",1,2]": 4, // a comment of an event stream opens no string
		": \"\rdata: [\"a,b\",1,2]": 4,
	} {
		if cut, got := cutAfterValues(text, 9); got != want || cut != text {
			t.Errorf("%s has %d values, want %d", text, got, want)
		}
	}
}

func TestLargeResponsesNeedAReservation(t *testing.T) {
	a := serve(t, func(w http.ResponseWriter, r received) {
		id := gjson.Get(r.body, "params.id").String()
		metadata := map[string]string{
			"small": `""`,
			"long":  strconv.Quote(strings.Repeat("x", maxFreeBytes)),
			"dense": "[" + strings.Repeat("0,", maxFreeValues) + "0]",
		}[id]
		body := rpcResult(fmt.Sprintf(`{"id":%q,"status":{"state":"working"},"metadata":{"x":%s}}`, id, metadata))
		_, _ = w.Write([]byte(strings.Replace(body, "$ID", r.id(), 1)))
	})
	client, m := connect(t, a), &ResponseMemory{}
	read := func(task, holder, source string) *Reservation {
		t.Helper()
		r := m.NewReservation(holder, source)
		expect(t, client.With(CallOptions{Reservation: r}).GetTask(t.Context(), task), wire.Accepted, "")
		return r
	}
	wait := func(task, holder, source string) {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		r := m.NewReservation(holder, source)
		defer r.Release()
		if ex := client.With(CallOptions{Reservation: r}).GetTask(ctx, task); ex.Code != wire.CodeTimeout {
			t.Errorf("the %s response of %s was read without a reservation", task, holder)
		}
	}

	read("long", "a", "a").Release() // a holder doesn't wait for the source of the same name
	first := read("long", "a", "shared")
	read("small", "a", "shared")
	wait("long", "a", "own") // the reservation outlasts the call
	wait("dense", "a", "own")
	reading := m.NewReservation("b", "slow")
	if err := reading.acquire(t.Context()); err != nil {
		t.Fatal(err)
	}
	wait("long", "c", "slow")
	third := read("dense", "c", "shared") // the first holder doesn't block its source
	wait("long", "d", "own")
	first.Release()
	for _, r := range []*Reservation{read("long", "d", "own"), reading, third} {
		r.Release()
	}
	if permits, waiting := m.queue.Count(nil); permits+waiting > 0 {
		t.Errorf("%d reservations are left, and %d wait", permits, waiting)
	}
}

func TestResponseThatWaitsForMemoryOutlastsTheAttemptsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		agent := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			_, _ = fmt.Fprintf(w, `{"result":{"message":{"messageId":"a","parts":[{"text":%q}]}}}`, strings.Repeat("x", 2*maxFreeBytes))
		})
		client, err := New(Config{
			Network:   Network{DialContext: pipe.Serve(t, agent)},
			Interface: v1alpha1.AgentInterface{URL: "http://finance.example.com"},
		})
		m := &ResponseMemory{}
		other := m.NewReservation("books", "finance")
		if err := errors.Join(err, other.acquire(t.Context())); err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		time.AfterFunc(time.Minute, other.Release)
		client = client.With(CallOptions{Reservation: m.NewReservation("books", "finance")})
		token := tokenUntil(t, time.Now().Add(time.Second))
		expect(t, client.SendMessage(t.Context(), token, newMessage(""), SendOptions{}), wire.Accepted, "")
	})
}
