// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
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
	clouds := newClouds(t)
	s := clouds.space
	manager := s.StartManagerTrusting(clouds.caFile)

	var standIns []*standIn
	for _, platform := range []platform{foundry, agentCore, vertex, langGraph, kagent} {
		p := clouds.start(platform)
		p.locked(func() { p.losesNext = true })
		clouds.create(p.sample...)
		s.Create(s.Message(p.name, askingMessage).Agent(p.name).MessageID("first-" + p.name).Build())
		standIns = append(standIns, p)
	}
	for _, p := range standIns {
		p.await(t, "the first message", func() bool { return p.isDown })
		if p.name == langGraph.name {
			continue // it still holds the response
		}
		s.Await(p.name, "to show the lost response", func(d *v1alpha1.Delegation) bool {
			return d.Status.Delivery.LastError.Code == "ResponseLost"
		})
	}

	manager.Kill()
	for _, p := range standIns {
		p.locked(func() { p.isDown = false })
	}
	s.StartManagerTrusting(clouds.caFile)

	// This reason passes, and a parallel subtest may start too late to see it.
	s.AwaitReason(foundry.name, v1alpha1.ReasonRecovering, "never sent again", "becomes Unknown")
	for _, p := range standIns {
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			if p.name == foundry.name {
				requireUnknownUntilAdopted(t, s.In(t), p)
				return
			}
			requireRecoveredQuestion(t, s.In(t), p)
			requireReplyCompletesJob(t, s.In(t), p)
			requireRefinementInSameSession(t, s.In(t), p)
			requirePlatformRefusals(t, p)
		})
	}
}

// The stand-ins refuse a RemoteAgent that lacks one of the sample's settings, so TestPlatformSamples can fail.
func TestPlatformsNeedTheSettingsOfTheirSamples(t *testing.T) {
	t.Parallel()
	clouds := newClouds(t)
	s := clouds.space
	s.StartManagerTrusting(clouds.caFile)

	for _, tc := range sampleDeviations {
		// The jobs are created before the subtests get their turn, so that they all run concurrently.
		name := tc.platform.name + "-" + tc.name
		p := clouds.start(tc.platform)
		clouds.create(p.sample[1:]...)
		tc.createJob(t, s, name, p.sample[0])

		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p.await(t, "the refusal "+tc.wantRefusal, func() bool { return slices.Contains(p.refusals, tc.wantRefusal) })

			s.In(t).Await(name, fmt.Sprintf("to have reason %q with %q", tc.wantReason, tc.wantAdvice), func(d *v1alpha1.Delegation) bool {
				hasReason := tc.wantReason == "" || harness.HasReason(d, tc.wantReason)
				return hasReason && strings.Contains(harness.Ready(d).Message, tc.wantAdvice)
			})
			p.locked(func() {
				if len(p.tasks) != tc.wantTasks {
					t.Errorf("the agent has %d tasks; want %d", len(p.tasks), tc.wantTasks)
				}
			})
		})
	}
}

// sampleDeviation is a RemoteAgent or a job that differs from a platform's sample.
type sampleDeviation struct {
	platform    platform
	name        string
	changeAgent func(*v1alpha1.RemoteAgentSpec)
	changeJob   func(*harness.DelegationBuilder)
	// refine is true if the job gets a refinement.
	refine bool

	// wantRefusal is in the stand-in's ledger.
	wantRefusal string
	// wantReason and wantAdvice, if set, are in the Delegation's Ready condition.
	wantReason v1alpha1.Reason
	wantAdvice string
	wantTasks  int
}

