// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"context"
	"io"
	"net/http"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
)

// eventInterval is the minimum time between two refreshes of a page.
const eventInterval = 500 * time.Millisecond

// pageKinds holds the kinds that pages list besides Delegations.
var pageKinds = map[string]*kind{"agents": agentKind, "schedules": scheduleKind}

// subscription follows one of an index's counters.
type subscription struct {
	index    *index
	changes  *atomic.Int64
	reported int64
}

// streamEvents tells the browser when its page may have changed. The first event covers any changes since the previous
// stream. The stream ends once it can't report a change, and the browser then opens a new one with its current token.
func (v *visit) streamEvents(ctx context.Context) error {
	subscriptions, err := v.subscribe(ctx)
	if err != nil {
		return err
	}

	v.w.Header().Set("Content-Type", "text/event-stream")
	v.w.Header().Set("X-Accel-Buffering", "no") // for nginx

	v.sendEvent("message")
	_ = wait.PollUntilContextCancel(ctx, eventInterval, false, func(ctx context.Context) (done bool, err error) {
		changed, err := v.hasChanges(ctx, subscriptions)
		if changed {
			v.sendEvent("message")
		}
		return false, err
	})

	// If the error lasts, the browser's next request shows it.
	v.sendEvent("renew")
	return nil
}

// subscribe returns a subscription for each index that the page depends on.
func (v *visit) subscribe(ctx context.Context) ([]*subscription, error) {
	var subscriptions []*subscription
	follow := func(x *index, changes *atomic.Int64) {
		subscriptions = append(subscriptions, &subscription{index: x, changes: changes, reported: changes.Load()})
	}

	follow(v.index, &v.index.changes)
	for _, x := range v.openOtherNamespaces(ctx) {
		follow(x, &x.inboxChanges)
	}

	if listed := pageKinds[v.Request.Form.Get("page")]; listed != nil {
		x, err := v.open(ctx, listed)
		if err != nil {
			return nil, err
		}
		follow(x, &x.changes)
	}

	return subscriptions, nil
}

// hasChanges reports whether an index has changed since the last call. Even that is information from the index, so it
// fails if the user may no longer list what has changed.
func (v *visit) hasChanges(ctx context.Context, subscriptions []*subscription) (bool, error) {
	changed := false
	for _, s := range subscriptions {
		if err := s.index.running.Err(); err != nil {
			return false, err // no memory budget covers a stopped index, so the stream must not retain it
		}

		changes := s.changes.Load()
		if changes == s.reported {
			continue
		}

		if err := checkAccess(ctx, v.client, s.index.key); err != nil {
			return false, err
		}
		s.reported = changes
		changed = true
	}

	return changed, nil
}

// sendEvent ignores errors, because a failed write cancels the request's context.
func (v *visit) sendEvent(name string) {
	_, _ = io.WriteString(v.w, "event: "+name+"\ndata: -\n\n")
	_ = http.NewResponseController(v.w).Flush()
}
