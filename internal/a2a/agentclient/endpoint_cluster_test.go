// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestIsInCluster(t *testing.T) {
	for address, want := range map[string]bool{
		"http://127.0.0.1:8000/a2a":                   true,
		"http://[::1]:8000":                           true,
		"http://localhost":                            true,
		"http://finance:8000":                         true,
		"http://finance.books":                        true,
		"http://finance.platform.svc":                 true,
		"https://finance.platform.svc.cluster.local.": true,
		"finance.platform.svc:9000":                   true,
		"https://example.com":                         false,
		"https://finance.example.com":                 false,
		"https://api.svc.example.com":                 false,
		"http://10.0.0.7":                             false,
		"[2001:db8::1]:9000":                          false,
	} {
		assert.Same(t, address, IsInCluster(v1alpha1.AgentInterface{URL: address}, "books"), want)
	}
}
