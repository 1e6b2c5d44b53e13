// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/json"
)

// This file is the HTTP interface of the API server: paths, discovery, lists and watches.

// apiRequest is an HTTP request to the API server, with its path taken apart.
type apiRequest struct {
	*http.Request
	body         []byte
	groupVersion string
	// key has no resource in a request for discovery.
	key        objectKey
	isStatus   bool
	isMetadata bool
}

// parseRequest reads a path of the form /apis/GROUP/VERSION/namespaces/NAMESPACE/RESOURCE/NAME/status, or a part of it.
func parseRequest(r *http.Request) apiRequest {
	request := apiRequest{Request: r, isMetadata: strings.Contains(r.Header.Get("Accept"), "as=PartialObjectMetadata")}
	if r.Body != nil {
		request.body = mustGet(io.ReadAll(r.Body))
	}

	// The padding makes each missing segment an empty string.
	segments := strings.Split(strings.Trim(r.URL.Path, "/"), "/")
	segments = append(segments, make([]string, 7)...)

	if segments[0] == "apis" {
		request.groupVersion = segments[1] + "/" + segments[2]
		segments = segments[3:]
	} else {
		request.groupVersion = segments[1]
		segments = segments[2:]
	}

	if segments[0] == "namespaces" && segments[2] != "" {
		request.key.namespace = segments[1]
		segments = segments[2:]
	}

	request.key.resource = segments[0]
	request.key.name = segments[1]
	request.isStatus = segments[2] == "status"
	return request
}

func (r apiRequest) respond(code int, body []byte) *http.Response {
	return &http.Response{
		StatusCode: code,
		Request:    r.Request,
		Body:       io.NopCloser(bytes.NewReader(body)),
		Header:     http.Header{"Content-Type": {"application/json"}},
	}
}

// refuse responds with an error of the package apierrors.
func (r apiRequest) refuse(err error) *http.Response {
	statusErr, _ := errors.AsType[*apierrors.StatusError](err)
	status := statusErr.Status()
	status.APIVersion = "v1"
	status.Kind = "Status"

	return r.respond(int(status.Code), mustGet(json.Marshal(status)))
}

// serve responds to a request immediately. drawLag returns the lag of the next event of a watch.
func (a *apiServer) serve(by caller, r apiRequest, drawLag func() time.Duration) *http.Response {
	query := r.URL.Query()
	switch {
	case r.key.resource == "":
		return r.respond(http.StatusOK, discover(r.URL.Path, r.groupVersion))
	case r.key.resource == "events":
		a.recordEvent(r.body)
		return r.respond(http.StatusCreated, r.body)
	case query.Has("dryRun"):
		return r.respond(http.StatusCreated, r.body)
	case strings.HasPrefix(r.key.resource, "selfsubject"):
		return r.respond(http.StatusCreated, fmt.Appendf(nil, `{"status":{"allowed":true,"userInfo":{"username":%q}}}`, by.name))
	case query.Has("watch"):
		return a.serveWatch(r, drawLag)
	case r.Method == http.MethodGet && r.key.name == "":
		return a.serveList(r)
	default:
		return a.serveObject(by, r)
	}
}

func (a *apiServer) recordEvent(body []byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.events = append(a.events, string(body))
}

func (a *apiServer) serveObject(by caller, r apiRequest) *http.Response {
	v, err := a.do(by, r.Method, r.key, r.isStatus, r.body)
	if err != nil {
		if r.Method != http.MethodGet {
			a.log(by.name, "%s of %s is refused: %s", r.Method, r.key, apierrors.ReasonForError(err))
		}
		return r.refuse(err)
	}

	if r.Method == http.MethodPost {
		return r.respond(http.StatusCreated, v.encode(r.isMetadata))
	}
	return r.respond(http.StatusOK, v.encode(r.isMetadata))
}

