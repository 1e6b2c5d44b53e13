// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/cli-runtime/pkg/genericclioptions"
	"k8s.io/client-go/tools/portforward"
	"k8s.io/streaming/pkg/httpstream"
	"k8s.io/streaming/pkg/httpstream/spdy"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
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

			forwards, err := w.plan(t)

			if (err != nil) != (c.wantError != "") || !strings.Contains(fmt.Sprint(err), c.wantError) {
				t.Fatalf("the error is %v, want %q", err, c.wantError)
			}

			var port int32
			if len(forwards) > 0 {
				port = forwards[0].port
			}
			if port != c.wantPort {
				t.Errorf("forwards to port %d, want %d", port, c.wantPort)
			}
		})
	}
}

func TestPortForwardKeepsTheHostOfTheURL(t *testing.T) {
	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.Host) }))
	defer agent.Close()

	w := newServiceWorld()
	forwards, err := w.plan(t)
	if err != nil {
		t.Fatal(err)
	}

	forwards[0].flags.APIServer = new(startPortForwardServer(t, agent.Listener.Addr().String()))
	transport := egress.Network{DialContext: forwards.dial}.NewTransport()
	defer transport.CloseIdleConnections()

	response, err := (&http.Client{Transport: transport}).Get(w.url)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()

	if host, err := io.ReadAll(response.Body); err != nil || string(host) != "finance.shop.svc" {
		t.Errorf("the agent saw the host %q (%v), want finance.shop.svc", host, err)
	}
}

func TestServiceTransport(t *testing.T) {
	for name, c := range map[string]struct{ url, wantError string }{
		"a Service needs a port-forward":     {url: "http://finance.shop.SVC", wantError: "pods/portforward"},
		"a short name needs a port-forward":  {url: "http://finance.shop", wantError: "pods/portforward"},
		"a missing Service isn't looked for": {url: "http://billing.shop.svc", wantError: "no Service billing"},
		"another host goes to the proxy":     {url: "http://example.com", wantError: "asked the proxy"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newServiceWorld()
			w.denied = true
			proxy := func(*http.Request) (*url.URL, error) { return nil, errors.New("asked the proxy") }
			transport := w.newPlugin(t).newServiceTransport(&http.Transport{Proxy: proxy})

			response, err := (&http.Client{Transport: transport}).Get(c.url)
			if err == nil {
				_ = response.Body.Close()
			}

			assert.Contains(t, "the error", fmt.Sprint(err), c.wantError)
		})
	}
}

// startPortForwardServer starts an API server that speaks only SPDY, and connects port 8080 of finance-0 to backend.
func startPortForwardServer(t *testing.T, backend string) string {
	t.Helper()

	relay := func(stream httpstream.Stream, replySent <-chan struct{}) {
		<-replySent
		conn, err := net.Dial("tcp", backend)
		if err != nil {
			t.Error(err)
			return
		}
		defer func() { _ = conn.Close() }()

		go func() { _, _ = io.Copy(stream, conn) }()
		_, _ = io.Copy(conn, stream)
	}
	accept := func(stream httpstream.Stream, replySent <-chan struct{}) error {
		if port := stream.Headers().Get(corev1.PortHeader); port != "8080" {
			return fmt.Errorf("port %s is closed", port)
		}
		if stream.Headers().Get(corev1.StreamType) == corev1.StreamTypeData {
			go relay(stream, replySent)
		}
		return nil
	}

	mux := http.NewServeMux()
	mux.HandleFunc("POST /api/v1/namespaces/shop/pods/finance-0/portforward", func(w http.ResponseWriter, r *http.Request) {
		if _, err := httpstream.Handshake(r, w, []string{portforward.PortForwardProtocolV1Name}); err != nil {
			t.Error(err)
			return
		}
		<-spdy.NewResponseUpgrader().UpgradeResponse(w, r, accept).CloseChan()
	})

	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.URL
}

// serviceWorld is a Service whose port 80 leads to the named port 8080 of a ready pod.
type serviceWorld struct {
	url     string
	service corev1.Service
	pod     corev1.Pod
	denied  bool
	// unreadable is true if the user may not read Services.
	unreadable bool
	inCluster  bool
}

func newServiceWorld() *serviceWorld {
	w := &serviceWorld{url: "http://finance.shop.svc/rpc"}
	w.service.Namespace = "shop"
	w.service.Name = "finance"
	w.service.Spec.Selector = map[string]string{"app": "finance"}
	w.service.Spec.Ports = []corev1.ServicePort{{Protocol: corev1.ProtocolTCP, Port: 80, TargetPort: intstr.FromString("a2a")}}

	w.pod.Namespace = "shop"
	w.pod.Name = "finance-0"
	w.pod.Labels = w.service.Spec.Selector
	w.pod.Spec.Containers = []corev1.Container{{Ports: []corev1.ContainerPort{{Name: "a2a", ContainerPort: 8080}}}}
	w.pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue}}

	return w
}

func (w *serviceWorld) plan(t *testing.T) (portForwards, error) {
	t.Helper()

	ra := &v1alpha1.RemoteAgent{Status: v1alpha1.RemoteAgentStatus{Endpoint: &v1alpha1.AgentInterface{URL: w.url}}}
	return w.newPlugin(t).planPortForwards(t.Context(), agentURLs(ra)...)
}

// newPlugin also makes any DNS query fail the test.
func (w *serviceWorld) newPlugin(t *testing.T) *plugin {
	t.Helper()

	resolver := net.DefaultResolver
	t.Cleanup(func() { net.DefaultResolver = resolver })
	net.DefaultResolver = &net.Resolver{
		PreferGo: true,
		Dial: func(context.Context, string, string) (net.Conn, error) {
			t.Error("the plugin asked the local resolver")
			return nil, net.ErrClosed
		},
	}

	var funcs interceptor.Funcs
	funcs.Create = func(_ context.Context, _ client.WithWatch, object client.Object, _ ...client.CreateOption) error {
		object.(*authorizationv1.SelfSubjectAccessReview).Status.Allowed = !w.denied
		return nil
	}
	if w.unreadable {
		funcs.Get = func(_ context.Context, _ client.WithWatch, key client.ObjectKey, _ client.Object, _ ...client.GetOption) error {
			return apierrors.NewForbidden(corev1.Resource("services"), key.Name, nil)
		}
	}

	cluster := fake.NewClientBuilder().WithObjects(&w.service, &w.pod).WithInterceptorFuncs(funcs)
	return &plugin{client: cluster.Build(), flags: genericclioptions.NewConfigFlags(false), inCluster: w.inCluster}
}
