// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	clocktesting "k8s.io/utils/clock/testing"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/agentpool"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/admission"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/fair"
	"github.com/delegation-dev/delegation-operator/internal/kube/cache"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/controllertest"
	"github.com/delegation-dev/delegation-operator/test/util/fixtures"
)

// touch changes a Delegation as somebody else does, so that a write that was decided on before conflicts.
func (c *cluster) touch(d *v1alpha1.Delegation) {
	c.Helper()
	c.annotate(d, "touched", time.Now().String())
}

func (c *cluster) annotate(d *v1alpha1.Delegation, key, value string) {
	c.Helper()
	patch := fmt.Sprintf(`{"metadata":{"annotations":{%q:%q}}}`, key, value)
	c.Must(c.Cached.Patch(c.Context(), d.DeepCopy(), client.RawPatch(types.MergePatchType, []byte(patch))))
}

// The response to a message exists only in this process until it is written.
func TestTaskThatHasEndedIsNotCanceled(t *testing.T) {
	c := newCluster(t)
	ns, agent := c.NewNamespace(), startAgentIn(t, v1alpha1.TaskStateCompleted, nil)
	c.NewAgent(ns, agent.URL, nil)
	d := fixtures.Delegation(ns, "")
	d.Spec.Cancel = true
	c.Create(d)
	d.Status = v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseWorking, State: v1alpha1.TaskStateWorking, TaskID: "task-1"}
	c.UpdateStatus(d)
	c.reconcile(d)
	if phase, cancels := c.Read(d).Status.Phase, len(agent.received("CancelTask")); phase != v1alpha1.PhaseCompleted || cancels > 0 {
		t.Errorf("the job is %s after %d requests to cancel, want Completed after none", phase, cancels)
	}
}

func TestRefusedWriteErasesNoStoredResults(t *testing.T) {
	c := newCluster(t)
	d := fixtures.Delegation(c.NewNamespace(), "")
	c.Create(d)
	d.Status.Phase, d.Status.Result.Preview = v1alpha1.PhaseCompleted, "paid" // without the observedGeneration, so that a write is due
	c.UpdateStatus(d)
	c.beforeWrite = func() error {
		c.beforeWrite = func() error { return nil }
		return apierrors.NewInvalid(v1alpha1.GroupVersion.WithKind("Delegation").GroupKind(), d.Name, nil)
	}
	_, err := c.Reconcile(t.Context(), ctrl.Request{NamespacedName: client.ObjectKeyFromObject(d)})
	if result := c.Read(d).Status.Result.Preview; !apierrors.IsInvalid(err) || result != "paid" {
		t.Errorf("the result is %q after the error %v; want it unchanged after the refusal", result, err)
	}
}

