// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"k8s.io/cli-runtime/pkg/genericiooptions"
)

// allCommands returns every command that can be run, by its words, such as "agent list".
func allCommands() map[string]*cobra.Command {
	commands := map[string]*cobra.Command{}

	var walk func(parent *cobra.Command, prefix string)
	walk = func(parent *cobra.Command, prefix string) {
		for _, c := range parent.Commands() {
			if c.Runnable() && !c.HasSubCommands() {
				commands[prefix+c.Name()] = c
			}
			walk(c, prefix+c.Name()+" ")
		}
	}
	walk(newPlugin(NewConfigFlags(), genericiooptions.NewTestIOStreamsDiscard()).command(nil), "")

	return commands
}

// commandsWith returns the words of the commands that have all of some flags.
func commandsWith(t *testing.T, flags ...string) []string {
	t.Helper()

	var names []string
	for name, c := range allCommands() {
		if len(missingFlags(c, flags)) == 0 {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		t.Fatalf("no command has the flags %q", flags)
	}

	return names
}

func missingFlags(c *cobra.Command, flags []string) (missing []string) {
	for _, flag := range flags {
		if c.LocalNonPersistentFlags().Lookup(flag) == nil {
			missing = append(missing, flag)
		}
	}
	return missing
}

// outcome is how a command has ended.
type outcome struct {
	code   int
	stdout string
	stderr string
}

// runInEmptyCluster runs a command line against an API server that has no objects.
func runInEmptyCluster(t *testing.T, stdin io.Reader, line string, moreArgs ...string) outcome {
	t.Helper()

	return runInCluster(t, serveEmptyCluster, stdin, line, moreArgs...)
}

// runInCluster runs a command line against a stand-in for the API server.
func runInCluster(t *testing.T, serve http.HandlerFunc, stdin io.Reader, line string, moreArgs ...string) outcome {
	t.Helper()

	server := httptest.NewServer(serve)
	defer server.Close()

	var stdout, stderr strings.Builder
	args := append(strings.Fields(line), moreArgs...)
	args = append(args, "--server", server.URL, "--kubeconfig", os.DevNull)
	code := Run(t.Context(), args, NewConfigFlags(), genericiooptions.IOStreams{In: stdin, Out: &stdout, ErrOut: &stderr})

	return outcome{code: code, stdout: stdout.String(), stderr: stderr.String()}
}

func serveEmptyCluster(w http.ResponseWriter, r *http.Request) {
	listKinds := map[string]string{"delegations": "DelegationList", "remoteagents": "RemoteAgentList"}
	kind, isList := listKinds[path.Base(r.URL.Path)]
	if !isList || r.Method != http.MethodGet {
		http.NotFound(w, r)
		return
	}

	w.Header().Set("Content-Type", "application/json")
	_, _ = fmt.Fprintf(w, `{"apiVersion": "a2a.delegation.dev/v1alpha1", "kind": %q, "items": []}`, kind)
}

func (o outcome) expectError(t *testing.T, text string) {
	t.Helper()

	if o.code != 1 || !strings.Contains(o.stderr, text) {
		t.Errorf("got exit code %d and %q, want 1 and %q", o.code, o.stderr, text)
	}
}

func (o outcome) expectWarning(t *testing.T, text string) {
	t.Helper()

	if !strings.Contains(o.stderr, "warning: "+text) {
		t.Errorf("got %q, want the warning %q", o.stderr, text)
	}
}
