// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/pipe"
)

const (
	wellKnown    = "/.well-known/agent-card.json"
	oldWellKnown = "/.well-known/agent.json"
	simpleCard   = `{"name":"Bookkeeper","url":"/a2a","skills":[]}`
	signInPage   = "<!doctype html><title>Sign in</title>"
)

func TestFetchCardFindsTheCard(t *testing.T) {
	card := respondWith(200, simpleCard)

	tests := map[string]struct {
		site site
		// cardURLPath is the path of spec.cardURL.
		cardURLPath string
		// lastPath is where the card was read the last time.
		lastPath string
		wantPath string
	}{
		"at the base URL":              {site: site{wellKnown: card, oldWellKnown: card}, wantPath: wellKnown},
		"below a path":                 {site: site{"/books" + wellKnown: card}, cardURLPath: "/books/", wantPath: "/books" + wellKnown},
		"at its own URL":               {site: site{"/cards/b.json": card}, cardURLPath: "/cards/b.json", wantPath: "/cards/b.json"},
		"at its own URL without .json": {site: site{"/cards/books": card}, cardURLPath: "/cards/books", wantPath: "/cards/books"},

		"at the old location after a 404": {site: site{oldWellKnown: card}, wantPath: oldWellKnown},
		"at the old location after a 401": {site: site{wellKnown: respondWith(401, ""), oldWellKnown: card}, wantPath: oldWellKnown},
		"at the old location after a 403": {site: site{wellKnown: respondWith(403, ""), oldWellKnown: card}, wantPath: oldWellKnown},
		"at the old location after a 500": {site: site{wellKnown: respondWith(500, ""), oldWellKnown: card}, wantPath: oldWellKnown},
		"at the old location after a web page": {
			site:     site{wellKnown: respondWith(200, signInPage, "Content-Type", "text/html"), oldWellKnown: card},
			wantPath: oldWellKnown,
		},
		"at the old location after other JSON": {
			site:     site{wellKnown: respondWith(200, `{"detail":"no"}`), oldWellKnown: card},
			wantPath: oldWellKnown,
		},
		"at the old location again": {
			site:     site{oldWellKnown: card},
			lastPath: oldWellKnown,
			wantPath: oldWellKnown,
		},
		"at the new location once it appears there": {
			site:     site{wellKnown: card, oldWellKnown: card},
			lastPath: oldWellKnown,
			wantPath: wellKnown,
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			origin, _ := serveSite(t, tc.site)
			agent := remoteAgent(origin + tc.cardURLPath)
			if tc.lastPath != "" {
				agent.Status.Card = &v1alpha1.CardStatus{URL: origin + tc.lastPath}
			}

			got, err := fetchPublicCard(t, agent, CardOptions{})
			if err != nil {
				t.Fatalf("FetchCard failed: %v", err)
			}

			assert.Equal(t, "card URL", got.Status.URL, origin+tc.wantPath)
		})
	}
}

func TestFetchCardNamesTheLocationThatFailed(t *testing.T) {
	tests := map[string]struct {
		site     site
		lastPath string
		// wantText follows the origin in the error.
		wantText string
	}{
		"the new location, if there is no card anywhere": {
			site:     site{"/": respondWith(200, signInPage, "Content-Type", "text/html")},
			wantText: wellKnown,
		},
		"the new location, without falling back once it has served the card": {
			site:     site{wellKnown: respondWith(503, ""), oldWellKnown: respondWith(200, simpleCard)},
			lastPath: wellKnown,
			wantText: wellKnown,
		},
		"the old location, if it last served the card": {
			site:     site{wellKnown: respondWith(200, "<html>", "Content-Type", "text/html"), oldWellKnown: respondWith(503, "")},
			lastPath: oldWellKnown,
			wantText: oldWellKnown + ": HTTP 503",
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			origin, _ := serveSite(t, tc.site)
			agent := remoteAgent(origin)
			if tc.lastPath != "" {
				agent.Status.Card = &v1alpha1.CardStatus{URL: origin + tc.lastPath}
			}

			_, err := fetchPublicCard(t, agent, CardOptions{})

			checkErrorIs(t, err, ErrCardUnavailable)
			assert.Contains(t, "error", fmt.Sprint(err), origin+tc.wantText)
		})
	}
}

func TestFetchCardDecodesWhatVerifyMakesOfTheServedDocument(t *testing.T) {
	const served = "\n" + simpleCard + "\n"
	origin, _ := serveSite(t, site{wellKnown: respondWith(200, served), oldWellKnown: respondWith(200, simpleCard)})
	verify := func(document []byte) ([]byte, error) {
		assert.Equal(t, "document to verify", string(document), served)
		return []byte(`{"name":"Signed","skills":[]}`), nil
	}

	card, err := fetchPublicCard(t, remoteAgent(origin), CardOptions{Verify: verify})
	if err != nil {
		t.Fatalf("FetchCard failed: %v", err)
	}

	assert.Equal(t, "name", card.Status.Name, "Signed")
	assert.Equal(t, "interfaces", card.Interfaces, nil)
}

