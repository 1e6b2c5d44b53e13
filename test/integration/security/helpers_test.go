// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package security

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

const (
	managerUser = "system:serviceaccount:" + harness.OperatorNamespace + ":delegation-operator-controller-manager"
	trustedRole = "delegation-operator-trusted"
)

// as returns a client that impersonates a user, with the default groups.
func as(t *testing.T, s *harness.Space, user string) client.Client {
	t.Helper()

	return newClient(t, s, asConfig(user))
}

func asConfig(user string) *rest.Config {
	groups := []string{"system:authenticated"}
	if account, ok := strings.CutPrefix(user, "system:serviceaccount:"); ok {
		namespace, _, _ := strings.Cut(account, ":")
		groups = append(groups, "system:serviceaccounts", "system:serviceaccounts:"+namespace)
	}

	config := rest.CopyConfig(admin)
	config.Impersonate = rest.ImpersonationConfig{UserName: user, Groups: groups}
	return config
}

func newClient(t *testing.T, s *harness.Space, config *rest.Config) client.Client {
	t.Helper()

	c, err := client.New(config, client.Options{Scheme: s.Client.Scheme()})
	if err != nil {
		t.Fatalf("creating a client: %v", err)
	}
	return c
}

// newUser gives a user the operator's roles, such as edit, in the namespace. It returns the user's client when they
// are in force.
func newUser(t *testing.T, s *harness.Space, user string, roles ...string) client.Client {
	t.Helper()

	verbOfRole := map[string]string{"view": "list", "edit": "patch", "approver": "approve"}
	for _, role := range roles {
		bind(t, s, user, "delegation-operator-"+role)
		awaitRight(t, s, user, verbOfRole[role], "delegations")
	}

	return as(t, s, user)
}

// bind gives a user a ClusterRole in the namespace.
func bind(t *testing.T, s *harness.Space, user, role string) {
	t.Helper()

	if err := s.Client.Create(t.Context(), roleBinding(s, user, role)); err != nil {
		t.Fatalf("binding %s to %s: %v", role, user, err)
	}
}

func roleBinding(s *harness.Space, user, role string) *rbacv1.RoleBinding {
	return &rbacv1.RoleBinding{
		ObjectMeta: metav1.ObjectMeta{Namespace: s.Namespace, Name: strings.ReplaceAll(user, ":", "-") + "-" + role},
		RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: role},
		Subjects:   []rbacv1.Subject{{APIGroup: rbacv1.GroupName, Kind: rbacv1.UserKind, Name: user}},
	}
}

// bindEverywhere gives a user a ClusterRole with the trust verb in the whole cluster, until the test ends.
func bindEverywhere(t *testing.T, s *harness.Space, user, role string) {
	t.Helper()

	binding := &rbacv1.ClusterRoleBinding{
		ObjectMeta: metav1.ObjectMeta{GenerateName: "test-"},
		RoleRef:    rbacv1.RoleRef{Kind: "ClusterRole", Name: role},
		Subjects:   []rbacv1.Subject{{Kind: rbacv1.UserKind, Name: user}},
	}
	s.Create(binding)
	t.Cleanup(func() { _ = s.Client.Delete(context.WithoutCancel(t.Context()), binding) })

	awaitRight(t, s, user, "trust", "delegations", "--all-namespaces")
}

// grantManager binds one of the chart's optional roles, such as secret-reader, to the manager in the namespace.
func grantManager(s *harness.Space, role string) {
	s.Kubectl("create", "rolebinding", role, "--clusterrole=delegation-operator-"+role+"-role", "--user="+managerUser)
}

// awaitRight waits until a user has a right, given as the arguments of kubectl auth can-i.
func awaitRight(t *testing.T, s *harness.Space, user string, right ...string) {
	t.Helper()

	args := append([]string{"auth", "can-i", "--as=" + user}, right...)
	harness.Eventually(t, harness.Patience, fmt.Sprintf("%s to have the right %q", user, right), func(context.Context) (bool, string) {
		out, err := s.TryKubectl(args...)
		return err == nil, out
	})
}

// outcome is the result of a request, and what it should be.
type outcome struct {
	err error
	// wantRefusal is a part of the error; empty if the request is to be accepted.
	wantRefusal string
}

// allowed expects a request to have succeeded.
func allowed(err error) outcome { return outcome{err: err} }

// refused expects a request to have failed with an error that contains the text.
func refused(err error, text string) outcome { return outcome{err: err, wantRefusal: text} }

func (o outcome) check(t *testing.T) {
	t.Helper()

	if o.wantRefusal == "" {
		if o.err != nil {
			t.Errorf("got %.1000v; want the request to be allowed", o.err)
		}
		return
	}

	if o.err == nil || !strings.Contains(o.err.Error(), o.wantRefusal) {
		t.Errorf("got %.1000s; want a refusal with %q", verdict(o.err), o.wantRefusal)
	}
}

// checkOutcomes checks each outcome in a subtest.
func checkOutcomes(t *testing.T, outcomes map[string]outcome) {
	t.Helper()

	for name, o := range outcomes {
		t.Run(name, o.check)
	}
}

func verdict(err error) string {
	if err == nil {
		return "allowed"
	}
	return err.Error()
}

// isPolicyRefusal reports whether a policy refused a request, and not RBAC: only a policy's refusal has causes.
func isPolicyRefusal(err error) bool {
	var status apierrors.APIStatus
	if !errors.As(err, &status) || !apierrors.IsForbidden(err) {
		return false
	}

	details := status.Status().Details
	return details != nil && len(details.Causes) > 0
}

// tryCreate creates a copy of an object in a dry run.
func tryCreate(t *testing.T, c client.Client, o client.Object) error {
	return c.Create(t.Context(), o.DeepCopyObject().(client.Object), client.DryRunAll)
}

// tryPatch applies a merge patch to a copy of an object in a dry run.
func tryPatch(t *testing.T, c client.Client, o client.Object, patch string) error {
	return c.Patch(t.Context(), o.DeepCopyObject().(client.Object), mergePatch(patch), client.DryRunAll)
}

func mergePatch(text string) client.Patch { return client.RawPatch(types.MergePatchType, []byte(text)) }

// by sets a Delegation's author.
func by(author string) func(*v1alpha1.DelegationSpec) {
	return func(spec *v1alpha1.DelegationSpec) { spec.Author = author }
}

func toJSON(t *testing.T, value any) string {
	t.Helper()

	text, err := json.Marshal(value)
	if err != nil {
		t.Fatalf("encoding %T: %v", value, err)
	}
	return string(text)
}

func readFile(t *testing.T, path string) string {
	t.Helper()

	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// writeTempFile writes a file into a temporary directory, and returns its path.
func writeTempFile(t *testing.T, name, text string) string {
	t.Helper()

	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}
