// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"context"
	"crypto/sha256"
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestUsersAndRenewedTokensShareOneListOfEachKind(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.grant("ben", viewer)
	for i := range 50 {
		s.Create(s.Delegation(fmt.Sprint("job-", i)).Build())
	}
	ui := s.startMeteredWebUI()

	for _, user := range []string{"anna", "ben"} {
		for renewal := range 6 {
			token := "Authorization: Bearer " + issueToken(user, time.Duration(1+renewal)*time.Hour)
			for _, page := range []string{"inbox", "work", "conversation/job-1", "agents", "schedules"} {
				expectResponse(t, request(t, ui.link(page), "", token), http.StatusOK)
			}
			openStream(t, ui.link("events"), token).expect("message")
		}
	}

	assert.Equal(t, "lists", ui.lists(), []string{"delegations", "remoteagents", "delegationschedules"})
}

func TestUnchangedPageIsNeitherReadNorSentAgain(t *testing.T) {
	t.Parallel()

	for _, page := range []string{"conversation/report", "inbox/report"} {
		t.Run(page, func(t *testing.T) {
			s := newScene(t)
			s.createWithResult("report", strings.Repeat("balanced\n", 110_000))
			ui := s.startMeteredWebUI()
			ben := bearer("ben")
			first := request(t, ui.link(page), "", ben)
			expectResponse(t, first, http.StatusOK, "balanced\nbalanced", html.EscapeString(first.header.Get("ETag")))

			s.Create(s.Delegation("other").Build())
			ui.awaitRow(ben, "other")
			ui.reset()
			refresh := request(t, ui.link(page), "", ben, "If-None-Match: "+first.header.Get("ETag"))

			expectResponse(t, refresh, http.StatusNotModified)
			assert.Equal(t, "bytes of the refresh", len(refresh.body), 0)
			assert.Equal(t, "requests to the API server", ui.requests(), []string{"POST selfsubjectaccessreviews"})
		})
	}
}

func TestOpenResultIsNotDownloadedAgainToCountWaitingJobs(t *testing.T) {
	t.Parallel()
	needBrowser(t)
	s := newScene(t)
	s.createWithResult("report", "balanced")
	s.createLostJob("lost")

	s.browse("keepUnchangedPage", s.webUIOf("anna"))
}

func TestPageIsSentAgainIfSomethingOnItHasChanged(t *testing.T) {
	t.Parallel()

	tests := map[string]struct {
		page   string
		change func(scene)
		want   string
	}{
		"the job changes": {
			page:   "conversation/report",
			change: func(s scene) { s.Kubectl("label", "dlg", "report", "month=september") },
			want:   "month=september",
		},
		"the job gets a revision": {
			page:   "conversation/report",
			change: func(s scene) { s.Create(s.Refinement("shorter", "report", "Leave out fees").Build()) },
			want:   "Leave out fees",
		},
		"the item of the inbox changes": {
			page: "inbox/report",
			change: func(s scene) {
				s.Kubectl("patch", "dlg", "report", "--subresource=status", "--type=merge", "-p",
					`{"status":{"delivery":{"lastError":{"code":"Timeout","message":"too slow"}}}}`)
			},
			want: "too slow",
		},
		"the list gets a job": {
			page:   "work",
			change: func(s scene) { s.Create(s.Delegation("other").Build()) },
			want:   "row-other",
		},
		"an agent is added": {
			page:   "agents",
			change: func(s scene) { s.Create(s.RemoteAgent("http://127.0.0.1:1").Named("payments").Build()) },
			want:   "agent-payments",
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			s := newScene(t)
			s.createWithResult("report", "balanced")
			ui := s.startMeteredWebUI()
			ben := bearer("ben")
			etag := request(t, ui.link(tc.page), "", ben).header.Get("ETag")
			events := openStream(t, ui.link("events")+"?page="+strings.Split(tc.page, "/")[0], ben)
			events.expect("message")

			tc.change(s)

			events.expect("message")
			harness.Eventually(t, harness.Patience, "the page to show "+tc.want, func(context.Context) (bool, string) {
				body := request(t, ui.link(tc.page), "", ben, "If-None-Match: "+etag).body
				return strings.Contains(body, tc.want), body
			})
		})
	}
}

