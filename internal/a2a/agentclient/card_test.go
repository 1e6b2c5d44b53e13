// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
)

const (
	wellKnown    = "/.well-known/agent-card.json"
	oldWellKnown = "/.well-known/agent.json"
	simpleCard   = `{"name":"Bookkeeper","url":"/a2a","skills":[]}`
)

// site has a document for each path. A document that is a number is an HTTP status.
type site map[string]string

// publishCard serves a site. Other paths are HTTP 404.
func publishCard(t *testing.T, documents site) (base string, requests *[]string) {
	t.Helper()
	statuses := map[string]int{"401": 401, "403": 403, "500": 500, "503": 503, "": 404}
	requests = &[]string{}
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		*requests = append(*requests, r.URL.Path)
		document := documents[r.URL.Path]
		if status := statuses[document]; status != 0 {
			w.WriteHeader(status)
			return
		}
		_, _ = io.WriteString(w, document)
	}))
	t.Cleanup(s.Close)
	return s.URL, requests
}

func remoteAgent(cardURL string) *v1alpha1.RemoteAgent {
	return &v1alpha1.RemoteAgent{Spec: v1alpha1.RemoteAgentSpec{CardURL: cardURL}}
}

func TestFetchCardFindsTheCard(t *testing.T) {
	const page = "<!doctype html><title>Sign in</title>"
	for _, c := range []struct {
		name    string
		site    site
		cardURL string // after the server's address
		from    string // where the card was read the last time
		want    string // where it is read now; "" for nowhere
	}{
		{"at the base URL", site{wellKnown: simpleCard, oldWellKnown: simpleCard}, "", "", wellKnown},
		{"below a path", site{"/books" + wellKnown: simpleCard}, "/books/", "", "/books" + wellKnown},
		{"at its own URL", site{"/cards/books.json": simpleCard}, "/cards/books.json", "", "/cards/books.json"},
		{"at its own URL without .json", site{"/cards/books": simpleCard}, "/cards/books", "", "/cards/books"},
		{"at the old location behind a 404", site{oldWellKnown: simpleCard}, "", "", oldWellKnown},
		{"at the old location behind a 401", site{wellKnown: "401", oldWellKnown: simpleCard}, "", "", oldWellKnown},
		{"at the old location behind a 403", site{wellKnown: "403", oldWellKnown: simpleCard}, "", "", oldWellKnown},
		{"at the old location behind a 500", site{wellKnown: "500", oldWellKnown: simpleCard}, "", "", oldWellKnown},
		{"at the old location behind a web page", site{wellKnown: page, oldWellKnown: simpleCard}, "", "", oldWellKnown},
		{"at the old location behind other JSON", site{wellKnown: `{"detail":"no"}`, oldWellKnown: simpleCard}, "", "", oldWellKnown},
		{"at the old location again", site{oldWellKnown: simpleCard}, "", oldWellKnown, oldWellKnown},
		{"at the new location after the old one", site{wellKnown: simpleCard, oldWellKnown: simpleCard}, "", oldWellKnown, wellKnown},
		{"not at the old location after the new one", site{wellKnown: "503", oldWellKnown: simpleCard}, "", wellKnown, ""},
		{"nowhere", site{"/": page}, "", "", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			base, _ := publishCard(t, c.site)
			ra := remoteAgent(base + c.cardURL)
			if c.from != "" {
				ra.Status.Card = &v1alpha1.CardStatus{URL: base + c.from}
			}
			card, err := FetchCard(t.Context(), Network{}, ra, auth.Credentials{}, CardOptions{})
			switch {
			case c.want == "" && (!errors.Is(err, ErrCardUnavailable) || !strings.Contains(err.Error(), base+wellKnown)):
				t.Errorf("got %v, want an error about %s", err, wellKnown)
			case c.want != "" && (err != nil || card.Status.URL != base+c.want):
				t.Errorf("got %+v, %v, want the card at %s", card, err, c.want)
			}
		})
	}
}

// The error refers to the URL that last served the card, because failures at the other URLs are expected.
func TestFetchCardReportsTheLastLocation(t *testing.T) {
	base, _ := publishCard(t, site{wellKnown: "<html>", oldWellKnown: "503"})
	ra := remoteAgent(base)
	ra.Status.Card = &v1alpha1.CardStatus{URL: base + oldWellKnown}
	_, err := FetchCard(t.Context(), Network{}, ra, auth.Credentials{}, CardOptions{})
	if !errors.Is(err, ErrCardUnavailable) || !strings.Contains(err.Error(), oldWellKnown+": HTTP 503") {
		t.Error(err)
	}
}

