// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package app

import (
	"net/http"
	"sync"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/client/apiutil"
)

// cachingMapper caches REST mappings. With --namespaces, every List from the cache looks up a mapping, which took a
// tenth of the manager's time.
type cachingMapper struct {
	meta.RESTMapper
	// mappings maps a schema.GroupVersionKind to its *meta.RESTMapping.
	mappings sync.Map
}

func newCachingMapper(cfg *rest.Config, httpClient *http.Client) (meta.RESTMapper, error) {
	mapper, err := apiutil.NewDynamicRESTMapper(cfg, httpClient)
	if err != nil {
		return nil, err
	}
	return &cachingMapper{RESTMapper: mapper}, nil
}

// RESTMapping implements meta.RESTMapper.
func (m *cachingMapper) RESTMapping(gk schema.GroupKind, versions ...string) (*meta.RESTMapping, error) {
	if len(versions) != 1 {
		return m.RESTMapper.RESTMapping(gk, versions...)
	}

	gvk := gk.WithVersion(versions[0])
	if mapping, ok := m.mappings.Load(gvk); ok {
		return mapping.(*meta.RESTMapping), nil
	}

	mapping, err := m.RESTMapper.RESTMapping(gk, versions...)
	if err != nil {
		return nil, err
	}
	m.mappings.Store(gvk, mapping)
	return mapping, nil
}
