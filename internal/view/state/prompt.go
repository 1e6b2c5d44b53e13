// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// Prompt describes the shell in which the user runs suggested commands.
type Prompt struct {
	// Namespace is the default namespace, for which commands need no -n.
	Namespace string
	// ClusterFlags and UserFlags are kubectl's flags that chose the cluster and the user, quoted for the shell. Every
	// command repeats them.
	ClusterFlags []string
	UserFlags    []string
}

// ForAdministrator returns the prompt of another user of the same cluster, whose default namespace is unknown.
func (p Prompt) ForAdministrator() Prompt {
	return Prompt{ClusterFlags: p.ClusterFlags}
}

// Command returns the plugin command that applies a verb to an object.
func (p Prompt) Command(verb string, o metav1.Object) string {
	return p.Kubectl("delegation "+verb, o.GetNamespace(), o.GetName())
}

// Kubectl returns any command of kubectl. namespace and args may be empty. The flags follow the verb, because kubectl
// accepts none before the name of a plugin.
func (p Prompt) Kubectl(verb, namespace, args string) string {
	words := slices.Concat([]string{"kubectl", verb}, p.ClusterFlags, p.UserFlags)
	if namespace != "" && namespace != p.Namespace {
		words = append(words, "-n", namespace)
	}

	return strings.TrimSpace(strings.Join(words, " ") + " " + args)
}

// QuoteForShell quotes an agent's text as one word, so that pasting an example into a POSIX shell runs nothing else.
func QuoteForShell(text string) string {
	return "'" + strings.ReplaceAll(textutil.CleanLine(text), "'", `'\''`) + "'"
}
