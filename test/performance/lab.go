// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/go-logr/logr"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

// lab owns the processes and results of one run.
type lab struct {
	options
	t       testing.TB
	results *table
	// ctx ends with the run. Other goroutines call abort to end it with an error.
	ctx   context.Context
	abort context.CancelCauseFunc

	// startControlPlane sets these.
	config     *rest.Config
	kubeconfig string
	etcd       *clientv3.Client
	// client is an ordinary user's. The admission policies check more of its requests than of admin's.
	client, admin client.WithWatch

	// manager is nil while no manager should run.
	manager *manager
}

func newLab(t testing.TB, o options) *lab {
	log.SetLogger(logr.Discard())
	l := &lab{options: o, t: t, results: &table{values: map[cell][]float64{}}}
	ctx, stop := signal.NotifyContext(t.Context(), os.Interrupt, syscall.SIGTERM)
	t.Cleanup(stop)
	l.ctx, l.abort = context.WithCancelCause(ctx)
	return l
}

// must ends the run if err isn't nil or the run was aborted. Only the run's own goroutine may call it.
func (l *lab) must(err error) {
	l.t.Helper()
	if err := cmp.Or(context.Cause(l.ctx), err); err != nil {
		l.t.Fatal(err)
	}
}

// await polls a condition. No result depends on the interval, since events are timed where they happen.
func (l *lab) await(what string, isDone func() bool) {
	err := wait.PollUntilContextTimeout(l.ctx, 50*time.Millisecond, 10*time.Minute, true,
		func(context.Context) (bool, error) {
			if l.manager != nil && !l.manager.Running() {
				return false, errors.New("the manager has ended")
			}
			return isDone(), nil
		})
	if err != nil {
		l.must(fmt.Errorf("waiting until %s: %w", what, err))
	}
}

// forEach calls do concurrently for 0 to n-1, until a call fails.
func (l *lab) forEach(workers, n int, do func(i int) error) error {
	group, running := errgroup.WithContext(l.ctx)
	group.SetLimit(workers)
	for i := 0; i < n && running.Err() == nil; i++ {
		group.Go(func() error { return do(i) })
	}
	return group.Wait()
}

// build is a manager's binary, and the lab that runs it.
type build struct {
	column, path string
	lab          *lab
}

// prepareBuilds returns bin/manager, and the manager of -against if there is one. That one gets its own control plane,
// because a manager works as it should only with the CRDs and policies of its own checkout.
func (l *lab) prepareBuilds(d durability) []build {
	builds := []build{{"bin/manager", testenv.Binary(l.t, "manager"), l}}
	if l.against == "" {
		return builds
	}

	checkout := filepath.Join(filepath.Dir(l.against), "..")
	other := *l
	other.startBareControlPlane(d, filepath.Join(checkout, "config/crd/bases"))
	other.installPolicies(checkout)

	return append(builds, build{"against " + l.against, l.against, &other})
}

// manager is a running operator.
type manager struct {
	*harness.Process
	metricsURL string
	started    time.Time
}

// startManager runs a manager as an administrator, and waits until it serves its metrics.
func (l *lab) startManager(path string, flags ...string) {
	address := harness.FreeAddress(l.t)
	process := harness.StartProcess(l.t, path, append(flags, "--metrics-bind-address="+address, "--metrics-secure=false",
		"--kubeconfig="+l.kubeconfig, "--health-probe-bind-address=0", "--egress-allow=127.0.0.0/8")...)
	l.manager = &manager{Process: process, metricsURL: "http://" + address + "/metrics", started: time.Now()}
	l.await(path+" listens", func() bool {
		_, err := l.fetch(http.MethodGet, "http://"+address, "")
		return err == nil
	})
}

func (l *lab) stopManager() {
	l.manager.Kill()
	l.manager = nil
}

// usage is what the manager has used since its start.
type usage struct{ reconciles, cpuSeconds, peakMiB float64 }

func (l *lab) readUsage() usage {
	peak, read := l.manager.PeakMemory(), l.readMetrics()
	return usage{
		reconciles: read(`controller_runtime_reconcile_total{controller="delegation",`),
		cpuSeconds: read("process_cpu_seconds_total"),
		peakMiB:    float64(peak) / (1 << 20),
	}
}

// readMetrics returns a function that adds up the manager's series that begin with a text, which must exist.
func (l *lab) readMetrics() func(prefix string) float64 {
	metrics, err := l.fetch(http.MethodGet, l.manager.metricsURL, "")
	l.must(err)
	return func(prefix string) float64 { return l.sumSeries(metrics, prefix) }
}

// sumSeries adds up the series that begin with prefix, in Prometheus's text format. There must be at least one.
func (l *lab) sumSeries(metrics, prefix string) (sum float64) {
	series := regexp.MustCompile(`(?m)^`+regexp.QuoteMeta(prefix)+`.* (\S+)$`).FindAllStringSubmatch(metrics, -1)
	if series == nil {
		l.t.Fatalf("there is no metric %s", prefix)
	}

	for _, s := range series {
		value, err := strconv.ParseFloat(s[1], 64)
		l.must(err)
		sum += value
	}
	return sum
}

var httpClient = &http.Client{Timeout: time.Minute, Transport: &http.Transport{MaxIdleConnsPerHost: writers}}

// fetch returns the body of a response, whatever its status.
func (l *lab) fetch(method, url, body string) (string, error) {
	request, err := http.NewRequestWithContext(l.ctx, method, url, strings.NewReader(body))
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
