// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestPrune_retryDeletesOnlyTheJobsConfigMaps(t *testing.T) {
	f := newFixture(t)
	d := f.delegation("d")
	f.ask(d, 1, "a", 20)
	f.write(d, new(returned(v1alpha1.TaskStateFailed, "b", 1200)), setPhase(v1alpha1.PhasePending))
	f.checkTruncated(d.Status.Results, 0)
	assert.Equal(t, "the number of ConfigMaps before the retry", len(f.listConfigMaps()), 3)

	unowned := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: f.namespace, Name: "d-artifacts-3"}}
	f.must(f.Create(t.Context(), unowned))

	f.write(d, nil, func(status *v1alpha1.DelegationStatus) {
		*status = v1alpha1.DelegationStatus{Delivery: v1alpha1.DeliveryStatus{Retry: 1}}
	})

	f.checkConfigMaps(unowned.Name)
}

func TestLatePruneKeepsWhatAnotherManagerHasStored(t *testing.T) {
	for name, letter := range map[string]string{"the same results again": "a", "other results": "b"} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t)
			d := f.delegation("d")
			f.write(d, new(returned(v1alpha1.TaskStateFailed, "a", 200)), setPhase(v1alpha1.PhasePending))

			failed := d.Status
			d.Status = v1alpha1.DelegationStatus{Delivery: v1alpha1.DeliveryStatus{Retry: 1}}
			unused := f.store().ListUnused(t.Context(), d, &failed, nil)
			f.updateStatus(d)

			f.write(d, new(returned(v1alpha1.TaskStateCompleted, letter, 200)), setPhase(v1alpha1.PhaseCompleted))
			f.store().Prune(t.Context(), unused)

			assert.Equal(t, "the number of unused ConfigMaps", len(unused), 1)
			assert.Equal(t, "the number of remaining ConfigMaps", len(f.listConfigMaps()), 1)
			f.checkTruncated(d.Status.Results, 0)
		})
	}
}