func TestFetchCardGivesVerifyTheServedDocument(t *testing.T) {
	served := "\n" + simpleCard + "\n"
	base, requests := publishCard(t, site{wellKnown: served, oldWellKnown: simpleCard})
	verify := func(document []byte) ([]byte, error) {
		if string(document) != served {
			t.Errorf("verify got %q", document)
		}
		return []byte(`{"name":"Signed","skills":[]}`), nil
	}
	card, err := FetchCard(t.Context(), Network{}, remoteAgent(base), auth.Credentials{}, CardOptions{Verify: verify})
	if err != nil || card.Status.Name != "Signed" || card.Interfaces != nil {
		t.Errorf("got %+v, %v", card, err)
	}
	forged := errors.New("forged")
	*requests = nil
	_, err = FetchCard(t.Context(), Network{}, remoteAgent(base), auth.Credentials{},
		CardOptions{Verify: func([]byte) ([]byte, error) { return nil, forged }})
	if !errors.Is(err, forged) || !slices.Equal(*requests, []string{wellKnown}) {
		t.Errorf("got %v after requests to %v, want one request and the error of verify", err, *requests)
	}
}

func TestFetchCardFails(t *testing.T) {
	serve := func(handler http.HandlerFunc) string {
		s := httptest.NewServer(handler)
		t.Cleanup(s.Close)
		return s.URL
	}
	policy, err := egress.NewPolicy(egress.PolicyConfig{})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name, url string
		network   Network
		want      error
		wantText  string
	}{
		{name: "no URL", url: "books", want: ErrCardUnavailable, wantText: "absolute"},
		{name: "credentials in the URL", url: "https://me:s3cr3t@a.example.com", want: ErrCardUnavailable, wantText: "without credentials"},
		{name: "egress denied", url: "http://169.254.169.254/card.json", network: Network{DialContext: policy.DialContext},
			want: egress.ErrDenied, wantText: "169.254.169.254"},
		{name: "too large", want: ErrCardInvalid, wantText: "1024 KiB", url: serve(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, strings.Repeat(" ", maxCardBytes)+simpleCard)
		})},
		{name: "too large after decompression", want: ErrCardInvalid, wantText: "1024 KiB", url: serve(
			func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Encoding", "gzip")
				packed := gzip.NewWriter(w)
				_, _ = io.WriteString(packed, strings.Repeat(" ", maxCardBytes)+simpleCard)
				_ = packed.Close()
			})},
		{name: "long headers", want: ErrCardUnavailable, url: serve(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Long", strings.Repeat("x", 300<<10))
		})},
		{name: "a redirect", want: ErrCardUnavailable, wantText: "redirects to http://127.0.0.1:1/new.json,", url: serve(
			func(w http.ResponseWriter, r *http.Request) {
				http.Redirect(w, r, "http://127.0.0.1:1/new.json?key=s3cr3t", http.StatusPermanentRedirect)
			})},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := FetchCard(t.Context(), c.network, remoteAgent(c.url), auth.Credentials{}, CardOptions{})
			if !errors.Is(err, c.want) || !strings.Contains(err.Error(), c.wantText) || strings.Contains(err.Error(), "s3cr3t") {
				t.Errorf("got %v, want %v with %q", err, c.want, c.wantText)
			}
		})
	}
}

func TestCardHostGetsCredentialsOnlyAtTheOriginOfAPinnedEndpoint(t *testing.T) {
	for name, c := range map[string]struct {
		// endpointOrigin defaults to the card's origin.
		endpointOrigin string
		wantToken      bool
	}{
		"the endpoint's origin gets the token": {wantToken: true},
		"another host doesn't":                 {endpointOrigin: "http://finance.example.com"},
		"another port doesn't":                 {endpointOrigin: "http://127.0.0.1:1"},
	} {
		t.Run(name, func(t *testing.T) {
			var gotToken atomic.Bool
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.Header.Get("Authorization") != "" {
					gotToken.Store(true)
				}
				w.WriteHeader(http.StatusUnauthorized)
			}))
			t.Cleanup(server.Close)
			ra := remoteAgent(server.URL + "/card.json")
			ra.Spec.Interfaces = []v1alpha1.AgentInterface{{URL: cmp.Or(c.endpointOrigin, server.URL) + "/a2a"}}
			creds := auth.Credentials{Authorize: func(r *http.Request) error {
				r.Header.Set("Authorization", "Bearer t0ken")
				return nil
			}}

			_, err := FetchCard(t.Context(), Network{}, ra, creds, CardOptions{})

			if !errors.Is(err, ErrCardRefused) {
				t.Errorf("got %v, want %v", err, ErrCardRefused)
			}
			if gotToken.Load() != c.wantToken {
				t.Errorf("the card's host got the token: %t, want %t", gotToken.Load(), c.wantToken)
			}
		})
	}
}

