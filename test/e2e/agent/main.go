// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Command agent is the A2A 1.0 JSON-RPC agent of the end-to-end tests. The path of a call chooses the response:
//
//	/honest        a completed task with a result of one byte
//	/result/BYTES  a completed task with a result of that size
//	/slow/DELAY    the same as /honest, but a message blocks for that long, such as 60s
//	/bomb/FIELD    30 KB of gzip, which expand to millions of JSON values in error, metadata or parts
//
// The agent also performs the test actions that have to run inside the cluster's network: it receives notifications,
// reads pages and floods servers. It has no authentication, so don't expose it.
package main

import (
	"bytes"
	"compress/gzip"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/delegation-dev/delegation-operator/test/e2e/agent/ledger"
)

const (
	completedTask = `{"id":%q,"status":{"state":"TASK_STATE_COMPLETED"},"artifacts":[`
	bombTask      = `"result":{"task":{"id":"bomb","status":{"state":"TASK_STATE_COMPLETED"`
	largestBody   = 30 << 20
)

// filler is the content of all results and floods.
var filler = bytes.Repeat([]byte("x"), largestBody)

// bombs are the compressed ends of responses, after the id.
var bombs = map[string][]byte{
	"error":    newBomb(`"error":{"code":-32602,"message":"no","data":[`, `0,`, `0]}}`),
	"metadata": newBomb(bombTask+`},"metadata":{"a":[`, `{},`, `{}]}}}}`),
	"parts":    newBomb(bombTask+`,"message":{"parts":[`, `"",`, `""]}}}}}`),
}

type agent struct {
	mu     sync.Mutex
	ledger ledger.Ledger
	pushes []pushConfig
}

type pushConfig struct {
	ID    string
	Token string
}

type call struct {
	ID     json.RawMessage
	Method string
	Params struct {
		ID      string
		Message struct{ Parts [1]struct{ Text string } }
		Token   string
	}
}

func main() {
	a := &agent{ledger: ledger.Ledger{Arrivals: map[string][]time.Time{}, FloodRequests: map[string]int{}}}

	mux := http.NewServeMux()
	mux.HandleFunc("POST /honest", a.serveRPC)
	mux.HandleFunc("POST /working", a.serveRPC)
	mux.HandleFunc("POST /result/{bytes}", a.serveRPC)
	mux.HandleFunc("POST /slow/{delay}", a.serveRPC)
	mux.HandleFunc("POST /bomb/{field}", a.serveRPC)
	mux.HandleFunc("POST /notifications", a.recordNotification)
	mux.HandleFunc("POST /flood/{target}", a.startFlood)
	mux.HandleFunc("GET /fetch", fetchPage)
	mux.HandleFunc("GET /ledger", a.writeLedger)

	server := &http.Server{Addr: ":8090", Handler: mux, ReadHeaderTimeout: time.Minute}
	log.Fatal(server.ListenAndServe())
}

// serveRPC ignores errors of writes, since the manager hangs up on a response that is too large.
func (a *agent) serveRPC(w http.ResponseWriter, r *http.Request) {
	var c call
	if err := json.NewDecoder(r.Body).Decode(&c); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}

	if c.Method == "SendMessage" {
		a.recordMessage(&c)
		delay, _ := time.ParseDuration(r.PathValue("delay")) // 0 for the other paths
		time.Sleep(delay)
	}

	w.Header().Set("Content-Type", "application/json")
	head := fmt.Sprintf(`{"jsonrpc":"2.0","id":%s,`, c.ID)
	size, _ := strconv.Atoi(r.PathValue("bytes")) // 0 for the other paths
	bomb := bombs[r.PathValue("field")]

	switch {
	case c.Method == "SendMessage" && bomb != nil:
		w.Header().Set("Content-Encoding", "gzip")
		_, _ = w.Write(append(compress(head), bomb...)) // gzip members can be concatenated
	case c.Method == "SendMessage" && r.URL.Path == "/working":
		_, _ = fmt.Fprintf(w, `%s"result":{"task":{"id":%q,"status":{"state":"TASK_STATE_WORKING"}}}}`, head, rand.Text())
	case c.Method == "CreateTaskPushNotificationConfig":
		a.recordPushConfig(&c)
		_, _ = io.WriteString(w, head+`"result":{}}`)
	case c.Method == "SendMessage":
		writeTask(w, head+`"result":{"task":`, rand.Text(), size, `}}`)
	case c.Method == "GetTask", c.Method == "CancelTask":
		writeTask(w, head+`"result":`, c.Params.ID, size, `}`)
	default:
		_, _ = io.WriteString(w, head+`"error":{"code":-32601,"message":"no such method"}}`)
	}
}

func writeTask(w io.Writer, before, id string, resultSize int, after string) {
	_, _ = fmt.Fprintf(w, "%s"+completedTask, before, id)
	_, _ = io.WriteString(w, `{"artifactId":"result","name":"result.txt","parts":[{"text":"`)
	_, _ = w.Write(filler[:min(max(resultSize, 1), len(filler))])
	_, _ = io.WriteString(w, `"}]}]}`+after)
}

func newBomb(before, value, after string) []byte {
	return compress(before + strings.Repeat(value, largestBody/len(value)) + after)
}

func compress(text string) []byte {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, _ = io.WriteString(w, text) // a buffer never fails
	_ = w.Close()
	return out.Bytes()
}

func (a *agent) recordMessage(c *call) {
	a.mu.Lock()
	defer a.mu.Unlock()

	text := c.Params.Message.Parts[0].Text
	a.ledger.Arrivals[text] = append(a.ledger.Arrivals[text], time.Now())
}

func (a *agent) recordPushConfig(c *call) {
	a.mu.Lock()
	defer a.mu.Unlock()

	a.pushes = append(a.pushes, pushConfig{ID: c.Params.ID, Token: c.Params.Token})
}

func (a *agent) recordNotification(w http.ResponseWriter, r *http.Request) {
	var n ledger.Notification
	if err := json.NewDecoder(r.Body).Decode(&n); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()

	a.ledger.Notifications = append(a.ledger.Notifications, n)
}

func (a *agent) writeLedger(w http.ResponseWriter, _ *http.Request) {
	a.mu.Lock()
	defer a.mu.Unlock()
	_ = json.NewEncoder(w).Encode(a.ledger)
}

// fetchPage gets the parameter url with the bearer token of the parameter token. The API server's proxy can't do that,
// because it removes the header Authorization.
func fetchPage(w http.ResponseWriter, r *http.Request) {
	request, err := http.NewRequestWithContext(r.Context(), http.MethodGet, r.FormValue("url"), nil)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	request.Header.Set("Authorization", "Bearer "+r.FormValue("token"))

	response, err := http.DefaultClient.Do(request)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	defer func() { _ = response.Body.Close() }()

	w.WriteHeader(response.StatusCode)
	_, _ = io.Copy(w, response.Body)
}