func (a *apiServer) serveList(r apiRequest) *http.Response {
	found, resourceVersion := a.list(r.key, r.URL.Query().Get("labelSelector"))
	items := make([][]byte, len(found))
	for i, v := range found {
		items[i] = v.encode(r.isMetadata)
	}

	k := loadKinds()[r.key.resource]
	if r.isMetadata {
		k = &kind{groupVersion: "meta.k8s.io/v1", name: "PartialObjectMetadata"}
	}

	list := fmt.Appendf(nil, `{"apiVersion":%q,"kind":"%sList","metadata":{"resourceVersion":"%d"},"items":[%s]}`,
		k.groupVersion, k.name, resourceVersion, bytes.Join(items, []byte(",")))
	return r.respond(http.StatusOK, list)
}

func (a *apiServer) serveWatch(r apiRequest, drawLag func() time.Duration) *http.Response {
	ctx, cancel := context.WithCancel(r.Context())

	response := r.respond(http.StatusOK, nil)
	response.Body = &watcher{
		api:        a,
		ctx:        ctx,
		cancel:     cancel,
		collection: r.key,
		selector:   mustGet(labels.Parse(r.URL.Query().Get("labelSelector"))),
		isMetadata: r.isMetadata,
		drawLag:    drawLag,
		seen:       mustGet(strconv.Atoi(r.URL.Query().Get("resourceVersion"))),
	}
	return response
}

// watcher is the body of a watch. It shows each change after a lag, so a manager's cache is stale.
type watcher struct {
	api        *apiServer
	ctx        context.Context
	cancel     context.CancelFunc
	collection objectKey
	selector   labels.Selector
	isMetadata bool
	drawLag    func() time.Duration
	// seen is the last resourceVersion that the watcher has passed.
	seen   int
	unread bytes.Buffer
}

func (w *watcher) Read(b []byte) (int, error) {
	for w.unread.Len() == 0 {
		v, changed := w.findNext()

		var due <-chan time.Time
		if v != nil {
			// Each change gets an instant of its own, so that the manager has reacted before it sees the next one.
			lag := w.drawLag()
			shortestWait := time.Microsecond + lag%time.Microsecond
			due = time.After(max(time.Until(v.at.Add(lag)), shortestWait))
		}

		select {
		case <-w.ctx.Done():
			return 0, io.EOF
		case <-changed:
		case <-due:
			fmt.Fprintf(&w.unread, "{\"type\":%q,\"object\":%s}\n", v.event, v.encode(w.isMetadata))
		}
	}

	return w.unread.Read(b)
}

// findNext returns the next change, or else a channel that is closed when there may be one.
func (w *watcher) findNext() (*version, chan struct{}) {
	w.api.mu.Lock()
	defer w.api.mu.Unlock()

	for _, v := range w.api.history[w.seen:] {
		w.seen++
		if w.collection.contains(v.key) && w.selector.Matches(labels.Set(v.object.GetLabels())) {
			return v, nil
		}
	}

	resource := w.collection.resource
	if w.api.changed[resource] == nil {
		w.api.changed[resource] = make(chan struct{})
	}
	return nil, w.api.changed[resource]
}

func (w *watcher) Close() error {
	w.cancel()
	return nil
}

func discover(path, groupVersion string) []byte {
	switch path {
	case "/api":
		return []byte(`{"versions":["v1"]}`)
	case "/apis":
		return mustGet(json.Marshal(discoverGroups()))
	default:
		return mustGet(json.Marshal(discoverResources(groupVersion)))
	}
}

func discoverGroups() metav1.APIGroupList {
	var list metav1.APIGroupList
	for _, k := range loadKinds() {
		group, version, hasGroup := strings.Cut(k.groupVersion, "/")
		if !hasGroup {
			continue
		}

		versions := []metav1.GroupVersionForDiscovery{{GroupVersion: k.groupVersion, Version: version}}
		list.Groups = append(list.Groups, metav1.APIGroup{Name: group, Versions: versions})
	}
	return list
}

func discoverResources(groupVersion string) metav1.APIResourceList {
	list := metav1.APIResourceList{GroupVersion: groupVersion}
	for resource, k := range loadKinds() {
		if k.groupVersion != groupVersion {
			continue
		}

		isNamespaced := resource != "namespaces" && !strings.HasPrefix(resource, "selfsubject")
		list.APIResources = append(list.APIResources, metav1.APIResource{Name: resource, Kind: k.name, Namespaced: isNamespaced})
	}
	return list
}