func TestOutcomesAreWritten(t *testing.T) {
	c := newCluster(t)
	failing := func(times int, fail func(*v1alpha1.Delegation) error) func(*v1alpha1.Delegation, context.CancelFunc) {
		return func(d *v1alpha1.Delegation, _ context.CancelFunc) {
			left := times
			c.beforeWrite = func() error {
				if left--; left < 0 {
					return nil
				}
				return fail(d)
			}
		}
	}
	for _, s := range []struct {
		name string
		// meanwhile happens while the agent has the message.
		meanwhile func(*v1alpha1.Delegation, context.CancelFunc)
		// isCut is true if the results are missing.
		isCut bool
	}{
		{"after others wrote the Delegation, time and again", failing(3, func(d *v1alpha1.Delegation) error {
			c.touch(d)
			return nil
		}), false},
		{"after the API server failed for 2 s, in which it was asked 5 times at most", func(*v1alpha1.Delegation, context.CancelFunc) {
			end, attempts := time.Now().Add(2*time.Second), 0
			c.beforeWrite = func() error {
				if attempts++; attempts > 5 {
					t.Error("the write is tried without a backoff")
				}
				if time.Now().Before(end) {
					return errors.New("no leader")
				}
				c.beforeWrite = func() error { return nil }
				return nil
			}
		}, false},
		{"after the API server was away for 2 s, also for reads", func(*v1alpha1.Delegation, context.CancelFunc) {
			end := time.Now().Add(2 * time.Second)
			c.beforeWrite = func() error {
				if time.Now().Before(end) {
					return errors.New("connection refused")
				}
				return nil
			}
			c.APIReader = brokenReader{c.APIReader, c.beforeWrite}
		}, false},
		{"during a shutdown", func(_ *v1alpha1.Delegation, stop context.CancelFunc) { stop() }, false},
		{"without results if the API server refuses them", failing(1, func(d *v1alpha1.Delegation) error {
			return apierrors.NewInvalid(v1alpha1.GroupVersion.WithKind("Delegation").GroupKind(), d.Name, nil)
		}), true},
	} {
		t.Run(s.name, func(t *testing.T) {
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			ns := c.NewNamespace()
			d := fixtures.Delegation(ns, "")
			agent := startAgentIn(t, v1alpha1.TaskStateCompleted, func(call agentCall) {
				if call.Method == "SendMessage" {
					s.meanwhile(d, stop)
				}
			})
			c.NewAgent(ns, agent.URL, nil)
			c.Create(&corev1.ConfigMap{
				ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "text"},
				Data:       map[string]string{"key": "reconcile"},
			})
			d.Spec.Message.Parts = []v1alpha1.Part{{
				ValueFrom: &v1alpha1.ValueSource{ConfigMapKeyRef: &v1alpha1.KeyReference{Name: "text", Key: "key"}},
			}}
			c.Create(d)
			_, err := c.Reconcile(ctx, ctrl.Request{NamespacedName: client.ObjectKeyFromObject(d)})
			c.beforeWrite = func() error { return nil }
			is := c.Read(d)
			if n := len(agent.received("SendMessage")); err != nil || is.Status.TaskID != "task-1" || n != 1 {
				t.Errorf("the task is %q after %d messages, error %v; want task-1 after 1", is.Status.TaskID, n, err)
			}
			if isCut := is.Status.OmittedArtifacts != nil; isCut != s.isCut {
				t.Errorf("results are left out: %t, want %t", isCut, s.isCut)
			}
		})
	}
}

// brokenReader reads until it is given an error.
type brokenReader struct {
	client.Reader
	err func() error
}

func (r brokenReader) Get(ctx context.Context, key client.ObjectKey, o client.Object, opts ...client.GetOption) error {
	if err := r.err(); err != nil {
		return err
	}
	return r.Reader.Get(ctx, key, o, opts...)
}

func TestMessagesAreNotSent(t *testing.T) {
	c := newCluster(t)
	c.Clock = clocktesting.NewFakePassiveClock(time.Now()) // the time that a reconcile takes would shorten its pause
	stopped, stop := context.WithCancel(t.Context())
	stop()
	for _, s := range []struct {
		name   string
		ctx    context.Context
		before func(*v1alpha1.Delegation) error
		again  time.Duration
	}{
		{"if the Delegation changed after it was read", t.Context(), func(d *v1alpha1.Delegation) error {
			c.touch(d)
			return nil
		}, backoff.AfterConflict},
		{"if the journal can't be written", t.Context(), func(*v1alpha1.Delegation) error {
			return errors.New("no leader")
		}, 2 * time.Second},
		{"after a shutdown began", stopped, func(*v1alpha1.Delegation) error { return nil }, 0},
	} {
		t.Run(s.name, func(t *testing.T) {
			agent, ns := startAgent(t, nil), c.NewNamespace()
			c.NewAgent(ns, agent.URL, nil)
			d := fixtures.Delegation(ns, "")
			c.Create(d)
			isFirst := true
			c.beforeWrite = func() error {
				if !isFirst {
					return nil
				}
				isFirst = false
				return s.before(d)
			}
			result, err := c.Reconcile(s.ctx, ctrl.Request{NamespacedName: client.ObjectKeyFromObject(d)})
			c.beforeWrite = func() error { return nil }
			if err != nil || result.RequeueAfter > s.again || result.RequeueAfter < s.again*9/10 {
				t.Errorf("the next reconcile is after %s, error %v; want %s", result.RequeueAfter, err, s.again)
			}
			n, journal := len(agent.received("SendMessage")), c.Read(d).Annotations[v1alpha1.JournalAnnotation]
			if n != 0 || journal != "" {
				t.Errorf("%d messages were sent, and the journal has %q", n, journal)
			}
		})
	}
}

