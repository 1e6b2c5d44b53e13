// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package security

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode"

	eventsv1 "k8s.io/api/events/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/push"
	"github.com/delegation-dev/delegation-operator/test/harness"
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
		said += strings.Repeat(" and so on", 1000)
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
	manager := s.StartManager("--zap-log-level=10", "--push-bind-address="+address, "--push-url=http://"+address, "--push-key-file="+keyFile)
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
		if len(c.Message) > maxMessageBytes || strings.ContainsFunc(c.Message, func(r rune) bool { return unicode.IsControl(r) || r == '\u202e' }) {
			t.Errorf("condition %s has %d bytes, or characters that a terminal acts on: %q", c.Type, len(c.Message), c.Message)
		}
	}
	if !strings.Contains(string(status), "refused") {
		t.Errorf("the status does not say what the agent said: %s", status)
	}
}
