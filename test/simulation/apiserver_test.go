// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	jsonpatch "github.com/evanphx/json-patch/v5"
	"github.com/google/uuid"
	"k8s.io/apiextensions-apiserver/pkg/apis/apiextensions"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	structural "k8s.io/apiextensions-apiserver/pkg/apiserver/schema"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/cel"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/defaulting"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/pruning"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/validation"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/json"
	"k8s.io/apimachinery/pkg/watch"
	celconfig "k8s.io/apiserver/pkg/apis/cel"
	"sigs.k8s.io/yaml"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// This file is the API server. Defaults, pruning, the schema and its CEL rules come from the CRDs, through the real API
// server's libraries. Versions, the status subresource, finalizers, merge patches, lists and watches are imitated, and
// TestAPIServerRespondsLikeARealOne compares them. There are no admission policies, RBAC, garbage collection or pages.

// The resources that the simulation writes.
const (
	delegations  = "delegations"
	remoteAgents = "remoteagents"
	schedules    = "delegationschedules"
	receipts     = "delegationreceipts"
	configMaps   = "configmaps"
	leases       = "leases"
)

type kind struct {
	groupVersion, name string
	// schema is nil for a kind of Kubernetes itself.
	schema    *structural.Structural
	validator validation.SchemaValidator
	rules     *cel.Validator
}

// loadKinds returns the kinds by their resources. Compiling the rules is slow, so all schedules share them.
var loadKinds = sync.OnceValue(func() map[string]*kind {
	kinds := map[string]*kind{
		configMaps:                 {groupVersion: "v1", name: "ConfigMap"},
		leases:                     {groupVersion: "coordination.k8s.io/v1", name: "Lease"},
		"secrets":                  {groupVersion: "v1", name: "Secret"},
		"namespaces":               {groupVersion: "v1", name: "Namespace"},
		"selfsubjectreviews":       {groupVersion: "authentication.k8s.io/v1", name: "SelfSubjectReview"},
		"selfsubjectaccessreviews": {groupVersion: "authorization.k8s.io/v1", name: "SelfSubjectAccessReview"},
	}
	for _, resource := range []string{delegations, remoteAgents, schedules, receipts} {
		crd, props := &apiextensionsv1.CustomResourceDefinition{}, &apiextensions.JSONSchemaProps{}
		must(yaml.Unmarshal(mustGet(os.ReadFile("../../config/crd/bases/a2a.delegation.dev_"+resource+".yaml")), crd))
		must(apiextensionsv1.Convert_v1_JSONSchemaProps_To_apiextensions_JSONSchemaProps(crd.Spec.Versions[0].Schema.OpenAPIV3Schema, props, nil))
		k := &kind{groupVersion: v1alpha1.GroupVersion.String(), name: crd.Spec.Names.Kind, schema: mustGet(structural.NewStructural(props))}
		validator, _, err := validation.NewSchemaValidator(props)
		must(err)
		k.validator, k.rules = validator, cel.NewValidator(k.schema, true, celconfig.PerCallLimit)
		kinds[resource] = k
	}
	return kinds
})

// objectKey names an object. Without a name it names a collection, and without a namespace that of all namespaces.
type objectKey struct{ resource, namespace, name string }

func (k objectKey) String() string { return k.namespace + "/" + k.name }

func (k objectKey) contains(other objectKey) bool {
	return k.resource == other.resource && (k.namespace == "" || k.namespace == other.namespace)
}

func (k objectKey) groupResource() schema.GroupResource {
	return schema.GroupResource{Resource: k.resource}
}

// caller is the origin of a request.
type caller struct {
	name string
	// command is the command line of a user; empty for a manager.
	command string
}

// version is one change of an object. It is never modified.
type version struct {
	key    objectKey
	event  watch.EventType
	at     time.Time
	by     caller
	object *unstructured.Unstructured
	text   []byte
	// delegation is nil for an object of another kind.
	delegation *v1alpha1.Delegation
}

// encode returns the object as JSON, or only its metadata.
func (v *version) encode(isMetadata bool) []byte {
	if !isMetadata {
		return v.text
	}
	return mustGet(json.Marshal(map[string]any{
		"apiVersion": "meta.k8s.io/v1",
		"kind":       "PartialObjectMetadata",
		"metadata":   v.object.Object["metadata"],
	}))
}

