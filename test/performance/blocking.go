// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net/http/httptest"
	"slices"
	"syscall"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2aclient"
	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

const (
	slowJobCount      = 60
	jobsPerApproval   = 4
	shortestWork      = 20 * time.Second
	longestWork       = 60 * time.Second
	requestsPerMinute = 60
	maxInFlight       = 16

	// slowBatchTimeout leaves time for a lost response to become Unknown.
	slowBatchTimeout = 20 * time.Minute
)

// measureAgents runs the same batch at two blocking, rate-limited agents. The operator serves one of them across a
// rolling restart, and a plain SDK client serves the other. Both mostly wait, so they run side by side, and so
// do the long tasks of a third agent.
func (l *lab) measureAgents() {
	jobs := l.newSlowJobs()
	agent, url := l.startBlockingAgent(jobs)
	plainAgent, plainURL := l.startBlockingAgent(jobs)

	l.startControlPlane(withFsync)
	remoteAgent := l.registerBlockingAgent(url)
	l.startReplica()
	l.await("the RemoteAgent has a status", func() bool {
		l.must(l.client.Get(l.ctx, client.ObjectKeyFromObject(remoteAgent), remoteAgent))
		return remoteAgent.Status.Endpoint != nil
	})

	reportLongTasks := l.startLongTasks()
	awaitPlainClient := l.startTimed(func() error { return l.runPlainClient(plainURL, jobs) })
	awaitOperator := l.startTimed(func() error { return l.delegateAndApprove(remoteAgent, jobs) })

	l.await("half of the jobs have started", func() bool { return 2*agent.readLedger().started >= len(jobs) })
	handover := l.rollManager()

	seconds := awaitOperator().seconds()
	plainSeconds := awaitPlainClient().seconds()

	l.reportUnknownJobs()
	l.reportLedger("operator", agent.readLedger(), handover)
	l.reportLedger("plain client", plainAgent.readLedger(), interval{})
	l.results.add("total time, s", "operator", seconds)
	l.results.add("total time, s", "plain client", plainSeconds)
	l.results.add("ratio to the plain client's time", "operator", seconds/plainSeconds)
	reportLongTasks()
}

// newSlowJobs returns the same jobs in every run.
func (l *lab) newSlowJobs() []slowJob {
	random := rand.New(rand.NewPCG(1, 1))

	var jobs []slowJob
	for i, name := range makeNames("job", l.scale(slowJobCount)) {
		work := shortestWork + time.Duration(random.Int64N(int64(longestWork-shortestWork)))
		jobs = append(jobs, slowJob{name: name, work: l.scaleTime(work), needsApproval: i%jobsPerApproval == 0})
	}

	return jobs
}

func (l *lab) startBlockingAgent(jobs []slowJob) (agent *blockingAgent, url string) {
	agent = &blockingAgent{
		jobs:   jobs,
		limit:  requestsPerMinute,
		window: l.scaleTime(time.Minute),
		tasks:  map[string]a2a.Task{},
	}

	server := httptest.NewServer(agent)
	l.t.Cleanup(server.Close)

	return agent, server.URL
}

// registerBlockingAgent creates a RemoteAgent that declares both limits, and leaves all else at its default.
func (l *lab) registerBlockingAgent(url string) *v1alpha1.RemoteAgent {
	ra := &v1alpha1.RemoteAgent{ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceDefault, Name: "blocking"}}
	ra.Spec.Interfaces = []v1alpha1.AgentInterface{{URL: url}}
	ra.Spec.Delivery.RequestsPerMinute = int32(requestsPerMinute / l.size)
	ra.Spec.Delivery.MaxInFlight = maxInFlight
	l.must(l.client.Create(l.ctx, ra))

	return ra
}

func (l *lab) startReplica() {
	l.startManager(testenv.Binary(l.t, "manager"), "--leader-elect", "--leader-election-namespace=default")
}

// rollManager replaces the manager as a Deployment does, and returns the time during which the old one drained.
func (l *lab) rollManager() interval {
	old := l.manager
	l.startReplica()

	start := time.Now()
	old.Signal(syscall.SIGTERM)
	l.await("the old manager has drained", func() bool { return !old.Running() })

	return interval{start: start, end: time.Now()}
}

// startTimed calls run in the background. The returned function waits for it, and reports when it ran.
func (l *lab) startTimed(run func() error) (await func() interval) {
	done := make(chan interval, 1)
	go func() {
		start := time.Now()
		if err := run(); err != nil {
			l.abort(err)
		}
		done <- interval{start: start, end: time.Now()}
	}()

	return func() interval {
		took := <-done
		l.must(nil)
		return took
	}
}

