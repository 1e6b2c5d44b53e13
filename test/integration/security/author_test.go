// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package security

import (
	"context"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// Each account tries each write. RBAC allows all of them, so only the author policy can refuse. It exempts
// trusted users. The others have the verb trust too, but only in the namespace.
func TestAuthorIsTheRequestingUser(t *testing.T) {
	s := cluster.Space(t)
	accounts := map[string]struct{ user, group string }{
		"anna":      {"anna", "people"},
		"ben":       {"ben", "people"},
		"admin":     {"root", "system:masters"},
		"gitops":    {"system:serviceaccount:argocd:argocd-application-controller", "system:masters"},
		"restorer":  {"rita", "people"},
		"manager":   {"system:serviceaccount:" + harness.OperatorNamespace + ":delegation-operator-controller-manager", "system:serviceaccounts"},
		"lookalike": {"system:serviceaccount:" + s.Namespace + ":delegation-operator-controller-manager", "system:serviceaccounts"},
	}
	clients := map[string]client.Client{}
	for name, account := range accounts {
		config := asConfig(account.user)
		config.Impersonate.Groups = append(config.Impersonate.Groups, account.group)
		c, err := client.New(config, client.Options{Scheme: s.Client.Scheme(), DryRun: new(true)})
		if err != nil {
			t.Fatal(err)
		}
		clients[name] = c
	}
	s.Kubectl("create", "role", "all", "--verb=*", "--resource=delegations,delegationschedules")
	s.Kubectl("create", "rolebinding", "all", "--role=all", "--group=system:authenticated")

	bindEverywhere(t, s, "rita", trustedRole)

	byAnna := func(spec *v1alpha1.DelegationSpec) { spec.Author = "anna" }
	create := func(o client.Object) func(client.Client) error {
		return func(c client.Client) error { return c.Create(t.Context(), o.DeepCopyObject().(client.Object)) }
	}
	patch := func(o client.Object, spec string) func(client.Client) error {
		return func(c client.Client) error {
			return c.Patch(t.Context(), o.DeepCopyObject().(client.Object), client.RawPatch(types.MergePatchType, []byte(`{"spec":`+spec+`}`)))
		}
	}
	work := s.Reconciliation("new").With(byAnna).Build()
	harness.Eventually(t, harness.Patience, "the role and the policy to be in force", func(context.Context) (bool, string) {
		if err := create(work)(clients["restorer"]); err != nil {
			return false, verdict(err)
		}
		err := create(work)(clients["ben"])
		return byPolicy(err), verdict(err)
	})
	stored := s.Reconciliation("stored").With(byAnna).Build()
	signed, unsigned := s.Schedule("@daily", stored), s.Schedule("@daily", s.Reconciliation("unsigned").Build())
	retriedByAnna := func(spec *v1alpha1.DelegationSpec) {
		spec.RetryRequest = &v1alpha1.RetryRequest{Number: 1, MessageID: "m-1", Author: "anna"}
	}
	retried := s.Reconciliation("retried").With(retriedByAnna).Build()
	resolved := s.Reconciliation("resolved").With(func(spec *v1alpha1.DelegationSpec) {
		spec.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionAbandon, Attempt: 1, Author: "anna"}
	}).Build()
	anna := as(t, s, "anna")
	for _, o := range []client.Object{stored, retried, resolved, signed, unsigned} {
		if err := anna.Create(t.Context(), o); err != nil {
			t.Fatal(err)
		}
	}
	const month = `{"template":{"spec":{"message":{"metadata":{"month":9}}}}}`
	if err := patch(signed, month)(anna); err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct {
		name    string
		write   func(client.Client) error
		allowed string
	}{
		{"create work without an author", create(s.Reconciliation("new").Build()), "all"},
		{"create work by anna", create(work), "anna"},
		{"create a reply by anna", create(s.ReplyTo("reply", "stored", harness.AnyDigest, "approve").With(byAnna).Build()), "anna"},
		{"cancel work by anna", patch(stored, `{"cancel":true}`), "all"},
		{"request a retry without an author", patch(stored, `{"retryRequest":{"number":1,"messageId":"m-1"}}`), ""},
		{"request a retry by ben", patch(stored, `{"retryRequest":{"number":1,"messageId":"m-1","author":"ben"}}`), "ben"},
		{"create work with a retry request by anna", create(s.Reconciliation("new").With(retriedByAnna).Build()), "anna"},
		{"cancel work with a retry request by anna", patch(retried, `{"cancel":true}`), "all"},
		{"raise the number of a retry request by anna", patch(retried, `{"retryRequest":{"number":2}}`), "anna"},
		{"add force to a retry request by anna", patch(retried, `{"retryRequest":{"force":true}}`), "anna"},
		{"change the author of a retry request to ben", patch(retried, `{"retryRequest":{"author":"ben"}}`), "ben"},
		{"create a schedule without an author", create(s.Schedule("@daily", s.Reconciliation("new").Build())), "all"},
		{"create a schedule by anna", create(s.Schedule("@daily", work)), "anna"},
		{"suspend a schedule by anna", patch(signed, `{"suspend":true}`), "all"},
		{"change the time of a schedule by anna", patch(signed, `{"schedule":"* * * * *"}`), "anna"},
		{"add a time zone to a schedule by anna", patch(signed, `{"timeZone":"Asia/Tokyo"}`), "anna"},
		{"change the time of a schedule without an author", patch(unsigned, `{"schedule":"* * * * *"}`), "all"},
		{"resolve without an author", patch(stored, `{"resolution":{"action":"Abandon","attempt":1}}`), ""},
		{"remove the author of a resolution", patch(resolved, `{"resolution":{"author":null}}`), ""},
		{"remove a resolution", patch(resolved, `{"resolution":null}`), "all"},
		{"resolve by ben", patch(stored, `{"resolution":{"action":"Abandon","attempt":1,"author":"ben"}}`), "ben"},
		{"cancel work with a resolution by anna", patch(resolved, `{"cancel":true}`), "all"},
		{"change the action of a resolution by anna", patch(resolved, `{"resolution":{"action":"Resend"}}`), "anna"},
		{"change the text in a template by anna", patch(signed, `{"template":{"spec":{"message":{"parts":[{"text":"Pay"}]}}}}`), "anna"},
		{"change schemaless data in a template by anna", patch(signed, strings.Replace(month, "9", "10", 1)), "anna"},
		{"change the labels in a template by anna", patch(signed, `{"template":{"metadata":{"labels":{"a":"b"}}}}`), "anna"},
		{"change the author of a template to ben", patch(signed, `{"template":{"spec":{"author":"ben"}}}`), "ben"},
		{"add the author anna to a template", patch(unsigned, `{"template":{"spec":{"author":"anna"}}}`), "anna"},
		{"remove the author of a template", patch(signed, `{"template":{"spec":{"author":null}}}`), "all"},
	} {
		for name, account := range accounts {
			t.Run(c.name+"/as "+name, func(t *testing.T) {
				err := c.write(clients[name])
				if c.allowed == "all" || slices.Contains(strings.Fields(c.allowed+" admin gitops restorer manager"), name) {
					if err != nil {
						t.Error(err)
					}
				} else if remedy := `set it to "` + account.user + `"`; !byPolicy(err) || !strings.Contains(err.Error(), remedy) {
					t.Errorf("%s; want a refusal that says: %s", verdict(err), remedy)
				}
			})
		}
	}
}
