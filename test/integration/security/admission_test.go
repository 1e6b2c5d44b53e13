// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package security

import (
	"fmt"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/schedule"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestOnlyTrustedUsersWriteTheOperatorsRecord(t *testing.T) {
	s := cluster.Space(t)
	s.AwaitAuthorPolicy()
	editor := newUser(t, s, "edda", "edit")
	approver := newUser(t, s, "anna", "approver")
	manager := as(t, s, managerUser)

	fresh := s.Delegation("fresh").MessageID("m-2").Build()
	sent := newSentRun(s, "nightly-20260901-0000z")
	s.Create(fresh, sent)

	edit := func(d *v1alpha1.Delegation, metadata string) error {
		return tryPatch(t, editor, d, `{"metadata":`+metadata+`}`)
	}
	const (
		journal = "the annotation " + v1alpha1.JournalAnnotation
		owner   = `{"ownerReferences":[{"apiVersion":"a2a.delegation.dev/v1alpha1",` +
			`"kind":"DelegationSchedule","name":"nightly","uid":"uid-1","controller":true}]}`
	)
	checkOutcomes(t, map[string]outcome{
		"an editor can't add a journal":          refused(edit(fresh, `{"annotations":{"a2a.delegation.dev/journal":"{}"}}`), journal),
		"an editor can't change the journal":     refused(edit(sent, `{"annotations":{"a2a.delegation.dev/journal":"{}"}}`), journal),
		"an editor can't remove the journal":     refused(edit(sent, `{"annotations":{"a2a.delegation.dev/journal":null}}`), journal),
		"an editor can't remove all annotations": refused(edit(sent, `{"annotations":null}`), journal),
		"an editor can't set attempted":          refused(tryPatch(t, editor, fresh, `{"spec":{"attempted":true}}`), "spec.attempted"),
		"an editor can't add the finalizer":      refused(edit(fresh, `{"finalizers":["a2a.delegation.dev/delivery"]}`), "the finalizer"),

		"an editor can't add an annotation of a future version": refused(
			edit(fresh, `{"annotations":{"a2a.delegation.dev/future":""}}`), "a2a.delegation.dev/future"),
		"an editor can't add the schedule's label": refused(
			edit(fresh, `{"labels":{"a2a.delegation.dev/schedule":"nightly"}}`), "the label"),
		"an editor can't change the scheduled time": refused(
			edit(sent, `{"annotations":{"a2a.delegation.dev/scheduled-time":"x"}}`), "scheduled-time"),
		"an editor can't add a schedule as the owner":   refused(edit(fresh, owner), "the ownerReference to nightly"),
		"an editor can't make the owner the controller": refused(edit(sent, owner), "the ownerReference to nightly"),

		"an editor removes the finalizer": allowed(edit(sent, `{"finalizers":null}`)),
		"an editor orphans a run": allowed(
			edit(sent, `{"ownerReferences":null,"labels":null,"annotations":{"a2a.delegation.dev/scheduled-time":null}}`)),
		"an editor adds other metadata": allowed(
			edit(sent, `{"labels":{"a":"b"},"annotations":{"a":"b"},"finalizers":["a2a.delegation.dev/delivery","example.com/f"]}`)),
	})

	nightly := s.Schedule("@daily", s.Delegation("nightly").Build())
	nightly.UID = "uid-1"
	manual := newManualRun(t, nightly, "tonight", "m-3")

	scheduled := manual.DeepCopy()
	scheduled.Name = schedule.RunName(nightly, time.Now())

	foreign := manual.DeepCopy()
	foreign.OwnerReferences[0].Name = "weekly"

	copied := newSentRun(s, "nightly-20260902-0000z")

	checkOutcomes(t, map[string]outcome{
		"an editor creates a manual run":           allowed(tryCreate(t, editor, manual)),
		"an editor can't create a scheduled run":   refused(tryCreate(t, editor, scheduled), "the label "+v1alpha1.ScheduleLabel),
		"an editor can't give a run another owner": refused(tryCreate(t, editor, foreign), "the ownerReference to weekly"),
		"an approver can't create a manual run":    refused(tryCreate(t, approver, manual), "may update a DelegationSchedule"),
		"the manager creates a run":                allowed(tryCreate(t, manager, copied)),
		"an administrator restores a run":          allowed(tryCreate(t, s.Client, copied)),
	})
}

