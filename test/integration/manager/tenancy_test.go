// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/controlplane"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

// A tenant uses another namespace's RemoteAgent and Secret. The subtests run in order.
func TestTenantUsesASharedAgent(t *testing.T) {
	t.Parallel()
	s := startTenants(t)
	agent := harness.StartAgent(t, "--bearer-token=right")
	agent.Token = "right"
	s.owner.Create(
		s.owner.Secret("credentials", map[string]string{"token": "right"}),
		s.owner.RemoteAgent(agent.URL).Bearer("credentials", "token").OpenTo(nil).Build(),
	)

	job := orphan(s.atSharedAgent(s.a.Reconciliation("d")).MessageID("m-71"))
	s.a.Create(job.Build())
	first := s.a.AwaitPhase("d", v1alpha1.PhaseCompleted)

	t.Run("the messageId gets the tenant's namespace only in the status", func(t *testing.T) {
		if got := first.Spec.MessageID; got != "m-71" {
			t.Errorf("spec.messageId = %q; want m-71", got)
		}
		requireSentMessageID(t, first, tenantMessageID(s.a, "m-71"))
	})

	t.Run("a job that is deleted and applied again finds its task", func(t *testing.T) {
		tenant := s.a.In(t)

		tenant.DeleteWithoutTrace(first)
		tenant.Create(job.Build())

		recreated := tenant.AwaitPhase("d", v1alpha1.PhaseCompleted)
		requireBoundToTask(t, recreated, first.Status.TaskID)
		requireRecoveredBy(t, recreated, v1alpha1.RecoveredByLookup)
	})

	t.Run("a generated messageId gets the tenant's namespace too", func(t *testing.T) {
		tenant := s.a.In(t)

		tenant.Create(s.atSharedAgent(tenant.Reconciliation("generated")).Build())

		d := tenant.AwaitPhase("generated", v1alpha1.PhaseCompleted)
		requireSentMessageID(t, d, tenantMessageID(tenant, string(d.UID)))
	})

	t.Run("a refinement continues the job's conversation", func(t *testing.T) {
		tenant := s.a.In(t)

		tenant.Create(s.atSharedAgent(tenant.Refinement("refinement", "d", "summarize")).Build())

		requireCompletedInContext(t, tenant, "refinement", first.Status.ContextID)
	})

	agent.Require(tenantMessageID(s.a, "m-71"), 1, 1)
}

// The owner and both tenants choose the same messageId and the same contextId.
func TestEqualIDsOfDifferentNamespacesStayApart(t *testing.T) {
	t.Parallel()
	s := startTenants(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{Deduplicate: true})
	s.owner.Create(s.owner.RemoteAgent(agent.URL).Deduplicates().OpenTo(nil).Build())

	contextOf := map[*harness.Space]string{}
	for _, space := range []*harness.Space{s.owner, s.a, s.b} {
		space.Create(s.atSharedAgent(space.Script("d", "now")).MessageID("m-1").ContextID("c-1").Build())
		contextOf[space] = space.AwaitPhase("d", v1alpha1.PhaseCompleted).Status.ContextID
	}

	agent.RequireTasks("d", "m-1", tenantMessageID(s.a, "m-1"), tenantMessageID(s.b, "m-1"))
	if distinct := slices.Compact(slices.Sorted(maps.Values(contextOf))); len(distinct) != 3 {
		t.Errorf("the conversations are %q; want three", distinct)
	}

	t.Run("a copy of the messageId that another tenant has sent starts its own task", func(t *testing.T) {
		tenant := s.b.In(t)

		tenant.Create(s.atSharedAgent(tenant.Script("copy", "now")).MessageID(tenantMessageID(s.a, "m-1")).Build())

		tenant.AwaitPhase("copy", v1alpha1.PhaseCompleted)
	})
	agent.RequireTasks("copy", tenantMessageID(s.b, tenantMessageID(s.a, "m-1")))

	t.Run("a tenant continues its conversation under its own name for it", func(t *testing.T) {
		tenant := s.a.In(t)

		tenant.Create(s.atSharedAgent(tenant.Script("own-name", "now")).MessageID("own-name").ContextID("c-1").Build())

		requireCompletedInContext(t, tenant, "own-name", contextOf[s.a])
	})

	t.Run("a tenant continues its conversation under the contextId in the status", func(t *testing.T) {
		tenant := s.a.In(t)

		tenant.Create(s.atSharedAgent(tenant.Script("from-status", "now")).MessageID("from-status").ContextID(contextOf[s.a]).Build())

		requireCompletedInContext(t, tenant, "from-status", contextOf[s.a])
	})
}

