// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clientgoscheme "k8s.io/client-go/kubernetes/scheme"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

var watcher = sync.OnceValues(func() (client.WithWatch, error) {
	scheme := runtime.NewScheme()
	if err := errors.Join(clientgoscheme.AddToScheme(scheme), v1alpha1.AddToScheme(scheme)); err != nil {
		return nil, err
	}
	return client.NewWithWatch(config, client.Options{Scheme: scheme})
})

// history watches a namespace's Delegations and compares each version with the previous one.
type history struct {
	mu   sync.Mutex
	last map[string]*v1alpha1.Delegation
	// broken lists the forbidden transitions.
	broken  []string
	changed time.Time
	event   chan struct{}
}

// watch begins a history, which ends with the test.
func watch(t testing.TB, namespace string) *history {
	t.Helper()
	c, err := watcher()
	if err != nil {
		t.Fatal(err)
	}

	// Without a version the watch fails if the API server's cache lags behind etcd.
	fromCache := &client.ListOptions{Raw: &metav1.ListOptions{ResourceVersion: "0"}}
	w, err := c.Watch(t.Context(), &v1alpha1.DelegationList{}, client.InNamespace(namespace), fromCache)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(w.Stop)

	h := &history{last: map[string]*v1alpha1.Delegation{}, changed: time.Now(), event: make(chan struct{}, 1)}
	go func() {
		for e := range w.ResultChan() {
			if d, ok := e.Object.(*v1alpha1.Delegation); ok {
				h.add(d)
			}
		}
	}()
	return h
}

func (h *history) add(d *v1alpha1.Delegation) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if old := h.last[d.Name]; old != nil && old.UID == d.UID {
		h.compare(old, d)
	}

	h.last[d.Name] = d
	h.changed = time.Now()

	select {
	case h.event <- struct{}{}:
	default:
	}
}

// compare checks that a status never goes backwards (P5), that ids change only with a retry, and that no attempt is
// journalled after a cancel or a deletion.
func (h *history) compare(old, d *v1alpha1.Delegation) {
	h.compareJournals(old, d)
	h.compareStatuses(old, d)
}

func (h *history) compareJournals(old, d *v1alpha1.Delegation) {
	was, _ := harness.ReadJournal(old) // empty without an attempt
	is, _ := harness.ReadJournal(d)
	if is.Number > was.Number && h.isWithdrawn(old) {
		h.forbid(d, "after a cancel or a deletion, the journal's attempt", was.Number, is.Number)
	}

	// The attempts of one retry share the time of the first one. They have one body once one may have arrived (P4).
	isSameRetry := was.First.Equal(is.First)
	mayHaveArrived := old.Status.Attempts < was.Number || old.Status.Delivery.State != v1alpha1.DeliveryNotAccepted
	bodyChanged := was.Body != "" && is.Body != "" && was.Body != is.Body
	if isSameRetry && mayHaveArrived && bodyChanged {
		h.forbid(d, "the digest of the body", was.Body, is.Body)
	}
}

func (h *history) compareStatuses(old, d *v1alpha1.Delegation) {
	was := &old.Status
	is := &d.Status
	outcomeChanged := is.Phase != was.Phase || is.State != was.State
	looksUnsent := is.Phase == v1alpha1.PhasePending || is.Phase == v1alpha1.PhaseSending

	switch {
	case is.Attempts < was.Attempts:
		h.forbid(d, "attempts", was.Attempts, is.Attempts)
	case old.Spec.MessageID != "" && d.Spec.MessageID != old.Spec.MessageID:
		h.forbid(d, "messageId", old.Spec.MessageID, d.Spec.MessageID)
	case was.Phase == "": // the first status of a restored Delegation may show any retry
	case is.Delivery.Retry != was.Delivery.Retry:
		if !isNextRetry(old, d) {
			h.forbid(d, "retries of a job that was "+string(was.Phase), was.Delivery.Retry, is.Delivery.Retry)
		}
	case was.Phase.Finished() && outcomeChanged:
		h.forbid(d, "a finished phase", was.Phase, is.Phase)
	case was.TaskID != "" && is.TaskID != was.TaskID:
		h.forbid(d, "taskId", was.TaskID, is.TaskID)
	case was.TaskID != "" && looksUnsent && !isRetryScheduled(is):
		h.forbid(d, "the phase of a task", was.Phase, is.Phase)
	}
}

// forbid records a forbidden transition.
func (h *history) forbid(d *v1alpha1.Delegation, what string, from, to any) {
	h.broken = append(h.broken, fmt.Sprintf("%s: %s went from %v to %v", d.Name, what, from, to))
}

// isNextRetry reports whether d shows the retry that was requested or scheduled after old.
func isNextRetry(old, d *v1alpha1.Delegation) bool {
	isRequested := old.Status.Phase == v1alpha1.PhaseFailed && d.Spec.RetryRequest != nil
	isDue := isRequested || isRetryScheduled(&old.Status)

	return isDue && d.Status.Delivery.Retry == old.Status.Delivery.Retry+1
}

// isWithdrawn reports whether a user has canceled or deleted d, or the job that it replies to.
func (h *history) isWithdrawn(d *v1alpha1.Delegation) bool {
	if to := d.Spec.Continues; to != nil && h.last[to.Name] != nil && h.isWithdrawn(h.last[to.Name]) {
		return true
	}
	return d.Spec.Cancel || d.DeletionTimestamp != nil
}

func isRetryScheduled(s *v1alpha1.DelegationStatus) bool {
	return s.Phase == v1alpha1.PhasePending && s.State == v1alpha1.TaskStateFailed
}

// silent reports whether nothing has changed for a time.
func (h *history) silent(limit time.Duration) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return time.Since(h.changed) > limit
}

// next waits for a change, up to limit.
func (h *history) next(limit time.Duration) {
	select {
	case <-h.event:
	case <-time.After(limit):
	}
}

func (h *history) stepsBack() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.broken
}
