// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync/atomic"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestLiveUpdatesPassThroughAProxy(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	root := s.startLoginProxy("ben")
	events := openStream(t, s.linkBelow(root, "events"), "")
	events.expect("message")
	before := request(t, s.linkBelow(root, "work"), "")

	s.Create(s.Delegation("new").Build())

	events.expect("message")
	after := request(t, s.linkBelow(root, "work"), "", "If-None-Match: "+before.header.Get("ETag"))
	expectResponse(t, after, http.StatusOK, "row-new")
	job := request(t, s.linkBelow(root, "conversation/new"), "")
	expectResponse(t, job, http.StatusOK, `data-events="./../../events/`)
}

func TestFormWithAnExpiredLoginSendsNothingAndKeepsTheText(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	form := "text=The+closing+rate&digest=" + s.askInPlainText("mine").Status.Questions[0].Digest
	root, _ := s.startWebUI("--shared=127.0.0.1:0")

	got := request(t, s.linkBelow(root, "inbox/mine"), form, "Authorization: Bearer "+issueToken("ben", -time.Hour))

	expectResponse(t, got, http.StatusUnauthorized, "Nothing was sent", "You wrote: The closing rate", "Log in again")
	assert.Omits(t, "the Delegations", s.Kubectl("get", "delegations", "-o", "name"), "reply")
}

func TestOpenFormSurvivesAnExpiredLogin(t *testing.T) {
	needFullRun(t)
	s := newScene(t)
	s.askInPlainText("mine")

	s.browse("outliveLogin", s.startLoginProxy("ben"))

	assert.Equal(t, "reply", *s.Get("mine-reply-1").Spec.Message.Parts[0].Text, "The closing rate")
}

// startLoginProxy runs a shared web UI below a path of a proxy that adds the user's token, and returns its root.
// A request for /login?lifetime=DURATION replaces the token.
func (s scene) startLoginProxy(user string) string {
	address, _ := s.startWebUI("--shared=127.0.0.1:0", "--namespaces", s.Namespace)
	target, err := url.Parse(address)
	if err != nil {
		s.t.Fatal(err)
	}

	var token atomic.Value
	token.Store(issueToken(user, time.Hour))

	mux := http.NewServeMux()
	mux.HandleFunc("/login", func(_ http.ResponseWriter, r *http.Request) {
		lifetime, err := time.ParseDuration(r.FormValue("lifetime"))
		if err != nil {
			s.t.Error(err)
		}
		token.Store(issueToken(user, lifetime))
	})
	mux.Handle("/agents/", http.StripPrefix("/agents", &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(target)
		r.Out.Header.Set("Authorization", fmt.Sprint("Bearer ", token.Load()))
	}}))

	proxy := httptest.NewServer(mux)
	s.t.Cleanup(proxy.Close)
	return proxy.URL + "/agents/"
}
