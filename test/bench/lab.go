// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/wait"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/envtest"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/testenv"
)

// lab owns the processes, files and results of one run.
type lab struct {
	options
	results table
	// root is the repository, and dir a temporary directory.
	root, dir string
	// abort ends the run with an error from another goroutine.
	abort    context.CancelCauseFunc
	cleanups []func() error

	// startControlPlane sets the clients.
	client client.WithWatch
	etcd   *clientv3.Client
}

func newLab(o options, abort context.CancelCauseFunc) (*lab, error) {
	root, err := testenv.Root()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "bench-")
	return &lab{options: o, results: table{values: map[cell][]float64{}}, root: root, dir: dir, abort: abort}, err
}

func (l *lab) close() (err error) {
	for _, cleanup := range slices.Backward(l.cleanups) {
		err = errors.Join(err, cleanup())
	}
	return errors.Join(err, os.RemoveAll(l.dir))
}

func (l *lab) binary(name string) string { return filepath.Join(l.root, "bin", name) }

// durability says whether etcd syncs each write to the disk, as it does in a cluster.
type durability bool

const withFsync, withoutFsync durability = true, false

// startControlPlane starts etcd and an API server with the CRDs.
func (l *lab) startControlPlane(d durability) error {
	etcd := &envtest.Etcd{}
	if d == withFsync {
		etcd.Configure().Disable("unsafe-no-fsync")
	}
	env := &envtest.Environment{
		ControlPlane:             envtest.ControlPlane{Etcd: etcd},
		UseExistingCluster:       new(false),
		BinaryAssetsDirectory:    l.binary("k8s"),
		CRDDirectoryPaths:        []string{filepath.Join(l.root, "config", "crd", "bases")},
		CRDInstallOptions:        envtest.CRDInstallOptions{MaxTime: time.Minute},
		ControlPlaneStartTimeout: time.Minute,
		ControlPlaneStopTimeout:  time.Minute,
	}
	config, err := env.Start()
	if env.Config != nil {
		l.cleanups = append(l.cleanups, env.Stop)
	}
	if err != nil {
		return fmt.Errorf("starting the binaries of `make control-plane`: %w", err)
	}
	config.QPS = -1
	scheme := runtime.NewScheme()
	if err := errors.Join(corev1.AddToScheme(scheme), v1alpha1.AddToScheme(scheme)); err != nil {
		return err
	}
	if l.client, err = client.NewWithWatch(config, client.Options{Scheme: scheme}); err != nil {
		return err
	}
	if l.etcd, err = clientv3.NewFromURL(etcd.URL.String()); err != nil {
		return err
	}
	l.cleanups = append(l.cleanups, func() error { _ = l.etcd.Close(); return nil })
	return os.WriteFile(filepath.Join(l.dir, "kubeconfig"), env.KubeConfig, 0o600)
}

// process is a running program that serves HTTP.
type process struct {
	pid     int
	url     string
	started time.Time
	// stop kills the process and waits for its end. It may be called repeatedly.
	stop func()
}

// startProcess runs a program, passes it a free address in listenFlag, and waits until it listens. If the program exits
// before stop, the run is aborted with the end of its log.
func (l *lab) startProcess(ctx context.Context, path, listenFlag string, flags ...string) (*process, error) {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	address := listener.Addr().String()
	_ = listener.Close()

	ctx, kill := context.WithCancel(ctx)
	var output strings.Builder
	cmd := exec.CommandContext(ctx, path, append(flags, listenFlag+"="+address)...)
	cmd.Stdout, cmd.Stderr = &output, &output
	if err := cmd.Start(); err != nil {
		kill()
		return nil, err
	}
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		if _ = cmd.Wait(); ctx.Err() == nil {
			l.abort(fmt.Errorf("%s: %s:\n%s", path, cmd.ProcessState, output.String()[max(0, output.Len()-4000):]))
		}
	}()
	p := &process{pid: cmd.Process.Pid, url: "http://" + address, started: time.Now(), stop: func() { kill(); <-exited }}
	l.cleanups = append(l.cleanups, func() error { p.stop(); return nil })
	return p, await(ctx, path+" listens", func(ctx context.Context) (bool, error) {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		return err == nil && conn.Close() == nil, nil
	})
}

func (l *lab) startManager(ctx context.Context, path string, flags ...string) (*process, error) {
	return l.startProcess(ctx, path, "--metrics-bind-address", append(flags, "--metrics-secure=false",
		"--kubeconfig="+filepath.Join(l.dir, "kubeconfig"), "--health-probe-bind-address=0", "--egress-allow=127.0.0.0/8")...)
}

// usage is what a manager has used since its start.
type usage struct{ passes, cpuSeconds, peakMiB float64 }

func readUsage(ctx context.Context, manager *process) (usage, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", manager.pid))
	if err != nil {
		return usage{}, err
	}
	metrics, err := fetch(ctx, http.MethodGet, manager.url+"/metrics", "")
	if err != nil {
		return usage{}, err
	}
	var u usage
	err = errors.Join(
		scanLine(string(status), "VmHWM:", &u.peakMiB),
		scanLine(metrics, "process_cpu_seconds_total", &u.cpuSeconds),
		scanLine(metrics, `controller_runtime_reconcile_time_seconds_count{controller="delegation"}`, &u.passes))
	u.peakMiB /= 1024
	return u, err
}

// scanLine reads the number from the line that begins with name.
func scanLine(text, name string, value *float64) error {
	_, rest, _ := strings.Cut(text, "\n"+name)
	if _, err := fmt.Sscan(rest, value); err != nil {
		return fmt.Errorf("reading the manager's %s: %w", name, err)
	}
	return nil
}

var httpClient = &http.Client{Timeout: time.Minute, Transport: &http.Transport{MaxIdleConnsPerHost: writers}}

// fetch returns the body of a response, whatever its status.
func fetch(ctx context.Context, method, url, body string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("A2A-Version", "1.0")
	response, err := httpClient.Do(request)
	if err != nil {
		return "", err
	}
	defer func() { _ = response.Body.Close() }()
	text, err := io.ReadAll(response.Body)
	return string(text), err
}

// forEach calls do concurrently for 0 to n-1, until a call fails.
func forEach(ctx context.Context, workers, n int, do func(i int) error) error {
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(workers)
	for i := 0; i < n && running.Err() == nil; i++ {
		group.Go(func() error { return do(i) })
	}
	return errors.Join(group.Wait(), ctx.Err())
}

// await polls a condition. No result depends on the interval, since events are timed where they happen.
func await(ctx context.Context, what string, isDone wait.ConditionWithContextFunc) error {
	if err := wait.PollUntilContextTimeout(ctx, 50*time.Millisecond, 10*time.Minute, true, isDone); err != nil {
		return fmt.Errorf("waiting until %s: %w", what, err)
	}
	return nil
}
