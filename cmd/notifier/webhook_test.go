// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"sync/atomic"
	"testing"
)

func TestRefusalThatLooksLikeASuccessIsRetried(t *testing.T) {
	t.Parallel()
	refusals := []struct {
		respond http.Handler
		wantLog string
	}{
		{
			respond: http.RedirectHandler("/login", http.StatusFound),
			wantLog: "redirects with HTTP 302",
		},
		{
			respond: http.RedirectHandler("/login", http.StatusTemporaryRedirect),
			wantLog: "redirects with HTTP 307",
		},
		{
			respond: respondOK(`{"ok": false, "error": "not_in_channel"}`),
			wantLog: "not_in_channel",
		},
		{
			respond: respondOK("Webhook message delivery failed with error: Microsoft Teams endpoint returned HTTP error 429"),
			wantLog: "HTTP error 429",
		},
	}
	s := cluster.Space(t)
	receivers := []*inbox{startWebhook(t, nil)}
	for _, refusal := range refusals {
		receivers = append(receivers, startWebhookThatRefusesOnce(t, refusal.respond))
	}
	subscribe(t, s, receivers...)
	process := startNotifier(t, s)

	setStatus(t, s, "d", asking("?"))

	awaitRecord(s, "d", "question-1", len(receivers))
	for _, receiver := range receivers {
		receiver.require(t, "d/question-1")
	}
	for _, refusal := range refusals {
		awaitLog(t, process, refusal.wantLog)
	}
}

func respondOK(body string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, body) }
}

// startWebhookThatRefusesOnce passes the first notification to refuse, and accepts the others. It has a login page.
func startWebhookThatRefusesOnce(t *testing.T, refuse http.Handler) *inbox {
	t.Helper()
	receiver := startWebhook(t, nil)
	accepting, err := url.Parse(receiver.url)
	must(t, err)

	var requests atomic.Int32
	mux := http.NewServeMux()
	mux.Handle("/login", respondOK("<h1>Sign in</h1>"))
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		isFirst := requests.Add(1) == 1
		if isFirst {
			refuse.ServeHTTP(w, r)
			return
		}
		httputil.NewSingleHostReverseProxy(accepting).ServeHTTP(w, r)
	})

	receiver.url = serve(t, mux.ServeHTTP)
	return receiver
}
