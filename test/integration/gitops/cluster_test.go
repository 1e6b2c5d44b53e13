// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package gitops

import (
	"context"
	"path/filepath"
	"testing"

	"k8s.io/client-go/tools/clientcmd"

	"github.com/delegation-dev/delegation-operator/test/util/controlplane"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

// ownedCluster is a control plane of one test, which can lose its etcd.
type ownedCluster struct {
	*harness.Cluster
	t       *testing.T
	options controlplane.Options
}

func newOwnedCluster(t *testing.T) *ownedCluster {
	t.Helper()
	c := &ownedCluster{t: t}
	t.Cleanup(func() { c.down(context.WithoutCancel(t.Context())) })
	c.rebuild()
	return c
}

// rebuild brings up a control plane without any object, in place of the one that was there.
func (c *ownedCluster) rebuild() {
	c.t.Helper()
	c.down(c.t.Context())

	dir := c.t.TempDir()
	c.options = controlplane.Options{
		StateDir:       dir,
		Assets:         testenv.AssetsWithControllers(c.t),
		Kubeconfig:     filepath.Join(dir, "kubeconfig"),
		ExitWithCaller: true,
		UnsafeNoFsync:  true,
		Out:            c.t.Output(),
	}
	if err := controlplane.Up(c.t.Context(), c.options); err != nil {
		c.t.Fatal(err)
	}

	config, err := clientcmd.BuildConfigFromFlags("", c.options.Kubeconfig)
	if err != nil {
		c.t.Fatal(err)
	}
	c.Cluster = harness.NewCluster(config)
}

func (c *ownedCluster) down(ctx context.Context) {
	if c.options.StateDir == "" {
		return
	}
	if err := controlplane.Down(ctx, c.options); err != nil {
		c.t.Error(err)
	}
	c.options.StateDir = ""
}
