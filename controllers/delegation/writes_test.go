// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"context"
	"errors"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/fixtures"
)

func TestRefusedWriteErasesNoStoredResults(t *testing.T) {
	c := newCluster(t)
	d := fixtures.Delegation(c.NewNamespace(), "")
	c.Create(d)

	// The status lacks the observedGeneration, so a write is due.
	d.Status.Phase = v1alpha1.PhaseCompleted
	d.Status.Result.Preview = "paid"
	c.UpdateStatus(d)
	c.refuseNextWrite(d)

	_, err := c.Reconcile(t.Context(), requestFor(d))

	if !apierrors.IsInvalid(err) {
		t.Errorf("got the error %v, want the refusal", err)
	}
	if got := c.Read(d).Status.Result.Preview; got != "paid" {
		t.Errorf("the result is %q, want %q", got, "paid")
	}
}

// The response to a message exists only in this process until it is written.
func TestOutcomesAreWritten(t *testing.T) {
	shared := newCluster(t)

	cases := map[string]struct {
		// duringSend runs while the agent has the message.
		duringSend         func(c *cluster, d *v1alpha1.Delegation, shutDown func())
		wantOmittedResults bool
	}{
		"after repeated conflicts": {
			duringSend: func(c *cluster, d *v1alpha1.Delegation, _ func()) { c.causeConflicts(3, d) },
		},
		"with a backoff while the API server fails writes": {
			duringSend: func(c *cluster, _ *v1alpha1.Delegation, _ func()) {
				const maxAttempts = 5
				c.failWritesFor(2*time.Second, maxAttempts)
			},
		},
		"after an outage of the API server that also fails reads": {
			duringSend: func(c *cluster, _ *v1alpha1.Delegation, _ func()) { c.failReadsAndWritesFor(2 * time.Second) },
		},
		"during a shutdown": {
			duringSend: func(_ *cluster, _ *v1alpha1.Delegation, shutDown func()) { shutDown() },
		},
		"without results if the API server refuses them": {
			duringSend:         func(c *cluster, d *v1alpha1.Delegation, _ func()) { c.refuseNextWrite(d) },
			wantOmittedResults: true,
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			c := shared.forSubtest(t)
			ctx, shutDown := context.WithCancel(t.Context())
			defer shutDown()

			d := c.createWithConfigMapInput(c.NewNamespace())
			agent := startAgentIn(t, v1alpha1.TaskStateCompleted, func(call agentCall) {
				if call.Method == "SendMessage" {
					tc.duringSend(c, d, shutDown)
				}
			})
			c.NewAgent(d.Namespace, agent.URL, nil)

			_, err := c.Reconcile(ctx, requestFor(d))
			c.Must(err)

			agent.expectCalls(t, "SendMessage", 1)
			status := c.Read(d).Status
			if status.TaskID != "task-1" {
				t.Errorf("the task is %q, want task-1", status.TaskID)
			}
			if omitted := status.OmittedArtifacts != nil; omitted != tc.wantOmittedResults {
				t.Errorf("results are omitted: %t, want %t", omitted, tc.wantOmittedResults)
			}
		})
	}
}

func TestSecondClaimOfAQuestionConflicts(t *testing.T) {
	c := newCluster(t)
	job := fixtures.Delegation(c.NewNamespace(), "")
	c.Create(job)
	c.Must(c.claimQuestion(job, "first"))

	err := c.claimQuestion(job, "second")

	if !apierrors.IsConflict(err) {
		t.Errorf("got the error %v, want a conflict", err)
	}
	if claim := record.Summarize(c.Read(job)).LatestClaim(); claim == nil || claim.Name != "first" {
		t.Errorf("the question is claimed by %+v, want first", claim)
	}
}

// claimQuestion writes the named reply into the first question of a job.
func (c *cluster) claimQuestion(job *v1alpha1.Delegation, reply string) error {
	question := v1alpha1.Question{Number: 1, Time: metav1.Now(), Reply: &v1alpha1.Reply{Name: reply, UID: types.UID(reply)}}
	status := v1alpha1.DelegationStatus{Questions: []v1alpha1.Question{question}}

	rc := &reconciliation{snapshot: snapshot{delegation: fixtures.Delegation(job.Namespace, "")}}
	rc.permits.budgets = c.Budgets
	return c.updateJob(c.Context(), rc, outbox.UpdateJob{Job: job, Update: outbox.Update{Status: status}})
}

// createWithConfigMapInput creates a Delegation whose message comes from a ConfigMap.
func (c *cluster) createWithConfigMapInput(namespace string) *v1alpha1.Delegation {
	c.Helper()

	input := &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "text"},
		Data:       map[string]string{"key": "reconcile"},
	}
	d := fixtures.Delegation(namespace, "")
	d.Spec.Message.Parts = []v1alpha1.Part{{
		ValueFrom: &v1alpha1.ValueSource{ConfigMapKeyRef: &v1alpha1.KeyReference{Name: "text", Key: "key"}},
	}}

	c.Create(input, d)
	return d
}

// failWritesFor fails the reconciler's writes during an outage, and the test if it takes more than maxAttempts to get past it.
func (c *cluster) failWritesFor(outage time.Duration, maxAttempts int) {
	end := time.Now().Add(outage)
	attempts := 0

	c.beforeWrite = func() error {
		attempts++
		if attempts > maxAttempts {
			c.Errorf("the write was attempted %d times, want at most %d", attempts, maxAttempts)
		}
		if time.Now().Before(end) {
			return errors.New("no leader")
		}

		c.beforeWrite = allowWrite
		return nil
	}
}

// failReadsAndWritesFor fails the reconciler's writes and uncached reads during an outage.
func (c *cluster) failReadsAndWritesFor(outage time.Duration) {
	end := time.Now().Add(outage)
	failDuringOutage := func() error {
		if time.Now().Before(end) {
			return errors.New("connection refused")
		}
		return nil
	}

	c.beforeWrite = failDuringOutage
	c.APIReader = hookedReader{Reader: c.APIReader, beforeGet: failDuringOutage}
}

// hookedReader fails a read if beforeGet returns an error.
type hookedReader struct {
	client.Reader
	beforeGet func() error
}

// Get implements client.Reader.
func (r hookedReader) Get(ctx context.Context, key client.ObjectKey, o client.Object, opts ...client.GetOption) error {
	if err := r.beforeGet(); err != nil {
		return err
	}
	return r.Reader.Get(ctx, key, o, opts...)
}
