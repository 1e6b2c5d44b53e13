// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"context"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/fixtures"
)

func TestWaitingJobDoesNotReadItsResultsAgain(t *testing.T) {
	shared := newCluster(t)

	// Each row makes the summary wait, and returns what ends the wait.
	cases := map[string]func(*fanIn) (release func()){
		"for a ConfigMap that follows the results": func(f *fanIn) func() {
			f.addNotesPart()
			return func() { f.Create(f.configMap("notes", "notes")) }
		},
		"for a member's result to be restored": func(f *fanIn) func() {
			f.storeInConfigMap(f.members[2], "review")
			return func() { f.Create(f.configMap(f.members[2].Name, "review")) }
		},
		"for a member's edited result to be corrected": func(f *fanIn) func() {
			f.storeInConfigMap(f.members[2], "review")
			f.Create(f.configMap(f.members[2].Name, "edited"))
			return func() { f.Update(f.configMap(f.members[2].Name, "review")) }
		},
		"for the retry of a member that has no text": func(f *fanIn) func() {
			member := f.members[2]
			member.Status.Artifacts[0].MediaType = "application/pdf"
			f.setStatus(member)

			return func() {
				member.Status.Artifacts[0].MediaType = ""
				member.Status.TaskID = "retried"
				f.setStatus(member)
			}
		},
		"for its start time": func(f *fanIn) func() {
			f.summary.Spec.NotBefore = &metav1.Time{Time: time.Now().Add(time.Hour)}
			return func() {
				started := f.Read(f.summary)
				started.Spec.NotBefore = nil
				f.Update(started)
			}
		},
		"for its context": (*fanIn).occupyContext,
	}
	for name, hold := range cases {
		t.Run(name, func(t *testing.T) {
			f := newFanIn(shared.forSubtest(t))
			release := hold(f)
			f.Create(f.summary)
			f.reconcile(f.summary)
			readsAtFirst := f.memberReads

			for _, member := range f.members[:2] {
				f.touch(member)
				f.readCached(member)
				f.reconcile(f.summary)
			}
			assert.Same(t, "the reads of members while it waits", f.memberReads, readsAtFirst)
			f.agent.expectCalls(t, "SendMessage", 0)

			release()
			f.reconcile(f.summary)
			f.agent.expectCalls(t, "SendMessage", 1)
			assert.Same(t, "the reads of members for the send", f.memberReads-readsAtFirst, len(f.members))
		})
	}
}

func TestRememberedMessageIsBuiltAgainBeforeItIsSent(t *testing.T) {
	f := newFanIn(newCluster(t))
	f.storeInConfigMap(f.members[0], "review")
	result := f.configMap(f.members[0].Name, "review")
	f.Create(result)
	release := f.occupyContext()
	f.Create(f.summary)
	f.reconcile(f.summary)

	f.Must(f.Admin.Delete(t.Context(), result))
	release()
	f.reconcile(f.summary)

	f.agent.expectCalls(t, "SendMessage", 0)
	assert.Same(t, "the reason", f.Read(f.summary).Status.Reason(), v1alpha1.ReasonWaitingForObjects)
}

func TestWaitingJobNoticesThatAConfigMapIsGone(t *testing.T) {
	f := newFanIn(newCluster(t))
	f.addNotesPart()
	notes := f.configMap("notes", "notes")
	f.Create(notes)
	f.occupyContext()
	f.Create(f.summary)
	f.reconcile(f.summary)

	f.Must(f.Admin.Delete(t.Context(), notes))
	f.reconcile(f.summary)

	assert.Same(t, "the reason", f.Read(f.summary).Status.Reason(), v1alpha1.ReasonWaitingForObjects)
}

// fanIn has three completed jobs, and a summary of them that isn't created yet.
type fanIn struct {
	*cluster
	agent   *fakeAgent
	summary *v1alpha1.Delegation
	members []*v1alpha1.Delegation
	// memberReads counts the requests to the API server for a member. The cache lacks their results.
	memberReads int
}

func newFanIn(c *cluster) *fanIn {
	ns := c.NewNamespace()
	names := memberNames(3)

	f := &fanIn{cluster: c, agent: startAgent(c.T), summary: newBatch(names...).summary}
	f.summary.ObjectMeta = metav1.ObjectMeta{Namespace: ns, Name: "summary"}
	c.NewAgent(ns, f.agent.URL, func(spec *v1alpha1.RemoteAgentSpec) { spec.Contract.TaskLookup.Mode = v1alpha1.LookupNone })

	for _, name := range names {
		member := fixtures.Delegation(ns, "")
		member.Name = name
		c.Create(member)
		member.Status = newMember(name, v1alpha1.PhaseCompleted).Status
		f.setStatus(member)
		f.members = append(f.members, member)
	}

	apiReader := c.APIReader
	c.APIReader = getFunc(func(ctx context.Context, key client.ObjectKey, o client.Object) error {
		if _, isJob := o.(*v1alpha1.Delegation); isJob && slices.Contains(names, key.Name) {
			f.memberReads++
		}
		return apiReader.Get(ctx, key, o)
	})
	return f
}

// setStatus writes a job's status, and waits until the cache has it.
func (f *fanIn) setStatus(d *v1alpha1.Delegation) {
	f.UpdateStatus(d)
	f.readCached(d)
}

func (f *fanIn) addNotesPart() {
	from := &v1alpha1.ValueSource{ConfigMapKeyRef: &v1alpha1.KeyReference{Name: "notes", Key: "k"}}
	f.summary.Spec.Message.Parts = append(f.summary.Spec.Message.Parts, v1alpha1.Part{ValueFrom: from})
}

// occupyContext puts an unfinished job ahead of the summary in its context.
func (f *fanIn) occupyContext() (release func()) {
	earlier := fixtures.Delegation(f.summary.Namespace, "")
	earlier.Name = "earlier"
	earlier.Spec.ContextID = "shared"
	f.summary.Spec.ContextID = "shared"
	f.Create(earlier)
	earlier.Status.Phase = v1alpha1.PhaseWorking
	earlier.Status.TaskID = "t-earlier"
	earlier.Status.ContextID = "shared"
	f.setStatus(earlier)

	return func() {
		earlier.Status.Phase = v1alpha1.PhaseCompleted
		f.setStatus(earlier)
	}
}

// storeInConfigMap moves a member's result to a ConfigMap with its name, without creating that.
func (f *fanIn) storeInConfigMap(member *v1alpha1.Delegation, content string) {
	entry := textEntry(content)
	entry.Text = ""
	entry.ConfigMapRefs = []v1alpha1.KeyReference{{Name: member.Name, Key: "k"}}
	member.Status.Artifacts[0] = entry
	f.setStatus(member)
}

func (f *fanIn) configMap(name, content string) *corev1.ConfigMap {
	return &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Namespace: f.summary.Namespace, Name: name},
		Data:       map[string]string{"k": content},
	}
}
