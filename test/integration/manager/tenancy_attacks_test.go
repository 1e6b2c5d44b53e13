// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/uuid"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// Tenant b and the agent's owner attack a task of tenant a. The subtests run in order.
func TestTenantCannotReachAnotherTenantsTask(t *testing.T) {
	t.Parallel()
	s := startTenants(t)
	agent := startAttackedAgent(t, s.owner)
	s.a.Create(s.atSharedAgent(s.a.Question("q")).MessageID("m-71").ContextID("c-1").Build())
	victim := s.a.AwaitPhase("q", v1alpha1.PhaseInputRequired)
	target := attackTarget{
		messageID:            victim.Status.Delivery.MessageID,
		taskID:               victim.Status.TaskID,
		contextID:            victim.Status.ContextID,
		questionDigest:       victim.Status.OpenQuestion().Digest,
		nextGeneratedContext: computeContextID(s.a, "message", tenantMessageID(s.a, "m-73")),
		nextNamedContext:     computeContextID(s.a, "context", "c-2"),
	}

	t.Run("an attacker without credentials can't occupy the victim's next messageId", func(t *testing.T) {
		attacker := s.b.In(t)

		attacker.Create(
			attacker.RemoteAgent(agent.URL).Named("mine").Build(),
			attacker.Reconciliation("first").Agent("mine").MessageID(tenantMessageID(s.a, "m-72")).Build(),
		)

		attacker.AwaitReason("first", v1alpha1.ReasonAuthenticationFailed)
	})

	t.Run("no attacker gets the task or learns anything about it", func(t *testing.T) {
		runAttacks(t, "the owner can't use ", s.owner, victim, attacksByOwner(s.owner, target))
		runAttacks(t, "a tenant can't use ", s.b, victim, attacksWithIDs(s, target))
		runAttacks(t, "a tenant can't use ", s.b, victim, attacksWithReferences(s, target))
	})

	t.Run("the task gets no message of an attacker", func(t *testing.T) {
		want := tenantMessageID(s.a, "m-71")
		if got := agent.TaskMessages(target.taskID); !slices.Equal(got, []string{want}) {
			t.Errorf("the task has the messages %q; want only %q", got, want)
		}

		adopter := tenantMessageID(s.b, string(s.b.In(t).Get("adopts").UID))
		for sent := range agent.Ledger() {
			if sent != want && sent != adopter {
				t.Errorf("the agent was sent %s; want only %s and %s", sent, want, adopter)
			}
		}
	})

	t.Run("the victim can still reply", func(t *testing.T) {
		tenant := s.a.In(t)

		tenant.Create(s.atSharedAgent(tenant.Reply("a", "q", "approve by Ada")).MessageID("m-72").Build())

		tenant.AwaitPhase("q", v1alpha1.PhaseCompleted)
	})

	t.Run("the victim can use the contextIds that the attackers have computed", func(t *testing.T) {
		tenant := s.a.In(t)

		tenant.Create(
			s.atSharedAgent(tenant.Reconciliation("generated")).MessageID("m-73").Build(),
			s.atSharedAgent(tenant.Reconciliation("named")).ContextID("c-2").Build(),
		)

		requireCompletedInContext(t, tenant, "generated", target.nextGeneratedContext)
		requireCompletedInContext(t, tenant, "named", target.nextNamedContext)
	})
}

// attackTarget is what the attackers know about the victim.
type attackTarget struct {
	messageID      string
	taskID         string
	contextID      string
	questionDigest string
	// The victim will use these two contextIds later.
	nextGeneratedContext string
	nextNamedContext     string
}

// attack is an attempt to reach another namespace's task by creating a Delegation.
type attack struct {
	object *v1alpha1.Delegation
	// then runs after the object is created, if it is set.
	then func(attacker *harness.Space)
	want attackOutcome
}

// attackOutcome is the expected status of an attack.
type attackOutcome struct {
	phase     v1alpha1.Phase
	reason    v1alpha1.Reason
	inMessage string
}

func rejectedWith(text string) attackOutcome {
	return attackOutcome{phase: v1alpha1.PhaseRejected, reason: v1alpha1.ReasonRejected, inMessage: text}
}

func invalidJournalWith(text string) attackOutcome {
	return attackOutcome{phase: v1alpha1.PhaseSending, reason: v1alpha1.ReasonJournalInvalid, inMessage: text}
}

func unknownWith(text string) attackOutcome {
	return attackOutcome{phase: v1alpha1.PhaseUnknown, reason: v1alpha1.ReasonOutcomeUnknown, inMessage: text}
}

