// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package recorder emits the controllers' Kubernetes Events and limits their rate.
package recorder

import (
	"golang.org/x/time/rate"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/tools/events"

	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/telemetry"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

const (
	// maxNoteBytes is the API server's limit for the note of an Event.
	maxNoteBytes = 1024
	// eventBurst is the burst size of each Event type's rate limit.
	eventBurst = 100
)

// Emit emits an Event regarding an object, after masking, sanitizing and truncating its message. related may be nil.
func Emit(recorder events.EventRecorder, regarding, related runtime.Object, action string, event record.Event) {
	eventType := corev1.EventTypeNormal
	if event.Warning {
		eventType = corev1.EventTypeWarning
	}

	note := textutil.CleanMessage(textutil.MaskCredentials(event.Message), maxNoteBytes)
	recorder.Eventf(regarding, related, eventType, event.Reason, action, "%s", note)
}

// WithRateLimit returns a recorder that drops Events beyond an average of perSecond. Normal and Warning Events are
// limited separately. When thousands of Delegations change together, their Events would otherwise delay the status
// updates, which carry the same information.
func WithRateLimit(recorder events.EventRecorder, perSecond int) events.EventRecorder {
	return &limitedRecorder{
		EventRecorder: recorder,
		limiters: map[string]*rate.Limiter{
			corev1.EventTypeNormal:  rate.NewLimiter(rate.Limit(perSecond), eventBurst),
			corev1.EventTypeWarning: rate.NewLimiter(rate.Limit(perSecond), eventBurst),
		},
	}
}

type limitedRecorder struct {
	events.EventRecorder
	// limiters is keyed by Event type.
	limiters map[string]*rate.Limiter
}

// Eventf implements events.EventRecorder.
func (r *limitedRecorder) Eventf(
	regarding, related runtime.Object, eventType, reason, action, note string, args ...any,
) {
	limiter := r.limiters[eventType]
	allowed := limiter == nil || limiter.Allow()
	if !allowed {
		telemetry.DroppedEvents.WithLabelValues(eventType).Inc()
		return
	}

	r.EventRecorder.Eventf(regarding, related, eventType, reason, action, note, args...)
}
