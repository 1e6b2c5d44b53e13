// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"testing"
)

func TestCommandsThatReportShareTheOutputFlags(t *testing.T) {
	withoutReport := map[string]string{
		"logs":              "prints a stream",
		"result":            "prints the result's own bytes",
		"remove-finalizers": "holds a dialog",
		"ui":                "serves pages",
		"version":           "prints one word",
	}

	for name, c := range allCommands() {
		want := []string{"output", "template", "no-headers"}
		if writesObjects := c.Flag("dry-run") != nil; writesObjects {
			want = []string{"output", "template"}
		}

		if missing := missingFlags(c, want); withoutReport[name] == "" && len(missing) > 0 {
			t.Errorf("%s lacks the flags %q", name, missing)
		}
	}
}

func TestListsHaveKubectlsFormats(t *testing.T) {
	formats := map[string]string{
		"json":                  "{\n    \"apiVersion\": \"v1\",\n    \"items\": [],\n    \"kind\": \"List\"\n}\n",
		"yaml":                  "apiVersion: v1\nitems: []\nkind: List\n",
		"name":                  "",
		"jsonpath={.kind}":      "List",
		"go-template={{.kind}}": "List",
	}

	for _, line := range []string{"get", "get --replies", "artifacts --all", "agent list"} {
		for format, want := range formats {
			t.Run(line+" -o "+format, func(t *testing.T) {
				got := runInEmptyCluster(t, nil, line, "-o", format)

				if got.code != 0 || got.stdout != want {
					t.Errorf("got %+v, want exit code 0 and the output %q", got, want)
				}
			})
		}
	}
}

func TestNoHeadersOmitsTheHeader(t *testing.T) {
	got := runInEmptyCluster(t, nil, "get --replies --no-headers")

	if got.code != 0 || got.stdout != "" {
		t.Errorf("got %+v, want exit code 0 and no output", got)
	}
}
