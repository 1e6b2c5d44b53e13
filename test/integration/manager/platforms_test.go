// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/pki"
)

// Each sample of config/samples/platforms loses the response to its first message, and the manager is killed before it
// can recover. The next manager continues the conversation.
func TestPlatformSamples(t *testing.T) {
	t.Parallel()
	c := newClouds(t)
	s := c.space
	manager := s.StartManagerTrusting(c.caFile)
	var standIns []*standIn
	for _, platform := range []platform{foundry, agentCore, vertex, langGraph, kagent} {
		p := c.start(platform)
		p.locked(func() { p.losesNext = true })
		standIns = append(standIns, p)
		c.create(p.sample...)
		first := s.Delegation(p.name).Agent(p.name).MessageID("first-" + p.name).Build()
		first.Spec.Message.Parts[0].Text = new(askingMessage)
		s.Create(first)
	}
	for _, p := range standIns {
		p.await(t, "the first message", func() bool { return p.isDown })
		if p.name != langGraph.name { // which still holds the response
			s.Await(p.name, "to show the lost response", func(d *v1alpha1.Delegation) bool {
				return d.Status.Delivery.LastError.Code == "ResponseLost"
			})
		}
	}
	manager.Kill()
	for _, p := range standIns {
		p.locked(func() { p.isDown = false })
	}
	s.StartManagerTrusting(c.caFile)
	// This reason passes, and a parallel subtest may start too late to see it.
	s.AwaitReason(foundry.name, v1alpha1.ReasonRecovering, "never sent again", "becomes Unknown")

	for _, p := range standIns {
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			if p.name == foundry.name {
				requireUnknownUntilAdopted(t, s.In(t), p)
			} else {
				requireRecoveredConversation(t, s.In(t), p)
			}
		})
	}
}

// Without ListTasks and deduplication, only a user can tell whether the agent has the message.
func requireUnknownUntilAdopted(t *testing.T, s *harness.Space, p *standIn) {
	t.Helper()
	s.Create(s.Delegation("foundry-next").Agent(p.name).MessageID("next-foundry").Build())
	requireResultOf(t, s, "foundry-next", "next-foundry")

	// Unknown comes after attemptTimeout, by default five minutes. So a third message is lost under a shorter one.
	s.Kubectl("patch", "remoteagent", p.name, "--type=merge",
		"--patch", fmt.Sprintf(`{"spec":{"delivery":{"attemptTimeout":%q}}}`, shortAttempt))
	s.AwaitAgentReady(p.name)
	p.loseResponseTo(t, func() { s.Create(s.Delegation("foundry-lost").Agent(p.name).MessageID("lost-foundry").Build()) })
	s.AwaitPhase("foundry-lost", v1alpha1.PhaseUnknown)
	s.RunCommand("foundry-lost", "Adopt", "TASK", p.requireLedger(t, 3, "first", "next", "lost")[2])
	requireResultOf(t, s, "foundry-lost", "lost-foundry")
	p.requireLedger(t, 3, "first", "next", "lost")
}

func requireRecoveredConversation(t *testing.T, s *harness.Space, p *standIn) {
	t.Helper()
	s.AwaitQuestion(p.name, 1)
	status := s.Get(p.name).Status
	if task := p.requireLedger(t, 1, "first")[0]; status.TaskID != task || status.RecoveredBy != v1alpha1.RecoveredByLookup {
		t.Errorf("task %q was recovered by %q; want task %q by a lookup", status.TaskID, status.RecoveredBy, task)
	}

	reply := s.Reply(p.name+"-reply", p.name, "Yes").Agent(p.name).MessageID("reply-" + p.name)
	if p.name == langGraph.name { // only the response has the result, so it mustn't be lost
		s.Create(reply.With(func(spec *v1alpha1.DelegationSpec) { spec.Message.Parts = nil }).Data(`{"resume":true}`).Build())
	} else {
		p.loseResponseTo(t, func() { s.Create(reply.Build()) })
	}
	requireResultOf(t, s, p.name, "reply-"+p.name)
	s.AwaitPhase(p.name+"-reply", v1alpha1.PhaseCompleted)

	s.Create(s.Refinement(p.name+"-refinement", p.name, "Shorter").Agent(p.name).MessageID("refinement-" + p.name).Build())
	requireResultOf(t, s, p.name+"-refinement", "refinement-"+p.name)
	p.requireLedger(t, 2, "first", "reply", "refinement")
	p.locked(func() {
		if first, second := p.tasks[0], p.tasks[1]; first.session != second.session || first.ContextID != second.ContextID {
			t.Errorf("the refinement has session %q and context %q; want %q and %q",
				second.session, second.ContextID, first.session, first.ContextID)
		}
		met := map[string]string{agentCore.name: "Session operation in progress, please retry", kagent.name: "KAGENT_SEND_NOT_ACCEPTED"}[p.name]
		if met != "" && !slices.Contains(p.refusals, met) || slices.Contains(p.refusals, "repeated history") {
			t.Errorf("refusals: %q; want %q, and no repeated history", p.refusals, met)
		}
	})
}

