// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package pipe serves HTTP in memory. Tests in virtual time can't use sockets, because the clock of testing/synctest
// doesn't advance while a goroutine waits for one.
package pipe

import (
	"context"
	"net"
	"net/http"
	"testing"
	"time"

	"google.golang.org/grpc/test/bufconn"
)

// Serve serves until the test ends, and returns the function that connects to the server.
func Serve(t *testing.T, h http.Handler) func(ctx context.Context, network, address string) (net.Conn, error) {
	listener := bufconn.Listen(1 << 16)
	server := &http.Server{Handler: h, ReadHeaderTimeout: time.Minute}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { _ = server.Close() })

	return func(ctx context.Context, _, _ string) (net.Conn, error) { return listener.DialContext(ctx) }
}
