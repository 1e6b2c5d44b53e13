// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package security

import (
	"fmt"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// With a taskId in a status or a journal, the manager would fetch the task of another namespace, and reply to it.
func TestAdministratorOfANamespaceIsNotTrusted(t *testing.T) {
	const (
		setTask       = `{"status":{"taskId":"t-of-another"}}`
		setGeneration = `{"status":{"observedGeneration":1}}`
		refusal       = "only the operator writes a status"
	)

	s := cluster.Space(t)
	mallory := newNamespaceAdmin(t, s, "mallory")
	manager := as(t, s, managerUser)

	job := s.Delegation("job").Build()
	agent := s.RemoteAgent("https://finance.example.com").Build()
	nightly := s.Schedule("@daily", job)
	s.Create(job, agent, nightly)

	writeStatus := func(c client.Client, o client.Object, patch string) error {
		return client.NewDryRunClient(c).Status().Patch(t.Context(), o.DeepCopyObject().(client.Object), mergePatch(patch))
	}
	checkOutcomes(t, map[string]outcome{
		"mallory can't write a Delegation's status":  refused(writeStatus(mallory, job, setTask), refusal),
		"mallory can't write a RemoteAgent's status": refused(writeStatus(mallory, agent, setGeneration), refusal),
		"mallory can't write a schedule's status":    refused(writeStatus(mallory, nightly, setGeneration), refusal),
		"mallory can't write a journal": refused(
			tryCreate(t, mallory, harness.ForgeJournal(s.Delegation("new").Build(), harness.Journal{})), "only the operator writes"),
		"mallory can't name another author": refused(
			tryCreate(t, mallory, s.Delegation("new").With(by("anna")).Build()), "spec.author has to be"),

		"the manager writes a Delegation's status":  allowed(writeStatus(manager, job, setTask)),
		"the manager writes a RemoteAgent's status": allowed(writeStatus(manager, agent, setGeneration)),
		"the manager writes a schedule's status":    allowed(writeStatus(manager, nightly, setGeneration)),
	})
}

// A receipt decides which task a later job follows, and whether that job is sent at all.
func TestOnlyTrustedUsersWriteReceipts(t *testing.T) {
	const (
		refusal         = "only the operator writes a receipt"
		changeTask      = `{"spec":{"taskId":"t-of-another"}}`
		addFinalizer    = `{"metadata":{"finalizers":["example.com/keep"]}}`
		addOwner        = `{"metadata":{"ownerReferences":[{"apiVersion":"v1","kind":"ConfigMap","name":"x","uid":"u"}]}}`
		removeFinalizer = `{"metadata":{"finalizers":null}}`
	)

	s := cluster.Space(t)
	tenant := newNamespaceAdmin(t, s, "mallory")
	manager := as(t, s, managerUser)
	collector := as(t, s, "system:serviceaccount:kube-system:generic-garbage-collector")

	fresh := s.Receipt("fresh", "m-1")
	stored := s.Receipt("stored", "m-2")
	deleted := s.Receipt("deleted", "m-3")
	s.Create(stored, deleted)
	s.Kubectl("delete", "delegationreceipt", deleted.Name, "--cascade=foreground", "--wait=false")
	s.AwaitRefusal(tenant, fresh, refusal)

	checkOutcomes(t, map[string]outcome{
		"a tenant can't change the task":              refused(tryPatch(t, tenant, stored, changeTask), refusal),
		"a tenant can't add a finalizer":              refused(tryPatch(t, tenant, stored, addFinalizer), refusal),
		"a tenant can't change a deleted receipt":     refused(tryPatch(t, tenant, deleted, changeTask), refusal),
		"a tenant can't enlarge a deleted receipt":    refused(tryPatch(t, tenant, deleted, addOwner), refusal),
		"the garbage collector can't change the task": refused(tryPatch(t, collector, deleted, changeTask), refusal),
		"the garbage collector completes a deletion":  allowed(tryPatch(t, collector, deleted, removeFinalizer)),
		"the manager creates a receipt":               allowed(tryCreate(t, manager, fresh)),
		"the manager replaces a receipt":              allowed(manager.Update(t.Context(), stored.DeepCopy(), client.DryRunAll)),
		"a cluster administrator restores a receipt":  allowed(tryCreate(t, s.Client, fresh)),
	})
}

// The backup has statuses, journals and other users' names.
func TestTrustedUsersRestoreABackup(t *testing.T) {
	t.Parallel()
	b := newBank(t, bankOptions{})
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

		const withStatus = true
		restorer.Restore(backup, withStatus)

		if got := b.Get("job").Status.TaskID; got != task {
			t.Errorf("%s restored the job with the task %q; want %q", user, got, task)
		}
		if got := b.Get("reply").Spec.Author; got != "anna" {
			t.Errorf("%s restored the reply with the author %q; want anna", user, got)
		}
	}
}

