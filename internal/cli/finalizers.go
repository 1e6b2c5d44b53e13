// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"
	coordinationv1 "k8s.io/api/coordination/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
)

// removeFinalizersCommand is kubectl delegation remove-finalizers.
type removeFinalizersCommand struct {
	*plugin
	force bool
	// kept counts the objects that keep their finalizer.
	kept int
	// removals are the objects that lose their finalizer.
	removals []finalizerRemoval
}

type finalizerRemoval struct {
	object    client.Object
	finalizer string
}

func (p *plugin) removeFinalizers() *cobra.Command {
	u := &removeFinalizersCommand{plugin: p}
	c := &cobra.Command{
		Use:        "remove-finalizers",
		Short:      "Unblock deletions after the operator was uninstalled",
		SuggestFor: []string{"purge", "uninstall"},
		Long: `Remove the finalizers of finished Delegations and of unused RemoteAgents, so that their namespace can be
deleted, and list the others. It deletes nothing, and refuses while a manager holds the lease. It can't see a manager
that is draining, or that runs without --leader-elect, so wait until the manager's pods are gone.
You must be allowed to list Leases, Delegations and RemoteAgents in all namespaces.`,
		RunE: p.action(0, 0, u.run),
	}

	p.bindAllNamespaces(c)
	c.Flags().BoolVar(&u.force, "force", false, "include unfinished jobs and their RemoteAgents; no task is canceled")
	c.Flags().BoolVarP(&p.yes, "yes", "y", false, "don't ask for confirmation")
	return c
}

func (u *removeFinalizersCommand) run(ctx context.Context, _ []string) error {
	if err := u.checkNoManager(ctx); err != nil {
		return err
	}

	// Delegations in any namespace may use a RemoteAgent in this one.
	delegations := &v1alpha1.DelegationList{}
	agents := &v1alpha1.RemoteAgentList{}
	for _, list := range []client.ObjectList{delegations, agents} {
		if err := u.client.List(ctx, list); err != nil {
			return err
		}
	}

	uses := map[client.ObjectKey]string{}
	for i := range delegations.Items {
		d := &delegations.Items[i]
		work := describeOpenWork(d)
		planned := u.plan("delegation", d, v1alpha1.DeliveryFinalizer, work)
		if work != "" && !planned && controllerutil.ContainsFinalizer(d, v1alpha1.DeliveryFinalizer) {
			uses[d.AgentKey()] = fmt.Sprintf("Delegation %s/%s uses it", d.Namespace, d.Name)
		}
	}

	for i := range agents.Items {
		ra := &agents.Items[i]
		u.plan("remoteagent", ra, v1alpha1.InUseFinalizer, uses[client.ObjectKeyFromObject(ra)])
	}

	if err := u.removeAll(ctx); err != nil {
		return err
	}
	if u.kept > 0 {
		return fmt.Errorf("finalizers remain on %d of the objects: install the operator again to finish or cancel "+
			"their tasks, or add --force to leave the tasks at their agents", u.kept)
	}
	return nil
}

// checkNoManager fails if a manager renews its lease. Like leader election, it waits for a change instead of
// comparing timestamps, since the user's clock may differ from the manager's.
func (u *removeFinalizersCommand) checkNoManager(ctx context.Context) error {
	versions := map[string]string{} // the first resourceVersion seen in each namespace
	var firstSeen time.Time

	return wait.PollUntilContextCancel(ctx, time.Second/2, true, func(ctx context.Context) (bool, error) {
		now := time.Now()
		leases := &coordinationv1.LeaseList{}
		if err := u.client.List(ctx, leases, client.MatchingFields{"metadata.name": v1alpha1.LeaseName}); err != nil {
			return false, fmt.Errorf("checking for a running manager: %w", err)
		}

		allExpired := true
		for _, lease := range leases.Items {
			holder := ptr.Deref(lease.Spec.HolderIdentity, "")
			duration := time.Duration(ptr.Deref(lease.Spec.LeaseDurationSeconds, 0)) * time.Second
			if holder == "" {
				continue
			}

			if versions[lease.Namespace] == "" {
				versions[lease.Namespace] = lease.ResourceVersion
				firstSeen = time.Now()
				u.note("waiting up to %s to see if a manager runs in namespace %s", duration, lease.Namespace)
			}
			if versions[lease.Namespace] != lease.ResourceVersion {
				return false, fmt.Errorf("manager %s holds the lease in namespace %s and removes finalizers itself: "+
					"use kubectl delete, or uninstall the operator first", holder, lease.Namespace)
			}

			allExpired = allExpired && now.Sub(firstSeen) > duration
		}
		return allExpired, nil
	})
}

// describeOpenWork describes the work that may continue at the agent, or returns "" if there is none.
func describeOpenWork(d *v1alpha1.Delegation) string {
	var work []string
	switch {
	case record.IsFinished(d):
	case d.Status.TaskID != "":
		work = append(work, fmt.Sprintf("task %s stays at agent %s", d.Status.TaskID, d.AgentKey()))
	default:
		message := record.Read(d).SentMessageID()
		work = append(work, fmt.Sprintf("message %s may have a task at agent %s", message, d.AgentKey()))
	}

	for _, task := range d.Status.Delivery.Duplicates {
		if task.Cancellation != v1alpha1.CancellationAccepted && !task.State.Terminal() {
			work = append(work, fmt.Sprintf("duplicate task %s stays at agent %s", task.TaskID, d.AgentKey()))
		}
	}

	return textutil.CleanLine(strings.Join(work, "; "))
}

// plan decides whether an object loses its finalizer, and prints the decision. Only objects of the selected namespaces
// do, and those with an obstacle only with --force.
func (u *removeFinalizersCommand) plan(kind string, o client.Object, finalizer, obstacle string) (planned bool) {
	selected := u.allNamespaces || o.GetNamespace() == u.namespace
	if !selected || !controllerutil.ContainsFinalizer(o, finalizer) {
		return false
	}

	name := client.ObjectKeyFromObject(o)
	if obstacle != "" && !u.force {
		u.kept++
		u.printf("%s %s keeps its finalizer: %s\n", kind, name, obstacle)
		return false
	}

	if obstacle != "" {
		obstacle = ": " + obstacle
	}
	u.printf("%s %s loses its finalizer%s\n", kind, name, obstacle)
	u.removals = append(u.removals, finalizerRemoval{object: o, finalizer: finalizer})
	return true
}

// removeAll removes the planned finalizers after the user's confirmation. It fails for an object that has changed since
// the user saw the plan.
func (u *removeFinalizersCommand) removeAll(ctx context.Context) error {
	count := screen.Count(len(u.removals), "finalizer")
	if len(u.removals) > 0 {
		if err := u.askConfirmation(ctx, "Remove "+count+"?", "nothing was changed"); err != nil {
			return err
		}
	}

	for _, r := range u.removals {
		before := r.object.DeepCopyObject().(client.Object)
		controllerutil.RemoveFinalizer(r.object, r.finalizer)
		patch := client.MergeFromWithOptions(before, client.MergeFromWithOptimisticLock{})
		if err := u.client.Patch(ctx, r.object, patch); client.IgnoreNotFound(err) != nil {
			return err
		}
	}

	u.printf("Removed %s.\n", count)
	return nil
}
