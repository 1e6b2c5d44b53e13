// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package web serves the web page of kubectl delegation ui. It has no rights of its own: every call to the API server
// uses the credentials of the person who looks at the page.
//
// server.go admits requests, namespaces.go finds a user's namespaces, index.go watches them, memory.go has the budgets,
// inbox.go, work.go and schedules.go are the pages, actions.go cancels and retries, words.go translates the API's
// terms, and content.go and markdown.go make an agent's output safe to show.
package web

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/subtle"
	"embed"
	"errors"
	"fmt"
	"html/template"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/utils/lru"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/results"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

const (
	contentSecurityPolicy = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; " +
		"connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"
	// requestTimeout also ends event streams. The browser opens a new one, whose credentials are checked again.
	requestTimeout = 45 * time.Second
	maxFormBytes   = 1 << 20
)

//go:embed static templates
var assets embed.FS

type server struct {
	// connect returns the client for a request's bearer token.
	connect func(token string) (client.WithWatch, error)
	// bucket may be nil. A request reads from it only what a Delegation names that the user has read.
	bucket *results.Bucket
	// namespaces are offered to the users who may read them.
	namespaces []string
	indexes    indexes
	// renders counts requests instead of bytes, because each page has its own limits.
	renders *semaphore.Weighted
	// shares maps a namespace to its *semaphore.Weighted within renders.
	shares    *lru.Cache
	sharesMu  sync.Mutex
	templates *template.Template
}

// NewLocal returns the handler for one user at host, a loopback address with its port, and the address that opens
// the page. That address works once, because other users of the machine can see a browser's arguments. It redirects
// to a secret path. A cookie wouldn't do: all ports of a host share it. The page opens in the first namespace.
func NewLocal(ctx context.Context, c client.WithWatch, namespaces []string, host string) (http.Handler, string, error) {
	s := &server{connect: func(string) (client.WithWatch, error) { return c, nil }, namespaces: namespaces}
	s.bucket = results.OpenUserBucket()
	namespace := namespaces[0]
	// A user without rights here can still choose another namespace on the page.
	if _, err := s.indexes.open(ctx, c, "", namespace); err != nil && !apierrors.IsForbidden(err) {
		return nil, "", err
	}
	start, secret := rand.Text(), rand.Text()
	var isOpened atomic.Bool
	pages := http.StripPrefix("/"+secret, s.routes())
	return protect(func(w http.ResponseWriter, r *http.Request) {
		first, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
		// With Referrer-Policy: no-referrer, the page's own forms have the origin "null".
		isOwnOrigin := slices.Contains([]string{"", "null", "http://" + host}, r.Header.Get("Origin"))
		switch {
		case r.Host != host || !isOwnOrigin:
			http.Error(w, "This page is served only at http://"+host+".", http.StatusForbidden)
		case subtle.ConstantTimeCompare([]byte(first), []byte(secret)) == 1:
			pages.ServeHTTP(w, r)
		case subtle.ConstantTimeCompare([]byte(first), []byte(start)) == 1 && !isOpened.Swap(true):
			http.Redirect(w, r, "/"+secret+"/inbox/"+namespace, http.StatusSeeOther)
		default:
			http.Error(w, "This address is wrong or was used before. For a new one, run kubectl delegation ui again.",
				http.StatusForbidden)
		}
	}), "http://" + host + "/" + start, nil
}

// NewShared returns the handler for many users behind a proxy that passes on their bearer tokens. connect must
// return a client whose only credential is the token. Each user is offered those namespaces that the user may read.
func NewShared(
	connect func(token string) (client.WithWatch, error), bucket *results.Bucket, namespaces []string,
) http.Handler {
	s := &server{connect: connect, bucket: bucket, namespaces: namespaces, indexes: indexes{maxBytes: sharedIndexBytes}}
	pages := s.routes()
	return protect(func(w http.ResponseWriter, r *http.Request) {
		if readToken(r) == "" {
			w.Header().Set("WWW-Authenticate", "Bearer")
			http.Error(w, "The request has no token. The login proxy must send Authorization: Bearer ID_TOKEN.",
				http.StatusUnauthorized)
			return
		}
		pages.ServeHTTP(w, r)
	})
}

