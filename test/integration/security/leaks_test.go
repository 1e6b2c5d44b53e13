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
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"unicode"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	eventsv1 "k8s.io/api/events/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/push"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// maxMessageBytes is the longest message of a condition, in bytes.
const maxMessageBytes = 1024

// startLeakingAgent starts an agent that refuses each message with a long error. The error has control characters, the credential
// and the push token of the request.
func startLeakingAgent(t *testing.T, credential string, pushToken func() string) string {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var call struct {
			ID json.RawMessage `json:"id"`
		}
		body, err := io.ReadAll(r.Body)
		if err != nil || json.Unmarshal(body, &call) != nil {
			w.WriteHeader(http.StatusInternalServerError)
			return
		}
		said := "refused\x1b\u202e: you are " + credential
		if strings.Contains(string(body), pushToken()) {
			said += " and I push with " + pushToken()
		}
		said += " [in brackets]" + strings.Repeat(" and so on", 1000)
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(map[string]any{"jsonrpc": "2.0", "id": call.ID, "error": map[string]any{"code": -32602, "message": said}})
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// Secrets appear in no log line, condition or Event, even if an agent echoes them. Conditions have no control
// characters, and long texts are cut.
func TestSecretsStayOutOfLogsStatusAndEvents(t *testing.T) {
	s := cluster.Space(t)
	s.Kubectl("create", "rolebinding", "secrets", "--clusterrole=delegation-operator-secret-reader-role",
		"--serviceaccount=delegation-operator-system:delegation-operator-controller-manager")
	const credential = "hunter2-hunter2-hunter2"
	key := []byte(strings.Repeat("k", push.KeyBytes))
	tokens, err := push.NewTokens(key)
	if err != nil {
		t.Fatal(err)
	}
	keyFile := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(keyFile, key, 0o600); err != nil {
		t.Fatal(err)
	}
	pushToken := func() string { return tokens.Of(s.Get("d").UID) }
	address := harness.FreeAddress(t)
	manager := s.StartManager("--log-level=debug-6", "--push-bind-address="+address, "--push-url=http://"+address, "--push-key-file="+keyFile)
	s.Create(s.Secret("credentials", map[string]string{"token": credential}),
		s.RemoteAgent("").Endpoint(startLeakingAgent(t, credential, pushToken)).Mode(v1alpha1.UpdatesPush).Bearer("credentials", "token").Build(),
		s.Reconciliation("d").Build())
	d := s.AwaitPhase("d", v1alpha1.PhaseRejected)
	status, err := json.Marshal(d.Status)
	if err != nil {
		t.Fatal(err)
	}
	events := &eventsv1.EventList{}
	if err := s.Client.List(t.Context(), events, client.InNamespace(s.Namespace)); err != nil {
		t.Fatal(err)
	}
	notes, err := json.Marshal(events)
	if err != nil {
		t.Fatal(err)
	}
	for where, text := range map[string]string{"the status": string(status), "the Events": string(notes), "the log": manager.Output()} {
		for what, secret := range map[string]string{"credential": credential, "token of pushes": pushToken(), "key": string(key)} {
			if strings.Contains(text, secret) {
				t.Errorf("%s has the %s: %s", where, what, text)
			}
		}
	}
	for _, c := range d.Status.Conditions {
		if len(c.Message) > maxMessageBytes ||
			strings.ContainsFunc(c.Message, func(r rune) bool { return unicode.IsControl(r) || r == '\u202e' }) {
			t.Errorf("condition %s has %d bytes, or characters that a terminal acts on: %q", c.Type, len(c.Message), c.Message)
		}
	}
	if !strings.Contains(string(status), "refused") {
		t.Errorf("the status does not say what the agent said: %s", status)
	}
}

// The readers of a Delegation may not be allowed to read its inputs, which an error could quote in an escaped form.
func TestErrorIsCutForAMessageWithValueFrom(t *testing.T) {
	s := cluster.Space(t)
	s.StartManager()
	s.Create(s.RemoteAgent("").Endpoint(startLeakingAgent(t, "anonymous", func() string { return "no token" })).Build())
	s.Kubectl("create", "configmap", "wages", "--from-literal=may=4100")

	source := &v1alpha1.ValueSource{ConfigMapKeyRef: &v1alpha1.KeyReference{Name: "wages", Key: "may"}}
	for name, part := range map[string]v1alpha1.Part{"inline": {Text: new("4100")}, "referenced": {ValueFrom: source}} {
		d := s.Reconciliation(name).Build()
		d.Spec.Message.Parts = []v1alpha1.Part{part}
		s.Create(d)

		message := harness.Ready(s.AwaitReason(name, v1alpha1.ReasonRejected, "you are anonymous")).Message
		if strings.Contains(message, "[in brackets]") != (part.ValueFrom == nil) {
			t.Errorf("%s: %s", name, message)
		}
	}
}

const tenantHeader = "the-books-department"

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
	if assertion := r.PostFormValue("client_assertion") + r.PostFormValue("subject_token"); assertion != "" {
		if p.assertions[r.URL.Path] = assertion; strings.HasSuffix(r.URL.Path, "refused") {
			http.Error(w, fmt.Sprintf(`{"error":%q,"error_description":%[1]q}`, assertion), http.StatusBadRequest)
			return
		}
		_, _ = fmt.Fprintf(w, `{"access_token":"ACCESS-TOKEN-for%s"}`, r.URL.Path)
		return
	}
	path, isKnown := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ACCESS-TOKEN-for")
	echo := strings.Join([]string{
		r.Header.Get("X-Tenant"),
		r.Header.Get("X-Gateway-Key"),
		r.Header.Get("Authorization"),
		p.assertions[path],
	}, " ")
	var call struct {
		ID     json.RawMessage
		Method string
	}
	switch _ = json.NewDecoder(r.Body).Decode(&call); {
	case !isKnown:
		w.WriteHeader(http.StatusUnauthorized)
	case r.Method == http.MethodGet:
		_, _ = fmt.Fprintf(w, `{"name":%q,"url":"/a2a","protocolVersion":"1.0"}`, echo)
	case call.Method == "ListTasks":
		_, _ = fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,"result":{"tasks":[],"nextPageToken":""}}`, call.ID)
	default:
		_, _ = fmt.Fprintf(w,
			`{"jsonrpc":"2.0","id":%s,"result":{"id":"t-1","status":{"state":"TASK_STATE_FAILED","message":{"parts":[{"text":%q}]}}}}`,
			call.ID, echo)
	}
}

// A ServiceAccount's token, the access token for it and a secret header appear nowhere. A plain header stays.
func TestFederatedTokensAndSecretHeadersStayHidden(t *testing.T) {
	s := cluster.Space(t)
	for _, role := range []string{"secret-reader", "serviceaccount-token"} {
		s.Kubectl("create", "rolebinding", role, "--clusterrole=delegation-operator-"+role+"-role",
			"--serviceaccount=delegation-operator-system:delegation-operator-controller-manager")
	}
	manager, platform := s.StartManager("--log-level=debug-6"), &echoingPlatform{assertions: map[string]string{}}
	server := httptest.NewServer(platform)
	t.Cleanup(server.Close)
	robot := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: s.Namespace, Name: "robot"}}
	own := &authenticationv1.TokenRequest{}
	s.Create(robot, s.Secret("gateway", map[string]string{"token": "GATEWAY-KEY-0815"}))
	if err := s.Client.SubResource("token").Create(t.Context(), robot, own); err != nil {
		t.Fatal(err)
	}
	for _, field := range []string{"clientAssertion", "tokenExchange"} {
		create := func(suffix, audience string) string {
			name := strings.ToLower(field) + suffix
			account := &v1alpha1.ServiceAccountTokenAuthentication{ServiceAccountName: "robot", Audience: audience}
			o := &v1alpha1.OAuth2Authentication{TokenURL: server.URL + "/" + name, ClientID: "operator", ClientAssertion: account}
			if field == "tokenExchange" {
				o.ClientAssertion, o.TokenExchange = nil, account
			}
			ra := s.RemoteAgent(server.URL).Named(name).With(withSecretHeader("gateway")).Build()
			ra.Spec.Authentication = &v1alpha1.Authentication{OAuth2: o}
			s.Create(ra)
			return name
		}
		accepted, refused, ofCluster := create("", "login"), create("-refused", "login"), create("-cluster", own.Spec.Audiences[0])
		s.Create(s.Script(accepted, "").Agent(accepted).Build())
		const echo = tenantHeader + " (redacted) Bearer (redacted) (redacted)"
		s.AwaitReason(accepted, v1alpha1.ReasonFailed, echo)
		if card := s.AwaitAgentReason(accepted, v1alpha1.ConditionReady, v1alpha1.ReasonAsExpected).Status.Card; card.Name != echo {
			t.Errorf("the card's name is %q", card.Name)
		}
		s.AwaitAgentReason(refused, v1alpha1.ConditionReady, v1alpha1.ReasonAuthenticationFailed, "HTTP 400", "trusts the cluster's issuer")
		s.AwaitAgentReason(ofCluster, v1alpha1.ConditionReady,
			v1alpha1.ReasonAuthenticationFailed, "spec.authentication.oauth2."+field+".audience")
	}
	awaitEventNotes(t, s, v1alpha1.ReasonFailed)
	platform.mu.Lock()
	assertions := maps.Clone(platform.assertions)
	platform.mu.Unlock()
	for path := range assertions {
		if strings.HasSuffix(path, "-cluster") {
			t.Errorf("%s got a token that the API server accepts", path)
		}
	}
	header, _, _ := strings.Cut(assertions["/clientassertion"], ".") // all tokens of the cluster begin with it
	for _, secret := range []string{"GATEWAY-KEY", "ACCESS-TOKEN", header} {
		requireHidden(t, s, manager, secret)
	}
}