type apiServer struct {
	seed uint64
	log  func(actor, format string, args ...any)

	mu      sync.Mutex
	objects map[objectKey]*version
	// history has the change with the resourceVersion n at the index n-1.
	history []*version
	// invalid describes the writes of managers that the schema has refused.
	invalid []string
	// changed has a channel for each watched resource. It is closed at the next change.
	changed map[string]chan struct{}
}

func newAPIServer(seed uint64, log func(actor, format string, args ...any)) *apiServer {
	return &apiServer{seed: seed, log: log, objects: map[objectKey]*version{}, changed: map[string]chan struct{}{}}
}

// do carries out a request about one object.
func (a *apiServer) do(by caller, method string, key objectKey, isStatus bool, body []byte) (*version, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	old := a.objects[key]
	switch {
	case method == http.MethodPost:
		return a.create(by, key, decodeObject(body))
	case old == nil:
		return nil, apierrors.NewNotFound(key.groupResource(), key.name)
	case method == http.MethodGet:
		return old, nil
	case method == http.MethodDelete:
		return a.delete(by, old, body)
	case method == http.MethodPatch:
		body = mustGet(jsonpatch.MergePatch(old.text, body))
	}
	return a.update(by, old, decodeObject(body), isStatus)
}

func decodeObject(text []byte) *unstructured.Unstructured {
	u := &unstructured.Unstructured{}
	must(json.Unmarshal(text, &u.Object))
	return u
}

func (a *apiServer) create(by caller, key objectKey, u *unstructured.Unstructured) (*version, error) {
	if key.name = u.GetName(); a.objects[key] != nil {
		return nil, apierrors.NewAlreadyExists(key.groupResource(), key.name)
	}
	u.SetNamespace(key.namespace)
	u.SetUID(types.UID(uuid.NewSHA1(uuid.Nil, fmt.Append(nil, a.seed, key, time.Now().UnixNano())).String()))
	u.SetCreationTimestamp(metav1.Now())
	u.SetGeneration(1)
	delete(u.Object, "status")
	if err := a.admit(by, key, u, nil); err != nil {
		return nil, err
	}
	return a.store(by, watch.Added, key, u), nil
}

func (a *apiServer) update(by caller, old *version, sent *unstructured.Unstructured, isStatus bool) (*version, error) {
	was := old.object
	if version := sent.GetResourceVersion(); version != "" && version != was.GetResourceVersion() {
		return nil, apierrors.NewConflict(old.key.groupResource(), old.key.name, errors.New("the object has been modified"))
	}
	u, status := sent, was.DeepCopy().Object["status"]
	if isStatus {
		u, status = was.DeepCopy(), sent.Object["status"]
	}
	if delete(u.Object, "status"); status != nil {
		u.Object["status"] = status
	}
	u.SetResourceVersion(was.GetResourceVersion())
	u.SetGeneration(was.GetGeneration())
	if err := a.admit(by, old.key, u, was.Object); err != nil {
		return nil, err
	}
	if !reflect.DeepEqual(u.Object["spec"], was.Object["spec"]) {
		u.SetGeneration(was.GetGeneration() + 1)
	}
	switch {
	case reflect.DeepEqual(u.Object, was.Object):
		return old, nil
	case u.GetDeletionTimestamp() != nil && len(u.GetFinalizers()) == 0:
		return a.store(by, watch.Deleted, old.key, u), nil
	}
	return a.store(by, watch.Modified, old.key, u), nil
}

func (a *apiServer) delete(by caller, old *version, body []byte) (*version, error) {
	u, options := old.object.DeepCopy(), metav1.DeleteOptions{}
	_ = json.Unmarshal(body, &options) // the body is optional
	switch p := cmp.Or(options.Preconditions, &metav1.Preconditions{}); {
	case p.UID != nil && *p.UID != u.GetUID(), p.ResourceVersion != nil && *p.ResourceVersion != u.GetResourceVersion():
		return nil, apierrors.NewConflict(old.key.groupResource(), old.key.name, errors.New("a precondition failed"))
	case len(u.GetFinalizers()) == 0:
		return a.store(by, watch.Deleted, old.key, u), nil
	case u.GetDeletionTimestamp() != nil:
		return old, nil
	}
	u.SetDeletionTimestamp(new(metav1.Now()))
	u.SetGeneration(u.GetGeneration() + 1)
	return a.store(by, watch.Modified, old.key, u), nil
}

