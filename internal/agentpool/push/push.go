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
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/go-logr/logr"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/certwatcher"
	"sigs.k8s.io/controller-runtime/pkg/manager"

	"github.com/delegation-dev/delegation-operator/internal/httpserver"
)

const (
	// KeyBytes is the minimum length of a key: that of the digest (RFC 2104, section 3).
	KeyBytes = sha256.Size
	// maxDiscardedBytes is how much of a body the receiver reads before it closes the connection.
	maxDiscardedBytes = 32 << 20
)

// serverLimits can be low, because a push is a short request with a small header.
var serverLimits = httpserver.Limits{Connections: 128, HeaderBytes: 8 << 10}

// The errors that callers can test for.
var (
	ErrKey     = errors.New("the push key is too short")
	ErrURL     = errors.New("set an http or https URL without credentials, query or fragment")
	ErrUnknown = errors.New("no such Delegation")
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

// Trigger requests a poll of a Delegation's task. Any error but ErrUnknown asks the sender to repeat the push.
// It must be cheap, because an agent may push as often as it likes.
type Trigger func(ctx context.Context, delegation types.UID) error

// NewReceiver returns a handler that calls trigger for each push with a valid token. It discards the body.
func NewReceiver(tokens *Tokens, trigger Trigger) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		delegation := types.UID(path.Base(req.URL.Path)) // an ingress may have changed the other segments
		switch {
		case req.Method != http.MethodPost:
			w.Header().Set("Allow", http.MethodPost)
			w.WriteHeader(http.StatusMethodNotAllowed)
			return
		case !tokens.Valid(delegation, req.Header.Get("A2A-Notification-Token")) &&
			!tokens.Valid(delegation, req.Header.Get("X-A2A-Notification-Token")): // A2A 0.3
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		status := http.StatusAccepted
		if err := trigger(req.Context(), delegation); errors.Is(err, ErrUnknown) {
			status = http.StatusNotFound
		} else if err != nil {
			status = http.StatusServiceUnavailable
		}
		// An agent that can't finish writing takes the push for failed.
		_, _ = io.CopyN(io.Discard, req.Body, maxDiscardedBytes)
		w.WriteHeader(status)
	})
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
	httpServer := &http.Server{
		Handler: s.Handler, ReadHeaderTimeout: 5 * time.Second, ReadTimeout: 15 * time.Second,
		WriteTimeout: 30 * time.Second, IdleTimeout: time.Minute,
		ErrorLog: slog.NewLogLogger(logr.ToSlogHandler(s.Log), slog.LevelDebug), // strangers can cause these errors
	}
	listener = httpserver.Limit(httpServer, listener, serverLimits)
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
	server := &manager.Server{Name: "push", Server: httpServer, Listener: listener, ShutdownTimeout: new(5 * time.Second)}
	s.Log.Info("taking push notifications", "address", listener.Addr().String(), "tls", s.CertDir != "")
	return server.Start(ctx)
}
