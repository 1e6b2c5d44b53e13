// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package testenv gives tests a real API server with this project's CRDs, and
// finds the binaries that tests run.
//
// An environment takes about three seconds to start, so a package starts one,
// in TestMain:
//
//	func TestMain(m *testing.M) { os.Exit(testenv.Run(m, func(c *rest.Config) { config = c })) }
package testenv

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/envtest"

	"github.com/delegation-dev/delegation-operator/test/util/need"
)

// Run starts etcd and kube-apiserver with the CRDs, passes an administrator's config to setup, and runs the tests.
// It returns the exit code. No controllers run, so there is no garbage collection and no namespace deletion.
// flags are the API server's, as name=value.
func Run(m *testing.M, setup func(*rest.Config), flags ...string) int {
	RaiseParallelism(8)
	environment, err := Start(&envtest.Etcd{}, flags...)
	if err != nil { // envtest waits only five seconds for the default namespace, which a busy machine can miss
		environment, err = Start(&envtest.Etcd{}, flags...)
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "starting the test control plane: %v\n", err)
		return 1
	}

	setup(environment.Config)
	code := m.Run()

	if err := environment.Stop(); err != nil {
		fmt.Fprintf(os.Stderr, "stopping the test control plane: %v\n", err)
		return max(code, 1)
	}
	return code
}

// RaiseParallelism lets n tests run concurrently, unless -parallel is set already. The default is the number of CPUs,
// but tests that involve other processes wait much more than they compute.
func RaiseParallelism(n int) {
	setDefault("test.parallel", strconv.Itoa(n))
}

// SelectShortTests limits a run with -short to the given tests, unless -run is set. Call it from TestMain.
// make test passes -short; make test-all and CI don't.
func SelectShortTests(tests ...func(*testing.T)) {
	flag.Parse()
	if !testing.Short() {
		return
	}

	var names []string
	for _, test := range tests {
		qualified := runtime.FuncForPC(reflect.ValueOf(test).Pointer()).Name()
		names = append(names, qualified[strings.LastIndex(qualified, ".")+1:])
	}
	setDefault("test.run", "^("+strings.Join(names, "|")+")$")
}

// setDefault sets a flag of the testing package, unless the command line has set it.
func setDefault(name, value string) {
	flag.Parse()

	isSet := false
	flag.Visit(func(f *flag.Flag) { isSet = isSet || f.Name == name })
	if !isSet {
		_ = flag.Set(name, value) // the callers pass valid names and values
	}
}

// Start is Run for a caller that configures etcd and stops the environment itself.
func Start(etcd *envtest.Etcd, flags ...string) (*envtest.Environment, error) {
	assets, err := findAssets()
	if err != nil {
		return nil, err
	}

	environment := &envtest.Environment{
		ControlPlane:             envtest.ControlPlane{Etcd: etcd},
		UseExistingCluster:       new(false),
		BinaryAssetsDirectory:    assets,
		CRDDirectoryPaths:        []string{filepath.Join(assets, "../../config/crd/bases")},
		CRDInstallOptions:        envtest.CRDInstallOptions{MaxTime: time.Minute},
		ErrorIfCRDPathMissing:    true,
		ControlPlaneStartTimeout: time.Minute,
		ControlPlaneStopTimeout:  time.Minute,
	}

	// Without an address of its own, the API server doesn't start in a network namespace that has only loopback.
	for _, flag := range append(flags, "advertise-address=127.0.0.1", "endpoint-reconciler-type=none") {
		name, value, _ := strings.Cut(flag, "=")
		environment.ControlPlane.GetAPIServer().Configure().Set(name, value)
	}

	if _, err := environment.Start(); err != nil {
		return nil, errors.Join(err, environment.Stop())
	}
	return environment, nil
}

// Assets returns the directory that holds etcd, kube-apiserver and kubectl.
func Assets(t testing.TB) string {
	t.Helper()
	assets, err := findAssets()
	if err != nil {
		t.Fatal(err)
	}
	return assets
}

// AssetsWithControllers is Assets for a test that needs kube-controller-manager, which setup-envtest doesn't have.
func AssetsWithControllers(t testing.TB) string {
	t.Helper()
	assets := Assets(t)
	_, err := os.Stat(filepath.Join(assets, "kube-controller-manager"))
	need.Installed(t, err)
	return assets
}

// Binary returns the path of one of this project's programs.
func Binary(t testing.TB, name string) string {
	t.Helper()
	root, err := Root()
	if err != nil {
		t.Fatal(err)
	}

	path := filepath.Join(root, "bin", name)
	if _, err := os.Stat(path); err != nil {
		t.Fatalf("%v: run `make build`", err)
	}
	return path
}

// Root returns the root of the repository.
func Root() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}

	// Tests run in their package's directory, inside the repository. A go.mod may be that of a nested module.
	for {
		if _, err := os.Stat(filepath.Join(dir, "PROJECT")); err == nil {
			return dir, nil
		}

		parent := filepath.Dir(dir)
		if parent == dir {
			return "", errors.New("no file PROJECT above the working directory")
		}
		dir = parent
	}
}

func findAssets() (string, error) {
	root, err := Root()
	if err != nil {
		return "", err
	}

	assets := filepath.Join(root, "bin", "k8s")
	for _, name := range []string{"etcd", "kube-apiserver"} {
		if _, err := os.Stat(filepath.Join(assets, name)); err != nil {
			return "", fmt.Errorf("%w: run `make control-plane`", err)
		}
	}
	return assets, nil
}