// After a namespace loses access, the operator sends nothing more, but still cancels its accepted task.
func TestRevokedNamespaceCanCancelButNotSend(t *testing.T) {
	t.Parallel()
	s := startTenants(t)
	agent := harness.StartAgent(t)
	remoteAgent := s.owner.RemoteAgent(agent.URL).OpenTo(map[string]string{"team": "books"}).Build()
	s.owner.Create(remoteAgent)
	s.a.Create(s.atSharedAgent(s.a.Question("job")).Build())
	s.a.AwaitReason("job", v1alpha1.ReasonWaitingForObjects, "spec.allowedNamespaces")

	// The job is sent when the namespace gets access.
	s.a.Kubectl("label", "namespace", s.a.Namespace, "team=books")
	s.owner.Kubectl("annotate", "remoteagent", harness.AgentName, "changed=since") // otherwise the new label takes up to a minute
	job := s.a.AwaitPhase("job", v1alpha1.PhaseInputRequired)

	// Its reply waits after the namespace has lost access.
	s.a.Kubectl("label", "namespace", s.a.Namespace, "team-")
	s.a.Create(s.atSharedAgent(s.a.Reply("reply", "job", "approve by Ada")).Build())
	s.a.AwaitReason("reply", v1alpha1.ReasonWaitingForObjects, "spec.allowedNamespaces")

	// The RemoteAgent stays until the job is deleted.
	s.owner.Delete(remoteAgent)
	s.owner.AwaitAgentReason(harness.AgentName, v1alpha1.ConditionReconciling, v1alpha1.ReasonWaitingForDelegation)
	s.a.Delete(job)
	s.a.AwaitGone(job)
	s.owner.AwaitGone(remoteAgent)

	requireCanceledAtAgent(t, agent, job.Status.TaskID)
	if got := agent.TaskMessages(job.Status.TaskID); len(got) != 1 {
		t.Errorf("the task has the messages %q; want the first alone", got)
	}
}

// The agent deduplicates, so a namespace that still had access would send the message again.
func TestAttemptInDoubtOfARevokedNamespaceBecomesUnknown(t *testing.T) {
	t.Parallel()
	const deadline = 30 * time.Second // also the attempt's timeout, so that no replay can precede the revocation
	s := startTenants(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{Deduplicate: true, NoList: true})
	relay := harness.StartRelay(t, agent.URL, nil)
	held := relay.Hold()
	relay.LoseAnswers(1)

	s.owner.Create(s.owner.RemoteAgent("").Endpoint(relay.URL).Deduplicates().OpenTo(nil).AttemptTimeout(deadline).Build())
	s.owner.AwaitAgentReady(harness.AgentName)
	s.a.Create(s.atSharedAgent(s.a.Script("d", "")).DeliveryDeadline(deadline).Build())
	harness.AwaitClosed(t, held.Arrived, "the message to leave the manager")

	s.owner.Kubectl("patch", "remoteagent", harness.AgentName, "--type=merge", "--patch", `{"spec":{"allowedNamespaces":{"from":"Same"}}}`)
	s.owner.Kubectl("wait", "remoteagent/"+harness.AgentName, "--for=jsonpath={.status.observedGeneration}=2")
	held.Forward(t)

	s.a.AwaitPhase("d", v1alpha1.PhaseUnknown)
	if sent := relay.Calls()[harness.SendMessage]; sent != 1 {
		t.Errorf("the message was sent %d times; want once", sent)
	}
}

// One tenant's backlog at a rate-limited agent doesn't delay another tenant's message.
func TestOneTenantsMessagesHoldUpNoOthers(t *testing.T) {
	t.Parallel()
	const backlog = 150
	s := startTenants(t)
	recorder := &messageRecorder{}
	relay := harness.StartRelay(t, harness.StartInstantAgent(t, harness.AnswerCompletedTask), nil, recorder.around)
	remoteAgent := s.owner.RemoteAgent(relay.URL).OpenTo(nil).Build()
	remoteAgent.Spec.Delivery.MaxInFlight = 2
	remoteAgent.Spec.Delivery.RequestsPerMinute = 1800

	for i := range backlog {
		s.a.Create(s.atSharedAgent(s.a.Delegation(fmt.Sprintf("d-%d", i))).Build())
	}
	s.owner.Create(remoteAgent)
	harness.Eventually(t, harness.Patience, "the first message of the backlog", func(context.Context) (bool, string) {
		return len(recorder.recorded()) > 0, "no message"
	})

	s.b.Create(s.atSharedAgent(s.b.Delegation("single")).Build())
	sentBefore := len(recorder.recorded())

	messageID := s.b.AwaitPhase("single", v1alpha1.PhaseCompleted).Status.Delivery.MessageID
	position := slices.IndexFunc(recorder.recorded(), func(message recordedMessage) bool { return message.id == messageID })
	t.Logf("sent as number %d, created when %d of %d had been sent", position+1, sentBefore, backlog)
	if latest := sentBefore + backlog/3; position < 0 || position > latest {
		t.Errorf("the second tenant's message was number %d; want 1 to %d", position+1, latest+1)
	}
}

