// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/message"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/results"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/fixtures"
)

func TestResultsOf(t *testing.T) {
	const bFailed = `{"results":[{"name":"c","text":"review of c"},{"name":"a","text":"review of a"}],"failed":["b"]}`

	// The batch is c, b and a, which have all completed. One may fail.
	cases := map[string]struct {
		given       func(b *batch)
		wantContent string
		wantReason  v1alpha1.Reason
		wantMessage string
	}{
		"keeps the order of the list": {
			given: func(*batch) {},
			wantContent: `{"results":[{"name":"c","text":"review of c"},{"name":"b","text":"review of b"},` +
				`{"name":"a","text":"review of a"}],"failed":[]}`,
		},
		"leaves out the result of a failed job": {
			given:       func(b *batch) { b.jobs["b"].Status.Phase = v1alpha1.PhaseFailed },
			wantContent: bFailed,
		},
		"counts a canceled job as failed": {
			given:       func(b *batch) { b.jobs["b"].Status.Phase = v1alpha1.PhaseCanceled },
			wantContent: bFailed,
		},
		"counts a job without a main result as failed": {
			given:       func(b *batch) { b.jobs["b"].Status.Result.Artifact = "" },
			wantContent: bFailed,
		},
		"counts a truncated result as failed": {
			given:       func(b *batch) { b.loseResult("b") },
			wantContent: bFailed,
		},
		"counts an expired result as failed": {
			given:       func(b *batch) { b.result("b").Expired = true },
			wantContent: bFailed,
		},
		"counts a link as failed": {
			given:       func(b *batch) { b.result("b").URL = "https://files.example.com/b" },
			wantContent: bFailed,
		},
		"counts a binary result as failed, whatever its size is": {
			given: func(b *batch) {
				b.result("b").MediaType = "application/pdf"
				b.result("b").Size = 2 * message.MaxBytes
			},
			wantContent: bFailed,
		},
		"counts a text that isn't UTF-8 as failed": {
			given:       func(b *batch) { b.storeInConfigMap("b", "caf\xe9") },
			wantContent: bFailed,
		},
		"counts a result that doesn't match its digest as failed": {
			given:       func(b *batch) { b.result("b").Text = "edited" },
			wantContent: bFailed,
		},
		"takes the whole main result of a job that misses another result": {
			given: func(b *batch) {
				b.jobs["b"].Status.Phase = v1alpha1.PhaseFailed
				b.loseResult("a")
				b.result("a").Truncated = false
			},
			wantContent: bFailed,
		},
		"lists all kinds of failures in the order of the list": {
			given: func(b *batch) {
				b.reference.MaxFailed = 2
				b.loseResult("c")
				b.jobs["a"].Status.Phase = v1alpha1.PhaseFailed
			},
			wantContent: `{"results":[{"name":"b","text":"review of b"}],"failed":["c","a"]}`,
		},
		"stalls if too many jobs have no result": {
			given: func(b *batch) {
				b.loseResult("c")
				b.jobs["a"].Status.Phase = v1alpha1.PhaseFailed
			},
			wantReason:  v1alpha1.ReasonDependencyFailed,
			wantMessage: "than the 1 that resultsOf.maxFailed allows: c, a.",
		},
		"waits for a running job, even if too many have failed": {
			given: func(b *batch) {
				b.jobs["a"].Status.Phase = v1alpha1.PhaseFailed
				b.jobs["b"].Status.Phase = v1alpha1.PhaseWorking
				b.jobs["c"].Status.Phase = v1alpha1.PhaseFailed
			},
			wantReason: v1alpha1.ReasonWaitingForDelegation,
		},
		"waits for a job whose outcome is unknown": {
			given:      func(b *batch) { b.jobs["b"].Status.Phase = v1alpha1.PhaseUnknown },
			wantReason: v1alpha1.ReasonWaitingForDelegation,
		},
		"names a missing job while others still run": {
			given: func(b *batch) {
				delete(b.jobs, "b")
				b.jobs["a"].Status.Phase = v1alpha1.PhaseWorking
			},
			wantReason:  v1alpha1.ReasonObjectNotFound,
			wantMessage: `"b"`,
		},
		"waits for a ConfigMap that a restore may bring": {
			given: func(b *batch) {
				b.storeInConfigMap("b", "review")
				clear(b.configMaps)
			},
			wantReason: v1alpha1.ReasonObjectNotFound,
		},
		"names the field and the remedy if the results are too large": {
			given:       func(b *batch) { b.result("b").Size = message.MaxBytes },
			wantReason:  v1alpha1.ReasonInvalidSpec,
			wantMessage: "valueFrom.resultsOf exceed 8 MiB at Delegation b; join them in smaller groups",
		},
		"counts the escape sequences toward the limit": {
			given:       func(b *batch) { b.storeInConfigMap("a", strings.Repeat("\n", message.MaxBytes/2)) },
			wantReason:  v1alpha1.ReasonInvalidSpec,
			wantMessage: "smaller groups",
		},
		"can't be compared with a receipt once a result is lost": {
			given: func(b *batch) {
				b.resumes = true
				b.loseResult("b")
			},
			wantReason:  v1alpha1.ReasonRejected,
			wantMessage: "input lost",
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			b := newBatch("c", "b", "a")
			b.reference.MaxFailed = 1
			tc.given(b)

			content, problem := b.build(t)

			assert.Same(t, "the content", content, tc.wantContent)
			assert.Same(t, "the reason", problem.Reason, tc.wantReason)
			assert.Contains(t, "the message", problem.Message, tc.wantMessage)
		})
	}
}

