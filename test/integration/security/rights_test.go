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

	"github.com/google/go-cmp/cmp"
	authorizationv1 "k8s.io/api/authorization/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

var update = flag.Bool("update", false, "write the table of testdata/rights.md from what the API server says")

// installation is a way to install the operator.
type installation struct {
	path   string
	prefix string
	// title is what testdata/rights.md calls the installation.
	title string
	// granted is a namespace in which the manager has extra permissions.
	granted string
	// grantedTitle is what testdata/rights.md calls that namespace.
	grantedTitle string
}

const (
	rightsBegin = "<!-- begin: written by TestRights -->\n"
	rightsEnd   = "<!-- end -->\n"
)

// The manager has exactly the rights in testdata/rights.md, which lists them as kubectl auth can-i --list would.
func TestRights(t *testing.T) {
	s := cluster.Space(t)
	for _, role := range []string{"secret-reader-role", "serviceaccount-token-role"} {
		s.Kubectl("create", "rolebinding", role, "--clusterrole=granting-operator-"+role,
			"--serviceaccount=granting-operator-system:granting-operator-controller-manager")
	}
	installations := []installation{
		{
			path:         "config/default",
			prefix:       "granting",
			title:        "With the default values",
			granted:      s.Namespace,
			grantedTitle: "in a namespace whose admin granted it",
		},
		{
			path:         "test/util/harness/install",
			prefix:       "open",
			title:        "With `credentials.secrets=All,push.enabled=true`",
			granted:      "default",
			grantedTitle: "in a namespace",
		},
		{
			path:         "test/integration/security/testdata/namespaced",
			prefix:       "single",
			title:        "With `namespaces={books},credentials.secrets=All`",
			granted:      "books",
			grantedTitle: "in `books`",
		},
	}

	var tables strings.Builder
	for _, i := range installations {
		install(t, s, i.path, i.prefix)
		tables.WriteString(rightsTable(t, s, i))
	}

	checkGoldenRights(t, tables.String())
}

// By default the manager has no permission that bypasses RBAC. It may create Delegations for schedules: their authors
// may create Delegations too, and a run is never a reply.
func TestManagerCannotEscalatePrivileges(t *testing.T) {
	s := cluster.Space(t)
	install(t, s, "config/default", "plain")
	manager := as(t, s, "system:serviceaccount:plain-operator-system:plain-operator-controller-manager")

	forbidden := []authorizationv1.ResourceAttributes{
		{Verb: "get", Resource: "secrets"},
		{Verb: "list", Resource: "secrets"},
		{Verb: "watch", Resource: "secrets"},
		{Verb: "create", Resource: "secrets"},
		{Verb: "create", Resource: "serviceaccounts", Subresource: "token"},
		{Verb: "impersonate", Resource: "serviceaccounts"},
		{Verb: "create", Resource: "pods"},
		{Verb: "create", Resource: "pods", Subresource: "exec"},
		{Verb: "get", Resource: "nodes", Subresource: "proxy"},
		{Verb: "update", Resource: "namespaces"},
		{Verb: "create", Group: "rbac.authorization.k8s.io", Resource: "rolebindings"},
		{Verb: "bind", Group: "rbac.authorization.k8s.io", Resource: "clusterroles"},
		{Verb: "escalate", Group: "rbac.authorization.k8s.io", Resource: "roles"},
		{Verb: "create", Group: "a2a.delegation.dev", Resource: "remoteagents"},
		{Verb: "delete", Group: "a2a.delegation.dev", Resource: "remoteagents"},
		{Verb: "create", Group: "a2a.delegation.dev", Resource: "delegationschedules"},
		{Verb: "update", Group: "a2a.delegation.dev", Resource: "delegationschedules"},
		{Verb: "update", Group: "apiextensions.k8s.io", Resource: "customresourcedefinitions"},
		{Verb: "update", Group: "admissionregistration.k8s.io", Resource: "validatingadmissionpolicies"},
	}
	for _, action := range forbidden {
		t.Run("may not "+action.Verb+" "+action.Resource+" "+action.Subresource, func(t *testing.T) {
			for _, namespace := range []string{s.Namespace, "plain-operator-system", "kube-system", metav1.NamespaceAll} {
				action.Namespace = namespace
				review := &authorizationv1.SelfSubjectAccessReview{Spec: authorizationv1.SelfSubjectAccessReviewSpec{ResourceAttributes: &action}}

				if err := manager.Create(t.Context(), review); err != nil {
					t.Fatal(err)
				}

				if review.Status.Allowed {
					t.Errorf("the manager is allowed in namespace %q: %s", namespace, review.Status.Reason)
				}
			}
		})
	}
}

