// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package security tests the manifests in config on a real API server: the permissions of the manager and of users, Pod
// Security, and access to the metrics.
package security

import (
	"os"
	"strings"
	"testing"

	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

var (
	cluster *harness.Cluster
	// admin may do everything.
	admin *rest.Config
)

func TestMain(m *testing.M) {
	os.Exit(testenv.Run(m, func(config *rest.Config) {
		admin, cluster = config, harness.NewClusterWith(config, "config/default")
	}))
}

// as returns a client that impersonates a user, with the default groups.
func as(t *testing.T, s *harness.Space, user string) client.Client {
	t.Helper()
	c, err := client.New(asConfig(user), client.Options{Scheme: s.Client.Scheme()})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func asConfig(user string) *rest.Config {
	config := rest.CopyConfig(admin)
	config.Impersonate = rest.ImpersonationConfig{UserName: user, Groups: []string{"system:authenticated"}}
	if account, ok := strings.CutPrefix(user, "system:serviceaccount:"); ok {
		namespace, _, _ := strings.Cut(account, ":")
		config.Impersonate.Groups = append(config.Impersonate.Groups, "system:serviceaccounts", "system:serviceaccounts:"+namespace)
	}
	return config
}

// install applies a kustomization of config under names of its own, so that several can be in one cluster. They share
// the role of trusted users, which an additional release only binds.
func install(t *testing.T, s *harness.Space, path, prefix string) {
	t.Helper()
	rename := strings.NewReplacer(trustedRole+"\n", trustedRole+"\n", "delegation-operator-", prefix+"-operator-")
	text := rename.Replace(s.Kubectl("kustomize", harness.Root(t)+"/"+path))
	file := t.TempDir() + "/manifests.yaml"
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	s.Kubectl("apply", "--server-side", "--force-conflicts", "-f", file)
}
