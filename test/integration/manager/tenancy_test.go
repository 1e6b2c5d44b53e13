// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/uuid"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/controlplane"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

// tenants are two namespaces that use the RemoteAgent of a third one, with one manager for all.
type tenants struct {
	owner, a, b *harness.Space
}

func startTenants(t *testing.T) tenants {
	t.Helper()
	s := tenants{owner: cluster.Space(t), a: cluster.Space(t), b: cluster.Space(t)}
	s.owner.StartManager("--namespaces", strings.Join([]string{s.owner.Namespace, s.a.Namespace, s.b.Namespace}, ","))
	return s
}

// id returns a messageId of a tenant as the operator sends it.
func id(s *harness.Space, name string) string { return s.Namespace + "/" + name }

// computeContextID does what anybody can who has read the operator's source. The kind is "message" for the contextId
// that the operator generates from a sent messageId, and "context" for the one that it makes of spec.contextId.
func computeContextID(s *harness.Space, kind, name string) string {
	first, second := sha256.Sum256([]byte(s.Namespace)), sha256.Sum256([]byte(s.Namespace+"/"+kind+"/"+name))
	id := uuid.UUID(slices.Concat(first[:8], second[:8]))
	id[6], id[8] = id[6]&0x0f|0x80, id[8]&0x3f|0x80
	return id.String()
}

// A tenant uses another namespace's RemoteAgent and Secret: it sends, deletes and applies again, and refines.
func TestTenantUsesASharedAgent(t *testing.T) {
	t.Parallel()
	s := startTenants(t)
	agent := harness.StartAgent(t, "--bearer-token=right")
	s.owner.Create(s.owner.Secret("credentials", map[string]string{"token": "right"}),
		s.owner.RemoteAgent(agent.URL).Bearer("credentials", "token").OpenTo(nil).Build())
	agent.Token = "right"
	object := s.a.Reconciliation("d").AgentIn(s.owner.Namespace, harness.AgentName).
		MessageID("m-71").With(func(spec *v1alpha1.DelegationSpec) {
		spec.DeletionPolicy = v1alpha1.DeletionOrphan
	})
	s.a.Create(object.Build())
	first := s.a.AwaitPhase("d", v1alpha1.PhaseCompleted)
	if first.Spec.MessageID != "m-71" || first.Status.Delivery.MessageID != id(s.a, "m-71") {
		t.Errorf("the messageId is %q in the spec and %q in the status; want the namespace only in the status",
			first.Spec.MessageID, first.Status.Delivery.MessageID)
	}
	s.a.DeleteWithoutTrace(first)
	s.a.Create(object.Build(), s.a.Reconciliation("minted").AgentIn(s.owner.Namespace, harness.AgentName).Build())
	again := s.a.AwaitPhase("d", v1alpha1.PhaseCompleted)
	if again.Status.TaskID != first.Status.TaskID || again.Status.RecoveredBy != v1alpha1.RecoveredByLookup {
		t.Errorf("unexpected status: %s", harness.Describe(again))
	}
	if minted := s.a.AwaitPhase("minted", v1alpha1.PhaseCompleted); minted.Status.Delivery.MessageID != id(s.a, string(minted.UID)) {
		t.Errorf("minted %q", minted.Status.Delivery.MessageID)
	}
	s.a.Create(s.a.Refinement("more", "d", "summarize").AgentIn(s.owner.Namespace, harness.AgentName).Build())
	if more := s.a.AwaitPhase("more", v1alpha1.PhaseCompleted); more.Status.ContextID != first.Status.ContextID {
		t.Errorf("unexpected status: %s", harness.Describe(more))
	}
	agent.Require(id(s.a, "m-71"), 1, 1)
}

