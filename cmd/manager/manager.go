// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"context"
	"flag"
	"os"
	"strings"
	"time"

	"github.com/google/uuid"
	"k8s.io/client-go/rest"
	"k8s.io/utils/clock"
	"k8s.io/utils/ptr"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/healthz"
	"sigs.k8s.io/controller-runtime/pkg/manager"
	ctrlmetrics "sigs.k8s.io/controller-runtime/pkg/metrics"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/controllers"
	"github.com/delegation-dev/delegation-operator/internal/credential"
	"github.com/delegation-dev/delegation-operator/internal/egress"
	"github.com/delegation-dev/delegation-operator/internal/metrics"
	"github.com/delegation-dev/delegation-operator/internal/streamlist"
	"github.com/delegation-dev/delegation-operator/internal/tracing"
)

type options struct {
	leaderElect          bool
	leaderElectNamespace string
	namespaces           string
	metrics              metricsOptions
	probes               string
	pprof                string
	maxStreams           int
	eventQPS             int
	push                 pushOptions
	egress               egress.Config
	tracing              tracing.Config
}

func (o *options) bind(f *flag.FlagSet) {
	f.BoolVar(&o.leaderElect, "leader-elect", false, "Let one of several replicas do the work. Safety does not depend on it.")
	f.StringVar(&o.leaderElectNamespace, "leader-election-namespace", "", "Namespace of the lease; the manager's own when empty, which needs a pod.")
	f.StringVar(&o.namespaces, "namespaces", "", "Namespaces to work in, separated by commas; all when empty.")
	o.metrics.bind(f)
	f.StringVar(&o.probes, "health-probe-bind-address", ":8081", "Address of /healthz and /readyz; 0 for none.")
	f.StringVar(&o.pprof, "pprof-bind-address", "", "Address of Go's profiles at /debug/pprof/, such as 127.0.0.1:6060; none when empty. "+
		"Nobody is asked who they are: a profile has what is in memory, so let only the own machine reach it.")
	o.push.bind(f)
	bindEgress(f, &o.egress)
	bindTracing(f, &o.tracing)
	f.IntVar(&o.eventQPS, "event-qps", 10, "Events that are written in a second, on average, of each type, Normal and Warning; what is left out beyond it is in the objects' status.")
	f.IntVar(&o.maxStreams, "max-streams", 1000, "How many streams of task updates may be open concurrently, to all agents; 0 for none. Tasks without a stream are polled more often.")
}

func newManager(cfg *rest.Config, o *options) (manager.Manager, error) {
	// The API server's own priority and fairness decides what is too much; a limit in the client only adds latency.
	cfg.QPS = -1
	wall := &serverClock{}
	cfg.Wrap(wall.wrap)
	streamlist.Wrap(cfg)
	metrics, err := o.metrics.server()
	if err != nil {
		return nil, err
	}
	mgr, err := ctrl.NewManager(cfg, ctrl.Options{
		Scheme:                        scheme(),
		MapperProvider:                newKinds,
		Cache:                         controllers.CacheOptions(o.namespaceList()),
		Client:                        client.Options{Cache: &client.CacheOptions{EnableReadYourWritesConsistency: ptr.To(true)}},
		Metrics:                       metrics,
		HealthProbeBindAddress:        o.probes,
		PprofBindAddress:              o.pprof,
		LeaderElection:                o.leaderElect,
		LeaderElectionID:              v1alpha1.LeaseName,
		LeaderElectionNamespace:       o.leaderElectNamespace,
		LeaderElectionReleaseOnCancel: true,
		GracefulShutdownTimeout:       ptr.To(controllers.WriteShutdownTimeout + tracing.ShutdownTimeout + 2*time.Second),
	})
	if err != nil {
		return nil, err
	}
	if err := mgr.AddHealthzCheck("ping", healthz.Ping); err != nil {
		return nil, err
	}
	if err := mgr.AddReadyzCheck("ping", healthz.Ping); err != nil {
		return nil, err
	}
	return mgr, register(mgr, o, wall)
}

