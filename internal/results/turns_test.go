// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

func TestSave_keepsTheTextsOfTwoTurnsApart(t *testing.T) {
	piece := func(id, content string) wire.Artifact { return artifact(id, "", text(content)) }

	for name, tc := range map[string]struct {
		atQuestion []wire.Artifact
		atEnd      []wire.Artifact
		wantResult string
	}{
		"the result is the text after the reply": {
			atQuestion: []wire.Artifact{piece("a", "When?")},
			atEnd:      []wire.Artifact{piece("a", "When?"), piece("b", "All paid.")},
			wantResult: "All paid.",
		},
		"the words of each turn are joined": {
			atQuestion: []wire.Artifact{piece("a", "When"), piece("b", "?")},
			atEnd:      []wire.Artifact{piece("a", "When"), piece("b", "?"), piece("c", "All"), piece("d", " paid.")},
			wantResult: "All paid.",
		},
		"a repetition belongs to the turn that it repeats": {
			atQuestion: []wire.Artifact{piece("a", "When?"), piece("b", "When?")},
			atEnd:      []wire.Artifact{piece("a", "When?"), piece("b", "When?"), piece("c", "All paid.")},
			wantResult: "All paid.",
		},
		"an artifact that the agent continues stays whole": {
			atQuestion: []wire.Artifact{piece("a", "Dear")},
			atEnd:      []wire.Artifact{artifact("a", "", text("Dear"), text(" Ms Lee"))},
			wantResult: "Dear Ms Lee",
		},
		"a new text may begin like an earlier one": {
			atQuestion: []wire.Artifact{piece("a", "Dear")},
			atEnd:      []wire.Artifact{piece("b", "Dear"), piece("c", " Ms Lee")},
			wantResult: "Dear Ms Lee",
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			d := f.delegation("d")
			d.Status.State = v1alpha1.TaskStateInputRequired
			d.Status.Questions = []v1alpha1.Question{{Number: 1}}
			f.save(d, returnedArtifacts(v1alpha1.TaskStateInputRequired, tc.atQuestion))

			d.Status.Phase = v1alpha1.PhaseCompleted
			f.save(d, returnedArtifacts(v1alpha1.TaskStateCompleted, tc.atEnd))

			if got := d.Status.Result.Preview; got != tc.wantResult {
				t.Errorf("the result is %q, want %q", got, tc.wantResult)
			}
		})
	}
}

func returnedArtifacts(state v1alpha1.TaskState, artifacts []wire.Artifact) Returned {
	r := returned(state, "")
	r.Task.Artifacts = artifacts
	return r
}
