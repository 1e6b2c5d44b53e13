// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"net/http"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/child"
)

func TestMetricsCountEachMessageByItsResult(t *testing.T) {
	proxy, admin := startProxyWithAdminAddress(t)
	var anonymous client

	anonymous.send(t, proxy, "m-1", "hello")
	anonymous.send(t, proxy, "m-1", "hello")
	anonymous.send(t, proxy, "m-1", "else")
	anonymous.send(t, proxy, "m-2", unsupportedText)

	metrics := anonymous.do(t, http.MethodGet, "http://"+admin+"/metrics", "").body

	wantSeries := []string{
		`{result="first"} 1`,
		`{result="replay"} 1`,
		`{result="mismatch"} 1`,
		`{result="released"} 1`,
		"a2a_dedup_unsupported_operations_total{",
		"a2a_dedup_rows_in_progress 0",
		"a2a_dedup_duplicate_tasks_total 0",
		"a2a_dedup_added_seconds_count 4",
		`a2a_dedup_upstream_seconds_count{method="SendMessage"} 2`,
		"go_goroutines",
	}
	for _, want := range wantSeries {
		if !strings.Contains(metrics, want) {
			t.Errorf("the metrics lack %s:\n%s", want, metrics)
		}
	}
}

func TestProbesSucceedOnTheMetricsAddress(t *testing.T) {
	_, admin := startProxyWithAdminAddress(t)
	var anonymous client

	for _, probe := range []string{"healthz", "readyz"} {
		t.Run(probe+" succeeds", func(t *testing.T) {
			resp := anonymous.do(t, http.MethodGet, "http://"+admin+"/"+probe, "")

			if resp.status != http.StatusOK {
				t.Errorf("got %+v, want HTTP 200", resp)
			}
		})
	}
}

// startProxyWithAdminAddress returns the URL of a proxy, and the one address of its metrics and probes.
func startProxyWithAdminAddress(t *testing.T) (proxy, admin string) {
	t.Helper()

	admin, err := child.FreeAddress(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	storeFile := writeFile(t, "sqlite://"+t.TempDir()+"/messages.db\n")
	proxy = startProxy(t, serve(t, &fakeAgent{}),
		"--store=", "--store-file", storeFile, "--metrics-bind-address", admin, "--health-probe-bind-address", admin)
	return proxy, admin
}
