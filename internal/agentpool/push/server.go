// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package push

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"
	"time"

	"github.com/go-logr/logr"
	"sigs.k8s.io/controller-runtime/pkg/certwatcher"
	"sigs.k8s.io/controller-runtime/pkg/manager"

	"github.com/delegation-dev/delegation-operator/internal/httpserver"
)

const (
	readHeaderTimeout = 5 * time.Second
	readTimeout       = 15 * time.Second
	writeTimeout      = 30 * time.Second
	idleTimeout       = time.Minute
	shutdownTimeout   = 5 * time.Second
)

// serverLimits can be low, because a push is a short request with a small header.
var serverLimits = httpserver.Limits{Connections: 128, HeaderBytes: 8 << 10}

// Server serves push notifications. It runs on every replica, not only on the leader.
type Server struct {
	// Address is the TCP address to listen on.
	Address string
	// CertDir holds tls.crt and tls.key, which are reloaded when they change. If empty, the server uses plain HTTP.
	CertDir string
	// Handler handles each push; see NewReceiver.
	Handler http.Handler
	// Log receives startup messages and server errors.
	Log logr.Logger
}

// NeedLeaderElection implements manager.LeaderElectionRunnable.
func (s *Server) NeedLeaderElection() bool { return false }

// Start serves until ctx is done, and then drains in-flight requests.
func (s *Server) Start(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", s.Address)
	if err != nil {
		return fmt.Errorf("listening for push notifications at --push-bind-address: %w", err)
	}

	httpServer := &http.Server{
		Handler:           s.Handler,
		ReadHeaderTimeout: readHeaderTimeout,
		ReadTimeout:       readTimeout,
		WriteTimeout:      writeTimeout,
		IdleTimeout:       idleTimeout,
		// Unauthenticated clients can cause these errors, so they are logged at debug level.
		ErrorLog: slog.NewLogLogger(logr.ToSlogHandler(s.Log), slog.LevelDebug),
	}
	listener = httpserver.Limit(httpServer, listener, serverLimits)

	if s.CertDir != "" {
		config, err := s.watchCertificate(ctx)
		if err != nil {
			return errors.Join(err, listener.Close())
		}
		listener = tls.NewListener(listener, config)
	}

	server := &manager.Server{
		Name:            "push",
		Server:          httpServer,
		Listener:        listener,
		ShutdownTimeout: new(shutdownTimeout),
	}
	s.Log.Info("taking push notifications", "address", listener.Addr().String(), "tls", s.CertDir != "")
	return server.Start(ctx)
}

// watchCertificate returns a TLS configuration that tracks the certificate in CertDir until ctx is done.
func (s *Server) watchCertificate(ctx context.Context) (*tls.Config, error) {
	watcher, err := certwatcher.New(filepath.Join(s.CertDir, "tls.crt"), filepath.Join(s.CertDir, "tls.key"))
	if err != nil {
		return nil, fmt.Errorf("reading tls.crt and tls.key in --push-cert-dir: %w", err)
	}

	go func() {
		if err := watcher.Start(ctx); err != nil {
			s.Log.Error(err, "a new certificate for push notifications will not be noticed before the next start")
		}
	}()

	return &tls.Config{GetCertificate: watcher.GetCertificate, MinVersion: tls.VersionTLS12}, nil
}
