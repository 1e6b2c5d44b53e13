// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy

import (
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestStoredKeys(t *testing.T) {
	tests := map[string]struct {
		path      string
		jsonRPC   bool
		restPaths []string
		want      string
	}{
		"JSON-RPC has the scope of its path":      {path: "/Payer/RPC/", jsonRPC: true, want: `"payer/rpc"acme`},
		"HTTP+JSON shares the scope of JSON-RPC":  {path: "/rest/message:send", want: `"payer/rpc"acme`},
		"a tenant in the path takes precedence":   {path: "/rest/Other/message:send", want: `"payer/rpc"other`},
		"a path outside the card is its own":      {path: "/shop/message:send", want: `"shop"acme`},
		"with --rest-path, the scope has no path": {path: "/payer/rpc", jsonRPC: true, restPaths: []string{"/rest"}, want: `""acme`},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			c := &call{Proxy: &Proxy{Config: Config{RESTPaths: tc.restPaths}}, in: httptest.NewRequest(http.MethodPost, tc.path, nil)}
			c.cardPaths.Store(&interfacePaths{rpc: "/payer/rpc/", rest: []string{"/rest"}})
			c.jsonRPC = tc.jsonRPC
			c.tenant = "ACME"
			c.messageID = "Order-17"

			key, err := c.messageKey(t.Context(), "header:Alice")
			if err != nil {
				t.Fatal(err)
			}

			assert.Stored(t, "the scope", key.Tenant, tc.want)
			assert.Stored(t, "the principal", key.Principal, "header:Alice")
			assert.Stored(t, "the messageId", key.MessageID, "Order-17")
		})
	}
}

func TestStoredIDOfBothStores(t *testing.T) {
	assert.Stored(t, "the id", joinStoreIDs("PROXY", "agent"), "d620f78a42fa51d465eb5a713ca67c49")
}
