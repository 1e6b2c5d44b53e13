// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"net"
	"net/url"
	"strings"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// IsInCluster reports whether an endpoint is a Service of the cluster, or on loopback. NAME.NAMESPACE looks like a
// public name, so it counts only for the given namespace.
func IsInCluster(endpoint v1alpha1.AgentInterface, namespace string) bool {
	u, err := url.Parse(endpoint.URL)
	if err != nil || u.Host == "" {
		u = &url.URL{Host: endpoint.URL} // a gRPC endpoint may have no scheme
	}

	host := strings.ToLower(u.Hostname())
	if net.ParseIP(host) != nil {
		return isLoopback(u)
	}

	labels := strings.Split(strings.TrimSuffix(host, "."), ".")
	switch len(labels) {
	case 1:
		return true
	case 2:
		return labels[1] == namespace
	default:
		return labels[2] == "svc"
	}
}