func TestNoResultIsReadUntilTheJobsOfAllPartsAreReady(t *testing.T) {
	b := newBatch("a", "b")
	b.jobs["last"] = newMember("last", v1alpha1.PhaseWorking)
	for _, name := range []string{"a", "last"} {
		from := &v1alpha1.ValueSource{ArtifactRef: &v1alpha1.ArtifactReference{Delegation: name}}
		b.summary.Spec.Message.Parts = append(b.summary.Spec.Message.Parts, v1alpha1.Part{ValueFrom: from})
	}

	_, problem := b.build(t)

	assert.Contains(t, "the message", problem.Message, "Delegation last completes (spec.message.parts[2])")
	assert.Same(t, "the requests", b.requests, 0)
}

// The summary is created first. Then its members are created, and finish in a shuffled order.
func TestCostOfABatchIsProportionalToItsSize(t *testing.T) {
	if testing.Short() {
		t.Skip("creates 550 Delegations")
	}
	shared := newCluster(t)

	small := shared.forSubtest(t).measureBatch(50)
	large := shared.forSubtest(t).measureBatch(500)

	t.Logf("50 members cost %+v, and 500 cost %+v", small, large)
	assert.Same(t, "the reads of 50 members", small.memberReads, 50)
	assert.Same(t, "the reads of 500 members", large.memberReads, 500)
	assert.Same(t, "the writes for 500 members", large.writes, small.writes)
	if large.otherReads > 10*small.otherReads || large.reconciles > 50 {
		t.Errorf("500 members cost %+v; want at most 50 reconciles, and ten times the reads of %+v", large, small)
	}
}

// batchCost is what a summary costs from its creation until it is sent. The reads are requests to the API server.
type batchCost struct {
	memberReads int
	otherReads  int
	writes      int
	reconciles  int
	// duration is the time in those reconciles.
	duration time.Duration
}

