// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package security

import (
	"context"
	"strings"
	"testing"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// account is a user, and the group that it has besides the default ones.
type account struct {
	user  string
	group string
	// trusted is true if the account has the trust verb in the whole cluster.
	trusted bool
}

const everyone = "everyone"

// annasObjects are the stored objects that the accounts try to change.
type annasObjects struct {
	job              *v1alpha1.Delegation
	retried          *v1alpha1.Delegation
	resolved         *v1alpha1.Delegation
	signedSchedule   *v1alpha1.DelegationSchedule
	unsignedSchedule *v1alpha1.DelegationSchedule
}

type authoredWrite struct {
	write func(client.Client) error
	// by is the untrusted account that may make the write, or everyone. If it is empty, only trusted accounts may.
	by string
}

// Each account tries each write. RBAC allows all of them, so only the author policy can refuse. It exempts
// trusted users. The others have the trust verb too, but only in the namespace.
func TestAuthorIsTheRequestingUser(t *testing.T) {
	s := cluster.Space(t)
	accounts := map[string]account{
		"anna":      {user: "anna", group: "people"},
		"ben":       {user: "ben", group: "people"},
		"lookalike": {user: "system:serviceaccount:" + s.Namespace + ":delegation-operator-controller-manager", group: "system:serviceaccounts"},
		"admin":     {user: "root", group: "system:masters", trusted: true},
		"gitops":    {user: "system:serviceaccount:argocd:argocd-application-controller", group: "system:masters", trusted: true},
		"restorer":  {user: "rita", group: "people", trusted: true},
		"manager":   {user: managerUser, group: "system:serviceaccounts", trusted: true},
	}
	clients := map[string]client.Client{}
	for name, account := range accounts {
		config := asConfig(account.user)
		config.Impersonate.Groups = append(config.Impersonate.Groups, account.group)
		clients[name] = newClient(t, s, config)
	}

	s.Kubectl("create", "role", "all", "--verb=*", "--resource=delegations,delegationschedules")
	s.Kubectl("create", "rolebinding", "all", "--role=all", "--group=system:authenticated")
	bindEverywhere(t, s, "rita", trustedRole)

	work := s.Reconciliation("new").With(by("anna")).Build()
	harness.Eventually(t, harness.Patience, "the role and the policy to be in force", func(context.Context) (bool, string) {
		if err := tryCreate(t, clients["restorer"], work); err != nil {
			return false, verdict(err)
		}
		err := tryCreate(t, clients["ben"], work)
		return isPolicyRefusal(err), verdict(err)
	})

	writes := authoredWrites(t, s, createAsAnna(t, s))
	for name, tt := range writes {
		for accountName, account := range accounts {
			t.Run(name+"/as "+accountName, func(t *testing.T) {
				err := tt.write(clients[accountName])

				if account.trusted || tt.by == everyone || tt.by == accountName {
					allowed(err).check(t)
					return
				}
				if !isPolicyRefusal(err) {
					t.Fatalf("got %s; want a refusal by the policy", verdict(err))
				}
				assert.Contains(t, "the refusal", err.Error(), `set it to "`+account.user+`"`)
			})
		}
	}
}

func createAsAnna(t *testing.T, s *harness.Space) annasObjects {
	t.Helper()

	job := s.Reconciliation("stored").With(by("anna")).Build()
	objects := annasObjects{
		job:              job,
		retried:          s.Reconciliation("retried").With(retriedByAnna).Build(),
		resolved:         s.Reconciliation("resolved").With(resolvedByAnna).Build(),
		signedSchedule:   s.Schedule("@daily", job),
		unsignedSchedule: s.Schedule("@daily", s.Reconciliation("unsigned").Build()),
	}

	anna := as(t, s, "anna")
	for _, o := range []client.Object{job, objects.retried, objects.resolved, objects.signedSchedule, objects.unsignedSchedule} {
		if err := anna.Create(t.Context(), o); err != nil {
			t.Fatal(err)
		}
	}

	addMetadata := mergePatch(`{"spec":{"template":{"spec":{"message":{"metadata":{"month":9}}}}}}`)
	if err := anna.Patch(t.Context(), objects.signedSchedule.DeepCopy(), addMetadata); err != nil {
		t.Fatal(err)
	}
	return objects
}

func authoredWrites(t *testing.T, s *harness.Space, stored annasObjects) map[string]authoredWrite {
	create := func(o client.Object) func(client.Client) error {
		return func(c client.Client) error { return tryCreate(t, c, o) }
	}
	patch := func(o client.Object, spec string) func(client.Client) error {
		return func(c client.Client) error { return tryPatch(t, c, o, `{"spec":`+spec+`}`) }
	}
	patchTemplate := func(template string) func(client.Client) error {
		return patch(stored.signedSchedule, `{"template":`+template+`}`)
	}

	return map[string]authoredWrite{
		"everyone creates work without an author": {write: create(s.Reconciliation("new").Build()), by: everyone},
		"only anna creates work in her name":      {write: create(s.Reconciliation("new").With(by("anna")).Build()), by: "anna"},
		"everyone cancels anna's work":            {write: patch(stored.job, `{"cancel":true}`), by: everyone},
		"only ben cancels in his name":            {write: patch(stored.job, `{"cancel":true,"canceledBy":"ben"}`), by: "ben"},
		"only anna creates a reply in her name": {
			write: create(s.ReplyTo("reply", "stored", harness.AnyDigest, "approve").With(by("anna")).Build()),
			by:    "anna",
		},

		"a retry request needs an author": {write: patch(stored.job, `{"retryRequest":{"number":1,"messageId":"m-1"}}`)},
		"only ben requests a retry in his name": {
			write: patch(stored.job, `{"retryRequest":{"number":1,"messageId":"m-1","author":"ben"}}`),
			by:    "ben",
		},
		"only anna creates work with her retry request": {write: create(s.Reconciliation("new").With(retriedByAnna).Build()), by: "anna"},
		"everyone cancels work with a retry request":    {write: patch(stored.retried, `{"cancel":true}`), by: everyone},
		"only anna raises her retry request's number":   {write: patch(stored.retried, `{"retryRequest":{"number":2}}`), by: "anna"},
		"only anna adds force to her retry request":     {write: patch(stored.retried, `{"retryRequest":{"force":true}}`), by: "anna"},
		"only ben puts his name on a retry request":     {write: patch(stored.retried, `{"retryRequest":{"author":"ben"}}`), by: "ben"},

		"a resolution needs an author":            {write: patch(stored.job, `{"resolution":{"action":"Abandon","attempt":1}}`)},
		"a resolution keeps its author":           {write: patch(stored.resolved, `{"resolution":{"author":null}}`)},
		"everyone removes a resolution":           {write: patch(stored.resolved, `{"resolution":null}`), by: everyone},
		"everyone cancels work with a resolution": {write: patch(stored.resolved, `{"cancel":true}`), by: everyone},
		"only anna changes her resolution":        {write: patch(stored.resolved, `{"resolution":{"action":"Resend"}}`), by: "anna"},
		"only ben resolves in his name": {
			write: patch(stored.job, `{"resolution":{"action":"Abandon","attempt":1,"author":"ben"}}`),
			by:    "ben",
		},

		"everyone creates an unsigned schedule":      {write: create(s.Schedule("@daily", s.Reconciliation("new").Build())), by: everyone},
		"everyone suspends anna's schedule":          {write: patch(stored.signedSchedule, `{"suspend":true}`), by: everyone},
		"only anna changes her schedule's time":      {write: patch(stored.signedSchedule, `{"schedule":"* * * * *"}`), by: "anna"},
		"only anna adds a time zone to her schedule": {write: patch(stored.signedSchedule, `{"timeZone":"Asia/Tokyo"}`), by: "anna"},
		"everyone changes an unsigned schedule":      {write: patch(stored.unsignedSchedule, `{"schedule":"* * * * *"}`), by: everyone},
		"only anna creates a schedule in her name": {
			write: create(s.Schedule("@daily", s.Reconciliation("new").With(by("anna")).Build())),
			by:    "anna",
		},

		"only anna changes her template's text":     {write: patchTemplate(`{"spec":{"message":{"parts":[{"text":"Pay"}]}}}`), by: "anna"},
		"only anna changes her template's metadata": {write: patchTemplate(`{"spec":{"message":{"metadata":{"month":10}}}}`), by: "anna"},
		"only anna changes her template's labels":   {write: patchTemplate(`{"metadata":{"labels":{"a":"b"}}}`), by: "anna"},
		"only ben puts his name on a template":      {write: patchTemplate(`{"spec":{"author":"ben"}}`), by: "ben"},
		"everyone removes a template's author":      {write: patchTemplate(`{"spec":{"author":null}}`), by: everyone},
		"only anna signs a template with her name": {
			write: patch(stored.unsignedSchedule, `{"template":{"spec":{"author":"anna"}}}`),
			by:    "anna",
		},
	}
}

func retriedByAnna(spec *v1alpha1.DelegationSpec) {
	spec.RetryRequest = &v1alpha1.RetryRequest{Number: 1, MessageID: "m-1", Author: "anna"}
}

func resolvedByAnna(spec *v1alpha1.DelegationSpec) {
	spec.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionAbandon, Attempt: 1, Author: "anna"}
}

func TestCancellationKeepsItsAuthor(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.Kubectl("create", "role", "all", "--verb=create,get,patch", "--resource=delegations")
	s.Kubectl("create", "rolebinding", "all", "--role=all", "--group=system:authenticated")

	running := s.Reconciliation("running").Build()
	canceled := s.Reconciliation("canceled").Build()
	canceled.Spec.Cancel = true
	canceled.Spec.CanceledBy = "anna"
	s.Create(running, canceled)

	ben := as(t, s, "ben")
	for patch, job := range map[string]client.Object{
		`{"spec":{"canceledBy":"ben"}}`:               running,
		`{"spec":{"cancel":true,"canceledBy":"ben"}}`: canceled,
		`{"spec":{"canceledBy":null}}`:                canceled,
	} {
		harness.Eventually(t, harness.Patience, "the refusal of "+patch, func(context.Context) (bool, string) {
			err := tryPatch(t, ben, job, patch)
			return isPolicyRefusal(err) && strings.Contains(err.Error(), "only once"), verdict(err)
		})
	}
}