// The manager would send a credential to the server of a user who may not read it.
func TestWriterOfARemoteAgentNeedsTheRightToItsCredentials(t *testing.T) {
	const (
		key       = "{name: db, key: password}"
		account   = "{serviceAccountName: robot, audience: sts.amazonaws.com}"
		oauth2    = "authentication: {oauth2: {tokenURL: 'https://example.com', clientId: c, %s}}"
		noSecrets = "may not get the Secrets"
		noToken   = "may not request"
	)

	s := cluster.Space(t)
	for _, user := range []string{"mallory", "secrets", "token"} {
		bind(t, s, user, "delegation-operator-admin")
	}
	mallory := as(t, s, "mallory")

	s.Kubectl("create", "role", "secrets", "--verb=get", "--resource=secrets")
	s.Kubectl("create", "rolebinding", "secrets", "--role=secrets", "--user=secrets")
	awaitRight(t, s, "secrets", "get", "secrets")
	readsSecrets := as(t, s, "secrets")

	s.Kubectl("create", "role", "token", "--verb=create", "--resource=serviceaccounts/token", "--resource-name=robot")
	s.Kubectl("create", "rolebinding", "token", "--role=token", "--user=token")
	awaitRight(t, s, "token", "create", "serviceaccounts/robot", "--subresource=token")
	requestsToken := as(t, s, "token")

	stored := s.RemoteAgent("https://finance.example.com").Bearer("db", "password").Build()
	s.Create(stored)

	create := func(c client.Client, fields string) error { return tryCreate(t, c, remoteAgentWith(t, s, fields)) }
	outcomes := map[string]outcome{
		"allows no credentials": allowed(create(mallory, "headers: [{name: X-Team, value: books}], tls: {caConfigMapRef: "+key+"}")),
		"allows suspending":     allowed(tryPatch(t, mallory, stored, `{"spec":{"suspend":true}}`)),
		"allows labeling":       allowed(tryPatch(t, mallory, stored, `{"metadata":{"labels":{"team":"books"}}}`)),

		"refuses another address": refused(tryPatch(t, mallory, stored, `{"spec":{"cardURL":"https://evil.example.com"}}`), noSecrets),
		"refuses sharing while suspending": refused(
			tryPatch(t, mallory, stored, `{"spec":{"suspend":true,"allowedNamespaces":{"from":"All"}}}`), noSecrets),
		"refuses another ServiceAccount": refused(
			create(requestsToken, "authentication: {serviceAccountToken: {serviceAccountName: deployer, audience: a}}"), noToken),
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
		outcomes["refuses without the right "+fields] = refused(create(requestsToken, fields), noSecrets)
		outcomes["allows with the right "+fields] = allowed(create(readsSecrets, fields))
	}
	for _, fields := range []string{
		"authentication: {serviceAccountToken: " + account + "}",
		fmt.Sprintf(oauth2, "clientAssertion: "+account),
		fmt.Sprintf(oauth2, "tokenExchange: "+account),
	} {
		outcomes["refuses without the right "+fields] = refused(create(readsSecrets, fields), noToken)
		outcomes["allows with the right "+fields] = allowed(create(requestsToken, fields))
	}
	checkOutcomes(t, outcomes)
}

// newNamespaceAdmin gives a user every right in the namespace, and returns the user's client.
func newNamespaceAdmin(t *testing.T, s *harness.Space, user string) client.Client {
	t.Helper()
	bind(t, s, user, "cluster-admin")
	awaitRight(t, s, user, "trust", "delegations")
	return as(t, s, user)
}

// remoteAgentWith builds a RemoteAgent whose spec has additional fields, given in YAML flow style.
func remoteAgentWith(t *testing.T, s *harness.Space, fields string) client.Object {
	t.Helper()

	manifest := fmt.Sprintf("{apiVersion: %s, kind: RemoteAgent, metadata: {namespace: %s, name: new}, "+
		"spec: {cardURL: 'https://example.com', %s}}", v1alpha1.GroupVersion, s.Namespace, fields)

	agent := &unstructured.Unstructured{}
	if err := yaml.Unmarshal([]byte(manifest), agent); err != nil {
		t.Fatalf("decoding %s: %v", manifest, err)
	}
	return agent
}