var sampleDeviations = []sampleDeviation{
	{
		platform:    foundry,
		name:        "anonymous",
		changeAgent: func(spec *v1alpha1.RemoteAgentSpec) { spec.Authentication = nil },
		wantRefusal: "no access token",
	},
	{
		platform:    foundry,
		name:        "no-scope",
		changeAgent: func(spec *v1alpha1.RemoteAgentSpec) { spec.Authentication.OAuth2.Scopes = nil },
		wantRefusal: "invalid scope",
	},
	{
		platform:    foundry,
		name:        "other-audience",
		changeAgent: func(spec *v1alpha1.RemoteAgentSpec) { spec.Authentication.OAuth2.ClientAssertion.Audience = "other" },
		wantRefusal: "invalid client_assertion",
	},
	{
		platform:    foundry,
		name:        "data",
		changeJob:   func(job *harness.DelegationBuilder) { job.Data(`{"order":7}`) },
		wantRefusal: "not text",
		wantReason:  v1alpha1.ReasonRejected,
	},
	{
		platform:    agentCore,
		name:        "anonymous",
		changeAgent: func(spec *v1alpha1.RemoteAgentSpec) { spec.Authentication = nil },
		wantRefusal: "no valid JWT",
	},
	{
		platform:    agentCore,
		name:        "no-session",
		changeAgent: func(spec *v1alpha1.RemoteAgentSpec) { spec.SessionHeader = "" },
		wantRefusal: "no such task in this session",
		wantTasks:   1,
	},
	{
		platform: agentCore,
		name:     "short-session",
		changeAgent: func(spec *v1alpha1.RemoteAgentSpec) {
			spec.Interfaces = []v1alpha1.AgentInterface{{URL: strings.TrimSuffix(spec.CardURL, ".well-known/agent-card.json")}}
			spec.CardURL = ""
			spec.SessionHeader = ""
			spec.Headers = []v1alpha1.Header{{Name: agentCoreSession, Value: "short"}}
		},
		wantRefusal: "Validation error",
		wantReason:  v1alpha1.ReasonRejected,
		wantAdvice:  "-32052",
	},
	{
		platform: agentCore,
		name:     "other-runtime",
		changeAgent: func(spec *v1alpha1.RemoteAgentSpec) {
			spec.Interfaces = []v1alpha1.AgentInterface{{URL: strings.Replace(spec.CardURL, "a1b2c3d4e5", "other", 1)}}
			spec.CardURL = ""
		},
		wantRefusal: "Resource not found",
		wantAdvice:  "-32051",
	},
	{
		platform:    vertex,
		name:        "anonymous",
		changeAgent: func(spec *v1alpha1.RemoteAgentSpec) { spec.Authentication = nil },
		wantRefusal: "no access token",
	},
	{
		platform:    vertex,
		name:        "no-parameters",
		changeAgent: func(spec *v1alpha1.RemoteAgentSpec) { spec.Authentication.OAuth2.Parameters = nil },
		wantRefusal: "invalid audience",
	},
	{
		platform:    vertex,
		name:        "no-headers",
		changeAgent: func(spec *v1alpha1.RemoteAgentSpec) { spec.Headers = nil },
		wantRefusal: "no quota project",
	},
	{
		platform:    langGraph,
		name:        "anonymous",
		changeAgent: func(spec *v1alpha1.RemoteAgentSpec) { spec.Authentication = nil },
		wantRefusal: "no API key",
	},
	{
		platform:    langGraph,
		name:        "no-uuid",
		changeJob:   func(job *harness.DelegationBuilder) { job.ContextID("september") },
		wantRefusal: "Invalid thread ID",
		wantReason:  v1alpha1.ReasonRejected,
	},
	{
		platform:    langGraph,
		name:        "no-headers",
		changeAgent: func(spec *v1alpha1.RemoteAgentSpec) { spec.Headers = nil },
		refine:      true,
		wantRefusal: "repeated history",
		wantTasks:   2,
	},
	{
		platform:    kagent,
		name:        "anonymous",
		changeAgent: func(spec *v1alpha1.RemoteAgentSpec) { spec.Headers = nil },
		wantRefusal: "no user",
	},
	{
		platform:    kagent,
		name:        "our-context",
		changeAgent: func(spec *v1alpha1.RemoteAgentSpec) { spec.Contract.ContextID = "" },
		changeJob:   func(job *harness.DelegationBuilder) { job.MessageID("m-1") }, // which is looked up first
		wantRefusal: "foreign contextId",
		wantReason:  v1alpha1.ReasonRejected,
		wantAdvice:  "contract.contextId: Server",
	},
}

// createJob creates a RemoteAgent from the sample and a job for it, both with the given name.
func (d sampleDeviation) createJob(t *testing.T, s *harness.Space, name string, sample *unstructured.Unstructured) {
	t.Helper()
	sampleSpec, err := json.Marshal(sample.Object["spec"])
	if err != nil {
		t.Fatal(err)
	}

	// What the sample doesn't set keeps the short intervals of the tests.
	remoteAgent := s.RemoteAgent("").Named(name).Build()
	if err := json.Unmarshal(sampleSpec, &remoteAgent.Spec); err != nil {
		t.Fatalf("decoding the sample of %s: %v", d.platform.name, err)
	}
	if d.changeAgent != nil {
		d.changeAgent(&remoteAgent.Spec)
	}

	job := s.Delegation(name).Agent(name)
	if d.changeJob != nil {
		d.changeJob(job)
	}

	s.Create(remoteAgent, job.Build())
	if d.refine {
		s.Create(s.Refinement(name+"-refinement", name, "Shorter").Agent(name).Build())
	}
}

