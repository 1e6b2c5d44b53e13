// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// Prompt describes the shell in which the user runs suggested commands.
type Prompt struct {
	// Namespace is the default namespace, for which commands need no -n.
	Namespace string
}

// Command returns the plugin command that applies a verb to an object.
func (p Prompt) Command(verb string, o metav1.Object) string {
	return p.kubectl("delegation "+verb, o.GetNamespace(), o.GetName())
}

func (p Prompt) kubectl(verb, namespace, name string) string {
	if namespace != p.Namespace {
		verb += " -n " + namespace
	}
	return strings.TrimSpace("kubectl " + verb + " " + name)
}

// QuoteForShell quotes an agent's text as one word, so that pasting an example into a POSIX shell runs nothing else.
func QuoteForShell(text string) string {
	return "'" + strings.ReplaceAll(textutil.CleanLine(text), "'", `'\''`) + "'"
}
