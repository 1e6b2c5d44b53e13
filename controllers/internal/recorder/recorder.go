// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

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
	// maxNote is the API server's limit for the note of an Event, in bytes.
	maxNote = 1024
	// eventBurst is how many Events of one type may be written immediately after a pause.
	eventBurst = 100
)

// Emit emits an Event about an object. The related object may be nil.
func Emit(to events.EventRecorder, about, related runtime.Object, action string, e record.Event) {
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

// WithRateLimit returns a recorder that writes at most perSecond Events of each type, Normal and Warning, on average.
func WithRateLimit(to events.EventRecorder, perSecond int) events.EventRecorder {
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
