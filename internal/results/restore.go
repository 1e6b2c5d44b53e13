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

var configMapName = regexp.MustCompile(`^(.+)-(?:artifacts|question-[0-9]+)(?:-[0-9]+)?$`)

// FindDelegationName returns the name of the Delegation whose results a ConfigMap is named after; empty if the
// ConfigMap has another kind of name. It can't undo the shortening of a name of more than about 235 characters.
func FindDelegationName(configMap string) string {
	if match := configMapName.FindStringSubmatch(configMap); match != nil {
		return match[1]
	}
	return ""
}

// Adopt makes a Delegation the owner of a restored ConfigMap that its status names. The Delegation or its status may be
// restored later, so Adopt may return a delay after which to call it again. The delay grows with the ConfigMap's age.
func (s *Store) Adopt(ctx context.Context, key client.ObjectKey) (time.Duration, error) {
	d := &v1alpha1.Delegation{ObjectMeta: metav1.ObjectMeta{Namespace: key.Namespace, Name: FindDelegationName(key.Name)}}
	seen, err := getMetadata(ctx, s.APIReader, d, key.Name)
	if !isRestored(seen) {
		return 0, client.IgnoreNotFound(err)
	}
	err = s.APIReader.Get(ctx, client.ObjectKeyFromObject(d), d)
	isNamed := slices.ContainsFunc(d.Status.ListAllArtifacts(), func(e *v1alpha1.ArtifactStatus) bool {
		return slices.Contains(listConfigMaps(*e), key.Name)
	})
	if !isNamed || d.DeletionTimestamp != nil { // a deletion with --cascade=orphan removes the owner on purpose
		return max(time.Since(seen.GetCreationTimestamp().Time), time.Second), client.IgnoreNotFound(err)
	}
	cm, err := s.getConfigMap(ctx, d, key.Name)
	if !isRestored(cm) {
		return 0, err
	}
	return 0, s.update(ctx, d, cm, cm)
}

// isRestored reports whether the operator has written a ConfigMap that has no owner now, as after a restore. Only
// somebody who may change the ConfigMap anyway can forge that.
func isRestored(cm client.Object) bool {
	return len(cm.GetOwnerReferences()) == 0 && cm.GetAnnotations()[versionAnnotation] != ""
}
