// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"sync/atomic"

	"github.com/delegation-dev/delegation-operator/internal/announce"
	"github.com/delegation-dev/delegation-operator/internal/datasync"
)

// rowSize is what one row makes SQLite write: three pages.
const rowSize = 12 << 10

// servePlain is the least that a reverse proxy costs, or the least of one that has something on the disk before it
// forwards: what the deduplicating one needs beyond that is its own.
func servePlain(ctx context.Context, o options, _ io.Writer) error {
	agent, err := url.Parse(o.plain)
	if err != nil {
		return err
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	var transport http.RoundTripper = &http.Transport{MaxIdleConnsPerHost: 256, DisableCompression: true}
	if o.file != "" {
		file, err := os.Create(o.file)
		if err != nil {
			return err
		}
		defer func() { _ = file.Close() }()
		transport = &synced{RoundTripper: transport, file: file}
	}
	server := &http.Server{
		Handler: &httputil.ReverseProxy{
			Rewrite:   func(r *httputil.ProxyRequest) { r.SetURL(agent) },
			Transport: transport,
		},
		ReadHeaderTimeout: sendTimeout,
	}
	if err := announce.URL("http://"+listener.Addr().String(), "", os.Stderr); err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = server.Close() })()
	return server.Serve(listener)
}

// synced has as much on the disk as a row before each request leaves. Like SQLite's log the file is written from the
// beginning again when it is full.
type synced struct {
	http.RoundTripper
	file *os.File
	rows atomic.Int64
}

const fileRows = 340 // 4 MiB, as SQLite has it

// RoundTrip implements http.RoundTripper.
func (s *synced) RoundTrip(r *http.Request) (*http.Response, error) {
	if _, err := s.file.WriteAt(make([]byte, rowSize), s.rows.Add(1)%fileRows*rowSize); err != nil {
		return nil, err
	}
	if err := datasync.File(s.file); err != nil {
		return nil, err
	}
	return s.RoundTripper.RoundTrip(r)
}
