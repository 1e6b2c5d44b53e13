// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package push receives the push notifications of agents (A2A 1.0, sections 3.5.3 and 4.3.3). A push only causes a
// poll of its task. So a forged, repeated, late or reordered push can't change a status.
package push

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"path"
	"path/filepath"
	"sync"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/go-logr/logr"
	"golang.org/x/net/netutil"
	"golang.org/x/time/rate"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/cache"
	"k8s.io/utils/lru"
	"sigs.k8s.io/controller-runtime/pkg/certwatcher"
	"sigs.k8s.io/controller-runtime/pkg/manager"
)

const (
	// KeyBytes is the minimum length of a key: that of the digest (RFC 2104, section 3).
	KeyBytes = sha256.Size
	// MaxBody is how many bytes of a push are read. The task of a larger push is polled anyway.
	MaxBody = 1 << 20
	// These bound the memory that senders can occupy.
	maxConnections, maxLimiters, maxHandled = 1024, 10_000, 20_000
)

// The errors that callers can test for.
var (
	ErrKey     = errors.New("the push key is too short")
	ErrURL     = errors.New("set an http or https URL without credentials, query or fragment")
	ErrUnknown = errors.New("no such Delegation")
	ErrLimited = errors.New("too many pushes for one Delegation")
)

// Tokens derives each Delegation's token from one key. So every replica knows it, and no token is stored.
type Tokens struct{ key []byte }

// NewTokens returns the tokens of a key. The error wraps ErrKey.
func NewTokens(key []byte) (*Tokens, error) {
	if len(key) < KeyBytes {
		return nil, fmt.Errorf("%w: %d bytes, and at least %d are needed", ErrKey, len(key), KeyBytes)
	}
	return &Tokens{key: append([]byte(nil), key...)}, nil
}

// Of returns the token of a Delegation: an HMAC of its UID.
func (t *Tokens) Of(delegation types.UID) string {
	mac := hmac.New(sha256.New, t.key)
	_, _ = mac.Write([]byte("a2a.delegation.dev/push/v1:" + delegation)) // it never fails
	return base64.RawURLEncoding.EncodeToString(mac.Sum(nil))
}

// Valid reports in constant time whether a token is the Delegation's. It doesn't reveal whether the Delegation exists.
func (t *Tokens) Valid(delegation types.UID, token string) bool {
	return hmac.Equal([]byte(t.Of(delegation)), []byte(token))
}

// Offer returns where an agent pushes the changes of a Delegation's task. It is the same for every attempt.
type Offer func(delegation types.UID) *a2a.PushConfig

// NewOffer returns the offer of a receiver at a base URL, or ErrURL. Agents learn only UIDs, no names.
func NewOffer(base string, tokens *Tokens) (Offer, error) {
	u, err := url.Parse(base)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" ||
		u.User != nil || u.RawQuery != "" || u.Fragment != "" {
		return nil, ErrURL
	}
	return func(uid types.UID) *a2a.PushConfig {
		return &a2a.PushConfig{ID: string(uid), URL: u.JoinPath(string(uid)).String(), Token: tokens.Of(uid)}
	}, nil
}

// Pace is the rate and size of a token bucket.
type Pace struct {
	PerSecond rate.Limit
	Burst     int
}

// Limiter reports whether a Delegation may have one more event now, and counts it.
type Limiter func(delegation types.UID) bool

// NewLimiter limits each Delegation, and all together. A Delegation beyond its own limit takes nothing from the others.
func NewLimiter(each, all Pace) Limiter {
	var mu sync.Mutex
	shared, byUID := rate.NewLimiter(all.PerSecond, all.Burst), lru.New(maxLimiters)
	return func(delegation types.UID) bool {
		mu.Lock()
		defer mu.Unlock()
		own, ok := byUID.Get(delegation)
		if !ok {
			own = rate.NewLimiter(each.PerSecond, each.Burst)
			byUID.Add(delegation, own)
		}
		return own.(*rate.Limiter).Allow() && shared.Allow()
	}
}

// Trigger requests a poll of a Delegation's task. Any error but ErrUnknown asks the sender to repeat the push.
type Trigger func(ctx context.Context, delegation types.UID, e Event) error

type receiver struct {
	tokens  *Tokens
	allow   Limiter
	trigger Trigger
	handled *cache.LRUExpireCache
}