func TestFetchCardTriesNoOtherLocationIfVerificationFails(t *testing.T) {
	origin, host := serveSite(t, site{wellKnown: respondWith(200, simpleCard), oldWellKnown: respondWith(200, simpleCard)})
	errForged := errors.New("forged")
	verify := func([]byte) ([]byte, error) { return nil, errForged }

	_, err := fetchPublicCard(t, remoteAgent(origin), CardOptions{Verify: verify})

	checkErrorIs(t, err, errForged)
	checkRequestCount(t, host, 1)
	assert.Equal(t, "path", host.firstRequest(t).URL.Path, wellKnown)
}

func TestFetchCardRefusesAnUnusableURL(t *testing.T) {
	policy, err := egress.NewPolicy(egress.PolicyConfig{})
	if err != nil {
		t.Fatal(err)
	}

	tests := map[string]struct {
		url      string
		network  Network
		wantErr  error
		wantText string
	}{
		"a relative URL": {
			url:      "books",
			wantErr:  ErrCardUnavailable,
			wantText: "absolute",
		},
		"a URL with credentials": {
			url:      "https://me:s3cr3t@a.example.com",
			wantErr:  ErrCardUnavailable,
			wantText: "without credentials",
		},
		"an address that the egress policy denies": {
			url:      "http://169.254.169.254/card.json",
			network:  Network{DialContext: policy.DialContext},
			wantErr:  egress.ErrDenied,
			wantText: "169.254.169.254",
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			_, err := FetchCard(t.Context(), tc.network, remoteAgent(tc.url), auth.Credentials{}, CardOptions{})

			checkErrorIs(t, err, tc.wantErr)
			assert.Contains(t, "error", fmt.Sprint(err), tc.wantText)
			assert.Omits(t, "error", fmt.Sprint(err), "s3cr3t")
		})
	}
}

func TestFetchCardRefusesAnUnusableResponse(t *testing.T) {
	oversizedCard := strings.Repeat(" ", maxCardBytes) + simpleCard

	tests := map[string]struct {
		host     http.HandlerFunc
		wantErr  error
		wantText string
	}{
		"a card that is too large": {
			host:     func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, oversizedCard) },
			wantErr:  ErrCardInvalid,
			wantText: "the limit of 1 MiB",
		},
		"a card that is too large after decompression": {
			host:     func(w http.ResponseWriter, _ *http.Request) { writeCompressed(w, strings.NewReader(oversizedCard)) },
			wantErr:  ErrCardInvalid,
			wantText: "the limit of 1 MiB",
		},
		"headers that are too long": {
			host:    func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("X-Long", strings.Repeat("x", 300<<10)) },
			wantErr: ErrCardUnavailable,
		},
		"a redirect": {
			host:     http.RedirectHandler("http://127.0.0.1:1/new.json?key=s3cr3t", http.StatusPermanentRedirect).ServeHTTP,
			wantErr:  ErrCardUnavailable,
			wantText: "redirects to http://127.0.0.1:1/new.json,",
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			_, err := fetchPublicCard(t, remoteAgent(serveURL(t, tc.host)), CardOptions{})

			checkErrorIs(t, err, tc.wantErr)
			assert.Contains(t, "error", fmt.Sprint(err), tc.wantText)
			assert.Omits(t, "error", fmt.Sprint(err), "s3cr3t")
		})
	}
}

func TestFetchCardEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		silentHost := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
		network := Network{DialContext: pipe.Serve(t, silentHost)}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()

		_, err := FetchCard(ctx, network, remoteAgent("http://agent.example.com"), auth.Credentials{}, CardOptions{})

		checkErrorIs(t, err, ErrCardUnavailable)
		checkErrorIs(t, err, context.DeadlineExceeded)
	})
}

// site has a handler for each path.
type site map[string]agentHandler

// serveSite starts a host for a site. Any other path is not found.
func serveSite(t *testing.T, handlers site) (origin string, host *testAgent) {
	t.Helper()

	return serveCardHost(t, func(w http.ResponseWriter, r received) {
		handle, found := handlers[r.URL.Path]
		if !found {
			w.WriteHeader(http.StatusNotFound)
			return
		}
		handle(w, r)
	})
}

func serveCardHost(t *testing.T, handle agentHandler) (origin string, host *testAgent) {
	t.Helper()

	host = serve(t, handle)
	return strings.TrimSuffix(host.url, "/a2a"), host
}

func remoteAgent(cardURL string) *v1alpha1.RemoteAgent {
	return &v1alpha1.RemoteAgent{Spec: v1alpha1.RemoteAgentSpec{CardURL: cardURL}}
}

// fetchPublicCard fetches a card without credentials.
func fetchPublicCard(t *testing.T, agent *v1alpha1.RemoteAgent, options CardOptions) (*Card, error) {
	t.Helper()
	return FetchCard(t.Context(), Network{}, agent, auth.Credentials{}, options)
}

func writeCompressed(w http.ResponseWriter, body io.Reader) {
	w.Header().Set("Content-Encoding", "gzip")

	compressor := gzip.NewWriter(w)
	_, _ = io.Copy(compressor, body)
	_ = compressor.Close()
}
