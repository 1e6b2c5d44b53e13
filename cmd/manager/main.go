// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Command manager runs the delegation operator.
package main

import (
	"context"
	"crypto/tls"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"time"

	"go.opentelemetry.io/otel"
	"k8s.io/klog/v2"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/log/zap"
	"sigs.k8s.io/controller-runtime/pkg/metrics/filters"
	"sigs.k8s.io/controller-runtime/pkg/metrics/server"

	"github.com/delegation-dev/delegation-operator/internal/auth"
	"github.com/delegation-dev/delegation-operator/internal/tracing"
	"github.com/delegation-dev/delegation-operator/internal/version"
)

func main() {
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(50) // the heap is mostly cached objects: more collections cost less than more memory
	}
	o := &options{}
	o.bind(flag.CommandLine)
	logging := zap.Options{}
	logging.BindFlags(flag.CommandLine)
	version.AddFlag(flag.CommandLine)
	flag.Parse()
	log := zap.New(zap.UseFlagOptions(&logging))
	ctrl.SetLogger(log)
	klog.SetLogger(log) // client-go's lines too
	otel.SetErrorHandler(otel.ErrorHandlerFunc(func(err error) { log.Info("tracing failed", "error", err.Error()) }))
	if err := run(ctrl.SetupSignalHandler(), o); err != nil {
		fmt.Fprintln(os.Stderr, "manager:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o *options) error {
	tracer, err := tracing.New(ctx)
	if err != nil {
		return err
	}
	mgr, err := newManager(o, tracer)
	if err != nil {
		return err
	}
	if err := mgr.Start(ctx); err != nil || tracer == nil {
		return err
	}
	flushCtx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if err := tracer.Shutdown(flushCtx); err != nil {
		otel.Handle(err)
	}
	return nil
}

type options struct {
	leaderElect          bool
	leaderElectNamespace string
	namespaces           string
	probes, pprof        string
	maxStreams, eventQPS int
	metrics              metricsOptions
	push                 pushOptions
	egress               auth.PolicyConfig
}

func (o *options) bind(f *flag.FlagSet) {
	f.BoolVar(&o.leaderElect, "leader-elect", false, "Let only one replica work. Safety doesn't depend on it.")
	f.StringVar(&o.leaderElectNamespace, "leader-election-namespace", "", "Namespace of the lease; the pod's if empty.")
	f.StringVar(&o.namespaces, "namespaces", "", "Namespaces to work in, separated by commas; all if empty.")
	f.StringVar(&o.probes, "health-probe-bind-address", ":8081", "Address of /healthz and /readyz; 0 for none.")
	f.StringVar(&o.pprof, "pprof-bind-address", "",
		"Address of /debug/pprof/; none if empty. It has no authentication: use loopback, such as 127.0.0.1:6060.")
	f.IntVar(&o.eventQPS, "event-qps", 10, "Events per second of each type, Normal and Warning. More are dropped.")
	f.IntVar(&o.maxStreams, "max-streams", 1000,
		"Open streams of task updates, to all agents; 0 for none. Tasks without a stream are polled more often.")
	f.StringVar(&o.metrics.address, "metrics-bind-address", "0", "Address of /metrics, such as :8443; 0 for none.")
	f.BoolVar(&o.metrics.isSecure, "metrics-secure", true,
		"Serve metrics over HTTPS, to clients that RBAC allows to get /metrics. false needs a loopback address.")
	f.StringVar(&o.metrics.certDir, "metrics-cert-dir", "",
		"Directory with tls.crt and tls.key for the metrics, reloaded when they change; self-signed if empty.")
	o.push.bind(f)
	bindEgress(f, &o.egress)
}

// namespaceList returns the namespaces to work in; none for all.
func (o *options) namespaceList() []string {
	return strings.FieldsFunc(o.namespaces, func(r rune) bool { return r == ',' || r == ' ' })
}

type metricsOptions struct {
	address, certDir string
	isSecure         bool
}

var errPlainMetrics = errors.New("--metrics-secure=false needs a loopback address: " +
	"set --metrics-bind-address=127.0.0.1:8080, or remove --metrics-secure")

func (o *metricsOptions) server() (server.Options, error) {
	switch {
	case o.address == "" || o.address == "0":
		return server.Options{BindAddress: "0"}, nil
	case !o.isSecure: // a host name isn't accepted, since its address may change
		if host, _, _ := net.SplitHostPort(o.address); !net.ParseIP(host).IsLoopback() {
			return server.Options{}, errPlainMetrics
		}
		return server.Options{BindAddress: o.address}, nil
	case o.certDir != "": // the library would silently replace a missing certificate with its own
		_, err := tls.LoadX509KeyPair(filepath.Join(o.certDir, "tls.crt"), filepath.Join(o.certDir, "tls.key"))
		if err != nil {
			return server.Options{}, fmt.Errorf("--metrics-cert-dir: %w", err)
		}
	}
	return server.Options{
		BindAddress: o.address, SecureServing: true, CertDir: o.certDir,
		FilterProvider: filters.WithAuthenticationAndAuthorization,
	}, nil
}