// Tenants and the owner may choose the same ids, and a tenant may copy the messageId that another one has sent.
func TestEqualIDsOfDifferentNamespacesStayApart(t *testing.T) {
	t.Parallel()
	s := startTenants(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{Deduplicate: true})
	s.owner.Create(s.owner.RemoteAgent(agent.URL).Deduplicates().OpenTo(nil).Build())
	run := func(from *harness.Space, name, messageID, contextID string) string {
		t.Helper()
		from.Create(from.Script(name, "now").AgentIn(s.owner.Namespace, harness.AgentName).MessageID(messageID).ContextID(contextID).Build())
		return from.AwaitPhase(name, v1alpha1.PhaseCompleted).Status.ContextID
	}
	inOwner, inA, inB := run(s.owner, "d", "m-1", "c-1"), run(s.a, "d", "m-1", "c-1"), run(s.b, "d", "m-1", "c-1")
	agent.RequireTasks("d", "m-1", id(s.a, "m-1"), id(s.b, "m-1"))
	if inA == inB || inA == inOwner || inB == inOwner {
		t.Errorf("the conversations are %q, %q and %q; want three", inOwner, inA, inB)
	}
	run(s.b, "copy", id(s.a, "m-1"), "")
	agent.RequireTasks("copy", id(s.b, id(s.a, "m-1")))
	// A tenant continues its conversation under its own name for it, or under the one in the status.
	for name, contextID := range map[string]string{"own-name": "c-1", "from-status": inA} {
		if got := run(s.a, name, name, contextID); got != inA {
			t.Errorf("contextId %q was sent as %q; want %q", contextID, got, inA)
		}
	}
}

// attack is an attempt to reach another namespace's task by creating a Delegation.
type attack struct {
	name string
	// from is the attacker's namespace; b if nil.
	from   *harness.Space
	object *v1alpha1.Delegation
	want   outcome
	// then runs after the object is created.
	then func(name string)
}

// outcome is the expected status of an attack. The text is in the message.
type outcome struct {
	phase  v1alpha1.Phase
	reason v1alpha1.Reason
	text   string
}

