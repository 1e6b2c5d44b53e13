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

func TestLimitsPolicy(t *testing.T) {
	s := cluster.Space(t)
	s.Kubectl("create", "role", "tenant", "--verb=*", "--resource=delegations,delegationschedules,remoteagents")
	s.Kubectl("create", "rolebinding", "tenant", "--role=tenant", "--user=tina")
	awaitRight(t, s, "tina", "list", "delegations")
	tenant := as(t, s, "tina")

	old := createBeyondLimits(t, s)
	small := s.Delegation("small").Build()
	s.Create(small)

	create := func(o client.Object) error { return tryCreate(t, tenant, o) }
	patch := func(d *v1alpha1.Delegation, text string) error { return tryPatch(t, tenant, d, text) }
	newAgent := func() *harness.RemoteAgentBuilder { return s.RemoteAgent("https://finance.example.com") }

	t.Run("nesting and lists", func(t *testing.T) {
		withData := func(data string) *v1alpha1.Delegation { return s.Delegation("new").Data(data).Build() }
		deepLists := `{"a":` + strings.Repeat("[", 9993) + strings.Repeat("]", 9993) + "}"
		deepFields := `{"metadata":{"managedFields":[{"manager":"m","operation":"Update","apiVersion":"a2a.delegation.dev/v1alpha1",` +
			`"fieldsType":"FieldsV1","fieldsV1":` + nest("f:a", 100, "{}") + `}]}}`

		checkOutcomes(t, map[string]outcome{
			"allows data 29 deep":        allowed(create(withData(nest("a", 29, "1")))),
			"refuses data 30 deep":       refused(create(withData(nest("a", 30, "1"))), "nested"),
			"refuses lists 9,993 deep":   refused(create(withData(deepLists)), "nested"),
			"refuses a list of 10,001":   refused(create(withData(`{"a":[`+strings.Repeat("1,", 10_000)+"1]}")), "10,000 entries"),
			"refuses a deep template":    refused(create(s.Schedule("@daily", withData(nest("a", 100, "1")))), "nested"),
			"refuses deep managedFields": refused(patch(small, deepFields), "nested"),
		})
	})

	t.Run("finalizers", func(t *testing.T) {
		delivered := s.Delegation("new").Build()
		delivered.Finalizers = []string{v1alpha1.DeliveryFinalizer}
		addFinalizers(delivered, 8)

		crowded := newAgent().Build()
		addFinalizers(crowded, 9)

		addLong := `{"metadata":{"finalizers":["example.com/` + strings.Repeat("x", 400) + `"]}}`

		checkOutcomes(t, map[string]outcome{
			"allows 8 and the operator's": allowed(tryCreate(t, s.Client, delivered)),
			"refuses 9":                   refused(create(crowded), "metadata.finalizers"),
			"refuses a long one":          refused(patch(small, addLong), "metadata.finalizers"),
		})
	})

	t.Run("owners", func(t *testing.T) {
		withOwners := func(count int, name string) *v1alpha1.Delegation {
			d := s.Delegation("new").Build()
			addOwners(d, count, name)
			return d
		}

		checkOutcomes(t, map[string]outcome{
			"allows 8":           allowed(create(withOwners(8, strings.Repeat("x", 253)))),
			"refuses 9":          refused(create(withOwners(9, "x")), "metadata.ownerReferences"),
			"refuses a long one": refused(create(withOwners(1, strings.Repeat("x", 513))), "metadata.ownerReferences"),
		})
	})

	t.Run("selectors", func(t *testing.T) {
		openTo := func(team string) client.Object { return newAgent().OpenTo(map[string]string{"team": team}).Build() }

		checkOutcomes(t, map[string]outcome{
			"allows a short value": allowed(create(openTo("books"))),
			"refuses a long value": refused(create(openTo(strings.Repeat("x", 64))), "selector"),
		})
	})

	t.Run("annotations", func(t *testing.T) {
		journaled := newAgent().Build() // the author policy covers Delegations
		journaled.Annotations = map[string]string{v1alpha1.JournalAnnotation: strings.Repeat("x", 20000)}

		checkOutcomes(t, map[string]outcome{
			"refuses a long journal":                    refused(create(journaled), "too long"),
			"refuses a long traceparent":                refused(patch(small, annotationPatch(v1alpha1.TraceparentAnnotation, 513)), "too long"),
			"allows a long foreign annotation":          allowed(patch(small, annotationPatch("example.com/note", 20000))),
			"allows a long journal from a trusted user": allowed(tryPatch(t, s.Client, small, annotationPatch(v1alpha1.JournalAnnotation, 20000))),
		})
	})

	t.Run("an object that is older than the policy", func(t *testing.T) {
		checkOutcomes(t, map[string]outcome{
			"can be canceled":     allowed(patch(old, `{"spec":{"cancel":true}}`)),
			"can lose finalizers": allowed(patch(old, `{"metadata":{"finalizers":["example.com/f1"]}}`)),
			"can't grow":          refused(patch(old, annotationPatch(v1alpha1.HintAnnotation, 2000)), "too long"),
		})
	})
}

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

// createBeyondLimits creates a Delegation that exceeds all limits, while the policy only audits.
func createBeyondLimits(t *testing.T, s *harness.Space) *v1alpha1.Delegation {
	t.Helper()

	d := s.Delegation("old").Build()
	d.Spec.Message.Metadata = &apiextensionsv1.JSON{Raw: []byte(nest("a", 100, "1"))}
	d.Annotations = map[string]string{v1alpha1.HintAnnotation: strings.Repeat("x", 1000)}
	addFinalizers(d, 20)
	addOwners(d, 20, strings.Repeat("x", 1000))

	awaitLimitsAction(t, s, "Deny")
	setLimitsAction(t, s, "Audit")
	s.Create(d)
	setLimitsAction(t, s, "Deny")

	return d
}

func setLimitsAction(t *testing.T, s *harness.Space, action string) {
	t.Helper()

	for _, binding := range strings.Fields(s.Kubectl("get", "validatingadmissionpolicybindings", "-o=name")) {
		if strings.HasSuffix(binding, "-operator-limits") { // other tests install copies
			s.Kubectl("patch", binding, "--type=merge", "-p", `{"spec":{"validationActions":["`+action+`"]}}`)
		}
	}

	awaitLimitsAction(t, s, action)
}

// awaitLimitsAction waits until an action of the limits policy, Deny or Audit, is in force.
func awaitLimitsAction(t *testing.T, s *harness.Space, action string) {
	t.Helper()

	probe := s.Delegation("probe").Build()
	addFinalizers(probe, 20)

	harness.Eventually(t, harness.Patience, "the limits policy to "+action, func(context.Context) (bool, string) {
		err := tryCreate(t, s.Client, probe)
		denied := err != nil
		return denied == (action == "Deny"), verdict(err)
	})
}

func annotationPatch(key string, size int) string {
	return fmt.Sprintf(`{"metadata":{"annotations":{%q:%q}}}`, key, strings.Repeat("x", size))
}
