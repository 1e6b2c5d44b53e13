// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/decode"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// The recording is the task of a SequentialAgent with three steps.
func TestCollect_takesTheLastStepOfADKsPipelineForTheMainResult(t *testing.T) {
	recorded, err := os.ReadFile("../a2a/decode/testdata/adk-js-2.0-pipeline.json")
	if err != nil {
		t.Fatal(err)
	}
	result := decode.TaskResult(gjson.ParseBytes(recorded), "")

	parts := Collect(&result, nil)

	assert.Equal(t, "number of texts", len(parts), 3)
	assert.Equal(t, "main result", string(parts[mainIndex(parts)].Content), `{"warehouse": "Leeds", "count": 3}`)
}

func TestCollect_keepsTheStepsOfAPipelineApart(t *testing.T) {
	for name, steps := range map[string][]string{
		"each step ends with a newline": {"Nine invoices are open.\n", "Eight invoices are open.\n"},
		"a step is one word":            {"Nine invoices are open.", "OK", "Please pay nine invoices."},
		"a step is empty":               {"Nine invoices are open.", "", "8"},
		"the steps have no spaces":      {"请求已经收到。", "发票已经支付。"},
	} {
		t.Run(name, func(t *testing.T) {
			parts := collectUnnamed(steps, "")

			assert.Equal(t, "number of texts", len(parts), len(steps))
			assert.Equal(t, "main result", string(parts[mainIndex(parts)].Content), steps[len(steps)-1])
		})
	}
}

func TestCollect_joinsArtifactsThatAreEvidentlyPieces(t *testing.T) {
	for name, tc := range map[string]struct {
		pieces  []string
		message string
	}{
		"they meet at spaces":                   {pieces: []string{"Nine invoices are open. ", "One is a copy.", " Eight are due."}},
		"they meet inside a word":               {pieces: []string{"The books are recon", "ciled."}},
		"they meet before punctuation":          {pieces: []string{"The books are reconciled", "."}},
		"they divide a sentence without spaces": {pieces: []string{"所有的发票", "都已经支付。"}},
		"they are tokens":                       {pieces: []string{`{"`, "open", `":`, "8", "}"}},
		"only some of them meet at a newline":   {pieces: []string{"These invoices", " are open:\n", "Invoice 17 of May"}},
		"they are too many for a pipeline":      {pieces: slices.Repeat([]string{"One more is paid.\n"}, 40)},
		"they add up to the message": {
			pieces:  []string{"Nine are open.\n", "One is a copy."},
			message: "Nine are open.\nOne is a copy.",
		},
	} {
		t.Run(name, func(t *testing.T) {
			parts := collectUnnamed(tc.pieces, tc.message)

			assert.Equal(t, "main result", string(parts[mainIndex(parts)].Content), strings.Join(tc.pieces, ""))
		})
	}
}

// collectUnnamed returns the parts of a completed task that has an unnamed artifact for each text.
func collectUnnamed(texts []string, message string) []Part {
	task := &wire.Task{State: v1alpha1.TaskStateCompleted, MessageParts: messageOf(text(message))}
	for i, content := range texts {
		task.Artifacts = append(task.Artifacts, artifact(strconv.Itoa(i), "", text(content)))
	}

	return Collect(&wire.Result{Task: task}, nil)
}
