// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/kube/inherit"
)

const (
	// maxNames is the number of candidate names for the ConfigMaps of one response, since some names may be taken.
	maxNames = 4 * maxConfigMaps
	// artifactsPurpose is the name suffix of the ConfigMaps that hold a task's results.
	artifactsPurpose = "artifacts"

	// writeTimeout bounds the write of one ConfigMap, which may be held up by a hanging webhook. A single timeout for
	// all ConfigMaps could expire on every try.
	writeTimeout = 30 * time.Second

	// versionAnnotation holds the resourceVersion of the Delegation for which a ConfigMap was last stored. Reusing a
	// ConfigMap therefore modifies it, which makes a delayed Prune by another manager fail its precondition.
	versionAnnotation = "a2a.delegation.dev/stored-for-version"
)

// errUnusable is returned if a name is taken by a ConfigMap that can't be reused.
var errUnusable = errors.New("the object can't be used")

// destination describes where one response may be stored.
type destination struct {
	// space lists all candidate ConfigMap names.
	space Space
	// maxConfigMaps is how many of the candidates may be used.
	maxConfigMaps int
	// spare are additional ConfigMaps of the Delegation that may be overwritten as a last resort.
	spare []string
}

// writeOutcome is the result of packAndWrite.
type writeOutcome struct {
	// results are the status entries.
	results v1alpha1.Results
	// parts holds the part for each entry.
	parts []Part
	// configMaps are the names of the ConfigMaps that were written.
	configMaps []string
	// refusal is the error with which the API server refused to create a ConfigMap, if it did.
	refusal error
}

// writeFunc is either [Store.create] or [Store.overwrite].
type writeFunc func(context.Context, *v1alpha1.Delegation, *corev1.ConfigMap) error

// packAndWrite packs the parts and writes the ConfigMaps, repacking whenever a ConfigMap turns out to be unusable.
//
// It normally leaves the data of existing ConfigMaps alone, because a status written by another manager may reference
// it. Only if the API server refuses to create a ConfigMap does it overwrite those that d owns, the spare ones last.
func (s *Store) packAndWrite(
	ctx context.Context, d *v1alpha1.Delegation, parts []Part, dest destination,
) (writeOutcome, error) {
	space := dest.space
	candidates := space.ConfigMaps
	overwritable := slices.Concat(candidates, dest.spare)
	write := s.create
	var refusal error

	for {
		space.ConfigMaps = candidates[:min(len(candidates), dest.maxConfigMaps)]
		results, configMaps, packed := Pack(parts, space)

		written, failed, err := writeEach(ctx, d, configMaps, write)
		if err == nil {
			return writeOutcome{results: results, parts: packed, configMaps: written, refusal: refusal}, nil
		}
		if !isUnusable(err) {
			return writeOutcome{}, fmt.Errorf("ConfigMap %s: %w", failed, err)
		}

		// After the first refusal, fall back to overwriting.
		if isRefusal(err) && refusal == nil {
			refusal = err
			write = s.overwrite
			candidates, err = s.listOwned(ctx, d, overwritable)
			if err != nil {
				return writeOutcome{}, err
			}
			continue
		}

		candidates = slices.DeleteFunc(candidates, func(name string) bool { return name == failed })
	}
}

// writeEach writes the ConfigMaps in order and returns their names. It stops at the first error, and then returns the
// name of the ConfigMap that failed.
func writeEach(
	ctx context.Context, d *v1alpha1.Delegation, configMaps []*corev1.ConfigMap, write writeFunc,
) (written []string, failed string, err error) {
	for _, cm := range configMaps {
		writeCtx, cancel := context.WithTimeout(ctx, writeTimeout)
		err := write(writeCtx, d, cm)
		cancel()
		if err != nil {
			return nil, cm.Name, err
		}

		written = append(written, cm.Name)
	}
	return written, "", nil
}

// create creates a ConfigMap, or reuses an identical one from an earlier reconcile.
func (s *Store) create(ctx context.Context, d *v1alpha1.Delegation, cm *corev1.ConfigMap) error {
	cm.Namespace = d.Namespace
	setOwner(cm, d)

	allowed, lastErr := s.Breaker.begin(d.Namespace)
	if !allowed {
		return lastErr
	}

	err := s.createWithLabels(ctx, d, cm)

	// An exhausted quota causes a refusal even if the ConfigMap already exists.
	mayExist := apierrors.IsAlreadyExists(err) || isRefusal(err)
	isOutage := err != nil && !mayExist
	s.Breaker.end(d.Namespace, err, isOutage)

	if mayExist {
		return s.reuseExisting(ctx, d, cm, err)
	}
	return err
}

