// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package security

import (
	"context"
	"maps"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// roleOfUser has the ClusterRole of each user of newSpaceWithUsers.
var roleOfUser = map[string]string{
	"vera": "view",
	"edda": "edit",
	"adam": "admin",
	"anna": "delegation-operator-approver",
	"arno": "edit", // and an approver
}

var (
	allUsers = slices.Sorted(maps.Keys(roleOfUser))
	editors  = []string{"edda", "adam", "arno"}
)

// permission is a request, and the users who may make it. It is forbidden to all others.
type permission struct {
	request     func(client.Client) error
	wantAllowed []string
}

// Each impersonated user tries each action.
func TestPermissionsOfUserRoles(t *testing.T) {
	s := newSpaceWithUsers(t)

	checkPermissions(t, s, permissionsToRead(t, s))
	checkPermissions(t, s, permissionsToWrite(t, s))
	checkPermissions(t, s, permissionsToReply(t, s))
	checkPermissions(t, s, permissionsOnOperatorState(t, s))
}

func permissionsToRead(t *testing.T, s *harness.Space) map[string]permission {
	return map[string]permission{
		"everyone reads Delegations": {
			request:     listRequest(t, s, &v1alpha1.DelegationList{}),
			wantAllowed: allUsers,
		},
		"everyone reads RemoteAgents": {
			request:     listRequest(t, s, &v1alpha1.RemoteAgentList{}),
			wantAllowed: allUsers,
		},
		"everyone reads the ConfigMap of a question": {
			request: func(c client.Client) error {
				return client.IgnoreNotFound(c.Get(t.Context(), client.ObjectKey{Namespace: s.Namespace, Name: "question"}, &corev1.ConfigMap{}))
			},
			wantAllowed: allUsers,
		},
		"viewers and editors read receipts": {
			request:     listRequest(t, s, &v1alpha1.DelegationReceiptList{}),
			wantAllowed: []string{"vera", "edda", "adam", "arno"},
		},
	}
}

func permissionsToWrite(t *testing.T, s *harness.Space) map[string]permission {
	return map[string]permission{
		"editors create a Delegation": {
			request:     createRequest(t, s.Reconciliation("new").Build()),
			wantAllowed: editors,
		},
		"editors create a refinement": {
			request:     createRequest(t, s.Refinement("more", "asks", "summarize").Build()),
			wantAllowed: editors,
		},
		"editors create a schedule": {
			request:     createRequest(t, s.Schedule("@daily", s.Reconciliation("daily").Build())),
			wantAllowed: editors,
		},
		"editors delete a Delegation": {
			request:     deleteRequest(t, s.Delegation("asks").Build()),
			wantAllowed: editors,
		},
		"an administrator deletes a receipt": {
			request:     deleteRequest(t, s.Receipt("used", "m-70")),
			wantAllowed: []string{"adam"},
		},
		"nobody grants the approver role": {
			request: createRequest(t, roleBinding(s, "mallory", "delegation-operator-approver")),
		},
		"editors cancel a Delegation": {
			request: updateRequest(t, s, "asks", func(d *v1alpha1.Delegation) {
				d.Spec.Cancel = true
			}),
			wantAllowed: editors,
		},
		"an administrator creates a RemoteAgent": {
			request:     createRequest(t, s.RemoteAgent("https://other.example.com").Named("other").Build()),
			wantAllowed: []string{"adam"},
		},
		"nobody creates a Delegation in another namespace": {
			request: func(c client.Client) error {
				d := s.Reconciliation("new").Build()
				d.Namespace = corev1.NamespaceDefault
				return tryCreate(t, c, d)
			},
		},
	}
}

func permissionsToReply(t *testing.T, s *harness.Space) map[string]permission {
	return map[string]permission{
		"approvers reply": {
			request: func(c client.Client) error {
				return compose.Create(t.Context(), client.NewDryRunClient(c), s.ReplyTo("answer", "asks", harness.AnyDigest, "approve").Build())
			},
			wantAllowed: []string{"anna", "arno"},
		},
		"an approving editor resends a reply": {
			request: func(c client.Client) error {
				author, err := compose.CurrentUser(t.Context(), c)
				if err != nil {
					return err
				}

				d := s.Get("waiting")
				d.Spec.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionResend, Attempt: 1, Author: author}
				return c.Update(t.Context(), d, client.DryRunAll)
			},
			wantAllowed: []string{"arno"},
		},
		"an approving editor resumes a suspended reply": {
			request: updateRequest(t, s, "waiting", func(d *v1alpha1.Delegation) {
				d.Spec.Suspend = false
			}),
			wantAllowed: []string{"arno"},
		},
		"editors label a reply": {
			request: updateRequest(t, s, "waiting", func(d *v1alpha1.Delegation) {
				d.Labels = map[string]string{"seen": "yes"}
			}),
			wantAllowed: editors,
		},
	}
}

