// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/pki"
)

func TestMutualTLS(t *testing.T) {
	dir := t.TempDir()
	authority := pki.New(t, "ca")
	authority.Write(t, dir, "ca")
	authority.Issue(t, "127.0.0.1").Write(t, dir, "server")

	agent := &fakeAgent{}
	proxy := startProxy(t, serve(t, agent),
		"--principal=mtls", "--client-ca", dir+"/ca.crt", "--tls-cert", dir+"/server.crt", "--tls-key", dir+"/server.key")

	t.Run("identifies a sender by the name in its certificate", func(t *testing.T) {
		alice := client{transport: newHTTP2Transport(authority.Pool(), authority.Issue(t, "alice").TLS)}
		aliceRenewed := client{transport: newHTTP2Transport(authority.Pool(), authority.Issue(t, "alice").TLS)}
		bob := client{transport: newHTTP2Transport(authority.Pool(), authority.Issue(t, "bob").TLS)}

		alice.send(t, proxy, "m-1", "hello").wantTask(t, "t-1")
		aliceRenewed.send(t, proxy, "m-1", "hello").wantTask(t, "t-1")
		bob.send(t, proxy, "m-1", "hello").wantTask(t, "t-2")

		agent.wantTasks(t, 2)
	})

	t.Run("refuses a client without a certificate", func(t *testing.T) {
		stranger := &http.Client{Transport: newHTTP2Transport(authority.Pool()), Timeout: patience}

		resp, err := stranger.Get(proxy)

		if err == nil {
			_ = resp.Body.Close()
			t.Errorf("got %s, want a failed handshake", resp.Status)
		}
	})
}

func newHTTP2Transport(roots *x509.CertPool, certificates ...tls.Certificate) *http.Transport {
	protocols := &http.Protocols{}
	protocols.SetHTTP2(true)
	return &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots, Certificates: certificates}, Protocols: protocols}
}