func requireResultOf(t *testing.T, s *harness.Space, name, messageID string) {
	t.Helper()
	if got := s.AwaitPhase(name, v1alpha1.PhaseCompleted).Status.Result.Preview; got != "result of "+messageID {
		t.Errorf("the result of %s is %q; want that of %s", name, got, messageID)
	}
}

// The stand-ins refuse a RemoteAgent that lacks one of the sample's settings, so TestPlatformSamples can fail.
func TestPlatformsNeedTheSettingsOfTheirSamples(t *testing.T) {
	t.Parallel()
	c := newClouds(t)
	s := c.space
	s.StartManagerTrusting(c.caFile)
	type spec = v1alpha1.RemoteAgentSpec
	anonymous := func(s *spec) { s.Authentication = nil }
	noHeaders := func(s *spec) { s.Headers = nil }
	cases := []struct {
		platform platform
		name     string
		change   func(*spec)
		message  func(*harness.DelegationBuilder)
		// refusal is in the stand-in's ledger. reason and advice, if set, are in the Delegation's condition.
		refusal string
		reason  v1alpha1.Reason
		advice  string
		tasks   int
	}{
		{platform: foundry, name: "anonymous", change: anonymous, refusal: "no access token"},
		{platform: foundry, name: "no-scope", change: func(s *spec) { s.Authentication.OAuth2.Scopes = nil }, refusal: "invalid scope"},
		{platform: foundry, name: "other-audience", change: func(s *spec) { s.Authentication.OAuth2.ClientAssertion.Audience = "other" },
			refusal: "invalid client_assertion"},
		{platform: foundry, name: "data", message: func(b *harness.DelegationBuilder) { b.Data(`{"order":7}`) },
			refusal: "not text", reason: v1alpha1.ReasonRejected},
		{platform: agentCore, name: "anonymous", change: anonymous, refusal: "no valid JWT"},
		{
			platform: agentCore,
			name:     "no-session",
			change:   func(s *spec) { s.SessionHeader = "" },
			refusal:  "no such task in this session",
			tasks:    1,
		},
		{platform: agentCore, name: "short-session", change: func(s *spec) {
			s.Interfaces = []v1alpha1.AgentInterface{{URL: strings.TrimSuffix(s.CardURL, ".well-known/agent-card.json")}}
			s.CardURL, s.SessionHeader, s.Headers = "", "", []v1alpha1.Header{{Name: agentCoreSession, Value: "short"}}
		}, refusal: "Validation error", reason: v1alpha1.ReasonRejected, advice: "-32052"},
		{platform: agentCore, name: "other-runtime", change: func(s *spec) {
			s.Interfaces = []v1alpha1.AgentInterface{{URL: strings.Replace(s.CardURL, "a1b2c3d4e5", "other", 1)}}
			s.CardURL = ""
		}, refusal: "Resource not found", advice: "-32051"},
		{platform: vertex, name: "anonymous", change: anonymous, refusal: "no access token"},
		{
			platform: vertex,
			name:     "no-parameters",
			change:   func(s *spec) { s.Authentication.OAuth2.Parameters = nil },
			refusal:  "invalid audience",
		},
		{platform: vertex, name: "no-headers", change: noHeaders, refusal: "no quota project"},
		{platform: langGraph, name: "anonymous", change: anonymous, refusal: "no API key"},
		{platform: langGraph, name: "no-uuid", message: func(b *harness.DelegationBuilder) { b.ContextID("september") },
			refusal: "Invalid thread ID", reason: v1alpha1.ReasonRejected},
		{platform: langGraph, name: "no-headers", change: noHeaders, refusal: "repeated history", tasks: 2},
		{platform: kagent, name: "anonymous", change: noHeaders, refusal: "no user"},
		{platform: kagent, name: "our-context", change: func(s *spec) { s.Contract.ContextID = "" },
			message: func(b *harness.DelegationBuilder) { b.MessageID("m-1") }, // which is looked up first
			refusal: "foreign contextId", reason: v1alpha1.ReasonRejected, advice: "contract.contextId: Server"},
	}
	for _, tc := range cases {
		p, name := c.start(tc.platform), tc.platform.name+"-"+tc.name
		c.create(p.sample[1:]...)
		agent := s.RemoteAgent("").Named(name).Build()
		if data, err := p.sample[0].MarshalJSON(); err != nil || json.Unmarshal(data, &struct{ Spec *spec }{&agent.Spec}) != nil {
			t.Fatalf("can't decode the sample: %v", p.sample[0])
		}
		if tc.change != nil {
			tc.change(&agent.Spec)
		}
		job := s.Delegation(name).Agent(name)
		if tc.message != nil {
			tc.message(job)
		}
		s.Create(agent, job.Build())
		if tc.tasks == 2 {
			s.Create(s.Refinement(name+"-refinement", name, "Shorter").Agent(name).Build())
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p.await(t, "the refusal "+tc.refusal, func() bool { return slices.Contains(p.refusals, tc.refusal) })
			s.In(t).Await(name, fmt.Sprintf("to have reason %q with %q", tc.reason, tc.advice), func(d *v1alpha1.Delegation) bool {
				ready := harness.Ready(d)
				return (tc.reason == "" || ready.Reason == string(tc.reason)) && strings.Contains(ready.Message, tc.advice)
			})
			p.locked(func() {
				if len(p.tasks) != tc.tasks {
					t.Errorf("the agent has %d tasks; want %d", len(p.tasks), tc.tasks)
				}
			})
		})
	}
}