// A cluster-wide manager notices when a namespace's labels begin or cease to match allowedNamespaces.
func TestNamespaceLabelsGrantAndRevokeAccess(t *testing.T) {
	t.Parallel()
	own := ownCluster(t)
	owner := own.Space(t)
	tenant := own.Space(t)
	agent := harness.StartAgent(t)
	owner.StartManager("--namespaces", "")
	owner.Create(owner.RemoteAgent(agent.URL).OpenTo(map[string]string{"team": "books"}).Build())

	t.Run("adding the label grants access", func(t *testing.T) {
		tenant := tenant.In(t)
		tenant.Create(tenant.Reconciliation("d").AgentIn(owner.Namespace, harness.AgentName).Build())
		tenant.AwaitReason("d", v1alpha1.ReasonWaitingForObjects, "spec.allowedNamespaces")

		tenant.Kubectl("label", "namespace", tenant.Namespace, "team=books")

		tenant.AwaitPhase("d", v1alpha1.PhaseCompleted)
	})

	t.Run("removing it again revokes access", func(t *testing.T) {
		tenant := tenant.In(t)
		tenant.Create(tenant.Reconciliation("held").AgentIn(owner.Namespace, harness.AgentName).Suspended().Build())
		tenant.AwaitReason("held", v1alpha1.ReasonSuspended)

		tenant.Kubectl("label", "namespace", tenant.Namespace, "team-")

		tenant.AwaitReason("held", v1alpha1.ReasonWaitingForObjects, "spec.allowedNamespaces")
	})
}

// The RemoteAgent and its Secret are deleted together with the job.
func TestDeletingANamespaceCancelsItsTasks(t *testing.T) {
	t.Parallel()
	s := ownCluster(t).Space(t)
	agent := harness.StartAgent(t, "--bearer-token=right", "--delay=10m")
	agent.Token = "right"
	s.StartManager()
	s.Create(
		s.Secret("credentials", map[string]string{"token": "right"}),
		s.RemoteAgent(agent.URL).Bearer("credentials", "token").Build(),
		s.Reconciliation("d").MessageID("m-1").Build(),
	)
	d := awaitTaskInStatus(t, s, "d")

	namespace := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: s.Namespace}}
	s.Delete(namespace)

	s.AwaitGone(namespace)
	requireCanceledAtAgent(t, agent, d.Status.TaskID)
}

// tenants are two namespaces that use the RemoteAgent of a third one, with one manager for all.
type tenants struct {
	owner *harness.Space
	a     *harness.Space
	b     *harness.Space
}

func startTenants(t *testing.T) tenants {
	t.Helper()
	s := tenants{owner: cluster.Space(t), a: cluster.Space(t), b: cluster.Space(t)}
	s.owner.StartManager("--namespaces", strings.Join([]string{s.owner.Namespace, s.a.Namespace, s.b.Namespace}, ","))
	return s
}

// atSharedAgent addresses a Delegation to the owner's default RemoteAgent.
func (s tenants) atSharedAgent(d *harness.DelegationBuilder) *harness.DelegationBuilder {
	return d.AgentIn(s.owner.Namespace, harness.AgentName)
}

// tenantMessageID returns a messageId of a tenant as the operator sends it.
func tenantMessageID(tenant *harness.Space, messageID string) string {
	return tenant.Namespace + "/" + messageID
}

func requireSentMessageID(t *testing.T, d *v1alpha1.Delegation, want string) {
	t.Helper()
	if got := d.Status.Delivery.MessageID; got != want {
		t.Errorf("%s was sent with the messageId %q; want %q", d.Name, got, want)
	}
}

func requireCompletedInContext(t *testing.T, s *harness.Space, name, want string) {
	t.Helper()
	if got := s.AwaitPhase(name, v1alpha1.PhaseCompleted).Status.ContextID; got != want {
		t.Errorf("%s has the contextId %q; want %q", name, got, want)
	}
}

// ownCluster starts a control plane for one test. Unlike the shared one, it has a kube-controller-manager.
func ownCluster(t *testing.T) *harness.Cluster {
	t.Helper()
	dir := t.TempDir()
	options := controlplane.Options{
		StateDir:       dir,
		Assets:         testenv.AssetsWithControllers(t),
		Kubeconfig:     filepath.Join(dir, "kubeconfig"),
		ExitWithCaller: true,
		UnsafeNoFsync:  true,
		Out:            t.Output(),
	}

	t.Cleanup(func() { _ = controlplane.Down(context.WithoutCancel(t.Context()), options) })
	if err := controlplane.Up(t.Context(), options); err != nil {
		t.Fatal(err)
	}

	config, err := clientcmd.BuildConfigFromFlags("", options.Kubeconfig)
	if err != nil {
		t.Fatal(err)
	}
	return harness.NewCluster(config)
}
