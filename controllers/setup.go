// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

import (
	"errors"
	"log/slog"
	"os"

	"github.com/google/uuid"
	"k8s.io/utils/clock"
	ctrl "sigs.k8s.io/controller-runtime"

	"github.com/delegation-dev/delegation-operator/controllers/delegation"
	"github.com/delegation-dev/delegation-operator/controllers/internal/recorder"
	"github.com/delegation-dev/delegation-operator/controllers/remoteagent"
	"github.com/delegation-dev/delegation-operator/controllers/schedule"
	"github.com/delegation-dev/delegation-operator/internal/agentpool"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol"
	"github.com/delegation-dev/delegation-operator/internal/kube/cache"
	"github.com/delegation-dev/delegation-operator/internal/results"
	"github.com/delegation-dev/delegation-operator/internal/telemetry"
)

// Options has the dependencies of the controllers that the manager doesn't provide.
type Options struct {
	// Clock tells the API server's time.
	Clock clock.PassiveClock
	// Agents has the connections to the agents.
	Agents *agentpool.Pool
	// Budgets limits the calls, writes and memory of Delegations.
	Budgets *flowcontrol.Budgets
	// Bucket stores results. It is nil if no bucket is configured.
	Bucket *results.Bucket
	// Tracer is nil if tracing is disabled.
	Tracer *telemetry.Tracer
	// AuditLog records the decisions of users.
	AuditLog *slog.Logger
	// Namespaces are the namespaces that the manager serves. If empty, it serves all.
	Namespaces []string
	// EventQPS limits the Events per second of each type, Normal and Warning.
	EventQPS int
}

// Setup registers all controllers and their indexes with the manager, whose cache must use cache.Options.
func Setup(mgr ctrl.Manager, opts Options) error {
	if err := cache.IndexDelegations(mgr); err != nil {
		return err
	}
	if err := cache.IndexRemoteAgents(mgr); err != nil {
		return err
	}
	if err := cache.IndexReceipts(mgr); err != nil {
		return err
	}

	eventRecorder := recorder.WithRateLimit(mgr.GetEventRecorder("delegation-operator"), opts.EventQPS)

	delegations := &delegation.Reconciler{
		Client:    mgr.GetClient(),
		APIReader: mgr.GetAPIReader(),
		Recorder:  eventRecorder,
		Clock:     opts.Clock,
		Self:      newIdentity(),
		Started:   opts.Clock.Now(),
		Agents:    opts.Agents,
		Budgets:   opts.Budgets,
		Tracer:    opts.Tracer,
		Bucket:    opts.Bucket,
		AuditLog:  opts.AuditLog,
	}
	remoteAgents := &remoteagent.Reconciler{
		Client: mgr.GetClient(),
		Clock:  opts.Clock,
		Agents: opts.Agents,
	}
	schedules := &schedule.Reconciler{
		Client:        mgr.GetClient(),
		APIReader:     mgr.GetAPIReader(),
		Recorder:      eventRecorder,
		Clock:         opts.Clock,
		Agents:        opts.Agents,
		BucketMissing: opts.Bucket == nil,
	}
	resultOwners := &delegation.ResultOwnerReconciler{Client: mgr.GetClient(), APIReader: mgr.GetAPIReader()}
	receiptPruner := &delegation.ReceiptPruner{
		Client:     mgr.GetClient(),
		APIReader:  mgr.GetAPIReader(),
		Namespaces: opts.Namespaces,
		Limit:      delegation.MaxReceipts,
	}

	return errors.Join(
		delegations.SetupWithManager(mgr),
		remoteAgents.SetupWithManager(mgr),
		schedules.SetupWithManager(mgr),
		resultOwners.SetupWithManager(mgr),
		mgr.Add(receiptPruner),
	)
}

// newIdentity returns the name of this process in the journal. The UUID makes it unique. The host name only helps
// someone who reads the journal, so it may be missing.
func newIdentity() string {
	host, _ := os.Hostname()
	return host + "_" + uuid.NewString()
}
