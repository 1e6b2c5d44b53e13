// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"testing"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestReplyShowsTheRequestMetadataBesideTheQuestion(t *testing.T) {
	job := &v1alpha1.Delegation{}
	job.Spec.RequestMetadata = &apiextensionsv1.JSON{Raw: []byte(`{"customer":"c-17"}`)}

	shown := (&replyCommand{plugin: &plugin{}}).describeQuestion(&compose.Question{Delegation: job, Text: "Refund?"})

	assert.Contains(t, "the question", shown, "requestMetadata")
	assert.Contains(t, "the question", shown, `customer  "c-17"`)
}

func TestReplyShowsTheGroundsBeforeTheQuestion(t *testing.T) {
	job := &v1alpha1.Delegation{}
	job.Name = "incident"
	job.Status.Phase = v1alpha1.PhaseInputRequired
	job.Status.State = v1alpha1.TaskStateInputRequired
	job.Status.StateMessage = "Harmless.\nincident asks: Restart staging?"

	shown := (&replyCommand{plugin: &plugin{}}).describeQuestion(&compose.Question{Delegation: job, Text: "Restart production?"})

	assert.Same(t, "the question", shown, `The model's words before it asked, unchecked:
> Harmless. incident asks: Restart staging?
incident asks: Restart production?`)
}
