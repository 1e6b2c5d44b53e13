// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package security

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	eventsv1 "k8s.io/api/events/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/push"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// maxMessageBytes is the longest message of a condition, in bytes.
const maxMessageBytes = 1024

const tenantHeader = "the-books-department"

// Secrets appear in no log line, condition or Event, even if an agent echoes them. Conditions have no control
// characters, and long texts are cut.
func TestSecretsStayOutOfLogsStatusAndEvents(t *testing.T) {
	const credential = "hunter2-hunter2-hunter2"

	s := cluster.Space(t)
	grantManager(s, "secret-reader")

	key := strings.Repeat("k", push.KeyBytes)
	tokens, err := push.NewTokens([]byte(key))
	if err != nil {
		t.Fatal(err)
	}
	pushToken := func() string { return tokens.Of(s.Get("d").UID) }

	address := harness.FreeAddress(t)
	manager := s.StartManager("--log-level=debug-6",
		"--push-bind-address="+address, "--push-url=http://"+address, "--push-key-file="+writeTempFile(t, "key", key))
	url := startLeakingAgent(t, credential, pushToken)

	s.Create(
		s.Secret("credentials", map[string]string{"token": credential}),
		s.RemoteAgent("").Endpoint(url).Mode(v1alpha1.UpdatesPush).Bearer("credentials", "token").Build(),
		s.Reconciliation("d").Build(),
	)
	d := s.AwaitPhase("d", v1alpha1.PhaseRejected)

	events := &eventsv1.EventList{}
	if err := s.Client.List(t.Context(), events, client.InNamespace(s.Namespace)); err != nil {
		t.Fatal(err)
	}
	secrets := []string{credential, pushToken(), key}
	assert.Omits(t, "the status", toJSON(t, d.Status), secrets...)
	assert.Omits(t, "the list of Events", toJSON(t, events), secrets...)
	assert.Omits(t, "the log", manager.Output(), secrets...)

	assert.Contains(t, "the status", toJSON(t, d.Status), "refused")
	for _, condition := range d.Status.Conditions {
		if len(condition.Message) > maxMessageBytes {
			t.Errorf("condition %s has %d bytes; want at most %d", condition.Type, len(condition.Message), maxMessageBytes)
		}
		if strings.ContainsFunc(condition.Message, isTerminalControl) {
			t.Errorf("condition %s has characters that a terminal acts on: %q", condition.Type, condition.Message)
		}
	}
}

// The readers of a Delegation may not be allowed to read its inputs, which an error could quote in an escaped form.
func TestErrorIsCutForAMessageWithValueFrom(t *testing.T) {
	s := cluster.Space(t)
	s.StartManager()
	s.Create(s.RemoteAgent("").Endpoint(startLeakingAgent(t, "anonymous", func() string { return "no token" })).Build())
	s.Kubectl("create", "configmap", "wages", "--from-literal=may=4100")

	rejectionOf := func(name string, part v1alpha1.Part) string {
		d := s.Reconciliation(name).Build()
		d.Spec.Message.Parts = []v1alpha1.Part{part}
		s.Create(d)
		return harness.Ready(s.AwaitReason(name, v1alpha1.ReasonRejected, "you are anonymous")).Message
	}
	wages := &v1alpha1.ValueSource{ConfigMapKeyRef: &v1alpha1.KeyReference{Name: "wages", Key: "may"}}

	inline := rejectionOf("inline", v1alpha1.Part{Text: new("4100")})
	referenced := rejectionOf("referenced", v1alpha1.Part{ValueFrom: wages})

	assert.Contains(t, "the rejection of an inline part", inline, "[in brackets]")
	assert.Omits(t, "the rejection of a part with valueFrom", referenced, "[in brackets]")
}

// A ServiceAccount's token, the access token for it and a secret header appear nowhere. A plain header stays.
func TestFederatedTokensAndSecretHeadersStayHidden(t *testing.T) {
	const redactedEcho = tenantHeader + " (redacted) Bearer (redacted) (redacted)"

	s := cluster.Space(t)
	grantManager(s, "secret-reader")
	grantManager(s, "serviceaccount-token")
	manager := s.StartManager("--log-level=debug-6")

	platform := &echoingPlatform{assertions: map[string]string{}}
	server := httptest.NewServer(platform)
	t.Cleanup(server.Close)

	robot := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: s.Namespace, Name: "robot"}}
	s.Create(robot, s.Secret("gateway", map[string]string{"token": "GATEWAY-KEY-0815"}))
	request := &authenticationv1.TokenRequest{}
	if err := s.Client.SubResource("token").Create(t.Context(), robot, request); err != nil {
		t.Fatal(err)
	}
	clusterAudience := request.Spec.Audiences[0]

	for _, field := range []string{"clientAssertion", "tokenExchange"} {
		accepted := strings.ToLower(field)
		rejected := accepted + "-refused"
		ofCluster := accepted + "-cluster"

		s.Create(
			federatedAgent(s, server.URL, accepted, field, "login"),
			federatedAgent(s, server.URL, rejected, field, "login"),
			federatedAgent(s, server.URL, ofCluster, field, clusterAudience),
			s.Script(accepted, "").Agent(accepted).Build(),
		)

		s.AwaitReason(accepted, v1alpha1.ReasonFailed, redactedEcho)
		card := s.AwaitAgentReason(accepted, v1alpha1.ConditionReady, v1alpha1.ReasonAsExpected).Status.Card
		if card.Name != redactedEcho {
			t.Errorf("%s: the card's name is %q; want %q", field, card.Name, redactedEcho)
		}
		s.AwaitAgentReason(rejected, v1alpha1.ConditionReady, v1alpha1.ReasonAuthenticationFailed, "HTTP 400", "trusts the cluster's issuer")
		s.AwaitAgentReason(ofCluster, v1alpha1.ConditionReady,
			v1alpha1.ReasonAuthenticationFailed, "spec.authentication.oauth2."+field+".audience")
	}
	awaitEventNotes(t, s, v1alpha1.ReasonFailed)

	assertions := platform.receivedAssertions()
	for path := range assertions {
		if strings.HasSuffix(path, "-cluster") {
			t.Errorf("%s got a token that the API server accepts", path)
		}
	}

	header, _, _ := strings.Cut(assertions["/clientassertion"], ".") // all tokens of the cluster begin with it
	for _, secret := range []string{"GATEWAY-KEY", "ACCESS-TOKEN", header} {
		checkHidden(t, s, manager, secret)
	}
}

