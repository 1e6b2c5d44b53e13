// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"strings"
	"testing"
	"time"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestClaimHasAPreviewOfTheReply(t *testing.T) {
	tests := map[string]struct {
		parts []v1alpha1.Part
		want  string
	}{
		"texts and data are joined": {
			parts: []v1alpha1.Part{{Text: new("yes")}, {Data: approvalJSON()}},
			want:  `yes {"approved":true}`,
		},
		"a valueFrom isn't shown": {
			parts: []v1alpha1.Part{
				{ValueFrom: &v1alpha1.ValueSource{SecretKeyRef: &v1alpha1.KeyReference{Name: "login", Key: "password"}}},
				{Text: new("use this")},
			},
			want: "use this",
		},
		"all parts together have at most 256 bytes": {
			parts: []v1alpha1.Part{{Text: new(strings.Repeat("a", 255))}, {Text: new("bc")}},
			want:  strings.Repeat("a", 255) + " ",
		},
		"no character is broken": {
			parts: []v1alpha1.Part{{Text: new(strings.Repeat("€", 100))}},
			want:  strings.Repeat("€", 85),
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.ReplyToTaskIn(v1alpha1.TaskStateInputRequired)
			w.Delegation.Spec.Message.Parts = test.parts

			w.Settle()

			assert.Equal(t, "the preview of the claim", requireLatestClaim(w).Preview, test.want)

			w.JournalAttempt(1)
			w.RespondWithTask(wire.SendMessage, defaultTaskID, v1alpha1.TaskStateWorking)
			w.Result.Task.Timestamp = start.Add(time.Second)
			w.Settle()

			assert.Equal(t, "IsReplied", w.Related.Job.Status.LatestQuestion().IsReplied(), true)
			assert.Equal(t, "the preview of the accepted reply", requireLatestClaim(w).Preview, test.want)
		})
	}
}

func TestClaimReportsWhetherThePreviewOmitsAPartOfTheReply(t *testing.T) {
	tests := map[string]struct {
		parts           []v1alpha1.Part
		requestMetadata *apiextensionsv1.JSON
		wantHasMore     bool
	}{
		"text and data are shown in full": {
			parts: []v1alpha1.Part{{Text: new("no")}, {Data: approvalJSON()}},
		},
		"the metadata of a part is omitted": {
			parts:       []v1alpha1.Part{{Text: new("no"), Metadata: approvalJSON()}},
			wantHasMore: true,
		},
		"a valueFrom before a text is omitted": {
			parts:       []v1alpha1.Part{{ValueFrom: &v1alpha1.ValueSource{}}, {Text: new("no")}},
			wantHasMore: true,
		},
		"the request metadata is omitted": {
			parts:           []v1alpha1.Part{{Text: new("no")}},
			requestMetadata: approvalJSON(),
			wantHasMore:     true,
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			w.ReplyToTaskIn(v1alpha1.TaskStateInputRequired)
			w.Delegation.Spec.Message.Parts = test.parts
			w.Delegation.Spec.RequestMetadata = test.requestMetadata

			w.Settle()

			assert.Equal(t, "hasMore", record.Summarize(w.Related.Job).LatestClaim().HasMore, test.wantHasMore)
		})
	}
}

func approvalJSON() *apiextensionsv1.JSON {
	return &apiextensionsv1.JSON{Raw: []byte(`{"approved":true}`)}
}

// requireLatestClaim returns the claim on the latest question of the reply's job.
func requireLatestClaim(w *world) *v1alpha1.Reply {
	w.t.Helper()

	claim := w.Related.Job.Status.LatestQuestion().Reply
	if claim == nil {
		w.t.Fatal("the job's latest question has no claim, want one")
	}

	return claim
}
