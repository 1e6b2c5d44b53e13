// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"
)

// allNamespaces is the value of --namespaces that turns the check off.
const allNamespaces = "*"

// These files reveal a pod's namespace. The paths are relative to the root, as fs.FS requires.
const (
	serviceAccountNamespaceFile = "var/run/secrets/kubernetes.io/serviceaccount/namespace"
	resolverFile                = "etc/resolv.conf"
)

// searchDomain matches the first search domain that the kubelet gives a pod, such as shop.svc.cluster.local.
var searchDomain = regexp.MustCompile(`(?m)^search[ \t]+([a-z0-9-]+)\.svc\.`)

var errUnknownNamespace = errors.New("the pod's namespace isn't known: " +
	"set --namespaces to those whose RemoteAgents may use the agent")

func (o *options) addNamespaces(list string) error {
	for name := range strings.SplitSeq(list, ",") {
		name = strings.TrimSpace(name)
		if name != allNamespaces && len(validation.IsDNS1123Label(name)) > 0 {
			return fmt.Errorf("%q is neither the name of a namespace nor %s", name, allNamespaces)
		}
		o.namespaces = append(o.namespaces, name)
	}
	return nil
}

// servedNamespaces returns the namespaces whose RemoteAgents the proxy serves, or nil for all. In a pod, it fails
// rather than serve all by default.
func (o *options) servedNamespaces(getenv func(string) string, root fs.FS) ([]string, error) {
	if slices.Contains(o.namespaces, allNamespaces) {
		return nil, nil
	}

	isInPod := getenv("KUBERNETES_SERVICE_HOST") != ""
	if len(o.namespaces) > 0 || !isInPod {
		return o.namespaces, nil
	}

	own := podNamespace(root)
	if own == "" {
		return nil, errUnknownNamespace
	}
	return []string{own}, nil
}

// podNamespace returns the namespace of the pod that has this file system, or "" if no file reveals it.
func podNamespace(root fs.FS) string {
	if name, err := fs.ReadFile(root, serviceAccountNamespaceFile); err == nil {
		return strings.TrimSpace(string(name))
	}

	// The proxy needs no ServiceAccount, so many pods don't mount one.
	resolver, _ := fs.ReadFile(root, resolverFile) // a missing file has no match
	if match := searchDomain.FindSubmatch(resolver); match != nil {
		return string(match[1])
	}
	return ""
}
