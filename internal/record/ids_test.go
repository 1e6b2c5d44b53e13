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
