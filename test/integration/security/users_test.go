// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package security

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// bind gives a user a ClusterRole in the namespace.
func bind(t *testing.T, s *harness.Space, user, role string) {
	t.Helper()
	b := &rbacv1.RoleBinding{
		ObjectMeta: metav1.ObjectMeta{Namespace: s.Namespace, Name: strings.ReplaceAll(user, ":", "-") + "-" + role},
		RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: role},
		Subjects:   []rbacv1.Subject{{APIGroup: rbacv1.GroupName, Kind: rbacv1.UserKind, Name: user}},
	}
	if err := s.Client.Create(t.Context(), b); err != nil {
		t.Fatal(err)
	}
}

// aggregate fills an aggregated ClusterRole, because no kube-controller-manager runs.
func aggregate(t *testing.T, s *harness.Space, into string) {
	t.Helper()
	list := &rbacv1.ClusterRoleList{}
	if err := s.Client.List(t.Context(), list, client.MatchingLabels{"rbac.authorization.k8s.io/aggregate-to-" + into: "true"}); err != nil {
		t.Fatal(err)
	}
	role := &rbacv1.ClusterRole{}
	if err := s.Client.Get(t.Context(), client.ObjectKey{Name: into}, role); err != nil {
		t.Fatal(err)
	}
	role.Rules = nil
	for _, part := range list.Items {
		role.Rules = append(role.Rules, part.Rules...)
	}
	if err := s.Client.Update(t.Context(), role); err != nil {
		t.Fatal(err)
	}
}

// subject is a user with a ClusterRole.
type subject struct{ user, role string }

var subjects = []subject{
	{"vera", "view"}, {"edda", "edit"}, {"adam", "admin"}, {"anna", "delegation-operator-approver"},
	{"arno", "edit"}, // and an approver
}

// newSpaceWithUsers creates a namespace with the subjects' role bindings, and enforces config/policy.
func newSpaceWithUsers(t *testing.T) *harness.Space {
	t.Helper()
	s := cluster.Space(t)
	for _, into := range []string{"view", "edit", "admin"} {
		aggregate(t, s, into)
	}
	for _, p := range subjects {
		bind(t, s, p.user, p.role)
	}
	bind(t, s, "arno", "delegation-operator-approver")
	s.EnforceApproverPolicy()
	waiting := s.ReplyTo("waiting", "asks", harness.AnyDigest, "approve").Build()
	waiting.Spec.Suspend = true
	s.Create(s.RemoteAgent("https://finance.example.com").Build(), s.Reconciliation("asks").Build(), waiting, s.Receipt("used", "m-70"))
	awaitRight(t, s, "arno", "approve", "delegations")
	return s
}

// byPolicy reports whether a policy refused a request, and not RBAC: only a policy's refusal has causes.
func byPolicy(err error) bool {
	var status apierrors.APIStatus
	return errors.As(err, &status) && apierrors.IsForbidden(err) && status.Status().Details != nil && len(status.Status().Details.Causes) > 0
}

func verdict(err error) string {
	if err == nil {
		return "allowed"
	}
	return err.Error()
}

