// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package portforward

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"sigs.k8s.io/controller-runtime/pkg/client"
)

// This file selects the pod and the port to which a Service would route a connection.

// selectBackend returns a ready pod, and its port that corresponds to a port of the Service.
func selectBackend(service *corev1.Service, port string, pods []corev1.Pod) (client.ObjectKey, int32, error) {
	target, ok := targetPort(service, port)
	if !ok {
		return client.ObjectKey{}, 0, fmt.Errorf("its Service has no TCP port %s", port)
	}

	for i := range pods {
		pod := &pods[i]
		number := containerPort(pod, target)
		if number != 0 && isPodReady(pod) {
			return client.ObjectKeyFromObject(pod), number, nil
		}
	}
	return client.ObjectKey{}, 0, errors.New("its Service has no ready pod")
}

func targetPort(service *corev1.Service, port string) (intstr.IntOrString, bool) {
	// The name of a headless Service resolves to its pods, so nothing translates the port.
	if service.Spec.ClusterIP == corev1.ClusterIPNone {
		return intstr.Parse(port), true
	}

	for _, candidate := range service.Spec.Ports {
		if candidate.Protocol == corev1.ProtocolTCP && strconv.Itoa(int(candidate.Port)) == port {
			return candidate.TargetPort, true
		}
	}
	return intstr.IntOrString{}, false
}

// containerPort returns 0 if the pod has no port of the given name.
func containerPort(pod *corev1.Pod, target intstr.IntOrString) int32 {
	if target.Type == intstr.Int {
		return target.IntVal
	}

	// A sidecar, such as dedup-proxy, may be an init container.
	for _, container := range slices.Concat(pod.Spec.Containers, pod.Spec.InitContainers) {
		for _, port := range container.Ports {
			if port.Name == target.StrVal {
				return port.ContainerPort
			}
		}
	}
	return 0
}

func isPodReady(pod *corev1.Pod) bool {
	return pod.DeletionTimestamp == nil && slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
}