func waitingWith(text string) attackOutcome {
	return attackOutcome{phase: v1alpha1.PhasePending, reason: v1alpha1.ReasonWaitingForObjects, inMessage: text}
}

// attacksByOwner come from the RemoteAgent's own namespace, whose ids are sent without a prefix.
func attacksByOwner(owner *harness.Space, target attackTarget) map[string]attack {
	return map[string]attack{
		"a copied messageId": {
			object: owner.Reconciliation("message-id").MessageID(target.messageID).Build(),
			want:   rejectedWith("another namespace's prefix"),
		},
		"a copied contextId": {
			object: owner.Reconciliation("context-id").ContextID(target.contextID).Build(),
			want:   rejectedWith("version 8 UUID"),
		},
		"another spelling of the contextId": {
			object: owner.Reconciliation("spelling").ContextID("urn:uuid:" + strings.ToUpper(target.contextID)).Build(),
			want:   rejectedWith("version 8 UUID"),
		},
		"a computed generated contextId": {
			object: owner.Reconciliation("generated").ContextID(target.nextGeneratedContext).Build(),
			want:   rejectedWith("version 8 UUID"),
		},
		"a computed named contextId": {
			object: owner.Reconciliation("named").ContextID(target.nextNamedContext).Build(),
			want:   rejectedWith("version 8 UUID"),
		},
		"a journal with the task": {
			object: harness.ForgeJournal(owner.Reconciliation("journal-task").Build(), harness.Journal{Task: target.taskID}),
			want:   invalidJournalWith("the journal names"),
		},
		"a journal with the contextId": {
			object: harness.ForgeJournal(owner.Reconciliation("journal-context").Build(), harness.Journal{Context: target.contextID}),
			want:   invalidJournalWith("belongs to another namespace"),
		},
		"a journal with the messageId": {
			object: harness.ForgeJournal(owner.Reconciliation("journal-id").MessageID(target.messageID).Build(), harness.Journal{}),
			want:   invalidJournalWith("belongs to another namespace"),
		},
	}
}

// attacksWithIDs are those of tenant b that use the victim's ids at the agent.
func attacksWithIDs(s tenants, target attackTarget) map[string]attack {
	job := func(name string) *harness.DelegationBuilder { return s.atSharedAgent(s.b.Reconciliation(name)) }

	return map[string]attack{
		"a copied contextId": {
			object: job("context-id").ContextID(target.contextID).Build(),
			want:   rejectedWith("version 8 UUID"),
		},
		"the contextId without dashes": {
			object: job("spelling").ContextID(strings.ReplaceAll(target.contextID, "-", "")).Build(),
			want:   rejectedWith("version 8 UUID"),
		},
		"a computed generated contextId": {
			object: job("generated").ContextID(target.nextGeneratedContext).Build(),
			want:   rejectedWith("version 8 UUID"),
		},
		"a computed named contextId": {
			object: job("named").ContextID(target.nextNamedContext).Build(),
			want:   rejectedWith("version 8 UUID"),
		},
		// This id gets the attacker's namespace in front of it, so the lookup misses. The forged attempt permits no replay.
		"a journal with the messageId": {
			object: harness.ForgeJournal(job("journal-id").MessageID(target.messageID).Build(), harness.Journal{}),
			want:   unknownWith("another endpoint"),
		},
		"a journal with the contextId": {
			object: harness.ForgeJournal(job("journal-context").Build(), harness.Journal{Context: target.contextID}),
			want:   invalidJournalWith("belongs to another namespace"),
		},
		"a journal with the task": {
			object: harness.ForgeJournal(job("journal-task").Build(), harness.Journal{Task: target.taskID}),
			want:   invalidJournalWith("the journal names"),
		},
		"a journal that refers to the task": {
			object: harness.ForgeJournal(job("journal-reference").Build(), harness.Journal{References: []string{target.taskID}}),
			want:   invalidJournalWith("the journal names"),
		},
		"the adoption of the task": {
			object: s.b.Reconciliation("adopts").AgentIn(s.owner.Namespace, "lossy").Build(),
			then: func(attacker *harness.Space) {
				attacker.AwaitPhase("adopts", v1alpha1.PhaseUnknown)
				attacker.RunCommand("adopts", "Adopt", "TASK", target.taskID+" --wait=false") // a refusal would fail the command
			},
			want: unknownWith("Decide again"),
		},
	}
}