func (c *cluster) measureBatch(size int) batchCost {
	ns := c.NewNamespace()
	agent := startAgent(c.T)
	c.NewAgent(ns, agent.URL, func(spec *v1alpha1.RemoteAgentSpec) { spec.Contract.TaskLookup.Mode = v1alpha1.LookupNone })

	names := memberNames(size)
	summary := newBatch(names...).summary
	summary.ObjectMeta = metav1.ObjectMeta{Namespace: ns, Name: "summary"}
	summary.Spec.MessageID = "summary" // each reconcile looks for its receipt
	c.Create(summary)

	var cost batchCost
	apiReader := c.APIReader
	defer func() { c.APIReader = apiReader }()
	c.APIReader = getFunc(func(ctx context.Context, key client.ObjectKey, o client.Object) error {
		if slices.Contains(names, key.Name) {
			cost.memberReads++
		} else {
			cost.otherReads++
		}
		return apiReader.Get(ctx, key, o)
	})
	c.beforeWrite = func() error {
		cost.writes++
		return nil
	}

	// Each write of the summary triggers another reconcile.
	settle := func() {
		for writes := -1; writes != cost.writes && len(agent.received("SendMessage")) == 0; cost.reconciles++ {
			writes = cost.writes
			began := time.Now()
			c.reconcile(summary)
			cost.duration += time.Since(began)
		}
	}
	notify := func(member *v1alpha1.Delegation) {
		if slices.Contains(c.mapDependents(c.Context(), c.readCached(member)), requestFor(summary)) {
			settle()
		}
	}
	settle()

	members := make([]*v1alpha1.Delegation, size)
	for i, name := range names {
		members[i] = fixtures.Delegation(ns, "")
		members[i].Name = name
		c.Create(members[i])
		notify(members[i])
	}

	for _, i := range shuffled(size) {
		members[i].Status = newMember(names[i], v1alpha1.PhaseCompleted).Status
		members[i].Status.Artifacts[0] = textEntry(strings.Repeat("a", 1000)) // the message isn't kept without a slot
		c.UpdateStatus(members[i])
		notify(members[i])
	}

	agent.expectCalls(c.T, "SendMessage", 1)
	return cost
}

// BenchmarkResultsOf measures the CPU time for waiting and joining, without a network. The members finish in a shuffled
// order, and have results of 5 kB.
func BenchmarkResultsOf(b *testing.B) {
	var small, large time.Duration
	for b.Loop() {
		for range 10 {
			small += timeBatch(b, 50) / 10
		}
		large += timeBatch(b, 500)
	}

	b.ReportMetric(small.Seconds()*1000/float64(b.N), "ms/50-jobs")
	b.ReportMetric(large.Seconds()*1000/float64(b.N), "ms/500-jobs")
	b.ReportMetric(float64(large)/float64(small), "ratio")
}

func timeBatch(tb testing.TB, size int) time.Duration {
	names := memberNames(size)
	b := newBatch(names...)
	for _, name := range names {
		b.storeInConfigMap(name, strings.Repeat("a line of text\n", 333))
		b.jobs[name].Status.Phase = v1alpha1.PhaseWorking
	}
	began := time.Now()

	content, _ := b.build(tb)
	for _, i := range rand.Perm(size) {
		b.jobs[names[i]].Status.Phase = v1alpha1.PhaseCompleted
		if *b.awaited.Load() == names[i] {
			content, _ = b.build(tb)
		}
	}

	if content == "" {
		tb.Fatal("the message wasn't built")
	}
	return time.Since(began)
}

func memberNames(size int) []string {
	names := make([]string, size)
	for i := range names {
		names[i] = fmt.Sprintf("review-%03d", i)
	}
	return names
}

func shuffled(size int) []int { return rand.New(rand.NewPCG(1, 1)).Perm(size) }

// batch is a summary and its members, in memory.
type batch struct {
	summary    *v1alpha1.Delegation
	reference  *v1alpha1.ResultsReference
	jobs       map[string]*v1alpha1.Delegation
	configMaps map[string]*corev1.ConfigMap
	resumes    bool

	awaited atomic.Pointer[string]
	// requests counts the reads that bypass the cache.
	requests int
}