// connectOther returns the agent of a namespace as the Delegation "other" sees it.
func (c *cluster) connectOther(namespace string) *competitor {
	d := fixtures.Delegation(namespace, "")
	d.Name = "other"
	other, err := c.Agents.Connect(c.Context(), d)
	if err != nil {
		c.Fatal(err)
	}
	return &competitor{Agent: other, job: admissionJob(d), permits: permits{budgets: c.Budgets, holder: client.ObjectKeyFromObject(d)}}
}

// competitor is another Delegation that uses the same agent.
type competitor struct {
	agentpool.Agent
	job     admission.Job
	permits permits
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

func TestWrittenMessageHoldsNoMemoryWhileTheAgentHangs(t *testing.T) {
	c := newCluster(t)
	ns := c.NewNamespace()
	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		call := readCall(r)
		if other := c.connectOther(ns); call.Method == "SendMessage" && !other.trySlot(math.MaxInt) {
			select {
			case <-c.woken:
			case <-time.After(10 * time.Second):
				t.Error("another message gets no memory before the response")
			}
		}
		call.respond(w, `{"task":{"id":"task-1","contextId":"context-1","status":{"state":"TASK_STATE_COMPLETED"}}}`)
	}))
	defer agent.Close()
	c.NewAgent(ns, agent.URL, func(*v1alpha1.RemoteAgentSpec) {})
	d := fixtures.Delegation(ns, "")
	d.Spec.Message.Parts[0].Text = new(strings.Repeat("x", 2*flowcontrol.FreeMessageBytes))
	c.Create(d)
	c.reconcile(d)
	if phase := c.Read(d).Status.Phase; phase != v1alpha1.PhaseCompleted {
		t.Errorf("the job is %s, want Completed", phase)
	}
}

// A status write gives up the slot, so a late report of the wait would put the message at the end of the queue again.
func TestMessageKeepsItsSlotOnceTheWaitIsOver(t *testing.T) {
	c, clock := newCluster(t), clocktesting.NewFakePassiveClock(time.Now())
	c.Clock = clock
	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		call := readCall(r)
		if call.Method != "ListTasks" {
			call.respond(w, `{"task":{"id":"task-1","contextId":"context-1","status":{"state":"TASK_STATE_COMPLETED"}}}`)
			return
		}
		clock.SetTime(clock.Now().Add(outbox.ReportWaitAfter))
		call.respond(w, `{"tasks":[]}`)
	}))
	defer agent.Close()
	ns := c.NewNamespace()
	c.NewAgent(ns, agent.URL, func(spec *v1alpha1.RemoteAgentSpec) { spec.Delivery.MaxInFlight = 1 })
	d := fixtures.Delegation(ns, "")
	d.Spec.MessageID = "needs-a-lookup"
	c.Create(d)
	other := c.connectOther(ns)
	other.requestAdmission()
	c.reconcile(d)
	other.releaseAdmission()
	<-c.woken
	other.requestAdmission() // it waits behind the message

	c.reconcile(d)
	if status := c.Read(d).Status; status.Phase != v1alpha1.PhaseCompleted {
		t.Errorf("the job is %s with the reason %s; want Completed", status.Phase, status.Reason())
	}
}

