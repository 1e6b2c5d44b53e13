// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package app assembles the manager from its flags: the cache, the agent pool and the controllers.
package app

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"time"

	"go.opentelemetry.io/otel"
	"golang.org/x/net/http/httpproxy"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/config"
	"sigs.k8s.io/controller-runtime/pkg/healthz"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/controllers"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/internal/agentpool"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/push"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol"
	"github.com/delegation-dev/delegation-operator/internal/kube/cache"
	"github.com/delegation-dev/delegation-operator/internal/kube/streamlist"
	"github.com/delegation-dev/delegation-operator/internal/telemetry"
)

const (
	// startTimeout limits the requests that precede the manager's start. The API server may be starting too.
	startTimeout = 30 * time.Second
	// noShutdownTimeout makes the manager wait for its controllers. The Delegation controller limits its own drain,
	// which depends on the agents' attemptTimeout.
	noShutdownTimeout time.Duration = -1
	// traceFlushTimeout limits the export of the remaining spans after the manager has stopped.
	traceFlushTimeout = 5 * time.Second
)

func init() {
	utilruntime.Must(v1alpha1.AddToScheme(scheme.Scheme))
}

// Environment is everything that a manager uses outside its process. The simulation provides one in memory.
type Environment struct {
	// Cluster configures the connection to the API server.
	Cluster *rest.Config
	// Network opens all other connections.
	Network Network
	// AuditLog receives a line of JSON for each decision that a user makes.
	AuditLog io.Writer
	// Tracer is nil if tracing is disabled.
	Tracer *telemetry.Tracer
	// PushOffer, if set, names a receiver of push notifications that replaces the manager's own.
	PushOffer push.Offer
}

// Network opens the connections that don't go to the API server. *egress.Policy implements it.
type Network interface {
	agentpool.Egress
	// DialTrusted connects to an address that the administrator chose, such as the bucket's.
	DialTrusted(ctx context.Context, network, address string) (net.Conn, error)
}

// Run runs a manager in the environment of this process until ctx is canceled.
func Run(ctx context.Context, opts *Options) error {
	env, err := newEnvironment(ctx, opts)
	if err != nil {
		return err
	}

	mgr, err := NewManager(opts, env)
	if err != nil {
		return err
	}
	if err := mgr.Start(ctx); err != nil {
		return err
	}

	if env.Tracer != nil {
		flushTraces(env.Tracer)
	}
	return nil
}

func newEnvironment(ctx context.Context, opts *Options) (Environment, error) {
	tracer, err := telemetry.NewTracer(ctx)
	if err != nil {
		return Environment{}, err
	}

	cluster, err := ctrl.GetConfig()
	if err != nil {
		return Environment{}, err
	}

	policy, err := egress.NewPolicy(opts.egress)
	if err != nil {
		return Environment{}, err
	}
	if opts.egress.Proxy.URL == "" && httpproxy.FromEnvironment().HTTPSProxy != "" {
		ctrl.Log.Info("HTTPS_PROXY doesn't apply to agents: set --egress-proxy to reach them through a proxy")
	}

	return Environment{Cluster: cluster, Network: policy, AuditLog: os.Stderr, Tracer: tracer}, nil
}

func flushTraces(tracer *telemetry.Tracer) {
	ctx, cancel := context.WithTimeout(context.Background(), traceFlushTimeout)
	defer cancel()

	if err := tracer.Shutdown(ctx); err != nil {
		otel.Handle(err)
	}
}