// clouds runs stand-ins with certificates of one CA.
type clouds struct {
	t           *testing.T
	space       *harness.Space
	caFile      string
	certificate tls.Certificate
}

func newClouds(t *testing.T) *clouds {
	t.Helper()
	ca := pki.New(t, "public CA")
	c := &clouds{t, cluster.Space(t), filepath.Join(t.TempDir(), "ca.pem"), ca.Issue(t, "127.0.0.1").TLS}
	c.space.GrantTokens()
	if err := os.WriteFile(c.caFile, []byte(ca.Certificate), 0o600); err != nil {
		t.Fatal(err)
	}
	return c
}

// calledOrigin matches the origins that the operator calls. Scopes and audiences only look like URLs.
var calledOrigin = regexp.MustCompile(`((?:cardURL|tokenURL|url): (https?)://)[^/]+`)

// start runs a stand-in, and reads its sample with nothing but the hosts replaced. Each host gets its own port.
func (c *clouds) start(platform platform) *standIn {
	c.t.Helper()
	p := &standIn{platform: platform, space: c.space, accessToken: rand.Text(), seen: map[string]bool{}}
	file, err := os.ReadFile(filepath.Join(harness.Root(c.t), "config", "samples", "platforms", p.name+".yaml"))
	if err != nil {
		c.t.Fatal(err)
	}
	text := calledOrigin.ReplaceAllStringFunc(string(file), func(origin string) string {
		match := calledOrigin.FindStringSubmatch(origin)
		server := httptest.NewUnstartedServer(p)
		if match[2] == "https" {
			server.TLS = &tls.Config{Certificates: []tls.Certificate{c.certificate}}
			server.StartTLS()
		} else {
			server.Start()
		}
		c.t.Cleanup(func() {
			server.CloseClientConnections() // ends a held response
			server.Close()
		})
		return match[1] + server.Listener.Addr().String()
	})
	for document := range strings.SplitSeq(text, "\n---\n") {
		object := &unstructured.Unstructured{}
		if err := yaml.Unmarshal([]byte(document), object); err != nil {
			c.t.Fatal(err)
		}
		object.SetNamespace(c.space.Namespace)
		p.sample = append(p.sample, object)
	}
	return p
}

// create refuses unknown fields, as kubectl does.
func (c *clouds) create(objects ...*unstructured.Unstructured) {
	c.t.Helper()
	for _, object := range objects {
		if err := c.space.Client.Create(c.t.Context(), object, client.FieldValidation("Strict")); client.IgnoreAlreadyExists(err) != nil {
			c.t.Fatal(err)
		}
	}
}

func (p *standIn) locked(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
}

func (p *standIn) await(t *testing.T, what string, check func() bool) {
	t.Helper()
	harness.Eventually(t, harness.Patience, what+" at "+p.name, func(context.Context) (ok bool, seen string) {
		p.locked(func() { ok, seen = check(), fmt.Sprintf("arrivals %q, refusals %q", p.arrivals, p.refusals) })
		return ok, seen
	})
}

// loseResponseTo loses the response to the message that send causes, and no other.
func (p *standIn) loseResponseTo(t *testing.T, send func()) {
	t.Helper()
	p.locked(func() { p.losesNext = true })
	send()
	p.await(t, "the message", func() bool { return p.isDown })
	p.locked(func() { p.isDown = false })
}

// requireLedger checks the number of tasks, and that each message arrived once. It returns the ids of the tasks.
func (p *standIn) requireLedger(t *testing.T, tasks int, messages ...string) (ids []string) {
	t.Helper()
	for i := range messages {
		messages[i] += "-" + p.name
	}
	p.locked(func() {
		if len(p.tasks) != tasks || !slices.Equal(p.arrivals, messages) {
			t.Fatalf("the agent has %d tasks and got %q; want %d and %q", len(p.tasks), p.arrivals, tasks, messages)
		}
		for _, task := range p.tasks {
			ids = append(ids, string(task.ID))
		}
	})
	return ids
}
