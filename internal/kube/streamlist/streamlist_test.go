// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package streamlist

import (
	"bytes"
	"context"
	stdjson "encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	toolscache "k8s.io/client-go/tools/cache"
	"sigs.k8s.io/json"

	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

// timeout is long enough for a busy machine.
const timeout = time.Minute

var config *rest.Config

func TestMain(m *testing.M) { os.Exit(testenv.Run(m, func(c *rest.Config) { config = c })) }

func TestInformer(t *testing.T) {
	t.Parallel()
	const (
		objects   = 70
		smallPage = 40
	)

	cases := map[string]struct {
		pageSize     int64
		configure    func(*rest.Config)
		wantStreamed bool
	}{
		"streams a list": {
			pageSize:     defaultPageSize,
			configure:    Wrap,
			wantStreamed: true,
		},
		"streams pages after a list that breaks off": {
			pageSize:     smallPage,
			configure:    interceptList(1, cutOff),
			wantStreamed: true,
		},
		"recovers from a second page that breaks off": {
			pageSize:     smallPage,
			configure:    interceptSecondPage(cutOff),
			wantStreamed: true,
		},
		"recovers from pages that expire": {
			pageSize:     smallPage,
			configure:    interceptSecondPage(expired),
			wantStreamed: true,
		},
		"recovers from an API server that is unavailable at first": {
			pageSize:     defaultPageSize,
			configure:    interceptList(1, unavailable),
			wantStreamed: true,
		},
		"streams for a client that prefers protobuf": {
			pageSize: smallPage,
			configure: func(c *rest.Config) {
				Wrap(c)
				c.AcceptContentTypes = runtime.ContentTypeProtobuf + "," + runtime.ContentTypeJSON
			},
			wantStreamed: true,
		},
		"falls back for a client that isn't wrapped": {
			pageSize:  smallPage,
			configure: func(*rest.Config) {},
		},
		"falls back for a response that isn't JSON": {
			pageSize: smallPage,
			configure: func(c *rest.Config) {
				Wrap(c)
				c.ContentType = runtime.ContentTypeProtobuf
				c.AcceptContentTypes = runtime.ContentTypeProtobuf
			},
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ns := newNamespace(t)
			for i := range objects {
				ns.create(t, fmt.Sprintf("early-%02d", i))
			}
			ns.waitForWatchCache(t)

			informer := startInformer(t, ns.name, tc.pageSize, tc.configure)

			informer.waitFor(t, ns.configMaps)
			streamed := informer.streamed.Load()
			if tc.wantStreamed && streamed < objects {
				t.Errorf("%d objects were streamed, want at least %d", streamed, objects)
			}
			if !tc.wantStreamed && streamed > 0 {
				t.Errorf("%d objects were streamed, want none", streamed)
			}

			ns.create(t, "late")
			informer.waitFor(t, ns.configMaps)

			ns.delete(t, "early-07")
			informer.waitFor(t, ns.configMaps)
		})
	}
}

func TestOnlyTheNewestVersionIsReadInPages(t *testing.T) {
	t.Parallel()
	var requests []metav1.ListOptions
	twoPages := &toolscache.ListWatch{ListWithContextFunc: func(_ context.Context, options metav1.ListOptions) (runtime.Object, error) {
		requests = append(requests, options)

		page := &corev1.ConfigMapList{Items: make([]corev1.ConfigMap, 2)}
		page.ResourceVersion = "7"
		if options.Continue == "" && options.Limit > 0 {
			page.Continue = "more"
		}
		return page, nil
	}}
	lister := toolscache.ToListerWatcherWithContext(newListWatch(twoPages, nil, 2))

	if _, err := lister.ListWithContext(t.Context(), metav1.ListOptions{ResourceVersion: "0", Limit: 500}); err != nil {
		t.Fatal(err)
	}
	newest, err := lister.ListWithContext(t.Context(), metav1.ListOptions{Limit: 500})
	if err != nil {
		t.Fatal(err)
	}

	list := newest.(*internalversion.List)
	if len(list.Items) != 4 {
		t.Errorf("got %d objects, want 4", len(list.Items))
	}
	if list.ResourceVersion != "7" || list.Continue != "" {
		t.Errorf("got the version %q and the continue token %q, want 7 and none", list.ResourceVersion, list.Continue)
	}

	want := []metav1.ListOptions{{ResourceVersion: "0"}, {Limit: 2}, {Limit: 2, Continue: "more"}}
	if diff := cmp.Diff(want, requests); diff != "" {
		t.Errorf("unexpected requests (-want +got):\n%s", diff)
	}
}

// testNamespace creates and deletes ConfigMaps, and remembers their names.
type testNamespace struct {
	name       string
	client     kubernetes.Interface
	configMaps []string
}

func newNamespace(t *testing.T) *testNamespace {
	t.Helper()

	client := newClient(t, config)
	generated := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{GenerateName: "test-"}}
	ns, err := client.CoreV1().Namespaces().Create(t.Context(), generated, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return &testNamespace{name: ns.Name, client: client}
}

func (n *testNamespace) create(t *testing.T, name string) {
	t.Helper()

	configMap := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: name}, Data: map[string]string{"name": name}}
	if _, err := n.client.CoreV1().ConfigMaps(n.name).Create(t.Context(), configMap, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	n.configMaps = append(n.configMaps, name)
}