func TestRequestAboveALimitIsToldWhichOne(t *testing.T) {
	t.Parallel()
	ui := newScene(t).startMeteredWebUI()

	t.Run("a form", func(t *testing.T) {
		got := request(t, ui.link("inbox/mine"), "text="+strings.Repeat("x", 1<<20), bearer("ben"))

		expectResponse(t, got, http.StatusRequestEntityTooLarge, "Nothing was sent", "1 MiB", "shorten the text")
	})

	t.Run("headers", func(t *testing.T) {
		got := request(t, ui.link("work"), "", bearer("ben"), "Cookie: session="+strings.Repeat("x", 100_000))

		expectResponse(t, got, http.StatusRequestHeaderFieldsTooLarge, "32 KiB", "cookies")
	})
}

// createWithResult creates a completed job whose result is in a ConfigMap. It needs a scene without a manager.
func (s scene) createWithResult(name, text string) {
	s.Create(s.ConfigMap(name, map[string]string{"result": text}))
	s.createWithStatus(s.Delegation(name), v1alpha1.PhaseCompleted, v1alpha1.ReasonCompleted, fmt.Sprintf(
		`"completionTime":"2026-01-01T00:00:00Z","artifacts":[{"name":"report.log","size":%d,"digest":"sha256:%x",`+
			`"configMapRefs":[{"name":%q,"key":"result"}]}],`, len(text), sha256.Sum256([]byte(text)), name))
}

// meteredWebUI is a shared web UI whose requests to the API server are recorded, except for watches.
type meteredWebUI struct {
	scene scene
	root  string
	proxy *httptest.Server

	mu sync.Mutex
	// recorded has the method and the last path segment of each request.
	recorded []string
}

func (s scene) startMeteredWebUI() *meteredWebUI {
	ui := &meteredWebUI{scene: s}
	ui.proxy = startProxy(s.t, func(r *http.Request) {
		ui.mu.Lock()
		defer ui.mu.Unlock()

		if !r.URL.Query().Has("watch") {
			ui.recorded = append(ui.recorded, r.Method+" "+path.Base(r.URL.Path))
		}
	})

	ui.root, _ = s.startWebUI("--shared=127.0.0.1:0", "--server", ui.proxy.URL)
	return ui
}

// link returns the address of a path such as inbox/NAME.
func (ui *meteredWebUI) link(path string) string {
	return ui.scene.linkBelow(ui.root, path)
}

func (ui *meteredWebUI) requests() []string {
	ui.mu.Lock()
	defer ui.mu.Unlock()

	return slices.Clone(ui.recorded)
}

func (ui *meteredWebUI) reset() {
	ui.mu.Lock()
	defer ui.mu.Unlock()

	ui.recorded = nil
}

// lists returns the resource of each list request.
func (ui *meteredWebUI) lists() []string {
	var resources []string
	for _, recorded := range ui.requests() {
		method, resource, _ := strings.Cut(recorded, " ")
		isCollection := slices.Contains([]string{"delegations", "remoteagents", "delegationschedules", "namespaces"}, resource)
		if method == http.MethodGet && isCollection {
			resources = append(resources, resource)
		}
	}

	return resources
}

// awaitRow waits until the index has a job.
func (ui *meteredWebUI) awaitRow(token, name string) {
	t := ui.scene.t
	t.Helper()

	harness.Eventually(t, harness.Patience, "the list to show "+name, func(context.Context) (bool, string) {
		body := request(t, ui.link("work"), "", token).body
		return strings.Contains(body, `"row-`+name+`"`), body
	})
}