// Without ListTasks and deduplication, only a user can tell whether the agent has the message.
func requireUnknownUntilAdopted(t *testing.T, s *harness.Space, p *standIn) {
	t.Helper()
	s.Create(s.Delegation("foundry-next").Agent(p.name).MessageID("next-foundry").Build())
	requireResultOf(t, s, "foundry-next", "next-foundry")

	// Unknown comes after attemptTimeout, by default five minutes. So a third message is lost under a shorter one.
	shortenAttempts := fmt.Sprintf(`{"spec":{"delivery":{"attemptTimeout":%q}}}`, shortAttempt)
	s.Kubectl("patch", "remoteagent", p.name, "--type=merge", "--patch", shortenAttempts)
	s.AwaitAgentReady(p.name)
	p.loseResponseTo(t, func() { s.Create(s.Delegation("foundry-lost").Agent(p.name).MessageID("lost-foundry").Build()) })
	s.AwaitPhase("foundry-lost", v1alpha1.PhaseUnknown)
	taskIDs := p.requireLedger(t, 3, "first", "next", "lost")

	s.RunCommand("foundry-lost", "Adopt", "TASK", taskIDs[2])

	requireResultOf(t, s, "foundry-lost", "lost-foundry")
	p.requireLedger(t, 3, "first", "next", "lost")
}

func requireRecoveredQuestion(t *testing.T, s *harness.Space, p *standIn) {
	t.Helper()
	s.AwaitQuestion(p.name, 1)
	status := s.Get(p.name).Status

	taskIDs := p.requireLedger(t, 1, "first")
	if status.TaskID != taskIDs[0] {
		t.Errorf("taskId = %q; want %q", status.TaskID, taskIDs[0])
	}
	if status.RecoveredBy != v1alpha1.RecoveredByLookup {
		t.Errorf("recoveredBy = %q; want a lookup", status.RecoveredBy)
	}
}

// requireReplyCompletesJob replies to the question, and loses the response where the platform can recover from that.
func requireReplyCompletesJob(t *testing.T, s *harness.Space, p *standIn) {
	t.Helper()
	reply := s.Reply(p.name+"-reply", p.name, "Yes").Agent(p.name).MessageID("reply-" + p.name)

	if p.name == langGraph.name { // only the response has the result, so it mustn't be lost
		reply.With(func(spec *v1alpha1.DelegationSpec) { spec.Message.Parts = nil })
		s.Create(reply.Data(`{"resume":true}`).Build())
	} else {
		p.loseResponseTo(t, func() { s.Create(reply.Build()) })
	}

	requireResultOf(t, s, p.name, "reply-"+p.name)
	s.AwaitPhase(p.name+"-reply", v1alpha1.PhaseCompleted)
}

func requireRefinementInSameSession(t *testing.T, s *harness.Space, p *standIn) {
	t.Helper()
	s.Create(s.Refinement(p.name+"-refinement", p.name, "Shorter").Agent(p.name).MessageID("refinement-" + p.name).Build())

	requireResultOf(t, s, p.name+"-refinement", "refinement-"+p.name)
	p.requireLedger(t, 2, "first", "reply", "refinement")
	p.locked(func() {
		job := p.tasks[0]
		refinement := p.tasks[1]
		if refinement.session != job.session {
			t.Errorf("the refinement has session %q; want %q", refinement.session, job.session)
		}
		if refinement.ContextID != job.ContextID {
			t.Errorf("the refinement has context %q; want %q", refinement.ContextID, job.ContextID)
		}
	})
}

// requirePlatformRefusals checks that the conversation met the platform's transient refusal, if there is one, and
// that the platform repeated no history.
func requirePlatformRefusals(t *testing.T, p *standIn) {
	t.Helper()
	transientRefusals := map[string]string{
		agentCore.name: "Session operation in progress, please retry",
		kagent.name:    "KAGENT_SEND_NOT_ACCEPTED",
	}

	p.locked(func() {
		if want, ok := transientRefusals[p.name]; ok && !slices.Contains(p.refusals, want) {
			t.Errorf("the refusals are %q; want %q among them", p.refusals, want)
		}
		if slices.Contains(p.refusals, "repeated history") {
			t.Errorf("the refusals are %q; want no repeated history", p.refusals)
		}
	})
}