func permissionsOnOperatorState(t *testing.T, s *harness.Space) map[string]permission {
	return map[string]permission{
		"nobody creates a receipt": {
			request: createRequest(t, s.Receipt("new", "m-71")),
		},
		"nobody forges a reply's journal": {
			request: updateRequest(t, s, "waiting", func(d *v1alpha1.Delegation) {
				d.Annotations = map[string]string{v1alpha1.JournalAnnotation: "forged"}
			}),
		},
		"nobody forges a reply's finalizer": {
			request: updateRequest(t, s, "waiting", func(d *v1alpha1.Delegation) {
				d.Finalizers = append(d.Finalizers, v1alpha1.DeliveryFinalizer)
			}),
		},
		"nobody changes a receipt": {
			request: func(c client.Client) error {
				return tryPatch(t, c, s.Receipt("used", "m-70"), `{"spec":{"taskId":"t-forged"}}`)
			},
		},
		"nobody writes a Delegation's status": {
			request: func(c client.Client) error {
				d := s.Get("asks")
				d.Status.TaskID = "t-forged"
				return c.Status().Update(t.Context(), d, client.DryRunAll)
			},
		},
		"nobody writes a RemoteAgent's status": {
			request: func(c client.Client) error {
				agent := &v1alpha1.RemoteAgent{}
				if err := s.Client.Get(t.Context(), client.ObjectKey{Namespace: s.Namespace, Name: harness.AgentName}, agent); err != nil {
					return err
				}
				return c.Status().Update(t.Context(), agent, client.DryRunAll)
			},
		},
	}
}

// An editor can't bypass the approver role with a forged journal that names the asking task.
func TestEditorCannotReplyWithAForgedJournal(t *testing.T) {
	s := newSpaceWithUsers(t)
	agent := harness.StartAgent(t)
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Named("asking").Build(), s.Question("q").Agent("asking").MessageID("m-71").Build())
	job := s.AwaitPhase("q", v1alpha1.PhaseInputRequired)

	forged := s.Reply("forged", "q", "approve by Edda").Agent("asking").MessageID("m-forged").ContextID(job.Status.ContextID).Build()
	forged.Spec.Continues = nil
	harness.ForgeJournal(forged, harness.Journal{Task: job.Status.TaskID})

	err := as(t, s, "edda").Create(t.Context(), forged.DeepCopy())
	if !isPolicyRefusal(err) {
		t.Fatalf("got %s; want a refusal by the author policy", verdict(err))
	}

	s.Create(forged) // as if there were no author policy
	s.AwaitReason("forged", v1alpha1.ReasonJournalInvalid, "never writes this")

	honest := s.Reply("answer", "q", "approve").Agent("asking").MessageID("m-72").With(by("anna")).Build()
	if err := as(t, s, "anna").Create(t.Context(), honest); err != nil {
		t.Fatal(err)
	}
	s.AwaitPhase("q", v1alpha1.PhaseCompleted)

	got := agent.TaskMessages(job.Status.TaskID)
	if !slices.Contains(got, "m-72") || slices.Contains(got, "m-forged") {
		t.Errorf("the task has the messages %v; want m-72, and not m-forged", got)
	}
}