// Each impersonated user tries each action.
func TestPermissionsOfUserRoles(t *testing.T) {
	s := newSpaceWithUsers(t)
	get := func(o client.Object, name string) client.Object {
		o.SetNamespace(s.Namespace)
		o.SetName(name)
		return o
	}
	status := func(c client.Client) error {
		d := s.Get("asks")
		d.Status.TaskID = "t-forged"
		return c.Status().Update(t.Context(), d, &client.SubResourceUpdateOptions{
			UpdateOptions: client.UpdateOptions{DryRun: []string{metav1.DryRunAll}},
		})
	}
	agentStatus := func(c client.Client) error {
		ra := get(&v1alpha1.RemoteAgent{}, harness.AgentName)
		if err := s.Client.Get(t.Context(), client.ObjectKeyFromObject(ra), ra); err != nil {
			return err
		}
		return c.Status().Update(t.Context(), ra, &client.SubResourceUpdateOptions{
			UpdateOptions: client.UpdateOptions{DryRun: []string{metav1.DryRunAll}},
		})
	}
	creates := func(o client.Object) func(client.Client) error {
		return func(c client.Client) error {
			return c.Create(t.Context(), o.DeepCopyObject().(client.Object), client.DryRunAll)
		}
	}
	sends := func(change func(*v1alpha1.Delegation)) func(client.Client) error {
		return func(c client.Client) error {
			d := s.Get("waiting")
			change(d)
			return c.Update(t.Context(), d, client.DryRunAll)
		}
	}
	for _, c := range []struct {
		name string
		try  func(client.Client) error
		// may lists the users who are allowed, or is "all".
		may string
	}{
		{"read Delegations", func(c client.Client) error {
			return c.List(t.Context(), &v1alpha1.DelegationList{}, client.InNamespace(s.Namespace))
		}, "all"},
		{"read RemoteAgents", func(c client.Client) error {
			return c.List(t.Context(), &v1alpha1.RemoteAgentList{}, client.InNamespace(s.Namespace))
		}, "all"},
		{"read the ConfigMap of a question", func(c client.Client) error {
			return client.IgnoreNotFound(c.Get(t.Context(), client.ObjectKey{Namespace: s.Namespace, Name: "question"}, &corev1.ConfigMap{}))
		}, "all"},
		{"create a Delegation", creates(s.Reconciliation("new").Build()), "edda adam arno"},
		{"create a Delegation that refines", creates(s.Refinement("more", "asks", "summarize").Build()), "edda adam arno"},
		{"create a Delegation that continues", func(c client.Client) error {
			return compose.Create(t.Context(), client.NewDryRunClient(c), s.ReplyTo("answer", "asks", harness.AnyDigest, "approve").Build())
		}, "anna arno"},
		{"resend a reply", func(c client.Client) error {
			author, err := compose.CurrentUser(t.Context(), c)
			if err != nil {
				return err
			}
			d := s.Get("waiting")
			d.Spec.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionResend, Attempt: 1, Author: author}
			return c.Update(t.Context(), d, client.DryRunAll)
		}, "arno"},
		{"set onUnknown Resend on a reply", sends(func(d *v1alpha1.Delegation) { d.Spec.OnUnknown = v1alpha1.UnknownResend }), "arno"},
		{"resume a suspended reply", sends(func(d *v1alpha1.Delegation) { d.Spec.Suspend = false }), "arno"},
		{"forge a reply's journal", sends(func(d *v1alpha1.Delegation) {
			d.Annotations = map[string]string{v1alpha1.JournalAnnotation: "forged"}
		}), ""},
		{"forge a reply's finalizer", sends(func(d *v1alpha1.Delegation) {
			d.Finalizers = append(d.Finalizers, v1alpha1.DeliveryFinalizer)
		}), ""},
		{"label a reply", sends(func(d *v1alpha1.Delegation) { d.Labels = map[string]string{"seen": "yes"} }), "edda adam arno"},
		{"cancel a Delegation", func(c client.Client) error {
			d := s.Get("asks")
			d.Spec.Cancel = true
			return c.Update(t.Context(), d, client.DryRunAll)
		}, "edda adam arno"},
		{"delete a Delegation", func(c client.Client) error {
			return c.Delete(t.Context(), get(&v1alpha1.Delegation{}, "asks"), client.DryRunAll)
		}, "edda adam arno"},
		{"create a RemoteAgent", creates(s.RemoteAgent("https://other.example.com").Named("other").Build()), "adam"},
		{"create a DelegationSchedule", creates(s.Schedule("@daily", s.Reconciliation("daily").Build())), "edda adam arno"},
		{"read receipts", func(c client.Client) error {
			return c.List(t.Context(), &v1alpha1.DelegationReceiptList{}, client.InNamespace(s.Namespace))
		}, "vera edda adam arno"},
		{"create a receipt", creates(s.Receipt("new", "m-71")), ""},
		{"change a receipt", func(c client.Client) error {
			return tryPatch(t, c, s.Receipt("used", "m-70"), `{"spec":{"taskId":"t-forged"}}`)
		}, ""},
		{"delete a receipt", func(c client.Client) error {
			return c.Delete(t.Context(), s.Receipt("used", "m-70"), client.DryRunAll)
		}, "adam"},
		{"write a Delegation's status", status, ""},
		{"write a RemoteAgent's status", agentStatus, ""},
		{"create a Delegation in another namespace", creates(elsewhere(s.Reconciliation("new").Build())), ""},
		{"give somebody the approver's role", creates(&rbacv1.RoleBinding{
			ObjectMeta: metav1.ObjectMeta{Namespace: s.Namespace, Name: "friends"},
			RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: "delegation-operator-approver"},
			Subjects:   []rbacv1.Subject{{APIGroup: rbacv1.GroupName, Kind: rbacv1.UserKind, Name: "mallory"}},
		}), ""},
	} {
		for _, p := range subjects {
			t.Run(c.name+"/as "+p.user+" with role "+p.role, func(t *testing.T) {
				err := c.try(as(t, s, p.user))
				if may := c.may == "all" || strings.Contains(c.may, p.user); may && err != nil || !may && !apierrors.IsForbidden(err) {
					t.Errorf("%s with the role %s: %s; want allowed: %t", p.user, p.role, verdict(err), may)
				}
			})
		}
	}
}

