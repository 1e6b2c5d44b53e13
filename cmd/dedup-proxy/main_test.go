// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"crypto/tls"
	"errors"
	"flag"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/child"
	"github.com/delegation-dev/delegation-operator/test/util/pki"
)

func TestFlagErrorsNameTheFlag(t *testing.T) {
	good := "--upstream=http://127.0.0.1:8090/ --store=memory "
	for _, args := range []string{
		"--principal=anonymous",
		"--principal=jwt --jwt-issuer=i --jwt-audience=a --jwks-url=https://i/keys",
		"--principal=mtls --client-ca=ca --tls-cert=c --tls-key=k",
		"--principal=header --principal-header=X-P --trusted-proxies=10.0.0.0/8,::1/128",
		"--principal=credential --principal-key-file=k",
	} {
		if o, err := parse(strings.Fields(good+args), io.Discard); err != nil || o.Upstream.String() != "http://127.0.0.1:8090" {
			t.Errorf("%s: %v", args, err)
		}
	}
	for args, names := range map[string]string{
		"":                              "--upstream",
		"--upstream=http://a":           "--store",
		"--upstream=ftp://a":            "-upstream",
		"--upstream=http://u:p@a":       "-upstream",
		good:                            "--principal",
		good + "--principal=guess":      "--principal",
		good + "--principal=jwt":        "--jwt-issuer",
		good + "--principal=header":     "--principal-header",
		good + "--principal=credential": "--principal-key-file",
		good + "--principal=mtls":       "--client-ca",
		good + "--principal=anonymous --jwks-url=x":               "--jwks-url",
		good + "--principal=header --principal-header=X":          "--trusted-proxies",
		good + "--principal=mtls --client-ca=x":                   "--tls-cert",
		good + "--principal=jwt --jwt-issuer=i --jwt-audience=a":  "--jwks-url",
		good + "--principal=anonymous --store-file=x":             "--store-file",
		good + "--principal=anonymous --tls-cert=x":               "--tls-key",
		good + "--principal=anonymous --retention=1s":             "--lease",
		good + "--principal=anonymous --send-timeout=0s":          "--send-timeout",
		good + "--principal=anonymous --consistency-delay=-1s":    "--consistency-delay",
		good + "--principal=anonymous --max-request-bytes=0":      "--max-request-bytes",
		good + "--principal=anonymous --lookup=maybe":             "authoritative",
		good + "--principal=anonymous --trusted-proxies=10.0.0.1": "CIDR",
		good + "--principal=anonymous extra":                      "extra",
	} {
		if _, err := parse(strings.Fields(args), io.Discard); err == nil || !strings.Contains(err.Error(), names) {
			t.Errorf("%q: error %v, want one that names %s", args, err, names)
		}
	}
	if _, err := parse([]string{"-h"}, io.Discard); !errors.Is(err, flag.ErrHelp) {
		t.Errorf("help: %v", err)
	}
}

func writeFile(t *testing.T, content string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

func TestStartErrorsNameTheFlagAndHideSecrets(t *testing.T) {
	junk := writeFile(t, "{}")
	for _, args := range []string{
		"--store=sqlite:", "--store=mysql://s3cret", "--store-file=/missing --store=", "--upstream-ca=" + junk, "--listen=nowhere",
		"--tls-cert=" + junk + " --tls-key=" + junk, "--principal-key-file=" + junk + " --principal=credential",
		"--jwks-file=" + junk + " --principal=jwt --jwt-issuer=i --jwt-audience=a",
	} {
		name, _, _ := strings.Cut(args, "=")
		err := run(t.Context(), strings.Fields("--upstream=http://a --store=memory --principal=anonymous --listen=nowhere "+args), io.Discard)
		if err == nil || !strings.Contains(err.Error(), name) || strings.Contains(err.Error(), "s3cret") {
			t.Errorf("%s: error %v", args, err)
		}
	}
}

func TestMutualTLSSeparatesSenders(t *testing.T) {
	authority, dir, a := pki.New(t, "ca"), t.TempDir(), startAgent(t, nil)
	authority.Write(t, dir, "ca")
	authority.Issue(t, "127.0.0.1").Write(t, dir, "server")
	proxy := startProxy(t, a.url, "--principal=mtls", "--client-ca", dir+"/ca.crt",
		"--tls-cert", dir+"/server.crt", "--tls-key", dir+"/server.key")
	newClient := func(own ...tls.Certificate) *http.Client {
		transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: authority.Pool(), Certificates: own}, Protocols: &http.Protocols{}}
		transport.Protocols.SetHTTP2(true)
		return &http.Client{Transport: transport, Timeout: patience}
	}
	for _, name := range []string{"alice", "alice", "bob"} {
		callWith(t, newClient(authority.Issue(t, name).TLS), proxy+rest.path, hello).task(t)
	}
	a.wantExecutions(t, 2)
	if resp, err := newClient().Get(proxy); err == nil {
		t.Error("a client without a certificate got a response", resp.Body.Close())
	}
}

func TestMetricsAndProbesShareAnAddress(t *testing.T) {
	address, err := child.FreeAddress(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	admin, store := "http://"+address, writeFile(t, "sqlite://"+t.TempDir()+"/messages.db\n")
	a := startAgent(t, func(x *intercepted) {
		if x.message == 2 {
			x.respond(200, `{"id":7,"error":{"code":-32004}}`)
		}
	})
	proxy := startProxy(t, a.url, "--store=", "--store-file", store, "--metrics-bind-address", address, "--health-probe-bind-address", address)
	for _, params := range []string{hello, hello, message("m-1", "else"), message("m-2", "unsupported")} {
		rpc.send(t, proxy, params)
	}
	metrics := call(t, admin+"/metrics", "").body
	for _, want := range []string{
		`{result="first"} 1`,
		`{result="replay"} 1`,
		`{result="mismatch"} 1`,
		`{result="released"} 1`,
		"a2a_dedup_unsupported_operations_total{",
		"a2a_dedup_rows_in_progress 0",
		"a2a_dedup_duplicate_tasks_total 0",
		"a2a_dedup_added_seconds_count 4",
		`a2a_dedup_upstream_seconds_count{method="SendMessage"} 2`,
		"go_goroutines",
	} {
		if !strings.Contains(metrics, want) {
			t.Errorf("the metrics lack %s", want)
		}
	}
	for _, path := range []string{"/healthz", "/readyz"} {
		if r := call(t, admin+path, ""); r.status != http.StatusOK {
			t.Errorf("%s: %v", path, r)
		}
	}
}
