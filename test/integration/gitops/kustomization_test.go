// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package gitops

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/fluxcd/cli-utils/pkg/kstatus/polling"
	"github.com/fluxcd/pkg/ssa"
	ssautils "github.com/fluxcd/pkg/ssa/utils"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// kustomization does what Flux's kustomize-controller does for a Kustomization, with the library and the options of
// that controller.
type kustomization struct {
	t     *testing.T
	space *harness.Space
	name  string
	// source is the checkout of the GitRepository.
	source string

	manager   *ssa.ResourceManager
	inventory []*unstructured.Unstructured
}

type kustomizationSpec struct {
	Path               string
	TargetNamespace    string
	ServiceAccountName string
	CommonMetadata     struct {
		Labels      map[string]string
		Annotations map[string]string
	}
	Prune bool
}

func (k *kustomization) reconcile() error {
	var spec kustomizationSpec
	text := k.space.Kubectl("get", "kustomization", k.name, "--namespace=flux-system", "-o=jsonpath={.spec}")
	must(k.t, yaml.Unmarshal([]byte(text), &spec))

	k.connect(spec.ServiceAccountName)
	objects := k.build(spec)
	k.manager.SetOwnerLabels(objects, k.name, "flux-system")
	ssautils.SetCommonMetadata(objects, spec.CommonMetadata.Labels, spec.CommonMetadata.Annotations)

	options := ssa.DefaultApplyOptions()
	options.Cleanup = ssa.ApplyCleanupOptions{
		FieldManagers: []ssa.FieldManager{
			{Name: "kubectl", OperationType: metav1.ManagedFieldsOperationApply},
			{Name: "kubectl", OperationType: metav1.ManagedFieldsOperationUpdate},
		},
		Exclusions: map[string]string{fluxGroup + "/ssa": "merge"},
	}
	if _, err := k.manager.ApplyAllStaged(k.t.Context(), objects, options); err != nil {
		return err
	}

	if !spec.Prune {
		return nil
	}
	return k.prune(objects)
}

// prune deletes the objects of the last reconciliation that aren't among the current ones.
func (k *kustomization) prune(current []*unstructured.Unstructured) error {
	stale := slices.DeleteFunc(k.inventory, func(old *unstructured.Unstructured) bool {
		return slices.ContainsFunc(current, func(o *unstructured.Unstructured) bool {
			return ssautils.FmtUnstructured(o) == ssautils.FmtUnstructured(old)
		})
	})
	k.inventory = current

	_, err := k.manager.DeleteAll(k.t.Context(), stale, ssa.DeleteOptions{
		PropagationPolicy: metav1.DeletePropagationBackground,
		Inclusions:        k.manager.GetOwnerLabels(k.name, "flux-system"),
		Exclusions:        map[string]string{fluxGroup + "/prune": "disabled"},
	})
	return err
}

// connect acts as a ServiceAccount, or as an administrator if the name is empty.
func (k *kustomization) connect(serviceAccount string) {
	config, err := clientcmd.BuildConfigFromFlags("", k.space.Kubeconfig())
	must(k.t, err)
	config.QPS = -1
	if serviceAccount != "" {
		config.Impersonate.UserName = "system:serviceaccount:flux-system:" + serviceAccount
	}

	c, err := client.New(config, client.Options{})
	must(k.t, err)
	poller := polling.NewStatusPoller(c, c.RESTMapper(), polling.Options{})
	k.manager = ssa.NewResourceManager(c, poller, ssa.Owner{Field: "kustomize-controller", Group: fluxGroup})
}

// build returns the objects of a directory, which may have a kustomization.yaml.
func (k *kustomization) build(spec kustomizationSpec) []*unstructured.Unstructured {
	dir := filepath.Join(k.source, spec.Path)
	if _, err := os.Stat(filepath.Join(dir, "kustomization.yaml")); err == nil {
		return documents(k.t, k.space.Kubectl("kustomize", dir))
	}

	files, err := filepath.Glob(filepath.Join(dir, "*.yaml"))
	must(k.t, err)
	var objects []*unstructured.Unstructured
	for _, file := range files {
		text, err := os.ReadFile(file)
		must(k.t, err)
		objects = append(objects, documents(k.t, string(text))...)
	}

	for _, o := range objects {
		o.SetNamespace(spec.TargetNamespace)
	}
	return objects
}
