// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	clocktesting "k8s.io/utils/clock/testing"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agentpool"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/admission"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/fair"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/controllertest"
	"github.com/delegation-dev/delegation-operator/test/util/fixtures"
)

const (
	doneArtifacts         = `"artifacts":[{"artifactId":"result","parts":[{"text":"Done."}]}]`
	completedTaskResponse = `{"task":{"id":"task-1","contextId":"context-1","status":{"state":"TASK_STATE_COMPLETED"},` + doneArtifacts + `}}`
)

func TestWrittenMessageHoldsNoMemoryWhileTheAgentHangs(t *testing.T) {
	c := newCluster(t)
	ns := c.NewNamespace()

	// The agent withholds its response until another message has got all the memory.
	agent := serveCalls(t, func(call agentCall) string {
		other := c.newCompetitor(ns)
		if call.Method != "SendMessage" || other.trySlot(math.MaxInt) {
			return completedTaskResponse
		}

		select {
		case <-c.woken:
		case <-time.After(30 * time.Second):
			t.Error("another message gets no memory before the response")
		}
		return completedTaskResponse
	})
	c.NewAgent(ns, agent.URL, nil)

	d := fixtures.Delegation(ns, "")
	d.Spec.Message.Parts[0].Text = new(strings.Repeat("x", 2*flowcontrol.FreeMessageBytes))
	c.Create(d)

	c.reconcile(d)

	c.expectPhase(d, v1alpha1.PhaseCompleted)
}

// A status write gives up the slot, so a late report of the wait would put the message at the end of the queue again.
func TestMessageKeepsItsSlotOnceTheWaitIsOver(t *testing.T) {
	c := newCluster(t)
	fakeClock := clocktesting.NewFakePassiveClock(time.Now())
	c.Clock = fakeClock

	// The lookup takes so long that a report of the wait becomes due.
	agent := serveCalls(t, func(call agentCall) string {
		if call.Method != "ListTasks" {
			return completedTaskResponse
		}

		fakeClock.SetTime(fakeClock.Now().Add(record.ReportWaitAfter))
		return `{"tasks":[]}`
	})
	ns := c.NewNamespace()
	c.NewAgent(ns, agent.URL, func(spec *v1alpha1.RemoteAgentSpec) { spec.Delivery.MaxInFlight = 1 })
	d := fixtures.Delegation(ns, "")
	d.Spec.MessageID = "needs-a-lookup"
	c.Create(d)

	// The message waits for a competitor, which then queues up behind it.
	other := c.newCompetitor(ns)
	other.requestAdmission()
	c.reconcile(d)
	other.releaseAdmission()
	c.nextWoken()
	other.requestAdmission()

	c.reconcile(d)

	c.expectPhase(d, v1alpha1.PhaseCompleted)
}

func TestPostponedJobHoldsNoPlaceOfAnotherNamespace(t *testing.T) {
	shared := newCluster(t)

	cases := map[string]struct {
		sharedAgent  bool
		foreignJob   bool
		wantReleased bool
	}{
		"it keeps its admission at its own unshared agent":                {},
		"it releases its admission at its own shared agent":               {sharedAgent: true, wantReleased: true},
		"it releases its admission at another namespace's unshared agent": {foreignJob: true, wantReleased: true},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			c := shared.forSubtest(t)
			ra := c.NewAgent(c.NewNamespace(), unusedURL, func(spec *v1alpha1.RemoteAgentSpec) {
				if tc.sharedAgent {
					spec.AllowedNamespaces.From = v1alpha1.NamespacesFromAll
				}
			})
			c.Must(c.Client.Get(t.Context(), client.ObjectKeyFromObject(ra), ra)) // waits for the cache

			d := fixtures.Delegation(ra.Namespace, "")
			if tc.foreignJob {
				d = fixtures.Delegation(c.NewNamespace(), ra.Namespace)
			}
			c.Create(d)
			postponed := admission.JobOf(c.readCached(d))
			limits := admission.Limits{Sends: 1}
			c.Budgets.Admission.Admit(postponed, limits)

			c.ReleaseWhilePostponed(postponed.Name)

			next := admission.Job{Name: client.ObjectKey{Namespace: ra.Namespace, Name: "next"}, Agent: postponed.Agent}
			released := c.Budgets.Admission.Admit(next, limits) == admission.Admitted
			if released != tc.wantReleased {
				t.Errorf("the next job is admitted: %t, want %t", released, tc.wantReleased)
			}
		})
	}
}

