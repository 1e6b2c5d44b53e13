// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"testing"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestMetadataHidesTheStoredTokensOfOneModelCall(t *testing.T) {
	d := &v1alpha1.Delegation{}
	d.Status.TaskMetadata = &apiextensionsv1.JSON{Raw: []byte(`{
		"adk_author": "shop",
		"adk_usage_metadata": {"totalTokenCount": 1100},
		"usage": {"promptTokens": 9900}
	}`)}

	facts := Metadata(d)

	assert.Equal(t, "facts", facts, []Fact{{"adk_author", "shop"}, {"usage.promptTokens", "9900"}})
}
