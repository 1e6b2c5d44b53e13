// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/tidwall/gjson"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/controller-runtime/pkg/envtest"

	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

// imitatedRequest goes to the imitation and to a real API server.
type imitatedRequest struct {
	name   string
	method string
	// path is relative to the Delegations of a namespace.
	path string
	// In body, CURRENT stands for the object as the server has last returned it, and FIRST for its first resourceVersion.
	body string
	// ignoresObject is true if no manager reads the object in the response.
	ignoresObject bool
}

// imitatedRequests follow one Delegation from its creation to its deletion, so each depends on the earlier ones.
var imitatedRequests = []imitatedRequest{
	{
		name:   "create drops the status and unknown fields, and sets defaults",
		method: http.MethodPost,
		body: `{
			"apiVersion": "a2a.delegation.dev/v1alpha1",
			"kind": "Delegation",
			"metadata": {"name": "pay", "labels": {"batch": "a"}},
			"spec": {"agentRef": {"name": "bank"}, "message": {"parts": [{"text": "pay"}]}, "color": "red"},
			"status": {"phase": "Working"}
		}`,
	},
	{
		name:   "create refuses a name that exists",
		method: http.MethodPost,
		body: `{
			"apiVersion": "a2a.delegation.dev/v1alpha1",
			"kind": "Delegation",
			"metadata": {"name": "pay"},
			"spec": {"agentRef": {"name": "bank"}, "message": {"parts": [{"text": "pay"}]}}
		}`,
	},
	{
		name:   "get refuses a name that doesn't exist",
		method: http.MethodGet,
		path:   "/other",
	},
	{
		name:   "change of the spec raises the generation",
		method: http.MethodPatch,
		path:   "/pay",
		body:   `{"spec":{"suspend":true}}`,
	},
	{
		name:   "change of the metadata keeps the generation",
		method: http.MethodPatch,
		path:   "/pay",
		body:   `{"metadata":{"finalizers":["example.com/keep"]}}`,
	},
	{
		name:   "write without a change keeps the resourceVersion",
		method: http.MethodPut,
		path:   "/pay",
		body:   "CURRENT",
	},
	{
		name:   "patch with an old resourceVersion conflicts",
		method: http.MethodPatch,
		path:   "/pay",
		body:   `{"metadata":{"resourceVersion":"FIRST"},"spec":{"cancel":true}}`,
	},
	{
		name:   "write of the object ignores the status",
		method: http.MethodPatch,
		path:   "/pay",
		body:   `{"status":{"phase":"Working"}}`,
	},
	{
		name:   "write of the status ignores the spec",
		method: http.MethodPatch,
		path:   "/pay/status",
		body:   `{"spec":{"cancel":true},"status":{"phase":"Working"}}`,
	},
	{
		name:   "schema refuses a value",
		method: http.MethodPatch,
		path:   "/pay/status",
		body:   `{"status":{"attempts":-1}}`,
	},
	{
		name:   "rule refuses a transition",
		method: http.MethodPatch,
		path:   "/pay",
		body:   `{"spec":{"agentRef":{"name":"other"}}}`,
	},
	{
		name:   "list has the objects that match",
		method: http.MethodGet,
		path:   "?labelSelector=batch%3Da",
	},
	{
		name:   "list leaves out the others",
		method: http.MethodGet,
		path:   "?labelSelector=batch%3Db",
	},
	{
		name:   "deletion with an old resourceVersion conflicts",
		method: http.MethodDelete,
		path:   "/pay",
		body:   `{"preconditions":{"resourceVersion":"FIRST"}}`,
	},
	{
		name:   "finalizer keeps a deleted object",
		method: http.MethodDelete,
		path:   "/pay",
	},
	{
		name:   "second deletion changes nothing",
		method: http.MethodDelete,
		path:   "/pay",
	},
	{
		name:          "removal of the last finalizer succeeds",
		method:        http.MethodPatch,
		path:          "/pay",
		body:          `{"metadata":{"finalizers":null}}`,
		ignoresObject: true,
	},
	{
		name:   "object is gone afterwards",
		method: http.MethodGet,
		path:   "/pay",
	},
}

