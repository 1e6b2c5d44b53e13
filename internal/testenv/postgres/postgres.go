// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package postgres runs a private PostgreSQL server for tests, from the installed binaries. The server listens on a
// Unix socket only. On Linux it ends with the test's process, even if that is killed.
package postgres

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib" // registers the driver
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/delegation-dev/delegation-operator/internal/testenv/child"
	"github.com/delegation-dev/delegation-operator/internal/testenv/need"
)

// ErrMissing says that PostgreSQL is not installed.
var ErrMissing = errors.New("PostgreSQL is not installed: apt-get install postgresql")

// Server is one PostgreSQL server with its data.
type Server struct {
	bin, dir  string
	fsync     bool
	user      *syscall.Credential // nil for the current user
	process   *os.Process
	ended     chan struct{}
	databases atomic.Int64
}

// Option configures a Server.
type Option func(*Server)

// WithFsync makes commits reach the disk, for measurements.
func WithFsync() Option { return func(s *Server) { s.fsync = true } }

// Start runs a server until the test ends. It skips the test if PostgreSQL is not installed.
func Start(t testing.TB, options ...Option) *Server {
	t.Helper()
	s, err := New(t.Context(), options...)
	if errors.Is(err, ErrMissing) {
		need.Installed(t, err)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Errorf("close PostgreSQL: %v", err)
		}
	})
	return s
}

// New is Start for a TestMain: the caller closes the server. It returns ErrMissing if PostgreSQL is not installed.
func New(ctx context.Context, options ...Option) (*Server, error) {
	initdb, err := exec.LookPath("initdb")
	if debian, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb"); len(debian) > 0 {
		initdb = slices.Max(debian)
	} else if err != nil {
		return nil, ErrMissing
	}
	s := &Server{bin: filepath.Dir(initdb)}
	for _, option := range options {
		option(s)
	}
	// Not t.TempDir: the path of a socket must be shorter than 108 bytes.
	if s.dir, err = os.MkdirTemp("", "delegation-postgres-"); err != nil {
		return nil, err
	}
	if os.Geteuid() == 0 { // PostgreSQL refuses to run as root
		const unprivileged = 65534
		s.user = &syscall.Credential{Uid: unprivileged, Gid: unprivileged}
		if err := os.Chown(s.dir, unprivileged, unprivileged); err != nil {
			return nil, err
		}
	}
	cmd := s.newCommand(ctx, "initdb", "-U", "postgres", "-A", "trust", "-E", "UTF8", "--locale=C", "--no-sync")
	if output, err := cmd.CombinedOutput(); err != nil {
		return nil, errors.Join(fmt.Errorf("initdb: %w: %s", err, output), os.RemoveAll(s.dir))
	}
	if err := s.Run(ctx); err != nil {
		return nil, errors.Join(err, os.RemoveAll(s.dir))
	}
	return s, nil
}

// Run starts the server again after Kill, and waits until it accepts connections.
func (s *Server) Run(ctx context.Context) error {
	cmd := s.newCommand(context.Background(), "postgres", "-k", s.dir,
		"--listen_addresses=", "--max_connections=200", "--log_min_messages=fatal", fmt.Sprint("--fsync=", s.fsync))
	var output strings.Builder
	cmd.Stderr = &output
	if err := cmd.Start(); err != nil {
		return err
	}
	s.process, s.ended = cmd.Process, make(chan struct{})
	go func() {
		_ = cmd.Wait()
		close(s.ended)
	}()
	isReady := func(ctx context.Context) (bool, error) { return s.exec(ctx, "SELECT") == nil, nil }
	if err := wait.PollUntilContextTimeout(ctx, 20*time.Millisecond, time.Minute, true, isReady); err != nil {
		return errors.Join(s.Kill(), fmt.Errorf("waiting for PostgreSQL: %w: %s", err, &output))
	}
	return nil
}

// Kill is PostgreSQL's immediate shutdown: nothing more is written, and the next start recovers as from a crash.
func (s *Server) Kill() error {
	if err := s.process.Signal(syscall.SIGQUIT); err != nil && !errors.Is(err, os.ErrProcessDone) {
		return err
	}
	<-s.ended
	return nil
}

// Close ends the server and removes its data.
func (s *Server) Close() error { return errors.Join(s.Kill(), os.RemoveAll(s.dir)) }

// Database creates an empty database and returns its URL.
func (s *Server) Database(t testing.TB) string {
	t.Helper()
	name := "test" + strconv.FormatInt(s.databases.Add(1), 10)
	if err := s.exec(t.Context(), "CREATE DATABASE "+name); err != nil {
		t.Fatalf("PostgreSQL: make a database: %v", err)
	}
	return s.url(name)
}

func (s *Server) url(database string) string {
	return "postgres://postgres@/" + database + "?host=" + url.QueryEscape(s.dir)
}

func (s *Server) exec(ctx context.Context, statement string) (err error) {
	db, err := sql.Open("pgx", s.url("postgres"))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	_, err = db.ExecContext(ctx, statement)
	return err
}

func (s *Server) newCommand(ctx context.Context, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, filepath.Join(s.bin, program), append(args, "-D", "data")...)
	cmd.Dir = s.dir
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: s.user}
	child.SignalWhenOrphaned(cmd.SysProcAttr, syscall.SIGQUIT)
	return cmd
}
