// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package inherit determines which labels an object inherits from its owner.
package inherit

import (
	"cmp"
	"context"
	"maps"
	"path"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// maxLabels caps the inherited labels at 25 KB, so that a full ConfigMap still fits in etcd.
const maxLabels = 64

// excludedKeys are path.Match patterns for the labels that are never inherited.
// Keep them in sync with docs/contributing/limits.md.
var excludedKeys = []string{
	// The operator's own labels describe a single object. A reply with a schedule's label would be counted as a run.
	"a2a.delegation.dev/*",

	// Deployment and backup tools track their objects by these labels, and would prune an object that isn't in Git.
	"app.kubernetes.io/instance",
	"app.kubernetes.io/managed-by",
	"helm.sh/*",
	"*.argoproj.io/*",
	"*fluxcd.io/*",
	"applyset.kubernetes.io/*",
	"addonmanager.kubernetes.io/*",
	"kapp.k14s.io/*",
	"objectset.rio.cattle.io/*",
	"fleet.cattle.io/*",
	"configmanagement.gke.io/*",
	"configsync.gke.io/*",
	"kluctl.io/*",
	"tanka.dev/*",
	"velero.io/*",

	// Other controllers load or overwrite ConfigMaps with these labels, and result content is controlled by the agent.
	"grafana_*",
	"loki_rule",
	"openpolicyagent.org/*",
	"config.openshift.io/*",
	"trust.cert-manager.io/*",
}

// Labels merges an object's own labels with those that it inherits from its owner. Its own labels take precedence.
// The result is a new map, or nil if there are no labels.
func Labels(owner, own map[string]string) map[string]string {
	inherited := slices.DeleteFunc(shortestFirst(owner), isExcluded)
	inherited = inherited[:min(len(inherited), maxLabels)]
	if len(inherited) == 0 && len(own) == 0 {
		return nil
	}

	labels := map[string]string{}
	for _, key := range inherited {
		labels[key] = owner[key]
	}
	maps.Copy(labels, own)
	return labels
}

// ReadLabels returns the labels that a new object inherits from a Delegation. It reads them from the API server,
// because the manager's cache drops them.
func ReadLabels(ctx context.Context, apiReader client.Reader, d *v1alpha1.Delegation) (map[string]string, error) {
	owner := &metav1.PartialObjectMetadata{}
	owner.SetGroupVersionKind(v1alpha1.GroupVersion.WithKind("Delegation"))
	if err := apiReader.Get(ctx, client.ObjectKeyFromObject(d), owner); err != nil {
		return nil, err
	}

	return Labels(owner.Labels, nil), nil
}

// Truncate returns the shortest labels whose keys and values fit in maxBytes together.
func Truncate(labels map[string]string, maxBytes int) map[string]string {
	kept := map[string]string{}
	size := 0

	for _, key := range shortestFirst(labels) {
		size += len(key) + len(labels[key])
		if size > maxBytes {
			break
		}
		kept[key] = labels[key]
	}

	return kept
}

// shortestFirst returns the keys in the order in which labels are kept at a limit. The labels that policies require,
// such as team, are usually short.
func shortestFirst(labels map[string]string) []string {
	return slices.SortedFunc(maps.Keys(labels), func(a, b string) int {
		bySize := cmp.Compare(len(a)+len(labels[a]), len(b)+len(labels[b]))
		return cmp.Or(bySize, cmp.Compare(a, b))
	})
}

func isExcluded(key string) bool {
	return slices.ContainsFunc(excludedKeys, func(pattern string) bool {
		matched, _ := path.Match(pattern, key) // The patterns are known to be valid.
		return matched
	})
}
