// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package push_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/internal/agentpool/push"
)

const mine types.UID = "6f0c"

const body = `{"statusUpdate":{"taskId":"t-1","status":{"state":"TASK_STATE_COMPLETED"}}}`

// post is a receiver over real HTTP that counts the triggers.
type post struct {
	t     *testing.T
	url   string
	mu    sync.Mutex
	count int
	// fail is what the trigger returns, where it is not nil.
	fail error
}

func newPost(t *testing.T) *post {
	t.Helper()
	p := &post{t: t}
	server := httptest.NewServer(push.NewReceiver(tokens(t, 1), p.trigger))
	t.Cleanup(server.Close)
	p.url = server.URL
	return p
}

func (p *post) trigger(_ context.Context, uid types.UID) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if uid != mine {
		return push.ErrUnknown
	}
	p.count++
	return p.fail
}

func (p *post) triggered() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.count
}

// send makes a request; its header holds alternating names and values.
func (p *post) send(method, path string, body io.Reader, header ...string) (status int) {
	p.t.Helper()
	req, err := http.NewRequestWithContext(p.t.Context(), method, p.url+path, body)
	if err != nil {
		p.t.Fatal(err)
	}
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		p.t.Fatal(err)
	}
	_ = resp.Body.Close()
	return resp.StatusCode
}

func TestReceiver(t *testing.T) {
	const header = "A2A-Notification-Token"
	token := tokens(t, 1).Of(mine)
	for _, c := range []struct {
		name, method, path, body string
		header                   []string
		status, triggered        int
	}{
		{"a push", "POST", "/6f0c", body, []string{header, token}, 202, 1},
		{"with the header of 0.3", "POST", "/6f0c", body, []string{"X-" + header, token}, 202, 1},
		{"one header right and one wrong", "POST", "/6f0c", body, []string{header, "no", "X-" + header, token}, 202, 1},
		{"behind a path", "POST", "/a2a/push/6f0c", body, []string{header, token}, 202, 1},
		{"a body that can't be read is a push", "POST", "/6f0c", "<xml/>", []string{header, token}, 202, 1},
		{"without a body", "POST", "/6f0c", "", []string{header, token}, 202, 1},
		{"a large body", "POST", "/6f0c", strings.Repeat("x", 2<<20), []string{header, token}, 202, 1},
		{"no token", "POST", "/6f0c", body, nil, 401, 0},
		{"a wrong token", "POST", "/6f0c", body, []string{header, token[1:] + "A"}, 401, 0},
		{"the token in another header", "POST", "/6f0c", body, []string{"Authorization", "Bearer " + token}, 401, 0},
		{"another Delegation's token", "POST", "/6f0c", body, []string{header, tokens(t, 1).Of("7a7a")}, 401, 0},
		{"no such Delegation, and no token: same as for an existing one", "POST", "/7a7a", body, nil, 401, 0},
		{"no such Delegation, and a wrong token: same as for an existing one", "POST", "/7a7a", body, []string{header, token}, 401, 0},
		{"a Delegation that is gone", "POST", "/7a7a", body, []string{header, tokens(t, 1).Of("7a7a")}, 404, 0},
		{"no Delegation", "POST", "/", body, []string{header, token}, 401, 0},
		{"GET", "GET", "/6f0c", "", []string{header, token}, 405, 0},
		{"PUT", "PUT", "/6f0c", body, []string{header, token}, 405, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := newPost(t)
			status := p.send(c.method, c.path, strings.NewReader(c.body), c.header...)
			if status != c.status || p.triggered() != c.triggered {
				t.Errorf("status %d, %d triggers; want %d, %d", status, p.triggered(), c.status, c.triggered)
			}
		})
	}
}

func (p *post) push(body string) int {
	p.t.Helper()
	return p.send(http.MethodPost, "/6f0c", strings.NewReader(body), "A2A-Notification-Token", tokens(p.t, 1).Of(mine))
}

func TestPushThatFailsGets503(t *testing.T) {
	p := newPost(t)
	p.fail = errors.New("the cache isn't ready")
	if got := p.push(body); got != http.StatusServiceUnavailable {
		t.Errorf("status %d, want 503", got)
	}
}