// A message may wait long for its slot, and its RemoteAgent may change meanwhile.
func TestQueuedMessageUsesTheCurrentAgent(t *testing.T) {
	shared := newCluster(t)

	cases := map[string]struct {
		whileQueued func(*cluster, *v1alpha1.RemoteAgent, *corev1.Secret)
		wantSent    []agentCall
	}{
		"is sent as configured if nothing changes": {
			whileQueued: func(*cluster, *v1alpha1.RemoteAgent, *corev1.Secret) {},
			wantSent:    []agentCall{{Path: "/a2a", Authorization: "Bearer first"}},
		},
		"isn't sent after the owner withdraws the permission": {
			whileQueued: func(c *cluster, ra *v1alpha1.RemoteAgent, _ *corev1.Secret) {
				ra.Spec.AllowedNamespaces.From = v1alpha1.NamespacesFromSame
				c.Update(ra)
				c.MakeReady(ra)
			},
		},
		"isn't sent after the card loses its signature": {
			whileQueued: func(c *cluster, ra *v1alpha1.RemoteAgent, _ *corev1.Secret) {
				ra.Status.Conditions[0].Status = metav1.ConditionFalse
				ra.Status.Conditions[0].Reason = "CardUntrusted"
				c.UpdateStatus(ra)
			},
		},
		"is sent to the new endpoint": {
			whileQueued: func(c *cluster, ra *v1alpha1.RemoteAgent, _ *corev1.Secret) {
				ra.Status.Endpoint.URL += "/v2"
				c.UpdateStatus(ra)
			},
			wantSent: []agentCall{{Path: "/a2a/v2", Authorization: "Bearer first"}},
		},
		"is sent without credentials that were removed": {
			whileQueued: func(c *cluster, ra *v1alpha1.RemoteAgent, _ *corev1.Secret) {
				ra.Spec.Authentication = nil
				c.Update(ra)
				c.MakeReady(ra)
			},
			wantSent: []agentCall{{Path: "/a2a"}},
		},
		"is sent with the rotated credentials": {
			whileQueued: func(c *cluster, _ *v1alpha1.RemoteAgent, secret *corev1.Secret) {
				secret.StringData = map[string]string{"token": "second"}
				c.Update(secret)
				c.waitForSecret(secret)
			},
			wantSent: []agentCall{{Path: "/a2a", Authorization: "Bearer second"}},
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			c := shared.forSubtest(t)
			agent := startAgent(t)
			ra, secret := c.newSharedAgentWithOneSlot(agent.URL + "/a2a")
			d := fixtures.Delegation(c.NewNamespace(), ra.Namespace)
			c.Create(d)

			other := c.newCompetitor(ra.Namespace)
			other.requestAdmission()
			c.reconcile(d)
			if len(agent.received("SendMessage")) > 0 {
				t.Fatal("the message was sent without a slot")
			}

			tc.whileQueued(c, ra, secret)
			other.releaseAdmission()
			want := client.ObjectKeyFromObject(d)
			if got := c.nextWoken(); got != want {
				t.Fatalf("the free slot went to %s, want %s", got, want)
			}
			c.reconcile(d)

			ignored := cmpopts.IgnoreFields(agentCall{}, "Method", "ID", "Params", "ContentLength")
			if diff := cmp.Diff(tc.wantSent, agent.received("SendMessage"), ignored); diff != "" {
				t.Errorf("unexpected messages (-want +got):\n%s", diff)
			}

			c.observeUsage(c.Read(d)) // as the watch would
			if !other.requestAdmission() {
				t.Error("the slot wasn't released")
			}
			other.releaseAdmission()
		})
	}
}

// newSharedAgentWithOneSlot creates a RemoteAgent that all namespaces may use, and the Secret with its token "first".
func (c *cluster) newSharedAgentWithOneSlot(url string) (*v1alpha1.RemoteAgent, *corev1.Secret) {
	c.Helper()

	secret := &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: c.NewNamespace(), Name: "token"},
		StringData: map[string]string{"token": "first"},
	}
	c.Create(secret)
	c.waitForSecret(secret)

	ra := c.NewAgent(secret.Namespace, url, func(spec *v1alpha1.RemoteAgentSpec) {
		spec.AllowedNamespaces.From = v1alpha1.NamespacesFromAll
		spec.Delivery.MaxInFlight = 1
		spec.Authentication = fixtures.BearerFrom("token", "token")
	})
	return ra, secret
}

// waitForSecret waits until the metadata cache, which is separate from the object cache, has this version of a Secret.
func (c *cluster) waitForSecret(secret *corev1.Secret) {
	c.Helper()

	controllertest.Eventually(c.T, func() bool {
		cached := &metav1.PartialObjectMetadata{}
		cached.SetGroupVersionKind(corev1.SchemeGroupVersion.WithKind("Secret"))
		err := c.Agents.Client.Get(c.Context(), client.ObjectKeyFromObject(secret), cached)
		return err == nil && cached.ResourceVersion == secret.ResourceVersion
	})
}

// competitor is another Delegation that uses the same agent.
type competitor struct {
	agentpool.Agent
	job     admission.Job
	permits permits
}

// newCompetitor returns a competitor for the agent of a namespace.
func (c *cluster) newCompetitor(namespace string) *competitor {
	c.Helper()

	d := fixtures.Delegation(namespace, "")
	d.Name = "other"
	agent, err := c.Agents.Connect(c.Context(), d)
	c.Must(err)

	return &competitor{
		Agent:   agent,
		job:     admission.JobOf(d),
		permits: permits{budgets: c.Budgets, holder: client.ObjectKeyFromObject(d)},
	}
}

func (o *competitor) requestAdmission() bool {
	return o.permits.budgets.Admission.Admit(o.job, o.Limits) == admission.Admitted
}

func (o *competitor) releaseAdmission() {
	o.permits.budgets.Admission.Release(o.job.Name)
}

func (o *competitor) trySlot(messageBytes int) bool {
	return o.permits.trySlot(&o.Agent, flowcontrol.Slot{Class: flowcontrol.JobSend, Priority: fair.ForMessage, MessageBytes: messageBytes})
}
