// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package security

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	authorizationv1 "k8s.io/api/authorization/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

var update = flag.Bool("update", false, "write the table of testdata/rights.md from what the API server says")

const rightsBegin, rightsEnd = "<!-- begin: written by TestRights -->\n", "<!-- end -->\n"

// installation is a way to install the operator.
type installation struct {
	path, prefix string
	// granted is a namespace in which the manager has extra permissions.
	granted string
	// title and grantedTitle are what testdata/rights.md calls the installation and that namespace.
	title, grantedTitle string
}

// What the manager may do is what testdata/rights.md says: it prints kubectl auth can-i --list of its ServiceAccount, as the API
// server answers it, and any other right fails.
func TestRights(t *testing.T) {
	s := cluster.Space(t)
	for _, role := range []string{"secret-reader-role", "serviceaccount-token-role"} {
		s.Kubectl("create", "rolebinding", role, "--clusterrole=granting-operator-"+role,
			"--serviceaccount=granting-operator-system:granting-operator-controller-manager")
	}
	var doc strings.Builder
	for _, i := range []installation{
		{"config/default", "granting", s.Namespace, "With the default values", "in a namespace whose admin granted it"},
		{"test/util/harness/install", "open", "default", "With `credentials.secrets=All,push.enabled=true`", "in a namespace"},
		{"test/integration/security/testdata/namespaced", "single", "books", "With `namespaces={books},credentials.secrets=All`", "in `books`"},
	} {
		install(t, s, i.path, i.prefix)
		doc.WriteString(describe(t, s, i))
	}
	compare(t, doc.String())
}

// describe is the section of an installation.
func describe(t *testing.T, s *harness.Space, i installation) string {
	t.Helper()
	account := "system:serviceaccount:" + i.prefix + "-operator-system:" + i.prefix + "-operator-controller-manager"
	manager := as(t, s, account)
	anybody := as(t, s, "system:serviceaccount:default:stranger")
	anywhere := rules(t, manager, "kube-public", rules(t, anybody, "kube-public", nil))
	var out strings.Builder
	fmt.Fprintf(&out, "%s:\n\n| where | resource | verbs |\n|---|---|---|\n", i.title)
	for _, place := range []struct{ title, namespace string }{
		{"in its own namespace", i.prefix + "-operator-system"}, {i.grantedTitle, i.granted},
	} {
		for _, r := range rules(t, manager, place.namespace, append(slices.Clone(anywhere), rules(t, anybody, place.namespace, nil)...)) {
			fmt.Fprintf(&out, "| %s | %s |\n", place.title, strings.ReplaceAll(r, i.prefix+"-operator-", "delegation-operator-"))
		}
	}
	for _, r := range anywhere {
		fmt.Fprintf(&out, "| in every namespace | %s |\n", r)
	}
	return out.String() + "\n"
}

// rules returns a client's permissions in a namespace as sorted rows, except the rows in without.
func rules(t *testing.T, c client.Client, namespace string, without []string) []string {
	t.Helper()
	review := &authorizationv1.SelfSubjectRulesReview{Spec: authorizationv1.SelfSubjectRulesReviewSpec{Namespace: namespace}}
	if err := c.Create(t.Context(), review); err != nil {
		t.Fatal(err)
	}
	if review.Status.Incomplete {
		t.Fatalf("the API server does not know all rights: %s", review.Status.EvaluationError)
	}
	var rows []string
	for _, r := range review.Status.ResourceRules {
		for _, group := range r.APIGroups {
			for _, resource := range r.Resources {
				gr := metav1.GroupResource{Group: group, Resource: resource}
				name := "`" + gr.String() + "`"
				if len(r.ResourceNames) > 0 {
					name += " named " + strings.Join(r.ResourceNames, ", ")
				}
				verbs := slices.Sorted(slices.Values(r.Verbs))
				rows = append(rows, name+" | "+strings.Join(verbs, ", "))
			}
		}
	}
	for _, r := range review.Status.NonResourceRules {
		rows = append(rows, "`"+strings.Join(r.NonResourceURLs, "`, `")+"` | "+strings.Join(r.Verbs, ", "))
	}
	slices.Sort(rows)
	rows = slices.Compact(rows)
	return slices.DeleteFunc(rows, func(row string) bool { return slices.Contains(without, row) })
}

// compare requires the documentation to have the tables.
func compare(t *testing.T, tables string) {
	t.Helper()
	path := filepath.Join("testdata", "rights.md")
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, found := strings.Cut(string(text), rightsBegin)
	written, after, ended := strings.Cut(rest, rightsEnd)
	switch {
	case !found || !ended:
		t.Fatalf("%s has no place for the tables", path)
	case *update:
		if err := os.WriteFile(path, []byte(before+rightsBegin+tables+rightsEnd+after), 0o600); err != nil {
			t.Fatal(err)
		}
	case written != tables:
		t.Errorf("the manager's rights are not what testdata/rights.md says. If they are to be so, write them with -update. Seen:\n%s", tables)
	}
}

// By default the manager has no permission that bypasses RBAC. It may create Delegations for schedules: their authors
// may create Delegations too, and a run is never a reply.
func TestManagerCannotEscalatePrivileges(t *testing.T) {
	s := cluster.Space(t)
	install(t, s, "config/default", "plain")
	manager := as(t, s, "system:serviceaccount:plain-operator-system:plain-operator-controller-manager")
	for _, c := range []struct{ verb, group, resource, subresource string }{
		{"get", "", "secrets", ""},
		{"list", "", "secrets", ""},
		{"watch", "", "secrets", ""},
		{"create", "", "secrets", ""},
		{"create", "", "serviceaccounts", "token"},
		{"impersonate", "", "serviceaccounts", ""},
		{"create", "", "pods", ""},
		{"create", "", "pods", "exec"},
		{"get", "", "nodes", "proxy"},
		{"create", "rbac.authorization.k8s.io", "rolebindings", ""},
		{"bind", "rbac.authorization.k8s.io", "clusterroles", ""},
		{"escalate", "rbac.authorization.k8s.io", "roles", ""},
		{"update", "", "namespaces", ""},
		{"create", "a2a.delegation.dev", "remoteagents", ""},
		{"create", "a2a.delegation.dev", "delegationschedules", ""},
		{"update", "a2a.delegation.dev", "delegationschedules", ""},
		{"delete", "a2a.delegation.dev", "remoteagents", ""},
		{"update", "apiextensions.k8s.io", "customresourcedefinitions", ""},
		{"update", "admissionregistration.k8s.io", "validatingadmissionpolicies", ""},
	} {
		for _, namespace := range []string{s.Namespace, "plain-operator-system", "kube-system", ""} {
			review := &authorizationv1.SelfSubjectAccessReview{Spec: authorizationv1.SelfSubjectAccessReviewSpec{
				ResourceAttributes: &authorizationv1.ResourceAttributes{
					Namespace: namespace, Verb: c.verb, Group: c.group, Resource: c.resource, Subresource: c.subresource,
				},
			}}
			if err := manager.Create(t.Context(), review); err != nil {
				t.Fatal(err)
			}
			if review.Status.Allowed {
				t.Errorf("the manager may %s %s/%s in namespace %q: %s", c.verb, c.resource, c.subresource, namespace, review.Status.Reason)
			}
		}
	}
}