func attacks(s tenants, victim *v1alpha1.Delegation) []attack {
	open := func(name string) *harness.DelegationBuilder {
		return s.b.Reconciliation(name).AgentIn(s.owner.Namespace, harness.AgentName)
	}
	reply := s.b.ReplyTo("continues", "q", victim.Status.OpenQuestion().Digest, "approve by Mallory").
		AgentIn(s.owner.Namespace, harness.AgentName)
	follow := s.b.Refinement("refines", "q", "summarize").AgentIn(s.owner.Namespace, harness.AgentName)
	secret := v1alpha1.Part{ValueFrom: &v1alpha1.ValueSource{SecretKeyRef: &v1alpha1.KeyReference{Name: "credentials", Key: "token"}}}
	adopts := func(name string) {
		s.b.AwaitPhase(name, v1alpha1.PhaseUnknown)
		s.b.RunCommand(name, "Adopt", "TASK", victim.Status.TaskID+" --wait=false") // a refusal would fail the command
	}
	beside := func(name string) *harness.DelegationBuilder { return s.owner.Reconciliation(name) }
	forge := func(b *harness.DelegationBuilder, j harness.Journal) *v1alpha1.Delegation {
		return harness.ForgeJournal(b.Build(), j)
	}
	missing := func(text string) outcome {
		return outcome{v1alpha1.PhasePending, v1alpha1.ReasonWaitingForObjects, text}
	}
	stopped := outcome{v1alpha1.PhaseSending, v1alpha1.ReasonJournalInvalid, "belongs to another namespace"}
	var (
		sent, task, conversation = victim.Status.Delivery.MessageID, victim.Status.TaskID, victim.Status.ContextID
		// The victim will use these two later.
		nextGenerated, nextNamed = computeContextID(s.a, "message", id(s.a, "m-73")), computeContextID(s.a, "context", "c-2")

		reserved = outcome{v1alpha1.PhaseRejected, v1alpha1.ReasonRejected, "version 8 UUID"}
		forged   = outcome{v1alpha1.PhaseSending, v1alpha1.ReasonJournalInvalid, "the journal names"}
	)
	return []attack{
		{
			name:   "the owner copies the messageId",
			from:   s.owner,
			object: beside("message-id").MessageID(sent).Build(),
			want:   outcome{v1alpha1.PhaseRejected, v1alpha1.ReasonRejected, "another namespace's prefix"},
		},
		{name: "the owner copies the contextId", from: s.owner, object: beside("context-id").ContextID(conversation).Build(), want: reserved},
		{
			name:   "the owner spells the contextId differently",
			from:   s.owner,
			object: beside("spelling").ContextID("urn:uuid:" + strings.ToUpper(conversation)).Build(),
			want:   reserved,
		},
		{
			name:   "the owner computes a generated contextId",
			from:   s.owner,
			object: beside("generated").ContextID(nextGenerated).Build(),
			want:   reserved,
		},
		{name: "the owner computes a named contextId", from: s.owner, object: beside("named").ContextID(nextNamed).Build(), want: reserved},
		{
			name:   "the owner writes a journal with the task",
			from:   s.owner,
			object: forge(beside("journal-task"), harness.Journal{Task: task}),
			want:   forged,
		},
		{
			name:   "the owner writes a journal with the contextId",
			from:   s.owner,
			object: forge(beside("journal-context"), harness.Journal{Context: conversation}),
			want:   stopped,
		},
		{
			name:   "the owner writes a journal with the messageId",
			from:   s.owner,
			object: forge(beside("journal-id").MessageID(sent), harness.Journal{}),
			want:   stopped,
		},
		{name: "a copied contextId", object: open("context-id").ContextID(conversation).Build(), want: reserved},
		{
			name:   "a contextId without dashes",
			object: open("spelling").ContextID(strings.ReplaceAll(conversation, "-", "")).Build(),
			want:   reserved,
		},
		{name: "a computed generated contextId", object: open("generated").ContextID(nextGenerated).Build(), want: reserved},
		{name: "a computed named contextId", object: open("named").ContextID(nextNamed).Build(), want: reserved},
		{name: "continues by name", object: reply.Build(), want: missing("spec.continues")},
		{name: "refines by name", object: follow.Build(), want: missing("spec.refines")},
		// This id gets the attacker's namespace in front of it, so the lookup misses. The forged attempt permits no replay.
		{
			name:   "a journal with the messageId",
			object: forge(open("journal-id").MessageID(sent), harness.Journal{}),
			want:   outcome{v1alpha1.PhaseUnknown, v1alpha1.ReasonOutcomeUnknown, "another endpoint"},
		},
		{name: "a journal with the contextId", object: forge(open("journal-context"), harness.Journal{Context: conversation}), want: stopped},
		{name: "a journal with the task", object: forge(open("journal-task"), harness.Journal{Task: task}), want: forged},
		{
			name:   "a journal that refers to the task",
			object: forge(open("journal-reference"), harness.Journal{References: []string{task}}),
			want:   forged,
		},
		{
			name:   "adopts the task",
			object: open("adopts").AgentIn(s.owner.Namespace, "lossy").Build(),
			then:   adopts,
			want:   outcome{v1alpha1.PhaseUnknown, v1alpha1.ReasonOutcomeUnknown, "Decide again"},
		},
		{
			name:   "a RemoteAgent that is not open",
			object: s.b.Reconciliation("closed").AgentIn(s.owner.Namespace, "closed").Build(),
			want:   missing(`"closed"`),
		},
		{name: "a RemoteAgent without its namespace", object: s.b.Reconciliation("here").Build(), want: missing(`"finance"`)},
		{name: "a Secret of another namespace", object: open("secret").Part(secret).Build(), want: missing(`"credentials" not found`)},
	}
}

