// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package streamlist lets an informer decode its first list while the API server still sends it. client-go either reads
// the whole list first, which a tenant can make larger than the memory, or decodes each object several times
// (WatchList), which slows down a large start.
package streamlist

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/rest"
	toolscache "k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/pager"
)

// defaultPageSize is for a list from etcd. It is larger than client-go's, but limited, since the API server copies
// each page.
const defaultPageSize = 10000

// Lenient accepts duplicate names and invalid UTF-8, as client-go does. One such object must not fail the whole list.
var Lenient = json.JoinOptions(jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))

// Decode turns the JSON of an object into what the informer stores. It must not keep the bytes.
type Decode func([]byte) (runtime.Object, error)

// NewInformer returns an informer that decodes listed objects with decode. Call Wrap on the configuration of lw's
// client. Without that, or if the response isn't JSON, client-go reads the list as usual.
func NewInformer(
	lw toolscache.ListerWatcher, example runtime.Object, resync time.Duration, indexers toolscache.Indexers, decode Decode,
) toolscache.SharedIndexInformer {
	return toolscache.NewSharedIndexInformer(newListWatch(lw, decode, defaultPageSize), example, resync, indexers)
}

func newListWatch(lw toolscache.ListerWatcher, decode Decode, pageSize int64) toolscache.ListerWatcher {
	l := lister{toolscache.ToListerWatcherWithContext(lw), decode, pageSize}
	out := &toolscache.ListWatch{ListWithContextFunc: l.listAll, WatchFuncWithContext: l.from.WatchWithContext}
	return toolscache.ToListWatcherWithWatchListSemantics(out, l)
}

type lister struct {
	from     toolscache.ListerWatcherWithContext
	decode   Decode
	pageSize int64
}

// IsWatchListSemanticsUnSupported turns WatchList off in client-go's Reflector.
func (lister) IsWatchListSemanticsUnSupported() bool { return true }

// listAll lists the version that the informer asks for in one response. The API server takes that from its cache, which
// is several times faster than pages from etcd. If that fails, for example at the API server's time limit, or if the
// informer needs the newest version, listAll reads pages.
func (l lister) listAll(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
	if options.ResourceVersion != "" {
		options.Limit = 0
		if list, err := l.listPage(ctx, options); err == nil {
			return list, nil
		}
	}
	options.ResourceVersion, options.ResourceVersionMatch, options.Limit = "", "", l.pageSize
	list, _, err := pager.New(l.listPage).ListWithAlloc(ctx, options)
	return list, err
}

func (l lister) listPage(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
	p := &page{decode: l.decode}
	list, err := l.from.ListWithContext(context.WithValue(ctx, pageKey{}, p), options)
	if err != nil || p.list == nil {
		return list, err
	}
	return p.list, nil
}

// page travels in a request's context. The transport fills in the list.
type page struct {
	decode Decode
	list   *metav1.List
}

type pageKey struct{}

// Wrap prepares the clients of a configuration for NewInformer. It doesn't affect their other requests.
func Wrap(config *rest.Config) {
	config.Wrap(func(next http.RoundTripper) http.RoundTripper { return transport{next} })
}

type transport struct{ next http.RoundTripper }

// WrappedRoundTripper lets client-go cancel a request.
func (t transport) WrappedRoundTripper() http.RoundTripper { return t.next }

// RoundTrip decodes the response into the request's page, and gives client-go an empty list.
func (t transport) RoundTrip(r *http.Request) (*http.Response, error) {
	p, isPage := r.Context().Value(pageKey{}).(*page)
	if !isPage {
		return t.next.RoundTrip(r)
	}
	if accept := r.Header.Get("Accept"); strings.Contains(accept, ","+runtime.ContentTypeJSON) { // not protobuf
		r = r.Clone(r.Context())
		r.Header.Set("Accept", accept[strings.Index(accept, runtime.ContentTypeJSON):])
	}
	response, err := t.next.RoundTrip(r)
	if err != nil || response.StatusCode != http.StatusOK ||
		!strings.HasPrefix(response.Header.Get("Content-Type"), runtime.ContentTypeJSON) {
		return response, err
	}
	p.list, err = decodeList(response.Body, p.decode)
	_ = response.Body.Close()
	if err != nil {
		return nil, err
	}
	empty, _ := json.Marshal(p.list.TypeMeta, Lenient) // strings always have a JSON form
	response.Body, response.ContentLength = io.NopCloser(bytes.NewReader(empty)), int64(len(empty))
	return response, nil
}

// decodeList holds the JSON of only one object at a time.
func decodeList(body io.Reader, decode Decode) (*metav1.List, error) {
	decodeItem := json.UnmarshalFunc(func(text []byte, item *runtime.RawExtension) (err error) {
		item.Object, err = decode(text)
		return err
	})
	list := &metav1.List{}
	if err := json.UnmarshalRead(body, list, Lenient, json.WithUnmarshalers(decodeItem)); err != nil {
		return nil, fmt.Errorf("decoding the API server's list: %w", err)
	}
	return list, nil
}
