// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"bufio"
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestUserWhoLosesAccessLearnsNothingFromTheSharedIndex(t *testing.T) {
	t.Parallel()

	tests := map[string]struct {
		tokenLifetime time.Duration
		revoke        func(scene)
		wantStatus    int
	}{
		"the role is revoked": {
			tokenLifetime: time.Hour,
			revoke:        func(s scene) { s.Kubectl("delete", "rolebinding", "ben-"+approver) },
			wantStatus:    http.StatusForbidden,
		},
		"the token expires": {
			tokenLifetime: 8 * time.Second,
			revoke:        func(scene) {},
			wantStatus:    http.StatusUnauthorized,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newScene(t)
			ui := s.startMeteredWebUI()
			ben := "Authorization: Bearer " + issueToken("ben", tc.tokenLifetime)
			etag := request(t, ui.link("work"), "", ben).header.Get("ETag")
			events := openStream(t, ui.link("events"), ben)
			events.expect("message")

			tc.revoke(s)
			awaitStatus(t, ui.link("work"), tc.wantStatus, ben, "If-None-Match: "+etag)
			s.Create(s.Delegation("confidential").Build())
			ui.awaitRow(bearer("anna"), "confidential")

			events.expect("renew")
			for _, page := range []string{"work", "inbox", "conversation/confidential", "events"} {
				got := request(t, ui.link(page), "", ben)
				expectResponse(t, got, tc.wantStatus)
				assert.Omits(t, got.url, got.body, "confidential")
			}
		})
	}
}

func TestSharedIndexChecksAccessToEachKind(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.grant("dora", "approver-without-files")
	ui := s.startMeteredWebUI()

	for _, page := range []string{"agents", "schedules"} {
		expectResponse(t, request(t, ui.link(page), "", bearer("anna")), http.StatusOK)

		expectResponse(t, request(t, ui.link(page), "", bearer("dora")), http.StatusForbidden)
		expectResponse(t, request(t, ui.link("events")+"?page="+page, "", bearer("dora")), http.StatusForbidden)
	}
}

func TestWatchContinuesWithTheTokenOfAnotherUser(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	ui := s.startMeteredWebUI()
	anna := bearer("anna")
	ben := bearer("ben")
	expectResponse(t, request(t, ui.link("work"), "", ben), http.StatusOK)
	s.Create(s.Delegation("first").Build())
	ui.awaitRow(anna, "first")
	events := openStream(t, ui.link("events"), anna)
	events.expect("message")
	expectResponse(t, request(t, ui.link("work"), "", ben), http.StatusOK) // his token is the latest

	s.Kubectl("delete", "rolebinding", "ben-"+approver)
	awaitStatus(t, ui.link("work"), http.StatusForbidden, ben)
	ui.proxy.CloseClientConnections()
	s.Create(s.Delegation("second").Build())

	events.expect("message")
	ui.awaitRow(anna, "second")
	assert.Equal(t, "lists", ui.lists(), []string{"delegations"})
}

func awaitStatus(t *testing.T, address string, status int, headers ...string) {
	t.Helper()

	harness.Eventually(t, harness.Patience, fmt.Sprint("the status ", status), func(context.Context) (bool, string) {
		got := request(t, address, "", headers...)
		return got.status == status, got.body
	})
}

// stream is an open event stream. The web UI ends it within a minute.
type stream struct {
	t     *testing.T
	lines *bufio.Scanner
}

// openStream takes the token as bearer returns it.
func openStream(t *testing.T, address, token string) stream {
	t.Helper()

	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address, nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Authorization", strings.TrimPrefix(token, "Authorization: "))

	got, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = got.Body.Close() })

	return stream{t: t, lines: bufio.NewScanner(got.Body)}
}

// expect checks the name of the next event.
func (s stream) expect(want string) {
	s.t.Helper()

	for s.lines.Scan() {
		if name, isEvent := strings.CutPrefix(s.lines.Text(), "event: "); isEvent {
			assert.Equal(s.t, "the next event", name, want)
			return
		}
	}

	s.t.Fatalf("the stream has ended, want the event %s", want)
}
