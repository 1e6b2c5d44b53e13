// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package portforward

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestServiceTransport(t *testing.T) {
	for name, c := range map[string]struct{ url, wantError string }{
		"a Service needs a port-forward":     {url: "http://finance.shop.SVC", wantError: "pods/portforward"},
		"a short name needs a port-forward":  {url: "http://finance.shop", wantError: "pods/portforward"},
		"a missing Service isn't looked for": {url: "http://billing.shop.svc", wantError: "no Service billing"},
		"another host goes to the proxy":     {url: "http://example.com", wantError: "asked the proxy"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newServiceWorld()
			w.denied = true
			proxy := func(*http.Request) (*url.URL, error) { return nil, errors.New("asked the proxy") }
			transport := w.newForwarder(t).Transport(&http.Transport{Proxy: proxy})

			response, err := (&http.Client{Transport: transport}).Get(c.url)
			if err == nil {
				_ = response.Body.Close()
			}

			assert.Contains(t, "the error", fmt.Sprint(err), c.wantError)
		})
	}
}