// admit prunes, defaults and validates an object. old is nil for a new one.
func (a *apiServer) admit(by caller, key objectKey, u *unstructured.Unstructured, old any) error {
	k := loadKinds()[key.resource]
	u.SetAPIVersion(k.groupVersion)
	u.SetKind(k.name)
	if k.schema == nil {
		return nil
	}
	pruning.Prune(u.Object, k.schema, true)
	defaulting.PruneNonNullableNullsWithoutDefaults(u.Object, k.schema)
	defaulting.Default(u.Object, k.schema)
	problems, _ := k.rules.Validate(context.Background(), nil, k.schema, u.Object, old, celconfig.RuntimeCELCostBudget)
	if problems = append(problems, validation.ValidateCustomResource(nil, u.Object, k.validator)...); len(problems) == 0 {
		return nil
	}
	if by.command == "" {
		a.invalid = append(a.invalid, fmt.Sprintf("%s %s: %v", k.name, key, problems))
	}
	return apierrors.NewInvalid(schema.GroupKind{Kind: k.name}, key.name, problems)
}

func (a *apiServer) store(by caller, event watch.EventType, key objectKey, u *unstructured.Unstructured) *version {
	u.SetResourceVersion(strconv.Itoa(len(a.history) + 1))
	v := &version{key: key, event: event, at: time.Now(), by: by, object: u, text: mustGet(json.Marshal(u.Object))}
	if key.resource == delegations {
		must(json.Unmarshal(v.text, &v.delegation))
	}
	if change := describeChange(a.objects[key], v); change != "" {
		a.log(by.name, "%s %s %s", u.GetKind(), key, change)
	}
	a.history = append(a.history, v)
	if a.objects[key] = v; event == watch.Deleted {
		delete(a.objects, key)
	}
	if c := a.changed[key.resource]; c != nil {
		close(c)
		delete(a.changed, key.resource)
	}
	return v
}

// list returns the objects of a collection that match a selector, ordered by name, and the current resourceVersion.
func (a *apiServer) list(collection objectKey, selector string) (found []*version, resourceVersion int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	matches := mustGet(labels.Parse(selector)).Matches
	found = slices.DeleteFunc(slices.Collect(maps.Values(a.objects)), func(v *version) bool {
		return !collection.contains(v.key) || !matches(labels.Set(v.object.GetLabels()))
	})
	slices.SortFunc(found, func(a, b *version) int { return cmp.Compare(a.key.String(), b.key.String()) })
	return found, len(a.history)
}

// watcher is the body of a watch. It shows each change after a lag, so a manager's cache is stale.
type watcher struct {
	api        *apiServer
	ctx        context.Context
	cancel     context.CancelFunc
	collection objectKey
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
			due = time.After(max(time.Until(v.at.Add(lag)), time.Microsecond+lag%time.Microsecond))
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
	a := w.api
	a.mu.Lock()
	defer a.mu.Unlock()
	for w.seen < len(a.history) {
		if w.seen++; w.collection.contains(a.history[w.seen-1].key) {
			return a.history[w.seen-1], nil
		}
	}
	if a.changed[w.collection.resource] == nil {
		a.changed[w.collection.resource] = make(chan struct{})
	}
	return nil, a.changed[w.collection.resource]
}

func (w *watcher) Close() error {
	w.cancel()
	return nil
}

// apiRequest is an HTTP request to the API server, with its path taken apart.
type apiRequest struct {
	*http.Request
	body         []byte
	groupVersion string
	// key has no resource in a request for discovery.
	key                  objectKey
	isStatus, isMetadata bool
}

