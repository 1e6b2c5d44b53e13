// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/delegation-dev/delegation-operator/internal/view/state"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// twoContexts is a kubeconfig whose contexts have different namespaces.
const twoContexts = `
current-context: test
clusters:
- {name: main, cluster: {server: "https://127.0.0.1"}}
contexts:
- {name: test, context: {cluster: main, namespace: books}}
- {name: prod, context: {cluster: main, namespace: shop}}
`

// Each row suggests a command for the namespace books.
func TestASuggestedCommandRepeatsTheFlagsThatChoseClusterAndUser(t *testing.T) {
	cases := map[string]struct {
		flags []string
		want  string
	}{
		"other flags aren't repeated": {
			flags: []string{"--request-timeout=5s", "-n", "sales"},
			want:  "kubectl delegation watch job",
		},
		"the context decides whether the namespace is needed": {
			flags: []string{"--context", "prod"},
			want:  "kubectl delegation watch --context=prod -n books job",
		},
		"each group is repeated, and quoted if necessary": {
			flags: []string{"--as", "ann", "--as-group", "sales", "--as-group", "ann's $team"},
			want:  `kubectl delegation watch --as=ann --as-group=sales --as-group='ann'\''s $team' job`,
		},
		"a token isn't repeated": {
			flags: []string{"--user", "ann", "--token", "s3cret"},
			want:  "kubectl delegation watch --user=ann job",
		},
		"an address loses its credentials, with or without a scheme": {
			flags: []string{"-s", "ann:s3cret@api:6443", "--proxy-url", "socks5://ann:s3@cret@proxy"},
			want:  "kubectl delegation watch --server=api:6443 --proxy-url=socks5://proxy job",
		},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			prompt := promptFor(t, tc.flags...)

			assert.Equal(t, "command", prompt.Kubectl("delegation watch", "books", "job"), tc.want)
		})
	}
}

func TestACommandForAnAdministratorRepeatsOnlyTheCluster(t *testing.T) {
	prompt := promptFor(t, "--context=test", "--user=ann", "--as=ben").ForAdministrator()

	got := prompt.Kubectl("create rolebinding", "books", "read")

	assert.Equal(t, "command", got, "kubectl create rolebinding --context=test -n books read")
}

func TestErrorsAndHintsSuggestCommandsWithTheFlags(t *testing.T) {
	lines := []string{
		"agent list", "agent describe missing", "describe missing", "create x --text a", "get -l a=b", "get --exit-code",
	}

	for _, line := range lines {
		t.Run(line, func(t *testing.T) {
			stderr := runInEmptyCluster(t, nil, line, "--as=ann").stderr

			commands := strings.Count(stderr, "kubectl ")
			if commands == 0 || strings.Count(stderr, " --as=ann") != commands {
				t.Errorf("got %q, want commands that all have --as=ann", stderr)
			}
		})
	}
}

// promptFor returns the prompt for some global flags, with twoContexts as the default kubeconfig.
func promptFor(t *testing.T, args ...string) state.Prompt {
	t.Helper()

	kubeconfig := filepath.Join(t.TempDir(), "kubeconfig")
	if err := os.WriteFile(kubeconfig, []byte(twoContexts), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv(clientcmd.RecommendedConfigPathEnvVar, kubeconfig)

	config := NewConfigFlags()
	flags := pflag.NewFlagSet("", pflag.ContinueOnError)
	config.AddFlags(flags)
	if err := flags.Parse(args); err != nil {
		t.Fatal(err)
	}

	return newPrompt(config)
}
