// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"embed"
	"fmt"
	"html/template"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/cache"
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
	// requestTimeout also ends event streams. The browser reconnects, and its credentials are checked again.
	requestTimeout = 45 * time.Second
	maxFormBytes   = 1 << 20
	// maxLogins is the number of tokens whose user names and namespaces are cached.
	maxLogins = 1000
)

//go:embed static templates
var assets embed.FS

type server struct {
	// connect returns the client for a request's bearer token.
	connect func(token string) (client.WithWatch, error)
	// bucket may be nil. A request only reads objects that are referenced by a Delegation the user can read.
	bucket *results.Bucket
	// namespaces are offered to the users who can read them.
	namespaces []string
	// prompt builds the suggested commands, which always name their namespace. In a shared web UI it has no flags,
	// because the server's kubeconfig isn't the user's.
	prompt    state.Prompt
	indexes   *indexes
	templates *template.Template
	// userNames and scopes are keyed by the id of a login. Neither grants access to anything.
	userNames *cache.LRUExpireCache
	scopes    *cache.LRUExpireCache

	// renders counts requests instead of bytes, because each page has its own limits.
	renders *semaphore.Weighted
	// shares maps a namespace to its *semaphore.Weighted within renders.
	shares   *lru.Cache
	sharesMu sync.Mutex
}

// NewLocal returns a single-user handler for host, a loopback address with a port, and a URL that opens the inbox of
// the first namespace. The config of c should have been passed to streamlist.Wrap.
//
// The URL works only once, because other users of the machine can see a browser's arguments. It redirects to a secret
// path. A cookie wouldn't be safe, because all ports of a host share it.
func NewLocal(
	ctx context.Context, c client.WithWatch, bucket *results.Bucket, prompt state.Prompt, namespaces []string,
	host string,
) (http.Handler, string, error) {
	prompt.Namespace = ""
	s := &server{
		connect:    func(string) (client.WithWatch, error) { return c, nil },
		bucket:     bucket,
		namespaces: namespaces,
		prompt:     prompt,
		indexes:    newIndexes(0),
	}

	// A user without access to this namespace can still choose another one.
	_, err := s.indexes.open(ctx, newLogin("", c), indexKey{kind: delegationKind, namespace: namespaces[0]})
	if err != nil && !apierrors.IsForbidden(err) {
		return nil, "", err
	}

	ticket := rand.Text()
	secret := rand.Text()
	pages := http.StripPrefix("/"+secret, s.routes())
	var ticketUsed atomic.Bool

	handler := protect(func(w http.ResponseWriter, r *http.Request) {
		// With Referrer-Policy: no-referrer, our own forms have the origin "null".
		sameOrigin := slices.Contains([]string{"", "null", "http://" + host}, r.Header.Get("Origin"))
		if r.Host != host || !sameOrigin {
			http.Error(w, "The web UI is only served at http://"+host+".", http.StatusForbidden)
			return
		}

		if hasSecretPrefix(r, secret) {
			pages.ServeHTTP(w, r)
			return
		}

		redeemed := hasSecretPrefix(r, ticket) && ticketUsed.CompareAndSwap(false, true)
		if !redeemed {
			http.Error(w, "This address is wrong or was used before. For a new one, run kubectl delegation ui again.",
				http.StatusForbidden)
			return
		}

		http.Redirect(w, r, "/"+secret+"/inbox/"+namespaces[0], http.StatusSeeOther)
	})

	return handler, "http://" + host + "/" + ticket, nil
}

// hasSecretPrefix compares the first path segment with a secret, in constant time.
func hasSecretPrefix(r *http.Request, secret string) bool {
	first, _, _ := strings.Cut(strings.TrimPrefix(r.URL.Path, "/"), "/")
	return subtle.ConstantTimeCompare([]byte(first), []byte(secret)) == 1
}

// NewShared returns a multi-user handler, for use behind a proxy that forwards bearer tokens. connect must return a
// client whose only credential is the token, and should pass its config to streamlist.Wrap. Users are offered those of
// the namespaces that they can read.
func NewShared(
	connect func(token string) (client.WithWatch, error), bucket *results.Bucket, namespaces []string,
) http.Handler {
	s := &server{connect: connect, bucket: bucket, namespaces: namespaces, indexes: newIndexes(sharedIndexBytes)}
	pages := s.routes()

	return protect(func(w http.ResponseWriter, r *http.Request) {
		if bearerToken(r) == "" {
			w.Header().Set("WWW-Authenticate", "Bearer")
			http.Error(w, "The request has no token. The login proxy must send Authorization: Bearer ID_TOKEN.",
				http.StatusUnauthorized)
			return
		}
		pages.ServeHTTP(w, r)
	})
}

func bearerToken(r *http.Request) string {
	words := strings.Fields(r.Header.Get("Authorization"))
	if len(words) != 2 || !strings.EqualFold(words[0], "Bearer") {
		return ""
	}
	return words[1]
}

