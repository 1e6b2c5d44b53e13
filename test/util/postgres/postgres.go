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

	"github.com/delegation-dev/delegation-operator/test/util/child"
	"github.com/delegation-dev/delegation-operator/test/util/need"
)

// ErrMissing reports that PostgreSQL is not installed.
var ErrMissing = errors.New("PostgreSQL is not installed: apt-get install postgresql")

// Server is one PostgreSQL server with its data.
type Server struct {
	dir       string
	cmd       *exec.Cmd
	databases atomic.Int64
}

// Start runs a server until the test ends. It skips the test if PostgreSQL is not installed.
func Start(t testing.TB) *Server {
	t.Helper()
	s, err := New(t.Context())
	if errors.Is(err, ErrMissing) {
		need.Installed(t, err)
	}
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() { _ = s.Close() })
	return s
}

// New is Start for a TestMain: the caller closes the server. It returns ErrMissing if PostgreSQL is not installed.
func New(ctx context.Context) (*Server, error) {
	binDir, err := findBinDir()
	if err != nil {
		return nil, err
	}

	// Not t.TempDir: the path of a socket must be shorter than 108 bytes.
	dir, err := os.MkdirTemp("", "delegation-postgres-")
	if err != nil {
		return nil, err
	}
	attributes, err := prepareUser(dir)
	if err != nil {
		return nil, err
	}
	newCommand := func(ctx context.Context, program string, args ...string) *exec.Cmd {
		cmd := exec.CommandContext(ctx, filepath.Join(binDir, program), append(args, "-D", "data")...)
		cmd.Dir = dir
		cmd.SysProcAttr = attributes
		return cmd
	}

	initdb := newCommand(ctx, "initdb", "-U", "postgres", "-A", "trust", "-E", "UTF8", "--locale=C", "--no-sync")
	if output, err := initdb.CombinedOutput(); err != nil {
		return nil, errors.Join(fmt.Errorf("initdb: %w: %s", err, output), os.RemoveAll(dir))
	}

	var output strings.Builder
	s := &Server{dir: dir}
	s.cmd = newCommand(context.Background(), "postgres", "-k", dir,
		"--listen_addresses=", "--max_connections=200", "--log_min_messages=fatal", "--fsync=off")
	s.cmd.Stderr = &output
	if err := s.cmd.Start(); err != nil {
		return nil, errors.Join(err, os.RemoveAll(dir))
	}

	isReady := func(ctx context.Context) (bool, error) { return s.exec(ctx, "SELECT") == nil, nil }
	if err := wait.PollUntilContextTimeout(ctx, 20*time.Millisecond, time.Minute, true, isReady); err != nil {
		return nil, errors.Join(s.Close(), fmt.Errorf("waiting for PostgreSQL: %w: %s", err, &output))
	}
	return s, nil
}

// findBinDir returns the directory of PostgreSQL's programs. Debian keeps them out of the PATH.
func findBinDir() (string, error) {
	if debian, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb"); len(debian) > 0 {
		return filepath.Dir(slices.Max(debian)), nil
	}

	initdb, err := exec.LookPath("initdb")
	if err != nil {
		return "", ErrMissing
	}
	return filepath.Dir(initdb), nil
}

// prepareUser returns the attributes of the server's processes. PostgreSQL refuses to run as root, so in that case
// they run as an unprivileged user, who becomes the owner of dir.
func prepareUser(dir string) (*syscall.SysProcAttr, error) {
	attributes := &syscall.SysProcAttr{}
	child.SignalWhenOrphaned(attributes, syscall.SIGQUIT)
	if os.Geteuid() != 0 {
		return attributes, nil
	}

	const unprivileged = 65534
	attributes.Credential = &syscall.Credential{Uid: unprivileged, Gid: unprivileged}
	return attributes, os.Chown(dir, unprivileged, unprivileged)
}

// Close ends the server immediately and removes its data.
func (s *Server) Close() error {
	_ = s.cmd.Process.Signal(syscall.SIGQUIT) // it may have ended
	_ = s.cmd.Wait()
	return os.RemoveAll(s.dir)
}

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