// namespaceList returns the namespaces to work in; none for all.
func (o *options) namespaceList() []string {
	return strings.FieldsFunc(o.namespaces, func(r rune) bool { return r == ',' || r == ' ' })
}

// register wires the parts together.
func register(mgr manager.Manager, o *options, wall clock.PassiveClock) error {
	policy, err := egress.New(o.egress)
	if err != nil {
		return err
	}
	// This client reads past the cache, so that no Secret is held in it. Tokens and reviews are no objects.
	direct, err := client.New(mgr.GetConfig(), client.Options{HTTPClient: mgr.GetHTTPClient(), Scheme: mgr.GetScheme(), Mapper: mgr.GetRESTMapper()})
	if err != nil {
		return err
	}
	offer, tokens, err := o.push.prepare(direct, cmp.Or(o.push.keyNamespace, o.leaderElectNamespace))
	if err != nil {
		return err
	}
	own, err := learn(context.Background(), direct, o.namespaceList())
	if err != nil {
		return err
	}
	if !own.watchesSecrets {
		ctrl.Log.Info("Secrets are not watched, since the operator may not list them: it reads those that it waits for once a minute", "user", own.user)
	}
	name := self()
	o.tracing.Instance = name
	tracer, err := tracing.New(context.Background(), o.tracing, ctrl.Log.WithName("tracing"))
	if err != nil {
		return err
	}
	slots := controllers.NewSlots()
	polls := &controllers.Polls{Clock: wall, Slots: slots, MaxStreams: o.maxStreams}
	agents := &controllers.Agents{
		Now:    wall.Now,
		Client: mgr.GetClient(), Live: mgr.GetAPIReader(), Egress: policy, Slots: slots, Namespaces: o.namespaceList(), UnwatchedSecrets: !own.watchesSecrets,
		Credentials: &credential.Keeper{Live: mgr.GetAPIReader(), Cluster: direct, Clock: wall, DialContext: policy.DialContext, Operator: own.user},
	}
	recorder := controllers.LimitEvents(mgr.GetEventRecorder("delegation-operator"), o.eventQPS)
	for _, reconciler := range []interface{ SetupWithManager(ctrl.Manager) error }{
		&controllers.DelegationReconciler{
			Client: mgr.GetClient(), Live: mgr.GetAPIReader(), Recorder: recorder, Clock: wall, Self: name, Agents: agents, Slots: slots, Polls: polls,
			Push: offer, Tracer: tracer,
		},
		&controllers.RemoteAgentReconciler{Client: mgr.GetClient(), Clock: wall, Agents: agents},
		&controllers.ScheduleReconciler{Client: mgr.GetClient(), Live: mgr.GetAPIReader(), Recorder: recorder, Clock: wall},
	} {
		if err := reconciler.SetupWithManager(mgr); err != nil {
			return err
		}
	}
	if tokens != nil {
		if err := o.push.serve(mgr, tokens, polls); err != nil {
			return err
		}
	}
	state := &metrics.State{Client: mgr.GetClient(), Delegations: metrics.Informed(mgr.GetCache()), CountCalls: slots.CountCalls, Registry: ctrlmetrics.Registry}
	for _, runnable := range []manager.Runnable{manager.RunnableFunc(polls.Start), state, tracerShutdown{tracer}} {
		if err := mgr.Add(runnable); err != nil {
			return err
		}
	}
	return nil
}

// self names this process. The pod's name is for people; the random part makes every start another holder.
func self() string {
	host, err := os.Hostname()
	if err != nil {
		host = "manager"
	}
	return host + "_" + uuid.NewString()
}

// tracerShutdown sends the last spans when the manager stops.
type tracerShutdown struct{ tracer *tracing.Tracer }

// Start implements manager.Runnable.
func (t tracerShutdown) Start(ctx context.Context) error {
	<-ctx.Done()
	if err := t.tracer.Shutdown(context.WithoutCancel(ctx)); err != nil {
		ctrl.Log.V(1).Info("the collector did not take the last spans", "error", err.Error())
	}
	return nil
}