// protect rejects cross-site form submissions and sets the security headers.
func protect(next http.HandlerFunc) http.Handler {
	// Over plain HTTP, a browser doesn't say where a form comes from.
	protection := http.NewCrossOriginProtection()
	protection.SetDenyHandler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "Nothing was sent, because this looks like a cross-origin request. "+
			"The web UI accepts only its own forms, over HTTPS or from localhost.", http.StatusForbidden)
	}))
	checked := protection.Handler(http.MaxBytesHandler(next, maxFormBytes))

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
	commandFuncs := template.FuncMap{
		"kubectl":  s.prompt.Kubectl,
		"startNow": s.prompt.StartNowStep,
		"logs":     func(d *v1alpha1.Delegation) state.Step { return state.LogsStep(s.prompt, d) },
	}
	templates := template.New("").Funcs(templateFuncs).Funcs(commandFuncs)
	s.templates = template.Must(templates.ParseFS(assets, "templates/*.html"))
	s.renders = semaphore.NewWeighted(maxRenders)
	s.shares = lru.New(maxShares)
	s.userNames = cache.NewLRUExpireCache(maxLogins)
	s.scopes = cache.NewLRUExpireCache(maxLogins)

	mux := http.NewServeMux()
	mux.Handle("GET /{$}", s.page((*visit).showNamespaces))
	mux.Handle("GET /inbox/{namespace}", s.page((*visit).showInbox))
	mux.Handle("GET /inbox/{namespace}/{name}", s.page((*visit).showInbox))
	mux.Handle("GET /work/{namespace}", s.page((*visit).showWork))
	mux.Handle("GET /conversation/{namespace}/{name}", s.page((*visit).showConversation))
	mux.Handle("GET /schedules/{namespace}", s.page((*visit).showSchedules))
	mux.Handle("GET /agents/{namespace}", s.page((*visit).showAgents))

	// A form posts to its own page, which can then show an error beside the user's input.
	mux.Handle("POST /inbox/{namespace}/{name}", s.page((*visit).submitInbox))
	mux.Handle("POST /conversation/{namespace}/{name}", s.page((*visit).submitConversation))

	mux.Handle("GET /static/{file}", http.FileServerFS(assets))
	mux.Handle("GET /file/{namespace}/{name}/{source}/{file}", s.handler((*visit).reserveRender, (*visit).sendFile))
	mux.Handle("GET /events/{namespace}", s.handler((*visit).streamEvents))

	return mux
}

// step is one stage in the handling of a request.
type step func(*visit, context.Context) error

// page returns the handler for an HTML page.
func (s *server) page(show step) http.Handler {
	return s.handler((*visit).checkNamespace, (*visit).preparePage, show)
}

// handler authorizes a request and runs the steps in order. The first error is shown to the user.
func (s *server) handler(steps ...step) http.Handler {
	steps = slices.Insert(steps, 0, (*visit).authorize)

	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
		defer cancel()

		v := s.newVisit(w, r)
		defer v.releaseRender()

		for _, run := range steps {
			if err := run(v, ctx); err != nil {
				v.showError(err)
				return
			}
		}
	})
}

var templateFuncs = template.FuncMap{
	"age":                  age,
	"agent":                screen.AgentName,
	"agentWithoutQuestion": screen.DescribeAgentWithoutQuestion,
	"author":               screen.Author,
	"caveat":               state.CompletionCaveat,
	"answer":               screen.DescribeAnswer,
	"duration":             jobDuration,
	"expectation":          screen.Expectation,
	"explain":              screen.ExplainPhase,
	"finalReply":           screen.DescribeFinalReply,
	"grounds":              screen.GroundsOf,
	"hasStartedTask":       state.HasStartedTask,
	"icon":                 stateIcon,
	"lateStartWarning":     lateStartWarning,
	"waitsForStart":        state.IsWaitingForStart,
	"isIgnored":            func(d *v1alpha1.Delegation) bool { return screen.IsIgnored(d, time.Now()) },
	"pendingDecision":      screen.DescribePendingResolution,
	"currentDecision":      screen.CurrentDecision,
	"earlierWork":          screen.EarlierWorkNote,
	"isFinished":           record.IsFinished,
	"latest":               describeLatest,
	"literal":              func(text string) template.HTML { return renderLiteral(text, nil) },
	"lostResponse":         screen.DescribeLostResponse,
	"mayBeDone":            func(d *v1alpha1.Delegation) bool { return record.WorkOf(d) == record.WorkDone },
	"metadata":             screen.Metadata,
	"needsCorrection":      state.NeedsCorrection,
	"queue":                describeQueue,
	"summary":              summaryLine,
	"quoteReply":           screen.QuoteReply,
	"repeatWarning":        func() string { return state.RepeatedQuestionWarning },
	"resolutionEffect":     screen.ResolutionEffect,
	"retryWarning":         func() string { return state.RetryQuestionWarning },
	"sentContextID":        state.SentContextID,
	"size":                 screen.Size,
	"spell":                func(reason any) string { return screen.SpellReason(fmt.Sprint(reason)) },
	"stateName":            screen.StateName,
	"statusMessage":        state.StatusMessage,
	"taskWarnings":         screen.TaskWarnings,
	"times":                markTimes,
	"detail":               screen.DetailAfterName,
	"timeline":             screen.Timeline,
	"tokens":               screen.Tokens,
	"title":                jobTitle,
	"tools":                screen.Tools,
	"unknownOutcome":       func() string { return screen.UnknownOutcome },
}
