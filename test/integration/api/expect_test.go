// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package api

import (
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestExpectationSchema(t *testing.T) {
	const response = "spec.expect.tools[0].response"
	expecting := func(pairs ...any) *unstructured.Unstructured { return delegation(withExpectation(pairs...)) }
	tool := func(pairs ...any) *unstructured.Unstructured { return expecting("tools", []any{object(pairs...)}) }

	checkManifests(t, []row{
		{name: "accepts a text", manifest: expecting("text", "paid")},
		{name: "accepts data", manifest: expecting("data", object("done", true))},
		{name: "accepts a tool", manifest: tool("name", "pay", "response", object("state", "paid"))},
		{name: "accepts a tool's name alone", manifest: tool("name", "pay")},
		{name: "accepts a tool's text", manifest: tool("name", "pay", "text", "Paid")},
		{name: "refuses an empty expectation", manifest: expecting(), invalid: "spec.expect"},
		{name: "refuses an empty text", manifest: expecting("text", ""), invalid: "spec.expect.text"},
		{name: "refuses empty data", manifest: expecting("data", object()), invalid: "spec.expect.data"},
		{name: "refuses data that is a list", manifest: expecting("data", []any{"a"}), invalid: "spec.expect.data"},
		{name: "refuses an empty list of tools", manifest: expecting("tools", []any{}), invalid: "spec.expect.tools"},
		{name: "refuses an empty response", manifest: tool("name", "pay", "response", object()), invalid: response},

		// The API server prunes a null before it validates.
		{name: "refuses nothing but a null text", manifest: expecting("text", nil), invalid: "spec.expect"},
		{name: "refuses nothing but null data", manifest: expecting("data", nil), invalid: "spec.expect"},
		{name: "refuses nothing but null tools", manifest: expecting("tools", nil), invalid: "spec.expect"},

		{
			name:     "refuses an expectation on a reply",
			manifest: delegation(set(question("job"), "spec", "continues"), withExpectation("text", "paid")),
			invalid:  "spec.expect",
		},
		{
			name:     "accepts an expectation in a schedule",
			manifest: scheduled(set(object("text", "paid"), "spec", "template", "spec", "expect")),
		},
		{
			name:     "refuses an empty expectation in a schedule",
			manifest: scheduled(set(object(), "spec", "template", "spec", "expect")),
			invalid:  "spec.template.spec.expect",
		},
	})
}

func TestNullInAPatternIsKept(t *testing.T) {
	job := delegation(withExpectation("data", object("error", nil)))

	if err := tryCreate(t, cluster.Space(t), job); err != nil {
		t.Fatal(err)
	}

	_, found, _ := unstructured.NestedFieldNoCopy(job.Object, "spec", "expect", "data", "error")
	assert.Equal(t, "the pattern has its member", found, true)
}

func TestExpectationIsMutable(t *testing.T) {
	checkUpdates(t, cluster.Space(t), []updateCase{
		{
			name:   "accepts adding one",
			update: withExpectation("text", "paid"),
		},
		{
			name:   "accepts changing it",
			given:  withExpectation("text", "paid"),
			update: withExpectation("data", object("done", true)),
		},
		{
			name:   "accepts removing it",
			given:  withExpectation("text", "paid"),
			update: unset("spec", "expect"),
		},
	})
}

func TestExpectationOfAFinishedJob(t *testing.T) {
	completed := object("phase", "Completed")
	done := object("action", "Done", "attempt", int64(1), "time", "2026-09-30T03:30:00Z")
	expectState := func(state string) change {
		return withExpectation("tools", []any{object("name", "pay", "response", object("state", state))})
	}

	tests := map[string]struct {
		status  map[string]any
		given   change
		update  change
		invalid string
	}{
		"can't be added once the job has completed": {
			status:  completed,
			given:   unset("spec", "expect"),
			update:  expectState("paid"),
			invalid: "spec.expect",
		},
		"can't be changed then, even inside a pattern": {
			status:  completed,
			given:   expectState("paid"),
			update:  expectState("sent"),
			invalid: "spec.expect",
		},
		"doesn't keep other fields from changing": {
			status: completed,
			given:  expectState("paid"),
			update: set(int64(60), "spec", "ttlSecondsAfterFinished"),
		},
		"can be removed": {
			status: completed,
			given:  expectState("paid"),
			update: unset("spec", "expect"),
		},
		"can be corrected if a user has marked the job as done": {
			status: object("phase", "Completed", "delivery", object("resolution", done)),
			given:  expectState("unpaid"),
			update: expectState("paid"),
		},
		"can be corrected for the retry of a failed job": {
			status: object("phase", "Failed"),
			given:  expectState("unpaid"),
			update: expectState("paid"),
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			s := cluster.Space(t)
			job := delegation(tc.given)
			job.SetNamespace(s.Namespace)
			s.Create(job)
			job.Object["status"] = tc.status
			if err := s.Client.Status().Update(t.Context(), job); err != nil {
				t.Fatal(err)
			}

			tc.update(job)
			err := s.Client.Update(t.Context(), job)

			requireVerdict(t, err, tc.invalid)
		})
	}
}

func withExpectation(pairs ...any) change { return set(object(pairs...), "spec", "expect") }