// delegateAndApprove creates the jobs, and replies to their questions until all Delegations are completed or Unknown.
func (l *lab) delegateAndApprove(ra *v1alpha1.RemoteAgent, jobs []slowJob) error {
	t := &tenant{lab: l, namespace: ra.Namespace, text: shortText}
	for _, job := range jobs {
		if err := l.client.Create(l.ctx, t.newDelegation(job.name, behavior(ra.Name))); err != nil {
			return err
		}
	}

	return wait.PollUntilContextTimeout(l.ctx, 500*time.Millisecond, slowBatchTimeout, true, t.approveQuestions)
}

func (t *tenant) approveQuestions(ctx context.Context) (batchDone bool, err error) {
	var list v1alpha1.DelegationList
	if err := t.client.List(ctx, &list, client.InNamespace(t.namespace)); err != nil {
		return false, err
	}

	batchDone = true
	for _, d := range list.Items {
		phase := d.Status.Phase
		if phase == v1alpha1.PhaseCompleted || phase == v1alpha1.PhaseUnknown {
			continue
		}
		if phase.Finished() {
			return false, fmt.Errorf("%s is %s: %s", d.Name, phase, d.Status.Reason())
		}
		batchDone = false

		question := d.Status.OpenQuestion()
		if question == nil {
			continue
		}

		reply := t.newDelegation(d.Name, behavior(d.Spec.AgentRef.Name))
		reply.Name += "-approval"
		reply.Spec.Continues = &v1alpha1.QuestionReference{Name: d.Name, Digest: question.Digest}
		if err := t.client.Create(ctx, reply); client.IgnoreAlreadyExists(err) != nil {
			return false, err
		}
	}

	return batchDone, nil
}

// runPlainClient makes one request for each message. Like the operator, it limits jobs and approvals separately.
func (l *lab) runPlainClient(url string, jobs []slowJob) error {
	endpoint := a2a.NewAgentInterface(url, a2a.TransportProtocolJSONRPC)
	sdk, err := a2aclient.NewFromEndpoints(l.ctx, []*a2a.AgentInterface{endpoint})
	if err != nil {
		return err
	}

	// One request less than the limit leaves room for jitter.
	limiter := rate.NewLimiter(rate.Every(l.scaleTime(time.Minute)/(requestsPerMinute-1)), 1)
	send := func(job slowJob, taskID a2a.TaskID) (a2a.SendMessageResult, error) {
		if err := limiter.Wait(l.ctx); err != nil {
			return nil, err
		}

		message := a2a.NewMessage(a2a.MessageRoleUser, a2a.NewTextPart(job.name+" "+shortText))
		message.TaskID = taskID
		return sdk.SendMessage(l.ctx, &a2a.SendMessageRequest{Message: message})
	}

	var approvals errgroup.Group
	approvals.SetLimit(maxInFlight)

	err = l.forEach(maxInFlight, len(jobs), func(i int) error {
		task, err := send(jobs[i], "")
		if err != nil || !jobs[i].needsApproval {
			return err
		}

		approvals.Go(func() error {
			_, err := send(jobs[i], task.TaskInfo().TaskID)
			return err
		})
		return nil
	})
	if err != nil {
		return err
	}

	return approvals.Wait()
}

func (l *lab) reportUnknownJobs() {
	var list v1alpha1.DelegationList
	l.must(l.client.List(l.ctx, &list))

	unknown := slices.DeleteFunc(list.Items, func(d v1alpha1.Delegation) bool {
		return d.Status.Phase != v1alpha1.PhaseUnknown
	})
	l.results.add("Unknown Delegations", "operator", float64(len(unknown)))

	for _, d := range unknown {
		l.t.Errorf("%s is Unknown: %v", d.Name, d.Status.Conditions)
	}
}

func (l *lab) reportLedger(column string, seen ledger, handover interval) {
	l.results.add("duplicates", column, float64(seen.duplicates))
	l.results.add("refused requests", column, float64(seen.refused))
	l.results.add("requests per job", column, float64(seen.requests)/float64(seen.started))

	for _, approval := range seen.approvals {
		row := "from a question to its approval, s"
		if approval.overlaps(handover) {
			row = "from a question to its approval during the handover, s"
		}
		l.results.add(row, column, approval.seconds())
	}

	if seen.duplicates > 0 || seen.refused > 0 {
		l.t.Errorf("the %s caused %d duplicates and %d refused requests", column, seen.duplicates, seen.refused)
	}
}
