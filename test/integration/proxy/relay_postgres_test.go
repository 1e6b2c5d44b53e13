// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

//go:build linux

package proxy

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

const postgresSocketName = ".s.PGSQL.5432"

// The types of the frames that a client sends (PostgreSQL, Frontend/Backend Protocol).
const (
	frameSync      = 'S'
	frameQuery     = 'Q'
	framePassword  = 'p'
	frameTerminate = 'X'
)

// readyForQuery starts the frame with which the server ends a round trip. The transaction is committed by then.
const readyForQuery = "Z\x00\x00\x00\x05"

// tableRelay stands between a proxy and PostgreSQL. Its calls are the round trips of the extended query protocol, each
// of which the client ends with a Sync.
type tableRelay struct {
	trigger

	// url leads to the database through the relay.
	url          string
	serverSocket string
}

func startTableRelay(t *testing.T, databaseURL string) *tableRelay {
	t.Helper()

	database, err := url.Parse(databaseURL)
	if err != nil {
		t.Fatal(err)
	}

	dir, err := os.MkdirTemp("", "relay") // t.TempDir may be too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })

	listener, err := new(net.ListenConfig).Listen(t.Context(), "unix", filepath.Join(dir, postgresSocketName))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })

	query := database.Query()
	serverSocket := filepath.Join(query.Get("host"), postgresSocketName)
	query.Set("host", dir)
	database.RawQuery = query.Encode()

	relay := &tableRelay{url: database.String(), serverSocket: serverSocket}
	go relay.accept(listener)
	return relay
}

// awaitIdle waits until a new proxy has finished its own round trips, such as the first sweep. The proxy gives no sign
// of that, so a pause has to do. A round trip that comes later only adds a crash point.
func (r *tableRelay) awaitIdle(t *testing.T) {
	t.Helper()
	const pause = 200 * time.Millisecond

	calls := r.callCount()
	lastChange := time.Now()
	harness.Eventually(t, harness.Patience, "the proxy to be done with its table", func(context.Context) (bool, string) {
		if current := r.callCount(); current != calls {
			calls = current
			lastChange = time.Now()
		}
		return time.Since(lastChange) > pause, fmt.Sprintf("%d round trips", calls)
	})
}

func (r *tableRelay) accept(listener net.Listener) {
	for {
		client, err := listener.Accept()
		if err != nil {
			return
		}
		go r.serve(client)
	}
}

// serve relays one connection until either side closes it or the proxy is killed.
func (r *tableRelay) serve(client net.Conn) {
	defer func() { _ = client.Close() }()

	server, err := net.Dial("unix", r.serverSocket)
	if err != nil {
		return
	}
	defer func() { _ = server.Close() }()

	responses := &responseFilter{client: client, dropped: make(chan struct{}, 1)}
	go func() {
		_, _ = io.Copy(responses, server)
		_ = client.Close()
	}()

	startup, err := readFrame(client, 0)
	if err != nil {
		return
	}
	if _, err := server.Write(startup); err != nil {
		return
	}

	r.relayRequests(client, server, responses)
}

func (r *tableRelay) relayRequests(client io.Reader, server io.Writer, responses *responseFilter) {
	for {
		request, lastType, err := readRequest(client)
		if err != nil {
			return
		}

		var planned crash
		if lastType == frameSync {
			planned = r.nextCall()
		}

		switch planned.point {
		case requestLost:
			planned.kill()
			return
		case responseLost:
			responses.dropping.Store(true)
			_, _ = server.Write(request)
			responses.awaitDropped()
			planned.kill()
			return
		}

		if _, err := server.Write(request); err != nil {
			return
		}
	}
}

// readRequest reads frames up to one that the server has to act on, and returns them with the type of the last one.
func readRequest(client io.Reader) (request []byte, lastType byte, err error) {
	for {
		frame, err := readFrame(client, 1)
		if err != nil {
			return nil, 0, err
		}
		request = append(request, frame...)

		switch frame[0] {
		case frameSync, frameQuery, framePassword, frameTerminate:
			return request, frame[0], nil
		}
	}
}

// readFrame reads a type, a length and a body. typeSize is 0 for the startup frame, which has no type, and otherwise 1.
func readFrame(client io.Reader, typeSize int) ([]byte, error) {
	const lengthSize = 4

	header := make([]byte, typeSize+lengthSize)
	if _, err := io.ReadFull(client, header); err != nil {
		return nil, err
	}

	length := binary.BigEndian.Uint32(header[typeSize:])
	if length < lengthSize || length > 64<<20 {
		return nil, errors.New("not a frame")
	}

	body := make([]byte, length-lengthSize)
	_, err := io.ReadFull(client, body)
	return append(header, body...), err
}

// responseFilter passes the server's responses to the client, unless dropping is set.
type responseFilter struct {
	client   io.Writer
	dropping atomic.Bool
	// dropped receives a value when a whole response has been dropped.
	dropped chan struct{}
}

// Write implements io.Writer.
func (f *responseFilter) Write(data []byte) (int, error) {
	if !f.dropping.Load() {
		return f.client.Write(data)
	}

	if bytes.Contains(data, []byte(readyForQuery)) {
		select {
		case f.dropped <- struct{}{}:
		default:
		}
	}
	return len(data), nil
}

func (f *responseFilter) awaitDropped() {
	select {
	case <-f.dropped:
	case <-time.After(10 * time.Second):
	}
}
