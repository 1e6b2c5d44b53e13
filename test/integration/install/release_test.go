// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"cmp"
	"context"
	"debug/buildinfo"
	"encoding/json"
	"encoding/pem"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

const (
	publicRegistry = "ghcr.io/delegation-dev"
	repository     = "https://github.com/delegation-dev/delegation-operator"
	releases       = repository + "/releases"
	imageUser      = "65532:65532"
)

var releaseGo = flag.String("release", "", "the Go version of a release, whose tests need root, buildah and docker-registry")

// rehearsal is a release to a local registry, signed with a local key.
type rehearsal struct {
	t        *testing.T
	dir      string
	registry string
	version  string
}

// TestRelease runs make release, installs the result as the release notes say, and completes a Delegation with the image.
// It builds the image for this machine's architecture, unless ARCHITECTURES lists others. It needs a prepared checkout,
// so TestPreparedCopy runs it.
func TestRelease(t *testing.T) {
	if *releaseGo == "" {
		t.Skip("run make test-release")
	}

	t.Setenv("ARCHITECTURES", cmp.Or(os.Getenv("ARCHITECTURES"), runtime.GOARCH))
	t.Setenv("ROOT", harness.Root(t))
	r := &rehearsal{t: t, dir: t.TempDir(), version: runShell(t, chart(t), "yq .version Chart.yaml")}
	r.startServer()
	t.Setenv("REGISTRY", r.registry)
	t.Setenv("VERSION", r.version)

	r.publish()
	r.checkFiles()
	r.checkWheel()
	for architecture := range strings.FieldsSeq(os.Getenv("ARCHITECTURES")) {
		r.checkImage(architecture)
	}

	r.prepareKrew()
	cluster := startControlPlane(t)
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	t.Setenv("KUBECONFIG", cluster.kubeconfig)

	began := time.Now()
	r.run(readCommands(t, "dist/notes.md", "Install")[0])
	r.startPod(s, cluster.kubeconfig)
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Reconciliation("first").MessageID("m-1").Build())
	s.AwaitPhase("first", v1alpha1.PhaseCompleted)

	elapsed := time.Since(began).Round(time.Second)
	t.Logf("from helm install to a completed Delegation: %s", elapsed)
	if elapsed >= 2*time.Minute {
		t.Errorf("the installation took %s; want less than 2 minutes", elapsed)
	}

	agent.Require("m-1", 1, 1)
	r.expect(`PATH=$KREW_ROOT/bin:$PATH kubectl delegation --version`, "v"+r.version)
	r.expect(`go version "$KREW_ROOT/bin/kubectl-delegation" | cut -d ' ' -f 2`, *releaseGo)
}

// run runs a script, with the local server in place of the public registry and of GitHub's releases.
func (r *rehearsal) run(script string) string {
	r.t.Helper()
	return runShell(r.t, r.dir, r.localize(script))
}

func (r *rehearsal) localize(text string) string {
	return strings.NewReplacer(publicRegistry, r.registry, releases, "https://"+r.registry+"/releases").Replace(text)
}

func (r *rehearsal) expect(script, want string) {
	r.t.Helper()
	if got := r.run(script); got != want {
		r.t.Errorf("%s printed %q; want %q", script, got, want)
	}
}

// startServer serves an OCI registry and the release's files over HTTPS.
func (r *rehearsal) startServer() {
	t := r.t
	backend := &url.URL{Scheme: "http", Host: harness.FreeAddress(t)}
	harness.StartProcess(t, "docker-registry", "serve", writeFile(t, "registry.yaml", fmt.Sprintf(`version: 0.1
log: {level: error, accesslog: {disabled: true}}
storage: {filesystem: {rootdirectory: %q}}
http: {addr: %q, relativeurls: true}`, t.TempDir(), backend.Host)))
	harness.Eventually(t, harness.Patience, "the registry to listen", func(context.Context) (bool, string) {
		response, err := http.Get(backend.String())
		if err != nil {
			return false, err.Error()
		}
		return response.Body.Close() == nil, ""
	})

	downloads := "/releases/download/v" + r.version + "/"
	mux := http.NewServeMux()
	mux.Handle("/v2/", httputil.NewSingleHostReverseProxy(backend))
	mux.Handle(downloads, http.StripPrefix(downloads, http.FileServer(http.Dir(r.dir))))
	server := httptest.NewTLSServer(mux)
	t.Cleanup(server.Close)

	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	t.Setenv("SSL_CERT_FILE", writeFile(t, "ca.pem", string(certificate)))
	r.registry = server.Listener.Addr().String()
}