// A message may wait long for its slot. What was true of its agent before need not be true any more.
func TestQueuedMessageUsesTheCurrentAgent(t *testing.T) {
	c := newCluster(t)
	for _, s := range []struct {
		name   string
		change func(*v1alpha1.RemoteAgent, *corev1.Secret)
		// path and token are what the message is sent to and with; empty if it isn't sent.
		path, token string
	}{
		{"nothing changes", func(*v1alpha1.RemoteAgent, *corev1.Secret) {}, "/a2a", "Bearer first"},
		{"the owner withdraws the permission", func(ra *v1alpha1.RemoteAgent, _ *corev1.Secret) {
			ra.Spec.AllowedNamespaces.From = v1alpha1.NamespacesFromSame
			c.Update(ra)
			c.MakeReady(ra)
		}, "", ""},
		{"the card isn't signed any more", func(ra *v1alpha1.RemoteAgent, _ *corev1.Secret) {
			ra.Status.Conditions[0].Status, ra.Status.Conditions[0].Reason = metav1.ConditionFalse, "CardUntrusted"
			c.UpdateStatus(ra)
		}, "", ""},
		{"the agent has another endpoint", func(ra *v1alpha1.RemoteAgent, _ *corev1.Secret) {
			ra.Status.Endpoint.URL += "/v2"
			c.UpdateStatus(ra)
		}, "/a2a/v2", "Bearer first"},
		{"the agent is called without credentials", func(ra *v1alpha1.RemoteAgent, _ *corev1.Secret) {
			ra.Spec.Authentication = nil
			c.Update(ra)
			c.MakeReady(ra)
		}, "/a2a", ""},
		{"the credentials are rotated", func(_ *v1alpha1.RemoteAgent, secret *corev1.Secret) {
			secret.StringData = map[string]string{"token": "second"}
			c.Update(secret)
			c.waitForSecret(secret)
		}, "/a2a", "Bearer second"},
	} {
		t.Run(s.name, func(t *testing.T) {
			agent, owner, own := startAgent(t, nil), c.NewNamespace(), c.NewNamespace()
			secret := &corev1.Secret{
				ObjectMeta: metav1.ObjectMeta{Namespace: owner, Name: "token"},
				StringData: map[string]string{"token": "first"},
			}
			c.Create(secret)
			c.waitForSecret(secret)
			ra := c.NewAgent(owner, agent.URL+"/a2a", func(spec *v1alpha1.RemoteAgentSpec) {
				spec.AllowedNamespaces.From = v1alpha1.NamespacesFromAll
				spec.Delivery.MaxInFlight = 1
				spec.Authentication = fixtures.BearerFrom("token", "token")
			})
			d := fixtures.Delegation(own, owner)
			c.Create(d)
			other := c.connectOther(owner)
			other.requestAdmission()
			c.reconcile(d)
			if n := len(agent.received("SendMessage")); n != 0 {
				t.Fatal("the message was sent without a slot")
			}
			s.change(ra, secret)
			other.releaseAdmission()
			if name := <-c.woken; name != client.ObjectKeyFromObject(d) {
				t.Fatalf("%s has the free slot", name)
			}
			c.reconcile(d)
			calls := agent.received("SendMessage")
			if len(calls) == 0 && s.path == "" {
				calls = []agentCall{{URL: agent.URL}}
			}
			if len(calls) != 1 || calls[0].URL != agent.URL+s.path || calls[0].Authorization != s.token {
				t.Errorf("sent: %+v; want path %q and token %q", calls, s.path, s.token)
			}
			c.observeUsage(c.Read(d)) // as the watch would
			if !other.requestAdmission() {
				t.Error("the place wasn't returned")
			}
			other.releaseAdmission()
		})
	}
}

// waitForSecret waits until the cache of metadata, which is another one than that of whole objects, has a version of a Secret.
func (c *cluster) waitForSecret(secret *corev1.Secret) {
	c.Helper()
	controllertest.Eventually(c.T, func() bool {
		cached := &metav1.PartialObjectMetadata{}
		cached.SetGroupVersionKind(corev1.SchemeGroupVersion.WithKind("Secret"))
		return c.Agents.Client.Get(c.Context(), client.ObjectKeyFromObject(secret), cached) == nil &&
			cached.ResourceVersion == secret.ResourceVersion
	})
}

// A standby replica relays pushes through an annotation.
func TestHintsOfOtherReplicas(t *testing.T) {
	c := newCluster(t)
	agent, ns := startAgent(t, nil), c.NewNamespace()
	c.NewAgent(ns, agent.URL, func(spec *v1alpha1.RemoteAgentSpec) {
		spec.Updates.PollInterval.Duration, spec.Updates.MaxPollInterval.Duration = time.Hour, time.Hour
	})
	d := fixtures.Delegation(ns, "")
	c.Create(d)
	c.reconcile(d)
	for _, s := range []struct {
		name, hint string
		polls      int
	}{
		{"without a hint the task waits for its next poll", "", 0},
		{"a hint polls the task, and writes nothing without news", "one", 1},
		{"the same hint polls nothing", "one", 1},
	} {
		t.Run(s.name, func(t *testing.T) {
			c.annotate(d, v1alpha1.HintAnnotation, s.hint)
			before := c.Read(d).ResourceVersion
			result := c.reconcile(d)
			if n := len(agent.received("GetTask")); n != s.polls {
				t.Errorf("%d polls, want %d", n, s.polls)
			}
			if c.Read(d).ResourceVersion != before {
				t.Error("a write without news")
			}
			if result.RequeueAfter == 0 || result.Priority == nil || *result.Priority != 0 {
				t.Errorf("the next reconcile: %+v; want one with priority 0", result)
			}
		})
	}
}

