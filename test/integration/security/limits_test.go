// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package security

import (
	"context"
	"fmt"
	"strings"
	"testing"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func nest(key string, depth int, innermost string) string {
	return strings.Repeat(`{"`+key+`":`, depth) + innermost + strings.Repeat("}", depth)
}

func addFinalizers(o client.Object, n int) {
	for i := range n {
		o.SetFinalizers(append(o.GetFinalizers(), fmt.Sprint("example.com/f", i)))
	}
}

func addOwners(o client.Object, n int, name string) {
	for i := range n {
		owner := metav1.OwnerReference{APIVersion: "v1", Kind: "ConfigMap", Name: name, UID: types.UID(fmt.Sprint(i))}
		o.SetOwnerReferences(append(o.GetOwnerReferences(), owner))
	}
}

// awaitLimits waits until the limits policy is in force, or until it isn't.
func awaitLimits(t *testing.T, s *harness.Space, isInForce bool) {
	t.Helper()
	harness.Eventually(t, harness.Patience, "the limits policy to change", func(ctx context.Context) (bool, string) {
		d := s.Delegation("probe").Build()
		addFinalizers(d, 20)
		err := s.Client.Create(ctx, d, client.DryRunAll)
		return (err != nil) == isInForce, fmt.Sprint(err)
	})
}

func TestLimitsPolicy(t *testing.T) {
	s := cluster.Space(t)
	s.Kubectl("create", "role", "tenant", "--verb=*", "--resource=delegations,delegationschedules,remoteagents")
	s.Kubectl("create", "rolebinding", "tenant", "--role=tenant", "--user=tina")
	tenant := client.NewDryRunClient(as(t, s, "tina"))
	harness.Eventually(t, harness.Patience, "the role to be in force", func(ctx context.Context) (bool, string) {
		err := tenant.List(ctx, &v1alpha1.DelegationList{}, client.InNamespace(s.Namespace))
		return err == nil, fmt.Sprint(err)
	})

	// This Delegation is older than the policy, and beyond all its limits.
	old := s.Delegation("old").Build()
	old.Spec.Message.Metadata = &apiextensionsv1.JSON{Raw: []byte(nest("a", 100, "1"))}
	old.Annotations = map[string]string{v1alpha1.HintAnnotation: strings.Repeat("x", 1000)}
	addFinalizers(old, 20)
	addOwners(old, 20, strings.Repeat("x", 1000))
	setAction := func(action string) {
		for _, binding := range strings.Fields(s.Kubectl("get", "validatingadmissionpolicybindings", "-o=name")) {
			if strings.HasSuffix(binding, "-operator-limits") { // other tests install copies
				s.Kubectl("patch", binding, "--type=merge", "-p", `{"spec":{"validationActions":["`+action+`"]}}`)
			}
		}
		awaitLimits(t, s, action == "Deny")
	}
	awaitLimits(t, s, true)
	setAction("Audit")
	small := s.Delegation("small").Build()
	s.Create(old, small)
	setAction("Deny")

	create := func(o client.Object) error { return tenant.Create(t.Context(), o) }
	createWith := func(change func(*v1alpha1.Delegation)) error {
		d := s.Delegation("new").Build()
		change(d)
		return create(d)
	}
	withData := func(data string) *v1alpha1.Delegation { return s.Delegation("new").Data(data).Build() }
	patch := func(d *v1alpha1.Delegation, text string) error {
		return tenant.Patch(t.Context(), d.DeepCopy(), client.RawPatch(types.MergePatchType, []byte(text)))
	}
	annotate := func(key string, size int) string {
		return fmt.Sprintf(`{"metadata":{"annotations":{%q:%q}}}`, key, strings.Repeat("x", size))
	}
	delivered := s.Delegation("new").Build()
	delivered.Finalizers = []string{v1alpha1.DeliveryFinalizer}
	addFinalizers(delivered, 8)
	crowdedAgent := s.RemoteAgent("https://finance.example.com").Build()
	addFinalizers(crowdedAgent, 9)
	journaledAgent := s.RemoteAgent("https://finance.example.com").Build() // the author policy covers Delegations
	journaledAgent.Annotations = map[string]string{v1alpha1.JournalAnnotation: strings.Repeat("x", 20000)}
	openTo := func(value string) client.Object {
		return s.RemoteAgent("https://finance.example.com").OpenTo(map[string]string{"team": value}).Build()
	}
	deepFields := `{"metadata":{"managedFields":[{"manager":"m","operation":"Update","apiVersion":"a2a.delegation.dev/v1alpha1",` +
		`"fieldsType":"FieldsV1","fieldsV1":` + nest("f:a", 100, "{}") + `}]}}`
	for name, c := range map[string]struct {
		err error
		// refusal is a part of the error; empty if the write is accepted.
		refusal string
	}{
		"data 29 deep": {create(withData(nest("a", 29, "1"))), ""},
		"data 30 deep": {create(withData(nest("a", 30, "1"))), "nested"},
		"lists 9,993 deep": {
			create(withData(`{"a":` + strings.Repeat("[", 9993) + strings.Repeat("]", 9993) + "}")),
			"nested",
		},
		"list of 10,001":        {create(withData(`{"a":[` + strings.Repeat("1,", 10_000) + "1]}")), "10,000 entries"},
		"deep template":         {create(s.Schedule("@daily", withData(nest("a", 100, "1")))), "nested"},
		"deep managedFields":    {patch(small, deepFields), "nested"},
		"8 finalizers and ours": {s.Client.Create(t.Context(), delivered, client.DryRunAll), ""},
		"9 finalizers":          {create(crowdedAgent), "metadata.finalizers"},
		"long finalizer": {
			patch(small, `{"metadata":{"finalizers":["example.com/`+strings.Repeat("x", 400)+`"]}}`),
			"metadata.finalizers",
		},
		"8 owners": {createWith(func(d *v1alpha1.Delegation) { addOwners(d, 8, strings.Repeat("x", 253)) }), ""},
		"9 owners": {createWith(func(d *v1alpha1.Delegation) { addOwners(d, 9, "x") }), "metadata.ownerReferences"},
		"long owner": {
			createWith(func(d *v1alpha1.Delegation) { addOwners(d, 1, strings.Repeat("x", 513)) }),
			"metadata.ownerReferences",
		},
		"selector":                {create(openTo("books")), ""},
		"long selector":           {create(openTo(strings.Repeat("x", 64))), "selector"},
		"long journal":            {create(journaledAgent), "too long"},
		"long traceparent":        {patch(small, annotate(v1alpha1.TraceparentAnnotation, 513)), "too long"},
		"long foreign annotation": {patch(small, annotate("example.com/note", 20000)), ""},
		"operator's long journal": {
			s.Client.Patch(t.Context(), small.DeepCopy(),
				client.RawPatch(types.MergePatchType, []byte(annotate(v1alpha1.JournalAnnotation, 20000))), client.DryRunAll),
			"",
		},
		"old object is canceled":  {patch(old, `{"spec":{"cancel":true}}`), ""},
		"old object is released":  {patch(old, `{"metadata":{"finalizers":["example.com/f1"]}}`), ""},
		"old object's hint grows": {patch(old, annotate(v1alpha1.HintAnnotation, 2000)), "too long"},
	} {
		if (c.err == nil) != (c.refusal == "") || !strings.Contains(fmt.Sprint(c.err), c.refusal) {
			t.Errorf("%s: got %.500v; want the refusal %q", name, c.err, c.refusal)
		}
	}
}
