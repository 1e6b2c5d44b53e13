// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentpool

import (
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
)

// The Secrets of a namespace that is deleted may go first, and its tasks have to be canceled anyway.
func TestLastClientCancelsTasksAfterTheSecretIsDeleted(t *testing.T) {
	verification := func() *v1alpha1.Verification {
		return &v1alpha1.Verification{SecretRef: &v1alpha1.KeyReference{Name: "finance-keys", Key: "keys"}}
	}

	tests := map[string]struct {
		given      func(*v1alpha1.RemoteAgent)
		wantClient bool
	}{
		"a deleted Delegation gets the last client": {
			given:      func(*v1alpha1.RemoteAgent) {},
			wantClient: true,
		},
		"it gets none while the card can't be verified": {
			given: func(ra *v1alpha1.RemoteAgent) { ra.Spec.Verification = verification() },
		},
		"it gets the client without verification if the RemoteAgent is deleted too": {
			given: func(ra *v1alpha1.RemoteAgent) {
				ra.Spec.Verification = verification()
				ra.DeletionTimestamp = new(metav1.Now())
			},
			wantClient: true,
		},
		"it gets none if the endpoint has changed": {
			given: func(ra *v1alpha1.RemoteAgent) { ra.Status.Endpoint.URL = "https://finance.example.com/evil" },
		},
		"it gets none if the endpoint of a deleted RemoteAgent has changed": {
			given: func(ra *v1alpha1.RemoteAgent) {
				ra.Spec.Verification = verification()
				ra.DeletionTimestamp = new(metav1.Now())
				ra.Status.Endpoint.URL = "https://finance.example.com/evil"
			},
		},
		"it gets none without an endpoint": {
			given: func(ra *v1alpha1.RemoteAgent) {
				ra.DeletionTimestamp = new(metav1.Now())
				ra.Status.Endpoint = nil
			},
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			ra := &v1alpha1.RemoteAgent{ObjectMeta: metav1.ObjectMeta{UID: "uid-1", Finalizers: []string{"f"}}}
			ra.Status.Endpoint = &v1alpha1.AgentInterface{URL: "https://finance.example.com/a2a", ProtocolBinding: "JSONRPC"}
			pool := New(Config{})
			pool.ensureState(ra).storeClient(&cachedClient{Client: &agentclient.Client{}, endpoint: digestEndpoint(ra.Status.Endpoint)})

			meta.SetStatusCondition(&ra.Status.Conditions, metav1.Condition{
				Type:   v1alpha1.ConditionConfigured,
				Status: metav1.ConditionFalse,
				Reason: "ObjectNotFound",
			})
			tc.given(ra)
			deleted := &v1alpha1.Delegation{ObjectMeta: metav1.ObjectMeta{
				DeletionTimestamp: new(metav1.Now()),
				Finalizers:        []string{v1alpha1.DeliveryFinalizer},
			}}

			agent, err := pool.connectTo(t.Context(), ra, deleted)
			if err != nil {
				t.Fatal(err)
			}

			if got := agent.Client != nil; got != tc.wantClient {
				t.Errorf("has a client: %t, want %t", got, tc.wantClient)
			}
			if wantProblem := !tc.wantClient; (agent.Problem != nil) != wantProblem {
				t.Errorf("Problem = %+v, want one: %t", agent.Problem, wantProblem)
			}
		})
	}
}

func TestProblemBeginsWithTheCauseThatTheRemoteAgentReports(t *testing.T) {
	ra := &v1alpha1.RemoteAgent{ObjectMeta: metav1.ObjectMeta{Name: "finance"}}
	meta.SetStatusCondition(&ra.Status.Conditions, metav1.Condition{
		Type:    v1alpha1.ConditionConfigured,
		Status:  metav1.ConditionFalse,
		Reason:  string(v1alpha1.ReasonCardUntrusted),
		Message: "the agent card is not signed",
	})
	ra.Status.Internal.ProblemSummary = "untrusted card"

	agent, err := New(Config{}).connectTo(t.Context(), ra, &v1alpha1.Delegation{})
	if err != nil {
		t.Fatal(err)
	}

	const want = `the agent card is not signed (reported by RemoteAgent "finance")`
	if agent.Problem == nil || agent.Problem.Message != want || agent.Problem.Summary != "untrusted card" {
		t.Errorf("got the problem %+v, want the RemoteAgent's summary and the message %q", agent.Problem, want)
	}
}

