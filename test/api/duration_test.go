// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package api

import (
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

// An invalid duration is refused with an example of a valid one.
func TestDurationRemedy(t *testing.T) {
	agent := func(value any, path ...string) *unstructured.Unstructured {
		return remoteAgent(set(value, append([]string{"spec"}, path...)...))
	}
	s := cluster.Space(t)
	for _, value := range []string{"3d", "30", "1 hour", "-1h", ""} {
		for field, u := range map[string]*unstructured.Unstructured{
			"spec.deliveryDeadline":                 delegation(set(value, "spec", "deliveryDeadline")),
			"spec.contract.deduplication.retention": agent(part("mode", "MessageID", "retention", value), "contract", "deduplication"),
			"spec.contract.taskLookup.settle":       agent(value, "contract", "taskLookup", "settle"),
			"spec.contract.taskLookup.retention":    agent(value, "contract", "taskLookup", "retention"),
			"spec.delivery.attemptTimeout":          agent(value, "delivery", "attemptTimeout"),
			"spec.updates.pollInterval":             agent(value, "updates", "pollInterval"),
			"spec.updates.maxPollInterval":          agent(value, "updates", "maxPollInterval"),
		} {
			if cause := requireRefused(t, try(t, s, u), field); !strings.Contains(cause.Message, "such as 1h30m") {
				t.Errorf("%s: %q: %s", field, value, cause.Message)
			}
		}
	}
}
