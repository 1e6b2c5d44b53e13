// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package harness

import (
	"encoding/json"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// Inputs for the finance agent.
const (
	// LedgerTable and BankTable match, so the agent reconciles them without a question.
	LedgerTable = "entry_id,date,account,counterparty,reference,description,kind,amount\n" +
		"L-1,2026-09-01,6310 Rent,Landlord,RENT-1,Rent,rent,-100.00\n"
	BankTable = "line_id,date,counterparty,reference,description,amount\n" +
		"B-1,2026-09-01,Landlord,RENT-1,Rent,-100.00\n"
	// UnusualLedger has an adjustment that the agent asks about.
	UnusualLedger = LedgerTable +
		"L-2,2026-09-28,3950 Accruals,,ADJ-1,Manual correction of an accrual,adjustment,-48250.00\n"
)

// AgentName is the default name of the RemoteAgent.
const AgentName = "finance"

// DelegationBuilder builds a Delegation.
type DelegationBuilder struct{ d *v1alpha1.Delegation }

// Delegation begins a Delegation with one text part.
func (s *Space) Delegation(name string) *DelegationBuilder {
	d := &v1alpha1.Delegation{}
	d.SetGroupVersionKind(v1alpha1.GroupVersion.WithKind("Delegation"))
	d.Namespace = s.Namespace
	d.Name = name
	d.Spec.AgentRef.Name = AgentName
	return (&DelegationBuilder{d}).Text("Reconcile September 2026")
}

// Reconciliation begins a Delegation whose message the finance agent can work on.
func (s *Space) Reconciliation(name string) *DelegationBuilder {
	return s.Delegation(name).File("ledger.csv", LedgerTable).File("bank.csv", BankTable)
}

// Question begins a Delegation whose task asks for an approval.
func (s *Space) Question(name string) *DelegationBuilder {
	return s.Delegation(name).File("ledger.csv", UnusualLedger).File("bank.csv", BankTable)
}

// AnyDigest is a well-formed digest that no question has.
const AnyDigest = "0123456789abcdef"

// Reply waits until a job has an open question, and begins a reply to that question.
func (s *Space) Reply(name, job, text string) *DelegationBuilder {
	s.t.Helper()
	isAsking := func(d *v1alpha1.Delegation) bool { return d.Status.OpenQuestion() != nil }
	asking := s.Await(job, "to ask a question", isAsking)
	return s.ReplyTo(name, job, asking.Status.OpenQuestion().Digest, text)
}

// ReplyTo begins a reply to the question with a digest. The job doesn't have to exist.
func (s *Space) ReplyTo(name, job, digest, text string) *DelegationBuilder {
	return s.Message(name, text).With(func(spec *v1alpha1.DelegationSpec) {
		spec.Continues = &v1alpha1.QuestionReference{Name: job, Digest: digest}
	})
}

// Refinement begins a Delegation that follows up a finished one.
func (s *Space) Refinement(name, target, text string) *DelegationBuilder {
	return s.Message(name, text).With(func(spec *v1alpha1.DelegationSpec) {
		spec.Refines = []v1alpha1.DelegationReference{{Name: target}}
	})
}

// Message begins a Delegation whose only part is a text.
func (s *Space) Message(name, text string) *DelegationBuilder {
	b := s.Delegation(name)
	b.d.Spec.Message.Parts = nil
	return b.Text(text)
}

// Agent sets the RemoteAgent.
func (b *DelegationBuilder) Agent(name string) *DelegationBuilder {
	b.d.Spec.AgentRef.Name = name
	return b
}

// AgentIn sets the RemoteAgent and its namespace.
func (b *DelegationBuilder) AgentIn(namespace, name string) *DelegationBuilder {
	b.d.Spec.AgentRef = v1alpha1.AgentReference{Name: name, Namespace: namespace}
	return b
}

// MessageID sets the messageId.
func (b *DelegationBuilder) MessageID(id string) *DelegationBuilder {
	b.d.Spec.MessageID = id
	return b
}

// ContextID sets the contextId.
func (b *DelegationBuilder) ContextID(id string) *DelegationBuilder {
	b.d.Spec.ContextID = id
	return b
}

// Text adds a text part.
func (b *DelegationBuilder) Text(text string) *DelegationBuilder {
	return b.Part(v1alpha1.Part{Text: &text})
}

// File adds a text part with the name of a CSV file.
func (b *DelegationBuilder) File(name, text string) *DelegationBuilder {
	return b.Part(v1alpha1.Part{Text: &text, Filename: name, MediaType: "text/csv"})
}

// Data adds a data part; object is JSON.
func (b *DelegationBuilder) Data(object string) *DelegationBuilder {
	return b.Part(v1alpha1.Part{Data: &apiextensionsv1.JSON{Raw: []byte(object)}})
}

// FileFrom adds a part that takes its content from a ConfigMap's key of the same name.
func (b *DelegationBuilder) FileFrom(configMap, name string) *DelegationBuilder {
	source := &v1alpha1.ValueSource{ConfigMapKeyRef: &v1alpha1.KeyReference{Name: configMap, Key: name}}
	return b.Part(v1alpha1.Part{ValueFrom: source, Filename: name, MediaType: "text/csv"})
}

// Part adds a part.
func (b *DelegationBuilder) Part(p v1alpha1.Part) *DelegationBuilder {
	b.d.Spec.Message.Parts = append(b.d.Spec.Message.Parts, p)
	return b
}

// Retry sets the policy for automatic retries.
func (b *DelegationBuilder) Retry(limit int32, backoff time.Duration) *DelegationBuilder {
	b.d.Spec.Retry = &v1alpha1.RetryPolicy{Limit: limit, Backoff: metav1.Duration{Duration: backoff}}
	return b
}

// ExpectText requires a text in the main result.
func (b *DelegationBuilder) ExpectText(text string) *DelegationBuilder {
	return b.With(func(spec *v1alpha1.DelegationSpec) { spec.Expect = &v1alpha1.Expectation{Text: text} })
}

// Suspended sets spec.suspend.
func (b *DelegationBuilder) Suspended() *DelegationBuilder {
	b.d.Spec.Suspend = true
	return b
}

// DeliveryDeadline sets how long the operator may take to deliver the message.
func (b *DelegationBuilder) DeliveryDeadline(d time.Duration) *DelegationBuilder {
	b.d.Spec.DeliveryDeadline.Duration = d
	return b
}

// ResultOf adds a part that takes the result of a job at a ScriptedAgent.
func (b *DelegationBuilder) ResultOf(job string) *DelegationBuilder {
	artifact := &v1alpha1.ArtifactReference{Delegation: job, Name: ScriptedArtifact}
	return b.Part(v1alpha1.Part{ValueFrom: &v1alpha1.ValueSource{ArtifactRef: artifact}})
}

// With changes the spec.
func (b *DelegationBuilder) With(change func(*v1alpha1.DelegationSpec)) *DelegationBuilder {
	change(&b.d.Spec)
	return b
}

// Build returns the Delegation.
func (b *DelegationBuilder) Build() *v1alpha1.Delegation { return b.d.DeepCopy() }

// RemoteAgentBuilder builds a RemoteAgent.
type RemoteAgentBuilder struct{ ra *v1alpha1.RemoteAgent }

// RemoteAgent begins a RemoteAgent with a card at url. Its tasks are polled often, without streams or pushes.
// It reports all of its work, so that a scripted failure can be retried.
func (s *Space) RemoteAgent(url string) *RemoteAgentBuilder {
	ra := &v1alpha1.RemoteAgent{}
	ra.SetGroupVersionKind(v1alpha1.GroupVersion.WithKind("RemoteAgent"))
	ra.Namespace = s.Namespace
	ra.Name = AgentName
	ra.Spec.CardURL = url
	ra.Spec.Contract.ReportsAllWork = new(true)

	return (&RemoteAgentBuilder{ra}).
		AttemptTimeout(10*time.Second).
		Mode(v1alpha1.UpdatesPoll).
		Poll(200*time.Millisecond, time.Second).
		Lookup(v1alpha1.LookupBestEffort, time.Minute)
}

// Endpoint sets the JSON-RPC endpoint, so that the operator reads no card.
func (b *RemoteAgentBuilder) Endpoint(url string) *RemoteAgentBuilder {
	b.ra.Spec.CardURL = ""
	b.ra.Spec.Interfaces = []v1alpha1.AgentInterface{{URL: url}}
	return b
}

// Mode sets how the operator learns that a task has changed.
func (b *RemoteAgentBuilder) Mode(m v1alpha1.UpdateMode) *RemoteAgentBuilder {
	b.ra.Spec.Updates.Mode = m
	return b
}

// Poll sets the first and the longest interval between polls.
func (b *RemoteAgentBuilder) Poll(first, limit time.Duration) *RemoteAgentBuilder {
	b.ra.Spec.Updates.PollInterval.Duration = first
	b.ra.Spec.Updates.MaxPollInterval.Duration = limit
	return b
}

// AttemptTimeout bounds one attempt.
func (b *RemoteAgentBuilder) AttemptTimeout(d time.Duration) *RemoteAgentBuilder {
	b.ra.Spec.Delivery.AttemptTimeout.Duration = d
	return b
}

// Deduplicates declares deduplication by messageId, whatever the card says.
func (b *RemoteAgentBuilder) Deduplicates() *RemoteAgentBuilder {
	b.ra.Spec.Contract.Deduplication = &v1alpha1.Deduplication{
		Mode:      v1alpha1.DeduplicationMessageID,
		Retention: metav1.Duration{Duration: 72 * time.Hour},
	}
	return b
}

// Lookup says what the agent's list of tasks proves, and when.
func (b *RemoteAgentBuilder) Lookup(mode v1alpha1.LookupMode, consistencyDelay time.Duration) *RemoteAgentBuilder {
	b.ra.Spec.Contract.TaskLookup.Mode = mode
	b.ra.Spec.Contract.TaskLookup.ConsistencyDelay.Duration = consistencyDelay
	return b
}

// Bearer takes a token from a Secret.
func (b *RemoteAgentBuilder) Bearer(secret, key string) *RemoteAgentBuilder {
	b.ra.Spec.Authentication = &v1alpha1.Authentication{Bearer: &v1alpha1.BearerAuthentication{
		SecretRef: v1alpha1.KeyReference{Name: secret, Key: key},
	}}
	return b
}

// ServiceAccountToken takes tokens of a ServiceAccount, for an audience.
func (b *RemoteAgentBuilder) ServiceAccountToken(account, audience string) *RemoteAgentBuilder {
	b.ra.Spec.Authentication = &v1alpha1.Authentication{ServiceAccountToken: &v1alpha1.ServiceAccountTokenAuthentication{
		ServiceAccountName: account,
		Audience:           audience,
		Expiration:         metav1.Duration{Duration: time.Hour},
	}}
	return b
}

// Named sets the name.
func (b *RemoteAgentBuilder) Named(name string) *RemoteAgentBuilder {
	b.ra.Name = name
	return b
}

// OpenTo allows Delegations from namespaces with these labels, or from all namespaces if labels is nil.
func (b *RemoteAgentBuilder) OpenTo(labels map[string]string) *RemoteAgentBuilder {
	b.ra.Spec.AllowedNamespaces = v1alpha1.AllowedNamespaces{From: v1alpha1.NamespacesFromAll}
	if labels != nil {
		b.ra.Spec.AllowedNamespaces = v1alpha1.AllowedNamespaces{
			From:     v1alpha1.NamespacesFromSelector,
			Selector: &metav1.LabelSelector{MatchLabels: labels},
		}
	}
	return b
}

// With changes the spec.
func (b *RemoteAgentBuilder) With(change func(*v1alpha1.RemoteAgentSpec)) *RemoteAgentBuilder {
	change(&b.ra.Spec)
	return b
}

// Build returns the RemoteAgent.
func (b *RemoteAgentBuilder) Build() *v1alpha1.RemoteAgent { return b.ra.DeepCopy() }

// Schedule builds a DelegationSchedule with d as its template.
func (s *Space) Schedule(cron string, d *v1alpha1.Delegation) *v1alpha1.DelegationSchedule {
	schedule := &v1alpha1.DelegationSchedule{ObjectMeta: metav1.ObjectMeta{Namespace: s.Namespace, Name: d.Name}}
	schedule.Spec.Schedule = cron
	schedule.Spec.Template.Spec = *d.Spec.JobSpec.DeepCopy()
	return schedule
}

// OnceSoon returns a yearly cron expression that fires in 15 to 75 seconds, and that time.
func OnceSoon() (cron string, at time.Time) {
	at = time.Now().Add(75 * time.Second).Truncate(time.Minute).UTC()
	return fmt.Sprintf("%d %d %d %d *", at.Minute(), at.Hour(), at.Day(), at.Month()), at
}

// ConfigMap builds a ConfigMap.
func (s *Space) ConfigMap(name string, data map[string]string) *corev1.ConfigMap {
	return &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: s.Namespace, Name: name}, Data: data}
}

