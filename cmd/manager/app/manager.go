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
	"net/http"
	"os"
	"sync"
	"time"

	"go.opentelemetry.io/otel"
	"golang.org/x/net/http/httpproxy"
	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime/schema"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/apiutil"
	"sigs.k8s.io/controller-runtime/pkg/config"
	"sigs.k8s.io/controller-runtime/pkg/healthz"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/controllers"
	"github.com/delegation-dev/delegation-operator/controllers/delegation"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/internal/agentpool"
	"github.com/delegation-dev/delegation-operator/internal/kube/cache"
	"github.com/delegation-dev/delegation-operator/internal/kube/streamlist"
	"github.com/delegation-dev/delegation-operator/internal/telemetry"
)

// startTimeout bounds the requests before the manager starts. The API server may be starting too.
const startTimeout = 30 * time.Second

// Environment is all that a manager reaches outside its process. The simulation provides one in memory.
type Environment struct {
	Cluster *rest.Config
	Network Network
	// AuditLog gets a line of JSON for each decision of a person.
	AuditLog io.Writer
	// Tracer is nil without tracing.
	Tracer *telemetry.Tracer
}

// Network opens the connections that don't go to the API server. *egress.Policy implements it.
type Network interface {
	agentpool.Egress
	// DialTrusted connects to an address that the administrator chose, such as the bucket's.
	DialTrusted(ctx context.Context, network, address string) (net.Conn, error)
}