// NewManager returns a manager that is ready to start. It asks the API server for the manager's permissions, and fails
// if there is no response within 30 seconds.
func NewManager(opts *Options, env Environment) (ctrl.Manager, error) {
	apiClock := &serverClock{}
	cfg := rest.CopyConfig(env.Cluster)
	// Rely on API Priority and Fairness. A client-side rate limit only adds latency.
	cfg.QPS = -1
	cfg.Wrap(apiClock.wrap)
	streamlist.Wrap(cfg)

	metricsServer, err := opts.metrics.server()
	if err != nil {
		return nil, err
	}

	gauges := &telemetry.Collector{}
	namespaces := &cache.NamespaceAccess{}
	mgr, err := ctrl.NewManager(cfg, ctrl.Options{
		MapperProvider: newCachingMapper,
		Cache:          gauges.WrapCache(cache.Options(opts.namespaceList())),
		NewCache:       namespaces.NewCache,
		Client:         client.Options{Cache: &client.CacheOptions{EnableReadYourWritesConsistency: new(true)}},
		// The simulation starts several managers in one process.
		Controller: config.Controller{SkipNameValidation: new(true)},

		Metrics:                metricsServer,
		HealthProbeBindAddress: opts.probeAddress,
		PprofBindAddress:       opts.pprofAddress,

		GracefulShutdownTimeout: new(noShutdownTimeout),
	})
	if err != nil {
		return nil, err
	}

	if opts.leaderElect {
		mgr, err = withElection(mgr, opts.leaderElectNamespace)
		if err != nil {
			return nil, err
		}
	}

	if err := mgr.AddReadyzCheck("caches", namespaces.CheckReady); err != nil {
		return nil, err
	}
	if err := mgr.AddHealthzCheck("ping", healthz.Ping); err != nil {
		return nil, err
	}

	if err := register(mgr, opts, env, apiClock, gauges); err != nil {
		return nil, err
	}
	return mgr, nil
}

// register creates the agent pool and the controllers, and adds them to the manager.
func register(
	mgr ctrl.Manager, opts *Options, env Environment, apiClock *serverClock, gauges *telemetry.Collector,
) error {
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()

	opts.bucket.Dial = env.Network.DialTrusted
	bucket, err := opts.bucket.Open()
	if err != nil {
		return err
	}

	// This client bypasses the cache, which must not hold the content of Secrets.
	uncached, err := client.New(mgr.GetConfig(), client.Options{
		HTTPClient: mgr.GetHTTPClient(),
		Mapper:     mgr.GetRESTMapper(),
	})
	if err != nil {
		return err
	}

	self, err := reviewAccessWithRetry(ctx, uncached, opts.namespaceList())
	if err != nil {
		return fmt.Errorf("checking the manager's permissions: %w", err)
	}
	if !self.canWatchSecrets {
		ctrl.Log.Info("Secrets are not watched, because the operator isn't allowed to "+
			"list them; missing ones are polled once a minute", "user", self.user)
	}

	agents := agentpool.New(agentpool.Config{
		Client:           mgr.GetClient(),
		APIReader:        mgr.GetAPIReader(),
		Egress:           env.Network,
		Clock:            apiClock,
		MaxStreams:       opts.maxStreams,
		Namespaces:       opts.namespaceList(),
		UnwatchedSecrets: !self.canWatchSecrets,
		Credentials: &auth.Provider{
			APIReader:   mgr.GetAPIReader(),
			Cluster:     uncached,
			Clock:       apiClock,
			DialContext: env.Network.DialContext,
			Operator:    self.user,
		},
	})
	budgets := &flowcontrol.Budgets{}
	gauges.QueuedCalls = budgets.QueuedCalls

	agents.Push = env.PushOffer
	if agents.Push == nil {
		agents.Push, err = opts.addPushServer(ctx, mgr, uncached, agents.Polls)
		if err != nil {
			return err
		}
	}

	err = controllers.Setup(mgr, controllers.Options{
		Clock:      apiClock,
		Agents:     agents,
		Budgets:    budgets,
		Bucket:     bucket,
		Tracer:     env.Tracer,
		AuditLog:   slog.New(slog.NewJSONHandler(env.AuditLog, nil)),
		Namespaces: opts.namespaceList(),
		EventQPS:   opts.eventQPS,
	})
	if err != nil {
		return err
	}

	return errors.Join(mgr.Add(agents), mgr.Add(gauges))
}
