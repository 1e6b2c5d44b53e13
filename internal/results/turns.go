// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// A task doesn't show which turn an artifact belongs to. If the texts before and after a reply are streamed or share a
// name, they look like pieces of one text. Only the results that were stored with the question tell them apart.

// Turns is the set of texts that a task had already returned when it asked a question. It may be nil.
type Turns map[turnText]bool

type turnText struct {
	firstArtifactID string
	digest          string
}

// EarlierTurns returns the texts that were stored with a job's questions, except for the open one.
func EarlierTurns(status *v1alpha1.DelegationStatus) Turns {
	open := status.OpenQuestion()

	turns := Turns{}
	for _, question := range status.Questions {
		if open != nil && open.Number == question.Number {
			continue
		}

		for _, entry := range question.Artifacts {
			turns[turnText{firstArtifactID: entry.ArtifactID, digest: entry.Digest}] = true
		}
	}

	return turns
}

// join is like Join, but doesn't append a new artifact to the text of an earlier turn.
func (t Turns) join(parts []Part, message []byte) []Part {
	joined := slices.Grow([]Part(nil), len(parts))
	for fragments := range runs(parts, isContinuation) {
		for len(fragments) > 0 {
			length := t.firstTurnLength(fragments)
			joined = append(joined, Join(fragments[:length], message)...)
			fragments = fragments[length:]
		}
	}

	return joined
}

// firstTurnLength returns how many fragments belong to the same turn as the first, including a repetition of its text.
func (t Turns) firstTurnLength(fragments []Part) int {
	if len(t) == 0 {
		return len(fragments)
	}

	hash := sha256.New()
	length := 0
	complete := false

	for artifact := range runs(fragments, haveSameArtifact) {
		if complete {
			if repeats(concatenate(fragments[:length]), concatenate(artifact)) {
				length += len(artifact)
			}
			break
		}

		for _, fragment := range artifact {
			_, _ = hash.Write(fragment.Content) // writing to a hash can't fail
		}
		length += len(artifact)

		sum := fmt.Sprintf(digestPrefix+"%x", hash.Sum(nil))
		complete = t[turnText{firstArtifactID: fragments[0].ArtifactID, digest: sum}]
	}

	return length
}
