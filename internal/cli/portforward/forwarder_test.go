// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package portforward

import (
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
)

func TestPlanPortForwards(t *testing.T) {
	for name, c := range map[string]struct {
		given     func(w *serviceWorld)
		wantPort  int32
		wantError string
	}{
		"accepts the cluster's domain": {
			given:    func(w *serviceWorld) { w.url = "http://finance.shop.svc.cluster.local" },
			wantPort: 8080,
		},
		"accepts another cluster domain": {
			given:    func(w *serviceWorld) { w.url = "http://finance.shop.svc.example.com" },
			wantPort: 8080,
		},
		"accepts a name without svc": {
			given:    func(w *serviceWorld) { w.url = "http://finance.shop" },
			wantPort: 8080,
		},
		"ignores case and a trailing dot": {
			given:    func(w *serviceWorld) { w.url = "http://Finance.Shop.SVC.cluster.local." },
			wantPort: 8080,
		},
		"refuses a name without a namespace": {
			given:     func(w *serviceWorld) { w.url = "http://finance" },
			wantError: "SERVICE.NAMESPACE.svc",
		},
		"refuses the name of a pod": {
			given:     func(w *serviceWorld) { w.url = "http://finance-0.finance.shop.svc" },
			wantError: "SERVICE.NAMESPACE.svc",
		},
		"refuses a missing Service": {
			given:     func(w *serviceWorld) { w.url = "http://billing.shop.svc" },
			wantError: "no Service billing",
		},
		"refuses an unreadable Service": {
			given: func(w *serviceWorld) {
				w.url = "https://finance.shop.svc"
				w.unreadable = true
			},
			wantError: "forbidden",
		},
		"refuses http to a name that may be a Service": {
			given: func(w *serviceWorld) {
				w.url = "http://finance.shop"
				w.unreadable = true
			},
			wantError: "forbidden",
		},
		"connects directly with https to a name that may be public": {
			given: func(w *serviceWorld) {
				w.url = "https://example.com"
				w.unreadable = true
			},
		},
		"connects directly if no Service has a name that may be public": {
			given: func(w *serviceWorld) { w.url = "http://example.com" },
		},
		"connects directly to an absolute short name": {
			given: func(w *serviceWorld) { w.url = "http://finance.shop." },
		},
		"connects directly to other hosts": {
			given: func(w *serviceWorld) {
				w.url = "http://finance.example.com"
				w.unreadable = true
			},
		},
		"connects directly to localhost": {
			given: func(w *serviceWorld) { w.url = "http://localhost:8080" },
		},
		"connects directly from inside the cluster": {
			given: func(w *serviceWorld) { w.inCluster = true },
		},
		"uses a numeric target port": {
			given:    func(w *serviceWorld) { w.service.Spec.Ports[0].TargetPort = intstr.FromInt32(9000) },
			wantPort: 9000,
		},
		"keeps the port of a headless Service": {
			given:    func(w *serviceWorld) { w.service.Spec.ClusterIP = corev1.ClusterIPNone },
			wantPort: 80,
		},
		"needs a port of the Service": {
			given:     func(w *serviceWorld) { w.url = "https://finance.shop.svc" },
			wantError: "no TCP port 443",
		},
		"needs a ready pod": {
			given:     func(w *serviceWorld) { w.pod.Status.Conditions = nil },
			wantError: "no ready pod",
		},
		"names the missing permission": {
			given:     func(w *serviceWorld) { w.denied = true },
			wantError: "pods/portforward in namespace shop",
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newServiceWorld()
			c.given(w)

			routes, err := w.plan(t)

			if (err != nil) != (c.wantError != "") || !strings.Contains(fmt.Sprint(err), c.wantError) {
				t.Fatalf("the error is %v, want %q", err, c.wantError)
			}

			var port int32
			if len(routes) > 0 {
				port = routes[0].Port
			}
			if port != c.wantPort {
				t.Errorf("forwards to port %d, want %d", port, c.wantPort)
			}
		})
	}
}
