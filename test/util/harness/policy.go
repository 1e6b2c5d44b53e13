// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package harness

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// approverLabel marks the namespaces in which the approver policy applies.
const approverLabel = "example.com/approver-policy"

// installApproverPolicy applies a copy of config/policy for the namespaces with approverLabel. It must run before the
// tests do: kube-apiserver may crash if it compiles a policy while it evaluates another (Kubernetes issue 135757).
func (s *Space) installApproverPolicy() {
	s.t.Helper()
	text, err := os.ReadFile(filepath.Join(Root(s.t), "config", "policy", "continuations.yaml"))
	must(s.t, err)
	manifests := strings.ReplaceAll(string(text), ": approvers.", ": labeled.approvers.") + // the binding is last
		"  matchResources: {namespaceSelector: {matchLabels: {" + approverLabel + ": enforced}}}\n"

	path := filepath.Join(s.t.TempDir(), "policy.yaml")
	must(s.t, os.WriteFile(path, []byte(manifests), 0o600))
	s.Kubectl("apply", "-f", `"`+path+`"`) // the path has the test's name, and -f splits at unquoted commas
}

// EnforceApproverPolicy turns the approver policy on for this namespace only, since other tests share the cluster. It
// returns when that policy and the author policy are in force.
func (s *Space) EnforceApproverPolicy() {
	s.t.Helper()
	s.Kubectl("label", "--overwrite", "namespace", s.Namespace, approverLabel+"=enforced")
	s.AwaitApproverPolicy()
	s.AwaitAuthorPolicy()
}

// AwaitApproverPolicy waits until the approver policy is in force.
func (s *Space) AwaitApproverPolicy() {
	s.t.Helper()
	s.AwaitRefusal(s.newEditor(), s.ReplyTo("probe", "job", AnyDigest, "approve").Build(), "approve verb")
}

// AwaitAuthorPolicy waits until the author policy is in force.
func (s *Space) AwaitAuthorPolicy() {
	s.t.Helper()
	probe := s.Delegation("probe").Build()
	probe.Spec.Author = "somebody-else"
	s.AwaitRefusal(s.newEditor(), probe, "spec.author has to be")
}

// newEditor returns the client of an editor of all namespaces. The policies exempt the administrator.
func (s *Space) newEditor() client.Client {
	s.t.Helper()
	const user = "policy-probe"
	must(s.t, client.IgnoreAlreadyExists(s.admin.Create(s.t.Context(), &rbacv1.ClusterRoleBinding{
		ObjectMeta: metav1.ObjectMeta{Name: user},
		RoleRef:    rbacv1.RoleRef{Kind: "ClusterRole", Name: "delegation-operator-edit"},
		Subjects:   []rbacv1.Subject{{Kind: rbacv1.UserKind, Name: user}},
	})))

	config := rest.CopyConfig(s.config)
	config.Impersonate.UserName = user
	c, err := client.New(config, client.Options{Scheme: Scheme})
	must(s.t, err)
	return c
}

// AwaitRefusal waits until the creation of an object is refused with a message. A policy comes into force a moment
// after it was created.
func (s *Space) AwaitRefusal(c client.Client, o client.Object, message string) {
	s.t.Helper()
	Eventually(s.t, Patience, "a policy to say: "+message, func(ctx context.Context) (bool, string) {
		got := fmt.Sprint(c.Create(ctx, o.DeepCopyObject().(client.Object), client.DryRunAll))
		return strings.Contains(got, message), got
	})
}