// install applies a kustomization of config under names of its own, so that several can be in one cluster. They share
// the role of trusted users, which an additional release only binds.
func install(t *testing.T, s *harness.Space, path, prefix string) {
	t.Helper()

	rename := strings.NewReplacer(trustedRole+"\n", trustedRole+"\n", "delegation-operator-", prefix+"-operator-")
	manifests := rename.Replace(s.Kubectl("kustomize", harness.Root(t)+"/"+path))

	s.Kubectl("apply", "--server-side", "--force-conflicts", "-f", writeTempFile(t, "manifests.yaml", manifests))
}

// rightsTable lists the rights that an installation's manager has beyond those of any ServiceAccount.
func rightsTable(t *testing.T, s *harness.Space, i installation) string {
	t.Helper()

	manager := as(t, s, "system:serviceaccount:"+i.prefix+"-operator-system:"+i.prefix+"-operator-controller-manager")
	anybody := as(t, s, "system:serviceaccount:default:stranger")
	anywhere := listRights(t, manager, "kube-public", listRights(t, anybody, "kube-public", nil))

	var table strings.Builder
	addRows := func(title, namespace string) {
		common := slices.Concat(anywhere, listRights(t, anybody, namespace, nil))
		for _, row := range listRights(t, manager, namespace, common) {
			fmt.Fprintf(&table, "| %s | %s |\n", title, strings.ReplaceAll(row, i.prefix+"-operator-", "delegation-operator-"))
		}
	}

	fmt.Fprintf(&table, "%s:\n\n| where | resource | verbs |\n|---|---|---|\n", i.title)
	addRows("in its own namespace", i.prefix+"-operator-system")
	addRows(i.grantedTitle, i.granted)
	for _, row := range anywhere {
		fmt.Fprintf(&table, "| in every namespace | %s |\n", row)
	}
	return table.String() + "\n"
}

// listRights returns a client's permissions in a namespace as sorted rows, except the rows in without.
func listRights(t *testing.T, c client.Client, namespace string, without []string) []string {
	t.Helper()

	review := &authorizationv1.SelfSubjectRulesReview{Spec: authorizationv1.SelfSubjectRulesReviewSpec{Namespace: namespace}}
	if err := c.Create(t.Context(), review); err != nil {
		t.Fatal(err)
	}
	if review.Status.Incomplete {
		t.Fatalf("the API server does not know all rights: %s", review.Status.EvaluationError)
	}

	var rows []string
	for _, rule := range review.Status.ResourceRules {
		verbs := strings.Join(slices.Sorted(slices.Values(rule.Verbs)), ", ")
		for _, group := range rule.APIGroups {
			for _, resource := range rule.Resources {
				groupResource := metav1.GroupResource{Group: group, Resource: resource}
				name := "`" + groupResource.String() + "`"
				if len(rule.ResourceNames) > 0 {
					name += " named " + strings.Join(rule.ResourceNames, ", ")
				}
				rows = append(rows, name+" | "+verbs)
			}
		}
	}
	for _, rule := range review.Status.NonResourceRules {
		rows = append(rows, "`"+strings.Join(rule.NonResourceURLs, "`, `")+"` | "+strings.Join(rule.Verbs, ", "))
	}

	slices.Sort(rows)
	return slices.DeleteFunc(slices.Compact(rows), func(row string) bool { return slices.Contains(without, row) })
}

// checkGoldenRights compares the tables with testdata/rights.md, or writes them there with -update.
func checkGoldenRights(t *testing.T, tables string) {
	t.Helper()

	path := filepath.Join("testdata", "rights.md")
	before, remainder, hasBegin := strings.Cut(readFile(t, path), rightsBegin)
	want, after, hasEnd := strings.Cut(remainder, rightsEnd)
	if !hasBegin || !hasEnd {
		t.Fatalf("%s has no place for the tables", path)
	}

	if *update {
		if err := os.WriteFile(path, []byte(before+rightsBegin+tables+rightsEnd+after), 0o600); err != nil {
			t.Fatal(err)
		}
		return
	}

	if diff := cmp.Diff(want, tables); diff != "" {
		t.Errorf("the manager's rights differ from %s; if that is intended, run with -update (-want +got):\n%s", path, diff)
	}
}