func requireResultOf(t *testing.T, s *harness.Space, name, messageID string) {
	t.Helper()
	want := "result of " + messageID
	if got := s.AwaitPhase(name, v1alpha1.PhaseCompleted).Status.Result.Preview; got != want {
		t.Errorf("the result of %s is %q; want %q", name, got, want)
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
	authority := pki.New(t, "public CA")
	c := &clouds{
		t:           t,
		space:       cluster.Space(t),
		caFile:      filepath.Join(t.TempDir(), "ca.pem"),
		certificate: authority.Issue(t, "127.0.0.1").TLS,
	}

	c.space.GrantTokens()
	writeFile(t, c.caFile, authority.Certificate)
	return c
}

// calledOrigin matches the origins that the operator calls. Scopes and audiences only look like URLs.
var calledOrigin = regexp.MustCompile(`((?:cardURL|tokenURL|url): (https?)://)[^/]+`)

// start runs a stand-in, and reads its sample with nothing but the hosts replaced. Each host gets its own port.
func (c *clouds) start(platform platform) *standIn {
	c.t.Helper()
	p := &standIn{platform: platform, space: c.space, accessToken: rand.Text(), seen: map[string]bool{}}

	sample := readRepositoryFile(c.t, "config/samples/platforms/"+p.name+".yaml")
	sample = calledOrigin.ReplaceAllStringFunc(sample, func(origin string) string {
		match := calledOrigin.FindStringSubmatch(origin)
		beforeHost := match[1]
		scheme := match[2]
		return beforeHost + c.serve(scheme, p)
	})

	for document := range strings.SplitSeq(sample, "\n---\n") {
		object := &unstructured.Unstructured{}
		if err := yaml.Unmarshal([]byte(document), object); err != nil {
			c.t.Fatal(err)
		}
		object.SetNamespace(c.space.Namespace)
		p.sample = append(p.sample, object)
	}
	return p
}

// serve runs a server until the test ends, and returns its address.
func (c *clouds) serve(scheme string, handler http.Handler) string {
	server := httptest.NewUnstartedServer(handler)
	if scheme == "https" {
		server.TLS = &tls.Config{Certificates: []tls.Certificate{c.certificate}}
		server.StartTLS()
	} else {
		server.Start()
	}

	c.t.Cleanup(func() {
		server.CloseClientConnections() // ends a held response
		server.Close()
	})
	return server.Listener.Addr().String()
}

// create refuses unknown fields, as kubectl does.
func (c *clouds) create(objects ...*unstructured.Unstructured) {
	c.t.Helper()
	for _, object := range objects {
		err := c.space.Client.Create(c.t.Context(), object, client.FieldValidation("Strict"))
		if client.IgnoreAlreadyExists(err) != nil {
			c.t.Fatal(err)
		}
	}
}

// locked calls f while the stand-in handles no request.
func (p *standIn) locked(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
}

// await waits until check, which is called with the lock held, is true.
func (p *standIn) await(t *testing.T, what string, check func() bool) {
	t.Helper()
	harness.Eventually(t, harness.Patience, what+" at "+p.name, func(context.Context) (bool, string) {
		p.mu.Lock()
		defer p.mu.Unlock()
		return check(), fmt.Sprintf("arrivals %q, refusals %q", p.arrivals, p.refusals)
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

// requireLedger checks the number of tasks, and that each message arrived once. A message is given by its id without
// the platform's name. It returns the ids of the tasks.
func (p *standIn) requireLedger(t *testing.T, wantTasks int, wantMessages ...string) (taskIDs []string) {
	t.Helper()
	p.mu.Lock()
	defer p.mu.Unlock()

	var wantArrivals []string
	for _, message := range wantMessages {
		wantArrivals = append(wantArrivals, message+"-"+p.name)
	}
	if !slices.Equal(p.arrivals, wantArrivals) {
		t.Fatalf("the agent got the messages %q; want %q", p.arrivals, wantArrivals)
	}

	for _, task := range p.tasks {
		taskIDs = append(taskIDs, string(task.ID))
	}
	if len(taskIDs) != wantTasks {
		t.Fatalf("the agent has the tasks %q; want %d", taskIDs, wantTasks)
	}
	return taskIDs
}
