// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package security

import (
	"context"
	"fmt"
	"testing"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

const trustedRole = "delegation-operator-trusted"

// bindEverywhere gives a user a ClusterRole with the verb trust in the whole cluster, until the test ends.
func bindEverywhere(t *testing.T, s *harness.Space, user, role string) {
	t.Helper()
	binding := &rbacv1.ClusterRoleBinding{
		ObjectMeta: metav1.ObjectMeta{GenerateName: "test-"},
		RoleRef:    rbacv1.RoleRef{Kind: "ClusterRole", Name: role},
		Subjects:   []rbacv1.Subject{{Kind: rbacv1.UserKind, Name: user}},
	}
	s.Create(binding)
	t.Cleanup(func() { _ = s.Client.Delete(context.WithoutCancel(t.Context()), binding) })
	harness.Eventually(t, harness.Patience, "the role to be in force", func(context.Context) (bool, string) {
		out, err := s.TryKubectl("auth", "can-i", "trust", "delegations", "--all-namespaces", "--as="+user)
		return err == nil, out
	})
}

// newNamespaceAdmin gives a user every right in the namespace, and returns the user's client.
func newNamespaceAdmin(t *testing.T, s *harness.Space, user string) client.Client {
	t.Helper()
	bind(t, s, user, "cluster-admin")
	awaitRight(t, s, user, "trust", "delegations")
	return as(t, s, user)
}

// With a taskId in a status or a journal, the manager would fetch the task of another namespace, and reply to it.
func TestAdministratorOfANamespaceIsNotTrusted(t *testing.T) {
	s := cluster.Space(t)
	mallory, manager := newNamespaceAdmin(t, s, "mallory"), as(t, s, managerUser)
	job, agent := s.Delegation("job").Build(), s.RemoteAgent("https://finance.example.com").Build()
	nightly := s.Schedule("@daily", job)
	s.Create(job, agent, nightly)
	writeStatus := func(c client.Client, o client.Object, status string) error {
		patch := client.RawPatch(types.MergePatchType, []byte(`{"status":`+status+`}`))
		return client.NewDryRunClient(c).Status().Patch(t.Context(), o.DeepCopyObject().(client.Object), patch)
	}
	const task, seen, refusal = `{"taskId":"t-of-another"}`, `{"observedGeneration":1}`, "only the operator writes a status"
	requireOutcomes(t, map[string]outcome{
		"a Delegation's status":  {writeStatus(mallory, job, task), refusal},
		"a RemoteAgent's status": {writeStatus(mallory, agent, seen), refusal},
		"a schedule's status":    {writeStatus(mallory, nightly, seen), refusal},
		"a journal": {
			tryCreate(t, mallory, harness.ForgeJournal(s.Delegation("new").Build(), harness.Journal{})),
			"only the operator writes",
		},
		"another author": {tryCreate(t, mallory, s.Delegation("new").With(by("anna")).Build()), "spec.author has to be"},

		"the manager, a Delegation's status":  {writeStatus(manager, job, task), ""},
		"the manager, a RemoteAgent's status": {writeStatus(manager, agent, seen), ""},
		"the manager, a schedule's status":    {writeStatus(manager, nightly, seen), ""},
	})
}

// A receipt decides which task a later job follows, and whether that job is sent at all.
func TestOnlyTrustedUsersWriteReceipts(t *testing.T) {
	const (
		refusal         = "only the operator writes a receipt"
		changeTask      = `{"spec":{"taskId":"t-of-another"}}`
		addFinalizer    = `{"metadata":{"finalizers":["example.com/keep"]}}`
		removeFinalizer = `{"metadata":{"finalizers":null}}`
	)

	s := cluster.Space(t)
	tenant := newNamespaceAdmin(t, s, "mallory")
	manager := as(t, s, managerUser)

	fresh := s.Receipt("fresh", "m-1")
	stored := s.Receipt("stored", "m-2")
	deleted := s.Receipt("deleted", "m-3")
	s.Create(stored, deleted)
	s.Kubectl("delete", "delegationreceipt", deleted.Name, "--cascade=foreground", "--wait=false")
	s.AwaitRefusal(tenant, fresh, refusal)

	requireOutcomes(t, map[string]outcome{
		"a tenant changes the task":                  {tryPatch(t, tenant, stored, changeTask), refusal},
		"a tenant adds a finalizer":                  {tryPatch(t, tenant, stored, addFinalizer), refusal},
		"a tenant changes a deleted receipt":         {tryPatch(t, tenant, deleted, changeTask), refusal},
		"an untrusted user completes a deletion":     {tryPatch(t, tenant, deleted, removeFinalizer), ""},
		"the manager creates a receipt":              {tryCreate(t, manager, fresh), ""},
		"the manager replaces a receipt":             {manager.Update(t.Context(), stored.DeepCopy(), client.DryRunAll), ""},
		"a cluster administrator restores a receipt": {tryCreate(t, s.Client, fresh), ""},
	})
}

// The backup has statuses, journals and other users' names.
func TestTrustedUsersRestoreABackup(t *testing.T) {
	t.Parallel()
	b := newBank(t, harness.Switches{}, func(*v1alpha1.RemoteAgentSpec) {})
	b.create(b.bob, b.payment("job", "bob"))
	b.create(b.anna, b.approval("reply", "job", "anna"))
	b.AwaitPhase("reply", v1alpha1.PhaseCompleted)
	task := b.AwaitPhase("job", v1alpha1.PhaseCompleted).Status.TaskID
	b.manager.Stop()
	backup := b.Delegations()

	bindEverywhere(t, b.Space, "cluster-administrator", "cluster-admin")
	newNamespaceAdmin(t, b.Space, "backup-tool")
	bindEverywhere(t, b.Space, "backup-tool", trustedRole)
	for _, user := range []string{"cluster-administrator", "backup-tool"} {
		b.Wipe()
		restorer := b.In(t)
		restorer.Client = as(t, b.Space, user)
		restorer.Restore(backup, true)
		if job, reply := b.Get("job"), b.Get("reply"); job.Status.TaskID != task || reply.Spec.Author != "anna" {
			t.Errorf("%s restored the job as %s, and the reply with the author %q", user, harness.Describe(job), reply.Spec.Author)
		}
	}
}

// The manager would send a credential to the server of a user who may not read it.
func TestWriterOfARemoteAgentNeedsTheRightToItsCredentials(t *testing.T) {
	s := cluster.Space(t)
	s.Kubectl("create", "role", "secrets", "--verb=get", "--resource=secrets")
	s.Kubectl("create", "role", "token", "--verb=create", "--resource=serviceaccounts/token", "--resource-name=robot")
	for _, user := range []string{"mallory", "secrets", "token"} {
		bind(t, s, user, "delegation-operator-admin")
	}
	s.Kubectl("create", "rolebinding", "secrets", "--role=secrets", "--user=secrets")
	s.Kubectl("create", "rolebinding", "token", "--role=token", "--user=token")
	awaitRight(t, s, "secrets", "get", "secrets")
	harness.Eventually(t, harness.Patience, "the role to be in force", func(context.Context) (bool, string) {
		out, err := s.TryKubectl("auth", "can-i", "create", "serviceaccounts/robot", "--subresource=token", "--as=token")
		return err == nil, out
	})
	mallory, readsSecrets, requestsToken := as(t, s, "mallory"), as(t, s, "secrets"), as(t, s, "token")
	agentWith := func(fields string) client.Object {
		ra := &unstructured.Unstructured{}
		manifest := fmt.Sprintf("{apiVersion: %s, kind: RemoteAgent, metadata: {namespace: %s, name: new}, "+
			"spec: {cardURL: 'https://example.com', %s}}", v1alpha1.GroupVersion, s.Namespace, fields)
		if err := yaml.Unmarshal([]byte(manifest), ra); err != nil {
			t.Fatal(err)
		}
		return ra
	}
	const (
		key, account = "{name: db, key: password}", "{serviceAccountName: robot, audience: sts.amazonaws.com}"
		oauth2       = "authentication: {oauth2: {tokenURL: 'https://example.com', clientId: c, %s}}"

		noSecrets, noToken = "may not get the Secrets", "may not request"
	)
	stored := s.RemoteAgent("https://finance.example.com").Bearer("db", "password").Build()
	s.Create(stored)
	outcomes := map[string]outcome{
		"no credentials": {
			tryCreate(t, mallory, agentWith("headers: [{name: X-Team, value: books}], tls: {caConfigMapRef: "+key+"}")),
			"",
		},
		"another ServiceAccount": {
			tryCreate(t, requestsToken,
				agentWith("authentication: {serviceAccountToken: {serviceAccountName: deployer, audience: a}}")),
			noToken,
		},
		"another address":        {tryPatch(t, mallory, stored, `{"spec":{"cardURL":"https://evil.example.com"}}`), noSecrets},
		"suspending and sharing": {tryPatch(t, mallory, stored, `{"spec":{"suspend":true,"allowedNamespaces":{"from":"All"}}}`), noSecrets},
		"suspending":             {tryPatch(t, mallory, stored, `{"spec":{"suspend":true}}`), ""},
		"labeling":               {tryPatch(t, mallory, stored, `{"metadata":{"labels":{"team":"books"}}}`), ""},
	}
	for _, fields := range []string{
		"authentication: {bearer: {secretRef: " + key + "}}",
		"authentication: {basic: {secretRef: {name: db}}}",
		"authentication: {apiKey: {header: X-Key, secretRef: " + key + "}}",
		fmt.Sprintf(oauth2, "clientSecretRef: "+key),
		"headers: [{name: X-Team, value: books}, {name: X-Key, secretRef: " + key + "}]",
		"tls: {caSecretRef: " + key + "}",
		"tls: {clientCertSecretRef: {name: db}}",
		"verification: {secretRef: " + key + "}",
	} {
		outcomes[fields] = outcome{tryCreate(t, requestsToken, agentWith(fields)), noSecrets}
		outcomes[fields+" with the right"] = outcome{tryCreate(t, readsSecrets, agentWith(fields)), ""}
	}
	for _, fields := range []string{
		"authentication: {serviceAccountToken: " + account + "}",
		fmt.Sprintf(oauth2, "clientAssertion: "+account),
		fmt.Sprintf(oauth2, "tokenExchange: "+account),
	} {
		outcomes[fields] = outcome{tryCreate(t, readsSecrets, agentWith(fields)), noToken}
		outcomes[fields+" with the right"] = outcome{tryCreate(t, requestsToken, agentWith(fields)), ""}
	}
	requireOutcomes(t, outcomes)
}