// publish pulls no base image. The builder image is empty, and mounts this machine's shell, caches and releaseGo.
func (r *rehearsal) publish() {
	r.t.Setenv("CONTAINERS_STORAGE_CONF", writeFile(r.t, "storage.conf",
		fmt.Sprintf("[storage]\ndriver = 'vfs'\ngraphroot = %q\nrunroot = %q\n", r.t.TempDir(), r.t.TempDir())))
	r.run(`
		goroot=$(GOTOOLCHAIN=` + *releaseGo + ` go env GOROOT) modules=$(go env GOMODCACHE)
		builder=$(buildah from scratch)
		mkdir "$(buildah mount "$builder")/tmp"
		buildah config --env PATH="$goroot/bin" --env GOMODCACHE="$modules" --env GOCACHE=/cache --env GOPROXY=off "$builder"
		buildah commit "$builder" localhost/builder
		export BUILDAH_FLAGS="--isolation chroot --build-arg BUILDER_IMAGE=localhost/builder --build-arg BASE_IMAGE=scratch"
		BUILDAH_FLAGS+=" -v $(go env GOCACHE):/cache"
		for dir in /bin /lib* "$goroot" "$modules"; do BUILDAH_FLAGS+=" -v $dir:$dir:ro"; done

		export COSIGN_PASSWORD= COSIGN_FLAGS="--key $PWD/cosign.key --tlog-upload=false"
		cosign generate-key-pair

		export GORELEASER_CONFIG=$PWD/goreleaser.yaml
		yq ".builds[0].targets = [\"linux_$(go env GOARCH)\"]" "$ROOT/.goreleaser.yaml" >"$GORELEASER_CONFIG"

		unset GOFLAGS OPTIMIZE # those of a build for tests
		TAG=v$VERSION make -C "$ROOT" release
		cp "$ROOT"/dist/release/* .`)
}

func (r *rehearsal) checkFiles() {
	r.run(`SIGNER=(--key cosign.pub --insecure-ignore-tlog) IMAGE=$REGISTRY/delegation-operator/manager
		` + readCommands(r.t, "SECURITY.md", "Verify a release")[1])

	r.expect(`yq -oy .properties.spec.properties.messageId.type delegation_v1alpha1.json`, "string")
	r.expect(`yq 'select(.kind == "Deployment").spec.template.spec.containers[0].image' install.yaml`,
		publicRegistry+"/delegation-operator/manager:"+r.version)
}

// checkWheel installs the wheel that the release notes name, without its dependencies.
func (r *rehearsal) checkWheel() {
	wheel := path.Base(strings.Trim(readCommands(r.t, "dist/notes.md", "Install")[1], "'\n"))
	r.expect("grep -cF "+wheel+" checksums.txt", "1")

	r.run(`uv venv --quiet --python "$ROOT/bin/conda-forge-python/bin/python3" venv
		uv pip install --quiet --python venv --offline --no-deps ` + wheel + `
		ls venv/lib/python*/site-packages/delegation_agent/{py.typed,client/__init__.py}`)
	r.expect(`venv/bin/python -c 'from importlib.metadata import version; print(version("delegation-agent"))'`,
		strings.Replace(r.version, "-rc.", "rc", 1))
}

func (r *rehearsal) checkImage(architecture string) {
	container := r.run("buildah from --pull-always --arch " + architecture + " $REGISTRY/delegation-operator/manager:$VERSION")

	r.checkImageConfig(container)
	r.checkPrograms(container, architecture)
	r.run("grep -q pkg:golang/stdlib manager_linux_" + architecture + ".spdx.json")
}