func TestCopiedManifestGetsOneErrorThatListsAllToRemove(t *testing.T) {
	s := cluster.Space(t)
	s.AwaitAuthorPolicy()
	newUser(t, s, "edda", "edit")
	s.Create(newSentRun(s, "nightly-20260901-0000z"))

	out := s.Shell("kubectl get delegation nightly-20260901-0000z -o yaml | sed s/0901/0902/ | kubectl create --as=edda -f - || true")

	assert.Contains(t, "the error", out,
		v1alpha1.JournalAnnotation, v1alpha1.ScheduledTimeAnnotation, "label "+v1alpha1.ScheduleLabel, v1alpha1.DeliveryFinalizer,
		"ownerReference", "spec.attempted", "remove that from the manifest", "spec.messageId", "spec.author has to be", `"edda"`)
}

// Both users are approvers. Otherwise Ben could release Anna's suspended reply, and the record would name only Anna.
func TestOnlyItsAuthorChangesAReply(t *testing.T) {
	s := cluster.Space(t)
	s.AwaitAuthorPolicy()
	anna := newUser(t, s, "anna", "edit", "approver")
	ben := newUser(t, s, "ben", "edit", "approver")
	manager := as(t, s, managerUser)

	suspended := s.ReplyTo("suspended", "job", harness.AnyDigest, "approve").With(by("anna")).Suspended().Build()
	active := s.ReplyTo("active", "job", harness.AnyDigest, "approve").With(by("anna")).Build()
	unsigned := s.ReplyTo("unsigned", "job", harness.AnyDigest, "approve").Suspended().Build()
	job := s.Delegation("job").With(by("anna")).Suspended().Build()
	s.Create(suspended, active, unsigned, job)

	change := func(c client.Client, d *v1alpha1.Delegation, spec string) error {
		return tryPatch(t, c, d, `{"spec":`+spec+`}`)
	}
	const refusal = "only the author anna may change spec."
	checkOutcomes(t, map[string]outcome{
		"ben can't resume":                      refused(change(ben, suspended, `{"suspend":false}`), refusal+"suspend"),
		"ben can't remove suspend":              refused(change(ben, suspended, `{"suspend":null}`), refusal+"suspend"),
		"ben can't set a first messageId":       refused(change(ben, active, `{"messageId":"m-1"}`), refusal+"messageId"),
		"ben can't set a first contextId":       refused(change(ben, active, `{"contextId":"c-1"}`), refusal+"contextId"),
		"ben can't extend the deadline":         refused(change(ben, active, `{"deliveryDeadline":"100h"}`), refusal+"deliveryDeadline"),
		"ben can't add a change to a cancel":    refused(change(ben, active, `{"contextId":"c-1","cancel":true}`), refusal+"contextId"),
		"ben can't set a job's first messageId": refused(change(ben, job, `{"messageId":"m-1"}`), refusal+"messageId"),

		"ben writes equivalent values":  allowed(change(ben, active, `{"deliveryDeadline":"72h0m0s","cancel":false,"safeToRepeat":null}`)),
		"ben suspends and cancels":      allowed(change(ben, active, `{"suspend":true,"cancel":true}`)),
		"ben resolves":                  allowed(change(ben, active, `{"resolution":{"action":"Resend","attempt":1,"author":"ben"}}`)),
		"ben resumes an unsigned reply": allowed(change(ben, unsigned, `{"suspend":false}`)),
		"ben resumes a job":             allowed(change(ben, job, `{"suspend":false}`)),
		"anna resumes":                  allowed(change(anna, suspended, `{"suspend":false}`)),
		"the manager sets the ids":      allowed(change(manager, active, `{"messageId":"m-1","contextId":"c-1"}`)),
	})
}

