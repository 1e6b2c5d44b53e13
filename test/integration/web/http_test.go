// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"context"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

type response struct {
	status int
	url    string
	body   string
	header http.Header
}

// request gets a page, or posts a form if there is one, and follows redirects. Headers are "Name: value".
func request(t *testing.T, address, form string, headers ...string) response {
	t.Helper()

	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address, strings.NewReader(form))
	if err != nil {
		t.Fatal(err)
	}
	if form != "" {
		r.Method = http.MethodPost
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		r.Header.Set(name, value)
	}
	r.Host = r.Header.Get("Host")

	got, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = got.Body.Close() }()

	body, err := io.ReadAll(got.Body)
	if err != nil {
		t.Fatal(err)
	}

	return response{status: got.StatusCode, url: got.Request.URL.String(), body: string(body), header: got.Header}
}

// bearer returns the header with which a user logs in to the shared web UI.
func bearer(user string) string {
	return "Authorization: Bearer " + issueToken(user, time.Hour)
}

// expectResponse checks the status of a response, and that its body has the texts.
func expectResponse(t *testing.T, got response, status int, texts ...string) {
	t.Helper()

	if got.status != status {
		t.Errorf("%s: status %d, want %d\n%.3000s", got.url, got.status, status, got.body)
	}
	for _, text := range texts {
		if !strings.Contains(got.body, text) {
			t.Errorf("%s: want %q in:\n%.3000s", got.url, text, got.body)
		}
	}
}

// expectPageText checks that the visible text of a page has the texts in this order.
func expectPageText(t *testing.T, address string, texts ...string) {
	t.Helper()

	withoutTags := regexp.MustCompile(`<[^>]*>`).ReplaceAllString(request(t, address, "").body, " ")
	expectInOrder(t, strings.Join(strings.Fields(withoutTags), " "), texts...)
}

func expectInOrder(t *testing.T, page string, texts ...string) {
	t.Helper()

	rest := page
	for _, text := range texts {
		_, after, found := strings.Cut(rest, text)
		if !found {
			t.Errorf("the page lacks %q, or shows it too early: %s", text, page)
			return
		}
		rest = after
	}
}

// awaitPage waits until a page has all the texts.
func awaitPage(t *testing.T, url string, texts ...string) {
	t.Helper()

	harness.Eventually(t, harness.Patience, url+" to show "+strings.Join(texts, ", "), func(context.Context) (bool, string) {
		body := request(t, url, "").body
		isMissing := func(text string) bool { return !strings.Contains(body, text) }
		return !slices.ContainsFunc(texts, isMissing), body
	})
}

// countRows returns the number of jobs in a list.
func countRows(list response) int {
	return strings.Count(list.body, `<tr id="row-`)
}