func (n *testNamespace) delete(t *testing.T, name string) {
	t.Helper()

	if err := n.client.CoreV1().ConfigMaps(n.name).Delete(t.Context(), name, metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	n.configMaps = slices.DeleteFunc(n.configMaps, func(other string) bool { return other == name })
}

// waitForWatchCache waits until the API server's cache, which serves an informer's first list, has all ConfigMaps.
func (n *testNamespace) waitForWatchCache(t *testing.T) {
	t.Helper()

	err := wait.PollUntilContextTimeout(t.Context(), 5*time.Millisecond, timeout, true, func(ctx context.Context) (bool, error) {
		cached, err := n.client.CoreV1().ConfigMaps(n.name).List(ctx, metav1.ListOptions{ResourceVersion: "0"})
		return err == nil && len(cached.Items) == len(n.configMaps), err
	})
	if err != nil {
		t.Fatal(err)
	}
}

// testInformer is an informer of the ConfigMaps of a namespace.
type testInformer struct {
	toolscache.SharedIndexInformer
	// streamed counts the objects that the streaming decoder has read.
	streamed atomic.Int32
}

func startInformer(t *testing.T, namespace string, pageSize int64, configure func(*rest.Config)) *testInformer {
	t.Helper()

	c := rest.CopyConfig(config)
	configure(c)
	lw := toolscache.NewListWatchFromClient(newClient(t, c).CoreV1().RESTClient(), "configmaps", namespace, fields.Everything())

	informer := &testInformer{}
	streaming := newListWatch(lw, informer.decode, pageSize)
	informer.SharedIndexInformer = toolscache.NewSharedIndexInformer(streaming, &corev1.ConfigMap{}, 0, toolscache.Indexers{})

	var running wait.Group
	running.StartWithContext(t.Context(), informer.RunWithContext)
	t.Cleanup(running.Wait)
	return informer
}

func (i *testInformer) decode(text []byte) (runtime.Object, error) {
	i.streamed.Add(1)

	configMap := &corev1.ConfigMap{}
	return configMap, json.UnmarshalCaseSensitivePreserveInts(text, configMap)
}

// waitFor waits until the informer has synced and holds exactly these ConfigMaps.
func (i *testInformer) waitFor(t *testing.T, want []string) {
	t.Helper()

	var got []string
	err := wait.PollUntilContextTimeout(t.Context(), 5*time.Millisecond, timeout, true, func(context.Context) (bool, error) {
		got = nil
		for _, o := range i.GetStore().List() {
			got = append(got, o.(*corev1.ConfigMap).Data["name"])
		}
		slices.Sort(got)
		return i.HasSynced() && slices.Equal(got, want), nil
	})
	if err != nil {
		t.Fatalf("the informer (synced: %t) holds %q, want %q", i.HasSynced(), got, want)
	}
}

func newClient(t *testing.T, c *rest.Config) kubernetes.Interface {
	t.Helper()

	client, err := kubernetes.NewForConfig(c)
	if err != nil {
		t.Fatal(err)
	}
	return client
}

// interceptor handles a request in place of the next transport.
type interceptor func(next http.RoundTripper, r *http.Request) (*http.Response, error)

// interceptList wraps a client, and intercepts its n-th list request.
func interceptList(n int32, intercept interceptor) func(*rest.Config) {
	return func(c *rest.Config) {
		addInterceptor(c, n, intercept)
		Wrap(c)
	}
}

// interceptSecondPage fails the request for the whole list, so that the informer reads pages, and intercepts the second one.
func interceptSecondPage(intercept interceptor) func(*rest.Config) {
	return func(c *rest.Config) {
		addInterceptor(c, 1, unavailable)
		addInterceptor(c, 3, intercept)
		Wrap(c)
	}
}

func addInterceptor(c *rest.Config, n int32, intercept interceptor) {
	var lists atomic.Int32
	c.Wrap(func(next http.RoundTripper) http.RoundTripper {
		return roundTripper(func(r *http.Request) (*http.Response, error) {
			if r.URL.Query().Has("watch") {
				return next.RoundTrip(r)
			}

			count := lists.Add(1)
			if count == n {
				return intercept(next, r)
			}
			return next.RoundTrip(r)
		})
	})
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// cutOff is a connection that breaks in the middle of a list.
func cutOff(next http.RoundTripper, r *http.Request) (*http.Response, error) {
	response, err := next.RoundTrip(r)
	if err == nil {
		text, readErr := io.ReadAll(response.Body)
		failure := iotest.ErrReader(errors.Join(io.ErrUnexpectedEOF, readErr))
		response.Body = io.NopCloser(io.MultiReader(strings.NewReader(string(text[:len(text)*2/3])), failure))
	}
	return response, err
}

// expired responds as the API server does for a compacted version.
func expired(_ http.RoundTripper, r *http.Request) (*http.Response, error) {
	text, err := stdjson.Marshal(apierrors.NewResourceExpired("too old").Status())
	return &http.Response{
		StatusCode: http.StatusGone,
		Request:    r,
		Header:     http.Header{"Content-Type": {"application/json"}},
		Body:       io.NopCloser(bytes.NewReader(text)),
	}, err
}

func unavailable(_ http.RoundTripper, r *http.Request) (*http.Response, error) {
	return &http.Response{
		StatusCode: http.StatusServiceUnavailable,
		Request:    r,
		Header:     http.Header{"Content-Type": {"application/json"}},
		Body:       io.NopCloser(strings.NewReader("{}")),
	}, nil
}