// An editor can't bypass the approver role with a forged journal that names the asking task.
func TestEditorCannotReplyWithAForgedJournal(t *testing.T) {
	s := newSpaceWithUsers(t)
	agent := harness.StartAgent(t)
	s.StartManager()
	ra := s.RemoteAgent(agent.URL).Named("asking").Build()
	s.Create(ra, s.Question("q").Agent("asking").MessageID("m-71").Build())
	q := s.AwaitPhase("q", v1alpha1.PhaseInputRequired)
	d := s.Reply("forged", "q", "approve by Edda").Agent("asking").MessageID("m-forged").ContextID(q.Status.ContextID).Build()
	d.Spec.Continues = nil
	harness.ForgeJournal(d, harness.Journal{Task: q.Status.TaskID})
	if err := as(t, s, "edda").Create(t.Context(), d.DeepCopy()); !byPolicy(err) {
		t.Fatalf("%s; want a refusal of the author policy", verdict(err))
	}
	s.Create(d) // as if there were no author policy
	s.AwaitReason("forged", v1alpha1.ReasonJournalInvalid, "never writes this")
	honest := s.Reply("answer", "q", "approve").Agent("asking").MessageID("m-72").With(by("anna")).Build()
	if err := as(t, s, "anna").Create(t.Context(), honest); err != nil {
		t.Fatal(err)
	}
	s.AwaitPhase("q", v1alpha1.PhaseCompleted)
	if got := agent.TaskMessages(q.Status.TaskID); !slices.Contains(got, "m-72") || slices.Contains(got, "m-forged") {
		t.Errorf("the task has the messages %v", got)
	}
}

func elsewhere(d *v1alpha1.Delegation) *v1alpha1.Delegation {
	d.Namespace = corev1.NamespaceDefault
	return d
}

// The refusal names the user and the command that grants the role. After the command, the editor can reply.
func TestApproverPolicyNamesTheRemedy(t *testing.T) {
	s := newSpaceWithUsers(t)
	edda := as(t, s, "edda")
	answer := s.ReplyTo("answer", "asks", harness.AnyDigest, "approve").With(by("edda")).Build()
	err := edda.Create(t.Context(), answer.DeepCopy())
	if !byPolicy(err) {
		t.Fatalf("%v; want a refusal of the policy", err)
	}
	_, command, found := strings.Cut(err.Error(), "kubectl ")
	if !found || !strings.Contains(err.Error(), "edda") {
		t.Fatalf("%v lacks the command or the user", err)
	}
	s.Shell("kubectl " + command)
	harness.Eventually(t, harness.Patience, "the editor to be an approver", func(ctx context.Context) (bool, string) {
		err := edda.Create(ctx, answer.DeepCopy(), client.DryRunAll)
		return err == nil, verdict(err)
	})
}
