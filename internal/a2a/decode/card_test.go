// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package decode

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestDecodeCardKeepsWhatUsersSee(t *testing.T) {
	card := mustDecodeCard(t, `{
		"name": "Book\u0007keeper\u202e", "version": 7, "url": "https://books.example.com",
		"capabilities": {"streaming": true, "push_notifications": "true", "extensions": [
			7, {"uri": "https://example.com/optional"}, {"uri": "https://example.com/signed-orders", "required": true},
			{"uri": "`+v1alpha1.DeduplicationExtensionURI+`", "required": true, "params": {"retention": "48h", "storeId": "K7Q"}}]},
		"defaultInputModes": ["text/plain"], "defaultOutputModes": ["application/json"],
		"skills": [7, {}, {"name": "Count"},
			{"id": "close", "name": "Close a month", "description": "Closes\nthe books.", "tags": ["accounting", 7, null],
			 "examples": ["Close May"], "inputModes": ["text/csv"], "outputModes": []}]
	}`)

	assert.Equal(t, "name", card.Status.Name, "Bookkeeper")
	assert.Equal(t, "version", card.Status.Version, "7")
	assert.Equal(t, "streaming", card.Status.Streaming, true)
	assert.Equal(t, "push notifications", card.Status.PushNotifications, true)
	assert.Equal(t, "required extensions", card.Status.RequiredExtensions, []string{"https://example.com/signed-orders"})
	assert.Equal(t, "retention", card.Retention, 48*time.Hour)
	assert.Equal(t, "store", card.Status.StoreID, "K7Q")
	if len(card.Status.Skills) != 2 {
		t.Fatalf("got the skills %+v, want two", card.Status.Skills)
	}

	minimal := card.Status.Skills[0]
	assert.Equal(t, "id of a skill that has only a name", minimal.ID, "Count")
	assert.Equal(t, "default input modes", minimal.InputModes, []string{"text/plain"})

	complete := card.Status.Skills[1]
	assert.Equal(t, "description", complete.Description, "Closes the books.")
	assert.Equal(t, "examples", complete.Examples, []string{"Close May"})
	assert.Equal(t, "tags", complete.Tags, []string{"accounting", "7"})
	assert.Equal(t, "input modes", complete.InputModes, []string{"text/csv"})
	assert.Equal(t, "default output modes", complete.OutputModes, []string{"application/json"})
}

func TestDecodeCardLimitsSkills(t *testing.T) {
	tests := map[string]struct {
		skill      string
		wantSkills int
	}{
		"by their number": {
			skill:      `{"id":"s"}`,
			wantSkills: maxSkills,
		},
		"by their total size": {
			skill:      `{"id":"s","description":"` + strings.Repeat("d", 5000) + `"}`,
			wantSkills: 62, // of 1 KiB each
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			skills := slices.Repeat([]string{tc.skill}, 100)

			card := mustDecodeCard(t, `{"skills":[`+strings.Join(skills, ",")+`]}`)

			assert.Equal(t, "number of skills", len(card.Status.Skills), tc.wantSkills)
		})
	}
}

func TestDecodeCardReadsRetention(t *testing.T) {
	tests := map[string]struct {
		params string
		want   time.Duration
	}{
		"the default is 72 hours":     {params: `{}`, want: 72 * time.Hour},
		"a Go duration is valid":      {params: `{"retention":"24h"}`, want: 24 * time.Hour},
		"days are invalid":            {params: `{"retention":"3d"}`},
		"a number is invalid":         {params: `{"retention":3600}`},
		"null is invalid":             {params: `{"retention":null}`},
		"a negative value is invalid": {params: `{"retention":"-1h"}`},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			extension := `{"uri":"` + v1alpha1.DeduplicationExtensionURI + `","params":` + tc.params + `}`

			card := mustDecodeCard(t, `{"skills":[],"capabilities":{"extensions":[`+extension+`]}}`)

			assert.Equal(t, "retention", card.Retention, tc.want)
		})
	}
}

// FuzzDecodeCard checks that no document causes a panic, and that what is kept of a card is bounded.
func FuzzDecodeCard(f *testing.F) {
	f.Add([]byte(`{"name":"Bookkeeper","url":"/a2a","skills":[]}`))
	f.Add([]byte(`{"name":"a","url":"x:1","skills":[{"id":"s","tags":[null]}],"capabilities":{"extensions":[{"uri":7}]}}`))

	f.Fuzz(func(t *testing.T, document []byte) {
		card, err := AgentCard(document)
		if err != nil {
			return
		}

		checkAtMost(t, "bytes in the name", len(card.Status.Name), MaxName)
		checkAtMost(t, "skills", len(card.Status.Skills), maxSkills)
	})
}

func mustDecodeCard(t *testing.T, document string) *Card {
	t.Helper()

	card, err := AgentCard([]byte(document))
	if err != nil {
		t.Fatalf("decoding the card: %v", err)
	}

	return card
}