func readToken(r *http.Request) string {
	if words := strings.Fields(r.Header.Get("Authorization")); len(words) == 2 && strings.EqualFold(words[0], "Bearer") {
		return words[1]
	}
	return ""
}

// protect refuses forms of other sites and sets the security headers.
func protect(next http.HandlerFunc) http.Handler {
	checked := http.NewCrossOriginProtection().Handler(http.MaxBytesHandler(next, maxFormBytes))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", contentSecurityPolicy)
		h.Set("Cross-Origin-Resource-Policy", "same-origin")
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("X-DNS-Prefetch-Control", "off")
		h.Set("Referrer-Policy", "no-referrer")
		h.Set("Cache-Control", "no-store")
		checked.ServeHTTP(w, r)
	})
}

func (s *server) routes() http.Handler {
	s.templates = template.Must(template.New("").Funcs(template.FuncMap{
		"age":             func(t metav1.Time) string { return duration.ShortHumanDuration(max(0, time.Since(t.Time))) },
		"size":            screen.Size,
		"agent":           screen.AgentName,
		"timeline":        screen.Timeline,
		"metadata":        screen.Metadata,
		"quoteReply":      screen.QuoteReply,
		"taskWarnings":    screen.TaskWarnings,
		"title":           findTitle,
		"needsCorrection": state.NeedsCorrection,
		"hasStartedTask":  state.HasStartedTask,
		"repeatWarning":   func() string { return state.RepeatedQuestionWarning },
		"isFinished":      record.IsFinished,
		"latest":          describeLatest,
		"queue":           describeQueue,
		"duration":        describeDuration,
		"lostResponse":    screen.DescribeLostResponse,
		"explain":         explainPhase,
		"icon":            chooseIcon,
		"stateName":       nameState,
		"spell":           func(reason any) string { return spellReason(fmt.Sprint(reason)) },
		"confirmation":    screen.DescribeConfirmation,
		"prose":           func(text string) prose { return renderProse(text, nil) },
	}).ParseFS(assets, "templates/*.html"))
	s.renders, s.shares = semaphore.NewWeighted(maxRenders), lru.New(maxShares)
	mux := http.NewServeMux()
	mux.Handle("GET /static/{file}", http.FileServerFS(assets))
	// A form posts to its own page, which can then show an error beside the user's input.
	for pattern, page := range map[string]func(*visit, context.Context) error{
		"GET /{$}":                                     (*visit).showNamespaces,
		"GET /inbox/{namespace}":                       (*visit).showInbox,
		"GET /inbox/{namespace}/{name}":                (*visit).showInbox,
		"POST /inbox/{namespace}/{name}":               (*visit).submitInbox,
		"GET /work/{namespace}":                        (*visit).showWork,
		"GET /conversation/{namespace}/{name}":         (*visit).showConversation,
		"POST /conversation/{namespace}/{name}":        (*visit).submitConversation,
		"GET /schedules/{namespace}":                   (*visit).showSchedules,
		"GET /agents/{namespace}":                      (*visit).showAgents,
		"GET /file/{namespace}/{name}/{source}/{file}": (*visit).sendFile,
		"GET /events/{namespace}":                      (*visit).streamEvents,
	} {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
			defer cancel()
			v := &visit{server: s, w: w, Request: r, Namespace: r.PathValue("namespace"), status: http.StatusOK,
				Root: "./" + strings.Repeat("../", strings.Count(r.URL.EscapedPath(), "/")-1)}
			defer v.releaseRender()
			err := v.authorize(ctx)
			if err == nil && v.index != nil && !strings.HasPrefix(pattern, "GET /file/") {
				v.readOtherNamespaces(ctx)
			}
			if err == nil && !strings.HasPrefix(pattern, "GET /events/") {
				err = v.reserveRender(ctx)
			}
			if err == nil {
				err = page(v, ctx)
			}
			if err != nil {
				v.showError(err)
			}
		})
	}
	return mux
}

