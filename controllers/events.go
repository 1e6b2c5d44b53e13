// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

import (
	"cmp"
	"context"

	"github.com/go-logr/logr"
	"golang.org/x/time/rate"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/events"
	ctrl "sigs.k8s.io/controller-runtime"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/telemetry"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

const (
	// maxNote is the API server's limit for the note of an Event, in bytes.
	maxNote = 1024
	// maxLogged limits an agent's text in the log, in bytes.
	maxLogged = 256
	// eventBurst is how many Events of one type may be written immediately after a pause.
	eventBurst = 100
)

// reportStatusChange emits the Events, metrics, trace and log lines for a status update that has succeeded.
func (r *DelegationReconciler) reportStatusChange(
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

func (r *DelegationReconciler) emitEvent(d *v1alpha1.Delegation, e *record.Event) {
	if e != nil {
		emitEvent(r.Recorder, d, nil, "Deliver", *e)
	}
}

// emitEvent emits an Event about an object. The related object may be nil.
func emitEvent(to events.EventRecorder, about, related runtime.Object, action string, e record.Event) {
	kind := corev1.EventTypeNormal
	if e.IsWarning {
		kind = corev1.EventTypeWarning
	}
	to.Eventf(about, related, kind, e.Reason, action, "%s", textutil.CleanMessage(e.Message, maxNote))
}

// limitedRecorder drops the Events that exceed a rate limit. When thousands of Delegations change together, their
// Events would delay the status updates, which have the same information. Warnings have a separate limit.
type limitedRecorder struct {
	events.EventRecorder
	limits map[string]*rate.Limiter
}

// LimitEvents returns a recorder that writes at most perSecond Events of each type, Normal and Warning, on average.
func LimitEvents(to events.EventRecorder, perSecond int) events.EventRecorder {
	return &limitedRecorder{EventRecorder: to, limits: map[string]*rate.Limiter{
		corev1.EventTypeNormal:  rate.NewLimiter(rate.Limit(perSecond), eventBurst),
		corev1.EventTypeWarning: rate.NewLimiter(rate.Limit(perSecond), eventBurst),
	}}
}

func (r *limitedRecorder) Eventf(about, related runtime.Object, kind, reason, action, note string, args ...any) {
	if limit := r.limits[kind]; limit != nil && !limit.Allow() {
		telemetry.DroppedEvents.WithLabelValues(kind).Inc()
		return
	}
	r.EventRecorder.Eventf(about, related, kind, reason, action, note, args...)
}