func TestAPIServerRespondsLikeARealOne(t *testing.T) {
	if testing.Short() {
		t.Skip("starts an API server")
	}

	realServer := startRealAPIServer(t)
	imitation := &conformanceClient{
		host:      "http://kubernetes",
		transport: newAPIServer(1, func(string, string, ...any) {}),
	}

	for _, r := range imitatedRequests {
		want := realServer.send(t, r)
		got := imitation.send(t, r)

		if got != want {
			t.Errorf("%s:\nthe imitation responds %s\nthe real one responds  %s", r.name, got, want)
		}
	}
}

func (a *apiServer) RoundTrip(r *http.Request) (*http.Response, error) {
	return a.serve(caller{}, parseRequest(r), nil), nil
}

// conformanceClient sends imitated requests to one server.
type conformanceClient struct {
	host      string
	transport http.RoundTripper
	// first and current are the first and the latest Delegation that the server has returned.
	first   gjson.Result
	current gjson.Result
}

func startRealAPIServer(t *testing.T) *conformanceClient {
	t.Helper()

	env, err := testenv.Start(&envtest.Etcd{})
	if err != nil {
		t.Fatalf("starting the API server: %v", err)
	}
	t.Cleanup(func() {
		if err := env.Stop(); err != nil {
			t.Errorf("stopping the API server: %v", err)
		}
	})

	transport, err := rest.TransportFor(env.Config)
	if err != nil {
		t.Fatalf("creating a transport: %v", err)
	}
	return &conformanceClient{host: strings.TrimSuffix(env.Config.Host, "/"), transport: transport}
}

// send returns what a manager would notice of the response to a request.
func (c *conformanceClient) send(t *testing.T, r imitatedRequest) string {
	t.Helper()

	statusCode, object := c.roundTrip(t, r)
	summary := fmt.Sprintf("%d, reason: %q, items: %q", statusCode, object.Get("reason"), object.Get("items.#"))
	if object.Get("kind").Str != "Delegation" || r.ignoresObject {
		return summary
	}

	content := object.Get("[spec,status,metadata.generation,metadata.finalizers]").Value()
	isDeleted := object.Get("metadata.deletionTimestamp").Exists()
	isChanged := resourceVersionOf(object) != resourceVersionOf(c.current)

	c.current = object
	if !c.first.Exists() {
		c.first = object
	}

	return fmt.Sprintf("%s, content: %v, deleted: %t, changed: %t", summary, content, isDeleted, isChanged)
}

func (c *conformanceClient) roundTrip(t *testing.T, r imitatedRequest) (statusCode int, object gjson.Result) {
	t.Helper()

	url := c.host + "/apis/a2a.delegation.dev/v1alpha1/namespaces/default/delegations" + r.path
	body := strings.NewReplacer("CURRENT", c.current.Raw, "FIRST", resourceVersionOf(c.first)).Replace(r.body)
	request, err := http.NewRequestWithContext(t.Context(), r.method, url, strings.NewReader(body))
	if err != nil {
		t.Fatalf("%s: building the request: %v", r.name, err)
	}
	request.Header.Set("Content-Type", "application/json")
	if r.method == http.MethodPatch {
		request.Header.Set("Content-Type", "application/merge-patch+json")
	}

	response, err := c.transport.RoundTrip(request)
	if err != nil {
		t.Fatalf("%s: sending the request: %v", r.name, err)
	}
	defer func() { _ = response.Body.Close() }()

	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatalf("%s: reading the response: %v", r.name, err)
	}
	return response.StatusCode, gjson.ParseBytes(text)
}

func resourceVersionOf(object gjson.Result) string { return object.Get("metadata.resourceVersion").Str }
