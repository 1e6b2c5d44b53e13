// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"fmt"
	"regexp"
	"testing"
)

func TestContextIDsAreDistinctUUIDs(t *testing.T) {
	uuid := regexp.MustCompile(`^[0-9a-f]{8}-[0-9a-f]{4}-8[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$`)
	seen := map[string]bool{}
	for _, namespace := range []string{"books", "tenant", "tenant-2"} {
		for _, kind := range []string{"message", "context"} {
			for n := range 50 {
				id := makeContextID(namespace, kind, fmt.Sprint(n))
				if !uuid.MatchString(id) || seen[id] || isContextOf("tenant", id) != (namespace == "tenant") {
					t.Fatalf("%s %d of %s has the contextId %s, want a new version 8 UUID of that namespace", kind, n, namespace, id)
				}
				seen[id] = true
			}
		}
	}
}

func TestSplitMessageID(t *testing.T) {
	tests := map[string]struct {
		sent             string
		wantID           string
		wantEarlierTasks int32
	}{
		"an id without a suffix has no earlier task": {sent: "m-71", wantID: "m-71"},
		"the suffix counts the earlier tasks":        {sent: "m-71-retry-12", wantID: "m-71", wantEarlierTasks: 12},
		"a suffix needs a number":                    {sent: "no-retry-today", wantID: "no-retry-today"},
		"only the last suffix counts":                {sent: "no-retry-today-retry-1", wantID: "no-retry-today", wantEarlierTasks: 1},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			id, earlierTasks := SplitMessageID(test.sent)

			if id != test.wantID {
				t.Errorf("the id is %q, want %q", id, test.wantID)
			}
			if earlierTasks != test.wantEarlierTasks {
				t.Errorf("the number of earlier tasks is %d, want %d", earlierTasks, test.wantEarlierTasks)
			}
		})
	}
}
