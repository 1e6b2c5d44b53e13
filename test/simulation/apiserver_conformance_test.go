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

// imitatedRequests go to the imitation and to a real API server. In a body, CURRENT stands for the object as the server
// has last returned it, and FIRST for its first resourceVersion.
var imitatedRequests = []struct{ name, method, path, body string }{
	{
		"create drops the status and unknown fields, and sets defaults",
		"POST",
		"",
		`{"apiVersion":"a2a.delegation.dev/v1alpha1","kind":"Delegation",
		"metadata":{"name":"pay","labels":{"batch":"a"}},
		"spec":{"agentRef":{"name":"bank"},"message":{"parts":[{"text":"pay"}]},"color":"red"},"status":{"phase":"Working"}}`,
	},
	{"create refuses a name that exists", "POST", "", `{"apiVersion":"a2a.delegation.dev/v1alpha1","kind":"Delegation",
		"metadata":{"name":"pay"},"spec":{"agentRef":{"name":"bank"},"message":{"parts":[{"text":"pay"}]}}}`},
	{"get refuses a name that doesn't exist", "GET", "/other", ""},
	{"change of the spec raises the generation", "PATCH", "/pay", `{"spec":{"suspend":true}}`},
	{"change of the metadata keeps the generation", "PATCH", "/pay", `{"metadata":{"finalizers":["example.com/keep"]}}`},
	{"write without a change keeps the resourceVersion", "PUT", "/pay", "CURRENT"},
	{"patch with an old resourceVersion conflicts", "PATCH", "/pay", `{"metadata":{"resourceVersion":"FIRST"},"spec":{"cancel":true}}`},
	{"write of the object ignores the status", "PATCH", "/pay", `{"status":{"phase":"Working"}}`},
	{"write of the status ignores the spec", "PATCH", "/pay/status", `{"spec":{"cancel":true},"status":{"phase":"Working"}}`},
	{"schema refuses a value", "PATCH", "/pay/status", `{"status":{"attempts":-1}}`},
	{"rule refuses a transition", "PATCH", "/pay", `{"spec":{"agentRef":{"name":"other"}}}`},
	{"list has the objects that match", "GET", "?labelSelector=batch%3Da", ""},
	{"list leaves out the others", "GET", "?labelSelector=batch%3Db", ""},
	{"deletion with an old resourceVersion conflicts", "DELETE", "/pay", `{"preconditions":{"resourceVersion":"FIRST"}}`},
	{"finalizer keeps a deleted object", "DELETE", "/pay", ""},
	{"second deletion changes nothing", "DELETE", "/pay", ""},
	{"removal of the last finalizer succeeds", "PATCH", "/pay?last", `{"metadata":{"finalizers":null}}`},
	{"object is gone afterwards", "GET", "/pay", ""},
}

func TestAPIServerRespondsLikeARealOne(t *testing.T) {
	env, err := testenv.Start(&envtest.Etcd{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { must(env.Stop()) })
	want := sendImitatedRequests(strings.TrimSuffix(env.Config.Host, "/"), mustGet(rest.TransportFor(env.Config)))
	got := sendImitatedRequests("http://kubernetes", newAPIServer(1, func(string, string, ...any) {}))
	for i, r := range imitatedRequests {
		if got[i] != want[i] {
			t.Errorf("%s:\nthe imitation responds %s\nthe real one responds  %s", r.name, got[i], want[i])
		}
	}
}

func (a *apiServer) RoundTrip(r *http.Request) (*http.Response, error) {
	return a.serve(caller{}, parseRequest(r), nil), nil
}

// sendImitatedRequests returns what a manager would notice of each response.
func sendImitatedRequests(host string, transport http.RoundTripper) (responses []string) {
	var first, current gjson.Result
	for _, r := range imitatedRequests {
		body := strings.NewReplacer("CURRENT", current.Raw, "FIRST", first.Get("metadata.resourceVersion").Str).Replace(r.body)
		request := mustGet(http.NewRequest(r.method,
			host+"/apis/a2a.delegation.dev/v1alpha1/namespaces/default/delegations"+r.path, strings.NewReader(body)))
		request.Header.Set("Content-Type", "application/json")
		if r.method == http.MethodPatch {
			request.Header.Set("Content-Type", "application/merge-patch+json")
		}
		response, err := transport.RoundTrip(request)
		must(err)
		object := gjson.ParseBytes(mustGet(io.ReadAll(response.Body)))
		must(response.Body.Close())
		summary := fmt.Sprint(response.StatusCode, " ", object.Get("reason"), object.Get("items.#"))
		if object.Get("kind").Str == "Delegation" && !strings.HasSuffix(r.path, "?last") { // nobody reads that response
			summary += fmt.Sprint(object.Get("[spec,status,metadata.generation,metadata.finalizers]").Value(),
				" deleted: ", object.Get("metadata.deletionTimestamp").Exists(),
				" changed: ", object.Get("metadata.resourceVersion").Str != current.Get("metadata.resourceVersion").Str)
			if current = object; !first.Exists() {
				first = object
			}
		}
		responses = append(responses, summary)
	}
	return responses
}
