// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"testing"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// adkRejection is the data with which a reply rejects a tool call at ADK.
const adkRejection = `{"id":"a","name":"adk_request_confirmation","response":{"confirmed":false}}`

func TestReplyToADKIsDescribedByItsDecisionAndComment(t *testing.T) {
	reply := &v1alpha1.Delegation{}
	reply.Spec.Continues = &v1alpha1.QuestionReference{}
	reply.Spec.Message.Parts = []v1alpha1.Part{{Data: &apiextensionsv1.JSON{Raw: []byte(adkRejection)}}}
	reply.Spec.Message.Metadata = &apiextensionsv1.JSON{Raw: []byte(`{"comment":"Too late"}`)}

	assert.Equal(t, "description", DescribeAnswer(reply), "rejected: Too late")
}

func TestPreviewOfAReplyToADKIsQuotedAsItsDecision(t *testing.T) {
	reply := &v1alpha1.Reply{Preview: adkRejection, HasMore: true}

	assert.Equal(t, "quote", QuoteReply(reply), "“rejected”")
}