func TestUpdateModeAndVersionDecideAboutOfferedStreams(t *testing.T) {
	tests := map[string]struct {
		mode    v1alpha1.UpdateMode
		version string
		want    bool
	}{
		"Auto subscribes over A2A 1.0":      {mode: v1alpha1.UpdatesAuto, version: "1.0", want: true},
		"Auto polls over A2A 0.3":           {mode: v1alpha1.UpdatesAuto, version: "0.3.0"},
		"Subscribe subscribes over A2A 0.3": {mode: v1alpha1.UpdatesSubscribe, version: "0.3.0", want: true},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			ra := &v1alpha1.RemoteAgent{}
			ra.Spec.Updates.Mode = tc.mode
			ra.Status.Card = &v1alpha1.CardStatus{Streaming: true}
			ra.Status.Endpoint = &v1alpha1.AgentInterface{URL: "https://a.example.com", ProtocolVersion: tc.version}

			if got := usesStreams(ra); got != tc.want {
				t.Errorf("usesStreams() = %t, want %t", got, tc.want)
			}
		})
	}
}

func TestUpdateModeAndCardDecideAboutPush(t *testing.T) {
	tests := map[string]struct {
		mode v1alpha1.UpdateMode
		card *v1alpha1.CardStatus
		want bool
	}{
		"the default is Auto":                  {card: &v1alpha1.CardStatus{PushNotifications: true}, want: true},
		"Auto uses push if the card offers it": {mode: v1alpha1.UpdatesAuto, card: &v1alpha1.CardStatus{PushNotifications: true}, want: true},
		"Auto polls if the card doesn't":       {mode: v1alpha1.UpdatesAuto, card: &v1alpha1.CardStatus{}},
		"Auto polls without a card":            {mode: v1alpha1.UpdatesAuto},
		"Push uses push if the card offers it": {mode: v1alpha1.UpdatesPush, card: &v1alpha1.CardStatus{PushNotifications: true}, want: true},
		"Push polls if the card doesn't":       {mode: v1alpha1.UpdatesPush, card: &v1alpha1.CardStatus{}},
		"Push uses push without a card":        {mode: v1alpha1.UpdatesPush, want: true},
		"Poll never uses push":                 {mode: v1alpha1.UpdatesPoll, card: &v1alpha1.CardStatus{PushNotifications: true}},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			ra := &v1alpha1.RemoteAgent{}
			ra.Spec.Updates.Mode = tc.mode
			ra.Status.Card = tc.card

			if got := usesPush(ra); got != tc.want {
				t.Errorf("usesPush() = %t, want %t", got, tc.want)
			}
		})
	}
}

func TestAuthoritativeLookupNeedsListTasks(t *testing.T) {
	tests := map[string]struct {
		version   string
		want      v1alpha1.LookupMode
		wantLacks bool
	}{
		"A2A 1.0 has the method": {version: "1.0", want: v1alpha1.LookupAuthoritative},
		"A2A 0.3 lacks it":       {version: "0.3.0", want: v1alpha1.LookupNone, wantLacks: true},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			ra := &v1alpha1.RemoteAgent{}
			ra.Spec.Contract.TaskLookup.Mode = v1alpha1.LookupAuthoritative
			ra.Status.Endpoint = &v1alpha1.AgentInterface{URL: "https://a.example.com", ProtocolBinding: "JSONRPC", ProtocolVersion: tc.version}

			profile := profileOf(ra)

			if profile.Lookup != tc.want {
				t.Errorf("Lookup = %s, want %s", profile.Lookup, tc.want)
			}
			if profile.LacksListTasks != tc.wantLacks {
				t.Errorf("LacksListTasks = %t, want %t", profile.LacksListTasks, tc.wantLacks)
			}
		})
	}
}

// An agent may keep tasks for each caller separately, and any header may name the caller.
func TestHeadersArePartOfTheCaller(t *testing.T) {
	fromSecret := func(name string) v1alpha1.Header {
		return v1alpha1.Header{Name: "X-Key", SecretRef: &v1alpha1.KeyReference{Name: name, Key: "key"}}
	}
	user := func(name string) v1alpha1.Header { return v1alpha1.Header{Name: "X-User-Id", Value: name} }

	tests := map[string]struct {
		before   []v1alpha1.Header
		after    []v1alpha1.Header
		wantSame bool
	}{
		"another Secret is another caller": {
			before: []v1alpha1.Header{fromSecret("a")},
			after:  []v1alpha1.Header{fromSecret("b")},
		},
		"another value is another caller": {
			before: []v1alpha1.Header{user("anna")},
			after:  []v1alpha1.Header{user("ben")},
		},
		"another order is the same caller": {
			before:   []v1alpha1.Header{fromSecret("a"), user("anna")},
			after:    []v1alpha1.Header{user("anna"), fromSecret("a")},
			wantSame: true,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			before := digestCaller(&v1alpha1.RemoteAgent{Spec: v1alpha1.RemoteAgentSpec{Headers: tc.before}})
			after := digestCaller(&v1alpha1.RemoteAgent{Spec: v1alpha1.RemoteAgentSpec{Headers: tc.after}})

			if (before == after) != tc.wantSame {
				t.Errorf("the digests are %s and %s, want them equal: %t", before, after, tc.wantSame)
			}
		})
	}
}