// createWithLabels creates a ConfigMap with the labels of d, or without them if the API server refuses that read.
func (s *Store) createWithLabels(ctx context.Context, d *v1alpha1.Delegation, cm *corev1.ConfigMap) error {
	labels, err := inherit.ReadLabels(ctx, s.APIReader, d)
	if err != nil && !isUnusable(err) {
		return err
	}
	cm.Labels = labels

	err = s.Client.Create(ctx, cm, client.DisableReadYourWritesConsistency)
	logIfInvalid(ctx, cm, err)
	return err
}

// reuseExisting recovers from createErr if the ConfigMap already exists with the same data, and is either owned by d
// or restored from a backup.
func (s *Store) reuseExisting(
	ctx context.Context, d *v1alpha1.Delegation, cm *corev1.ConfigMap, createErr error,
) error {
	existing, err := s.getConfigMap(ctx, d, cm.Name)
	if err != nil && !isUnusable(err) {
		return err
	}

	reusable := isOwned(existing, d) || isRestored(existing)
	if reusable && hasSameData(existing, cm) {
		return s.update(ctx, d, existing, cm)
	}

	if isRefusal(createErr) {
		return createErr
	}
	return errUnusable
}

// overwrite replaces the data of a ConfigMap that d owns.
func (s *Store) overwrite(ctx context.Context, d *v1alpha1.Delegation, cm *corev1.ConfigMap) error {
	existing, err := s.getConfigMap(ctx, d, cm.Name)
	if err != nil {
		return err
	}
	return s.update(ctx, d, existing, cm)
}

// update writes the desired data to an existing ConfigMap and marks it as stored for this version of d. It returns a
// conflict error if d has been modified in the meantime, for example by another manager.
func (s *Store) update(ctx context.Context, d *v1alpha1.Delegation, existing, desired *corev1.ConfigMap) error {
	sameVersion := existing.Annotations[versionAnnotation] == d.ResourceVersion
	if isOwned(existing, d) && hasSameData(existing, desired) && sameVersion {
		return nil
	}

	current, err := s.getUnchanged(ctx, d)
	if err != nil {
		return err
	}

	existing.Data = desired.Data
	existing.BinaryData = desired.BinaryData
	existing.Labels = inherit.Labels(current.Labels, existing.Labels)
	setOwner(existing, d)

	err = s.Client.Update(ctx, existing, client.DisableReadYourWritesConsistency)
	logIfInvalid(ctx, existing, err)
	return err
}

// getUnchanged reads d from the API server. It returns a conflict error if d is stale.
func (s *Store) getUnchanged(ctx context.Context, d *v1alpha1.Delegation) (*v1alpha1.Delegation, error) {
	current := &v1alpha1.Delegation{}
	if err := s.APIReader.Get(ctx, client.ObjectKeyFromObject(d), current); err != nil {
		return nil, err
	}

	if current.UID != d.UID || current.ResourceVersion != d.ResourceVersion {
		resource := v1alpha1.GroupVersion.WithResource("delegations").GroupResource()
		return nil, apierrors.NewConflict(resource, d.Name, errors.New("the object has changed"))
	}
	return current, nil
}

// listOwned returns the subset of the named ConfigMaps that are readable and owned by d.
func (s *Store) listOwned(ctx context.Context, d *v1alpha1.Delegation, names []string) ([]string, error) {
	var owned []string
	for _, name := range names {
		cm, err := s.getConfigMap(ctx, d, name)
		if err != nil && !isUnusable(err) {
			return nil, err
		}

		if isOwned(cm, d) {
			owned = append(owned, name)
		}
	}
	return owned, nil
}

// getConfigMap reads a ConfigMap in d's namespace from the API server. On error, the result is empty rather than nil.
func (s *Store) getConfigMap(ctx context.Context, d *v1alpha1.Delegation, name string) (*corev1.ConfigMap, error) {
	cm := &corev1.ConfigMap{}
	err := s.APIReader.Get(ctx, client.ObjectKey{Namespace: d.Namespace, Name: name}, cm)
	return cm, err
}