// visit is one request. Templates read its exported fields.
type visit struct {
	*server
	w      http.ResponseWriter
	client client.WithWatch
	index  *index
	status int
	// permits are the semaphores that reserveRender has acquired.
	permits []*semaphore.Weighted
	// previewBytes counts the content that was read for this page.
	previewBytes int64
	// waitingElsewhere and otherChanges are from the indexes of the user's other namespaces.
	waitingElsewhere []*v1alpha1.Delegation
	otherChanges     []*atomic.Int64

	Request *http.Request
	// Root is the relative path to the top, so that links work below any prefix.
	Root      string
	Namespace string
	// Page names the template, and Data is its content.
	Page, Title string
	Data        any
	// Waiting counts the Delegations that wait for a person, in all namespaces.
	Waiting           int
	IsInboxIncomplete bool
	// Problem says why a form was refused.
	Problem string
}

// authorize connects as the user, and fails unless the user may list the namespace's Delegations.
func (v *visit) authorize(ctx context.Context) (err error) {
	if err := v.Request.ParseForm(); err != nil {
		return apierrors.NewBadRequest(err.Error())
	}
	token := readToken(v.Request)
	if v.client, err = v.connect(token); err != nil || v.Namespace == "" {
		return err
	}
	if name := v.Namespace; validation.IsDNS1123Label(name) != nil {
		v.Namespace = ""
		return apierrors.NewBadRequest(fmt.Sprintf("%q can't be a namespace: use a-z, 0-9 and hyphens", name))
	}
	v.index, err = v.indexes.open(ctx, v.client, token, v.Namespace)
	return err
}

// Link returns the address of a page in this namespace.
func (v *visit) Link(page string, below ...string) string {
	return v.Root + strings.Join(append([]string{page, v.Namespace}, below...), "/")
}

// getDelegation reads the complete Delegation from the API server.
func (v *visit) getDelegation(ctx context.Context, name string) (*v1alpha1.Delegation, error) {
	d := &v1alpha1.Delegation{}
	return d, v.client.Get(ctx, client.ObjectKey{Namespace: v.Namespace, Name: name}, d)
}

// redirect keeps the link relative, which http.Redirect doesn't.
func (v *visit) redirect(link string) error {
	v.w.Header().Set("Location", link)
	v.w.WriteHeader(http.StatusSeeOther)
	return nil
}

func (v *visit) render(page, title string, data any) error {
	v.Page, v.Title, v.Data = page, title, data
	if v.index != nil {
		v.Waiting = len(listWaiting(v.index.list())) + len(v.waitingElsewhere)
	}
	var html bytes.Buffer
	if err := v.templates.ExecuteTemplate(&html, page+".html", v); err != nil {
		return err
	}
	v.w.Header().Set("Content-Type", "text/html; charset=utf-8")
	v.w.WriteHeader(v.status)
	// This marks the invisible characters of every field, also those that Markdown has written as entities.
	_, _ = io.WriteString(v.w, screen.Reveal(html.String()))
	return nil
}

func (v *visit) showError(err error) {
	v.status = http.StatusBadGateway
	if status := apierrors.APIStatus(nil); errors.As(err, &status) && status.Status().Code >= http.StatusBadRequest {
		v.status = int(status.Status().Code)
	}
	title, remedy := "The cluster can't be read", "Reload the page to try again."
	switch v.status {
	case http.StatusUnauthorized:
		v.w.Header().Set("WWW-Authenticate", "Bearer")
		title, remedy = "The cluster doesn't accept your login", "It may have expired. Log in again."
	case http.StatusForbidden:
		title, remedy = "You may not read this", "Ask an administrator for the role view in this namespace."
	case http.StatusNotFound, http.StatusBadRequest:
		title, remedy = "Not found", "Check the address. The object may have been deleted."
	}
	if err := v.render("error", title, struct{ Cause, Remedy string }{err.Error(), remedy}); err != nil {
		http.Error(v.w, err.Error(), http.StatusInternalServerError)
	}
}
