// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"cmp"
	"context"
	"reflect"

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

// maxLoggedBytes limits the text of an error in the log.
const maxLoggedBytes = 256

// reportStatusChange emits the Events, metrics, trace and log lines for a successful status update.
func (r *Reconciler) reportStatusChange(
	ctx context.Context, rc *reconciliation, old, d *v1alpha1.Delegation, event *record.Event,
) {
	changes := record.Compare(&old.Status, &d.Status)
	r.emitEvent(d, changes.RecoveredEvent(&d.Status))
	if !rc.isRoutineInBatch(old, event) {
		r.emitEvent(d, event)
	}

	// Agents that don't exist share one label, which bounds the cardinality of the metrics.
	var agent types.NamespacedName
	if rc.agent.UID != "" {
		agent = d.AgentKey()
	}
	telemetry.CountChanges(agent, old, d, r.Clock.Now())

	if changes.Finished {
		r.Tracer.RecordFinish(d)
	}
	if changes.Progressed || event != nil {
		logChanges(ctx, d, changes)
	}
}

// isRoutineInBatch reports whether an Event only says that a queued job has completed with its first status. It would
// add a third to the job's writes, while the rest of the batch waits.
func (rc *reconciliation) isRoutineInBatch(old *v1alpha1.Delegation, event *record.Event) bool {
	completes := event != nil && event.Reason == string(v1alpha1.ReasonCompleted)
	return completes && rc.state.wasQueued && old.Status.Phase == ""
}

func (r *Reconciler) emitEvent(d *v1alpha1.Delegation, event *record.Event) {
	if event != nil {
		recorder.Emit(r.Recorder, d, nil, "Deliver", *event)
	}
}

func logChanges(ctx context.Context, d *v1alpha1.Delegation, changes record.Changes) {
	logger := loggerFor(ctx, d).WithValues("attempt", d.Status.Attempts)
	if changes.RecoveredBy != "" {
		logger.Info("recovered", "by", changes.RecoveredBy)
	}

	message := "changed"
	switch {
	case changes.Finished:
		message = "finished"
	case changes.Unknown:
		message = "outcome unknown"
	case changes.Delivered:
		message = "delivered"
	}

	logger.Info(message, "phase", d.Status.Phase, "reason", d.Status.Reason())
}

// logCall logs a call. Only a cancellation is logged at the default level, because after a deletion no status shows it.
// The only text from the agent is the beginning of an error.
func logCall(ctx context.Context, d *v1alpha1.Delegation, result *outbox.CallResult) {
	verbosity := 1
	if result.Operation == wire.CancelTask {
		verbosity = 0
	}
	if !ctrl.LoggerFrom(ctx).V(verbosity).Enabled() {
		return
	}

	loggerFor(ctx, d).V(verbosity).Info("called",
		"call", result.Operation,
		"attempt", result.Attempt.Number,
		"outcome", result.Outcome,
		"code", result.Code,
		"detail", textutil.Truncate(result.Detail, maxLoggedBytes))
}

// logStep logs a step at verbosity 2, together with the gate that keeps the message from being sent, if any.
func logStep(ctx context.Context, d *v1alpha1.Delegation, step outbox.Step, gate string) {
	const verbosity = 2
	if !ctrl.LoggerFrom(ctx).V(verbosity).Enabled() {
		return
	}

	fields := []any{"step", reflect.TypeOf(step).Name(), "gate", gate}
	switch step := step.(type) {
	case outbox.Call:
		fields = append(fields, "call", step.Operation)
	case outbox.Wait:
		fields = append(fields, "until", step.Until)
	}

	loggerFor(ctx, d).V(verbosity).Info("decided", fields...)
}

// loggerFor returns the reconcile's logger, with the keys that identify the job in the agent's own log.
func loggerFor(ctx context.Context, d *v1alpha1.Delegation) logr.Logger {
	return ctrl.LoggerFrom(ctx).WithName("delegation").WithValues(
		"agent", d.AgentKey().String(),
		"messageId", cmp.Or(d.Status.Delivery.MessageID, record.MessageID(d)),
		"taskId", d.Status.TaskID)
}