// Run runs a manager in the environment of this process until ctx is canceled.
func Run(ctx context.Context, o *Options) error {
	tracer, err := telemetry.NewTracer(ctx)
	if err != nil {
		return err
	}
	cluster, err := ctrl.GetConfig()
	if err != nil {
		return err
	}
	policy, err := egress.NewPolicy(o.egress)
	if err != nil {
		return err
	}
	if o.egress.Proxy.URL == "" && httpproxy.FromEnvironment().HTTPSProxy != "" {
		ctrl.Log.Info("HTTPS_PROXY doesn't apply to agents: set --egress-proxy to reach them through a proxy")
	}
	mgr, err := NewManager(o, Environment{Cluster: cluster, Network: policy, AuditLog: os.Stderr, Tracer: tracer})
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

func init() { utilruntime.Must(v1alpha1.AddToScheme(scheme.Scheme)) }

// NewManager returns a manager that is ready to start. It asks the API server for its own rights, and fails if there is
// no response within 30 seconds.
func NewManager(o *Options, env Environment) (ctrl.Manager, error) {
	cfg := rest.CopyConfig(env.Cluster)
	// The API server's own priority and fairness decides what is too much; a limit in the client only adds latency.
	cfg.QPS = -1
	wall := &serverClock{}
	cfg.Wrap(wall.wrap)
	streamlist.Wrap(cfg)
	metricsServer, err := o.metrics.server()
	if err != nil {
		return nil, err
	}
	gauges := &telemetry.Collector{}
	namespaces := &cache.NamespaceAccess{}
	readOwnWrites := &client.CacheOptions{EnableReadYourWritesConsistency: new(true)}
	mgr, err := ctrl.NewManager(cfg, ctrl.Options{
		MapperProvider:                newCachingMapper,
		Cache:                         gauges.WrapCache(cache.Options(o.namespaceList())),
		NewCache:                      namespaces.NewCache,
		Client:                        client.Options{Cache: readOwnWrites},
		Controller:                    config.Controller{SkipNameValidation: new(true)}, // a process may start several
		Metrics:                       metricsServer,
		HealthProbeBindAddress:        o.probes,
		PprofBindAddress:              o.pprof,
		LeaderElection:                o.leaderElect,
		LeaderElectionID:              v1alpha1.LeaseName,
		LeaderElectionNamespace:       o.leaderElectNamespace,
		LeaderElectionReleaseOnCancel: true,
		GracefulShutdownTimeout:       new(delegation.WriteShutdownTimeout + 2*time.Second),
	})
	if err != nil {
		return nil, err
	}
	return mgr, errors.Join(mgr.AddReadyzCheck("caches", namespaces.CheckReady), register(mgr, o, env, wall, gauges))
}

// register creates the agent pool and the controllers, and adds them to the manager.
func register(mgr ctrl.Manager, o *Options, env Environment, wall *serverClock, gauges *telemetry.Collector) error {
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	o.bucket.Dial = env.Network.DialTrusted
	bucket, err := o.bucket.Open()
	if err != nil {
		return err
	}
	cached, live := mgr.GetClient(), mgr.GetAPIReader()
	// This client bypasses the cache, which must hold no Secret.
	direct, err := client.New(mgr.GetConfig(),
		client.Options{HTTPClient: mgr.GetHTTPClient(), Mapper: mgr.GetRESTMapper()})
	if err != nil {
		return err
	}
	var own access
	if wait.PollUntilContextCancel(ctx, time.Second, true, func(ctx context.Context) (bool, error) {
		own, err = reviewAccess(ctx, direct, o.namespaceList())
		return err == nil, nil
	}) != nil {
		return fmt.Errorf("asking the API server for the manager's own rights: %w", err)
	}
	if !own.canWatchSecrets {
		ctrl.Log.Info("Secrets are not watched, since the operator may not list them: "+
			"it reads those that it waits for once a minute", "user", own.user)
	}
	agents := agentpool.New(agentpool.Config{
		Client: cached, APIReader: live, Egress: env.Network, Clock: wall, MaxStreams: o.maxStreams,
		Namespaces: o.namespaceList(), UnwatchedSecrets: !own.canWatchSecrets,
		Credentials: &auth.Provider{
			APIReader: live, Cluster: direct, Clock: wall, DialContext: env.Network.DialContext, Operator: own.user,
		},
	})
	gauges.CountQueued = agents.CountQueued
	if agents.Push, err = o.addPushServer(ctx, mgr, direct, agents.Polls); err != nil {
		return err
	}
	err = controllers.Setup(mgr, controllers.Options{
		Clock:    wall,
		Agents:   agents,
		Bucket:   bucket,
		Tracer:   env.Tracer,
		AuditLog: slog.New(slog.NewJSONHandler(env.AuditLog, nil)),
		EventQPS: o.eventQPS,
	})
	return errors.Join(err, mgr.Add(agents), mgr.Add(gauges), mgr.AddHealthzCheck("ping", healthz.Ping))
}

// access is the manager's user name and whether it may watch Secrets. A permission that is granted later takes effect
// at the next start.
type access struct {
	user            string
	canWatchSecrets bool
}

func reviewAccess(ctx context.Context, c client.Client, namespaces []string) (access, error) {
	who := &authenticationv1.SelfSubjectReview{}
	if err := c.Create(ctx, who); err != nil {
		return access{}, err
	}
	if len(namespaces) == 0 {
		namespaces = []string{""}
	}
	own := access{user: who.Status.UserInfo.Username}
	for _, namespace := range namespaces {
		// A namespace that can't be listed says nothing about the rights in the others.
		isListed, err := canWatch(ctx, c, namespace, v1alpha1.GroupVersion.Group, "delegations")
		if err != nil {
			return access{}, err
		}
		if !isListed {
			continue
		}
		if own.canWatchSecrets, err = canWatch(ctx, c, namespace, "", "secrets"); !own.canWatchSecrets {
			return own, err
		}
	}
	return own, nil
}

func canWatch(ctx context.Context, c client.Client, namespace, group, resource string) (bool, error) {
	for _, verb := range []string{"get", "list", "watch"} {
		review := &authorizationv1.SelfSubjectAccessReview{}
		review.Spec.ResourceAttributes = &authorizationv1.ResourceAttributes{
			Namespace: namespace, Verb: verb, Group: group, Resource: resource,
		}
		if err := c.Create(ctx, review); err != nil || !review.Status.Allowed {
			return false, err
		}
	}
	return true, nil
}

// cachingMapper remembers REST mappings. With --namespaces each list of the cache asks for one, which took a tenth of
// the manager's time.
type cachingMapper struct {
	meta.RESTMapper
	mappings sync.Map
}

func newCachingMapper(cluster *rest.Config, client *http.Client) (meta.RESTMapper, error) {
	mapper, err := apiutil.NewDynamicRESTMapper(cluster, client)
	return &cachingMapper{RESTMapper: mapper}, err
}

func (m *cachingMapper) RESTMapping(of schema.GroupKind, versions ...string) (*meta.RESTMapping, error) {
	if len(versions) != 1 {
		return m.RESTMapper.RESTMapping(of, versions...)
	}
	kind := of.WithVersion(versions[0])
	if mapping, ok := m.mappings.Load(kind); ok {
		return mapping.(*meta.RESTMapping), nil
	}
	mapping, err := m.RESTMapper.RESTMapping(of, versions...)
	if err == nil {
		m.mappings.Store(kind, mapping)
	}
	return mapping, err
}
