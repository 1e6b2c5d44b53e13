// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestResponseWithLargeHeadersNamesTheLimit(t *testing.T) {
	cases := map[string]struct {
		serve  func(testing.TB, agentHandler) *testAgent
		fields int
	}{
		"one field over HTTP/1.1":   {serve: serve, fields: 1},
		"many fields over HTTP/1.1": {serve: serve, fields: 100},
		"one field over HTTP/2":     {serve: serveHTTP2, fields: 1},
		"many fields over HTTP/2":   {serve: serveHTTP2, fields: 100},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			agent := tc.serve(t, func(w http.ResponseWriter, _ received) {
				for i := range tc.fields {
					w.Header().Set(fmt.Sprint("X-Long-", i), strings.Repeat("x", 100_000/tc.fields))
				}
			})

			result := send(t, connect(t, agent))

			assert.Same(t, "the outcome", result.Outcome, wire.Ambiguous)
			assert.Contains(t, "the cause", wire.Cause(result.Code, ""), "headers above 64 KiB")
			assert.Contains(t, "the detail", result.Detail, "headers exceed the limit of 64 KiB")
		})
	}
}