func TestHintForAnUnusableAgentTriggersNoReconcile(t *testing.T) {
	c := newCluster(t)
	ns := c.NewNamespace()
	ra := c.NewAgent(ns, startAgent(t, nil).URL, nil)
	d := fixtures.Delegation(ns, "")
	c.Create(d)
	c.reconcile(d)
	ra.Status.Card = &v1alpha1.CardStatus{RequiredExtensions: []string{"https://example.com/extension"}}
	c.UpdateStatus(ra)
	for range 2 { // the write that reports the problem adds the finalizer again
		d = c.Read(d)
		d.Finalizers, d.Annotations[v1alpha1.HintAnnotation] = nil, "one"
		c.Update(d)
		c.reconcile(d)
	}
	before := len(c.woken)
	for range 5 {
		c.reconcile(d)
	}
	if n := len(c.woken) - before; n > 0 {
		t.Errorf("5 reconciles started %d more", n)
	}
}

func TestSecondClaimOfAQuestionConflicts(t *testing.T) {
	c := newCluster(t)
	job := fixtures.Delegation(c.NewNamespace(), "")
	c.Create(job)
	claim := func(name string) error {
		question := v1alpha1.Question{Number: 1, Time: metav1.Now(), Reply: &v1alpha1.Reply{Name: name, UID: types.UID(name)}}
		status := v1alpha1.DelegationStatus{Questions: []v1alpha1.Question{question}}
		rc := &reconciliation{snapshot: snapshot{delegation: fixtures.Delegation(job.Namespace, "")}}
		rc.permits.budgets = c.Budgets
		return c.updateJob(t.Context(), rc, outbox.UpdateJob{Job: job, Update: outbox.Update{Status: status}})
	}
	c.Must(claim("first"))
	if err := claim("second"); !apierrors.IsConflict(err) {
		t.Errorf("the second claim: %v, want a conflict", err)
	}
	if is := record.Summarize(c.Read(job)).LatestClaim(); is == nil || is.Name != "first" {
		t.Errorf("the question is claimed by %+v, want first", is)
	}
}

func TestCallsOfAnEarlierRetryAreForgotten(t *testing.T) {
	d, m := fixtures.Completed(), &delegationState{calls: outbox.Calls{{Operation: wire.ListTasks}: {}}}
	if m.forgetEarlierRetry(d); len(m.calls) != 1 {
		t.Error("the lookup was forgotten without a retry")
	}
	d.Annotations[v1alpha1.JournalAnnotation] = fixtures.RetryJournal
	if m.forgetEarlierRetry(d); len(m.calls) != 0 {
		t.Error("the lookup of the earlier messageId would count for the retry")
	}
}

func TestReconcilesAtStartup(t *testing.T) {
	setup := newCluster(t)
	ns := setup.NewNamespace()
	states := map[string]func(*v1alpha1.Delegation){
		"finished":                  func(*v1alpha1.Delegation) {},
		"finished-with-a-ttl":       func(d *v1alpha1.Delegation) { d.Spec.TTLSecondsAfterFinished = new(int32(1e9)) },
		"finished-with-a-duplicate": func(d *v1alpha1.Delegation) { d.Status.Delivery.Duplicates[0].Cancellation = "" },
		"finished-and-edited-later": func(d *v1alpha1.Delegation) { d.Status.ObservedGeneration = 0 },
		"in-progress":               func(d *v1alpha1.Delegation) { d.Status.Phase = v1alpha1.PhaseWorking },
	}
	for name, change := range states {
		d := fixtures.Delegation(ns, "")
		d.Name, d.Spec.MessageID, d.Status = name, name, fixtures.Completed().Status
		d.Status.ObservedGeneration = 1
		change(d)
		status := d.Status
		setup.Create(d)
		d.Status = status
		setup.UpdateStatus(d)
		setup.cached(d) // then the API server's cache has it too, from which a manager takes its first list
	}
	mgr := controllertest.NewManager(t, ns)
	c := newClusterOf(t, mgr)
	c.Agents.Namespaces = []string{ns}
	var reads sync.Map
	c.beforeRead = func(name string) { reads.Store(name, true) }
	c.Must(c.SetupWithManager(mgr))
	controllertest.Start(t, mgr)
	wasReconciled := func(name string) bool {
		_, ok := reads.Load(name)
		return ok
	}
	for name := range states {
		if name != "finished" {
			controllertest.Eventually(t, func() bool { return wasReconciled(name) })
		}
	}
	later := fixtures.Delegation(ns, "")
	c.Create(later)
	controllertest.Eventually(t, func() bool { return c.Read(later).Status.Phase == v1alpha1.PhasePending })
	if wasReconciled("finished") {
		t.Error("a finished Delegation caused a reconcile")
	}
}

