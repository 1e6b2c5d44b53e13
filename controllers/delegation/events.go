// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"cmp"
	"context"

	"github.com/go-logr/logr"
	"k8s.io/apimachinery/pkg/types"
	ctrl "sigs.k8s.io/controller-runtime"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/controllers/internal/recorder"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/telemetry"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

const (
	// maxLogged limits an agent's text in the log, in bytes.
	maxLogged = 256
)

// reportStatusChange emits the Events, metrics, trace and log lines for a status update that has succeeded.
func (r *Reconciler) reportStatusChange(
	ctx context.Context, rc *reconciliation, old, d *v1alpha1.Delegation, event *record.Event,
) {
	now := r.Clock.Now()
	changes := record.Compare(&old.Status, &d.Status)
	r.emitEvent(d, changes.RecoveredEvent(&d.Status))
	r.emitEvent(d, event)
	name := types.NamespacedName{} // a Delegation could name any number of agents that don't exist
	if rc.agent.UID != "" {
		name = d.AgentKey()
	}
	telemetry.CountChanges(name, old, d, now)
	if changes.IsFinished {
		r.Tracer.RecordFinish(d)
	}
	if !changes.HasMoved && event == nil {
		return
	}
	log := loggerFor(ctx, d).WithValues("attempt", d.Status.Attempts)
	if changes.RecoveredBy != "" {
		log.Info("recovered", "by", changes.RecoveredBy)
	}
	message := "changed"
	switch {
	case changes.IsFinished:
		message = "finished"
	case changes.IsUnknown:
		message = "outcome unknown"
	case changes.IsDelivered:
		message = "delivered"
	}
	log.Info(message, "phase", d.Status.Phase, "reason", d.Status.Reason())
}

// loggerFor returns the reconcile's logger, with the keys by which a person finds the job in the agent's log.
func loggerFor(ctx context.Context, d *v1alpha1.Delegation) logr.Logger {
	return ctrl.LoggerFrom(ctx).WithName("delegation").WithValues("agent", d.AgentKey().String(),
		"messageId", cmp.Or(d.Status.Delivery.MessageID, record.MessageID(d)), "taskId", d.Status.TaskID)
}

// logCall logs a call. Only a cancellation is logged at the default level, because after a deletion no status shows it.
// The only text from the agent is the beginning of an error.
func logCall(ctx context.Context, d *v1alpha1.Delegation, r *outbox.CallResult) {
	verbosity := 1
	if r.Operation == wire.CancelTask {
		verbosity = 0
	}
	if ctrl.LoggerFrom(ctx).V(verbosity).Enabled() {
		loggerFor(ctx, d).V(verbosity).Info("called", "call", r.Operation, "attempt", r.Attempt.Number,
			"outcome", r.Outcome, "code", r.Code, "detail", textutil.Truncate(r.Detail, maxLogged))
	}
}

func (r *Reconciler) emitEvent(d *v1alpha1.Delegation, e *record.Event) {
	if e != nil {
		recorder.Emit(r.Recorder, d, nil, "Deliver", *e)
	}
}