func TestApproverPolicy(t *testing.T) {
	s := newSpaceWithUsers(t)
	editor := as(t, s, "edda")
	approver := as(t, s, "arno")
	manager := as(t, s, managerUser)

	anonymous := s.ReplyTo("reply", "asks", harness.AnyDigest, "approve").Build()
	restored := harness.ForgeJournal(s.ReplyTo("reply", "asks", harness.AnyDigest, "approve").With(by("arno")).Build(), harness.Journal{})
	active := s.ReplyTo("active", "asks", harness.AnyDigest, "approve").Build()
	s.Create(active)

	const setMessageID = `{"spec":{"messageId":"m-1"}}`
	checkOutcomes(t, map[string]outcome{
		"an approver can't reply without an author": refused(tryCreate(t, approver, anonymous), "needs spec.author"),
		"an approver can't pretend to restore":      refused(tryCreate(t, approver, restored), "only the operator writes"),
		"an administrator restores":                 allowed(tryCreate(t, s.Client, restored)),
		"an editor suspends and cancels":            allowed(tryPatch(t, editor, active, `{"spec":{"suspend":true,"cancel":true}}`)),
		"an editor can't set a first messageId":     refused(tryPatch(t, editor, active, setMessageID), "approve verb"),
		"an approver sets a first messageId":        allowed(tryPatch(t, approver, active, setMessageID)),
		"the manager sets a first messageId":        allowed(tryPatch(t, manager, active, setMessageID)),
	})
}

// The manager would read a source for a user who can't, and an agent that echoes its input would show it.
func TestValueFromNeedsTheRightToGetTheSource(t *testing.T) {
	s := cluster.Space(t)
	s.Kubectl("create", "role", "some", "--verb=get", "--resource=configmaps,secrets,delegations", "--resource-name=public")
	s.Kubectl("create", "rolebinding", "some", "--role=some", "--user=mallory")
	mallory := newUser(t, s, "mallory", "edit")
	reader := newUser(t, s, "anna", "approver") // may get all ConfigMaps
	manager := as(t, s, managerUser)
	awaitRight(t, s, "mallory", "get", "secrets/public")

	// after builds a Delegation with a number of readable sources, and then another source.
	after := func(readable int, last v1alpha1.ValueSource) *v1alpha1.Delegation {
		builder := s.Delegation("d").With(func(spec *v1alpha1.DelegationSpec) { spec.Message.Parts = nil })
		for range readable {
			builder.FileFrom("public", "k")
		}
		return builder.Part(v1alpha1.Part{ValueFrom: &last}).Build()
	}
	only := func(source v1alpha1.ValueSource) *v1alpha1.Delegation { return after(0, source) }
	s.AwaitRefusal(mallory, only(fromConfigMap("payroll")), "valueFrom.configMapKeyRef names configmaps/payroll, which mallory may not get")

	stored := only(fromSecret("bank"))
	stored.Name = "stored"
	nightly := s.Schedule("@daily", only(fromSecret("bank")))
	nightly.Name = "nightly"
	s.Create(stored, nightly)

	var largestBatch []string
	for i := range v1alpha1.MaxResultsOf {
		largestBatch = append(largestBatch, fmt.Sprintf("%0253d", i))
	}

	outcomes := map[string]outcome{
		"allows a readable ConfigMap":  allowed(tryCreate(t, mallory, only(fromConfigMap("public")))),
		"allows a readable Secret":     allowed(tryCreate(t, mallory, only(fromSecret("public")))),
		"allows a readable result":     allowed(tryCreate(t, mallory, only(fromArtifact("public")))),
		"allows 16 readable sources":   allowed(tryCreate(t, mallory, after(15, fromSecret("public")))),
		"allows 64 of a readable kind": allowed(tryCreate(t, reader, after(63, fromArtifact("stored")))),
		"allows the manager's run":     allowed(tryCreate(t, manager, only(fromSecret("bank")))),
		"allows suspending a schedule": allowed(tryPatch(t, mallory, nightly, `{"spec":{"suspend":true}}`)),
		"allows canceling a job":       allowed(tryPatch(t, mallory, stored, `{"spec":{"cancel":true}}`)),

		"refuses the agent's token":    refused(tryCreate(t, mallory, only(fromSecret("bank"))), "valueFrom.secretKeyRef names secrets/bank"),
		"refuses 17 readable sources":  refused(tryCreate(t, mallory, after(16, fromSecret("public"))), "more than 16"),
		"refuses a Secret as the 64th": refused(tryCreate(t, reader, after(63, fromSecret("bank"))), "more than 16"),
		"refuses a new schedule":       refused(tryCreate(t, mallory, s.Schedule("@daily", only(fromSecret("bank")))), "secrets/bank"),
		"refuses another user's result": refused(
			tryCreate(t, mallory, only(fromArtifact("stored"))), "valueFrom.artifactRef names delegations/stored"),
		"allows a batch for a reader of all jobs": allowed(tryCreate(t, reader, only(fromResults(largestBatch...)))),
		"refuses a batch for a reader of some jobs": refused(
			tryCreate(t, mallory, only(fromResults("public"))), "valueFrom.resultsOf needs the get verb on all Delegations"),
		"refuses a batch in a schedule": refused(
			tryCreate(t, mallory, s.Schedule("@daily", only(fromResults("stored")))), "valueFrom.resultsOf"),
		"refuses a batch after 16 readable sources": refused(tryCreate(t, mallory, after(16, fromResults("stored"))), "valueFrom.resultsOf"),
		"allows a batch after 16 readable sources":  allowed(tryCreate(t, reader, after(16, fromResults("stored")))),
		"refuses another agent for a schedule": refused(
			tryPatch(t, mallory, nightly, `{"spec":{"template":{"spec":{"agentRef":{"name":"evil"}}}}}`), "secrets/bank"),
	}
	for readable := range 16 {
		name := fmt.Sprintf("refuses a Secret after %d readable sources", readable)
		outcomes[name] = refused(tryCreate(t, mallory, after(readable, fromSecret("bank"))), "secrets/bank")
	}
	for _, name := range []string{"../../kube-system/configmaps/x", "public/../payroll", "*", " ", "public\n", "%70ayroll", ".."} {
		outcomes["refuses the name "+name] = refused(tryCreate(t, reader, only(fromConfigMap(name))), "name")
	}
	checkOutcomes(t, outcomes)
}