func (r *rehearsal) checkImageConfig(container string) {
	t := r.t
	var image struct {
		OCIv1 struct {
			Config struct {
				User       string
				Entrypoint []string
				Labels     map[string]string
			}
		}
	}
	must(t, json.Unmarshal([]byte(r.run("buildah inspect "+container)), &image))
	config := image.OCIv1.Config

	if config.User != imageUser {
		t.Errorf("the image has the user %q; want %q", config.User, imageUser)
	}
	if !slices.Equal(config.Entrypoint, []string{"/manager"}) {
		t.Errorf("the image has the entrypoint %q; want /manager", config.Entrypoint)
	}

	wantLabels := map[string]string{
		"source":   repository,
		"licenses": "Apache-2.0",
		"version":  "v" + r.version,
		"revision": r.run(`git -C "$ROOT" rev-parse HEAD`),
	}
	for label, want := range wantLabels {
		if got := config.Labels["org.opencontainers.image."+label]; got != want {
			t.Errorf("the image has the label %s=%q; want %q", label, got, want)
		}
	}
}

func (r *rehearsal) checkPrograms(container, architecture string) {
	root := r.run("buildah mount " + container)

	for _, program := range []string{"/manager", "/kubectl-delegation", "/notifier", "/dedup-proxy", "/finance-agent"} {
		info, err := buildinfo.ReadFile(root + program)
		if err != nil || !slices.Contains(info.Settings, debug.BuildSetting{Key: "GOARCH", Value: architecture}) {
			r.t.Errorf("%s isn't built for %s: %v\n%v", program, architecture, err, info)
		}

		if architecture == runtime.GOARCH {
			r.expect("chroot --userspec "+imageUser+" "+root+" "+program+" --version", "v"+r.version)
		}
	}
}

// prepareKrew gives krew an empty home without any index, and points the manifest at the local server.
func (r *rehearsal) prepareKrew() {
	t := r.t
	t.Setenv("KREW_ROOT", t.TempDir())
	t.Setenv("KREW_DEFAULT_INDEX_URI", os.DevNull)
	t.Setenv("KREW_NO_UPGRADE_CHECK", "1")

	file := filepath.Join(r.dir, "delegation.yaml")
	manifest, err := os.ReadFile(file)
	must(t, err)
	must(t, os.WriteFile(file, []byte(r.localize(string(manifest))), 0o600))
}

// startPod does the kubelet's work: it pulls the Deployment's image and runs it with the ServiceAccount's token.
func (r *rehearsal) startPod(s *harness.Space, kubeconfig string) {
	t := r.t
	d := &appsv1.Deployment{}
	must(t, s.Client.Get(t.Context(), client.ObjectKey{Namespace: harness.OperatorNamespace, Name: deployment}, d))

	cluster, err := clientcmd.BuildConfigFromFlags("", kubeconfig)
	must(t, err)
	server, err := url.Parse(cluster.Host)
	must(t, err)

	container := d.Spec.Template.Spec.Containers[0]
	root := r.run(`buildah mount "$(buildah from --pull-always ` + container.Image + `)"`)
	runShell(t, root, `
		umask 022
		mkdir -p etc && echo 127.0.0.1 localhost >etc/hosts
		mkdir -p var/run/secrets/kubernetes.io/serviceaccount && cd "$_"
		printf %s "$NAMESPACE" >namespace
		printf %s "$CA" >ca.crt
		kubectl create token -n "$NAMESPACE" "$ACCOUNT" >token`,
		"NAMESPACE="+d.Namespace, "ACCOUNT="+d.Spec.Template.Spec.ServiceAccountName, "CA="+string(cluster.CAData))

	harness.StartProcess(t, "env", slices.Concat(
		[]string{"-u", "KUBECONFIG", "KUBERNETES_SERVICE_HOST=" + server.Hostname(), "KUBERNETES_SERVICE_PORT=" + server.Port()},
		[]string{"chroot", "--userspec", imageUser, root}, container.Command, container.Args,
		// The process shares this machine's network with the agent and with other tests.
		[]string{"--egress-allow=127.0.0.0/8", "--health-probe-bind-address=" + harness.FreeAddress(t)})...)
}
