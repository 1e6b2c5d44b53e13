// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"

	clientv3 "go.etcd.io/etcd/client/v3"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

// scratchPrefix begins the names of the objects that are removed before each run.
const scratchPrefix = "my-"

// subject is a job as the manager has left it.
type subject struct {
	*v1alpha1.Delegation
	// stored is its value in etcd.
	stored string
}

// newClientBench starts a control plane with everything that clientCases name.
func (l *lab) newClientBench() *clientBench {
	l.startControlPlane(withoutFsync)
	b := &clientBench{
		tenant:   l.newTenant("shop", v1alpha1.RemoteAgentSpec{}, instant, polled, mixed, endless),
		subjects: map[string]subject{},
		dir:      l.t.TempDir(),
	}
	b.agent.onMessage = func(string) {} // a probe repeats its message

	b.serveCard()
	b.selectCluster()
	b.tokens = b.createUsers()
	b.createJobs()
	b.writeManifests()
	b.configureNotifier()
	b.must(b.execute(kubectlProgram, "create -f nightly.json")) // also fills kubectl's caches

	return b
}

// serveCard serves the card for agent add.
func (b *clientBench) serveCard() {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		endpoint := object{"url": "http://" + r.Host, "protocolBinding": "JSONRPC", "protocolVersion": "1.0"}

		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(object{"name": "clerk", "version": "1", "supportedInterfaces": []object{endpoint}})
	}))
	b.t.Cleanup(server.Close)
	b.cardURL = server.URL
}

// selectCluster points all clients at the lab's API server and at the namespace.
func (b *clientBench) selectCluster() {
	config, err := clientcmd.LoadFromFile(b.kubeconfig)
	b.must(err)
	config.Contexts[config.CurrentContext].Namespace = b.namespace
	b.must(clientcmd.WriteToFile(*config, b.kubeconfig))

	b.t.Setenv("KUBECONFIG", b.kubeconfig)
	b.t.Setenv("KUBECACHEDIR", b.t.TempDir())
}

// createJobs has a manager run the subjects. Only done-job and ask-job stay in the namespace.
func (b *clientBench) createJobs() {
	jobs := []struct {
		name  string
		agent behavior
		// text chooses the course of a mixed task.
		text  string
		phase v1alpha1.Phase
	}{
		{name: "done-job", agent: instant, phase: v1alpha1.PhaseCompleted},
		{name: "ask-job", agent: mixed, text: "ask-", phase: v1alpha1.PhaseInputRequired},
		{name: "calls-50", agent: mixed, phase: v1alpha1.PhaseCompleted},
		{name: "calls-500", agent: mixed, phase: v1alpha1.PhaseCompleted},
		{name: "my-done", agent: instant, phase: v1alpha1.PhaseCompleted},
		{name: "my-question", agent: mixed, text: "ask-", phase: v1alpha1.PhaseInputRequired},
		{name: "my-failed", agent: mixed, text: "fail-", phase: v1alpha1.PhaseFailed},
		{name: "my-running", agent: endless, phase: v1alpha1.PhaseWorking},
	}

	b.startManager(testenv.Binary(b.t, "manager"))
	defer b.stopManager()

	for _, job := range jobs {
		d := b.newDelegation(job.name, job.agent)
		d.Spec.Message.Parts[0].Text = new(job.text + job.name + " " + b.text)
		if job.agent == endless {
			d.Labels = map[string]string{"batch": "my-batch"}
		}
		b.must(b.client.Create(b.ctx, d))

		b.await(job.name+" is "+string(job.phase), func() bool {
			b.must(b.client.Get(b.ctx, client.ObjectKeyFromObject(d), d))
			return d.Status.Phase == job.phase
		})

		response, err := b.etcd.Get(b.ctx, b.etcdKey(job.name))
		b.must(err)
		b.subjects[job.name] = subject{Delegation: d, stored: string(response.Kvs[0].Value)}
	}
}

