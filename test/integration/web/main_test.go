// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package web tests kubectl delegation ui against a real API server, with the operator and agents as processes.
// Users log in with tokens of a local OIDC issuer. A Go test sets up the cluster, and checks.js drives Chromium.
package web

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"encoding/pem"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"
	"k8s.io/client-go/rest"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/need"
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
	setup := func(c *rest.Config) { config, cluster = c, harness.NewClusterWith(c, "test/integration/web/install") }
	if testenv.Run(m, setup, "oidc-issuer-url="+issuer.URL, "oidc-client-id=page", "oidc-username-prefix=-", "oidc-ca-file="+ca.Name()) != 0 {
		return errors.New("the tests failed")
	}
	return nil
}

// scene is a namespace in which anna and ben may read and reply.
type scene struct {
	*harness.Space
	t *testing.T
}

const (
	approver   = "delegation-operator-approver"
	editor     = "delegation-operator-edit"
	viewer     = "delegation-operator-view"
	fileReader = "file-reader"
)

func newScene(t *testing.T) scene { return newSceneIn(t, cluster.Space(t)) }

func newSceneIn(t *testing.T, space *harness.Space) scene {
	s := scene{space, t}
	s.grant("anna", approver, editor, viewer)
	s.grant("ben", approver)
	return s
}

func (s scene) grant(user string, roles ...string) {
	for _, role := range roles {
		s.Kubectl("create", "rolebinding", user+"-"+role, "--clusterrole", role, "--user", user)
	}
}

// startFinance starts the operator and the finance agent, and stores the demo's tables in the ConfigMap september.
func (s scene) startFinance() {
	s.StartManager()
	s.Create(s.RemoteAgent(harness.StartAgent(s.t).URL).Build())
	s.Kubectl("create", "configmap", "september", "--from-file", filepath.Join(harness.Root(s.t), "config", "samples", "data"))
}

func (s scene) reconciliation(name string) *harness.DelegationBuilder {
	return s.Delegation(name).FileFrom("september", "ledger.csv").FileFrom("september", "bank.csv")
}

func (s scene) ask(b *harness.DelegationBuilder) *v1alpha1.Delegation {
	d := b.Build()
	s.Create(d)
	return s.AwaitPhase(d.Name, v1alpha1.PhaseInputRequired)
}

// startWebUI runs the plugin without a kubeconfig, as the chart does, and returns the address that it prints.
func (s scene) startWebUI(flags ...string) (string, *harness.Process) {
	flags = append([]string{"ui", "--kubeconfig", os.DevNull, "--server", config.Host, "--insecure-skip-tls-verify"}, flags...)
	p := harness.StartProcess(s.t, testenv.Binary(s.t, "kubectl-delegation"), flags...)
	return s.awaitAddress(p), p
}

func (s scene) awaitAddress(p *harness.Process) string {
	var addresses []string
	harness.Eventually(s.t, harness.Patience, "one address", func(context.Context) (bool, string) {
		if !p.Running() {
			s.t.Fatal(p.Output())
		}
		addresses = regexp.MustCompile(`http://\S+`).FindAllString(p.Output(), -1)
		return len(addresses) == 1, p.Output()
	})
	return addresses[0]
}

// webUIOf starts a user's local web UI and returns its address.
func (s scene) webUIOf(user string) string {
	address, _ := s.startWebUI("--token", issueToken(user, time.Hour), "-n", s.Namespace)
	return address
}

func needBrowser(t *testing.T) {
	_, noChromium := exec.LookPath("chromium")
	_, noModules := os.Stat("node_modules/playwright-core")
	if err := errors.Join(noChromium, noModules); err != nil {
		need.Installed(t, fmt.Errorf("%w: run apt-get install chromium npm, then make test-browser", err))
	}
}

func needFullRun(t *testing.T) {
	if !*full {
		t.Skip("make test-browser runs this check")
	}
	needBrowser(t)
}

// browse runs a function of checks.js. Its kubectl is an administrator's.
func (s scene) browse(check string, args ...string) {
	s.t.Helper()
	chromium, _ := exec.LookPath("chromium")
	node := exec.CommandContext(s.t.Context(), "node", append([]string{"checks.js", check}, args...)...)
	node.Env = append(os.Environ(), "CHROMIUM="+chromium, "KUBECONFIG="+s.Kubeconfig(), "NAMESPACE="+s.Namespace,
		"PATH="+filepath.Join(harness.Root(s.t), "bin")+":"+testenv.Assets(s.t)+":"+os.Getenv("PATH"))
	node.Stdout = s.t.Output()
	node.Stderr = node.Stdout
	if err := node.Run(); err != nil {
		s.t.Fatalf("%s: %v", check, err)
	}
}

type response struct {
	status    int
	url, body string
	header    http.Header
}

// request gets a page, or posts a form if there is one, and follows redirects. Headers are "Name: value".
func request(t *testing.T, address, form string, headers ...string) response {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, address, strings.NewReader(form))
	if err != nil {
		t.Fatal(err)
	}
	if form != "" {
		r.Method = http.MethodPost
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		r.Header.Set(name, value)
	}
	r.Host = r.Header.Get("Host")
	got, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	body, err := io.ReadAll(got.Body)
	if err := errors.Join(err, got.Body.Close()); err != nil {
		t.Fatal(err)
	}
	return response{got.StatusCode, got.Request.URL.String(), string(body), got.Header}
}
