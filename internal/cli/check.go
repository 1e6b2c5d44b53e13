// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	coordinationv1 "k8s.io/api/coordination/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/discovery"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// pollInterval is how often a command reads an object while it waits for the operator.
const pollInterval = 200 * time.Millisecond

// checkCommand is kubectl delegation check. Each of its checks returns a finding whose answer is yes or no, or
// unclear if the user's permissions are insufficient.
type checkCommand struct {
	*plugin
	managerTimeout time.Duration
}

// finding is the answer of one check, with its reason.
type finding struct{ answer, why string }

// The answers of a finding.
const (
	yes     = "yes"
	no      = "no"
	unclear = "unclear"
)

// row returns the finding as a table row.
func (f finding) row(name string) []string {
	return []string{name, f.answer, f.why}
}

func (p *plugin) check() *cobra.Command {
	k := &checkCommand{plugin: p}
	c := &cobra.Command{
		Use:        "check",
		Short:      "Check that the operator is installed and running",
		SuggestFor: []string{"status", "doctor"},
		Long: `Check that the cluster has the CRDs and the admission policies, and that a manager serves the namespace.
The exit code is 1 if one of them is missing, or if an installed policy doesn't deny violations.

To see a manager at work, the command creates a suspended DelegationSchedule, waits for its status, and deletes it.
No agent is called.`,
		RunE:              p.action(0, 0, k.run),
		ValidArgsFunction: cobra.NoFileCompletions,
	}

	c.Flags().DurationVar(&k.managerTimeout, "timeout", screen.SilentManagerGrace, "how long to wait for a manager")
	p.bindReport(c)
	return c
}

// suggestCheck returns the command that checks the selected namespace.
func (p *plugin) suggestCheck() string {
	return p.prompt.Command("check", &metav1.ObjectMeta{Namespace: p.namespace})
}

func (k *checkCommand) run(ctx context.Context, _ []string) error {
	crds, err := k.checkCRDs()
	if err != nil {
		return err
	}

	policies := k.checkPolicies(ctx)
	approvers := k.checkApproverPolicy(ctx)
	manager := finding{no, "a manager needs the CRDs"}
	if crds.answer == yes {
		manager = k.checkManager(ctx)
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}

	rows := [][]string{crds.row("CRDs"), policies.row("Admission policies"), manager.row("Manager")}
	if err := k.printFindings(rows, approvers); err != nil {
		return err
	}

	if slices.Contains([]string{crds.answer, policies.answer, approvers.answer, manager.answer}, no) {
		return exitError(state.Error)
	}
	return nil
}

// printFindings prints the rows of the required parts, and then the finding about the optional approver policy.
func (k *checkCommand) printFindings(rows [][]string, approvers finding) error {
	if !k.isForProgram() {
		k.printf("%s", screen.Table(rows))
		if approvers.why != "" {
			k.printf("\n%s\n", approvers.why)
		}
		return nil
	}

	if approvers.why != "" {
		rows = append(rows, approvers.row("Approver policy"))
	}

	var items []map[string]string
	for _, row := range rows {
		items = append(items, map[string]string{"name": row[0], "ok": row[1], "message": row[2]})
	}
	return printList(k.plugin, items, func(item map[string]string) string { return item["name"] })
}

// checkCRDs uses discovery, which every user may read.
func (k *checkCommand) checkCRDs() (finding, error) {
	config, err := k.flags.ToRESTConfig()
	if err != nil {
		return finding{}, err
	}
	server, err := discovery.NewDiscoveryClientForConfig(config)
	if err != nil {
		return finding{}, err
	}

	served, err := server.ServerResourcesForGroupVersion(v1alpha1.GroupVersion.String())
	if client.IgnoreNotFound(err) != nil {
		return finding{}, err
	}

	missing := []string{"Delegation", "DelegationReceipt", "DelegationSchedule", "RemoteAgent"}
	for _, resource := range ptr.Deref(served, metav1.APIResourceList{}).APIResources {
		missing = slices.DeleteFunc(missing, func(kind string) bool { return kind == resource.Kind })
	}

	if len(missing) > 0 {
		return finding{no, fmt.Sprintf("the cluster lacks %s; %s", strings.Join(missing, ", "), installAdvice)}, nil
	}
	return finding{yes, "the cluster serves " + v1alpha1.GroupVersion.String()}, nil
}

// newIdleSchedule returns a DelegationSchedule that never runs.
func (k *checkCommand) newIdleSchedule() *v1alpha1.DelegationSchedule {
	s := &v1alpha1.DelegationSchedule{Spec: v1alpha1.DelegationScheduleSpec{Schedule: "0 0 1 1 *", Suspend: true}}
	s.Namespace = k.namespace
	s.GenerateName = "check-"
	s.Spec.Template.Spec.AgentRef.Name = "check"
	s.Spec.Template.Spec.Message.Parts = []v1alpha1.Part{{Text: new("check")}}
	return s
}

// checkManager finds out whether a manager writes the status of a new object. A lease would show neither that the
// manager serves this namespace, nor a manager that runs without leader election.
func (k *checkCommand) checkManager(ctx context.Context) finding {
	s := k.newIdleSchedule()
	err := k.client.Create(ctx, s)
	if apierrors.IsNotFound(err) {
		return finding{no, err.Error()}
	}
	if err != nil {
		return finding{unclear, "the test needs to create a DelegationSchedule: " + err.Error() + k.describeLeases(ctx)}
	}
	defer func() {
		if err := k.client.Delete(context.WithoutCancel(ctx), s); client.IgnoreNotFound(err) != nil {
			k.note("warning: the suspended DelegationSchedule %s remains: %v", s.Name, err)
		}
	}()

	hasStatus := func(ctx context.Context) (bool, error) {
		err := k.client.Get(ctx, client.ObjectKeyFromObject(s), s)
		return s.Status.ObservedGeneration > 0, ignoreOutage(err)
	}
	err = wait.PollUntilContextTimeout(ctx, pollInterval, k.managerTimeout, true, hasStatus)
	if err == nil {
		return finding{yes, "a manager responds in namespace " + k.namespace}
	}
	if apierrors.IsForbidden(err) {
		return finding{unclear, err.Error()}
	}

	listPods := k.prompt.Kubectl("get pods", metav1.NamespaceAll, "-A -l app.kubernetes.io/name=delegation-operator")
	return finding{no, fmt.Sprintf("no manager responded in namespace %s within %s%s. Check that its pods run and that "+
		"it serves this namespace: %s", k.namespace, k.managerTimeout, k.describeLeases(ctx), listPods)}
}

// describeLeases returns a clause for each manager that holds a lease. It is empty if the user can't list leases.
func (k *checkCommand) describeLeases(ctx context.Context) (text string) {
	leases := &coordinationv1.LeaseList{}
	_ = k.client.List(ctx, leases, client.MatchingFields{"metadata.name": v1alpha1.LeaseName})

	for _, lease := range leases.Items {
		if renewed := lease.Spec.RenewTime; renewed != nil && ptr.Deref(lease.Spec.HolderIdentity, "") != "" {
			text += fmt.Sprintf("; the manager in namespace %s last renewed its lease %s ago", lease.Namespace,
				time.Since(renewed.Time).Round(time.Second))
		}
	}
	return text
}
