// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package web tests kubectl delegation ui against a real API server, with the operator and agents as processes.
// Users log in with tokens of a local OIDC issuer. A Go test sets up the cluster, and checks.js drives Chromium.
package web

import (
	"crypto/rand"
	"crypto/rsa"
	"encoding/pem"
	"errors"
	"flag"
	"fmt"
	"net/http/httptest"
	"os"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"
	"k8s.io/client-go/rest"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

var (
	full = flag.Bool("full", false, "run all checks that need a browser, and write the screenshots in docs/images")

	config     *rest.Config
	cluster    *harness.Cluster
	issueToken func(user string, lifetime time.Duration) string
)

func TestMain(m *testing.M) {
	if err := run(m); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(m *testing.M) error {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return err
	}

	provider := &oidctest.Server{PublicKeys: []oidctest.PublicKey{{PublicKey: key.Public(), KeyID: "1", Algorithm: oidc.RS256}}}
	issuer := httptest.NewTLSServer(provider)
	defer issuer.Close()
	provider.SetIssuer(issuer.URL)
	issueToken = func(user string, lifetime time.Duration) string {
		claims := fmt.Sprintf(`{"iss":%q,"aud":"page","sub":%q,"exp":%d}`, issuer.URL, user, time.Now().Add(lifetime).Unix())
		return oidctest.SignIDToken(key, "1", oidc.RS256, claims)
	}

	ca, err := os.CreateTemp("", "issuer")
	if err != nil {
		return err
	}
	defer func() { _ = os.Remove(ca.Name()) }()
	if err := errors.Join(pem.Encode(ca, &pem.Block{Type: "CERTIFICATE", Bytes: issuer.Certificate().Raw}), ca.Close()); err != nil {
		return err
	}

	setup := func(c *rest.Config) {
		config = c
		cluster = harness.NewClusterWith(c, "test/integration/web/install")
	}
	code := testenv.Run(m, setup, "oidc-issuer-url="+issuer.URL, "oidc-client-id=page", "oidc-username-prefix=-", "oidc-ca-file="+ca.Name())
	if code != 0 {
		return errors.New("the tests failed")
	}

	return nil
}
