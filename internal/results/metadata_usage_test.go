// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"os"
	"slices"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestTaskMetadataOmitsTheTokensOfOneModelCall(t *testing.T) {
	tests := map[string]struct {
		recording   string
		wantOmitted string
	}{
		"ADK's last call is omitted": {
			recording:   "../expect/testdata/adk-2.17-reflected-error.json",
			wantOmitted: "adk_usage_metadata",
		},
		"kagent's last call is omitted, and its total is kept": {
			recording:   "../expect/testdata/kagent-adk-1.0-placeholder.json",
			wantOmitted: "kagent.dev/a2a/usage",
		},
		"VoltAgent's last step is omitted": {
			recording:   "../a2a/decode/testdata/voltagent-2.10-approval.json",
			wantOmitted: "usage",
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			task, err := os.ReadFile(tc.recording)
			assert.Same(t, "error", err, nil)
			metadata := gjson.GetBytes(task, "metadata")

			stored := gjson.ParseBytes(boundedMetadata([]byte(metadata.Raw)).Raw).Map()

			var omitted []string
			for key := range metadata.Map() {
				if !stored[key].Exists() {
					omitted = append(omitted, key)
				}
			}
			slices.Sort(omitted)
			assert.Equal(t, "omitted keys", omitted, []string{tc.wantOmitted})
			assert.Same(t, "truncated", stored["truncated"].Exists(), false)
		})
	}
}

func TestTaskMetadataWithOnlyTheTokensOfOneModelCallIsAbsent(t *testing.T) {
	stored := boundedMetadata([]byte(`{"kagent_usage_metadata":{"totalTokenCount":1100}}`))

	assert.Equal(t, "status.taskMetadata", stored, nil)
}
