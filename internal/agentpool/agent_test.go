// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentpool

import (
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/clock"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/test/util/pipe"
)

// The Secrets of a namespace that is deleted may go first, and its tasks have to be canceled anyway.
func TestLastClientCancelsTasksAfterTheSecretIsDeleted(t *testing.T) {
	now := metav1.Now()
	verified := &v1alpha1.Verification{SecretRef: &v1alpha1.KeyReference{Name: "finance-keys", Key: "keys"}}
	last := &v1alpha1.AgentInterface{URL: "https://finance.example.com/a2a", ProtocolBinding: "JSONRPC"}
	other := &v1alpha1.AgentInterface{URL: "https://finance.example.com/evil", ProtocolBinding: "JSONRPC"}
	for _, s := range []struct {
		name         string
		verification *v1alpha1.Verification
		deleted      *metav1.Time
		endpoint     *v1alpha1.AgentInterface
		want         bool
	}{
		{"the last client cancels the task of a deleted Delegation", nil, nil, last, true},
		{"it doesn't while the signature of the card can't be verified", verified, nil, last, false},
		{"it does if the RemoteAgent is deleted too", verified, &now, last, true},
		{"it doesn't if the agent has another endpoint now", nil, nil, other, false},
		{"it doesn't if a deleted RemoteAgent has another endpoint now", verified, &now, other, false},
		{"it doesn't without an endpoint", nil, &now, nil, false},
	} {
		t.Run(s.name, func(t *testing.T) {
			a := New(Config{})
			ra := &v1alpha1.RemoteAgent{ObjectMeta: metav1.ObjectMeta{UID: "uid-1", DeletionTimestamp: s.deleted, Finalizers: []string{"f"}}}
			a.ensureState(ra).storeClient(&cachedClient{Client: &agentclient.Client{}, endpoint: digestEndpoint(last)})
			ra.Spec.Verification, ra.Status.Endpoint = s.verification, s.endpoint
			meta.SetStatusCondition(&ra.Status.Conditions, metav1.Condition{
				Type:   v1alpha1.ConditionConfigured,
				Status: metav1.ConditionFalse,
				Reason: "ObjectNotFound",
			})
			d := &v1alpha1.Delegation{ObjectMeta: metav1.ObjectMeta{DeletionTimestamp: &now, Finalizers: []string{v1alpha1.DeliveryFinalizer}}}
			v, err := a.connectTo(t.Context(), ra, d)
			if err != nil || (v.Client != nil) != s.want || (v.Problem == nil) != s.want {
				t.Errorf("client %p, problem %+v, error %v; want a client: %t", v.Client, v.Problem, err, s.want)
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

	agent, err := New(Config{}).connectTo(t.Context(), ra, &v1alpha1.Delegation{})
	if err != nil {
		t.Fatal(err)
	}

	const want = `the agent card is not signed (reported by RemoteAgent "finance")`
	if agent.Problem == nil || agent.Problem.Message != want {
		t.Errorf("got the problem %+v, want the message %q", agent.Problem, want)
	}
}

// A ping that began before a caller asked says nothing about the agent now.
func TestCallersShareOnlyPingsThatBeginAfterTheyAsk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var pings atomic.Int32
		// The agent takes a second to respond. It is up for the first ping, and down afterward.
		dial := pipe.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			time.Sleep(time.Second)
			if pings.Add(1) > 1 {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
		}))
		endpoint := v1alpha1.AgentInterface{URL: "http://finance.example.com/a2a"}
		client, err := agentclient.New(agentclient.Config{Network: agentclient.Network{DialContext: dial}, Interface: endpoint})
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		pool := New(Config{Clock: clock.RealClock{}})
		a := &Agent{Client: client, pool: pool, state: pool.ensureState(&v1alpha1.RemoteAgent{})}
		var callers sync.WaitGroup
		for n := range 5 {
			callers.Go(func() {
				time.Sleep(time.Duration(n) * time.Millisecond)
				if ex := a.Ping(t.Context(), agentclient.CallOptions{}); ex.ServerResponded() != (n == 0) {
					t.Errorf("caller %d got %s, %s; want only caller 0 to find the agent up", n, ex.Outcome, ex.Code)
				}
			})
		}
		if callers.Wait(); pings.Load() != 2 {
			t.Errorf("%d pings; want one for the first caller, and one for all others", pings.Load())
		}
	})
}

func TestContractDecidesPushAndLookup(t *testing.T) {
	pushes, silent := &v1alpha1.CardStatus{PushNotifications: true}, &v1alpha1.CardStatus{}
	for _, s := range []struct {
		name string
		mode v1alpha1.UpdateMode
		card *v1alpha1.CardStatus
		want bool
	}{
		{"the default is Auto", "", pushes, true},
		{"Auto: an agent whose card offers it is asked to push", v1alpha1.UpdatesAuto, pushes, true},
		{"Auto: an agent whose card doesn't offer it isn't", v1alpha1.UpdatesAuto, silent, false},
		{"Auto: an agent without a card isn't", v1alpha1.UpdatesAuto, nil, false},
		{"Push: an agent whose card offers it is asked to push", v1alpha1.UpdatesPush, pushes, true},
		{"Push: an agent whose card doesn't offer it isn't", v1alpha1.UpdatesPush, silent, false},
		{"Push: an agent without a card is", v1alpha1.UpdatesPush, nil, true},
		{"Poll: no agent is asked to push", v1alpha1.UpdatesPoll, pushes, false},
	} {
		t.Run(s.name, func(t *testing.T) {
			ra := &v1alpha1.RemoteAgent{}
			ra.Spec.Updates.Mode, ra.Status.Card = s.mode, s.card
			if got := usesPush(ra); got != s.want {
				t.Errorf("%t, want %t", got, s.want)
			}
		})
	}
	for _, s := range []struct {
		name, version string
		mode, want    v1alpha1.LookupMode
	}{
		{"a promise about ListTasks counts", "1.0", v1alpha1.LookupAuthoritative, v1alpha1.LookupAuthoritative},
		{"a promise about ListTasks is void with A2A 0.3, which doesn't have it", "0.3.0", v1alpha1.LookupAuthoritative, v1alpha1.LookupNone},
	} {
		t.Run(s.name, func(t *testing.T) {
			ra := &v1alpha1.RemoteAgent{}
			ra.Spec.Contract.TaskLookup.Mode = s.mode
			ra.Status.Endpoint = &v1alpha1.AgentInterface{URL: "https://a.example.com", ProtocolBinding: "JSONRPC"}
			ra.Status.Endpoint.ProtocolVersion = s.version
			if got := profileOf(ra).Lookup; got != s.want {
				t.Errorf("%s, want %s", got, s.want)
			}
		})
	}
}

