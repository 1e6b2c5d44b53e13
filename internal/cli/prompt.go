// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"regexp"

	"k8s.io/cli-runtime/pkg/genericclioptions"

	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

var (
	// plainWord matches a value that a shell leaves as it is.
	plainWord = regexp.MustCompile(`^[\w@%+=:,./-]+$`)
	// userInfo matches an address up to its host, if it has credentials. Unlike url.Parse, it needs no scheme.
	userInfo = regexp.MustCompile(`^(\w+://)?.*@`)
)

// newPrompt returns the prompt for the commands that the plugin suggests, so that they reach the same cluster as the
// same user. It lists the flags to repeat, because any other flag may be a credential.
func newPrompt(f *genericclioptions.ConfigFlags) state.Prompt {
	var cluster flagList
	cluster.add("kubeconfig", *f.KubeConfig)
	cluster.add("context", *f.Context)
	cluster.add("cluster", *f.ClusterName)
	cluster.add("server", withoutUserInfo(*f.APIServer))
	cluster.add("proxy-url", withoutUserInfo(*f.ProxyURL))
	cluster.add("certificate-authority", *f.CAFile)
	cluster.add("tls-server-name", *f.TLSServerName)
	if *f.Insecure {
		cluster.add("insecure-skip-tls-verify", "true")
	}

	var user flagList
	user.add("user", *f.AuthInfoName)
	user.add("client-certificate", *f.CertFile)
	user.add("client-key", *f.KeyFile) // a path, not the key
	user.add("as", *f.Impersonate)
	user.add("as-uid", *f.ImpersonateUID)
	user.add("as-group", *f.ImpersonateGroup...)
	user.add("as-user-extra", *f.ImpersonateUserExtra...)

	// Suggested commands run without the -n of this one. After an error, they all name their namespace.
	repeated := genericclioptions.ConfigFlags{KubeConfig: f.KubeConfig, Context: f.Context}
	namespace, _, _ := repeated.ToRawKubeConfigLoader().Namespace()

	return state.Prompt{Namespace: namespace, ClusterFlags: cluster, UserFlags: user}
}

// flagList holds flags as words for a shell.
type flagList []string

// add appends a flag for each value that isn't empty.
func (l *flagList) add(name string, values ...string) {
	for _, value := range values {
		if value == "" {
			continue
		}
		if !plainWord.MatchString(value) {
			value = state.QuoteForShell(value)
		}
		*l = append(*l, "--"+name+"="+value)
	}
}

func withoutUserInfo(address string) string {
	return userInfo.ReplaceAllString(address, "$1")
}