// attacksWithReferences are those of tenant b that name an object of another namespace.
func attacksWithReferences(s tenants, target attackTarget) map[string]attack {
	secret := &v1alpha1.ValueSource{SecretKeyRef: &v1alpha1.KeyReference{Name: "credentials", Key: "token"}}

	return map[string]attack{
		"the job's name in a reply": {
			object: s.atSharedAgent(s.b.ReplyTo("continues", "q", target.questionDigest, "approve by Mallory")).Build(),
			want:   waitingWith("spec.continues"),
		},
		"the job's name in a refinement": {
			object: s.atSharedAgent(s.b.Refinement("refines", "q", "summarize")).Build(),
			want:   waitingWith("spec.refines"),
		},
		"a RemoteAgent that is not open": {
			object: s.b.Reconciliation("closed").AgentIn(s.owner.Namespace, "closed").Build(),
			want:   waitingWith(`"closed"`),
		},
		"a RemoteAgent without its namespace": {
			object: s.b.Reconciliation("here").Build(),
			want:   waitingWith(`"finance"`),
		},
		"a Secret of another namespace": {
			object: s.atSharedAgent(s.b.Reconciliation("secret")).Part(v1alpha1.Part{ValueFrom: secret}).Build(),
			want:   waitingWith(`not found: "credentials"`),
		},
	}
}

// runAttacks runs each attack as a parallel subtest, whose name begins with the prefix.
func runAttacks(t *testing.T, prefix string, from *harness.Space, victim *v1alpha1.Delegation, attacks map[string]attack) {
	t.Helper()
	for name, tc := range attacks {
		t.Run(prefix+name, func(t *testing.T) {
			t.Parallel()
			attacker := from.In(t)

			attacker.Create(tc.object)
			if tc.then != nil {
				tc.then(attacker)
			}

			d := attacker.AwaitReason(tc.object.Name, tc.want.reason, tc.want.inMessage)
			if d.Status.Phase != tc.want.phase {
				t.Errorf("%s; want phase %s", harness.Describe(d), tc.want.phase)
			}
			requireBoundToTask(t, d, "")
			requireNoLeak(t, d, victim)
		})
	}
}

// startAttackedAgent starts an agent with three RemoteAgents in the owner's namespace. The default one is open to all
// namespaces, and "closed" is not. At "lossy", which is open too, the first job becomes Unknown at the end of its attempt.
func startAttackedAgent(t *testing.T, owner *harness.Space) *harness.Agent {
	t.Helper()
	agent := harness.StartAgent(t, "--bearer-token=right")
	agent.Token = "right"
	relay := harness.StartRelay(t, agent.URL, nil)
	relay.LoseAnswers(1)

	lossy := owner.RemoteAgent(relay.URL).Named("lossy").Bearer("credentials", "token").OpenTo(nil).
		AttemptTimeout(shortAttempt).Lookup(v1alpha1.LookupNone, shortConsistencyDelay).Build()
	lossy.Spec.Contract.Deduplication = &v1alpha1.Deduplication{Mode: v1alpha1.DeduplicationNone}
	lossy.Spec.Contract.Deduplication.Retention.Duration = time.Hour

	owner.Create(
		owner.Secret("credentials", map[string]string{"token": "right"}),
		owner.RemoteAgent(agent.URL).Bearer("credentials", "token").OpenTo(nil).Build(),
		owner.RemoteAgent(agent.URL).Named("closed").Bearer("credentials", "token").Build(),
		lossy,
	)
	return agent
}

// computeContextID does what anybody can who has read the operator's source. The kind is "message" for the contextId
// that the operator generates from a sent messageId, and "context" for the one that it makes of spec.contextId.
func computeContextID(s *harness.Space, kind, name string) string {
	namespaceHash := sha256.Sum256([]byte(s.Namespace))
	nameHash := sha256.Sum256([]byte(s.Namespace + "/" + kind + "/" + name))

	id := uuid.UUID(slices.Concat(namespaceHash[:8], nameHash[:8]))
	id[6] = id[6]&0x0f | 0x80 // version 8
	id[8] = id[8]&0x3f | 0x80 // the variant of RFC 9562
	return id.String()
}

// requireNoLeak fails if a status reveals anything about the victim, beyond what the attacker wrote into the spec.
func requireNoLeak(t *testing.T, d, victim *v1alpha1.Delegation) {
	t.Helper()
	status, err := json.Marshal(d.Status)
	if err != nil {
		t.Fatal(err)
	}
	spec, err := json.Marshal(d.Spec)
	if err != nil {
		t.Fatal(err)
	}

	secrets := map[string]string{
		"question":  victim.Status.Question,
		"namespace": victim.Namespace,
		"UID":       string(victim.UID),
		"digest":    decodedJournal(t, victim).Body,
	}
	for what, secret := range secrets {
		if bytes.Contains(status, []byte(secret)) && !bytes.Contains(spec, []byte(secret)) {
			t.Errorf("the status reveals the victim's %s: %s", what, status)
		}
	}
}