// The refusal names the user and the command that grants the role. After the command, the editor can reply.
func TestApproverPolicyNamesTheRemedy(t *testing.T) {
	s := newSpaceWithUsers(t)
	edda := as(t, s, "edda")
	reply := s.ReplyTo("answer", "asks", harness.AnyDigest, "approve").With(by("edda")).Build()

	err := edda.Create(t.Context(), reply.DeepCopy())

	if !isPolicyRefusal(err) {
		t.Fatalf("got %s; want a refusal by the policy", verdict(err))
	}
	assert.Contains(t, "the refusal", err.Error(), "edda")
	_, command, found := strings.Cut(err.Error(), "kubectl ")
	if !found {
		t.Fatalf("the refusal names no command: %v", err)
	}

	s.Shell("kubectl " + command)

	harness.Eventually(t, harness.Patience, "the editor to be an approver", func(context.Context) (bool, string) {
		err := tryCreate(t, edda, reply)
		return err == nil, verdict(err)
	})
}

// aggregate fills an aggregated ClusterRole, because no kube-controller-manager runs.
func aggregate(t *testing.T, s *harness.Space, into string) {
	t.Helper()

	parts := &rbacv1.ClusterRoleList{}
	if err := s.Client.List(t.Context(), parts, client.MatchingLabels{"rbac.authorization.k8s.io/aggregate-to-" + into: "true"}); err != nil {
		t.Fatal(err)
	}

	role := &rbacv1.ClusterRole{}
	if err := s.Client.Get(t.Context(), client.ObjectKey{Name: into}, role); err != nil {
		t.Fatal(err)
	}

	role.Rules = nil
	for _, part := range parts.Items {
		role.Rules = append(role.Rules, part.Rules...)
	}
	if err := s.Client.Update(t.Context(), role); err != nil {
		t.Fatal(err)
	}
}

// newSpaceWithUsers creates a namespace with the bindings of roleOfUser, and enforces config/policy.
func newSpaceWithUsers(t *testing.T) *harness.Space {
	t.Helper()

	s := cluster.Space(t)
	for _, role := range []string{"view", "edit", "admin"} {
		aggregate(t, s, role)
	}
	for user, role := range roleOfUser {
		bind(t, s, user, role)
	}
	bind(t, s, "arno", "delegation-operator-approver")
	s.EnforceApproverPolicy()

	s.Create(
		s.RemoteAgent("https://finance.example.com").Build(),
		s.Reconciliation("asks").Build(),
		s.ReplyTo("waiting", "asks", harness.AnyDigest, "approve").Suspended().Build(),
		s.Receipt("used", "m-70"),
	)

	awaitRight(t, s, "arno", "approve", "delegations")
	return s
}

func checkPermissions(t *testing.T, s *harness.Space, permissions map[string]permission) {
	t.Helper()

	for name, tt := range permissions {
		for user, role := range roleOfUser {
			t.Run(name+"/as "+user+" with role "+role, func(t *testing.T) {
				err := tt.request(as(t, s, user))

				if slices.Contains(tt.wantAllowed, user) {
					allowed(err).check(t)
				} else if !apierrors.IsForbidden(err) {
					t.Errorf("got %s; want Forbidden", verdict(err))
				}
			})
		}
	}
}

func listRequest(t *testing.T, s *harness.Space, objects client.ObjectList) func(client.Client) error {
	return func(c client.Client) error { return c.List(t.Context(), objects, client.InNamespace(s.Namespace)) }
}

func createRequest(t *testing.T, o client.Object) func(client.Client) error {
	return func(c client.Client) error { return tryCreate(t, c, o) }
}

func deleteRequest(t *testing.T, o client.Object) func(client.Client) error {
	return func(c client.Client) error { return c.Delete(t.Context(), o, client.DryRunAll) }
}

func updateRequest(t *testing.T, s *harness.Space, name string, edit func(*v1alpha1.Delegation)) func(client.Client) error {
	return func(c client.Client) error {
		d := s.Get(name)
		edit(d)
		return c.Update(t.Context(), d, client.DryRunAll)
	}
}