func TestFetchCardEndsWithItsContext(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0") // accepts connections and never responds
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = listener.Close() }()
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_, err = FetchCard(ctx, Network{}, remoteAgent("http://"+listener.Addr().String()), auth.Credentials{}, CardOptions{})
	if !errors.Is(err, ErrCardUnavailable) || !errors.Is(err, context.DeadlineExceeded) {
		t.Error(err)
	}
}

func TestDecodeCardKeepsWhatUsersSee(t *testing.T) {
	card, err := decodeCard([]byte(`{
		"name": "Book\u0007keeper\u202e", "version": 7, "url": "https://books.example.com",
		"capabilities": {"streaming": true, "push_notifications": "true", "extensions": [
			7, {"uri": "https://example.com/optional"}, {"uri": "https://example.com/signed-orders", "required": true},
			{"uri": "` + v1alpha1.DeduplicationExtensionURI + `", "required": true, "params": {"retention": "48h"}}]},
		"defaultInputModes": ["text/plain"], "defaultOutputModes": ["application/json"],
		"skills": [7, {}, {"name": "Count"},
			{"id": "close", "name": "Close a month", "description": "Closes\nthe books.", "tags": ["accounting", 7, null],
			 "examples": ["Close May"], "inputModes": ["text/csv"], "outputModes": []}]
	}`))
	if err != nil {
		t.Fatal(err)
	}
	s := card.Status
	if s.Name != "Bookkeeper" || s.Version != "7" || !s.Streaming || !s.PushNotifications || card.Retention != 48*time.Hour {
		t.Errorf("got %+v, retention %s", s, card.Retention)
	}
	if !slices.Equal(s.RequiredExtensions, []string{"https://example.com/signed-orders"}) {
		t.Errorf("required extensions: %q", s.RequiredExtensions)
	}
	if len(s.Skills) != 2 || s.Skills[0].ID != "Count" || s.Skills[0].InputModes[0] != "text/plain" {
		t.Fatalf("skills: %+v", s.Skills)
	}
	closing := s.Skills[1]
	if closing.Description != "Closes the books." || closing.Examples[0] != "Close May" ||
		!slices.Equal(closing.Tags, []string{"accounting", "7"}) ||
		!slices.Equal(closing.InputModes, []string{"text/csv"}) || !slices.Equal(closing.OutputModes, []string{"application/json"}) {
		t.Errorf("got %+v", closing)
	}
}

func TestDecodeCardLimitsSkills(t *testing.T) {
	for _, c := range []struct {
		name, skill string
		want        int
	}{
		{"short", `{"id":"s"}`, maxSkills},
		{"long", `{"id":"s","description":"` + strings.Repeat("d", 5000) + `"}`, 62}, // of 1 KiB each
	} {
		t.Run(c.name, func(t *testing.T) {
			card, err := decodeCard([]byte(`{"skills":[` + c.skill + strings.Repeat(","+c.skill, 99) + `]}`))
			if err != nil || len(card.Status.Skills) != c.want {
				t.Errorf("got %d skills, %v, want %d", len(card.Status.Skills), err, c.want)
			}
		})
	}
}

func TestDecodeCardReadsRetention(t *testing.T) {
	for params, want := range map[string]time.Duration{
		`{}`: 72 * time.Hour, `{"retention":"24h"}`: 24 * time.Hour,
		`{"retention":"3d"}`: 0, `{"retention":3600}`: 0, `{"retention":null}`: 0, `{"retention":"-1h"}`: 0,
	} {
		extension := `{"uri":"` + v1alpha1.DeduplicationExtensionURI + `","params":` + params + `}`
		card, err := decodeCard([]byte(`{"skills":[],"capabilities":{"extensions":[` + extension + `]}}`))
		if err != nil || card.Retention != want {
			t.Errorf("%s: got %+v, %v, want %s", params, card, err, want)
		}
	}
}

// FuzzDecodeCard checks that no document ends the process, and that what is kept of a card is bounded.
func FuzzDecodeCard(f *testing.F) {
	f.Add([]byte(simpleCard))
	f.Add([]byte(`{"name":"a","url":"x:1","skills":[{"id":"s","tags":[null]}],"capabilities":{"extensions":[{"uri":7}]}}`))
	f.Fuzz(func(t *testing.T, document []byte) {
		card, err := decodeCard(document)
		if err == nil && (len(card.Status.Name) > maxName || len(card.Status.Skills) > maxSkills) {
			t.Errorf("kept %+v", card.Status)
		}
	})
}
