// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"fmt"
	"mime"
	"net/http"
	"os"
	"path"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestUTF16FromStandardInputIsConverted(t *testing.T) {
	stdin := strings.NewReader("\xff\xfe5\x00\xac\x20")

	got := runInEmptyCluster(t, stdin, "create x --agent finance --text - --dry-run=client -o jsonpath={.spec.message.parts}")

	assert.Equal(t, "parts", got.stdout, `[{"text":"5€"}]`)
}

func TestAByteOrderMarkIsNoPartOfATypedText(t *testing.T) {
	stdin := strings.NewReader("\ufeffreject")

	got := runInEmptyCluster(t, stdin, "create x --agent finance --text - --dry-run=client -o jsonpath={.spec.message.parts}")

	assert.Equal(t, "parts", got.stdout, `[{"text":"reject"}]`)
}

func TestAScriptIsTextWhateverTheHostCallsIt(t *testing.T) {
	t.Chdir(t.TempDir())
	assert.Same(t, "the error", mime.AddExtensionType(".sh", "application/x-shellscript"), nil)
	assert.Same(t, "the error", os.WriteFile("deploy.sh", []byte("make"), 0o600), nil)

	got := runInEmptyCluster(t, nil, "create x --agent finance --file deploy.sh --dry-run=client -o jsonpath={.spec.message.parts[1]}")

	assert.Equal(t, "part", got.stdout, `{"filename":"deploy.sh","text":"make"}`)
}

// OpenClaw 2026.9.6 drops a binary file and still completes the task, so the warning is the user's only sign.
func TestBinaryFileThatTheCardDoesNotListCausesAWarning(t *testing.T) {
	t.Chdir(t.TempDir())
	writeInputFiles(t)

	tests := map[string]struct {
		file        string
		inputMode   string
		wantWarning bool
	}{
		"a PDF for an agent that takes only text causes one": {
			file:        "raw.pdf",
			inputMode:   "text/plain",
			wantWarning: true,
		},
		"a PDF that a wildcard covers doesn't": {
			file:      "raw.pdf",
			inputMode: "application/*",
		},
		"a text file of another type doesn't": {
			file:      "ledger.csv",
			inputMode: "text/plain",
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			got := runInCluster(t, serveAgentThatAccepts(tc.inputMode), nil, "create x --agent finance --file "+tc.file)

			if tc.wantWarning {
				got.expectWarning(t, "the agent may ignore raw.pdf (application/pdf), because its card lists only text/plain.")
			} else {
				assert.Omits(t, "standard error", got.stderr, "may ignore")
			}
		})
	}
}

// serveAgentThatAccepts serves the RemoteAgent finance, whose card lists one input mode.
func serveAgentThatAccepts(inputMode string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if path.Base(r.URL.Path) != "finance" {
			serveEmptyCluster(w, r)
			return
		}

		w.Header().Set("Content-Type", "application/json")
		_, _ = fmt.Fprintf(w, `{"apiVersion": "a2a.delegation.dev/v1alpha1", "kind": "RemoteAgent",
			"status": {"card": {"skills": [{"inputModes": [%q]}]}}}`, inputMode)
	}
}
