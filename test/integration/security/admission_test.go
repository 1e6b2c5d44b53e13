// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package security

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/schedule"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

const managerUser = "system:serviceaccount:" + harness.OperatorNamespace + ":delegation-operator-controller-manager"

// newUser gives a user the operator's roles, such as edit, in the namespace. It returns the user's client when they
// are in force.
func newUser(t *testing.T, s *harness.Space, user string, roles ...string) client.Client {
	t.Helper()
	for _, role := range roles {
		bind(t, s, user, "delegation-operator-"+role)
		awaitRight(t, s, user, map[string]string{"view": "list", "edit": "patch", "approver": "approve"}[role], "delegations")
	}
	return as(t, s, user)
}

// awaitRight waits until a user has a right. resource may be followed by a slash and a name.
func awaitRight(t *testing.T, s *harness.Space, user, verb, resource string) {
	t.Helper()
	harness.Eventually(t, harness.Patience, "a role to be in force", func(context.Context) (bool, string) {
		out, err := s.TryKubectl("auth", "can-i", verb, resource, "--as="+user)
		return err == nil, out
	})
}

// outcome is the result of a request, and what it should be.
type outcome struct {
	err error
	// refusal is a part of the error; empty if the request is to be accepted.
	refusal string
}

func requireOutcomes(t *testing.T, outcomes map[string]outcome) {
	t.Helper()
	for name, o := range outcomes {
		if (o.err == nil) != (o.refusal == "") || !strings.Contains(verdict(o.err), o.refusal) {
			t.Errorf("%s: %s; want the refusal %q", name, verdict(o.err), o.refusal)
		}
	}
}

func tryCreate(t *testing.T, c client.Client, o client.Object) error {
	return c.Create(t.Context(), o.DeepCopyObject().(client.Object), client.DryRunAll)
}

func tryPatch(t *testing.T, c client.Client, o client.Object, patch string) error {
	return c.Patch(t.Context(), o.DeepCopyObject().(client.Object), client.RawPatch(types.MergePatchType, []byte(patch)), client.DryRunAll)
}

