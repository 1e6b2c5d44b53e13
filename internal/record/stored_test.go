// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"encoding/json"
	"testing"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestStoredMessageIDs(t *testing.T) {
	tests := map[string]struct {
		job          *v1alpha1.Delegation
		earlierTasks int32
		want         string
	}{
		"the default is the UID":             {job: storedJob("", ""), want: "uid-1"},
		"a local agent gets the ID as it is": {job: storedJob("", "order-17"), want: "order-17"},
		"a shared agent gets the namespace":  {job: storedJob("agents", "order-17"), want: "finance/order-17"},
		"the namespace is added in any case": {job: storedJob("agents", "finance/order-17"), want: "finance/finance/order-17"},
		"a retry counts the earlier tasks":   {job: storedJob("", "order-17"), earlierTasks: 2, want: "order-17-retry-2"},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			r := &Record{Delegation: tc.job}
			r.Retry.EarlierTasks = tc.earlierTasks

			assert.Stored(t, "the messageId", r.Envelope(Targets{}, false).MessageID, tc.want)
		})
	}
}

func TestStoredContextIDsAndSessions(t *testing.T) {
	tests := map[string]struct {
		agentNamespace string
		contextID      string
		earlierTasks   int32
		wantContext    string
		wantSession    string
	}{
		"both derive from the messageId by default": {
			wantContext: "eab762a0-3fd9-89a0-af83-694c2760bc78",
			wantSession: "eab762a0-3fd9-89a0-a2b2-f268a1c95d67",
		},
		"a retry has a new context in the same session": {
			earlierTasks: 1,
			wantContext:  "eab762a0-3fd9-89a0-8da8-557188c925a3",
			wantSession:  "eab762a0-3fd9-89a0-a2b2-f268a1c95d67",
		},
		"a local agent gets spec.contextId as it is": {
			contextID:   "september",
			wantContext: "september",
			wantSession: "eab762a0-3fd9-89a0-bb64-c8e9ceebdb2f",
		},
		"a shared agent gets a hash of spec.contextId": {
			agentNamespace: "agents",
			contextID:      "september",
			wantContext:    "eab762a0-3fd9-89a0-a997-72b70bf40e3c",
			wantSession:    "eab762a0-3fd9-89a0-9f76-bbc04674d7d2",
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			r := &Record{Delegation: storedJob(tc.agentNamespace, "order-17")}
			r.Spec.ContextID = tc.contextID
			r.Retry.EarlierTasks = tc.earlierTasks

			assert.Stored(t, "the contextId", r.Envelope(Targets{}, false).ContextID, tc.wantContext)
			assert.Stored(t, "the session", r.Session(Targets{}), tc.wantSession)
		})
	}
}

func TestStoredStoreID(t *testing.T) {
	text, err := json.Marshal(Contract{StoreID: "store-1"})
	if err != nil {
		t.Fatal(err)
	}

	assert.Stored(t, "the contract", string(text), `{"since":"0001-01-01T00:00:00Z","storeId":"store-1"}`)
}

func TestStoredReceiptName(t *testing.T) {
	const want = "72a90ea3da8b5dd01bde2f27314e02e2"

	assert.Stored(t, "the name at a local agent", ReceiptName(storedJob("", "order-17")), want)
	assert.Stored(t, "the name at a shared agent", ReceiptName(storedJob("agents", "order-17")), want)
	assert.Stored(t, "the name for a prefixed messageId", ReceiptName(storedJob("", "finance/order-17")), want)
}

// The digest covers the JSON of the Go type, so it also changes if a field moves or loses its omitempty.
func TestStoredExpectationDigests(t *testing.T) {
	paid := &apiextensionsv1.JSON{Raw: []byte(`{"paid":true}`)}
	textOnly := &v1alpha1.Expectation{Text: "paid"}
	everyField := &v1alpha1.Expectation{
		Tools: []v1alpha1.ExpectedTool{{Name: "check"}, {Name: "pay", Response: paid, Text: "ok"}},
		Data:  paid,
		Text:  "paid",
	}

	assert.Stored(t, "a text", digestExpectation(textOnly), "sha256:cc38fdec7c294381078282f2ae7ec858a16f70ee29b5def0334d3205c24dcc11")
	assert.Stored(t, "all fields", digestExpectation(everyField), "sha256:b39fcd7991208d73475af341a03dcdba2f3dd07c50dec7a6cff19f2e02c0ba09")
}

func storedJob(agentNamespace, messageID string) *v1alpha1.Delegation {
	d := &v1alpha1.Delegation{}
	d.Namespace = "finance"
	d.Name = "pay"
	d.UID = "uid-1"
	d.Spec.AgentRef = v1alpha1.AgentReference{Namespace: agentNamespace, Name: "payer"}
	d.Spec.MessageID = messageID
	return d
}