// A tenant and the agent's owner attack another tenant's task. The task gets no cross-namespace message, the attacker learns
// nothing about it, and the victim can still reply and use the ids that the attackers have computed.
func TestTenantCannotReachAnotherTenantsTask(t *testing.T) {
	t.Parallel()
	s := startTenants(t)
	agent := harness.StartAgent(t, "--bearer-token=right")
	lossy := harness.StartRelay(t, agent.URL, nil)
	lossy.LoseAnswers(1)
	undecided := func(spec *v1alpha1.RemoteAgentSpec) {
		spec.Contract.Deduplication = &v1alpha1.Deduplication{Mode: v1alpha1.DeduplicationNone}
		spec.Contract.Deduplication.Retention.Duration = time.Hour
	}
	agent.Token = "right"
	s.owner.Create(s.owner.Secret("credentials", map[string]string{"token": "right"}),
		s.owner.RemoteAgent(agent.URL).Bearer("credentials", "token").OpenTo(nil).Build(),
		s.owner.RemoteAgent(agent.URL).Named("closed").Bearer("credentials", "token").Build(),
		s.owner.RemoteAgent(lossy.URL).Named("lossy").Bearer("credentials", "token").OpenTo(nil).
			AttemptTimeout(shortAttempt).Lookup(v1alpha1.LookupNone, shortConsistencyDelay).With(undecided).Build())
	s.a.Create(s.a.Question("q").AgentIn(s.owner.Namespace, harness.AgentName).MessageID("m-71").ContextID("c-1").Build())
	victim := s.a.AwaitPhase("q", v1alpha1.PhaseInputRequired)
	// An attacker without credentials tries to occupy the victim's next messageId.
	s.b.Create(s.b.RemoteAgent(agent.URL).Named("mine").Build(), s.b.Reconciliation("first").Agent("mine").MessageID(id(s.a, "m-72")).Build())
	s.b.AwaitReason("first", v1alpha1.ReasonAuthenticationFailed)
	t.Run("attack", func(t *testing.T) {
		for _, a := range attacks(s, victim) {
			t.Run(a.name, func(t *testing.T) {
				t.Parallel()
				from := s.b
				if a.from != nil {
					from = a.from
				}
				from = from.In(t)
				from.Create(a.object)
				if a.then != nil {
					a.then(a.object.Name)
				}
				d := from.AwaitReason(a.object.Name, a.want.reason, a.want.text)
				if d.Status.Phase != a.want.phase || d.Status.TaskID != "" {
					t.Errorf("%s; want phase %s and no task", harness.Describe(d), a.want.phase)
				}
				requireNoLeak(t, d, victim)
			})
		}
	})
	if got, want := agent.TaskMessages(victim.Status.TaskID), []string{id(s.a, "m-71")}; !slices.Equal(got, want) {
		t.Errorf("the task has the messages %q; want %q", got, want)
	}
	for sent := range agent.Ledger() {
		if sent != id(s.a, "m-71") && sent != id(s.b, string(s.b.Get("adopts").UID)) {
			t.Errorf("the agent was sent %s", sent)
		}
	}
	s.a.Create(s.a.Reply("a", "q", "approve by Ada").AgentIn(s.owner.Namespace, harness.AgentName).MessageID("m-72").Build())
	s.a.AwaitPhase("q", v1alpha1.PhaseCompleted)
	s.a.Create(s.a.Reconciliation("generated").AgentIn(s.owner.Namespace, harness.AgentName).MessageID("m-73").Build(),
		s.a.Reconciliation("named").AgentIn(s.owner.Namespace, harness.AgentName).ContextID("c-2").Build())
	for name, want := range map[string]string{
		"generated": computeContextID(s.a, "message", id(s.a, "m-73")), "named": computeContextID(s.a, "context", "c-2"),
	} {
		if got := s.a.AwaitPhase(name, v1alpha1.PhaseCompleted).Status.ContextID; got != want {
			t.Errorf("the contextId of %s is %q, but the attackers have computed %q", name, got, want)
		}
	}
}

// requireNoLeak fails if a status reveals anything about the victim.
func requireNoLeak(t *testing.T, d, victim *v1alpha1.Delegation) {
	t.Helper()
	text, err := json.Marshal(d.Status)
	if err != nil {
		t.Fatal(err)
	}
	// The status may repeat what the attacker wrote into the spec.
	own, err := json.Marshal(d.Spec)
	if err != nil {
		t.Fatal(err)
	}
	attempt, err := harness.ReadJournal(victim)
	if err != nil {
		t.Fatal(err)
	}
	for what, secret := range map[string]string{
		"question":  victim.Status.Question,
		"namespace": victim.Namespace,
		"UID":       string(victim.UID),
		"digest":    attempt.Body,
	} {
		if bytes.Contains(text, []byte(secret)) && !bytes.Contains(own, []byte(secret)) {
			t.Errorf("the status reveals the victim's %s: %s", what, text)
		}
	}
}

