// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package streamlist lets an informer decode its initial list incrementally, while the API server is still sending it.
//
// Neither of client-go's modes is a good substitute. A plain list buffers the entire response, which a tenant can make
// larger than the manager's memory. WatchList decodes each object several times, which slows down startup. Starting
// the manager with 10,000 finished Delegations cost:
//
//	                                 runs  CPU seconds  peak MiB
//	this package                     3     1.9-2.2      98-101
//	client-go, plain list            4     3.3-3.8      196-209
//	client-go, WatchList (etcd 3.7)  1     10.0         99
//
// These figures come from unoptimized builds on a busy machine, so rely on the ratios rather than the absolute values.
package streamlist

import (
	"bytes"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/rest"
	toolscache "k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/pager"
)

// defaultPageSize applies to lists that are served from etcd. It is larger than client-go's default, but still bounded
// because the API server copies each page.
const defaultPageSize = 10000

// Lenient accepts duplicate names and invalid UTF-8, as client-go does, so that one such object can't fail a list.
var Lenient = json.JoinOptions(jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))

// Decode converts the JSON of one list item to the object that the informer stores. It must not retain the bytes.
type Decode func([]byte) (runtime.Object, error)

// NewInformer returns an informer that decodes list items with decode. The client behind lw must use a config that was
// passed to [Wrap]. Otherwise, or if the response isn't JSON, client-go decodes the list as usual.
func NewInformer(
	lw toolscache.ListerWatcher, example runtime.Object, resync time.Duration, indexers toolscache.Indexers,
	decode Decode,
) toolscache.SharedIndexInformer {
	return toolscache.NewSharedIndexInformer(newListWatch(lw, decode, defaultPageSize), example, resync, indexers)
}

// NewListWatch is like [NewInformer], for a caller that runs its own reflector.
func NewListWatch(lw toolscache.ListerWatcher, decode Decode) toolscache.ListerWatcher {
	return newListWatch(lw, decode, defaultPageSize)
}

// Wrap installs the transport that [NewInformer] relies on. Other requests are not affected.
func Wrap(config *rest.Config) {
	config.Wrap(func(next http.RoundTripper) http.RoundTripper {
		return transport{next: next}
	})
}

func newListWatch(lw toolscache.ListerWatcher, decode Decode, pageSize int64) toolscache.ListerWatcher {
	streaming := lister{
		delegate: toolscache.ToListerWatcherWithContext(lw),
		decode:   decode,
		pageSize: pageSize,
	}

	listWatch := &toolscache.ListWatch{
		ListWithContextFunc:  streaming.listAll,
		WatchFuncWithContext: streaming.delegate.WatchWithContext,
	}
	return toolscache.ToListWatcherWithWatchListSemantics(listWatch, streaming)
}

// lister issues list requests whose responses are decoded by the transport.
type lister struct {
	delegate toolscache.ListerWatcherWithContext
	decode   Decode
	pageSize int64
}

// IsWatchListSemanticsUnSupported disables WatchList in client-go's Reflector.
func (lister) IsWatchListSemanticsUnSupported() bool { return true }

// listAll returns the complete list.
func (l lister) listAll(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
	// Prefer a single response from the API server's watch cache, which is several times faster than paging from etcd.
	if options.ResourceVersion != "" {
		options.Limit = 0
		list, err := l.listPage(ctx, options)
		if err == nil {
			return list, nil
		}
	}

	// Either the informer needs the most recent version, or the request failed, perhaps at the API server's timeout.
	options.ResourceVersion = ""
	options.ResourceVersionMatch = ""
	options.Limit = l.pageSize

	list, _, err := pager.New(l.listPage).ListWithAlloc(ctx, options)
	return list, err
}

func (l lister) listPage(ctx context.Context, options metav1.ListOptions) (runtime.Object, error) {
	streamed := &page{decode: l.decode}
	ctx = context.WithValue(ctx, pageKey{}, streamed)

	list, err := l.delegate.ListWithContext(ctx, options)
	if err != nil {
		return list, err
	}

	if streamed.list == nil {
		// The transport didn't intercept the response, so client-go has decoded it.
		return list, nil
	}
	return streamed.list, nil
}

// page connects the lister to the transport. It is passed in the request context because client-go sits between them.
type page struct {
	// decode is set by the lister.
	decode Decode
	// list is set by the transport.
	list *metav1.List
}

type pageKey struct{}

// transport intercepts the responses to a lister's requests.
type transport struct {
	next http.RoundTripper
}

// WrappedRoundTripper allows client-go to cancel a request.
func (t transport) WrappedRoundTripper() http.RoundTripper { return t.next }

// RoundTrip decodes the response into the request's page, and hands client-go an empty list instead.
func (t transport) RoundTrip(request *http.Request) (*http.Response, error) {
	streamed, ok := request.Context().Value(pageKey{}).(*page)
	if !ok {
		return t.next.RoundTrip(request)
	}

	response, err := t.next.RoundTrip(preferJSON(request))
	if err != nil {
		return response, err
	}

	isJSON := strings.HasPrefix(response.Header.Get("Content-Type"), runtime.ContentTypeJSON)
	if response.StatusCode != http.StatusOK || !isJSON {
		return response, nil
	}

	streamed.list, err = decodeList(response.Body, streamed.decode)
	_ = response.Body.Close()
	if err != nil {
		return nil, err
	}

	emptyList, _ := json.Marshal(streamed.list.TypeMeta, Lenient) // Encoding strings can't fail.
	response.Body = io.NopCloser(bytes.NewReader(emptyList))
	response.ContentLength = int64(len(emptyList))
	return response, nil
}

// preferJSON returns the request without the media types, such as protobuf, that precede JSON in its Accept header.
func preferJSON(request *http.Request) *http.Request {
	accept := request.Header.Get("Accept")
	if !strings.Contains(accept, ","+runtime.ContentTypeJSON) {
		return request
	}

	request = request.Clone(request.Context())
	request.Header.Set("Accept", accept[strings.Index(accept, runtime.ContentTypeJSON):])
	return request
}

// decodeList decodes a list while buffering the JSON of only one item at a time.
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
