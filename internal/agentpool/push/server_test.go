// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package push_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"math/big"
	"net"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/delegation-dev/delegation-operator/internal/agentpool/push"
	"github.com/delegation-dev/delegation-operator/test/util/child"
	"github.com/delegation-dev/delegation-operator/test/util/pki"
)

const timeout = 30 * time.Second

func TestServerRunsWithoutBeingTheLeader(t *testing.T) {
	if new(push.Server).NeedLeaderElection() {
		t.Error("NeedLeaderElection() = true, want false")
	}
}

func TestServerReloadsItsCertificate(t *testing.T) {
	dir := t.TempDir()
	writeCertificate(t, dir, 1)
	address := startServer(t, dir)
	waitFor(t, "the first certificate", func() bool { return servedSerial(t, address) == 1 })

	writeCertificate(t, dir, 2)

	waitFor(t, "the second certificate", func() bool { return servedSerial(t, address) == 2 })
}

func TestServerWithoutACertificateServesPlainHTTP(t *testing.T) {
	address := startServer(t, "")
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+address+"/", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}

	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	_ = resp.Body.Close()

	if resp.StatusCode != http.StatusAccepted {
		t.Errorf("status = %d, want 202", resp.StatusCode)
	}
}

func TestServerDisconnectsAClientThatSendsItsHeaderSlowly(t *testing.T) {
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", startServer(t, ""))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	if err := conn.SetReadDeadline(time.Now().Add(timeout)); err != nil {
		t.Fatal(err)
	}

	if _, err := io.WriteString(conn, "POST / HTTP/1.1\r\nHost: a\r\nX-"); err != nil {
		t.Fatal(err)
	}

	// Only the end of the connection matters, not the response.
	_, err = io.ReadAll(conn)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the connection is still open after %s, want it closed", timeout)
	}
}

func TestServerFailsToStart(t *testing.T) {
	for name, server := range map[string]*push.Server{
		"with an invalid port":                {Address: "127.0.0.1:-1", Log: logr.Discard()},
		"with an empty certificate directory": {Address: "127.0.0.1:0", CertDir: t.TempDir(), Log: logr.Discard()},
	} {
		t.Run(name, func(t *testing.T) {
			if err := server.Start(t.Context()); err == nil {
				t.Error("Start() = nil, want an error")
			}
		})
	}
}

// startServer runs a server until the test ends, and returns its address.
func startServer(t *testing.T, certDir string) string {
	t.Helper()

	address, err := child.FreeAddress(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	server := &push.Server{
		Address: address,
		CertDir: certDir,
		Log:     logr.Discard(),
		Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusAccepted) }),
	}

	stopped := make(chan error, 1)
	go func() { stopped <- server.Start(t.Context()) }()
	t.Cleanup(func() {
		select {
		case err := <-stopped:
			if err != nil {
				t.Errorf("Start() = %v, want nil", err)
			}
		case <-time.After(timeout):
			t.Errorf("the server still runs %s after its context ended", timeout)
		}
	})

	waitFor(t, "the server to listen", func() bool {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", address)
		if err != nil {
			return false
		}
		_ = conn.Close()
		return true
	})
	return address
}

func waitFor(t *testing.T, what string, condition func() bool) {
	t.Helper()

	err := wait.PollUntilContextTimeout(t.Context(), 10*time.Millisecond, timeout, true, func(context.Context) (bool, error) {
		return condition(), nil
	})
	if err != nil {
		t.Fatalf("waiting for %s: %v", what, err)
	}
}

// writeCertificate writes a certificate and its key, as a kubelet would replace them.
func writeCertificate(t *testing.T, dir string, serial int64) {
	t.Helper()

	setSerial := func(c *x509.Certificate) { c.SerialNumber = big.NewInt(serial) }
	pki.New(t, "push").Issue(t, "push.example.com", setSerial).Write(t, dir, "tls")
}

// servedSerial returns the serial number of the server's certificate, or 0 if the handshake fails.
func servedSerial(t *testing.T, address string) int64 {
	t.Helper()

	// The test checks only which certificate is served.
	dialer := &tls.Dialer{Config: &tls.Config{InsecureSkipVerify: true}}
	conn, err := dialer.DialContext(t.Context(), "tcp", address)
	if err != nil {
		return 0
	}
	defer func() { _ = conn.Close() }()

	return conn.(*tls.Conn).ConnectionState().PeerCertificates[0].SerialNumber.Int64()
}
