// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package api

import (
	"fmt"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// An invalid duration is refused with an example of a valid one.
func TestDurationRemedy(t *testing.T) {
	s := cluster.Space(t)
	deduplicating := set("MessageID", "spec", "contract", "deduplication", "mode")

	for _, value := range []string{"3d", "30", "1 hour", "-1h", ""} {
		for field, u := range map[string]*unstructured.Unstructured{
			"spec.deliveryDeadline":                     delegation(),
			"spec.inputTimeout":                         delegation(),
			"spec.contract.deduplication.retention":     remoteAgent(deduplicating),
			"spec.contract.taskLookup.consistencyDelay": remoteAgent(),
			"spec.contract.taskLookup.retention":        remoteAgent(),
			"spec.delivery.attemptTimeout":              remoteAgent(),
			"spec.updates.pollInterval":                 remoteAgent(),
			"spec.updates.maxPollInterval":              remoteAgent(),
		} {
			t.Run(fmt.Sprintf("refuses %q in %s", value, field), func(t *testing.T) {
				set(value, strings.Split(field, ".")...)(u)

				err := tryCreate(t, s, u)

				assert.Contains(t, "the refusal", requireRefused(t, err, field).Message, "such as 1h30m")
			})
		}
	}
}

func TestValuesThatGoCannotDecodeAreRefused(t *testing.T) {
	s := cluster.Space(t)
	tests := map[string]struct {
		field       string
		value       any
		wantMessage string
	}{
		"an integer above 32 bits":  {field: "ttlSecondsAfterFinished", value: int64(3000000000), wantMessage: "2147483647"},
		"a fraction as an integer":  {field: "ttlSecondsAfterFinished", value: 100.00000001, wantMessage: "whole number"},
		"a time in lower case":      {field: "notAfter", value: "2030-01-01t00:00:00z", wantMessage: "should match"},
		"a duration that overflows": {field: "deliveryDeadline", value: "9999999999h", wantMessage: "such as 1h30m"},
	}
	for name, tt := range tests {
		t.Run("refuses "+name, func(t *testing.T) {
			err := tryCreate(t, s, delegation(set(tt.value, "spec", tt.field)))

			requireRefused(t, err, "spec."+tt.field)
			assert.Contains(t, "the refusal", err.Error(), tt.wantMessage)
		})
	}
}
