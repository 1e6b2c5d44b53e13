// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"context"
	"errors"
	"fmt"

	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/controllers/internal/undecodable"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// rejectNewerJournal ends the reconcile of d, because a newer manager has written the journal of the Delegation named
// owner, which is d or its job. This manager can't tell what was sent, so it only reports that. Even the finalizer
// stays, so that the newer manager can still cancel the task.
//
// It returns a terminal error, unless the report has to be retried.
func (r *Reconciler) rejectNewerJournal(
	ctx context.Context, rc *reconciliation, d *v1alpha1.Delegation, owner string,
) error {
	r.unload(rc)

	message := fmt.Sprintf("a newer manager has written the journal of Delegation %s, "+
		"so this manager leaves it alone. Upgrade the manager", owner)

	// The conditions of a finished Delegation hold its outcome, which must not change.
	if !d.Status.Phase.Finished() {
		problem := record.Report{Reason: v1alpha1.ReasonJournalInvalid, Summary: "needs a newer manager", Message: message}
		err := undecodable.MarkStalled(ctx, r.Client, d, problem, r.Clock.Now())
		if client.IgnoreNotFound(err) != nil {
			return err
		}
	}
	r.emitEvent(d, &record.Event{Warning: true, Reason: string(v1alpha1.ReasonJournalInvalid), Message: message})

	return reconcile.TerminalError(errors.New(message))
}
