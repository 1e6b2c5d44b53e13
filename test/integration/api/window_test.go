// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package api

import (
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

func TestWindowSchema(t *testing.T) {
	const twoAM = "2130-01-07T02:00:00Z"
	window := func(notBefore, notAfter string) *unstructured.Unstructured {
		return delegation(set(notBefore, "spec", "notBefore"), set(notAfter, "spec", "notAfter"))
	}

	checkManifests(t, []row{
		{name: "accepts a start alone", manifest: delegation(set(twoAM, "spec", "notBefore"))},
		{name: "accepts a window", manifest: window(twoAM, "2130-01-07T03:00:00Z")},
		{name: "compares instants and not texts", manifest: window("2130-01-07T03:30:00+02:00", twoAM)},
		{name: "refuses an empty window", manifest: window(twoAM, twoAM), invalid: "spec.notBefore"},
		{name: "refuses a window that closes first", manifest: window(twoAM, "2130-01-07T01:00:00Z"), invalid: "spec.notBefore"},
		{name: "refuses a malformed start", manifest: delegation(set("saturday", "spec", "notBefore")), invalid: "spec.notBefore"},
		{name: "refuses a start on a reply", manifest: delegation(asReply(), set(twoAM, "spec", "notBefore")), invalid: "spec.notBefore"},
	})
}