func TestTTLWaitsForDependents(t *testing.T) {
	c := newCluster(t)
	complete := func(d *v1alpha1.Delegation) {
		d.Status = v1alpha1.DelegationStatus{
			ObservedGeneration: d.Generation, Phase: v1alpha1.PhaseCompleted, TaskID: "task-1", State: v1alpha1.TaskStateCompleted,
			CompletionTime: &metav1.Time{Time: time.Now().Add(-time.Hour)},
		}
		c.UpdateStatus(d)
	}
	for name, depend := range map[string]func(*v1alpha1.DelegationSpec){
		"refines": func(s *v1alpha1.DelegationSpec) { s.Refines = []v1alpha1.DelegationReference{{Name: "source"}} },
		"artifactRef": func(s *v1alpha1.DelegationSpec) {
			ref := &v1alpha1.ArtifactReference{Delegation: "source", Name: "report"}
			s.Message.Parts = []v1alpha1.Part{{ValueFrom: &v1alpha1.ValueSource{ArtifactRef: ref}}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			ns := c.NewNamespace()
			source, dependent := fixtures.Delegation(ns, ""), fixtures.Delegation(ns, "")
			source.Name, source.Spec.TTLSecondsAfterFinished = "source", new(int32(60))
			depend(&dependent.Spec)
			c.Create(source, dependent)
			complete(source)
			isKept := func() bool {
				c.reconcile(source)
				found, err := cache.GetDelegation(t.Context(), c.Admin, ns, source.Name)
				c.Must(err)
				return found != nil
			}
			if !isKept() {
				t.Fatal("the source was deleted while a Delegation needs it")
			}
			request := ctrl.Request{NamespacedName: client.ObjectKeyFromObject(source)}
			if !slices.Contains(c.mapDependents(t.Context(), dependent), request) {
				t.Error("the end of the dependent starts no reconcile of the source")
			}
			complete(dependent)
			controllertest.Eventually(t, func() bool { return !isKept() })
		})
	}
}

// The cache may not show yet that the job was canceled or deleted.
func TestReplyReadsItsJobFromTheAPIServerBeforeItsAttempt(t *testing.T) {
	c := newCluster(t)
	send := outbox.Call{Operation: wire.SendMessage}
	job := fixtures.Delegation(c.NewNamespace(), "")
	c.Create(job)
	p := &reconciliation{managerCtx: t.Context(), permits: permits{budgets: c.Budgets}}
	p.state = &delegationState{}
	c.NewAgent(job.Namespace, "http://127.0.0.1:1", nil)
	agent, err := c.Agents.Connect(t.Context(), job)
	c.Must(err)
	p.agent = agent
	p.delegation, p.related.Job = fixtures.Delegation(job.Namespace, ""), record.Summarize(job.DeepCopy())
	if err := c.confirmJob(t.Context(), p); err != nil {
		t.Fatalf("an unchanged job holds the reply back: %v", err)
	}
	c.beforeWrite = func() error {
		t.Fatal("the attempt is written to the journal")
		return nil
	}
	attempt := func() {
		p.loadedAt = time.Now()
		if err := c.performCall(t.Context(), p, send); !errors.Is(err, errDecideAgain) {
			t.Fatalf("got %v, want a new decision", err)
		}
	}
	job.Spec.Cancel = true
	c.Must(c.Admin.Update(t.Context(), job))
	if attempt(); !p.related.Job.Stopped {
		t.Error("the next decision doesn't see the cancel")
	}
	c.Must(c.Admin.Delete(t.Context(), job))
	if attempt(); p.related.Job != nil {
		t.Error("the next decision doesn't see the deletion")
	}
}
