// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"context"
	"errors"
	"fmt"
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
	"github.com/tidwall/gjson"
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
	groupVersion string
	name         string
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
		kinds[resource] = loadCustomKind(resource)
	}
	return kinds
})

// loadCustomKind compiles the schema and the rules of a resource's CRD.
func loadCustomKind(resource string) *kind {
	manifest := mustGet(os.ReadFile("../../config/crd/bases/a2a.delegation.dev_" + resource + ".yaml"))
	var crd apiextensionsv1.CustomResourceDefinition
	must(yaml.Unmarshal(manifest, &crd))

	openAPISchema := crd.Spec.Versions[0].Schema.OpenAPIV3Schema
	props := &apiextensions.JSONSchemaProps{}
	must(apiextensionsv1.Convert_v1_JSONSchemaProps_To_apiextensions_JSONSchemaProps(openAPISchema, props, nil))

	structuralSchema := mustGet(structural.NewStructural(props))
	validator, _, err := validation.NewSchemaValidator(props)
	must(err)

	return &kind{
		groupVersion: v1alpha1.GroupVersion.String(),
		name:         crd.Spec.Names.Kind,
		schema:       structuralSchema,
		validator:    validator,
		rules:        cel.NewValidator(structuralSchema, true, celconfig.PerCallLimit),
	}
}

// objectKey names an object. Without a name it names a collection, and without a namespace that of all namespaces.
type objectKey struct {
	resource  string
	namespace string
	name      string
}

func (k objectKey) String() string { return k.namespace + "/" + k.name }

func (k objectKey) contains(other objectKey) bool {
	includesNamespace := k.namespace == "" || k.namespace == other.namespace
	return k.resource == other.resource && includesNamespace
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

func (c caller) isManager() bool { return c.command == "" }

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

// field returns the value at a path in the object.
func (v *version) field(path string) gjson.Result { return gjson.GetBytes(v.text, path) }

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
	// events are the bodies of the requests that write Events.
	events []string
	// gets has the key of each object that a manager has read by its name.
	gets []objectKey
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

	if method == http.MethodPost {
		return a.create(by, key, decodeObject(body))
	}

	old := a.objects[key]
	if old == nil {
		return nil, apierrors.NewNotFound(key.groupResource(), key.name)
	}

	switch method {
	case http.MethodGet:
		if by.isManager() {
			a.gets = append(a.gets, key)
		}
		return old, nil
	case http.MethodDelete:
		return a.delete(by, old, body)
	case http.MethodPatch:
		patched := mustGet(jsonpatch.MergePatch(old.text, body))
		return a.update(by, old, decodeObject(patched), isStatus)
	default:
		return a.update(by, old, decodeObject(body), isStatus)
	}
}

func decodeObject(text []byte) *unstructured.Unstructured {
	object := &unstructured.Unstructured{}
	must(json.Unmarshal(text, &object.Object))
	return object
}

func (a *apiServer) create(by caller, key objectKey, object *unstructured.Unstructured) (*version, error) {
	key.name = object.GetName()
	if a.objects[key] != nil {
		return nil, apierrors.NewAlreadyExists(key.groupResource(), key.name)
	}

	uid := uuid.NewSHA1(uuid.Nil, fmt.Append(nil, a.seed, key, time.Now().UnixNano()))
	object.SetUID(types.UID(uid.String()))
	object.SetNamespace(key.namespace)
	object.SetCreationTimestamp(metav1.Now())
	object.SetGeneration(1)
	delete(object.Object, "status")

	if err := a.admit(by, key, object, nil); err != nil {
		return nil, err
	}
	return a.store(by, watch.Added, key, object), nil
}

func (a *apiServer) update(by caller, old *version, sent *unstructured.Unstructured, isStatus bool) (*version, error) {
	stored := old.object
	if sentVersion := sent.GetResourceVersion(); sentVersion != "" && sentVersion != stored.GetResourceVersion() {
		return nil, apierrors.NewConflict(old.key.groupResource(), old.key.name, errors.New("the object has been modified"))
	}

	var object *unstructured.Unstructured
	if isStatus {
		object = withStatusOf(stored.DeepCopy(), sent)
	} else {
		object = withStatusOf(sent, stored.DeepCopy())
	}
	object.SetResourceVersion(stored.GetResourceVersion())
	object.SetGeneration(stored.GetGeneration())

	if err := a.admit(by, old.key, object, stored.Object); err != nil {
		return nil, err
	}

	if reflect.DeepEqual(object.Object, stored.Object) {
		return old, nil
	}
	if !reflect.DeepEqual(object.Object["spec"], stored.Object["spec"]) {
		object.SetGeneration(stored.GetGeneration() + 1)
	}

	if object.GetDeletionTimestamp() != nil && len(object.GetFinalizers()) == 0 {
		return a.store(by, watch.Deleted, old.key, object), nil
	}
	return a.store(by, watch.Modified, old.key, object), nil
}