// writeManifests writes the files that kubectl needs to do what the plugin does.
func (b *clientBench) writeManifests() {
	agentRef := object{"name": instant}
	message := object{"parts": []object{{"text": "Hello"}}}
	job := object{"agentRef": agentRef, "message": message}
	schedule := object{"schedule": "0 2 * * *", "suspend": true, "template": object{"spec": job}}
	question := b.subjects["my-question"].Status.OpenQuestion()

	b.writeManifest("job.json", "Delegation", "my-job", job)
	b.writeManifest("refinement.json", "Delegation", "my-refinement", object{
		"agentRef": agentRef,
		"message":  message,
		"refines":  []object{{"name": "my-done"}},
	})
	b.writeManifest("reply.json", "Delegation", "my-reply", object{
		"agentRef":  object{"name": mixed},
		"message":   message,
		"continues": object{"name": "my-question", "digest": question.Digest},
	})
	b.writeManifest("agent.json", "RemoteAgent", "my-agent", object{"cardURL": b.cardURL + "/.well-known/agent-card.json"})
	b.writeManifest("schedule.json", "DelegationSchedule", "my-schedule", schedule)
	b.writeManifest("nightly.json", "DelegationSchedule", "nightly", schedule)

	retry := object{"number": 1, "messageId": b.subjects["my-failed"].Status.Delivery.MessageID, "force": true}
	b.writeFile("retry.json", object{"spec": object{"retryRequest": retry}})
	b.writeFile("resolution.json", object{"spec": object{"resolution": object{"action": "Done", "attempt": 1}}})
}

// configureNotifier subscribes to completions. All jobs have completed before, so the notifier sends nothing.
func (b *clientBench) configureNotifier() {
	state := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: b.namespace, Name: "notifier"}}
	b.must(b.client.Create(b.ctx, state))

	b.writeFile("notifier.json", object{
		"services":      object{"webhook.audit": object{"url": b.cardURL}},
		"subscriptions": []object{{"recipients": []string{"audit"}, "triggers": []string{"on-completed"}}},
		"state":         client.ObjectKeyFromObject(state),
	})
}

func (b *clientBench) writeManifest(file, kind, name string, spec object) {
	b.writeFile(file, object{
		"apiVersion": v1alpha1.GroupVersion.String(),
		"kind":       kind,
		"metadata":   object{"name": name},
		"spec":       spec,
	})
}

func (b *clientBench) writeFile(file string, content object) {
	text, err := json.Marshal(content)
	b.must(err)
	b.must(os.WriteFile(filepath.Join(b.dir, file), text, 0o600))
}

// fill adds finished jobs until the namespace has this many.
func (b *clientBench) fill(jobs int) {
	if added := makeNames("finished", jobs)[b.jobs:]; len(added) > 0 {
		b.clone(b.subjects["done-job"].Delegation, added)
	}
	b.jobs = jobs
}

// restore undoes the previous run, and stores the subject and its copies. It writes to etcd, because the API server
// would demand a manager for the finalizers and the status.
func (b *clientBench) restore(c clientCase) {
	b.removeScratch()
	if c.subject == "" {
		return
	}

	s := b.subjects[c.subject]
	_, err := b.etcd.Put(b.ctx, b.etcdKey(s.Name), s.stored)
	b.must(err)

	b.batch = []string{s.Name}
	if c.batchSize != nil {
		copies := makeNames(s.Name, max(c.batchSize(b)-1, 1))
		b.clone(s.Delegation, copies)
		b.batch = append(b.batch, copies...)
	}
}

func (b *clientBench) removeScratch() {
	for _, resource := range []string{"delegations", "remoteagents"} {
		key := "/registry/" + v1alpha1.GroupVersion.Group + "/" + resource + "/" + b.namespace + "/" + scratchPrefix
		_, err := b.etcd.Delete(b.ctx, key, clientv3.WithPrefix())
		b.must(err)
	}

	// The API server's work on a deleted batch must not count for the next run.
	b.await("the API server's cache has no batch", func() bool {
		batch := &v1alpha1.DelegationList{}
		cached := &client.ListOptions{Raw: &metav1.ListOptions{ResourceVersion: "0", LabelSelector: "batch"}}
		b.must(b.admin.List(b.ctx, batch, cached))
		return len(batch.Items) == 0
	})
}

// finishBatch gives the jobs of the batch the status of a completed job.
func (b *clientBench) finishBatch() {
	response, err := b.etcd.Get(b.ctx, b.etcdKey(b.batch[0]), clientv3.WithPrefix())
	b.must(err)

	var puts []clientv3.Op
	for _, kv := range response.Kvs {
		var job object
		b.must(json.Unmarshal(kv.Value, &job))
		job["status"] = b.subjects["my-done"].Status

		value, err := json.Marshal(job)
		b.must(err)
		puts = append(puts, clientv3.OpPut(string(kv.Key), string(value)))
	}

	// The API server drops a watcher that falls behind a larger burst.
	for chunk := range slices.Chunk(puts, 10) {
		_, err := b.etcd.Txn(b.ctx).Then(chunk...).Commit()
		b.must(err)
	}
}