func TestAllowedNamespaces(t *testing.T) {
	const books, travel, bare = "books", "travel", "bare"
	namespace := func(name string, labels map[string]string) *corev1.Namespace {
		return &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: name, Labels: labels}}
	}
	api := fake.NewClientBuilder().WithObjects(
		namespace(books, map[string]string{"team": "books"}), namespace(travel,
			map[string]string{"team": "travel"}), namespace(bare, nil)).Build()
	bySelector := func(selector metav1.LabelSelector) v1alpha1.AllowedNamespaces {
		return v1alpha1.AllowedNamespaces{From: v1alpha1.NamespacesFromSelector, Selector: &selector}
	}
	invalid := metav1.LabelSelectorRequirement{Key: "team", Operator: "Like", Values: []string{"b"}}
	for _, s := range []struct {
		name    string
		allowed v1alpha1.AllowedNamespaces
		want    []string
	}{
		{"by default only its own", v1alpha1.AllowedNamespaces{}, nil},
		{"Same: only its own", v1alpha1.AllowedNamespaces{From: v1alpha1.NamespacesFromSame}, nil},
		{"All: also those that don't exist", v1alpha1.AllowedNamespaces{From: v1alpha1.NamespacesFromAll}, []string{books, travel, bare, "gone"}},
		{"Selector: those with the labels", bySelector(metav1.LabelSelector{MatchLabels: map[string]string{"team": "books"}}), []string{books}},
		{"an empty selector: all that exist", bySelector(metav1.LabelSelector{}), []string{books, travel, bare}},
		{
			"an invalid selector: only its own",
			bySelector(metav1.LabelSelector{MatchExpressions: []metav1.LabelSelectorRequirement{invalid}}),
			nil,
		},
		{"an unknown value: only its own", v1alpha1.AllowedNamespaces{From: "Some"}, nil},
	} {
		t.Run(s.name, func(t *testing.T) {
			ra := &v1alpha1.RemoteAgent{
				ObjectMeta: metav1.ObjectMeta{Namespace: "owner"},
				Spec:       v1alpha1.RemoteAgentSpec{AllowedNamespaces: s.allowed},
			}
			want := map[string]bool{"owner": true, "gone": false, books: false, travel: false, bare: false}
			for _, ns := range s.want {
				want[ns] = true
			}
			ofSome := New(Config{APIReader: api, Namespaces: []string{"owner", books, travel, bare}})
			for ns, isAllowed := range want {
				for _, a := range []*Pool{New(Config{Client: api}), ofSome} {
					if got, err := a.allows(t.Context(), ra, ns); err != nil || got != isAllowed {
						t.Errorf("namespace %s, with a manager of %v: %t, error %v; want %t", ns, a.Namespaces, got, err, isAllowed)
					}
				}
			}
		})
	}
}

func TestPushOffers(t *testing.T) {
	t.Run("an agent that refused is asked again when its RemoteAgent or card changes", func(t *testing.T) {
		a, ra := New(Config{}), &v1alpha1.RemoteAgent{ObjectMeta: metav1.ObjectMeta{UID: "uid-1", Generation: 1}}
		ra.Spec.Updates.Mode, ra.Status.Card = v1alpha1.UpdatesAuto, &v1alpha1.CardStatus{PushNotifications: true, Version: "1.0.0"}
		connect := func(ra *v1alpha1.RemoteAgent) *Agent {
			v, _ := a.connectTo(t.Context(), ra, &v1alpha1.Delegation{})
			return &v
		}
		connect(ra).recordRefusedPush(t.Context())
		newer, other := ra.DeepCopy(), ra.DeepCopy()
		newer.Status.Card.Version, other.UID = "1.0.1", "uid-2"
		for _, s := range []struct {
			ra   *v1alpha1.RemoteAgent
			want bool
		}{{ra, false}, {newer, true}, {other, true}} {
			if got := connect(s.ra).canPush; got != s.want {
				t.Errorf("%s with card %s is asked: %t, want %t", s.ra.UID, s.ra.Status.Card.Version, got, s.want)
			}
		}
	})
	t.Run("the message without the offer stays as it was", func(t *testing.T) {
		offer := &a2a.PushConfig{URL: "https://push.example.com/6f0c"}
		request := &a2a.SendMessageRequest{
			Message: &a2a.Message{ID: "m-1"},
			Config:  &a2a.SendMessageConfig{AcceptedOutputModes: []string{"text/csv"}},
		}
		offered := withPush(request, offer)
		if offered.Config.PushConfig != offer || len(offered.Config.AcceptedOutputModes) != 1 ||
			offered.Message != request.Message || request.Config.PushConfig != nil {
			t.Errorf("with the offer %+v, without it %+v", offered.Config, request.Config)
		}
	})
}
