// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"context"
	"regexp"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// minAdoptDelay is the shortest requeue delay that Adopt returns.
const minAdoptDelay = time.Second

// configMapNamePattern matches the output of configMapNames and captures the Delegation name.
var configMapNamePattern = regexp.MustCompile(`^(.+)-(?:artifacts|question-[0-9]+)(?:-[0-9]+)?$`)

// DelegationName returns the name of the Delegation that a result ConfigMap is named after, or an empty string for
// any other ConfigMap. Delegation names over about 235 characters are shortened and can't be recovered.
func DelegationName(configMap string) string {
	match := configMapNamePattern.FindStringSubmatch(configMap)
	if match == nil {
		return ""
	}
	return match[1]
}

// Adopt sets the owner of a restored ConfigMap to the Delegation whose status references it. Because the Delegation or
// its status may be restored later, Adopt can return a requeue delay, which grows with the age of the ConfigMap.
func (s *Store) Adopt(ctx context.Context, key client.ObjectKey) (time.Duration, error) {
	d := &v1alpha1.Delegation{
		ObjectMeta: metav1.ObjectMeta{Namespace: key.Namespace, Name: DelegationName(key.Name)},
	}

	metadata, err := getMetadata(ctx, s.APIReader, d, key.Name)
	if err != nil {
		return 0, client.IgnoreNotFound(err)
	}
	if !isRestored(metadata) {
		return 0, nil
	}

	if err := s.APIReader.Get(ctx, client.ObjectKeyFromObject(d), d); err != nil {
		return adoptDelay(metadata), client.IgnoreNotFound(err)
	}
	if !shouldAdopt(d, key.Name) {
		return adoptDelay(metadata), nil
	}

	cm, err := s.getConfigMap(ctx, d, key.Name)
	if err != nil {
		return 0, err
	}
	if !isRestored(cm) {
		return 0, nil
	}

	return 0, s.update(ctx, d, cm, cm)
}

func shouldAdopt(d *v1alpha1.Delegation, configMap string) bool {
	// Deleting with --cascade=orphan removes the owner reference on purpose.
	if d.DeletionTimestamp != nil {
		return false
	}

	return slices.ContainsFunc(d.Status.AllArtifacts(), func(entry *v1alpha1.ArtifactStatus) bool {
		return slices.Contains(referencedConfigMaps(*entry), configMap)
	})
}

func adoptDelay(cm client.Object) time.Duration {
	return max(time.Since(cm.GetCreationTimestamp().Time), minAdoptDelay)
}

// isRestored reports whether a ConfigMap was written by the operator but has no owner, as happens after a restore.
// Forging this state gains nothing, since it requires write access to the ConfigMap.
func isRestored(cm client.Object) bool {
	return len(cm.GetOwnerReferences()) == 0 && cm.GetAnnotations()[versionAnnotation] != ""
}