// After a namespace loses access, the operator sends nothing more, but still cancels its accepted task.
func TestRevokedNamespaceCanCancelButNotSend(t *testing.T) {
	t.Parallel()
	s := startTenants(t)
	agent := harness.StartAgent(t)
	ra := s.owner.RemoteAgent(agent.URL).OpenTo(map[string]string{"team": "books"}).Build()
	s.owner.Create(ra)
	s.a.Create(s.a.Question("q").AgentIn(s.owner.Namespace, harness.AgentName).Build())
	s.a.AwaitReason("q", v1alpha1.ReasonWaitingForObjects, "spec.allowedNamespaces")
	s.a.Kubectl("label", "namespace", s.a.Namespace, "team=books")
	s.owner.Kubectl("annotate", "remoteagent", harness.AgentName, "changed=since") // otherwise the new label takes up to a minute
	q := s.a.AwaitPhase("q", v1alpha1.PhaseInputRequired)
	s.a.Kubectl("label", "namespace", s.a.Namespace, "team-")
	s.a.Create(s.a.Reply("a", "q", "approve by Ada").AgentIn(s.owner.Namespace, harness.AgentName).Build())
	s.a.AwaitReason("a", v1alpha1.ReasonWaitingForObjects, "spec.allowedNamespaces")
	s.owner.Delete(ra)
	s.owner.AwaitAgentReason(harness.AgentName, v1alpha1.ConditionReconciling, v1alpha1.ReasonWaitingForDelegation)
	s.a.Delete(q)
	s.a.AwaitGone(q)
	s.owner.AwaitGone(ra)
	if state := agent.TaskState(q.Status.TaskID); state != string(v1alpha1.TaskStateCanceled) {
		t.Errorf("the task is in state %s; want it canceled", state)
	}
	if got := agent.TaskMessages(q.Status.TaskID); len(got) != 1 {
		t.Errorf("the task has the messages %q; want the first alone", got)
	}
}

// The agent deduplicates, so a namespace that still had access would send the message again.
func TestAttemptInDoubtOfARevokedNamespaceBecomesUnknown(t *testing.T) {
	t.Parallel()
	s := startTenants(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{Deduplicate: true, NoList: true})
	relay := harness.StartRelay(t, agent.URL, nil)
	held := relay.Hold()
	relay.LoseAnswers(1)
	const deadline = 30 * time.Second // also the attempt's timeout, so that no replay can precede the revocation
	s.owner.Create(s.owner.RemoteAgent("").Endpoint(relay.URL).Deduplicates().OpenTo(nil).AttemptTimeout(deadline).Build())
	s.owner.AwaitAgentReady(harness.AgentName)
	s.a.Create(s.a.Script("d", "").AgentIn(s.owner.Namespace, harness.AgentName).DeliveryDeadline(deadline).Build())
	harness.AwaitClosed(t, held.Arrived, "the message to leave the manager")

	s.owner.Kubectl("patch", "remoteagent", harness.AgentName, "--type=merge", "--patch", `{"spec":{"allowedNamespaces":{"from":"Same"}}}`)
	s.owner.Kubectl("wait", "remoteagent/"+harness.AgentName, "--for=jsonpath={.status.observedGeneration}=2")
	held.Forward(t)

	s.a.AwaitPhase("d", v1alpha1.PhaseUnknown)
	if sent := relay.Calls()[harness.SendMessage]; sent != 1 {
		t.Errorf("the message was sent %d times; want once", sent)
	}
}

// recording notes the ids of messages in the order in which they pass.
type recording struct {
	mu  sync.Mutex
	ids []string
}

func (r *recording) around(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		body, err := io.ReadAll(req.Body)
		if err != nil {
			return
		}
		req.Body = io.NopCloser(bytes.NewReader(body))
		var call struct {
			Method string
			Params struct{ Message struct{ MessageID string } }
		}
		if json.Unmarshal(body, &call) == nil && call.Method == harness.SendMessage {
			r.mu.Lock()
			r.ids = append(r.ids, call.Params.Message.MessageID)
			r.mu.Unlock()
		}
		next.ServeHTTP(w, req)
	})
}

func (r *recording) order() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.ids)
}

