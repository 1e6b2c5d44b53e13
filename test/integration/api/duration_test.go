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
			"spec.deliveryDeadline":                     delegation(set(value, "spec", "deliveryDeadline")),
			"spec.inputTimeout":                         delegation(set(value, "spec", "inputTimeout")),
			"spec.contract.deduplication.retention":     agent(part("mode", "MessageID", "retention", value), "contract", "deduplication"),
			"spec.contract.taskLookup.consistencyDelay": agent(value, "contract", "taskLookup", "consistencyDelay"),
			"spec.contract.taskLookup.retention":        agent(value, "contract", "taskLookup", "retention"),
			"spec.delivery.attemptTimeout":              agent(value, "delivery", "attemptTimeout"),
			"spec.updates.pollInterval":                 agent(value, "updates", "pollInterval"),
			"spec.updates.maxPollInterval":              agent(value, "updates", "maxPollInterval"),
		} {
			if cause := requireRefused(t, try(t, s, u), field); !strings.Contains(cause.Message, "such as 1h30m") {
				t.Errorf("%s: %q: %s", field, value, cause.Message)
			}
		}
	}
}

func TestValuesThatGoCannotDecodeAreRefused(t *testing.T) {
	s := cluster.Space(t)
	for _, c := range []struct {
		field string
		value any
		text  string
	}{
		{"ttlSecondsAfterFinished", int64(3000000000), "2147483647"},
		{"ttlSecondsAfterFinished", 100.00000001, "whole number"},
		{"notAfter", "2030-01-01t00:00:00z", "should match"},
		{"deliveryDeadline", "9999999999h", "such as 1h30m"},
	} {
		err := try(t, s, delegation(set(c.value, "spec", c.field)))
		if requireRefused(t, err, "spec."+c.field); !strings.Contains(err.Error(), c.text) {
			t.Errorf("%s: %v: %v", c.field, c.value, err)
		}
	}
}
