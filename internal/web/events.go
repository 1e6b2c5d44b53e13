// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"context"
	"io"
	"net/http"
	"time"
)

// eventInterval is the minimum time between two refreshes of a page.
const eventInterval = 500 * time.Millisecond

// streamEvents tells the browser when to refresh. The first event covers any changes since the previous stream.
func (v *visit) streamEvents(ctx context.Context) error {
	v.readOtherNamespaces(ctx)
	v.waitingElsewhere = nil // no memory budget covers what a stream retains

	v.w.Header().Set("Content-Type", "text/event-stream")
	v.w.Header().Set("X-Accel-Buffering", "no") // for nginx
	defer v.sendEvent("renew")

	reported := int64(-1)
	for {
		if changes := v.changeCount(); changes != reported {
			reported = changes
			v.sendEvent("message")
		}

		select {
		case <-time.After(eventInterval):
		case <-v.index.running.Done(): // the stream must not retain a stopped index
			return nil
		case <-ctx.Done():
			return nil
		}
	}
}

func (v *visit) changeCount() int64 {
	changes := v.index.changes.Load()
	for _, other := range v.otherChanges {
		changes += other.Load()
	}
	return changes
}

// sendEvent ignores errors, because a failed write cancels the request's context.
func (v *visit) sendEvent(name string) {
	_, _ = io.WriteString(v.w, "event: "+name+"\ndata: -\n\n")
	_ = http.NewResponseController(v.w).Flush()
}