// newBatch returns a batch whose members have completed.
func newBatch(names ...string) *batch {
	b := &batch{
		summary:    fixtures.Delegation("books", ""),
		reference:  &v1alpha1.ResultsReference{Delegations: names},
		jobs:       map[string]*v1alpha1.Delegation{},
		configMaps: map[string]*corev1.ConfigMap{},
	}
	b.summary.Spec.Message.Parts = []v1alpha1.Part{{ValueFrom: &v1alpha1.ValueSource{ResultsOf: b.reference}}}

	for _, name := range names {
		b.jobs[name] = newMember(name, v1alpha1.PhaseCompleted)
	}
	return b
}

func newMember(name string, phase v1alpha1.Phase) *v1alpha1.Delegation {
	d := fixtures.Delegation("books", "")
	d.Name = name
	d.UID = types.UID(name)
	d.Status.Phase = phase
	d.Status.Result.Artifact = "review.txt"
	d.Status.Artifacts = []v1alpha1.ArtifactStatus{textEntry("review of " + name)}
	return d
}

func textEntry(text string) v1alpha1.ArtifactStatus {
	return v1alpha1.ArtifactStatus{
		Name:   "review.txt",
		Text:   text,
		Size:   int64(len(text)),
		Digest: fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(text))),
	}
}

func (b *batch) result(job string) *v1alpha1.ArtifactStatus { return &b.jobs[job].Status.Artifacts[0] }

func (b *batch) loseResult(job string) {
	b.result(job).Truncated = true
	b.jobs[job].Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionReady, Reason: string(v1alpha1.ReasonResultMissing)}}
}

func (b *batch) storeInConfigMap(job, content string) {
	entry := textEntry(content)
	entry.Text = ""
	entry.ConfigMapRefs = []v1alpha1.KeyReference{{Name: job, Key: "k"}}

	*b.result(job) = entry
	b.configMaps[job] = &corev1.ConfigMap{BinaryData: map[string][]byte{"k": []byte(content)}}
}

// build returns the text of the first part, or else the problem.
func (b *batch) build(tb testing.TB) (string, record.Report) {
	tb.Helper()

	b.awaited.Store(nil)
	in := &inputReader{
		client:        getFunc(b.getCached),
		apiReader:     getFunc(b.getFromServer),
		results:       results.NewReader(getFunc(b.getFromServer), nil, b.summary.Namespace),
		delegation:    b.summary,
		awaitedMember: &b.awaited,
		resumes:       b.resumes,
		sources:       map[string]*v1alpha1.DelegationStatus{},
	}

	built, err := message.Build(b.summary, record.Envelope{}, func(from v1alpha1.ValueSource) (message.Value, error) {
		return in.read(tb.Context(), from)
	})
	if err == nil {
		return built.Request.Message.Parts[0].Text(), record.Report{}
	}

	if problem := explainBuildError(err); problem != nil {
		return "", *problem
	}

	tb.Fatal(err)
	return "", record.Report{}
}

func (b *batch) getCached(_ context.Context, key client.ObjectKey, o client.Object) error {
	job := b.jobs[key.Name]
	if job == nil {
		return apierrors.NewNotFound(schema.GroupResource{}, key.Name)
	}

	*o.(*v1alpha1.Delegation) = *job
	return nil
}

func (b *batch) getFromServer(_ context.Context, key client.ObjectKey, o client.Object) error {
	b.requests++

	var stored any = b.jobs[key.Name]
	if _, isConfigMap := o.(*corev1.ConfigMap); isConfigMap {
		if b.configMaps[key.Name] == nil {
			return apierrors.NewNotFound(schema.GroupResource{}, key.Name)
		}
		stored = b.configMaps[key.Name]
	}

	encoded, err := json.Marshal(stored)
	if err != nil {
		return err
	}
	return json.Unmarshal(encoded, o)
}

// getFunc is a client.Reader that can't list.
type getFunc func(context.Context, client.ObjectKey, client.Object) error

func (get getFunc) Get(ctx context.Context, key client.ObjectKey, o client.Object, _ ...client.GetOption) error {
	return get(ctx, key, o)
}

func (getFunc) List(context.Context, client.ObjectList, ...client.ListOption) error {
	return apierrors.NewMethodNotSupported(schema.GroupResource{}, "list")
}