func by(author string) func(*v1alpha1.DelegationSpec) {
	return func(spec *v1alpha1.DelegationSpec) { spec.Author = author }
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

func TestOnlyTrustedUsersWriteTheOperatorsRecord(t *testing.T) {
	s := cluster.Space(t)
	s.AwaitAuthorPolicy()
	editor, approver, manager := newUser(t, s, "edda", "edit"), newUser(t, s, "anna", "approver"), as(t, s, managerUser)
	fresh, sent := s.Delegation("fresh").MessageID("m-2").Build(), newSentRun(s, "nightly-20260901-0000z")
	copied := newSentRun(s, "nightly-20260902-0000z")
	s.Create(fresh, sent)
	nightly := s.Schedule("@daily", s.Delegation("nightly").Build())
	nightly.UID = "uid-1"
	extra, err := schedule.NewManualRun(nightly, "tonight", "m-3", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	scheduled, foreign := extra.DeepCopy(), extra.DeepCopy()
	scheduled.Name = schedule.RunName(nightly, time.Now())
	foreign.OwnerReferences[0].Name = "weekly"
	edit := func(d *v1alpha1.Delegation, metadata string) error {
		return tryPatch(t, editor, d, `{"metadata":`+metadata+`}`)
	}
	const owner = `{"ownerReferences":[{"apiVersion":"a2a.delegation.dev/v1alpha1",` +
		`"kind":"DelegationSchedule","name":"nightly","uid":"uid-1","controller":true}]}`
	const journal = "the annotation " + v1alpha1.JournalAnnotation
	requireOutcomes(t, map[string]outcome{
		"add a journal":                 {edit(fresh, `{"annotations":{"a2a.delegation.dev/journal":"{}"}}`), journal},
		"change the journal":            {edit(sent, `{"annotations":{"a2a.delegation.dev/journal":"{}"}}`), journal},
		"remove the journal":            {edit(sent, `{"annotations":{"a2a.delegation.dev/journal":null}}`), journal},
		"remove all annotations":        {edit(sent, `{"annotations":null}`), journal},
		"add a future annotation":       {edit(fresh, `{"annotations":{"a2a.delegation.dev/future":""}}`), "a2a.delegation.dev/future"},
		"set attempted":                 {tryPatch(t, editor, fresh, `{"spec":{"attempted":true}}`), "spec.attempted"},
		"add the finalizer":             {edit(fresh, `{"finalizers":["a2a.delegation.dev/delivery"]}`), "the finalizer"},
		"add the schedule's label":      {edit(fresh, `{"labels":{"a2a.delegation.dev/schedule":"nightly"}}`), "the label"},
		"change the scheduled time":     {edit(sent, `{"annotations":{"a2a.delegation.dev/scheduled-time":"x"}}`), "scheduled-time"},
		"add a schedule as the owner":   {edit(fresh, owner), "the ownerReference to nightly"},
		"make the owner the controller": {edit(sent, owner), "the ownerReference to nightly"},
		"remove the finalizer":          {edit(sent, `{"finalizers":null}`), ""},
		"orphan a run": {
			edit(sent, `{"ownerReferences":null,"labels":null,"annotations":{"a2a.delegation.dev/scheduled-time":null}}`),
			"",
		},
		"add other metadata": {
			edit(sent,
				`{"labels":{"a":"b"},"annotations":{"a":"b"},"finalizers":["a2a.delegation.dev/delivery","example.com/f"]}`),
			"",
		},
		"create a scheduled run":          {tryCreate(t, editor, scheduled), "the label " + v1alpha1.ScheduleLabel},
		"create an extra run":             {tryCreate(t, editor, extra), ""},
		"extra run of another owner":      {tryCreate(t, editor, foreign), "the ownerReference to weekly"},
		"extra run by an approver":        {tryCreate(t, approver, extra), "may update a DelegationSchedule"},
		"the manager creates a run":       {tryCreate(t, manager, copied), ""},
		"an administrator restores a run": {tryCreate(t, s.Client, copied), ""},
	})
}

func TestCopiedManifestGetsOneErrorThatListsAllToRemove(t *testing.T) {
	s := cluster.Space(t)
	s.AwaitAuthorPolicy()
	newUser(t, s, "edda", "edit")
	s.Create(newSentRun(s, "nightly-20260901-0000z"))
	out := s.Shell("kubectl get delegation nightly-20260901-0000z -o yaml | sed s/0901/0902/ | kubectl create --as=edda -f - || true")
	for _, want := range []string{
		v1alpha1.JournalAnnotation, v1alpha1.ScheduledTimeAnnotation, "label " + v1alpha1.ScheduleLabel, v1alpha1.DeliveryFinalizer,
		"ownerReference", "spec.attempted", "remove that from the manifest", "spec.messageId", `spec.author has to be`, `"edda"`,
	} {
		if !strings.Contains(out, want) {
			t.Errorf("the error lacks %q: %s", want, out)
		}
	}
}

// Both users are approvers. Otherwise Ben could release Anna's suspended reply, and the record would name only Anna.
func TestOnlyItsAuthorChangesAReply(t *testing.T) {
	s := cluster.Space(t)
	s.AwaitAuthorPolicy()
	anna, ben := newUser(t, s, "anna", "edit", "approver"), newUser(t, s, "ben", "edit", "approver")
	reply := func(name string) *harness.DelegationBuilder {
		return s.ReplyTo(name, "job", harness.AnyDigest, "approve")
	}
	suspended, active := reply("suspended").With(by("anna")).Suspended().Build(), reply("active").With(by("anna")).Build()
	unsigned, job := reply("unsigned").Suspended().Build(), s.Delegation("job").With(by("anna")).Suspended().Build()
	s.Create(suspended, active, unsigned, job)
	change := func(c client.Client, d *v1alpha1.Delegation, spec string) error {
		return tryPatch(t, c, d, `{"spec":`+spec+`}`)
	}
	const refusal = "only the author anna may change spec."
	requireOutcomes(t, map[string]outcome{
		"ben resumes":                      {change(ben, suspended, `{"suspend":false}`), refusal + "suspend"},
		"ben removes suspend":              {change(ben, suspended, `{"suspend":null}`), refusal + "suspend"},
		"ben sets a first messageId":       {change(ben, active, `{"messageId":"m-1"}`), refusal + "messageId"},
		"ben sets a first contextId":       {change(ben, active, `{"contextId":"c-1"}`), refusal + "contextId"},
		"ben extends the deadline":         {change(ben, active, `{"deliveryDeadline":"100h"}`), refusal + "deliveryDeadline"},
		"ben sets onUnknown":               {change(ben, active, `{"onUnknown":"Resend","cancel":true}`), refusal + "onUnknown"},
		"ben writes equivalent values":     {change(ben, active, `{"deliveryDeadline":"72h0m0s","cancel":false,"onUnknown":null}`), ""},
		"ben suspends and cancels":         {change(ben, active, `{"suspend":true,"cancel":true}`), ""},
		"ben resolves":                     {change(ben, active, `{"resolution":{"action":"Resend","attempt":1,"author":"ben"}}`), ""},
		"ben resumes an unsigned reply":    {change(ben, unsigned, `{"suspend":false}`), ""},
		"ben resumes a job":                {change(ben, job, `{"suspend":false}`), ""},
		"ben sets a job's first messageId": {change(ben, job, `{"messageId":"m-1"}`), refusal + "messageId"},
		"anna resumes":                     {change(anna, suspended, `{"suspend":false}`), ""},
		"the manager sets the ids":         {change(as(t, s, managerUser), active, `{"messageId":"m-1","contextId":"c-1"}`), ""},
	})
}

func TestApproverPolicy(t *testing.T) {
	s := newSpaceWithUsers(t)
	editor, approver, manager := as(t, s, "edda"), as(t, s, "arno"), as(t, s, managerUser)
	reply := s.ReplyTo("reply", "asks", harness.AnyDigest, "approve")
	anonymous, restored := reply.Build(), harness.ForgeJournal(reply.With(by("arno")).Build(), harness.Journal{})
	active := s.ReplyTo("active", "asks", harness.AnyDigest, "approve").Build()
	s.Create(active)
	requireOutcomes(t, map[string]outcome{
		"an approver replies without an author": {tryCreate(t, approver, anonymous), "needs spec.author"},
		"an approver pretends to restore":       {tryCreate(t, approver, restored), "only the operator writes"},
		"an administrator restores":             {tryCreate(t, s.Client, restored), ""},
		"an editor suspends and cancels":        {tryPatch(t, editor, active, `{"spec":{"suspend":true,"cancel":true}}`), ""},
		"an editor sets a first messageId":      {tryPatch(t, editor, active, `{"spec":{"messageId":"m-1"}}`), "approve verb"},
		"an approver sets a first messageId":    {tryPatch(t, approver, active, `{"spec":{"messageId":"m-1"}}`), ""},
		"the manager sets a first messageId":    {tryPatch(t, manager, active, `{"spec":{"messageId":"m-1"}}`), ""},
	})
}

// The manager would read a source for a user who can't, and an agent that echoes its input would show it.
func TestValueFromNeedsTheRightToGetTheSource(t *testing.T) {
	s := cluster.Space(t)
	s.Kubectl("create", "role", "some", "--verb=get", "--resource=configmaps,secrets,delegations", "--resource-name=public")
	s.Kubectl("create", "rolebinding", "some", "--role=some", "--user=mallory")
	mallory, reader := newUser(t, s, "mallory", "edit"), newUser(t, s, "anna", "approver") // anna may get all ConfigMaps
	awaitRight(t, s, "mallory", "get", "secrets/public")
	configMap := func(name string) v1alpha1.ValueSource {
		return v1alpha1.ValueSource{ConfigMapKeyRef: &v1alpha1.KeyReference{Name: name, Key: "k"}}
	}
	secret := func(name string) v1alpha1.ValueSource {
		return v1alpha1.ValueSource{SecretKeyRef: &v1alpha1.KeyReference{Name: name, Key: "k"}}
	}
	artifact := func(name string) v1alpha1.ValueSource {
		return v1alpha1.ValueSource{ArtifactRef: &v1alpha1.ArtifactReference{Delegation: name, Name: "k"}}
	}
	// after builds a Delegation with a number of readable sources, and then another source.
	after := func(readable int, last v1alpha1.ValueSource) *v1alpha1.Delegation {
		b := s.Delegation("d")
		b.With(func(spec *v1alpha1.DelegationSpec) { spec.Message.Parts = nil })
		for range readable {
			b.FileFrom("public", "k")
		}
		return b.Part(v1alpha1.Part{ValueFrom: &last}).Build()
	}
	s.AwaitRefusal(mallory, after(0, configMap("payroll")), "valueFrom.configMapKeyRef names configmaps/payroll, which mallory may not get")
	stored, nightly := after(0, secret("bank")), s.Schedule("@daily", after(0, secret("bank")))
	stored.Name, nightly.Name = "stored", "nightly"
	s.Create(stored, nightly)
	outcomes := map[string]outcome{
		"a readable ConfigMap":  {tryCreate(t, mallory, after(0, configMap("public"))), ""},
		"a readable Secret":     {tryCreate(t, mallory, after(0, secret("public"))), ""},
		"a readable result":     {tryCreate(t, mallory, after(0, artifact("public"))), ""},
		"the agent's token":     {tryCreate(t, mallory, after(0, secret("bank"))), "valueFrom.secretKeyRef names secrets/bank"},
		"another user's result": {tryCreate(t, mallory, after(0, artifact("stored"))), "valueFrom.artifactRef names delegations/stored"},
		"16 readable sources":   {tryCreate(t, mallory, after(15, secret("public"))), ""},
		"17 readable sources":   {tryCreate(t, mallory, after(16, secret("public"))), "more than 16"},
		"64 of a readable kind": {tryCreate(t, reader, after(63, artifact("stored"))), ""},
		"a Secret as the 64th":  {tryCreate(t, reader, after(63, secret("bank"))), "more than 16"},
		"the manager's run":     {tryCreate(t, as(t, s, managerUser), after(0, secret("bank"))), ""},
		"a new schedule":        {tryCreate(t, mallory, s.Schedule("@daily", after(0, secret("bank")))), "secrets/bank"},
		"a schedule's other agent": {
			tryPatch(t, mallory, nightly, `{"spec":{"template":{"spec":{"agentRef":{"name":"evil"}}}}}`),
			"secrets/bank",
		},
		"suspending a schedule":  {tryPatch(t, mallory, nightly, `{"spec":{"suspend":true}}`), ""},
		"canceling a Delegation": {tryPatch(t, mallory, stored, `{"spec":{"cancel":true}}`), ""},
	}
	for i := range 16 {
		outcomes[fmt.Sprint("a Secret after ", i)] = outcome{tryCreate(t, mallory, after(i, secret("bank"))), "secrets/bank"}
	}
	for _, name := range []string{"../../kube-system/configmaps/x", "public/../payroll", "*", " ", "public\n", "%70ayroll", ".."} {
		outcomes["the name "+name] = outcome{tryCreate(t, reader, after(0, configMap(name))), "name"}
	}
	requireOutcomes(t, outcomes)
}

func TestManagerWritesOnlyConfigMapsOfDelegations(t *testing.T) {
	s := cluster.Space(t)
	manager := as(t, s, managerUser)
	owned := func(name string) *corev1.ConfigMap {
		cm := s.ConfigMap(name, nil)
		cm.OwnerReferences = []metav1.OwnerReference{{APIVersion: v1alpha1.GroupVersion.String(), Kind: "Delegation", Name: "d", UID: "uid-1"}}
		return cm
	}
	const refusal = "only ConfigMaps that a Delegation owns"
	s.AwaitRefusal(manager, s.ConfigMap("new", nil), refusal)
	system := s.ConfigMap("coredns", nil)
	system.Namespace = metav1.NamespaceSystem
	results, settings, foreign := owned("d-artifacts"), s.ConfigMap("settings", nil), s.ConfigMap("build-artifacts", nil)
	marked := func(cm *corev1.ConfigMap) *corev1.ConfigMap {
		cm.Annotations = map[string]string{"a2a.delegation.dev/stored-for-version": "1"}
		return cm
	}
	restored := marked(s.ConfigMap("old-artifacts", nil))
	s.Create(results, settings, foreign, restored)
	update := func(cm *corev1.ConfigMap) error { return manager.Update(t.Context(), cm.DeepCopy(), client.DryRunAll) }
	remove := func(cm *corev1.ConfigMap) error { return manager.Delete(t.Context(), cm, client.DryRunAll) }

	// Other operators have similar names, and some may do everything.
	const other, backupTool = "system:serviceaccount:other:other-controller-manager", "system:serviceaccount:backup:tool"
	bindEverywhere(t, s, other, "cluster-admin")
	bind(t, s, backupTool, "cluster-admin")
	bindEverywhere(t, s, backupTool, trustedRole)
	requireOutcomes(t, map[string]outcome{
		"create results":                {tryCreate(t, manager, owned("d-artifacts-16")), ""},
		"create a question":             {tryCreate(t, manager, owned("d-question-12-2")), ""},
		"update results":                {update(results), ""},
		"delete results":                {remove(results), ""},
		"create in kube-system":         {tryCreate(t, manager, system), refusal},
		"create with a forged owner":    {tryCreate(t, manager, owned("coredns-custom")), refusal},
		"update another ConfigMap":      {update(settings), refusal},
		"delete another ConfigMap":      {remove(settings), refusal},
		"adopt another ConfigMap":       {update(marked(owned(foreign.Name))), refusal},
		"adopt restored results":        {update(owned(restored.Name)), ""},
		"delete restored results":       {remove(restored), ""},
		"create without an owner":       {tryCreate(t, manager, marked(s.ConfigMap("new-artifacts", nil))), refusal},
		"orphan results":                {update(marked(s.ConfigMap(results.Name, nil))), refusal},
		"a backup tool creates some":    {tryCreate(t, as(t, s, backupTool), s.ConfigMap("new", nil)), ""},
		"another operator creates some": {tryCreate(t, as(t, s, other), s.ConfigMap("new", nil)), ""},
	})
}

func TestMessageCannotBeRewrittenByReplacingAKey(t *testing.T) {
	s := cluster.Space(t)
	editor, job := newUser(t, s, "edda", "edit"), s.Delegation("job").Data(`{"payee":"ACME"}`).With(by("bob")).Build()
	job.Spec.RequestMetadata = &apiextensionsv1.JSON{Raw: []byte(`{"payee":"ACME"}`)}
	s.Create(job)
	part := fmt.Sprintf("/spec/message/parts/%d/data", len(job.Spec.Message.Parts)-1)
	patch := client.RawPatch(types.JSONPatchType, []byte(`[{"op":"replace","path":"`+part+`","value":{"other":"edda"}}]`))
	metadataPatch := client.RawPatch(types.MergePatchType, []byte(`{"spec":{"requestMetadata":{"payee":null,"other":"edda"}}}`))
	requireOutcomes(t, map[string]outcome{
		"requestMetadata":  {editor.Patch(t.Context(), job.DeepCopy(), metadataPatch), "requestMetadata is immutable"},
		"an editor":        {editor.Patch(t.Context(), job.DeepCopy(), patch), "message is immutable: nothing was sent"},
		"an administrator": {s.Client.Patch(t.Context(), job.DeepCopy(), patch), "message is immutable: nothing was sent"},
	})
}
