// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	clientv3 "go.etcd.io/etcd/client/v3"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/envtest"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

// durability says whether etcd syncs each write to the disk, as it does in a cluster.
type durability bool

const withFsync, withoutFsync durability = true, false

// startControlPlane starts etcd and an API server with the CRDs and the admission policies that the chart installs.
func (l *lab) startControlPlane(d durability) {
	l.startBareControlPlane(d)
	l.installPolicies(harness.Root(l.t))
}

// startBareControlPlane starts etcd and an API server with the CRDs. Those in the directories otherCRDs replace them.
func (l *lab) startBareControlPlane(d durability, otherCRDs ...string) {
	etcd := &envtest.Etcd{}
	if d == withFsync {
		etcd.Configure().Disable("unsafe-no-fsync")
	}
	env, err := testenv.Start(etcd)
	l.must(err)
	l.t.Cleanup(func() { _ = env.Stop() })

	env.Config.QPS = -1
	l.config = env.Config
	l.kubeconfig = filepath.Join(l.t.TempDir(), "kubeconfig")
	l.must(os.WriteFile(l.kubeconfig, env.KubeConfig, 0o600))

	_, err = envtest.InstallCRDs(env.Config, envtest.CRDInstallOptions{Paths: otherCRDs, ErrorIfPathMissing: true})
	l.must(err)

	l.admin, err = client.NewWithWatch(env.Config, client.Options{Scheme: harness.Scheme})
	l.must(err)
	l.client = l.addUser(env)

	l.etcd, err = clientv3.NewFromURL(etcd.URL.String())
	l.must(err)
	l.t.Cleanup(func() { _ = l.etcd.Close() })
}

// addUser returns the client of a user who may create and read everything, but whom the policies don't trust.
func (l *lab) addUser(env *envtest.Environment) client.WithWatch {
	const name = "bench"

	user, err := env.AddUser(envtest.User{Name: name}, env.Config)
	l.must(err)
	c, err := client.NewWithWatch(user.Config(), client.Options{Scheme: harness.Scheme})
	l.must(err)

	l.must(l.admin.Create(l.ctx, &rbacv1.ClusterRole{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Rules: []rbacv1.PolicyRule{{
			APIGroups: []string{"*"},
			Resources: []string{"*"},
			Verbs:     []string{"create", "get", "list", "watch"},
		}},
	}))
	l.must(l.admin.Create(l.ctx, &rbacv1.ClusterRoleBinding{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		RoleRef:    rbacv1.RoleRef{Kind: "ClusterRole", Name: name},
		Subjects:   []rbacv1.Subject{{Kind: rbacv1.UserKind, Name: name}},
	}))
	l.await("the user's role is in force", func() bool { return c.List(l.ctx, &v1alpha1.DelegationList{}) == nil })

	return c
}

// installPolicies applies the admission policies of a checkout, and waits until they are in force.
func (l *lab) installPolicies(checkout string) {
	kubectl := filepath.Join(testenv.Assets(l.t), "kubectl")
	policies := filepath.Join(checkout, "config/admission")
	apply := exec.CommandContext(l.ctx, kubectl, "--kubeconfig", l.kubeconfig, "apply", "-k", policies)
	if output, err := apply.CombinedOutput(); err != nil {
		l.must(fmt.Errorf("applying %s: %w: %s", policies, err, output))
	}

	forgery := (&tenant{namespace: metav1.NamespaceDefault}).newDelegation("forgery", instant)
	forgery.Spec.Author = "somebody-else"
	l.await("the policies refuse another user's name", func() bool {
		return apierrors.IsForbidden(l.client.Create(l.ctx, forgery.DeepCopy(), client.DryRunAll))
	})
}

// readAPIServerCPU returns the CPU time that the API server has used since its start, in seconds.
func (l *lab) readAPIServerCPU() float64 {
	api, err := kubernetes.NewForConfig(l.config)
	l.must(err)
	metrics, err := api.RESTClient().Get().AbsPath("metrics").DoRaw(l.ctx)
	l.must(err)

	return l.sumSeries(string(metrics), "process_cpu_seconds_total")
}
