// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package v1alpha1

import "slices"

// ListAllArtifacts returns the entries of the results and those of the questions. They point into the status.
func (s *DelegationStatus) ListAllArtifacts() []*ArtifactStatus {
	var entries []*ArtifactStatus
	for i := range s.Artifacts {
		entries = append(entries, &s.Artifacts[i])
	}
	for _, q := range s.Questions {
		for i := range q.Artifacts {
			entries = append(entries, &q.Artifacts[i])
		}
	}
	return entries
}

// CountStoredBytes returns the value for StoredBytes. Content that several entries share counts once.
func (s *DelegationStatus) CountStoredBytes() int64 {
	sum, sizes := int64(len(s.Result.Preview)), map[KeyReference]int64{}
	for _, e := range s.ListAllArtifacts() {
		sum += int64(len(e.Text))
		if e.ConfigMapRef != nil {
			sizes[*e.ConfigMapRef] = e.Size
		}
		for _, chunk := range e.Chunks {
			sizes[chunk.ConfigMapRef] = chunk.Size
		}
	}
	for _, size := range sizes {
		sum += size
	}
	return sum
}

// HasConfigMaps reports whether the entry refers to content in ConfigMaps.
func (e *ArtifactStatus) HasConfigMaps() bool { return e.ConfigMapRef != nil || len(e.Chunks) > 0 }

// HasExpired reports whether the content of any entry has expired.
func (r *Results) HasExpired() bool {
	return slices.ContainsFunc(r.Artifacts, func(e ArtifactStatus) bool { return e.Expired })
}
