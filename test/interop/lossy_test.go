// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package interop

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"sync"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// lostMark matches the messageIds whose first response is lost, in JSON and in protobuf.
var lostMark = regexp.MustCompile(`[a-z0-9-]+-lost-[a-z]+`)

// loseFirst forwards each marked message, and closes the connection instead of passing on the first response.
func loseFirst() harness.Around {
	var seen sync.Map
	shouldLose := func(body []byte) bool {
		mark := lostMark.Find(body)
		if mark == nil {
			return false
		}

		_, seenBefore := seen.LoadOrStore(string(mark), true)
		return !seenBefore
	}

	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			body, err := io.ReadAll(r.Body)
			if err != nil {
				return // the operator gave up
			}
			r.Body = io.NopCloser(bytes.NewReader(body))

			if shouldLose(body) {
				next.ServeHTTP(httptest.NewRecorder(), r)
				panic(http.ErrAbortHandler)
			}
			next.ServeHTTP(w, r)
		})
	}
}

// loseResponses starts a relay with loseFirst in front of a server, and returns the relay's URL.
func loseResponses(t *testing.T, upstream string) string {
	t.Helper()
	return harness.StartRelay(t, upstream, nil, loseFirst()).URL
}

// startGRPCRelay is harness.StartRelay for gRPC over HTTP/2 without TLS. It returns the URL.
func startGRPCRelay(t *testing.T, agentURL string, around harness.Around) string {
	t.Helper()

	agent, err := url.Parse(agentURL)
	must(t, err)

	protocols := &http.Protocols{}
	protocols.SetUnencryptedHTTP2(true)
	server := httptest.NewUnstartedServer(around(&httputil.ReverseProxy{
		Rewrite:       func(r *httputil.ProxyRequest) { r.SetURL(agent) },
		Transport:     &http.Transport{Protocols: protocols},
		FlushInterval: -1,
	}))
	server.Config.Protocols = protocols

	server.Start()
	t.Cleanup(func() {
		server.CloseClientConnections()
		server.Close()
	})
	return server.URL
}