// Secret builds a Secret.
func (s *Space) Secret(name string, data map[string]string) *corev1.Secret {
	return &corev1.Secret{ObjectMeta: metav1.ObjectMeta{Namespace: s.Namespace, Name: name}, StringData: data}
}

// Journal is the JSON of the annotation a2a.delegation.dev/journal, with the members that tests read or forge.
type Journal struct {
	Number     int32     `json:"number"`
	Holder     string    `json:"holder"`
	First      time.Time `json:"first"`
	Started    time.Time `json:"started"`
	Deadline   time.Time `json:"deadline"`
	Endpoint   string    `json:"endpoint"`
	Body       string    `json:"body"`
	Context    string    `json:"context,omitempty"`
	Task       string    `json:"task,omitempty"`
	References []string  `json:"references,omitempty"`
}

// ReadJournal reads the latest attempt of d. It is an error if there is none.
func ReadJournal(d *v1alpha1.Delegation) (Journal, error) {
	var j Journal
	if err := json.Unmarshal([]byte(d.Annotations[v1alpha1.JournalAnnotation]), &j); err != nil {
		return Journal{}, fmt.Errorf("journal of %s: %w", d.Name, err)
	}
	return j, nil
}

// ForgeJournal gives d a journal that the operator did not write, of an attempt that ended an hour ago. It takes the
// context, the task and the references from j.
func ForgeJournal(d *v1alpha1.Delegation, j Journal) *v1alpha1.Delegation {
	past := time.Now().Add(-time.Hour).UTC()
	j.Number = 1
	j.Holder = "somebody"
	j.Endpoint = "endpoint"
	j.Body = "sha256:body"
	j.First = past
	j.Started = past
	j.Deadline = past

	text, err := json.Marshal(j)
	if err != nil {
		panic(err) // strings and times always have a JSON form
	}
	d.Annotations = map[string]string{v1alpha1.JournalAnnotation: string(text)}
	return d
}