// withStatusOf replaces the status of an object with that of another one, and returns the object.
func withStatusOf(object, source *unstructured.Unstructured) *unstructured.Unstructured {
	delete(object.Object, "status")
	if status := source.Object["status"]; status != nil {
		object.Object["status"] = status
	}
	return object
}

func (a *apiServer) delete(by caller, old *version, body []byte) (*version, error) {
	var options metav1.DeleteOptions
	_ = json.Unmarshal(body, &options) // the body is optional
	if !meetsPreconditions(old.object, options.Preconditions) {
		return nil, apierrors.NewConflict(old.key.groupResource(), old.key.name, errors.New("a precondition failed"))
	}

	object := old.object.DeepCopy()
	if len(object.GetFinalizers()) == 0 {
		return a.store(by, watch.Deleted, old.key, object), nil
	}
	if object.GetDeletionTimestamp() != nil {
		return old, nil
	}

	object.SetDeletionTimestamp(new(metav1.Now()))
	object.SetGeneration(object.GetGeneration() + 1)
	return a.store(by, watch.Modified, old.key, object), nil
}

func meetsPreconditions(object *unstructured.Unstructured, want *metav1.Preconditions) bool {
	if want == nil {
		return true
	}

	hasUID := want.UID == nil || *want.UID == object.GetUID()
	hasVersion := want.ResourceVersion == nil || *want.ResourceVersion == object.GetResourceVersion()
	return hasUID && hasVersion
}

// admit prunes, defaults and validates an object. old is nil for a new one.
func (a *apiServer) admit(by caller, key objectKey, object *unstructured.Unstructured, old any) error {
	k := loadKinds()[key.resource]
	object.SetAPIVersion(k.groupVersion)
	object.SetKind(k.name)
	if k.schema == nil {
		return nil
	}

	pruning.Prune(object.Object, k.schema, true)
	defaulting.PruneNonNullableNullsWithoutDefaults(object.Object, k.schema)
	defaulting.Default(object.Object, k.schema)

	problems, _ := k.rules.Validate(context.Background(), nil, k.schema, object.Object, old, celconfig.RuntimeCELCostBudget)
	problems = append(problems, validation.ValidateCustomResource(nil, object.Object, k.validator)...)
	if len(problems) == 0 {
		return nil
	}

	if by.isManager() {
		a.invalid = append(a.invalid, fmt.Sprintf("%s %s: %v", k.name, key, problems))
	}
	return apierrors.NewInvalid(schema.GroupKind{Kind: k.name}, key.name, problems)
}

// store adds a change to the history, and wakes the watchers of its resource.
func (a *apiServer) store(by caller, event watch.EventType, key objectKey, object *unstructured.Unstructured) *version {
	object.SetResourceVersion(strconv.Itoa(len(a.history) + 1))
	v := &version{
		key:    key,
		event:  event,
		at:     time.Now(),
		by:     by,
		object: object,
		text:   mustGet(json.Marshal(object.Object)),
	}
	if key.resource == delegations {
		must(json.Unmarshal(v.text, &v.delegation))
	}

	if change := describeChange(a.objects[key], v); change != "" {
		a.log(by.name, "%s %s %s", object.GetKind(), key, change)
	}

	a.history = append(a.history, v)
	if event == watch.Deleted {
		delete(a.objects, key)
	} else {
		a.objects[key] = v
	}

	if changed := a.changed[key.resource]; changed != nil {
		close(changed)
		delete(a.changed, key.resource)
	}

	return v
}

// list returns the objects of a collection that match a selector, ordered by name, and the current resourceVersion.
func (a *apiServer) list(collection objectKey, labelSelector string) (found []*version, resourceVersion int) {
	selector := mustGet(labels.Parse(labelSelector))

	a.mu.Lock()
	defer a.mu.Unlock()

	for key, v := range a.objects {
		if collection.contains(key) && selector.Matches(labels.Set(v.object.GetLabels())) {
			found = append(found, v)
		}
	}
	slices.SortFunc(found, func(a, b *version) int { return strings.Compare(a.key.String(), b.key.String()) })

	return found, len(a.history)
}