// getMetadata reads the metadata of a ConfigMap in d's namespace. On error, the result is empty rather than nil.
func getMetadata(ctx context.Context, from client.Reader, d *v1alpha1.Delegation, name string) (client.Object, error) {
	cm := &metav1.PartialObjectMetadata{}
	cm.SetGroupVersionKind(corev1.SchemeGroupVersion.WithKind("ConfigMap"))

	key := client.ObjectKey{Namespace: d.Namespace, Name: name}
	err := from.Get(ctx, key, cm, client.DisableReadYourWritesConsistency)
	return cm, err
}

// isRefusal reports whether the API server would reject the same request again, for example because of a quota, a
// policy or a terminating namespace.
func isRefusal(err error) bool {
	var status apierrors.APIStatus
	if !errors.As(err, &status) {
		return false
	}

	code := status.Status().Code
	switch code {
	case http.StatusUnauthorized, http.StatusRequestTimeout, http.StatusConflict, http.StatusTooManyRequests:
		return false
	default:
		// Admission webhooks may deny a request with any 4xx status.
		return code >= http.StatusBadRequest && code < http.StatusInternalServerError
	}
}

// isUnusable reports whether an object is missing, forbidden or unsuitable, so that Save has to proceed without it.
func isUnusable(err error) bool {
	return errors.Is(err, errUnusable) || isRefusal(err)
}

// logIfInvalid logs a 400 or 422 response, which may indicate a bug in the operator.
func logIfInvalid(ctx context.Context, cm *corev1.ConfigMap, err error) {
	if apierrors.IsBadRequest(err) || apierrors.IsInvalid(err) {
		log.FromContext(ctx).Error(err, "the API server rejects a ConfigMap with results as invalid; "+
			"report this as a bug unless an admission policy caused it", "configMap", cm.Name)
	}
}

// setOwner makes d the controller of a ConfigMap, and records the version of d that it is stored for.
func setOwner(cm *corev1.ConfigMap, d *v1alpha1.Delegation) {
	owner := metav1.NewControllerRef(d, v1alpha1.GroupVersion.WithKind("Delegation"))
	cm.OwnerReferences = []metav1.OwnerReference{*owner}
	metav1.SetMetaDataAnnotation(&cm.ObjectMeta, versionAnnotation, d.ResourceVersion)
}

func isOwned(object client.Object, d *v1alpha1.Delegation) bool {
	return slices.ContainsFunc(object.GetOwnerReferences(), func(ref metav1.OwnerReference) bool {
		return ref.UID == d.UID
	})
}

func hasSameData(a, b *corev1.ConfigMap) bool {
	return maps.Equal(a.Data, b.Data) && maps.EqualFunc(a.BinaryData, b.BinaryData, slices.Equal[[]byte])
}

// configMapNames returns the candidate names "<delegation>-<purpose>", "<delegation>-<purpose>-2" and so on. A long
// Delegation name is shortened to a prefix and a hash.
func configMapNames(delegation, purpose string) []string {
	const (
		maxLength    = validation.DNS1123SubdomainMaxLength - len("-99")
		prefixLength = 200
		hashBytes    = 6
	)

	base := delegation + "-" + purpose
	if len(base) > maxLength {
		prefix := strings.TrimRight(delegation[:prefixLength], ".-")
		hash := sha256.Sum256([]byte(delegation))
		base = prefix + "-" + hex.EncodeToString(hash[:hashBytes]) + "-" + purpose
	}

	names := []string{base}
	for n := 2; n <= maxNames; n++ {
		names = append(names, fmt.Sprintf("%s-%d", base, n))
	}
	return names
}

// questionPurpose returns the name suffix of a question's ConfigMaps.
func questionPurpose(number int32) string {
	return fmt.Sprintf("question-%d", number)
}

// referencedConfigMaps returns the sorted names of the ConfigMaps that the entries reference.
func referencedConfigMaps(entries ...v1alpha1.ArtifactStatus) []string {
	names := sets.New[string]()
	for _, ref := range referencedKeys(entries...) {
		names.Insert(ref.Name)
	}
	return sets.List(names)
}

// questionConfigMaps returns the names of the ConfigMaps that d's questions reference, oldest question first.
func questionConfigMaps(d *v1alpha1.Delegation) []string {
	var names []string
	for _, question := range d.Status.Questions {
		names = append(names, referencedConfigMaps(question.Artifacts...)...)
	}
	return names
}