func TestManagerWritesOnlyConfigMapsOfDelegations(t *testing.T) {
	const refusal = "only ConfigMaps that a Delegation owns"

	s := cluster.Space(t)
	manager := as(t, s, managerUser)
	s.AwaitRefusal(manager, s.ConfigMap("new", nil), refusal)

	plain := func(name string) *corev1.ConfigMap { return s.ConfigMap(name, nil) }
	owned := func(name string) *corev1.ConfigMap {
		cm := plain(name)
		cm.OwnerReferences = []metav1.OwnerReference{{APIVersion: v1alpha1.GroupVersion.String(), Kind: "Delegation", Name: "d", UID: "uid-1"}}
		return cm
	}
	marked := func(cm *corev1.ConfigMap) *corev1.ConfigMap {
		cm.Annotations = map[string]string{"a2a.delegation.dev/stored-for-version": "1"}
		return cm
	}
	create := func(cm *corev1.ConfigMap) error { return tryCreate(t, manager, cm) }
	update := func(cm *corev1.ConfigMap) error { return manager.Update(t.Context(), cm.DeepCopy(), client.DryRunAll) }
	remove := func(cm *corev1.ConfigMap) error { return manager.Delete(t.Context(), cm, client.DryRunAll) }

	results := owned("d-artifacts")
	settings := plain("settings")
	foreign := plain("build-artifacts")
	restored := marked(plain("old-artifacts"))
	s.Create(results, settings, foreign, restored)

	system := plain("coredns")
	system.Namespace = metav1.NamespaceSystem

	checkOutcomes(t, map[string]outcome{
		"creates results":          allowed(create(owned("d-artifacts-16"))),
		"creates a question":       allowed(create(owned("d-question-12-2"))),
		"updates results":          allowed(update(results)),
		"deletes results":          allowed(remove(results)),
		"adopts restored results":  allowed(update(owned(restored.Name))),
		"deletes restored results": allowed(remove(restored)),

		"can't create in kube-system":      refused(create(system), refusal),
		"can't create with a forged owner": refused(create(owned("coredns-custom")), refusal),
		"can't create without an owner":    refused(create(marked(plain("new-artifacts"))), refusal),
		"can't update another ConfigMap":   refused(update(settings), refusal),
		"can't delete another ConfigMap":   refused(remove(settings), refusal),
		"can't adopt another ConfigMap":    refused(update(marked(owned(foreign.Name))), refusal),
		"can't orphan results":             refused(update(marked(plain(results.Name))), refusal),
	})

	// Other operators have similar names, and some may do everything.
	const (
		otherOperator = "system:serviceaccount:other:other-controller-manager"
		backupTool    = "system:serviceaccount:backup:tool"
	)
	bindEverywhere(t, s, otherOperator, "cluster-admin")
	bind(t, s, backupTool, "cluster-admin")
	bindEverywhere(t, s, backupTool, trustedRole)

	checkOutcomes(t, map[string]outcome{
		"a backup tool isn't restricted":    allowed(tryCreate(t, as(t, s, backupTool), plain("new"))),
		"another operator isn't restricted": allowed(tryCreate(t, as(t, s, otherOperator), plain("new"))),
	})
}

