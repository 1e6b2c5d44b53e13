// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"context"
	"fmt"
	"html"
	"io"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"sync"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

const (
	tabUsers = 12
	// tabTime outlasts an event stream, so that each tab has to reconnect.
	tabTime = 50 * time.Second
)

// page loads a page of the shared web UI.
func page(path string) action {
	return action{label: "the page `" + path + "`", run: func(b *clientBench) {
		_, err := tab{url: b.uiURL + path, token: b.tokens[0]}.load(b.ctx)
		b.must(err)
	}}
}

// startWebUI returns once the shared web UI has read the namespace.
func (b *clientBench) startWebUI() (stop func()) {
	address := harness.FreeAddress(b.t)
	process := b.startProgram(pluginProgram, "ui --shared "+address, "Listening")
	b.uiURL = "http://" + address

	jobList(b.namespace).run(b)
	return process.Kill
}

// createUsers returns the tokens of the web UI's users. They have the role of the lab's user.
func (b *clientBench) createUsers() (tokens []string) {
	b.must(b.admin.Create(b.ctx, &rbacv1.ClusterRoleBinding{
		ObjectMeta: metav1.ObjectMeta{Name: "web-users"},
		RoleRef:    rbacv1.RoleRef{Kind: "ClusterRole", Name: "bench"},
		Subjects:   []rbacv1.Subject{{Kind: rbacv1.GroupKind, Name: "system:serviceaccounts:" + b.namespace}},
	}))

	for _, name := range makeNames("user", tabUsers) {
		user := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: b.namespace, Name: name}}
		b.must(b.admin.Create(b.ctx, user))

		request := &authenticationv1.TokenRequest{}
		b.must(b.admin.SubResource("token").Create(b.ctx, user, request))
		tokens = append(tokens, request.Status.Token)
	}
	return tokens
}

// measureIdleTabs opens the inbox for each user, and returns what the tabs cost while nothing changes.
func (b *clientBench) measureIdleTabs() cost {
	stop := webUI.start(b)
	defer stop()

	var tabs sync.WaitGroup
	defer tabs.Wait()
	ctx, closeTabs := context.WithCancel(b.ctx)
	defer closeTabs()

	for _, token := range b.tokens {
		t := tab{url: b.uiURL + "/inbox/" + b.namespace, token: token}
		events, err := t.findEvents(ctx)
		b.must(err)
		tabs.Go(func() { t.stayOpen(ctx, events) })
	}

	return b.measureWithLists(func() { time.Sleep(b.scaleTime(tabTime)) })
}

// tab keeps a user's page up to date, as internal/web/static/page.js does, but always asks for the whole page.
type tab struct{ url, token string }

var eventsAttribute = regexp.MustCompile(`data-events="([^"]+)"`)

// findEvents loads the page, and returns the URL of its event stream.
func (t tab) findEvents(ctx context.Context) (string, error) {
	content, err := t.load(ctx)
	if err != nil {
		return "", err
	}

	attribute := eventsAttribute.FindStringSubmatch(content)
	if attribute == nil {
		return "", fmt.Errorf("%s names no event stream", t.url)
	}

	base, err := url.Parse(t.url)
	if err != nil {
		return "", err
	}
	events, err := base.Parse(html.UnescapeString(attribute[1]))
	return fmt.Sprint(events), err
}

// stayOpen follows the event stream until ctx ends.
func (t tab) stayOpen(ctx context.Context, events string) {
	const retryTime = 3 * time.Second

	wait.UntilWithContext(ctx, func(ctx context.Context) {
		for t.followUntilRenewal(ctx, events) {
		}
	}, retryTime)
}

// followUntilRenewal loads the page after each message of one stream. It returns false if the stream has failed.
func (t tab) followUntilRenewal(ctx context.Context, events string) bool {
	stream, err := t.open(ctx, events)
	if err != nil {
		return false
	}
	defer func() { _ = stream.Close() }()

	for lines := bufio.NewScanner(stream); lines.Scan(); {
		switch lines.Text() {
		case "event: message":
			_, _ = t.load(ctx) // a browser would only show that it is offline
		case "event: renew":
			return true
		}
	}
	return false
}

func (t tab) load(ctx context.Context) (string, error) {
	body, err := t.open(ctx, t.url)
	if err != nil {
		return "", err
	}
	defer func() { _ = body.Close() }()

	content, err := io.ReadAll(body)
	return string(content), err
}

// open returns the body of a successful response.
func (t tab) open(ctx context.Context, address string) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+t.token)

	response, err := httpClient.Do(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		_ = response.Body.Close()
		return nil, fmt.Errorf("%s responds with %s", address, response.Status)
	}
	return response.Body, nil
}

// jobList returns the page that lists the jobs of a namespace.
func jobList(namespace string) action {
	return page("/" + path.Join("work", namespace))
}