// NewReceiver returns a handler that calls trigger for each authorized push that isn't a duplicate.
func NewReceiver(tokens *Tokens, allow Limiter, trigger Trigger) http.Handler {
	return &receiver{tokens, allow, trigger, cache.NewLRUExpireCache(maxHandled)}
}

func (r *receiver) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	status := r.receive(w, req)
	if status == http.StatusTooManyRequests {
		w.Header().Set("Retry-After", "1")
	}
	w.WriteHeader(status)
}

// receive returns the HTTP status for a push. It reads no byte of the body without a valid token.
func (r *receiver) receive(w http.ResponseWriter, req *http.Request) int {
	delegation := types.UID(path.Base(req.URL.Path)) // an ingress may have changed the other segments
	switch {
	case req.Method != http.MethodPost:
		w.Header().Set("Allow", http.MethodPost)
		return http.StatusMethodNotAllowed
	case !r.tokens.Valid(delegation, req.Header.Get("A2A-Notification-Token")) &&
		!r.tokens.Valid(delegation, req.Header.Get("X-A2A-Notification-Token")): // A2A 0.3
		return http.StatusUnauthorized
	case !r.allow(delegation):
		return http.StatusTooManyRequests
	}
	status := http.StatusAccepted
	body, err := io.ReadAll(http.MaxBytesReader(w, req.Body, MaxBody))
	if errors.As(err, new(*http.MaxBytesError)) {
		w.Header().Set("Connection", "close") // or the server would read more of the body
		status, body = http.StatusRequestEntityTooLarge, nil
	} else if err != nil {
		return http.StatusBadRequest
	}
	event := parseEvent(body)
	key := string(delegation) + "/" + event.ID // several Delegations may share a task
	if _, isDuplicate := r.handled.Get(key); isDuplicate {
		return status
	}
	switch err := r.trigger(req.Context(), delegation, event); {
	case errors.Is(err, ErrUnknown):
		return http.StatusNotFound
	case errors.Is(err, ErrLimited):
		return http.StatusTooManyRequests
	case err != nil:
		return http.StatusServiceUnavailable
	case event.ID != "":
		r.handled.Add(key, nil, time.Hour)
	}
	return status
}

// Server serves pushes in every replica, whether it leads or not.
type Server struct {
	Address string
	// CertDir holds tls.crt and tls.key, which are reloaded when they change. If empty, the server speaks plain HTTP.
	CertDir string
	Handler http.Handler
	Log     logr.Logger
}

// NeedLeaderElection implements manager.LeaderElectionRunnable.
func (s *Server) NeedLeaderElection() bool { return false }

// Start serves until ctx ends, and then lets requests in progress finish.
func (s *Server) Start(ctx context.Context) error {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", s.Address)
	if err != nil {
		return fmt.Errorf("listening for push notifications at --push-bind-address: %w", err)
	}
	listener = netutil.LimitListener(listener, maxConnections)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if s.CertDir != "" {
		watcher, err := certwatcher.New(filepath.Join(s.CertDir, "tls.crt"), filepath.Join(s.CertDir, "tls.key"))
		if err != nil {
			return errors.Join(fmt.Errorf("reading tls.crt and tls.key in --push-cert-dir: %w", err), listener.Close())
		}
		go func() {
			if err := watcher.Start(ctx); err != nil {
				s.Log.Error(err, "a new certificate for push notifications will not be noticed before the next start")
			}
		}()
		config := &tls.Config{GetCertificate: watcher.GetCertificate, MinVersion: tls.VersionTLS12}
		listener = tls.NewListener(listener, config)
	}
	server := &manager.Server{Name: "push", Listener: listener, ShutdownTimeout: new(5 * time.Second)}
	server.Server = &http.Server{
		Handler: s.Handler, MaxHeaderBytes: 16 << 10, ReadHeaderTimeout: 5 * time.Second, ReadTimeout: 15 * time.Second,
		WriteTimeout: 30 * time.Second, IdleTimeout: time.Minute,
		ErrorLog: slog.NewLogLogger(logr.ToSlogHandler(s.Log), slog.LevelDebug), // strangers can cause these errors
	}
	s.Log.Info("taking push notifications", "address", listener.Addr().String(), "tls", s.CertDir != "")
	return server.Start(ctx)
}