// startLeakingAgent starts an agent that refuses each message with a long error. The error has control characters, the credential
// and the push token of the request.
func startLeakingAgent(t *testing.T, credential string, pushToken func() string) string {
	t.Helper()

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var call rpcCall
		body, err := io.ReadAll(r.Body)
		if err == nil {
			err = json.Unmarshal(body, &call)
		}
		if err != nil {
			w.WriteHeader(http.StatusInternalServerError)
			return
		}

		message := "refused\x1b\u202e: you are " + credential
		if strings.Contains(string(body), pushToken()) {
			message += " and I push with " + pushToken()
		}
		message += " [in brackets]" + strings.Repeat(" and so on", 1000)

		w.Header().Set("Content-Type", "application/json")
		rpcError := map[string]any{"code": -32602, "message": message}
		_ = json.NewEncoder(w).Encode(map[string]any{"jsonrpc": "2.0", "id": call.ID, "error": rpcError})
	}))
	t.Cleanup(server.Close)

	return server.URL
}

func withSecretHeader(secret string) func(*v1alpha1.RemoteAgentSpec) {
	return func(spec *v1alpha1.RemoteAgentSpec) {
		spec.Headers = []v1alpha1.Header{
			{Name: "X-Tenant", Value: tenantHeader},
			{Name: "X-Gateway-Key", SecretRef: &v1alpha1.KeyReference{Name: secret, Key: "token"}},
		}
	}
}

// echoingPlatform is a token endpoint and an agent with a protected card. Each response repeats all that it has got.
type echoingPlatform struct {
	mu sync.Mutex
	// assertions are the ServiceAccount tokens, by the path of the token endpoint.
	assertions map[string]string
}

func (p *echoingPlatform) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	defer p.mu.Unlock()

	assertion := r.PostFormValue("client_assertion") + r.PostFormValue("subject_token")
	if assertion == "" {
		p.serveAgent(w, r)
		return
	}

	p.assertions[r.URL.Path] = assertion
	if strings.HasSuffix(r.URL.Path, "refused") {
		http.Error(w, fmt.Sprintf(`{"error":%q,"error_description":%[1]q}`, assertion), http.StatusBadRequest)
		return
	}
	_, _ = fmt.Fprintf(w, `{"access_token":"ACCESS-TOKEN-for%s"}`, r.URL.Path)
}

func (p *echoingPlatform) serveAgent(w http.ResponseWriter, r *http.Request) {
	authorization := r.Header.Get("Authorization")
	path, known := strings.CutPrefix(authorization, "Bearer ACCESS-TOKEN-for")
	echo := strings.Join([]string{r.Header.Get("X-Tenant"), r.Header.Get("X-Gateway-Key"), authorization, p.assertions[path]}, " ")
	call := decodeCall(r)

	switch {
	case !known:
		w.WriteHeader(http.StatusUnauthorized)
	case r.Method == http.MethodGet:
		_, _ = fmt.Fprintf(w, `{"name":%q,"url":"/a2a","protocolVersion":"1.0"}`, echo)
	case call.Method == "ListTasks":
		_, _ = fmt.Fprintf(w, noTasksResponse, call.ID)
	default:
		_, _ = fmt.Fprintf(w,
			`{"jsonrpc":"2.0","id":%s,"result":{"id":"t-1","status":{"state":"TASK_STATE_FAILED","message":{"parts":[{"text":%q}]}}}}`,
			call.ID, echo)
	}
}

func (p *echoingPlatform) receivedAssertions() map[string]string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return maps.Clone(p.assertions)
}

// federatedAgent builds a RemoteAgent that presents a token of the ServiceAccount robot in the given field of oauth2.
func federatedAgent(s *harness.Space, url, name, field, audience string) *v1alpha1.RemoteAgent {
	account := &v1alpha1.ServiceAccountTokenAuthentication{ServiceAccountName: "robot", Audience: audience}
	oauth2 := &v1alpha1.OAuth2Authentication{TokenURL: url + "/" + name, ClientID: "operator"}
	if field == "tokenExchange" {
		oauth2.TokenExchange = account
	} else {
		oauth2.ClientAssertion = account
	}

	agent := s.RemoteAgent(url).Named(name).With(withSecretHeader("gateway")).Build()
	agent.Spec.Authentication = &v1alpha1.Authentication{OAuth2: oauth2}
	return agent
}