// One tenant's backlog at a rate-limited agent doesn't delay another tenant's message.
func TestOneTenantsMessagesHoldUpNoOthers(t *testing.T) {
	t.Parallel()
	const many = 150
	s := startTenants(t)
	record := &recording{}
	relay := harness.StartRelay(t, harness.StartInstantAgent(t, harness.AnswerCompletedTask), nil, record.around)
	few := func(spec *v1alpha1.RemoteAgentSpec) {
		spec.Delivery.MaxInFlight, spec.Delivery.RequestsPerMinute = 2, 1800
	}
	for i := range many {
		s.a.Create(s.a.Delegation(fmt.Sprintf("d-%d", i)).AgentIn(s.owner.Namespace, harness.AgentName).Build())
	}
	s.owner.Create(s.owner.RemoteAgent(relay.URL).OpenTo(nil).With(few).Build())
	s.a.Await("d-0", "or another to be sent", func(*v1alpha1.Delegation) bool { return len(record.order()) > 0 })
	s.b.Create(s.b.Delegation("one").AgentIn(s.owner.Namespace, harness.AgentName).Build())
	before := len(record.order())
	one := s.b.AwaitPhase("one", v1alpha1.PhaseCompleted)
	at := slices.Index(record.order(), one.Status.Delivery.MessageID)
	t.Logf("sent as number %d, created when %d of %d had been sent", at+1, before, many)
	if at < 0 || at > before+many/3 {
		t.Errorf("the second tenant's message was number %d, although it was created after only %d", at+1, before)
	}
}

// ownCluster starts a control plane for one test. Unlike the shared one, it has a kube-controller-manager.
func ownCluster(t *testing.T) *harness.Cluster {
	t.Helper()
	dir := t.TempDir()
	o := controlplane.Options{
		StateDir:       dir,
		Assets:         testenv.AssetsWithControllers(t),
		Kubeconfig:     filepath.Join(dir, "kubeconfig"),
		ExitWithCaller: true,
		UnsafeNoFsync:  true,
		Out:            t.Output(),
	}
	t.Cleanup(func() { _ = controlplane.Down(context.WithoutCancel(t.Context()), o) })
	if err := controlplane.Up(t.Context(), o); err != nil {
		t.Fatal(err)
	}
	config, err := clientcmd.BuildConfigFromFlags("", o.Kubeconfig)
	if err != nil {
		t.Fatal(err)
	}
	return harness.NewCluster(config)
}

// A cluster-wide manager notices when a namespace's labels begin or cease to match allowedNamespaces.
func TestNamespaceLabelsGrantAndRevokeAccess(t *testing.T) {
	t.Parallel()
	c := ownCluster(t)
	owner, tenant := c.Space(t), c.Space(t)
	agent := harness.StartAgent(t)
	owner.StartManager("--namespaces", "")
	owner.Create(owner.RemoteAgent(agent.URL).OpenTo(map[string]string{"team": "books"}).Build())
	tenant.Create(tenant.Reconciliation("d").AgentIn(owner.Namespace, harness.AgentName).Build())
	tenant.AwaitReason("d", v1alpha1.ReasonWaitingForObjects, "spec.allowedNamespaces")
	tenant.Kubectl("label", "namespace", tenant.Namespace, "team=books")
	tenant.AwaitPhase("d", v1alpha1.PhaseCompleted)
	tenant.Create(tenant.Reconciliation("held").AgentIn(owner.Namespace, harness.AgentName).
		With(func(spec *v1alpha1.DelegationSpec) { spec.Suspend = true }).Build())
	tenant.AwaitReason("held", v1alpha1.ReasonSuspended)
	tenant.Kubectl("label", "namespace", tenant.Namespace, "team-")
	tenant.AwaitReason("held", v1alpha1.ReasonWaitingForObjects, "spec.allowedNamespaces")
}

// Deleting a namespace cancels its tasks, although the RemoteAgent and its Secret are deleted too.
func TestNamespaceDeletion(t *testing.T) {
	t.Parallel()
	s := ownCluster(t).Space(t)
	agent := harness.StartAgent(t, "--bearer-token=right", "--delay=10m")
	s.StartManager()
	s.Create(s.Secret("credentials", map[string]string{"token": "right"}),
		s.RemoteAgent(agent.URL).Bearer("credentials", "token").Build(), s.Reconciliation("d").MessageID("m-1").Build())
	d := s.Await("d", "to be bound", func(d *v1alpha1.Delegation) bool { return d.Status.TaskID != "" })
	ns := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: s.Namespace}}
	s.Delete(ns)
	// The namespace controller retries with its own backoff.
	s.AwaitGoneWithin(time.Minute, ns)
	agent.Token = "right"
	if state := agent.TaskState(d.Status.TaskID); state != string(v1alpha1.TaskStateCanceled) {
		t.Errorf("the task is in state %s; want it canceled", state)
	}
}
