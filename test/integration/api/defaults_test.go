// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package api

import (
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// Defaults also apply if the manifest omits the enclosing object.
func TestRemoteAgentDefaults(t *testing.T) {
	s := cluster.Space(t)
	deduplicating := set("MessageID", "spec", "contract", "deduplication", "mode")

	tests := map[string]struct {
		given []change
		field string
		want  any
	}{
		"lookup is best effort":             {field: "spec.contract.taskLookup.mode", want: "BestEffort"},
		"consistencyDelay is a minute":      {field: "spec.contract.taskLookup.consistencyDelay", want: "60s"},
		"only its own namespace is allowed": {field: "spec.allowedNamespaces.from", want: "Same"},
		"deduplication stays unset":         {field: "spec.contract.deduplication"},
		"delivery stays unset":              {field: "spec.delivery"},
		"updates stays unset":               {field: "spec.updates"},
		"lookup is best effort with deduplication": {
			given: []change{deduplicating},
			field: "spec.contract.taskLookup.mode",
			want:  "BestEffort",
		},
		"retention is three days": {
			given: []change{deduplicating},
			field: "spec.contract.deduplication.retention",
			want:  "72h",
		},
		"consistencyDelay is a minute with an explicit mode": {
			given: []change{set("Authoritative", "spec", "contract", "taskLookup", "mode")},
			field: "spec.contract.taskLookup.consistencyDelay",
			want:  "60s",
		},
		"attemptTimeout stays unset": {
			given: []change{set(int64(3), "spec", "delivery", "maxInFlight")},
			field: "spec.delivery.attemptTimeout",
		},
		"pollInterval stays unset": {
			given: []change{set("Poll", "spec", "updates", "mode")},
			field: "spec.updates.pollInterval",
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			u := remoteAgent(tt.given...)

			if err := tryCreate(t, s, u); err != nil {
				t.Fatal(err)
			}

			got, _, err := unstructured.NestedFieldNoCopy(u.Object, strings.Split(tt.field, ".")...)
			if err != nil || got != tt.want {
				t.Errorf("%s is %v, error %v; want %v", tt.field, got, err, tt.want)
			}
		})
	}
}

func TestInterfaceDefaults(t *testing.T) {
	s := cluster.Space(t)
	u := remoteAgent(set([]any{object("url", "https://finance.example.com/a2a")}, "spec", "interfaces"))

	if err := tryCreate(t, s, u); err != nil {
		t.Fatal(err)
	}

	interfaces, _, err := unstructured.NestedSlice(u.Object, "spec", "interfaces")
	if err != nil {
		t.Fatal(err)
	}
	got := interfaces[0].(map[string]any)
	if got["protocolBinding"] != "JSONRPC" || got["protocolVersion"] != "1.0" {
		t.Errorf("the interface is %v; want JSONRPC and 1.0", got)
	}
}