func TestMessageCannotBeRewrittenByReplacingAKey(t *testing.T) {
	s := cluster.Space(t)
	editor := newUser(t, s, "edda", "edit")
	job := s.Delegation("job").Data(`{"payee":"ACME"}`).With(by("bob")).Build()
	job.Spec.RequestMetadata = &apiextensionsv1.JSON{Raw: []byte(`{"payee":"ACME"}`)}
	s.Create(job)

	path := fmt.Sprintf("/spec/message/parts/%d/data", len(job.Spec.Message.Parts)-1)
	dataPatch := client.RawPatch(types.JSONPatchType, []byte(`[{"op":"replace","path":"`+path+`","value":{"other":"edda"}}]`))
	metadataPatch := mergePatch(`{"spec":{"requestMetadata":{"payee":null,"other":"edda"}}}`)

	const refusal = "message is immutable: nothing was sent"
	const metadataRefusal = "requestMetadata is immutable"
	checkOutcomes(t, map[string]outcome{
		"in requestMetadata by an editor":        refused(editor.Patch(t.Context(), job.DeepCopy(), metadataPatch), metadataRefusal),
		"in requestMetadata by an administrator": refused(s.Client.Patch(t.Context(), job.DeepCopy(), metadataPatch), metadataRefusal),
		"in data by an editor":                   refused(editor.Patch(t.Context(), job.DeepCopy(), dataPatch), refusal),
		"in data by an administrator":            refused(s.Client.Patch(t.Context(), job.DeepCopy(), dataPatch), refusal),
	})
}

// newSentRun builds a run of bob's schedule, with all that the operator writes.
func newSentRun(s *harness.Space, name string) *v1alpha1.Delegation {
	d := harness.ForgeJournal(s.Delegation(name).MessageID("m-1").With(by("bob")).Build(), harness.Journal{})
	d.Spec.Attempted = true
	d.Annotations[v1alpha1.ScheduledTimeAnnotation] = "2026-09-01T00:00:00Z"
	d.Labels = map[string]string{v1alpha1.ScheduleLabel: "nightly"}
	d.Finalizers = []string{v1alpha1.DeliveryFinalizer}
	d.OwnerReferences = []metav1.OwnerReference{
		{APIVersion: v1alpha1.GroupVersion.String(), Kind: "DelegationSchedule", Name: "nightly", UID: "uid-1"},
	}
	return d
}

func newManualRun(t *testing.T, from *v1alpha1.DelegationSchedule, name, messageID string) *v1alpha1.Delegation {
	t.Helper()

	run, err := schedule.NewManualRun(from, name, messageID, time.Now())
	if err != nil {
		t.Fatalf("building the run %s: %v", name, err)
	}
	return run
}

func fromConfigMap(name string) v1alpha1.ValueSource {
	return v1alpha1.ValueSource{ConfigMapKeyRef: &v1alpha1.KeyReference{Name: name, Key: "k"}}
}

func fromSecret(name string) v1alpha1.ValueSource {
	return v1alpha1.ValueSource{SecretKeyRef: &v1alpha1.KeyReference{Name: name, Key: "k"}}
}

func fromResults(delegations ...string) v1alpha1.ValueSource {
	return v1alpha1.ValueSource{ResultsOf: &v1alpha1.ResultsReference{Delegations: delegations}}
}

func fromArtifact(delegation string) v1alpha1.ValueSource {
	return v1alpha1.ValueSource{ArtifactRef: &v1alpha1.ArtifactReference{Delegation: delegation, Name: "k"}}
}
