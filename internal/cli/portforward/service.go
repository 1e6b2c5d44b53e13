// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package portforward

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"regexp"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// This file decides which URLs name a Service. It never asks DNS: outside the cluster, whoever answered the lookup of
// such a name would receive the credentials.

var (
	// clusterHost matches the names that only a cluster can resolve. That includes a single label, which the manager
	// resolves in its own namespace.
	clusterHost = regexp.MustCompile(`^[a-z0-9-]+$|\.(svc|cluster\.local)\.?$`)
	// serviceHost matches SERVICE.NAMESPACE and SERVICE.NAMESPACE.svc, the latter with any cluster domain.
	serviceHost = regexp.MustCompile(`^([a-z0-9-]+)\.([a-z0-9-]+)(\.svc(\..*)?)?$`)
)

// findService returns the Service that a URL names, or nil if its host is outside the cluster.
func (f *Forwarder) findService(ctx context.Context, u *url.URL) (*corev1.Service, error) {
	host := strings.ToLower(u.Hostname())
	if strings.HasSuffix("."+host, ".localhost") {
		return nil, nil
	}

	match := serviceHost.FindStringSubmatch(host)
	isInternal := clusterHost.MatchString(host)
	if match == nil && isInternal {
		return nil, errors.New("its name must have the form SERVICE.NAMESPACE.svc")
	}
	if match == nil {
		return nil, nil
	}

	service := &corev1.Service{}
	key := client.ObjectKey{Namespace: match[2], Name: match[1]}
	err := f.Client.Get(ctx, key, service)

	switch {
	case err == nil:
		return service, nil
	case !isInternal && isExternal(u, err):
		return nil, nil
	case apierrors.IsNotFound(err):
		return nil, fmt.Errorf("namespace %s has no Service %s", key.Namespace, key.Name)
	default:
		return nil, err
	}
}

// isExternal reports whether a name such as finance.shop counts as a public one, given the error in reading its
// Service. Few users may read Services in every namespace, so for the others a certificate has to vouch for the host.
func isExternal(u *url.URL, err error) bool {
	return apierrors.IsNotFound(err) || (apierrors.IsForbidden(err) && u.Scheme == "https")
}
