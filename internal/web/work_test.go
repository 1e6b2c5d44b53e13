// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"net/url"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestSearchFindsAJobThatHasEveryWord(t *testing.T) {
	d := &v1alpha1.Delegation{}
	d.Spec.Message.Parts = []v1alpha1.Part{{Text: new("Refund order 17 to Müller")}}
	d.Status.Summary = "the bank has refused"

	for search, want := range map[string]bool{
		"müller REFUND":  true,
		"refund refused": true,
		"refund invoice": false,
	} {
		assert.Equal(t, search, matchesSearch(d, url.Values{"q": {search}}), want)
	}
}
