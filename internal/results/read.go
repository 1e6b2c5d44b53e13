// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package results

import (
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// Why Read returns no content.
var (
	// ErrLink: the agent returned a link, which only the user may follow.
	ErrLink = errors.New("it is a link")
	// ErrTruncated: the cluster doesn't have the complete content.
	ErrTruncated = errors.New("the cluster doesn't have the complete content")
	// ErrChanged: the stored content isn't what the status describes.
	ErrChanged = errors.New("the stored content isn't what the status describes")
)

// Reader reads the results of Delegations of one namespace. It reads each ConfigMap once.
type Reader struct {
	namespace string
	client    client.Reader
	bucket    *Bucket
	maps      map[string]*corev1.ConfigMap
}

// NewReader returns a Reader. The bucket may be nil.
func NewReader(c client.Reader, bucket *Bucket, namespace string) *Reader {
	return &Reader{namespace: namespace, client: c, bucket: bucket, maps: map[string]*corev1.ConfigMap{}}
}

// List returns the entries of results. Their names are safe as file names, even if the status is forged.
func List(results v1alpha1.Results) []v1alpha1.ArtifactStatus {
	entries, names := slices.Clone(results.Artifacts), namer{}
	for i := range entries {
		entries[i].Name, _ = names.name(Part{Title: entries[i].Name})
	}
	return entries
}

// Read returns the content of an entry. It checks size and digest.
func (r *Reader) Read(ctx context.Context, e v1alpha1.ArtifactStatus) ([]byte, error) {
	switch {
	case e.URL != "":
		return nil, ErrLink
	case e.Expired:
		return nil, ErrExpired
	case e.Truncated:
		return nil, ErrTruncated
	}
	content, err := r.readContent(ctx, e)
	if err != nil {
		return nil, err
	}
	if got := digest(content); got != e.Digest {
		return nil, fmt.Errorf("%w: it has %d bytes and the digest %s instead of %d and %s", ErrChanged, len(content), got,
			e.Size, e.Digest)
	}
	return content, nil
}

// readContent returns the unchecked content of an entry, from the bucket or from the status and ConfigMaps. It reads
// nothing that belongs to another namespace.
func (r *Reader) readContent(ctx context.Context, e v1alpha1.ArtifactStatus) ([]byte, error) {
	if e.Location != "" {
		return r.bucket.readContent(ctx, r.namespace, e)
	}
	all := []byte(e.Text)
	for _, ref := range listKeys(e) {
		cm := r.maps[ref.Name]
		if cm == nil {
			cm = &corev1.ConfigMap{}
			if err := r.client.Get(ctx, client.ObjectKey{Namespace: r.namespace, Name: ref.Name}, cm); err != nil {
				return nil, err
			}
			r.maps[ref.Name] = cm
		}
		text, binary := cm.Data[ref.Key], cm.BinaryData[ref.Key]
		if len(text)+len(binary) == 0 {
			return nil, fmt.Errorf("%w: ConfigMap %s has no key %s", ErrChanged, ref.Name, ref.Key)
		}
		all = append(append(all, text...), binary...)
	}
	return all, nil
}

// listKeys returns the ConfigMap keys that hold the contents of the entries, in order.
func listKeys(entries ...v1alpha1.ArtifactStatus) []v1alpha1.KeyReference {
	var refs []v1alpha1.KeyReference
	for _, e := range entries {
		if e.ConfigMapRef != nil {
			refs = append(refs, *e.ConfigMapRef)
		}
		for _, c := range e.Chunks {
			refs = append(refs, c.ConfigMapRef)
		}
	}
	return refs
}