func parseRequest(r *http.Request) apiRequest {
	request := apiRequest{Request: r, isMetadata: strings.Contains(r.Header.Get("Accept"), "as=PartialObjectMetadata")}
	if r.Body != nil {
		request.body = mustGet(io.ReadAll(r.Body))
	}
	segments := append(strings.Split(strings.Trim(r.URL.Path, "/"), "/"), make([]string, 7)...)
	if segments[0] == "apis" {
		request.groupVersion, segments = segments[1]+"/"+segments[2], segments[3:]
	} else {
		request.groupVersion, segments = segments[1], segments[2:]
	}
	if segments[0] == "namespaces" && segments[2] != "" {
		request.key.namespace, segments = segments[1], segments[2:]
	}
	request.key.resource, request.key.name, request.isStatus = segments[0], segments[1], segments[2] == "status"
	return request
}

// serve responds to a request immediately. drawLag returns the lag of the next event of a watch.
func (a *apiServer) serve(by caller, r apiRequest, drawLag func() time.Duration) *http.Response {
	query := r.URL.Query()
	switch {
	case r.key.resource == "":
		return r.respond(http.StatusOK, discover(r.URL.Path, r.groupVersion))
	case r.key.resource == "events", query.Has("dryRun"):
		return r.respond(http.StatusCreated, r.body)
	case strings.HasPrefix(r.key.resource, "selfsubject"):
		return r.respond(http.StatusCreated, fmt.Appendf(nil, `{"status":{"allowed":true,"userInfo":{"username":%q}}}`, by.name))
	case query.Has("watch"):
		w := &watcher{
			api:        a,
			collection: r.key,
			isMetadata: r.isMetadata,
			drawLag:    drawLag,
			seen:       mustGet(strconv.Atoi(query.Get("resourceVersion"))),
		}
		w.ctx, w.cancel = context.WithCancel(r.Context())
		response := r.respond(http.StatusOK, nil)
		response.Body = w
		return response
	case r.Method == http.MethodGet && r.key.name == "":
		return r.respond(http.StatusOK, a.encodeList(r))
	}
	v, err := a.do(by, r.Method, r.key, r.isStatus, r.body)
	switch {
	case err != nil:
		if r.Method != http.MethodGet {
			a.log(by.name, "%s of %s is refused: %s", r.Method, r.key, apierrors.ReasonForError(err))
		}
		return r.refuse(err)
	case r.Method == http.MethodPost:
		return r.respond(http.StatusCreated, v.encode(r.isMetadata))
	}
	return r.respond(http.StatusOK, v.encode(r.isMetadata))
}

func (a *apiServer) encodeList(r apiRequest) []byte {
	found, resourceVersion := a.list(r.key, r.URL.Query().Get("labelSelector"))
	items := make([][]byte, len(found))
	for i, v := range found {
		items[i] = v.encode(r.isMetadata)
	}
	k := loadKinds()[r.key.resource]
	if r.isMetadata {
		k = &kind{groupVersion: "meta.k8s.io/v1", name: "PartialObjectMetadata"}
	}
	return fmt.Appendf(nil, `{"apiVersion":%q,"kind":"%sList","metadata":{"resourceVersion":"%d"},"items":[%s]}`,
		k.groupVersion, k.name, resourceVersion, bytes.Join(items, []byte(",")))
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
	status.APIVersion, status.Kind = "v1", "Status"
	return r.respond(int(status.Code), mustGet(json.Marshal(status)))
}

func discover(path, groupVersion string) []byte {
	groups, resources := metav1.APIGroupList{}, metav1.APIResourceList{GroupVersion: groupVersion}
	for resource, k := range loadKinds() {
		if group, version, ok := strings.Cut(k.groupVersion, "/"); ok {
			versions := []metav1.GroupVersionForDiscovery{{GroupVersion: k.groupVersion, Version: version}}
			groups.Groups = append(groups.Groups, metav1.APIGroup{Name: group, Versions: versions})
		}
		if k.groupVersion == groupVersion {
			isNamespaced := resource != "namespaces" && !strings.HasPrefix(resource, "selfsubject")
			resources.APIResources = append(resources.APIResources, metav1.APIResource{Name: resource, Kind: k.name, Namespaced: isNamespaced})
		}
	}
	switch path {
	case "/api":
		return []byte(`{"versions":["v1"]}`)
	case "/apis":
		return mustGet(json.Marshal(groups))
	}
	return mustGet(json.Marshal(resources))
}
